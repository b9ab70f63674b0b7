#include "io/proxy/conn.h"

#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/os/timer.h"
#include "io/proxy/hosts.h"
#include "io/proxy/move.h"
#include "io/proxy/workers.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <errno.h>

enum {
    READS_A_TURN = 8,      /* then the others */
    KEEP_BYTES = 64 << 10, /* of an empty outbox's memory */
    SILENT_BEATS = 4,      /* two heartbeats: the other end is gone */
    CONNECTION_FORCED = 320,
};

#define END_WITHIN (2 * MONO_S) /* for the last bytes and the other end's goodbye */
#define LINGER_MAX (30 * MONO_S)

static enum side other(enum side side)
{
    return side == SIDE_CLIENT ? SIDE_UPSTREAM : SIDE_CLIENT;
}

void proxy_conn_touch(struct proxy_conn *c)
{
    proxy_server_read_clock(c->server);
    session_touch(&c->session);
    proxy_server_wake(c->server);
}

/* ---- the end ---- */

/* After close-ok, RabbitMQ leaves it to the client to close the socket. It waits for one heartbeat interval, and
 * for 30 s at most. Clients rely on that: Go's amqp091 reports an error if it reads the end of the stream before it
 * has handled the close-ok. */
static mono_t linger_time(const struct proxy_conn *c)
{
    mono_t heartbeat = (mono_t)c->session.heartbeat_s * MONO_S;
    return heartbeat > 0 ? mono_min(heartbeat, LINGER_MAX) : LINGER_MAX;
}

/* The session is over: what is left to be sent is, then both sockets go, at the deadline by force. */
static void end(struct proxy_conn *c, enum proxy_outcome outcome)
{
    session_end(&c->session, outcome);
    if (c->ending)
        return;
    c->ending = true;
    hosts_give_up(c);
    (void)event_del(c->beat);
    c->lingering = c->session.closed_cleanly && !c->server->context.shut;
    timer_in(c->deadline, c->lingering ? linger_time(c) : END_WITHIN);
}

static void broken(struct proxy_conn *c, enum side side, int r)
{
    if (r == ERR_PROTOCOL && side == SIDE_CLIENT)
        c->server->context.stats.broken_clients++;
    if (r == ERR_PROTOCOL && side == SIDE_UPSTREAM)
        hosts_pass_over(c->server, c->host);
    PROXY_LOG(c, LOG_WARN, "proxy.broken", "peer=%s user=" LOG_Q " side=%s reason=" LOG_Q, c->peer,
              c->session.user, side == SIDE_CLIENT ? "client" : "rabbitmq", c->session.why);
    session_break(&c->session, side, r);
}

/* For the last words of a client, or RabbitMQ's answer to one that may be gone. */
static void await_goodbye(struct proxy_conn *c)
{
    if (!evtimer_pending(c->deadline, NULL))
        timer_in(c->deadline, session_needs_close_ok(&c->session)
                                  ? c->server->context.options.goodbye_timeout
                                  : END_WITHIN);
}

/* A socket ended by itself. A worker that went without a goodbye may have failed at its job;
 * RabbitMQ's end is not its fault. Acks that wait for a publish wait on for RabbitMQ's answer. */
static void lost(struct proxy_conn *c, enum side side)
{
    hosts_judge(c, side);
    if (!c->ending && c->was_open && session_state(&c->session) == SESSION_OPEN)
        PROXY_LOG(c, side == SIDE_CLIENT ? LOG_INFO : LOG_WARN, "proxy.lost",
                  "peer=%s user=" LOG_Q " side=%s in_flight=%u", c->peer, c->session.user,
                  side == SIDE_CLIENT ? "client" : "rabbitmq", c->session.in_flight);
    stream_close(&c->stream[side]);
    if (side == SIDE_UPSTREAM || !session_outlives_client(&c->session))
        end(c, side == SIDE_CLIENT ? PROXY_FAIL : PROXY_PUT_BACK);
    else
        await_goodbye(c);
}

/* ---- in ---- */

/* Reading stops while the other side does not take what came, and goes on at half of it. */
static void pause_or_resume(struct proxy_conn *c, enum side side)
{
    size_t held = outbox_bytes(&c->session.out[other(side)]);
    size_t most = c->server->context.options.max_connection_bytes;
    if (side == SIDE_CLIENT)
        held += c->session.deferral.frames.n;
    struct stream *s = &c->stream[side];
    if (s->state != STREAM_UP)
        return;
    if (!s->paused && held >= most) {
        c->server->context.stats.paused++;
        stream_pause(s, true);
    } else if (s->paused && held <= most / 2) {
        stream_pause(s, false);
    }
}

static void refuse(struct proxy_conn *c, size_t n)
{
    if (refusal_input(&c->refusal, c->server->bytes, n) != REFUSAL_MORE)
        end(c, PROXY_PUT_BACK);
}

static void take_in(struct proxy_conn *c, enum side side, size_t n)
{
    struct proxy_server *s = c->server;
    if (side == SIDE_CLIENT)
        s->context.stats.bytes_in += n;
    c->n_silent[side] = 0;
    if (c->excess) {
        refuse(c, n);
        return;
    }
    int r = session_input(&c->session, side, s->bytes, n);
    if (r < 0 && session_state(&c->session) == SESSION_GREETING &&
        !s->context.options.proxy_protocol && preamble_has_signature((struct text){s->bytes, n}))
        c->session.why = "unexpected PROXY protocol header: set proxy.proxy_protocol to true, or "
                         "turn the header off at the load balancer";
    if (r < 0)
        broken(c, side, r);
    else if (side == SIDE_UPSTREAM)
        c->asked_at = 0;
    pause_or_resume(c, side);
}

static void read_in(struct proxy_conn *c, enum side side)
{
    struct stream *s = &c->stream[side];
    for (int i = 0; i < READS_A_TURN && !s->paused; i++) {
        ssize_t n = stream_read(s, c->server->bytes, PROXY_READ_BYTES);
        if (n == WIRE_LATER)
            return;
        if (n < 0) {
            lost(c, side);
            return;
        }
        if (s->state == STREAM_UP && !c->ending)
            take_in(c, side, (size_t)n);
        if (n < PROXY_READ_BYTES && s->wire.ssl == NULL)
            return;
    }
}

/* A client counts as local only if the load balancer is local too. A loopback address in the header of a remote
 * load balancer means that balancer's machine. */
static void adopt_reported_address(struct proxy_conn *c)
{
    const struct preamble *p = &c->preamble;
    if (p->origin == PREAMBLE_BALANCER)
        return;
    if (p->origin == PREAMBLE_CLIENT)
        address_print(&p->source, c->peer);
    c->session.local =
        c->session.local && p->origin == PREAMBLE_CLIENT && address_is_loopback(&p->source);
}

/* Peeks, and then takes only the header's bytes from the socket, because OpenSSL reads what follows by itself.
 * Returns true when the header is complete. */
static bool read_preamble(struct proxy_conn *c)
{
    int fd = c->stream[SIDE_CLIENT].wire.fd;
    char *bytes = c->server->bytes;
    size_t used = 0;
    ssize_t n = recv(fd, bytes, PROXY_READ_BYTES, MSG_PEEK | MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    int r = n > 0 ? preamble_feed(&c->preamble, (struct text){bytes, (size_t)n}, &used) : ERR_LOST;
    if (r == ERR_PROTOCOL) {
        c->server->context.stats.broken_clients++;
        PROXY_LOG(c, LOG_WARN, "proxy.broken", "peer=%s user=" LOG_Q " side=%s reason=" LOG_Q,
                  c->peer, "", "client", c->preamble.error);
    }
    if (r < 0 || recv(fd, bytes, used, MSG_DONTWAIT) != (ssize_t)used) {
        lost(c, SIDE_CLIENT);
        return false;
    }
    c->preamble_due = r == PREAMBLE_MORE;
    if (!c->preamble_due)
        adopt_reported_address(c);
    return !c->preamble_due;
}

static void on_io(struct proxy_conn *c, enum side side)
{
    struct stream *s = &c->stream[side];
    proxy_conn_touch(c);
    if (c->preamble_due && !c->ending && !read_preamble(c))
        return;
    if (s->state == STREAM_SHAKING) {
        ssize_t r = stream_shake(s);
        if (r == WIRE_LOST)
            lost(c, side);
        if (r != 0)
            return;
    }
    read_in(c, side);
}

/* These also serve a socket that has become writable. Its room is used at the end of the turn, and a handshake that could
 * not write goes on. */
static void on_client_io(evutil_socket_t fd, short what, void *ctx)
{
    on_io(ctx, SIDE_CLIENT);
}

static void on_upstream_io(evutil_socket_t fd, short what, void *ctx)
{
    on_io(ctx, SIDE_UPSTREAM);
}

int proxy_conn_join(struct proxy_conn *c, int fd, SSL *ssl)
{
    struct stream_events events = {c->server->base, on_upstream_io, on_upstream_io, c};
    union address at;
    socklen_t n = sizeof at;
    c->session.looks_remote = getpeername(fd, &at.any, &n) == 0 && !address_is_loopback(&at);
    return stream_open(&c->stream[SIDE_UPSTREAM], fd, ssl, &events);
}

/* ---- time ---- */

/* What was acked by now, and its result may never arrive, runs again; but not for as long as an alarm lasts. */
static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy_conn *c = ctx;
    proxy_conn_touch(c);
    if (c->ending || c->excess || session_state(&c->session) == SESSION_REFUSED) {
        session_end(&c->session, PROXY_ABANDON);
        stream_close(&c->stream[SIDE_CLIENT]);
        stream_close(&c->stream[SIDE_UPSTREAM]);
        c->ending = true;
        return;
    }
    hosts_judge(c, SIDE_CLIENT);
    if (session_state(&c->session) == SESSION_ENDED)
        return;
    c->server->context.stats.timed_out++;
    PROXY_LOG(c, LOG_INFO, "proxy.timeout", "peer=%s state=%s", c->peer, sm_name(&c->session.sm));
    end(c, PROXY_ABANDON);
}

/* A side that is gone or not read cannot be heard. */
static bool is_silent(struct proxy_conn *c, enum side side)
{
    if (c->stream[side].paused || c->stream[side].state != STREAM_UP)
        c->n_silent[side] = 0;
    return ++c->n_silent[side] > SILENT_BEATS;
}

/*
 * Each end counts any byte as life, so what the proxy swallows makes RabbitMQ hear nothing of a busy
 * client, and what it injects makes a client hear nothing amiss of a dead RabbitMQ. So it beats in
 * the client's place when nothing else goes there, and listens to both itself.
 */
static void on_beat(evutil_socket_t fd, short what, void *ctx)
{
    struct proxy_conn *c = ctx;
    proxy_conn_touch(c);
    if (is_silent(c, SIDE_CLIENT)) {
        lost(c, SIDE_CLIENT);
        return;
    }
    if (is_silent(c, SIDE_UPSTREAM)) {
        lost(c, SIDE_UPSTREAM);
        return;
    }
    struct outbox *out = &c->session.out[SIDE_UPSTREAM];
    if (!c->wrote_upstream && outbox_bytes(out) == 0 && codec_put_heartbeat(&out->bytes) == 0)
        c->server->context.stats.heartbeats++;
    c->wrote_upstream = false;
}

static void opened(struct proxy_conn *c)
{
    mono_t half = (mono_t)c->session.heartbeat_s * MONO_S / 2;

    c->was_open = true;
    if (session_state(&c->session) != SESSION_CLOSING) /* it may never have been let in */
        (void)evtimer_del(c->deadline);
    if (half > 0)
        timer_in(c->beat, half);
}

/* ---- out ---- */

/* False when the side is lost. */
static bool write_out(struct proxy_conn *c, enum side side)
{
    struct outbox *o = &c->session.out[side];
    struct stream *s = &c->stream[side];
    while (s->state == STREAM_UP && outbox_bytes(o) > 0) {
        ssize_t n = stream_write(s, o->bytes.p + o->at, outbox_bytes(o));
        if (n == WIRE_LATER)
            break;
        if (n < 0)
            return false;
        o->at += (size_t)n;
        if (side == SIDE_UPSTREAM)
            c->wrote_upstream = true;
        else
            c->server->context.stats.bytes_out += (size_t)n;
    }
    if (outbox_bytes(o) > 0 && s->state != STREAM_CLOSED)
        return true;
    o->at = 0;
    if (o->bytes.cap > KEEP_BYTES)
        buf_fini(&o->bytes);
    buf_reset(&o->bytes);
    return true;
}

/* What was sent makes room at the front; it is used when it is the larger part, so that each byte is
 * moved once at most. */
static void close_ranks(struct outbox *o)
{
    size_t left = outbox_bytes(o);
    if (o->at <= left || left == 0)
        return;
    memmove(o->bytes.p, o->bytes.p + o->at, left);
    o->bytes.n = left;
    o->at = 0;
}

static void send_side(struct proxy_conn *c, enum side side)
{
    if (!write_out(c, side))
        lost(c, side);
    close_ranks(&c->session.out[side]);
    pause_or_resume(c, other(side));
}

/* A side that has nothing more to get is told so, and its socket goes when it has said the same. */
static void finish_side(struct proxy_conn *c, enum side side)
{
    struct stream *s = &c->stream[side];
    if (s->state == STREAM_SHAKING)
        stream_close(s);
    if (s->state == STREAM_UP && outbox_bytes(&c->session.out[side]) == 0)
        stream_finish(s);
}

static bool is_gone(const struct stream *s)
{
    return s->state == STREAM_NONE || s->state == STREAM_CLOSED;
}

static void follow_state(struct proxy_conn *c)
{
    switch (session_state(&c->session)) {
    case SESSION_GREETING: break;
    case SESSION_TUNNEL:
    case SESSION_HANDSHAKE:
        if (c->connector == NULL && c->stream[SIDE_UPSTREAM].state == STREAM_NONE && !c->ending)
            hosts_connect(c);
        if (session_state(&c->session) == SESSION_TUNNEL &&
            c->stream[SIDE_UPSTREAM].state == STREAM_UP && !c->was_open)
            opened(c);
        break;
    case SESSION_OPEN:
    case SESSION_CLOSING:
        if (!c->was_open)
            opened(c);
        break;
    case SESSION_REFUSED:
        hosts_give_up(c);
        if (!session_needs_close_ok(&c->session))
            finish_side(c, SIDE_UPSTREAM);
        await_goodbye(c);
        break;
    case SESSION_ENDED:
        if (!c->ending)
            end(c, PROXY_FAIL);
        break;
    }
}

static void resume_deferred(struct proxy_conn *c)
{
    int r = session_resume(&c->session);
    if (r < 0)
        broken(c, SIDE_CLIENT, r);
    proxy_server_wake(c->server); /* this turn's pump was before */
}

void proxy_conn_flush(struct proxy_conn *c)
{
    if (session_can_resume(&c->session))
        resume_deferred(c);
    list_remove(&c->session.dirty);
    follow_state(c);
    send_side(c, SIDE_UPSTREAM);
    send_side(c, SIDE_CLIENT);
    if (session_drained(&c->session))
        proxy_server_wake(c->server); /* this turn's pump was before */
    if (c->ending) {
        if (!c->lingering)
            finish_side(c, SIDE_CLIENT);
        finish_side(c, SIDE_UPSTREAM);
        if (is_gone(&c->stream[SIDE_CLIENT]) && is_gone(&c->stream[SIDE_UPSTREAM]))
            proxy_conn_free(c);
    }
}

/* A worker may publish what it has done on a connection beside the one that it consumes from. */
static bool is_beside_work(const struct proxy_conn *c)
{
    const struct session *s = &c->session;
    const struct proxy_context *w = s->context;
    return s->n_takers == 0 && s->in_flight == 0 && (w->stats.in_flight > 0 || w->awaits_passed) &&
           !workers_has_passed(s);
}

void proxy_conn_shut(struct proxy_conn *c)
{
    enum session_state state = session_state(&c->session);
    if (c->lingering) {
        c->lingering = false;
        timer_in(c->deadline, END_WITHIN);
        session_touch(&c->session);
    }
    if (is_beside_work(c) || session_begun(&c->session) > 0 || workers_is_busy(&c->session))
        return;
    if (state == SESSION_OPEN) {
        move_hear_last_frames(&c->session);
        if (session_refuse(&c->session, CONNECTION_FORCED,
                           "CONNECTION_FORCED - the proxy is going down", 0) < 0)
            end(c, PROXY_PUT_BACK);
    } else if (state == SESSION_GREETING || state == SESSION_HANDSHAKE || state == SESSION_TUNNEL) {
        end(c, PROXY_PUT_BACK);
    }
}

/* ---- life ---- */

static int start(struct proxy_conn *c, int fd)
{
    struct proxy_server *s = c->server;
    SSL *ssl = s->tls != NULL ? tls_accept(s->tls) : NULL;
    struct stream_events events = {s->base, on_client_io, on_client_io, c};
    if (s->tls != NULL && ssl == NULL) {
        evutil_closesocket(fd);
        return ERR_NOMEM;
    }
    int r = stream_open(&c->stream[SIDE_CLIENT], fd, ssl, &events);
    c->deadline = timer_new(s->base, on_deadline, c);
    c->beat = event_new(s->base, -1, EV_PERSIST, on_beat, c);
    if (r < 0 || c->deadline == NULL || c->beat == NULL)
        return ERR_NOMEM;
    timer_in(c->deadline, s->context.options.handshake_timeout);
    return 0;
}

void proxy_conn_new(struct proxy_server *s, int fd, const union address *peer, bool excess)
{
    struct proxy_conn *c = calloc(1, sizeof *c);
    if (c == NULL) {
        evutil_closesocket(fd);
        return;
    }
    c->server = s;
    session_init(&c->session, &s->context, address_is_loopback(peer));
    address_print(peer, c->peer);
    c->preamble_due = s->context.options.proxy_protocol;
    c->excess = excess;
    if (excess) {
        c->refusal = (struct refusal){.max_connections = s->context.options.max_connections,
                                      .in = &c->session.in[SIDE_CLIENT],
                                      .out = &c->session.out[SIDE_CLIENT].bytes};
        list_push_back(&s->excess, &c->node);
        s->n_excess++;
    } else {
        list_push_back(&s->conns, &c->node);
        s->context.stats.connections++;
    }
    if (start(c, fd) < 0)
        proxy_conn_free(c);
}

void proxy_conn_free(struct proxy_conn *c)
{
    session_end(&c->session, PROXY_PUT_BACK);
    session_fini(&c->session);
    connector_free(c->connector);
    stream_close(&c->stream[SIDE_CLIENT]);
    stream_close(&c->stream[SIDE_UPSTREAM]);
    timer_free(c->deadline);
    timer_free(c->beat);
    list_remove(&c->node);
    if (c->excess)
        c->server->n_excess--;
    else
        c->server->context.stats.connections--;
    free(c);
}
