/* What the socket of a connection tells: that it is connected, what came in, that it ended. */
#include "base/err.h"
#include "base/num.h"
#include "io/amqp/channel.h"
#include "io/amqp/codec.h"
#include "io/amqp/conn_internal.h"
#include "io/os/clock.h"

#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/util.h>

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <event2/bufferevent_ssl.h>

#define READS_PER_TURN 4 /* then the other events of the loop get their turn */

/* ---- TLS: the socket is connected as ever, and then handed to OpenSSL ---- */

/* Returns a bufferevent that owns `fd` and runs the TLS handshake on it. Returns NULL when out of memory; the caller then
 * still owns `fd`. */
static struct bufferevent *conn_secure(struct conn *c, int fd)
{
    SSL *ssl = tls_connect(c->o.tls, c->uri.host, &c->peer);
    if (ssl == NULL)
        return NULL;
    return bufferevent_openssl_socket_new(c->base, fd, ssl, BUFFEREVENT_SSL_CONNECTING,
                                          BEV_OPT_CLOSE_ON_FREE);
}

/* Ends the connection if TLS has failed, and returns whether it has.
 * Under TLS 1.3 a broker says only after the handshake that it does not like our certificate. */
static bool conn_tls_failed(struct conn *c)
{
    char why[TLS_WHY];
    unsigned long code = bufferevent_get_openssl_error(c->bev);
    if (c->sm.state > CONN_START || (c->sm.state == CONN_START && code == 0))
        return false;
    tls_explain(&c->peer, code, why);
    conn_fail(c, LOSS_TLS, "%s port %u: %s", c->uri.host, c->uri.port, why);
    return true;
}

/* Without TLS: the first that came is a TLS alert, so the other end expected TLS. */
static bool conn_meets_tls(const struct conn *c)
{
    static const char alert[] = {21, 3}; /* record type, major version: RFC 8446, 5.1 */
    return c->sm.state == CONN_START && c->n_rx >= sizeof alert &&
           memcmp(c->rx, alert, sizeof alert) == 0;
}

/* ---- the socket ---- */

static bool may_go_on(const struct conn *c)
{
    return c->sm.state != CONN_CLOSED && !c->life.dead;
}

static int handle_frame(struct conn *c, const struct codec_frame *f)
{
    c->n_frames++;
    if (f->type == AMQP_FRAME_HEARTBEAT)
        return f->channel == 0 ? 0 : ERR_PROTOCOL;
    if (f->channel == 0)
        return f->type == AMQP_FRAME_METHOD ? conn_handle(c, f) : ERR_PROTOCOL;
    if (f->channel > CONN_CHANNELS || c->sm.state < CONN_UP)
        return ERR_PROTOCOL;
    /* None: RabbitMQ has closed it, and still sends the deliveries that were on their way. */
    struct channel *ch = c->channels[f->channel];
    return ch != NULL ? channel_input(ch, f, &c->pool) : 0;
}

/* Room for the frame that has begun to come in: more than usual for a large one, and back again. */
static bool fit_frame(struct conn *c)
{
    size_t need = codec_frame_bytes((struct text){c->rx, c->n_rx});
    size_t want = maximum(need, CONN_RX_BYTES);
    if (want == c->rx_bytes || c->n_rx > want)
        return true;
    char *rx = realloc(c->rx, want);
    if (rx != NULL) {
        c->rx = rx;
        c->rx_bytes = want;
    }
    return c->rx_bytes >= need;
}

static void refuse_frame(struct conn *c, int error)
{
    if (conn_meets_tls(c))
        conn_fail(c, LOSS_TLS, "%s port %u speaks TLS; use an address that begins with amqps://",
                  c->uri.host, c->uri.port);
    else if (c->sm.state == CONN_START && error != ERR_NOMEM)
        conn_fail(c, LOSS_PROTOCOL, "%s port %u does not speak AMQP 0-9-1: is it the right port?",
                  c->uri.host, c->uri.port);
    else
        conn_fail(c, error == ERR_NOMEM ? LOSS_NOMEM : LOSS_PROTOCOL,
                  "in state %s: a frame that %s", sm_name(&c->sm),
                  error == ERR_NOMEM ? "found no memory" : "makes no sense");
}

/* Handles all whole frames in rx; what is left moves to its start. */
static void handle_input(struct conn *c)
{
    size_t at = 0;
    while (may_go_on(c)) {
        struct codec_frame f;
        size_t used;
        int r = codec_split((struct text){c->rx + at, c->n_rx - at}, c->frame_max, &f, &used);
        if (r == CODEC_MORE)
            break;
        if (r == 0) {
            at += used;
            r = handle_frame(c, &f);
            recycle_amqp_pool(&c->pool);
        }
        if (r < 0 && !c->life.dead)
            refuse_frame(c, r);
    }
    c->n_rx -= at;
    if (at > 0 && c->n_rx > 0)
        memmove(c->rx, c->rx + at, c->n_rx);
    if (may_go_on(c) && !fit_frame(c))
        conn_fail(c, LOSS_NOMEM, "no memory for a frame");
}

static void take_in(struct conn *c, size_t n)
{
    c->n_rx += n;
    c->bytes_in += n;
    c->heard = true;
    c->heard_at = clock_now();
    handle_input(c);
}

static void on_socket_error(struct conn *c, short what)
{
    int error = (what & BEV_EVENT_TIMEOUT) != 0 ? ETIMEDOUT : EVUTIL_SOCKET_ERROR();
    if (c->uri.tls && conn_tls_failed(c))
        return;
    const char *words = (what & BEV_EVENT_EOF) != 0 ? "the broker closed the socket"
                                                    : evutil_socket_error_to_string(error);
    if (c->sm.state == CONN_CLOSING)
        conn_fail(c, LOSS_CLOSED, "%s", words);
    else if (c->sm.state == CONN_START)
        conn_fail(c, LOSS_CONNECT, "%s before it sent anything; check that port %u is an AMQP port",
                  words, c->uri.port);
    else
        conn_fail(c, LOSS_SOCKET, "%s (in state %s)", words, sm_name(&c->sm));
}

/* With TLS: what libevent has decrypted. */
static void on_read(struct bufferevent *bev, void *arg)
{
    struct conn *c = arg;
    size_t n;
    life_enter(&c->life);
    while (may_go_on(c) && (n = bufferevent_read(bev, c->rx + c->n_rx, c->rx_bytes - c->n_rx)) > 0)
        take_in(c, n);
    conn_leave(c);
}

/* Waking up for every few messages costs more than handling them. From about 8,000 messages a second on, the
 * socket is read once per millisecond instead, which also lets the deliveries to workers go out together. */
#define POLL_EVERY (1 * MONO_MS)
#define COUNT_FOR  (4 * MONO_MS)
enum { HEAVY_FRAMES = 96 };

static void choose_polling(struct conn *c, bool left_unread)
{
    mono_t now = clock_now(), counted_for = now - c->counted_at;
    if (counted_for < COUNT_FOR && !left_unread)
        return;
    bool heavy = !left_unread && c->n_frames * COUNT_FOR / HEAVY_FRAMES >= counted_for;
    struct timeval every = mono_timeval(POLL_EVERY);
    c->n_frames = 0;
    c->counted_at = now;
    if (heavy == c->polls || event_add(heavy ? c->poll : c->readable, heavy ? &every : NULL) < 0)
        return;
    event_del(heavy ? c->readable : c->poll);
    c->polls = heavy;
}

/* Without TLS: libevent 2.1 would ask how much there is before it reads, and take 4 KiB at most. */
static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct conn *c = arg;
    bool more = true;
    life_enter(&c->life);
    for (int i = 0; more && i < READS_PER_TURN && may_go_on(c); i++) {
        size_t room = c->rx_bytes - c->n_rx; /* never 0: see fit_frame */
        ssize_t n = recv(event_get_fd(c->readable), c->rx + c->n_rx, room, MSG_DONTWAIT);
        more = n == (ssize_t)room;
        if (n > 0)
            take_in(c, (size_t)n);
        else if (n == 0)
            on_socket_error(c, BEV_EVENT_EOF);
        else if (errno != EAGAIN && errno != EINTR)
            on_socket_error(c, BEV_EVENT_ERROR);
    }
    if (may_go_on(c) && c->readable != NULL)
        choose_polling(c, more);
    conn_leave(c);
}

/* Returns 0 or ERR_NOMEM. */
static int start_reading(struct conn *c)
{
    if (c->uri.tls)
        return bufferevent_enable(c->bev, EV_READ) == 0 ? 0 : ERR_NOMEM;
    evutil_socket_t fd = bufferevent_getfd(c->bev);
    c->readable = event_new(c->base, fd, EV_READ | EV_PERSIST, on_readable, c);
    c->poll = event_new(c->base, -1, EV_PERSIST, on_readable, c);
    return c->readable != NULL && c->poll != NULL && event_add(c->readable, NULL) == 0 ? 0
                                                                                       : ERR_NOMEM;
}

static void start_protocol(struct conn *c)
{
    bufferevent_enable(c->bev, EV_WRITE);
    sm_move(&c->sm, CONN_START);
    if (start_reading(c) < 0 || buf_append(&c->tx, "AMQP\0\0\x09\x01", 8) < 0)
        conn_fail(c, LOSS_NOMEM, "no memory to begin with the protocol");
    else
        conn_push_output(c);
}

static void on_event(struct bufferevent *bev, short what, void *arg)
{
    struct conn *c = arg;
    life_enter(&c->life);
    if ((what & BEV_EVENT_CONNECTED) != 0) /* the TLS handshake is complete */
        start_protocol(c);
    else if ((what & (BEV_EVENT_EOF | BEV_EVENT_ERROR | BEV_EVENT_TIMEOUT)) != 0)
        on_socket_error(c, what);
    conn_leave(c);
}

void conn_adopt_socket(struct conn *c, int fd)
{
    int yes = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    c->bev = c->uri.tls ? conn_secure(c, fd)
                        : bufferevent_socket_new(c->base, fd, BEV_OPT_CLOSE_ON_FREE);
    if (c->bev == NULL) {
        evutil_closesocket(fd);
        conn_fail(c, LOSS_NOMEM, "no memory for %s", c->uri.tls ? "TLS" : "the socket");
        return;
    }
    bufferevent_setcb(c->bev, on_read, NULL, on_event, c);
    bufferevent_set_max_single_write(c->bev, 1 << 20);
    if (c->uri.tls)
        sm_move(&c->sm, CONN_SECURING);
    else
        start_protocol(c);
}
