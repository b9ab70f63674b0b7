#include "io/amqp/conn.h"

#include "base/err.h"
#include "base/mono.h"
#include "io/amqp/channel.h"
#include "io/amqp/codec.h"
#include "io/amqp/conn_internal.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/util.h>

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

static const struct sm_state states[] = {
    [CONN_IDLE] = {"idle", SM_TO(CONN_RESOLVING) | SM_TO(CONN_CLOSED)},
    [CONN_RESOLVING] = {"resolving", SM_TO(CONN_CONNECTING) | SM_TO(CONN_CLOSED)},
    [CONN_CONNECTING] = {"connecting",
                         SM_TO(CONN_SECURING) | SM_TO(CONN_START) | SM_TO(CONN_CLOSED)},
    [CONN_SECURING] = {"securing", SM_TO(CONN_START) | SM_TO(CONN_CLOSED)},
    [CONN_START] = {"start", SM_TO(CONN_TUNE) | SM_TO(CONN_CLOSED)},
    [CONN_TUNE] = {"tune", SM_TO(CONN_OPEN) | SM_TO(CONN_CLOSED)},
    [CONN_OPEN] = {"open", SM_TO(CONN_UP) | SM_TO(CONN_CLOSED)},
    [CONN_UP] = {"up", SM_TO(CONN_CLOSING) | SM_TO(CONN_CLOSED)},
    [CONN_CLOSING] = {"closing", SM_TO(CONN_CLOSED)},
    [CONN_CLOSED] = {"closed", 0},
};

#define KEEP_OUTPUT_BYTES (1 << 20) /* a larger output buffer is given back after use */

/* A write costs both ends more than many frames do: what is not urgent goes so often in a flow. The
 * timer is for the end of one, and later, so that within a flow the next turn comes before it. */
#define HOLD_FOR  (5 * MONO_MS)
#define HOLD_MOST (10 * MONO_MS)

/* Life. */

static void drop_socket(struct conn *c)
{
    timer_free(c->readable);
    c->readable = NULL;
    timer_free(c->poll);
    c->poll = NULL;
    if (c->bev != NULL)
        bufferevent_free(c->bev);
    c->bev = NULL;
    conn_stop_connecting(c);
}

static void release(struct conn *c)
{
    for (unsigned i = 1; i <= CONN_CHANNELS; i++)
        if (c->channels[i] != NULL)
            channel_orphan(c->channels[i]);
    drop_socket(c);
    timer_free(c->deadline);
    timer_free(c->beat);
    timer_free(c->turn);
    timer_free(c->late);
    empty_amqp_pool(&c->pool);
    buf_fini(&c->tx);
    free(c->rx);
    buf_wipe(&c->login);
    free(c);
}

void conn_leave(struct conn *c)
{
    if (life_leave(&c->life))
        release(c);
}

void conn_free(struct conn *c)
{
    if (c == NULL)
        return;
    bool now = life_end(&c->life);
    if (now)
        release(c);
}

/* The end. */

void conn_finish(struct conn *c, const struct loss *why)
{
    if (c->sm.state == CONN_CLOSED)
        return;
    struct loss kept = *why; /* `why` may live in what a callback frees */
    conn_explain_login(c, &kept);
    sm_move(&c->sm, CONN_CLOSED);
    drop_socket(c);
    evtimer_del(c->deadline);
    evtimer_del(c->beat);
    event_del(c->turn);
    evtimer_del(c->late);
    buf_wipe(&c->login);
    for (unsigned i = 1; i <= CONN_CHANNELS && !c->life.dead; i++)
        if (c->channels[i] != NULL)
            channel_lost(c->channels[i], &kept);
    if (c->blocked && !c->life.dead && c->o.on_blocked != NULL)
        c->o.on_blocked(c->o.ctx, false, "");
    c->blocked = false;
    if (!c->life.dead)
        c->o.on_closed(c->o.ctx, &kept);
}

void conn_fail(struct conn *c, enum loss_kind kind, const char *fmt, ...)
{
    struct loss why = {.kind = kind};
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(why.text, sizeof why.text, fmt, ap);
    va_end(ap);
    conn_finish(c, &why);
}

void conn_abort(struct conn *c, const struct loss *why)
{
    if (c->sm.state == CONN_CLOSED || c->abort_pending)
        return;
    c->abort_pending = true;
    c->abort_why = *why;
    timer_soon(c->turn);
}

/* Out. */

struct buf *conn_output(struct conn *c)
{
    return &c->tx;
}

void conn_wake(struct conn *c)
{
    if (!c->turn_pending && c->sm.state != CONN_CLOSED) {
        c->turn_pending = true;
        timer_soon(c->turn);
    }
}

void conn_mark_for_flush(struct conn *c, uint16_t number, bool wanted)
{
    c->wants_flush[number] = wanted;
}

mono_t conn_heard_at(const struct conn *c)
{
    return c->heard_at;
}

void conn_note_refusal(struct conn *c)
{
    c->refused_at = clock_now();
}

mono_t conn_refused_at(const struct conn *c)
{
    return c->refused_at;
}

bool conn_is_closing(const struct conn *c)
{
    return c->close_pending;
}

bool conn_put_off(struct conn *c, bool after_pause)
{
    bool waits = c->holding || (after_pause && !c->close_pending);
    c->put_off = c->put_off || waits;
    return waits;
}

/* Straight to the socket while nothing waits before it: saves libevent's round of epoll calls per
 * turn. Errors are left for libevent to see. */
static size_t send_now(struct conn *c)
{
    if (c->uri.tls || evbuffer_get_length(bufferevent_get_output(c->bev)) > 0)
        return 0;
    ssize_t n = send(bufferevent_getfd(c->bev), c->tx.p, c->tx.n, MSG_DONTWAIT | MSG_NOSIGNAL);
    return n > 0 ? (size_t)n : 0;
}

void conn_push_output(struct conn *c)
{
    if (c->tx.n == 0 || c->bev == NULL)
        return;
    size_t sent = send_now(c);
    if (sent < c->tx.n && bufferevent_write(c->bev, c->tx.p + sent, c->tx.n - sent) < 0) {
        conn_fail(c, LOSS_NOMEM, "no memory for %zu bytes of output", c->tx.n);
        return;
    }
    c->bytes_out += c->tx.n;
    c->wrote = true;
    if (c->tx.cap > KEEP_OUTPUT_BYTES)
        buf_fini(&c->tx);
    buf_reset(&c->tx);
}

static void begin_close(struct conn *c)
{
    if (conn_say_close(c) < 0) {
        conn_fail(c, LOSS_CLOSED, "no memory to say so");
        return;
    }
    sm_move(&c->sm, CONN_CLOSING);
    timer_in(c->deadline, c->o.close_limit_for);
}

/* Returns the number of the next channel to flush, or 0. Before a close, that is every channel. */
static size_t next_to_flush(const struct conn *c, size_t after)
{
    if (after >= c->channel_max || c->sm.state != CONN_UP || c->life.dead)
        return 0;
    if (c->close_pending)
        return after + 1;
    const bool *next = memchr(&c->wants_flush[after + 1], 1, c->channel_max - after);
    return next != NULL ? (size_t)(next - c->wants_flush) : 0;
}

/* The channels' last words in this turn. */
static void flush_channels(struct conn *c)
{
    mono_t now = clock_now();
    c->holding = now < c->hold_until && !c->close_pending;
    c->put_off = false;
    for (size_t i = next_to_flush(c, 0); i != 0; i = next_to_flush(c, i)) {
        c->wants_flush[i] = false;
        if (c->channels[i] != NULL)
            channel_flush(c->channels[i]);
    }
    if (c->sm.state != CONN_UP || c->life.dead)
        return;
    if (!c->holding && c->tx.n > 0)
        c->hold_until = now + HOLD_FOR;
    if (c->put_off)
        timer_in(c->late, HOLD_MOST);
}

/* The end of a turn's work: the channels' last words, then all of it to the socket at once. */
static void on_turn(evutil_socket_t fd, short what, void *arg)
{
    struct conn *c = arg;
    life_enter(&c->life);
    c->turn_pending = false;
    if (c->abort_pending)
        conn_finish(c, &c->abort_why);
    flush_channels(c);
    if (c->close_pending && c->sm.state == CONN_UP && !c->life.dead)
        begin_close(c);
    if (c->sm.state != CONN_CLOSED && !c->life.dead)
        conn_push_output(c);
    conn_leave(c);
}

/* Deadlines. */

static void on_deadline(evutil_socket_t fd, short what, void *arg)
{
    struct conn *c = arg;
    life_enter(&c->life);
    if (c->sm.state == CONN_IDLE) {
        timer_in(c->deadline, c->timeout_for);
        conn_connect(c);
    } else if (c->sm.state == CONN_CLOSING) {
        conn_fail(c, LOSS_CLOSED, "the broker did not answer the close in time");
    } else if (c->sm.state == CONN_START) {
        conn_fail(c, LOSS_TIMEOUT, "%s port %u does not answer; check that it is an AMQP port",
                  c->uri.host, c->uri.port);
    } else {
        conn_fail(c, LOSS_TIMEOUT, "no connection within the limit (in state %s)", sm_name(&c->sm));
    }
    conn_leave(c);
}

/* Twice per heartbeat interval. Life is counted in ticks that heard nothing, not in clock time:
 * after a suspended process wakes, the bytes that wait in the socket get their chance to be read
 * before four ticks have gone. */
static void on_beat(evutil_socket_t fd, short what, void *arg)
{
    struct conn *c = arg;
    life_enter(&c->life);
    c->n_silent = c->heard ? 0 : c->n_silent + 1;
    c->heard = false;
    bool idle =
        !c->wrote && c->tx.n == 0 && evbuffer_get_length(bufferevent_get_output(c->bev)) == 0;
    c->wrote = false;
    if (c->n_silent >= 4)
        conn_fail(c, LOSS_HEARTBEAT, "nothing received for two heartbeat intervals of %d s",
                  c->heartbeat_s);
    else if (idle && codec_put_heartbeat(&c->tx) < 0)
        conn_fail(c, LOSS_NOMEM, "no memory for a heartbeat");
    else
        conn_push_output(c);
    conn_leave(c);
}

void conn_start_beat(struct conn *c)
{
    if (c->heartbeat_s > 0)
        timer_in(c->beat, (mono_t)c->heartbeat_s * MONO_S / 2);
}

/* For the owner. */

int conn_new(struct event_base *base, const struct conn_options *options, struct conn **out)
{
    const char *password = options->password != NULL ? options->password : options->uri->password;
    if (strlen(password) > CONN_PASSWORD_MAX)
        return ERR_INVALID;
    struct conn *c = calloc(1, sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    sm_init(&c->sm, states, CONN_IDLE);
    c->base = base;
    c->o = *options;
    c->uri = *options->uri;
    c->frame_max = CODEC_FRAME_MAX;
    c->timeout_for = c->uri.connection_timeout_ms > 0 ? c->uri.connection_timeout_ms * MONO_MS
                                                      : options->connect_timeout_for;
    snprintf(c->name, sizeof c->name, "%s", options->name);
    int r = buf_printf(&c->login, "%c%s%c%s", '\0', c->uri.user, '\0', password);
    explicit_bzero(c->uri.password, sizeof c->uri.password);
    c->o.uri = NULL;
    c->o.password = c->o.name = NULL;
    init_amqp_pool(&c->pool, 4096);
    c->deadline = timer_new(base, on_deadline, c);
    c->beat = event_new(base, -1, EV_PERSIST, on_beat, c);
    c->turn = timer_new(base, on_turn, c);
    c->late = timer_new(base, on_turn, c);
    c->rx = malloc(CONN_RX_BYTES);
    c->rx_bytes = CONN_RX_BYTES;
    if (r < 0 || c->deadline == NULL || c->beat == NULL || c->turn == NULL || c->late == NULL ||
        c->rx == NULL) {
        release(c);
        return ERR_NOMEM;
    }
    *out = c;
    return 0;
}

void conn_start(struct conn *c)
{
    assert(c->sm.state == CONN_IDLE);
    timer_in(c->deadline, 0);
}

void conn_close(struct conn *c)
{
    if (c->sm.state == CONN_CLOSED || c->sm.state == CONN_CLOSING)
        return;
    if (c->sm.state != CONN_UP) {
        struct loss why = {.kind = LOSS_CLOSED};
        conn_abort(c, &why);
        return;
    }
    /* At the end of the turn: what the channels have gathered goes first. */
    c->close_pending = true;
    conn_wake(c);
}

bool conn_is_up(const struct conn *c)
{
    return c->sm.state == CONN_UP;
}

struct server_version conn_server_version(const struct conn *c)
{
    return c->version;
}

const char *conn_cluster_name(const struct conn *c)
{
    return c->cluster_name;
}

size_t conn_pending_bytes(const struct conn *c)
{
    return c->tx.n + (c->bev != NULL ? evbuffer_get_length(bufferevent_get_output(c->bev)) : 0);
}

uint64_t conn_bytes_in(const struct conn *c)
{
    return c->bytes_in;
}

uint64_t conn_bytes_out(const struct conn *c)
{
    return c->bytes_out;
}

uint32_t conn_frame_max(const struct conn *c)
{
    return c->frame_max;
}

bool conn_frames_are_largest(const struct conn *c)
{
    return c->frames_are_largest;
}

uint16_t conn_channel_max(const struct conn *c)
{
    return c->channel_max;
}

/* All numbers in turn: late deliveries of a closed channel must not meet the next one, where their
 * tags are other messages'. */
uint16_t conn_attach(struct conn *c, struct channel *ch)
{
    for (uint16_t i = 0; c->sm.state == CONN_UP && i < c->channel_max; i++) {
        c->last_number = (uint16_t)(c->last_number % c->channel_max + 1);
        if (c->channels[c->last_number] == NULL) {
            c->channels[c->last_number] = ch;
            return c->last_number;
        }
    }
    return 0;
}

void conn_detach(struct conn *c, uint16_t number)
{
    c->channels[number] = NULL;
    c->wants_flush[number] = false;
}
