/*
 * One HTTP/2 connection: bytes to frames by nghttp2 and back. Answers are collected and written once
 * per turn of the loop. A connection is freed only between functions of nghttp2.
 */
#include "io/grpc/rpc_internal.h"
#include "io/net/tls.h"
#include "io/os/timer.h"

#include <stdlib.h>
#include <string.h>

#define WINDOW_BYTES  (1 << 20)
#define CHUNK_BYTES   (256 << 10) /* collected before it is written */
#define READ_BYTES    (64 << 10)
#define READS_A_TURN  8 /* then the others */
#define HEADERS_BYTES (16 << 10)
#define DELIVER_BYTES (1 << 20)     /* unsent: nothing more is delivered until some of it is */
#define FRAME_BYTES   256           /* that nghttp2 needs for a frame in its queue, about */
#define FIRST_WITHIN  (10 * MONO_S) /* for the TLS handshake and the first frame */

/* Of a stranger. */
#define STRANGER_BYTES (64 << 10)
#define STRANGER_CALLS 100

bool rpc_conn_is_stranger(const struct rpc_conn *c)
{
    return c->server->token[0] != '\0' && !c->is_known && !c->is_local;
}

size_t rpc_conn_room(const struct rpc_conn *c)
{
    return rpc_conn_is_stranger(c) ? STRANGER_BYTES : c->server->options.max_connection_bytes;
}

/* ---- nghttp2's callbacks ---- */

/* Mostly the same one as before: a call's frames come in a row, and so do its header fields. */
static struct rpc_call *call_of(struct rpc_conn *conn, int32_t stream_id)
{
    if (conn->recent == NULL || conn->recent->stream_id != stream_id)
        conn->recent = nghttp2_session_get_stream_user_data(conn->session, stream_id);
    return conn->recent;
}

static int on_begin_headers(nghttp2_session *s, const nghttp2_frame *frame, void *ctx)
{
    struct rpc_conn *conn = ctx;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    bool too_many = conn->n_calls >= STRANGER_CALLS && rpc_conn_is_stranger(conn);
    struct rpc_call *c = too_many ? NULL : rpc_call_new(conn, frame->hd.stream_id);
    if (c == NULL)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    nghttp2_session_set_stream_user_data(s, frame->hd.stream_id, c);
    conn->recent = c;
    return 0;
}

static int on_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name,
                     size_t n_name, const uint8_t *value, size_t n_value, uint8_t flags, void *ctx)
{
    struct rpc_call *c = call_of(ctx, frame->hd.stream_id);
    if (c == NULL || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    return rpc_call_header(c, (struct text){(const char *)name, n_name},
                           (struct text){(const char *)value, n_value});
}

static int on_frame(nghttp2_session *s, const nghttp2_frame *frame, void *ctx)
{
    struct rpc_conn *conn = ctx;
    conn->heard = true;
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)
        return 0;
    struct rpc_call *c = call_of(conn, frame->hd.stream_id);
    if (c == NULL)
        return 0;
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST)
        rpc_call_headers_done(c);
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
        rpc_call_client_ended(c);
    return 0;
}

static int on_data(nghttp2_session *s, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t n, void *ctx)
{
    struct rpc_conn *conn = ctx;
    struct rpc_call *c = call_of(conn, stream_id);
    if (c != NULL)
        rpc_call_data(c, data, n);
    conn->in_taken += n;
    if (c != NULL && c->is_paused) {
        c->paused_bytes += n;
        return 0;
    }
    return nghttp2_session_consume_stream(s, stream_id, n);
}

/* The answer is out, but the client still sends: nobody reads that any more. */
static int on_sent(nghttp2_session *s, const nghttp2_frame *frame, void *ctx)
{
    if (frame->hd.type != NGHTTP2_HEADERS || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    const struct rpc_call *c = call_of(ctx, frame->hd.stream_id);
    if (c != NULL && !c->client_ended)
        nghttp2_submit_rst_stream(s, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    return 0;
}

static int on_close(nghttp2_session *s, int32_t stream_id, uint32_t code, void *ctx)
{
    struct rpc_conn *conn = ctx;
    struct rpc_call *c = call_of(conn, stream_id);
    conn->recent = NULL;
    nghttp2_session_set_stream_user_data(s, stream_id, NULL);
    rpc_call_free(c);
    return 0;
}

/* A server of small calls has no use for a tree of priorities, nor for streams that are over; and
 * what it wants of a request's headers, call.c looks at itself. */
static int session_of(struct rpc_conn *c, const nghttp2_session_callbacks *callbacks)
{
    nghttp2_option *o;
    if (nghttp2_option_new(&o) != 0)
        return ERR_NOMEM;
    nghttp2_option_set_no_http_messaging(o, 1);
    nghttp2_option_set_no_closed_streams(o, 1);
    nghttp2_option_set_no_auto_window_update(o, 1);
    int r = nghttp2_session_server_new2(&c->session, callbacks, c, o);
    nghttp2_option_del(o);
    return r == 0 ? 0 : ERR_NOMEM;
}

static int session_new(struct rpc_conn *c)
{
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        return ERR_NOMEM;
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    int r = session_of(c, callbacks);
    nghttp2_session_callbacks_del(callbacks);
    if (r < 0)
        return r;
    nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, c->server->options.max_streams},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADERS_BYTES},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    r = nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings, ARRAY_SIZE(settings));
    if (r == 0)
        r = nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0,
                                                  4 * WINDOW_BYTES);
    return r == 0 ? 0 : ERR_NOMEM;
}

/* ---- out ---- */

void rpc_conn_touch(struct rpc_conn *c)
{
    if (!list_empty(&c->dirty))
        return;
    list_push_back(&c->server->dirty, &c->dirty);
    timer_soon(c->server->end_of_turn);
}

static size_t unwritten(const struct rpc_conn *c)
{
    return c->out.n - c->out_at;
}

bool rpc_conn_is_full(const struct rpc_conn *c)
{
    return c->out_bytes + unwritten(c) > DELIVER_BYTES;
}

/* A large delivery makes the connection full, so no other follows until it has nearly left. The
 * connection therefore holds at most its room and one message. */
void rpc_conn_admit(struct rpc_conn *c, size_t n)
{
    if (n > DELIVER_BYTES)
        c->excess = n;
}

bool rpc_conn_is_over(const struct rpc_conn *c)
{
    size_t frames = nghttp2_session_get_outbound_queue_size(c->session) * FRAME_BYTES;
    return c->out_bytes + unwritten(c) + frames > rpc_conn_room(c) + c->excess;
}

/* What the session has to send, up to a chunk. */
static bool collect(struct rpc_conn *c)
{
    const uint8_t *data;
    ssize_t n = 0;
    if (c->out_at == c->out.n) {
        buf_reset(&c->out);
        c->out_at = 0;
    }
    c->in_session = true;
    while (c->out.n < CHUNK_BYTES && (n = nghttp2_session_mem_send(c->session, &data)) > 0)
        if (buf_append(&c->out, data, (size_t)n) < 0) {
            n = -1;
            break;
        }
    c->in_session = false;
    return n >= 0;
}

/* Too much is held, and the socket takes nothing. */
static bool is_stuck(const struct rpc_conn *c)
{
    return unwritten(c) > 0 && rpc_conn_is_over(c);
}

/* Reading stops meanwhile. What waits for the client's windows instead goes on by reading: that is
 * how they open, and how its end is seen. */
static void pause_or_resume(struct rpc_conn *c)
{
    bool pause = is_stuck(c);
    if (pause && !c->paused) {
        c->server->stats.paused++;
        (void)event_del(c->read);
    } else if (!pause && c->paused) {
        (void)event_add(c->read, NULL);
    }
    c->paused = pause;
}

/* A client that makes us hold too much can send no more than a window of further requests. */
static bool open_window(struct rpc_conn *c)
{
    size_t n = c->in_taken;
    if (n == 0 || rpc_conn_is_over(c))
        return true;
    c->in_taken = 0;
    return nghttp2_session_consume_connection(c->session, n) == 0;
}

static bool write_out(struct rpc_conn *c)
{
    do {
        if (!collect(c))
            return false;
        while (unwritten(c) > 0) {
            ssize_t n = wire_write(&c->wire, c->out.p + c->out_at, unwritten(c));
            if (n == WIRE_LATER)
                return event_add(c->write, NULL) == 0;
            if (n < 0)
                return false;
            c->out_at += (size_t)n;
        }
        if (!open_window(c))
            return false;
    } while (nghttp2_session_want_write(c->session));
    return true;
}

void rpc_conn_flush(struct rpc_conn *c)
{
    list_remove(&c->dirty);
    if (c->in_session || (c->shaking && !c->broken))
        return;
    if (c->broken || !write_out(c) || (is_stuck(c) && rpc_conn_is_stranger(c))) {
        rpc_conn_free(c);
        return;
    }
    if (!nghttp2_session_want_read(c->session) && !nghttp2_session_want_write(c->session) &&
        unwritten(c) == 0) {
        rpc_conn_free(c);
        return;
    }
    if (!rpc_conn_is_full(c))
        c->excess = 0;
    pause_or_resume(c);
    if (!list_empty(&c->blocked) && !rpc_conn_is_full(c))
        rpc_pull_unblock(c);
}

/* ---- in ---- */

/* Seen now and then instead of at each call: calls cost nothing so. */
static void on_patience(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_conn *c = ctx;
    if (c->heard && !c->was_used && c->n_calls == 0)
        rpc_conn_shut(c);
    c->was_used = false;
    if (!c->heard || !timer_in(c->patience, c->server->options.idle_timeout))
        rpc_conn_free(c);
}

/* False when the connection is over. */
static bool shake(struct rpc_conn *c)
{
    ssize_t r = wire_shake(&c->wire);
    c->shaking = r != 0;
    if (r == WIRE_LATER && SSL_want_write(c->wire.ssl))
        return event_add(c->write, NULL) == 0;
    return r != WIRE_LOST;
}

/* False when the connection is over. */
static bool take(struct rpc_conn *c, const uint8_t *data, size_t n)
{
    c->in_session = true;
    ssize_t r = nghttp2_session_mem_recv(c->session, data, n);
    c->in_session = false;
    return r >= 0 && !c->broken;
}

static void on_readable(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_conn *c = ctx;
    uint8_t bytes[READ_BYTES];
    bool ok = true;
    if (c->shaking)
        ok = shake(c);
    for (int i = 0; ok && !c->shaking && !c->paused && i < READS_A_TURN; i++) {
        ssize_t n = wire_read(&c->wire, bytes, sizeof bytes);
        if (n == WIRE_LATER)
            break;
        ok = n > 0 && take(c, bytes, (size_t)n);
        if (ok && (size_t)n < sizeof bytes && c->wire.ssl == NULL)
            break;
    }
    if (!ok)
        c->broken = true;
    /* What TLS has decrypted already makes no descriptor readable. */
    if (ok && c->wire.ssl != NULL && SSL_pending(c->wire.ssl) > 0)
        event_active(c->read, EV_READ, 0);
    rpc_conn_touch(c);
}

/* A handshake that could not write goes on as one that could not read does. */
static void on_writable(evutil_socket_t fd, short what, void *ctx)
{
    struct rpc_conn *c = ctx;
    if (c->shaking)
        on_readable(fd, what, c);
    else
        rpc_conn_flush(c);
}

/* ---- life ---- */

static int make_events(struct rpc_conn *c)
{
    c->read = event_new(c->server->base, c->wire.fd, EV_READ | EV_PERSIST, on_readable, c);
    c->write = event_new(c->server->base, c->wire.fd, EV_WRITE, on_writable, c);
    c->patience = timer_new(c->server->base, on_patience, c);
    if (c->read == NULL || c->write == NULL || c->patience == NULL ||
        event_add(c->read, NULL) < 0 ||
        !timer_in(c->patience, mono_min(FIRST_WITHIN, c->server->options.idle_timeout)))
        return ERR_NOMEM;
    return 0;
}

static int make_tls(struct rpc_conn *c)
{
    if (c->server->tls == NULL || c->is_local)
        return 0;
    c->wire.ssl = tls_accept(c->server->tls);
    if (c->wire.ssl == NULL || SSL_set_fd(c->wire.ssl, c->wire.fd) != 1)
        return ERR_NOMEM;
    c->shaking = true;
    return 0;
}

struct rpc_conn *rpc_conn_new(struct rpc_server *s, int fd, bool is_local)
{
    struct rpc_conn *c = calloc(1, sizeof *c);
    if (c == NULL) {
        evutil_closesocket(fd);
        return NULL;
    }
    wire_set_options(fd);
    c->server = s;
    c->is_local = is_local;
    c->was_used = true; /* who connects ahead of use has the whole time, too */
    c->wire.fd = fd;
    list_init(&c->dirty);
    list_init(&c->calls);
    list_init(&c->blocked);
    list_push_back(&s->conns, &c->node);
    s->stats.connections++;
    if (make_tls(c) < 0 || make_events(c) < 0 || session_new(c) < 0) {
        rpc_conn_free(c);
        return NULL;
    }
    rpc_conn_touch(c);
    return c;
}

void rpc_conn_free(struct rpc_conn *c)
{
    if (c->in_session) { /* whoever is in there sees it and comes back */
        c->broken = true;
        rpc_conn_touch(c);
        return;
    }
    while (!list_empty(&c->calls)) {
        struct rpc_call *call = LIST_ENTRY(list_first(&c->calls), struct rpc_call, node);
        if (c->session != NULL)
            nghttp2_session_set_stream_user_data(c->session, call->stream_id, NULL);
        rpc_call_free(call);
    }
    c->recent = NULL;
    nghttp2_session_del(c->session);
    struct event *const events[] = {c->read, c->write, c->patience};
    for (size_t i = 0; i < ARRAY_SIZE(events); i++)
        if (events[i] != NULL)
            event_free(events[i]);
    wire_close(&c->wire);
    buf_fini(&c->out);
    list_remove(&c->dirty);
    list_remove(&c->node);
    if (c->server->stats.connections-- == c->server->options.max_connections &&
        c->server->listener != NULL)
        evconnlistener_enable(c->server->listener);
    free(c);
}

void rpc_conn_shut(struct rpc_conn *c)
{
    if (c->shut)
        return;
    c->shut = true;
    int32_t last = nghttp2_session_get_last_proc_stream_id(c->session);
    nghttp2_submit_goaway(c->session, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR, NULL, 0);
    rpc_conn_touch(c);
}
