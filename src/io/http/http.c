#include "io/http/http.h"

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "base/log.h"
#include "io/net/address.h"
#include "io/os/clock.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define DEFAULT_CONNECTIONS 64
#define DEFAULT_TIMEOUT     (5 * MONO_S)
#define DEFAULT_HEAD_BYTES  8192
#define DEFAULT_UNREAD      (16 << 20)
#define CROWDED_FOR         (100 * MONO_MS) /* what a client may take for its request even then */
#define LOOK_AGAIN          (10 * MONO_MS)  /* for those who wait */

struct http {
    struct event_base *base;
    struct http_options options; /* with the defaults filled in */
    struct evconnlistener *listener;
    struct event *resume; /* accepting again after connections or descriptors ran out */
    struct event *heavy;  /* pending: not yet another heavy answer */
    struct list connections;
    struct http_stats stats;
    char address[ADDRESS_BYTES];
    uint16_t port;
};

struct connection {
    struct list node;
    struct http *http;
    struct bufferevent *io;
    struct event *deadline;
    bool waits; /* for its turn to get a heavy answer; its request is still in the input */
    bool replied;
    bool had_time;    /* it may be cut when another one needs the room */
    bool client_done; /* it has closed its sending side */
};

/* What was asked for; borrows the head. */
struct request {
    const char *method, *path;
    size_t n_method, n_path;
    struct text query; /* {NULL, 0}: none */
};

struct reply {
    int status;
    const char *content_type;
    const char *extra; /* further header lines, or "" */
    struct buf body;
};

static void connection_free(struct connection *c)
{
    struct http *h = c->http;
    list_remove(&c->node);
    if (c->deadline != NULL)
        event_free(c->deadline);
    if (c->io != NULL)
        bufferevent_free(c->io);
    free(c);
    h->stats.connections--;
    if (h->stats.connections + 1 == h->options.max_connections) {
        (void)evtimer_del(h->resume);
        evconnlistener_enable(h->listener);
    }
}

static const char *status_words(int status)
{
    switch (status) {
    case 200: return "OK";
    case 400: return "Bad Request";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 431: return "Request Header Fields Too Large";
    case 500: return "Internal Server Error";
    case 503: return "Service Unavailable";
    case 505: return "HTTP Version Not Supported";
    default: return "Status";
    }
}

/* "METHOD SP PATH[?QUERY] SP HTTP/1.x"; false when it is not of that form. */
static bool parse_request(const char *head, size_t n, struct request *out)
{
    const char *end = memchr(head, '\n', n);
    const char *stop = end != NULL ? end : head + n;
    if (stop > head && stop[-1] == '\r')
        stop--;
    const char *first = memchr(head, ' ', (size_t)(stop - head));
    const char *second = first != NULL ? memchr(first + 1, ' ', (size_t)(stop - first - 1)) : NULL;
    if (second == NULL || first == head || first[1] != '/' ||
        stop - second != sizeof " HTTP/1.1" - 1 || memcmp(second, " HTTP/1.", 8) != 0)
        return false;
    const char *query = memchr(first, '?', (size_t)(second - first));
    const char *path_end = query != NULL ? query : second;
    *out = (struct request){
        .method = head,
        .path = first + 1,
        .n_method = (size_t)(first - head),
        .n_path = (size_t)(path_end - first - 1),
    };
    if (query != NULL)
        out->query = (struct text){query + 1, (size_t)(second - query - 1)};
    return true;
}

static bool equals(const char *p, size_t n, const char *word)
{
    return strlen(word) == n && memcmp(p, word, n) == 0;
}

static int list_paths(const struct http *h, const char *title, struct buf *body)
{
    int r = buf_printf(body, "%s\n\n", title);
    for (size_t i = 0; r == 0 && i < h->options.n_routes; i++)
        r = buf_printf(body, "%s\n", h->options.routes[i].path);
    return r;
}

static const struct http_route *find_route(const struct http *h, const struct request *q)
{
    for (size_t i = 0; i < h->options.n_routes; i++)
        if (equals(q->path, q->n_path, h->options.routes[i].path))
            return &h->options.routes[i];
    return NULL;
}

/* After a heavy answer the loop is for others, as long as that took. */
static int fill(struct http *h, const struct http_route *route, struct text query, struct buf *body)
{
    mono_t begun = clock_now();
    int r = route->fill(h->options.ctx, query, body);
    struct timeval pause = mono_timeval(clock_now() - begun);
    if (route->is_heavy) {
        (void)event_base_update_cache_time(h->base); /* else the pause would be over already */
        (void)evtimer_add(h->heavy, &pause);
    }
    return r;
}

/* Status and body of a well-formed request. */
static void answer(struct http *h, const struct request *q, struct reply *a)
{
    const struct http_route *route = find_route(h, q);
    int r;
    if (!equals(q->method, q->n_method, "GET") && !equals(q->method, q->n_method, "HEAD")) {
        a->status = 405;
        a->extra = "Allow: GET, HEAD\r\n";
        r = buf_printf(&a->body, "only GET and HEAD\n");
    } else if (route != NULL) {
        a->content_type = route->content_type;
        a->status = r = fill(h, route, q->query, &a->body);
    } else if (equals(q->path, q->n_path, "/")) {
        a->status = 200;
        r = list_paths(h, "harbingerd", &a->body);
    } else {
        a->status = 404;
        r = list_paths(h, "no such path; there are:", &a->body);
    }
    if (r >= 0)
        return;
    a->status = 500;
    a->content_type = "text/plain";
    buf_reset(&a->body);
    log_event(h->options.log, LOG_ERROR, "http.failed", "path=" LOG_Q " reason=" LOG_Q,
              route != NULL ? route->path : "/", err_name(r));
}

/* HEAD gets the headers of GET, Content-Length included, and no body (RFC 9110, 9.3.2). */
static int queue_reply(struct connection *c, const struct reply *a, bool with_body)
{
    struct evbuffer *out = bufferevent_get_output(c->io);
    if (evbuffer_add_printf(out,
                            "HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\n"
                            "Cache-Control: no-store\r\nConnection: close\r\n%s\r\n",
                            a->status, status_words(a->status), a->content_type, a->body.n,
                            a->extra) < 0)
        return ERR_NOMEM;
    if (with_body && a->body.n > 0 && evbuffer_add(out, a->body.p, a->body.n) < 0)
        return ERR_NOMEM;
    return 0;
}

/* The connection is freed when even the reply cannot be queued. */
static void respond(struct connection *c, int status, const struct request *q)
{
    struct reply a = {.status = status, .content_type = "text/plain", .extra = ""};
    /* Looked at before the input is drained, in which it is. */
    bool with_body = q == NULL || !equals(q->method, q->n_method, "HEAD");
    int r = 0;
    c->replied = true;
    c->http->stats.replied++;
    if (q != NULL)
        answer(c->http, q, &a);
    else
        r = buf_printf(&a.body, "%s\n", status_words(status));
    struct evbuffer *in = bufferevent_get_input(c->io);
    evbuffer_drain(in, evbuffer_get_length(in));
    if (r == 0)
        r = queue_reply(c, &a, with_body);
    buf_fini(&a.body);
    if (r < 0)
        connection_free(c);
}

/* The length of the head with its blank line, 0 while it is incomplete. A bare LF is taken as a
 * line's end too. */
static size_t head_length(struct evbuffer *in)
{
    struct evbuffer_ptr crlf = evbuffer_search(in, "\r\n\r\n", 4, NULL);
    struct evbuffer_ptr lf = evbuffer_search(in, "\n\n", 2, NULL);
    if (crlf.pos >= 0 && (lf.pos < 0 || crlf.pos < lf.pos))
        return (size_t)crlf.pos + 4;
    return lf.pos >= 0 ? (size_t)lf.pos + 2 : 0;
}

static size_t unread_bytes(struct http *h)
{
    size_t n = 0;
    for (struct list *node = h->connections.next; node != &h->connections; node = node->next)
        n += evbuffer_get_length(
            bufferevent_get_output(LIST_ENTRY(node, struct connection, node)->io));
    return n;
}

/* One now, or none before the next look. */
static bool may_be_heavy(struct http *h)
{
    struct timeval pause = mono_timeval(LOOK_AGAIN);
    return !evtimer_pending(h->heavy, NULL) && evtimer_add(h->heavy, &pause) == 0 &&
           unread_bytes(h) <= h->options.max_unread_bytes;
}

/* Nothing more is read meanwhile: it would have to be kept. */
static bool must_wait(struct connection *c, const struct request *q)
{
    const struct http_route *route = find_route(c->http, q);
    c->waits = route != NULL && route->is_heavy && !may_be_heavy(c->http);
    if (c->waits)
        (void)bufferevent_disable(c->io, EV_READ);
    return c->waits;
}

static void on_read(struct bufferevent *io, void *ctx)
{
    struct connection *c = ctx;
    struct evbuffer *in = bufferevent_get_input(io);
    size_t n_in = evbuffer_get_length(in), limit = c->http->options.max_head_bytes;
    if (c->replied) {
        evbuffer_drain(in, n_in);
        return;
    }
    size_t n = head_length(in);
    if (n == 0 && n_in < limit)
        return;
    struct request q;
    const char *head =
        n > 0 && n <= limit ? (const char *)evbuffer_pullup(in, (ev_ssize_t)n) : NULL;
    if (head == NULL)
        respond(c, 431, NULL);
    else if (!parse_request(head, n, &q))
        respond(c, 400, NULL);
    else if (!must_wait(c, &q))
        respond(c, 200, &q);
}

/* The next one of those who wait is looked at again. */
static void on_heavy(evutil_socket_t fd, short what, void *ctx)
{
    struct http *h = ctx;
    struct list *node = h->connections.next;
    while (node != &h->connections && !LIST_ENTRY(node, struct connection, node)->waits)
        node = node->next;
    if (node == &h->connections)
        return;
    struct connection *c = LIST_ENTRY(node, struct connection, node);
    if (bufferevent_enable(c->io, EV_READ) < 0)
        connection_free(c);
    else
        on_read(c->io, c);
}

/* All is handed to the kernel: say that nothing follows, and let the client close first. */
static void on_write(struct bufferevent *io, void *ctx)
{
    struct connection *c = ctx;
    if (c->replied && !c->client_done)
        (void)shutdown(bufferevent_getfd(io), SHUT_WR);
    else if (c->replied)
        connection_free(c);
}

static void on_event(struct bufferevent *io, short what, void *ctx)
{
    struct connection *c = ctx;
    c->client_done = true;
    /* A client that closes its sending side after the request still wants the reply. */
    if ((what & BEV_EVENT_EOF) == 0 || !c->replied ||
        evbuffer_get_length(bufferevent_get_output(io)) == 0)
        connection_free(c);
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    struct connection *c = ctx;
    c->http->stats.timed_out++;
    connection_free(c);
}

static void pause_accepting(struct http *h, mono_t duration)
{
    struct timeval limit = mono_timeval(duration);
    h->stats.paused++;
    evconnlistener_disable(h->listener);
    (void)evtimer_add(h->resume, &limit);
}

static void on_resume(evutil_socket_t fd, short what, void *ctx)
{
    (void)fd;
    (void)what;
    struct http *h = ctx;
    for (struct list *node = h->connections.next; node != &h->connections; node = node->next)
        LIST_ENTRY(node, struct connection, node)->had_time = true;
    evconnlistener_enable(h->listener);
}

/* Whom to cut: the oldest one that has not asked yet, else the oldest; NULL while all of them are
 * too young, so that a crowd of honest clients is served in turn. */
static struct connection *find_displaced(struct http *h)
{
    struct connection *oldest = NULL;
    for (struct list *node = h->connections.next; node != &h->connections; node = node->next) {
        struct connection *c = LIST_ENTRY(node, struct connection, node);
        if (c->had_time && !c->replied)
            return c;
        if (c->had_time && oldest == NULL)
            oldest = c;
    }
    return oldest;
}

static void make_room(struct http *h)
{
    struct connection *c = find_displaced(h);
    if (c == NULL)
        return;
    h->stats.displaced++;
    connection_free(c);
}

static void on_accept(struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *peer,
                      int n, void *ctx)
{
    (void)peer;
    (void)n;
    struct http *h = ctx;
    struct connection *c = calloc(1, sizeof *c);
    struct timeval limit = mono_timeval(h->options.timeout);
    h->stats.accepted++;
    if (c == NULL) {
        close(fd);
        return;
    }
    if (h->stats.connections >= h->options.max_connections)
        make_room(h);
    c->http = h;
    list_push_back(&h->connections, &c->node);
    if (++h->stats.connections >= h->options.max_connections && find_displaced(h) == NULL)
        pause_accepting(h, CROWDED_FOR);
    c->io = bufferevent_socket_new(h->base, fd, BEV_OPT_CLOSE_ON_FREE);
    if (c->io == NULL)
        close(fd);
    c->deadline = evtimer_new(h->base, on_deadline, c);
    if (c->io == NULL || c->deadline == NULL || evtimer_add(c->deadline, &limit) < 0) {
        connection_free(c);
        return;
    }
    /* on_read looks after each read, so a client cannot make us hold more than two heads. A watermark
     * would bound it too, but libevent dereferences NULL when it finds no memory for one. */
    (void)bufferevent_set_max_single_read(c->io, h->options.max_head_bytes);
    bufferevent_setcb(c->io, on_read, on_write, on_event, c);
    if (bufferevent_enable(c->io, EV_READ | EV_WRITE) < 0)
        connection_free(c);
}

/* Out of descriptors: the socket stays readable, so without a pause the loop would spin. */
static void on_accept_error(struct evconnlistener *listener, void *ctx)
{
    struct http *h = ctx;
    const char *reason = evutil_socket_error_to_string(EVUTIL_SOCKET_ERROR());
    log_event(h->options.log, LOG_WARN, "http.accept_failed", "reason=" LOG_Q, reason);
    pause_accepting(h, MONO_S);
}

static void set_options(struct http *h, const struct http_options *options)
{
    h->options = *options;
    if (h->options.max_connections == 0)
        h->options.max_connections = DEFAULT_CONNECTIONS;
    if (h->options.timeout == 0)
        h->options.timeout = DEFAULT_TIMEOUT;
    if (h->options.max_head_bytes == 0)
        h->options.max_head_bytes = DEFAULT_HEAD_BYTES;
    if (h->options.max_unread_bytes == 0)
        h->options.max_unread_bytes = DEFAULT_UNREAD;
}

int http_new(struct event_base *base, const struct http_options *options, struct http **out,
             struct err *e)
{
    struct http *h = calloc(1, sizeof *h);
    if (h == NULL)
        return err_set(e, ERR_NOMEM, "http.listen: %s", err_name(ERR_NOMEM));
    h->base = base;
    list_init(&h->connections);
    set_options(h, options);
    h->resume = evtimer_new(base, on_resume, h);
    h->heavy = evtimer_new(base, on_heavy, h);
    struct port_events events = {base, on_accept, on_accept_error, h, options->ports};
    int r = h->resume != NULL && h->heavy != NULL
                ? address_listen(options->listen, &events, &h->listener, e)
                : err_set(e, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    if (r < 0) {
        http_free(h);
        (void)err_prefix(e, "http.listen");
        return r;
    }
    union address at = address_of_listener(h->listener);
    address_print(&at, h->address);
    h->port = address_port(&at);
    *out = h;
    return 0;
}

void http_free(struct http *h)
{
    if (h == NULL)
        return;
    for (struct list *node = list_first(&h->connections); node != NULL;
         node = list_first(&h->connections))
        connection_free(LIST_ENTRY(node, struct connection, node));
    port_close(h->options.ports, h->listener);
    if (h->resume != NULL)
        event_free(h->resume);
    if (h->heavy != NULL)
        event_free(h->heavy);
    free(h);
}

const char *http_address(const struct http *h)
{
    return h->address;
}

uint16_t http_port(const struct http *h)
{
    return h->port;
}

struct http_stats http_stats(const struct http *h)
{
    return h->stats;
}
