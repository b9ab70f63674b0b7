/* One gRPC call of a peer: how it is asked for, its messages both ways, and how it ends. */
#include "base/num.h"
#include "client/connect.h"
#include "client/peer_internal.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <string.h>

#define MESSAGE_MAX (528 << 20) /* RabbitMQ's largest body, and room for its headers */
#define TOKEN_BYTES 4096
#define SERVICE     "/harbinger_rpc.Broker/"

/* ---- how it ends ---- */

void call_end(struct call *c, int status, const char *text)
{
    if (c->ended)
        return;
    c->ended = true;
    c->status = status;
    if (text != NULL && c->text.n == 0 && buf_append(&c->text, text, strlen(text)) < 0)
        buf_reset(&c->text);
}

void call_leave_session(struct call *c)
{
    list_remove(&c->node);
    if (c->peer->session != NULL)
        nghttp2_session_set_stream_user_data(c->peer->session, c->stream_id, NULL);
    c->stream_id = 0;
}

int call_error(const struct call *c, int status, struct hb_rpc_error *e)
{
    int code = status != 0 ? status : c->status;
    if (e != NULL) {
        e->status = code;
        snprintf(e->text, sizeof e->text, "%s at %s: %s%s%.*s", c->method, c->peer->options.address,
                 grpc_status_name((unsigned)code), c->text.n > 0 ? ": " : "", (int)c->text.n,
                 c->text.n > 0 ? c->text.p : "");
    }
    return code;
}

/* ---- how it begins ---- */

/* `name` lives for ever; `value` is copied. */
static inline nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){unconst(name), unconst(value), strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

static inline nghttp2_nv constant(const char *name, const char *value)
{
    nghttp2_nv nv = field(name, value);
    nv.flags |= NGHTTP2_NV_FLAG_NO_COPY_VALUE;
    return nv;
}

/* "Submit" is one of the broker's; a path is itself. */
static void put_path(char *out, size_t size, const char *method)
{
    size_t n = strlen(method), n_service = method[0] == '/' ? 0 : sizeof SERVICE - 1;
    n = minimum(n, size - 1 - n_service);
    memcpy(out, SERVICE, n_service);
    memcpy(out + n_service, method, n);
    out[n_service + n] = '\0';
}

/* "Bearer ..." from the first line of the token file; "" when none is configured. */
static int read_token(const struct peer *p, char *out, size_t size, char *why, size_t n_why)
{
    out[0] = '\0';
    if (p->options.token_file == NULL)
        return 0;
    char line[TOKEN_BYTES] = "";
    FILE *f = fopen(p->options.token_file, "re");
    if (f == NULL || fgets(line, sizeof line, f) == NULL || line[strcspn(line, "\r\n")] == '\0') {
        snprintf(why, n_why, "cannot read a token from '%s'", p->options.token_file);
        if (f != NULL)
            fclose(f);
        return -1;
    }
    fclose(f);
    line[strcspn(line, "\r\n")] = '\0';
    snprintf(out, size, "Bearer %s", line);
    return 0;
}

/* What a call has to send, when HTTP/2 has room for it. */
static ssize_t read_body(nghttp2_session *s, int32_t stream_id, uint8_t *out, size_t n,
                         uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
    struct call *c = source->ptr;
    size_t left = c->out.n - c->out_at;
    if (left == 0 && !c->out_ends)
        return NGHTTP2_ERR_DEFERRED;
    n = minimum(n, left);
    if (n > 0)
        memcpy(out, c->out.p + c->out_at, n);
    c->out_at += n;
    buf_drop_read(&c->out, &c->out_at);
    if (c->out.n == 0 && c->out_ends)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)n;
}

/* An AMQP name has at most 255 bytes. One more is kept, so that a longer name cannot pass for another. */
enum { NAME_BYTES = 3 * 256 + 1 };

/* Metadata may only hold printable ASCII, without blanks at its ends. */
static const char *encode_name(const char *name, char out[NAME_BYTES])
{
    size_t n = 0;
    for (; *name != '\0' && n + 3 < NAME_BYTES; name++) {
        unsigned char byte = (unsigned char)*name;
        if (byte > ' ' && byte < 0x7f && byte != '%')
            out[n++] = *name;
        else
            n += (size_t)snprintf(out + n, 4, "%%%02X", byte);
    }
    out[n] = '\0';
    return out;
}

static int submit_stream(struct call *c, mono_t until, const char *bearer)
{
    struct peer *p = c->peer;
    char path[128], timeout[12];
    /* A Unix socket's path is no authority. */
    char queue[NAME_BYTES], vhost[NAME_BYTES];
    const char *authority =
        connect_unix_path(p->options.address) != NULL ? "localhost" : p->options.address;
    put_path(path, sizeof path, c->method);
    nghttp2_nv fields[11] = {
        constant(":method", "POST"), constant(":scheme", p->wire.ssl != NULL ? "https" : "http"),
        field(":path", path),        constant(":authority", authority),
        constant("te", "trailers"),  constant("content-type", "application/grpc"),
    };
    size_t n = 6;
    if (!p->introduced) /* once a connection: it costs both sides time with each call */
        fields[n++] = constant("user-agent", "harbinger-c");
    p->introduced = true;
    if (until != MONO_NEVER) {
        mono_t left = until - clock_now();
        grpc_timeout_format(mono_max(left, MONO_MS), timeout);
        fields[n++] = field("grpc-timeout", timeout);
    }
    if (bearer[0] != '\0')
        fields[n++] = field("authorization", bearer);
    if (p->queue != NULL)
        fields[n++] = field("harbinger-queue", encode_name(p->queue, queue));
    if (p->vhost != NULL)
        fields[n++] = field("harbinger-vhost", encode_name(p->vhost, vhost));
    nghttp2_data_provider body = {.source.ptr = c, .read_callback = read_body};
    int32_t id = nghttp2_submit_request(p->session, NULL, fields, n, &body, c);
    /* A connection has numbers for 2^30 streams: at 1,000 jobs a second, for a week. */
    p->going_away = p->going_away || nghttp2_session_get_next_stream_id(p->session) > INT32_MAX;
    return id;
}

int call_start(struct call *c, struct peer *p, const char *method, mono_t until,
               struct hb_rpc_error *e)
{
    char why[256] = "", bearer[TOKEN_BYTES + 8];
    *c = (struct call){.peer = p, .method = method, .status = -1, .in.max = MESSAGE_MAX};
    list_init(&c->node);
    mono_t connect_until = until != MONO_NEVER ? until : clock_now() + peer_timeout(p);
    int status = GRPC_UNAVAILABLE;
    if (read_token(p, bearer, sizeof bearer, why, sizeof why) < 0)
        status = GRPC_UNAUTHENTICATED;
    else if (peer_connect(p, connect_until, why, sizeof why) == 0) {
        c->stream_id = submit_stream(c, until, bearer);
        if (c->stream_id > 0) {
            list_push_back(&p->calls, &c->node);
            return HB_RPC_OK;
        }
        status = GRPC_INTERNAL;
        snprintf(why, sizeof why, "%s", nghttp2_strerror(c->stream_id));
    }
    c->stream_id = 0;
    call_end(c, status, why);
    call_error(c, 0, e);
    call_fini(c);
    return status;
}

/* ---- its messages ---- */

void call_send(struct call *c, const ProtobufCMessage *m)
{
    size_t n = protobuf_c_message_get_packed_size(m);
    if (c->ended || c->stream_id == 0)
        return;
    uint8_t *at = n <= UINT32_MAX ? (uint8_t *)buf_extend(&c->out, GRPC_PREFIX + n) : NULL;
    if (at != NULL) {
        grpc_put_prefix(at, (uint32_t)n);
        protobuf_c_message_pack(m, at + GRPC_PREFIX);
    } else {
        call_end(c, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    }
    nghttp2_session_resume_data(c->peer->session, c->stream_id);
}

void call_send_end(struct call *c)
{
    c->out_ends = true;
    if (c->stream_id != 0)
        nghttp2_session_resume_data(c->peer->session, c->stream_id);
}

void call_queue(struct call *c)
{
    if (c->stream_id != 0)
        peer_queue(c->peer);
}

void call_flush(struct call *c)
{
    if (c->stream_id != 0)
        peer_flush(c->peer);
}

size_t call_unsent(const struct call *c)
{
    return c->out.n - c->out_at;
}

/* Whether a message is there; what cannot be read as one ends the call. */
static bool next_message(struct call *c, struct text *message)
{
    switch (grpc_reader_next(&c->in, message)) {
    case GRPC_MESSAGE: return true;
    case GRPC_MORE: break;
    case GRPC_COMPRESSED: call_end(c, GRPC_INTERNAL, "the answer is compressed"); break;
    case GRPC_TOO_LONG: call_end(c, GRPC_RESOURCE_EXHAUSTED, "the answer is too long"); break;
    }
    return false;
}

enum call_event call_wait(struct call *c, mono_t until, struct text *message)
{
    for (;;) {
        if (next_message(c, message))
            return CALL_MESSAGE;
        if (c->ended)
            return CALL_ENDED;
        if (peer_turn(c->peer, until))
            return next_message(c, message) ? CALL_MESSAGE : CALL_WOKEN;
        if (!c->ended && until != MONO_NEVER && clock_now() >= until)
            return next_message(c, message) ? CALL_MESSAGE : CALL_LATE;
    }
}

void call_fini(struct call *c)
{
    if (c->peer == NULL)
        return;
    if (c->stream_id != 0) {
        struct peer *p = c->peer;
        int32_t id = c->stream_id;
        call_leave_session(c);
        nghttp2_submit_rst_stream(p->session, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
        peer_flush(p);
    }
    buf_fini(&c->out);
    buf_fini(&c->text);
    grpc_reader_fini(&c->in);
    c->peer = NULL;
}
