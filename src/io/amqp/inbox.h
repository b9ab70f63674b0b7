/*
 * A private queue that is bound to an exchange, and its consumer. The queue is bounded and drops its oldest messages.
 * RabbitMQ deletes it with the consumer, or after a minute without one, as when a backup or a restarted node has brought it back.
 *
 * Only the consumer is exclusive. RabbitMQ exports the bindings of an exclusive queue without the queue, and then cannot
 * import those definitions.
 *
 * The owner calls inbox_bind whenever inbox_is_due. That opens the queue, at first and after each failure, with growing
 * delays. It also renews the bindings once a minute, because RabbitMQ does not tell a consumer that the exchange was
 * deleted, and the bindings with it.
 */
#ifndef HARBINGER_IO_AMQP_INBOX_H
#define HARBINGER_IO_AMQP_INBOX_H

#include "base/text.h"
#include "io/amqp/backoff.h"
#include "io/amqp/link.h"
#include "io/amqp/message.h"

/* All pointers are borrowed. */
struct inbox_options {
    struct link *link;
    const char *prefix; /* of the queue's name */
    const char *exchange;
    const char *keys[10];   /* at least one, and then NULL */
    bool declares_exchange; /* as a direct one, which outlives its queues */
    uint16_t prefetch;
    uint64_t max_message_bytes; /* a larger message comes without its body */
    int32_t max_queue_bytes;
    int32_t max_queue_messages; /* 0 for 10,000 */
    mono_t retry_min_for;

    void (*on_message)(void *ctx, const struct message *m);
    /* A new queue is bound. Messages may have been missed until now. */
    void (*on_open)(void *ctx);
    /* The attempt has failed, or the queue is lost; `is_open` still tells which. inbox_bind may call it itself. */
    void (*on_closed)(void *ctx, const struct loss *why);
    /* For an owner that publishes on `channel`, else NULL. */
    void (*on_returned)(void *ctx);
    void *ctx;
};

struct inbox {
    struct inbox_options o;
    bool is_open;
    struct channel *channel; /* NULL while closed */
    char queue[256];
    char last_bound[256];   /* the latest queue that was open, or "" */
    mono_t next_attempt_at; /* the owner may set it to 0 */
    bool is_binding;        /* RabbitMQ has not answered the latest attempt yet */
    uint64_t latest_tag, acked_tag;
    struct event *ack_timer; /* NULL while closed */
    struct backoff backoff;
};

void inbox_init(struct inbox *in, const struct inbox_options *o);
/* Closes it without a callback. Call it before the link is freed. */
void inbox_fini(struct inbox *in);

bool inbox_is_due(const struct inbox *in, mono_t now);
/* The link must be up. */
void inbox_bind(struct inbox *in);
/* Closes it as after a failure of its own, and calls on_closed. */
void inbox_fail(struct inbox *in, const struct loss *why);

#endif
