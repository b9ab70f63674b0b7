#include "io/proxy/frames.h"

#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/amqp/wire.h"
#include "base/num.h"

#include <string.h>

enum { HEAD = 7, SHORT_MAX = 255 };

/* ---- writing into room that is known to suffice ---- */

static char *put8(char *w, unsigned v)
{
    *w = (char)v;
    return w + 1;
}

static char *put16(char *w, uint16_t v)
{
    wire_put16(w, v);
    return w + 2;
}

static char *put32(char *w, uint32_t v)
{
    wire_put32(w, v);
    return w + 4;
}

static char *put64(char *w, uint64_t v)
{
    wire_put64(w, v);
    return w + 8;
}

static char *put_bytes(char *w, struct text t)
{
    if (t.n > 0)
        memcpy(w, t.p, t.n);
    return w + t.n;
}

static char *put_short(char *w, struct text t)
{
    return put_bytes(put8(w, (unsigned)t.n), t);
}

static char *put_head(char *w, uint8_t type, uint16_t channel, size_t n)
{
    return put32(put16(put8(w, type), channel), (uint32_t)n);
}

static char *put_end(char *w)
{
    return put8(w, AMQP_FRAME_END);
}

static struct text cut_short(struct text t)
{
    return (struct text){t.p, minimum(t.n, SHORT_MAX)};
}

/* ---- content ---- */

static size_t body_part(uint32_t frame_max)
{
    return frame_max - CODEC_FRAME_OVERHEAD;
}

static size_t content_bytes(uint32_t frame_max, const struct proxy_delivery *d)
{
    size_t part = body_part(frame_max), n_parts = (d->body.n + part - 1) / part;
    return CODEC_FRAME_OVERHEAD + CODEC_CONTENT_HEADER + d->props.n +
           n_parts * CODEC_FRAME_OVERHEAD + d->body.n;
}

static char *put_content_header(char *w, uint16_t channel, struct text props, uint64_t body_bytes)
{
    w = put_head(w, AMQP_FRAME_HEADER, channel, CODEC_CONTENT_HEADER + props.n);
    w = put64(put16(put16(w, AMQP_BASIC_CLASS), 0), body_bytes);
    return put_end(put_bytes(w, props));
}

static char *put_content(char *w, const struct frames_place *at, const struct proxy_delivery *d)
{
    w = put_content_header(w, at->channel, d->props, d->body.n);
    struct text left = d->body;
    while (left.n > 0) {
        size_t n = minimum(left.n, body_part(at->frame_max));
        w = put_head(w, AMQP_FRAME_BODY, at->channel, n);
        w = put_end(put_bytes(w, (struct text){left.p, n}));
        left = (struct text){left.p + n, left.n - n};
    }
    return w;
}

int frames_put_deliver(struct buf *out, const struct frames_place *at, struct text consumer_tag,
                       const struct proxy_delivery *d)
{
    size_t n = 4 + 1 + consumer_tag.n + 8 + 1 + 1 + d->exchange.n + 1 + d->routing_key.n;
    char *w = buf_extend(out, n + CODEC_FRAME_OVERHEAD + content_bytes(at->frame_max, d));
    if (w == NULL)
        return ERR_NOMEM;
    w = put32(put_head(w, AMQP_FRAME_METHOD, at->channel, n), AMQP_BASIC_DELIVER_METHOD);
    w = put8(put64(put_short(w, consumer_tag), at->tag), d->redelivered);
    w = put_end(put_short(put_short(w, d->exchange), d->routing_key));
    put_content(w, at, d);
    return 0;
}

int frames_put_get_ok(struct buf *out, const struct frames_place *at, uint32_t left,
                      const struct proxy_delivery *d)
{
    size_t n = 4 + 8 + 1 + 1 + d->exchange.n + 1 + d->routing_key.n + 4;
    char *w = buf_extend(out, n + CODEC_FRAME_OVERHEAD + content_bytes(at->frame_max, d));
    if (w == NULL)
        return ERR_NOMEM;
    w = put32(put_head(w, AMQP_FRAME_METHOD, at->channel, n), AMQP_BASIC_GET_OK_METHOD);
    w = put8(put64(w, at->tag), d->redelivered);
    w = put_end(put32(put_short(put_short(w, d->exchange), d->routing_key), left));
    put_content(w, at, d);
    return 0;
}

int frames_put_readdressed(struct buf *out, struct text front, const struct proxy_delivery *d,
                           struct text rest, uint64_t body_bytes)
{
    uint16_t channel = wire_get16(front.p + 1);
    struct text kept = {front.p + HEAD, front.n - HEAD};
    size_t n = kept.n + 1 + 1 + d->exchange.n + 1 + d->routing_key.n + rest.n;
    char *w = buf_extend(out, n + CODEC_FRAME_OVERHEAD + CODEC_FRAME_OVERHEAD +
                                  CODEC_CONTENT_HEADER + d->props.n);
    if (w == NULL)
        return ERR_NOMEM;
    w = put8(put_bytes(put_head(w, AMQP_FRAME_METHOD, channel, n), kept), d->redelivered);
    w = put_end(put_bytes(put_short(put_short(w, d->exchange), d->routing_key), rest));
    put_content_header(w, channel, d->props, body_bytes);
    return 0;
}

/* ---- methods ---- */

/* Returns where the `n` bytes of arguments go, or NULL if memory is short. The frame's end is written. */
static char *put_method(struct buf *out, uint16_t channel, uint32_t method, size_t n)
{
    char *w = buf_extend(out, 4 + n + CODEC_FRAME_OVERHEAD);
    if (w == NULL)
        return NULL;
    w = put32(put_head(w, AMQP_FRAME_METHOD, channel, 4 + n), method);
    put_end(w + n);
    return w;
}

/* A method with one byte behind its number. */
static int put_small(struct buf *out, uint16_t channel, uint32_t method, uint8_t byte)
{
    char *w = put_method(out, channel, method, 1);
    if (w == NULL)
        return ERR_NOMEM;
    put8(w, byte);
    return 0;
}

int frames_put_get_empty(struct buf *out, uint16_t channel)
{
    return put_small(out, channel, AMQP_BASIC_GET_EMPTY_METHOD, 0 /* bytes of an unused text */);
}

int frames_put_flow(struct buf *out, uint16_t channel)
{
    return put_small(out, channel, AMQP_CHANNEL_FLOW_METHOD, 1);
}

/* Its bits are all 0. */
static int put_settlement(struct buf *out, uint16_t channel, uint32_t method, uint64_t tag)
{
    char *w = put_method(out, channel, method, 8 + 1);
    if (w == NULL)
        return ERR_NOMEM;
    put8(put64(w, tag), 0);
    return 0;
}

int frames_put_ack(struct buf *out, uint16_t channel, uint64_t tag)
{
    return put_settlement(out, channel, AMQP_BASIC_ACK_METHOD, tag);
}

int frames_put_multiple_ack(struct buf *out, uint16_t channel, uint64_t tag)
{
    int r = frames_put_ack(out, channel, tag);
    if (r == 0)
        out->p[out->n - 2] = 1; /* the flags, which precede the frame's end */
    return r;
}

int frames_put_reject(struct buf *out, uint16_t channel, uint64_t tag)
{
    return put_settlement(out, channel, AMQP_BASIC_REJECT_METHOD, tag);
}

/* Channel 0 is the connection's, whose close has the same arguments. */
int frames_put_channel_close(struct buf *out, uint16_t channel, uint16_t code, const char *text,
                             uint32_t method)
{
    struct text words = cut_short(text_of(text));
    uint32_t close = channel > 0 ? AMQP_CHANNEL_CLOSE_METHOD : AMQP_CONNECTION_CLOSE_METHOD;
    char *w = put_method(out, channel, close, 2 + 1 + words.n + 4);
    if (w == NULL)
        return ERR_NOMEM;
    put32(put_short(put16(w, code), words), method);
    return 0;
}

int frames_put_close(struct buf *out, uint16_t code, const char *text, uint32_t method)
{
    return frames_put_channel_close(out, 0, code, text, method);
}

int frames_put_purge_ok(struct buf *out, uint16_t channel, uint32_t count)
{
    char *w = put_method(out, channel, AMQP_QUEUE_PURGE_OK_METHOD, 4);
    if (w == NULL)
        return ERR_NOMEM;
    put32(w, count);
    return 0;
}

int frames_put_consume(struct buf *out, uint16_t channel, const struct frames_consume *c)
{
    size_t n = 2 + 1 + c->queue.n + 1 + c->tag.n + 1 + 4 + c->arguments.n;
    char *w = put_method(out, channel, AMQP_BASIC_CONSUME_METHOD, n);
    if (w == NULL)
        return ERR_NOMEM;
    w = put8(put_short(put_short(put16(w, 0), c->queue), c->tag), c->bits);
    put_bytes(put32(w, (uint32_t)c->arguments.n), c->arguments);
    return 0;
}

static int put_tag(struct buf *out, uint16_t channel, uint32_t method, struct text tag)
{
    char *w = put_method(out, channel, method, 1 + tag.n);
    if (w == NULL)
        return ERR_NOMEM;
    put_short(w, tag);
    return 0;
}

int frames_put_consume_ok(struct buf *out, uint16_t channel, struct text tag)
{
    return put_tag(out, channel, AMQP_BASIC_CONSUME_OK_METHOD, tag);
}

int frames_put_cancel_ok(struct buf *out, uint16_t channel, struct text tag)
{
    return put_tag(out, channel, AMQP_BASIC_CANCEL_OK_METHOD, tag);
}

int frames_put_cancel(struct buf *out, uint16_t channel, struct text tag, bool nowait)
{
    char *w = put_method(out, channel, AMQP_BASIC_CANCEL_METHOD, 1 + tag.n + 1);
    if (w == NULL)
        return ERR_NOMEM;
    put8(put_short(w, tag), nowait);
    return 0;
}

int frames_put_qos(struct buf *out, uint16_t channel, uint16_t count, bool global)
{
    char *w = put_method(out, channel, AMQP_BASIC_QOS_METHOD, 4 + 2 + 1);
    if (w == NULL)
        return ERR_NOMEM;
    put8(put16(put32(w, 0), count), global);
    return 0;
}

int frames_put_retagged(struct buf *out, const struct frame *f, struct text tag)
{
    size_t used = 4 + 1 + (size_t)(uint8_t)f->payload[4];
    struct text rest = {f->payload + used, f->n - used};
    char *w = put_method(out, f->channel, wire_get32(f->payload), 1 + tag.n + rest.n);
    if (w == NULL)
        return ERR_NOMEM;
    put_bytes(put_short(w, tag), rest);
    return 0;
}
