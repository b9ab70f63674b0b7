/* What the server says over HTTP/2, and what it means for the calls. */
#include "base/err.h"
#include "base/num.h"
#include "client/peer_internal.h"

#include <string.h>

static struct call *call_of(nghttp2_session *s, int32_t stream_id)
{
    return nghttp2_session_get_stream_user_data(s, stream_id);
}

/* What a proxy or another kind of server may answer instead (gRPC's own table). */
static int status_of_http(uint64_t http)
{
    switch (http) {
    case 400: return GRPC_INTERNAL;
    case 401: return GRPC_UNAUTHENTICATED;
    case 403: return GRPC_PERMISSION_DENIED;
    case 404: return GRPC_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504: return GRPC_UNAVAILABLE;
    default: return GRPC_UNKNOWN;
    }
}

static int on_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name,
                     size_t n_name, const uint8_t *value, size_t n_value, uint8_t flags, void *ctx)
{
    struct text field = {(const char *)name, n_name}, text = {(const char *)value, n_value};
    uint64_t number;
    if (name[0] != ':' && name[0] != 'g')
        return 0; /* content-type and what else is not looked at */
    struct call *c = call_of(s, frame->hd.stream_id);
    if (c == NULL)
        return 0;
    if (text_is(field, "grpc-message")) {
        buf_reset(&c->text);
        if (buf_append(&c->text, value, n_value) == 0)
            c->text.n = grpc_percent_decode(c->text.p, c->text.n);
    } else if (text_is(field, "grpc-status")) {
        bool known = num_parse_u64(text.p, text.n, &number) == 0 && number <= 16;
        c->status = known ? (int)number : GRPC_UNKNOWN;
    } else if (text_is(field, ":status") && !text_is(text, "200")) {
        if (num_parse_u64(text.p, text.n, &number) == 0)
            c->status = status_of_http(number);
    }
    return 0;
}

static int on_data(nghttp2_session *s, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t n, void *ctx)
{
    struct call *c = call_of(s, stream_id);
    if (c != NULL && grpc_reader_feed(&c->in, data, n) < 0)
        call_end(c, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    return 0;
}

static int on_close(nghttp2_session *s, int32_t stream_id, uint32_t code, void *ctx)
{
    struct call *c = call_of(s, stream_id);
    if (c == NULL)
        return 0;
    if (code == NGHTTP2_REFUSED_STREAM)
        call_end(c, GRPC_UNAVAILABLE, "the server refused the stream");
    else if (c->status >= 0)
        call_end(c, c->status, NULL);
    else /* a server always has one: this was somebody on the way, such as a proxy that idled too long */
        call_end(c, GRPC_UNAVAILABLE, "the stream ended without a status");
    call_leave_session(c);
    return 0;
}

static int on_frame(nghttp2_session *s, const nghttp2_frame *frame, void *ctx)
{
    struct peer *p = ctx;
    p->heard = true;
    if (frame->hd.type == NGHTTP2_GOAWAY)
        p->going_away = true;
    return 0;
}

/* What is wanted of an answer's headers is looked at in on_header; streams that are over are over.
 */
static int session_of(struct peer *p, const nghttp2_session_callbacks *callbacks,
                      nghttp2_session **out)
{
    nghttp2_option *o;
    if (nghttp2_option_new(&o) != 0)
        return ERR_NOMEM;
    nghttp2_option_set_no_http_messaging(o, 1);
    nghttp2_option_set_no_closed_streams(o, 1);
    int r = nghttp2_session_client_new2(out, callbacks, p, o);
    nghttp2_option_del(o);
    return r;
}

nghttp2_session *peer_session_new(struct peer *p)
{
    nghttp2_session_callbacks *callbacks;
    nghttp2_session *s = NULL;
    if (nghttp2_session_callbacks_new(&callbacks) != 0)
        return NULL;
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    int r = session_of(p, callbacks, &s);
    nghttp2_session_callbacks_del(callbacks);
    if (r != 0)
        return NULL;
    nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, PEER_WINDOW_BYTES},
    };
    if (nghttp2_submit_settings(s, NGHTTP2_FLAG_NONE, settings, ARRAY_SIZE(settings)) != 0 ||
        nghttp2_session_set_local_window_size(s, NGHTTP2_FLAG_NONE, 0, PEER_WINDOW_BYTES) != 0) {
        nghttp2_session_del(s);
        return NULL;
    }
    return s;
}
