/* The frames that the proxy makes itself. Appended whole or, when memory is short (ERR_NOMEM), not
 * at all. */
#ifndef HARBINGER_IO_PROXY_FRAMES_H
#define HARBINGER_IO_PROXY_FRAMES_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/text.h"
#include "io/proxy/service.h"
#include "io/proxy/split.h"

#include <stdint.h>

/* Where a delivery goes and what it is called there. */
struct frames_place {
    uint16_t channel;
    uint32_t frame_max; /* bodies are cut to it; a content header never is, as RabbitMQ does */
    uint64_t tag;
};

/* basic.deliver with its content. */
int frames_put_deliver(struct buf *out, const struct frames_place *at, struct text consumer_tag,
                       const struct proxy_delivery *d) MUST_CHECK;
/* basic.get-ok with its content; `left` messages still wait. */
int frames_put_get_ok(struct buf *out, const struct frames_place *at, uint32_t left,
                      const struct proxy_delivery *d) MUST_CHECK;

/* The method and the content header of a delivery that gets another flag, address and properties. `front` is the old
 * method's frame up to the flag, and `rest` what follows its routing key. */
int frames_put_readdressed(struct buf *out, struct text front, const struct proxy_delivery *d,
                           struct text rest, uint64_t body_bytes) MUST_CHECK;

int frames_put_get_empty(struct buf *out, uint16_t channel) MUST_CHECK;

/* channel.flow with active = 1. */
int frames_put_flow(struct buf *out, uint16_t channel) MUST_CHECK;

/* basic.ack of one delivery. */
int frames_put_ack(struct buf *out, uint16_t channel, uint64_t tag) MUST_CHECK;
int frames_put_multiple_ack(struct buf *out, uint16_t channel, uint64_t tag) MUST_CHECK;

/* basic.reject without requeue. */
int frames_put_reject(struct buf *out, uint16_t channel, uint64_t tag) MUST_CHECK;

/* connection.close; `method` is the one to blame, 0 for none. `text` is cut to 255 bytes. */
int frames_put_close(struct buf *out, uint16_t code, const char *text, uint32_t method) MUST_CHECK;
/* channel.close, in the same way. */
int frames_put_channel_close(struct buf *out, uint16_t channel, uint16_t code, const char *text,
                             uint32_t method) MUST_CHECK;

int frames_put_purge_ok(struct buf *out, uint16_t channel, uint32_t count) MUST_CHECK;

enum { CONSUME_NO_ACK = 2, CONSUME_EXCLUSIVE = 4, CONSUME_NOWAIT = 8 };

struct frames_consume {
    struct text queue, tag; /* at most 255 bytes each */
    uint8_t bits;
    struct text arguments; /* the table's content */
};

int frames_put_consume(struct buf *out, uint16_t channel,
                       const struct frames_consume *c) MUST_CHECK;
int frames_put_consume_ok(struct buf *out, uint16_t channel, struct text tag) MUST_CHECK;
int frames_put_cancel_ok(struct buf *out, uint16_t channel, struct text tag) MUST_CHECK;
int frames_put_cancel(struct buf *out, uint16_t channel, struct text tag, bool nowait) MUST_CHECK;
int frames_put_qos(struct buf *out, uint16_t channel, uint16_t count, bool global) MUST_CHECK;

/* A copy of `f` with another consumer tag. `f` is a method whose arguments begin with a whole one. */
int frames_put_retagged(struct buf *out, const struct frame *f, struct text tag) MUST_CHECK;

#endif
