#include "base/log.h"
#include "io/grpc/arena.h"
#include "io/grpc/rpc_internal.h"
#include "io/net/tls.h"
#include "io/os/timer.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define DEFAULT_CONNS    1024
#define DEFAULT_STREAMS  2048
#define DEFAULT_MESSAGE  (4 << 20) /* gRPC's own */
#define DEFAULT_HELD     (16 << 20)
#define DEFAULT_PULL     (5 * MONO_S)
#define DEFAULT_IDLE     (900 * MONO_S)
#define ACCEPT_PAUSE_SEC 1
#define LOCAL_CONNS      16 /* beyond max_connections */

mono_t rpc_now(const struct rpc_server *s)
{
    return s->host.now(s->host.ctx);
}

/* A queue that is pumped again meanwhile waits for the next turn. */
static void serve_queues(struct rpc_server *s)
{
    struct list now, *node;
    list_move_all(&now, &s->pending);
    while ((node = list_first(&now)) != NULL) {
        struct rpc_queue *q = LIST_ENTRY(node, struct rpc_queue, pending);
        list_remove(node);
        q->service.touched(q->service.ctx); /* it may hold back what a worker has just returned */
        if (!s->shut)
            rpc_pull_pump(q);
        q->service.touched(q->service.ctx);
    }
}

/* A client that is sent away makes its next call on a new connection, where its jobs are unknown. So it must
 * have none. */
static bool is_idle(const struct rpc_conn *c)
{
    for (struct list *node = c->calls.next; node != &c->calls; node = node->next)
        if (LIST_ENTRY(node, struct rpc_call, node)->n_held > 0)
            return false;
    return c->n_pulled == 0;
}

static void send_away_idle(struct rpc_server *s)
{
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next) {
        struct rpc_conn *c = LIST_ENTRY(node, struct rpc_conn, node);
        if (!c->must_leave || !c->has_worked || c->shut || !is_idle(c))
            continue;
        rpc_conn_shut(c);
        rpc_pull_release_conn(c);
        rpc_work_release_conn(c);
    }
}

/* What this turn has left to do: deliver, tell the daemon, send. Sending can make room, and so lead
 * to another pump in the next turn. */
static void on_end_of_turn(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_server *s = ctx;
    rpc_receipts_answer(s);
    serve_queues(s);
    if (s->sends_away)
        send_away_idle(s);
    struct list now;
    list_move_all(&now, &s->dirty);
    while (!list_empty(&now))
        rpc_conn_flush(LIST_ENTRY(list_first(&now), struct rpc_conn, dirty));
}

/* ---- listening ---- */

/* The oldest one that could have brought the token, and has not. NULL: there is none. */
static struct rpc_conn *find_stranger(struct rpc_server *s)
{
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next) {
        struct rpc_conn *c = LIST_ENTRY(node, struct rpc_conn, node);
        if (c->had_time && rpc_conn_is_stranger(c))
            return c;
    }
    return NULL;
}

/* Strangers make room, or they could keep all workers out. */
static bool has_room(struct rpc_server *s)
{
    struct rpc_conn *stranger;
    while (s->stats.connections >= s->options.max_connections &&
           (stranger = find_stranger(s)) != NULL)
        rpc_conn_free(stranger);
    return s->stats.connections < s->options.max_connections;
}

/* Without descriptors the listener would spin; at the limit, strangers soon had their time. */
static void pause_accepting(struct rpc_server *s, struct evconnlistener *l)
{
    evconnlistener_disable(l);
    timer_in(s->resume, ACCEPT_PAUSE_SEC * MONO_S);
}

static void on_accept(struct evconnlistener *l, evutil_socket_t fd, struct sockaddr *address, int n,
                      void *ctx)
{
    struct rpc_server *s = ctx;
    s->stats.accepted++;
    if (rpc_conn_new(s, fd, false) == NULL || has_room(s))
        return;
    pause_accepting(s, l);
    log_event(s->options.log, LOG_WARN, "rpc.full", "connections=%u effect=" LOG_Q,
              s->stats.connections,
              "new clients wait until a connection closes; raise rpc.max_connections");
}

/* An operator can connect locally even if other clients have filled the server, up to LOCAL_CONNS further
 * connections. */
static void on_accept_local(struct evconnlistener *l, evutil_socket_t fd, struct sockaddr *address,
                            int n, void *ctx)
{
    struct rpc_server *s = ctx;
    s->stats.accepted++;
    if (s->stats.connections >= s->options.max_connections + LOCAL_CONNS)
        evutil_closesocket(fd);
    else
        (void)rpc_conn_new(s, fd, true);
}

static void on_resume(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_server *s = ctx;
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next)
        LIST_ENTRY(node, struct rpc_conn, node)->had_time = true;
    if (s->listener != NULL && has_room(s))
        evconnlistener_enable(s->listener);
    if (s->local != NULL)
        evconnlistener_enable(s->local);
}

static void on_accept_error(struct evconnlistener *l, void *ctx)
{
    struct rpc_server *s = ctx;
    int error = EVUTIL_SOCKET_ERROR();
    if (s->options.log != NULL)
        log_event(s->options.log, LOG_WARN, "rpc.accept", "reason=" LOG_Q, strerror(error));
    pause_accepting(s, l);
}

static bool has_port(const struct rpc_server *s)
{
    return s->options.listen[0] != '\0';
}

static int start_listening(struct rpc_server *s, struct err *e)
{
    struct port_events events = {s->base, on_accept, on_accept_error, s, s->options.ports};
    int r = address_listen(s->options.listen, &events, &s->listener, e);
    if (r < 0) {
        (void)err_prefix(e, "rpc.listen");
        return r;
    }
    union address at = address_of_listener(s->listener);
    address_print(&at, s->address);
    return 0;
}

static int start_local(struct rpc_server *s, struct err *e)
{
    const char *path = s->options.socket;
    if (path == NULL || path[0] == '\0')
        return 0;
    struct port_events events = {s->base, on_accept_local, on_accept_error, s, s->options.ports};
    return port_open_path(path, SOCK_STREAM, S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP, &events,
                          &s->local, e);
}

static void stop_listening(struct rpc_server *s)
{
    port_close(s->options.ports, s->listener);
    port_close(s->options.ports, s->local);
    s->listener = s->local = NULL;
}

/* ---- token ---- */

static int read_token(const char *path, char out[RPC_TOKEN_BYTES], struct err *e)
{
    out[0] = '\0';
    if (path == NULL || path[0] == '\0')
        return 0;
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return err_set(e, ERR_SYSTEM, "token file '%s': %s", path, strerror(errno));
    char *line = fgets(out, RPC_TOKEN_BYTES, f);
    fclose(f);
    if (line != NULL)
        out[strcspn(out, "\r\n")] = '\0';
    if (line == NULL || out[0] == '\0')
        return err_set(e, ERR_INVALID, "token file '%s': its first line is empty", path);
    return 0;
}

/* The client's list must have h2. */
static int choose_h2(SSL *ssl, const unsigned char **out, unsigned char *n_out,
                     const unsigned char *in, unsigned n_in, void *ctx)
{
    static const unsigned char h2[] = {2, 'h', '2'};
    unsigned char *chosen;
    if (SSL_select_next_proto(&chosen, n_out, h2, sizeof h2, in, n_in) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

int rpc_server_reload(struct rpc_server *s, struct err *e)
{
    char token[RPC_TOKEN_BYTES], admin_token[RPC_TOKEN_BYTES];
    SSL_CTX *tls = NULL;
    if (!has_port(s)) /* the Unix socket has neither tokens nor TLS */
        return 0;
    int r = read_token(s->options.token_file, token, e);
    if (r == 0)
        r = read_token(s->options.admin_token_file, admin_token, e);
    if (r == 0)
        r = tls_listener(s->options.certificate, s->options.key, &tls, e);
    if (r < 0)
        return r;
    if (tls != NULL)
        SSL_CTX_set_alpn_select_cb(tls, choose_h2, NULL);
    memcpy(s->token, token, sizeof token);
    memcpy(s->admin_token, admin_token, sizeof admin_token);
    SSL_CTX_free(s->tls);
    s->tls = tls;
    return 0;
}

/* ---- life ---- */

static void fill_in_defaults(struct rpc_options *o)
{
    if (o->max_connections == 0)
        o->max_connections = DEFAULT_CONNS;
    if (o->max_streams == 0)
        o->max_streams = DEFAULT_STREAMS;
    if (o->max_message_bytes == 0)
        o->max_message_bytes = DEFAULT_MESSAGE;
    if (o->max_connection_bytes == 0)
        o->max_connection_bytes = DEFAULT_HELD;
    if (o->max_pull_wait == 0)
        o->max_pull_wait = DEFAULT_PULL;
    if (o->idle_timeout == 0)
        o->idle_timeout = DEFAULT_IDLE;
}

int rpc_server_new(struct event_base *base, const struct rpc_options *o,
                   const struct rpc_host *host, struct rpc_server **out, struct err *e)
{
    struct rpc_server *s = calloc(1, sizeof *s);
    if (s == NULL)
        return err_plain(e, ERR_NOMEM);
    s->base = base;
    s->options = *o;
    s->host = *host;
    fill_in_defaults(&s->options);
    list_init(&s->conns);
    list_init(&s->dirty);
    list_init(&s->queues);
    list_init(&s->pending);
    list_init(&s->watchers);
    list_init(&s->answerable);
    s->arena = arena_new();
    s->end_of_turn = timer_new(base, on_end_of_turn, s);
    s->resume = timer_new(base, on_resume, s);
    int r = s->arena != NULL && s->end_of_turn != NULL && s->resume != NULL ? 0 : ERR_NOMEM;
    if (r < 0)
        err_plain(e, r);
    else
        r = rpc_server_reload(s, e);
    if (r == 0 && has_port(s))
        r = start_listening(s, e);
    if (r == 0)
        r = start_local(s, e);
    if (r < 0) {
        rpc_server_free(s);
        return r;
    }
    *out = s;
    return 0;
}

void rpc_server_free(struct rpc_server *s)
{
    if (s == NULL)
        return;
    stop_listening(s);
    while (!list_empty(&s->conns))
        rpc_conn_free(LIST_ENTRY(list_first(&s->conns), struct rpc_conn, node));
    for (struct list *node = s->queues.next, *next; node != &s->queues; node = next) {
        next = node->next;
        rpc_queue_leave(LIST_ENTRY(node, struct rpc_queue, node));
    }
    timer_free(s->end_of_turn);
    timer_free(s->resume);
    SSL_CTX_free(s->tls);
    arena_free(s->arena);
    buf_fini(&s->headers);
    OPENSSL_cleanse(s->token, sizeof s->token);
    OPENSSL_cleanse(s->admin_token, sizeof s->admin_token);
    free(s);
}

void rpc_server_send_away(struct rpc_server *s)
{
    s->sends_away = true;
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next)
        LIST_ENTRY(node, struct rpc_conn, node)->must_leave = true;
    timer_soon(s->end_of_turn);
}

void rpc_server_shut(struct rpc_server *s)
{
    if (s->shut)
        return;
    s->shut = true;
    stop_listening(s);
    rpc_pull_release(s);
    rpc_server_draining(s);
    for (struct list *node = s->conns.next; node != &s->conns; node = node->next) {
        struct rpc_conn *c = LIST_ENTRY(node, struct rpc_conn, node);
        rpc_work_release_conn(c);
        rpc_conn_shut(c);
    }
}

const char *rpc_server_address(const struct rpc_server *s)
{
    return s->address;
}

struct rpc_stats rpc_server_stats(const struct rpc_server *s)
{
    return s->stats;
}
