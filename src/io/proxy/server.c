#include "io/proxy/server.h"

#include "io/amqp/uri.h"
#include "io/net/resolver.h"
#include "io/os/timer.h"
#include "io/proxy/conn.h"
#include "io/proxy/workers.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/dns.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACCEPT_PAUSE_SEC 1
#define LINES_A_SECOND   5
#define MAX_EXCESS       64 /* connections that are told at one time that the proxy is full */
#define RESOLVER_FOR     (30 * MONO_S) /* longer than a client may take to be connected */

/* ---- turns ---- */

void proxy_server_wake(struct proxy_server *s)
{
    timer_soon(s->end_of_turn);
}

void proxy_server_read_clock(struct proxy_server *s)
{
    s->context.now = s->context.host.now(s->context.host.ctx);
}

static void on_due(evutil_socket_t fd, short what, void *ctx)
{
    proxy_server_wake(ctx);
}

/* Does what waits for a time rather than for an event, and returns when the next thing is due. */
static mono_t do_what_is_due(struct proxy_server *s)
{
    pacing_tick(&s->context);
    mono_t next = proxy_context_end_purges(&s->context);
    next = mono_min(next, proxy_context_end_returns(&s->context));
    next = mono_min(next, proxy_context_move(&s->context));
    return mono_min(next, proxy_context_answer_gets(&s->context));
}

static void wake_at(struct proxy_server *s, mono_t next)
{
    if (next == MONO_NEVER || evtimer_pending(s->due, NULL))
        return;
    struct timeval wait = {.tv_usec = (suseconds_t)((next - s->context.now) / MONO_US) + 1};
    if (evtimer_add(s->due, &wait) < 0)
        proxy_server_wake(s);
}

static void send_away(struct proxy_server *s)
{
    s->context.awaits_passed = workers_any_passed_jobs(&s->context);
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next)
        proxy_conn_shut(LIST_ENTRY(node, struct proxy_conn, node));
}

/* What this turn has left to do: deliver, send, tell the daemon. Sending can make room, and so lead
 * to another round in the next turn. */
static void on_end_of_turn(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy_server *s = ctx;
    struct list now, *node;
    proxy_server_read_clock(s);
    mono_t next = do_what_is_due(s);
    bool more = proxy_context_pump(&s->context);
    if (s->context.shut)
        send_away(s);
    if (s->context.awaits_passed) /* some of what it waits for is only time */
        next = mono_min(next, s->context.now + WINDOW_TICK);
    wake_at(s, mono_min(next, pacing_next_tick(&s->context)));
    list_init(&now);
    while ((node = list_first(&s->context.dirty)) != NULL) {
        list_move_back(&now, node);
    }
    while ((node = list_first(&now)) != NULL) {
        struct session *session = LIST_ENTRY(node, struct session, dirty);
        proxy_conn_flush(CONTAINER_OF(session, struct proxy_conn, session));
    }
    proxy_context_end_turn(&s->context);
    if (more || !list_empty(&s->context.dirty))
        proxy_server_wake(s);
}

const char *proxy_server_unreachable(const struct proxy_server *s)
{
    return s->unreachable;
}

bool proxy_server_may_log(struct proxy_server *s)
{
    if (s->context.now - s->logged_at >= MONO_S) {
        if (s->n_unlogged > 0)
            log_event(s->context.options.log, LOG_WARN, "proxy.unlogged", "lines=%u",
                      s->n_unlogged);
        s->logged_at = s->context.now;
        s->n_logged = s->n_unlogged = 0;
    }
    if (s->n_logged < LINES_A_SECOND) {
        s->n_logged++;
        return true;
    }
    s->n_unlogged++;
    return false;
}

/* ---- listening ---- */

/* Closes the oldest connection that has not logged in, if there is one. A worker logs in within milliseconds, so it is hardly
 * ever the oldest. In a tunnel nobody sees the login, and RabbitMQ's own timeout applies. */
static void make_room(struct proxy_server *s)
{
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next) {
        struct proxy_conn *c = LIST_ENTRY(node, struct proxy_conn, node);
        if (c->session.was_let_in || session_state(&c->session) == SESSION_TUNNEL)
            continue;
        s->context.stats.timed_out++;
        PROXY_LOG(c, LOG_INFO, "proxy.timeout", "peer=%s state=%s reason=" LOG_Q, c->peer,
                  sm_name(&c->session.sm),
                  "it has not logged in, and another client needs its place");
        proxy_conn_free(c);
        return;
    }
}

static void on_accept(struct evconnlistener *l, evutil_socket_t fd, struct sockaddr *from, int n,
                      void *ctx)
{
    struct proxy_server *s = ctx;
    union address a = address_of(from, (size_t)n);
    char peer[ADDRESS_BYTES];
    address_print(&a, peer);
    proxy_server_read_clock(s);
    s->context.stats.accepted++;
    if (s->context.stats.connections >= s->context.options.max_connections)
        make_room(s);
    if (s->context.stats.connections < s->context.options.max_connections) {
        proxy_conn_new(s, fd, &a, false);
        return;
    }
    s->context.stats.refused++;
    if (proxy_server_may_log(s))
        log_event(s->context.options.log, LOG_WARN, "proxy.full",
                  "peer=%s connections=%u fix=" LOG_Q, peer, s->context.stats.connections,
                  "close unused connections or raise proxy.max_connections");
    if (s->n_excess < MAX_EXCESS)
        proxy_conn_new(s, fd, &a, true);
    else
        evutil_closesocket(fd);
}

/* Out of descriptors: later. The listener would spin. */
static void on_resume(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy_server *s = ctx;
    if (s->listener != NULL)
        evconnlistener_enable(s->listener);
}

static void on_accept_error(struct evconnlistener *l, void *ctx)
{
    struct proxy_server *s = ctx;
    struct timeval pause = {.tv_sec = ACCEPT_PAUSE_SEC};
    log_event(s->context.options.log, LOG_WARN, "proxy.accept", "reason=" LOG_Q,
              strerror(EVUTIL_SOCKET_ERROR()));
    evconnlistener_disable(l);
    (void)evtimer_add(s->resume, &pause);
}

void proxy_server_hold(struct proxy_server *s, bool held)
{
    if (s->listener != NULL)
        (held ? evconnlistener_disable : evconnlistener_enable)(s->listener);
}

static int start_listening(struct proxy_server *s, struct err *e)
{
    struct port_events events = {s->base, on_accept, on_accept_error, s, s->context.options.ports};
    int r = address_listen(s->context.options.listen, &events, &s->listener, e);
    if (r < 0) {
        (void)err_prefix(e, "proxy.listen");
        return r;
    }
    union address at = address_of_listener(s->listener);
    address_print(&at, s->address);
    return 0;
}

/* ---- life ---- */

static struct proxy_options with_defaults(const struct proxy_options *given)
{
    struct proxy_options o = *given;
    if (o.max_connections == 0)
        o.max_connections = 1024;
    if (o.max_channels == 0)
        o.max_channels = UINT16_MAX;
    if (o.max_consumers == 0)
        o.max_consumers = 65536;
    if (o.max_connection_bytes == 0)
        o.max_connection_bytes = 1 << 20;
    if (o.unlimited_window == 0)
        o.unlimited_window = 250;
    if (o.connect_timeout == 0)
        o.connect_timeout = 3 * MONO_S;
    if (o.handshake_timeout == 0)
        o.handshake_timeout = 10 * MONO_S;
    if (o.goodbye_timeout == 0)
        o.goodbye_timeout = 30 * MONO_S;
    if (o.early_ack == 0)
        o.early_ack = MONO_MS;
    o.upstreams = NULL;
    return o;
}

static bool is_number(const char *host)
{
    unsigned char address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

/* libevent reads /etc/resolv.conf and /etc/hosts once; both may change while the daemon runs. */
void proxy_server_renew_resolver(struct proxy_server *s)
{
    if (s->dns == NULL || s->context.now < s->dns_until)
        return;
    struct evdns_base *fresh = resolver_new(s->base);
    if (fresh == NULL)
        return;
    if (s->old_dns != NULL)
        evdns_base_free(s->old_dns, 1);
    s->old_dns = s->dns;
    s->dns = fresh;
    s->dns_until = s->context.now + RESOLVER_FOR;
}

static int copy_hosts(struct proxy_server *s, const struct proxy_options *o, struct err *e)
{
    bool names = false;
    if (o->n_upstreams == 0 || o->n_upstreams > PROXY_UPSTREAMS_MAX)
        return err_set(e, ERR_INVALID, "upstreams: 1 to %d of them", PROXY_UPSTREAMS_MAX);
    for (size_t i = 0; i < o->n_upstreams; i++) {
        snprintf(s->hosts[i].host, sizeof s->hosts[i].host, "%s", o->upstreams[i].host);
        s->hosts[i].port = o->upstreams[i].port;
        s->hosts[i].tls = o->upstreams[i].tls;
        names = names || !is_number(s->hosts[i].host);
    }
    if (!names)
        return 0;
    s->dns = resolver_new(s->base);
    return s->dns != NULL ? 0 : err_plain(e, ERR_NOMEM);
}

int proxy_server_reload(struct proxy_server *s, struct err *e)
{
    const struct proxy_options *o = &s->context.options;
    SSL_CTX *tls = NULL;
    bool secure = false;
    for (size_t i = 0; i < o->n_upstreams; i++)
        secure = secure || s->hosts[i].tls;
    int r = tls_listener(o->certificate, o->key, &tls, e);
    s->upstream.trust = o->trust;
    if (r == 0 && secure)
        r = tls_caller_read(&s->upstream, e);
    if (r < 0) {
        SSL_CTX_free(tls);
        return r;
    }
    SSL_CTX_free(s->tls);
    s->tls = tls;
    return 0;
}

static void on_wake(struct proxy_context *w)
{
    proxy_server_wake(CONTAINER_OF(w, struct proxy_server, context));
}

int proxy_server_new(struct event_base *base, const struct proxy_options *o,
                     const struct proxy_host *host, struct proxy_server **out, struct err *e)
{
    struct proxy_server *s = calloc(1, sizeof *s);
    if (s == NULL)
        return err_plain(e, ERR_NOMEM);
    struct proxy_options options = with_defaults(o);
    s->base = base;
    proxy_context_init(&s->context, &options, host);
    s->context.wake = on_wake;
    list_init(&s->conns);
    list_init(&s->excess);
    s->end_of_turn = event_new(base, -1, 0, on_end_of_turn, s);
    s->due = timer_new(base, on_due, s);
    s->resume = timer_new(base, on_resume, s);
    int r = s->end_of_turn && s->due && s->resume ? 0 : ERR_NOMEM;
    if (r < 0)
        err_plain(e, r);
    else
        r = copy_hosts(s, o, e);
    if (r == 0)
        r = proxy_server_reload(s, e);
    if (r == 0)
        r = start_listening(s, e);
    if (r < 0) {
        proxy_server_free(s);
        return r;
    }
    *out = s;
    return 0;
}

void proxy_server_free(struct proxy_server *s)
{
    struct list *node;
    if (s == NULL)
        return;
    connector_free(s->check);
    port_close(s->context.options.ports, s->listener);
    while ((node = list_first(&s->conns)) != NULL || (node = list_first(&s->excess)) != NULL)
        proxy_conn_free(LIST_ENTRY(node, struct proxy_conn, node));
    timer_free(s->end_of_turn);
    timer_free(s->due);
    timer_free(s->resume);
    if (s->old_dns != NULL)
        evdns_base_free(s->old_dns, 1);
    if (s->dns != NULL)
        evdns_base_free(s->dns, 1);
    SSL_CTX_free(s->tls);
    tls_caller_fini(&s->upstream);
    proxy_context_fini(&s->context);
    free(s);
}

void proxy_server_shut(struct proxy_server *s)
{
    if (s->context.shut)
        return;
    proxy_server_read_clock(s);
    proxy_context_shut(&s->context);
    port_close(s->context.options.ports, s->listener);
    s->listener = NULL;
    proxy_server_wake(s);
}

/* ---- what goes on ---- */

const char *proxy_server_address(const struct proxy_server *s)
{
    return s->address;
}

struct proxy_stats proxy_server_stats(const struct proxy_server *s)
{
    return s->context.stats;
}

static struct proxy_client_row row_of(const struct proxy_conn *c)
{
    const struct session *s = &c->session;
    struct proxy_client_row row = {
        .peer = c->peer,
        .name = s->name,
        .user = s->user,
        .product = s->product,
        .state = sm_name(&s->sm),
        .channels = s->n_open,
        .consumers = s->n_takers,
        .window = session_window(s),
        .in_flight = s->in_flight,
        .delivered = s->delivered,
        .held_bytes = session_held_bytes(s),
        .paused_client = c->stream[SIDE_CLIENT].paused,
        .paused_upstream = c->stream[SIDE_UPSTREAM].paused,
    };
    row.n_consumer_rows = session_consumers(s, row.consumer_rows);
    return row;
}

struct job_visitor {
    proxy_job_fn *each;
    void *ctx;
};

static void list_task(void *ctx, const struct runtimes_task *task)
{
    const struct job_visitor *v = ctx;
    v->each(v->ctx, &(struct proxy_job){.state = PROXY_JOB_RUNS,
                                        .worker = task->worker,
                                        .lesson = task->lesson,
                                        .since = task->since,
                                        .is_exact = true});
}

void proxy_server_jobs(const struct proxy_server *s, const struct proxy_queue *q,
                       proxy_job_fn *each, void *ctx)
{
    bool has_jobs = q->stats.in_flight + q->n_passed_jobs > 0;
    for (struct list *node = s->conns.next; has_jobs && node != &s->conns; node = node->next) {
        const struct proxy_conn *c = LIST_ENTRY(node, struct proxy_conn, node);
        session_jobs(&c->session, c->peer, q, each, ctx);
    }
    runtimes_each_running(&s->context.runtimes, q, list_task, &(struct job_visitor){each, ctx});
}

size_t proxy_server_clients(const struct proxy_server *s, size_t offset, size_t limit,
                            void (*each)(void *ctx, const struct proxy_client_row *row), void *ctx)
{
    size_t i = 0, n = 0;
    for (struct list *node = s->conns.next; node != &s->conns && n < limit;
         node = node->next, i++) {
        if (i < offset)
            continue;
        struct proxy_client_row row = row_of(LIST_ENTRY(node, struct proxy_conn, node));
        each(ctx, &row);
        n++;
    }
    return n;
}
