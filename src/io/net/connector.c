#include "io/net/connector.h"

#include "io/os/timer.h"

#include <errno.h>
#include <event2/dns.h>
#include <event2/event.h>
#include <event2/util.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* A question to the resolver outlives who asked it. */
struct connector_question {
    struct connector *connector; /* NULL: given up */
};

struct connector {
    struct connector_options o;
    size_t host; /* the one that is tried */
    struct evutil_addrinfo *addresses, *address;
    struct connector_question *question;
    int fd;
    struct event *event;  /* the socket is connected, has failed or has timed out */
    struct event *resume; /* continues from the loop: at the start, and after a lookup */
    bool started;
    enum connector_failure failure;
    const char *error;
};

static void try_host(struct connector *c);

static void note_failure(struct connector *c, enum connector_failure failure, const char *error)
{
    c->failure = failure;
    c->error = error;
}

static void drop_event(struct connector *c)
{
    if (c->event != NULL)
        event_free(c->event);
    c->event = NULL;
}

static void drop_addresses(struct connector *c)
{
    if (c->addresses != NULL)
        evutil_freeaddrinfo(c->addresses);
    c->addresses = c->address = NULL;
}

size_t connector_host(const struct connector *c)
{
    return c->host;
}

void connector_free(struct connector *c)
{
    if (c == NULL)
        return;
    if (c->question != NULL)
        c->question->connector = NULL;
    timer_free(c->resume);
    drop_event(c);
    drop_addresses(c);
    if (c->fd >= 0)
        close(c->fd);
    free(c);
}

static void end(struct connector *c, int fd)
{
    struct connector_options o = c->o;
    struct connector_result result = {
        .fd = fd, .host = c->host, .failure = c->failure, .error = c->error};
    c->fd = -1;
    connector_free(c);
    o.done(o.ctx, &result);
}

static void try_address(struct connector *c);

/* ---- one address ---- */

static void leave_address(struct connector *c)
{
    if (c->fd >= 0)
        close(c->fd);
    c->fd = -1;
    drop_event(c);
    c->address = c->address->ai_next;
}

static void on_connected(evutil_socket_t fd, short what, void *ctx)
{
    struct connector *c = ctx;
    int error = ETIMEDOUT;
    socklen_t n = sizeof error;
    if ((what & EV_TIMEOUT) == 0 && getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0)
        error = errno;
    if (error == 0) {
        end(c, c->fd);
        return;
    }
    note_failure(c, CONNECTOR_UNREACHABLE, strerror(error));
    leave_address(c);
    try_address(c);
}

/* Computes the time limit of the current address. Returns false if the address has no limit. */
static bool address_limit(const struct connector *c, struct timeval *out)
{
    mono_t shares = 1;
    if (c->o.share_timeout) {
        if (c->address->ai_next == NULL)
            return false;
        for (const struct evutil_addrinfo *a = c->addresses; a != NULL; a = a->ai_next)
            shares++;
    }
    *out = mono_timeval(c->o.timeout / shares);
    return true;
}

/* False when it failed at once. */
static bool begin_connect(struct connector *c)
{
    const struct evutil_addrinfo *a = c->address;
    struct timeval limit;
    bool limited = address_limit(c, &limit);
    c->fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0 ||
        (connect(c->fd, a->ai_addr, (socklen_t)a->ai_addrlen) != 0 && errno != EINPROGRESS)) {
        note_failure(c, CONNECTOR_UNREACHABLE, strerror(errno));
        return false;
    }
    c->event = event_new(c->o.base, c->fd, EV_WRITE, on_connected, c);
    if (c->event == NULL || event_add(c->event, limited ? &limit : NULL) < 0) {
        note_failure(c, CONNECTOR_UNREACHABLE, strerror(ENOMEM));
        return false;
    }
    return true;
}

static void next_host(struct connector *c)
{
    size_t next = (c->host + 1) % c->o.n_hosts;
    drop_addresses(c);
    if (next == c->o.first) {
        end(c, -1);
        return;
    }
    c->host = next;
    try_host(c);
}

static void try_address(struct connector *c)
{
    while (c->address != NULL && !begin_connect(c))
        leave_address(c);
    if (c->address == NULL)
        next_host(c);
}

/* ---- one host ---- */

/* Tries the addresses of the current host. A failed lookup leaves none, so the next host follows. */
static void try_addresses(struct connector *c)
{
    c->address = c->addresses;
    if (c->addresses != NULL && c->o.resolved != NULL)
        c->o.resolved(c->o.ctx);
    try_address(c);
}

/* The resolver is on the stack here, possibly inside evdns_getaddrinfo. The connector continues
 * from the loop, so that `done` may free the resolver. */
static void on_resolved(int r, struct evutil_addrinfo *addresses, void *ctx)
{
    struct connector_question *q = ctx;
    struct connector *c = q->connector;
    free(q);
    if (c == NULL) {
        if (addresses != NULL)
            evutil_freeaddrinfo(addresses);
        return;
    }
    c->question = NULL;
    if (r != 0)
        note_failure(c, CONNECTOR_UNRESOLVED, evutil_gai_strerror(r));
    c->addresses = r == 0 ? addresses : NULL;
    timer_soon(c->resume);
}

static void try_host(struct connector *c)
{
    const struct connector_host *h = &c->o.hosts[c->host];
    char port[8];
    struct evutil_addrinfo hints = {.ai_family = AF_UNSPEC,
                                    .ai_socktype = SOCK_STREAM,
                                    .ai_protocol = IPPROTO_TCP,
                                    .ai_flags = EVUTIL_AI_NUMERICHOST | EVUTIL_AI_NUMERICSERV};
    snprintf(port, sizeof port, "%u", h->port);
    if (evutil_getaddrinfo(h->host, port, &hints, &c->addresses) == 0) {
        try_addresses(c);
        return;
    }
    c->addresses = NULL;
    hints.ai_flags = EVUTIL_AI_NUMERICSERV;
    struct evdns_base *dns = c->o.resolver(c->o.ctx);
    struct connector_question *q = malloc(sizeof *q);
    if (q == NULL || dns == NULL) {
        free(q);
        note_failure(c, CONNECTOR_NO_RESOLVER, "no resolver");
        next_host(c);
        return;
    }
    q->connector = c;
    c->question = q;
    (void)evdns_getaddrinfo(dns, h->host, port, &hints, on_resolved, q);
}

/* The first host is tried from the loop, so that `done` never runs before connector_new returns. */
static void on_resume(evutil_socket_t fd, short what, void *ctx)
{
    struct connector *c = ctx;
    if (c->started) {
        try_addresses(c);
        return;
    }
    c->started = true;
    try_host(c);
}

struct connector *connector_new(const struct connector_options *o)
{
    struct connector *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->o = *o;
    c->host = o->first;
    c->fd = -1;
    note_failure(c, CONNECTOR_UNRESOLVED, "no address");
    c->resume = timer_new(o->base, on_resume, c);
    if (c->resume == NULL) {
        connector_free(c);
        return NULL;
    }
    timer_soon(c->resume);
    return c;
}
