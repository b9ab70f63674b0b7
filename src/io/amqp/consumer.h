/*
 * A consumer that stays on its queue: one channel on a link with a prefetch and manual acks, opened
 * again after every loss of the channel, the consumer (basic.cancel from the broker) or the link,
 * with jittered backoff.
 *
 * Rules
 *   - A delivery is settled exactly once, by consumer_ack or consumer_nack with its own id. From
 *     on_down on all ids are stale: RabbitMQ delivers those messages again by itself, and settling
 *     one sends nothing (CONSUMER_STALE).
 *   - Settlements are gathered. Nacks go out at the end of the loop's turn, and so do acks of an
 *     eighth of the prefetch; in a flow, fewer wait some milliseconds for more (conn.h). Acks
 *     without a gap from the oldest unsettled delivery on become one with `multiple` (the broker
 *     pays per frame, not per message). Stopping the link sends them first.
 *   - Any other ack has RabbitMQ look through all that is older. With `in_order` it waits for the
 *     older ones, as long as some are settled every 20 ms.
 *   - The prefetch can change at any time, by adding and cancelling subscriptions (subscriptions.h).
 *     Pausing cancels them all. The channel and its unsettled deliveries stay, and deliveries that
 *     were in flight still arrive.
 *   - Settlements wait while a subscription is being cancelled. They would give it credit, and a
 *     requeued message would come straight back.
 *   - RabbitMQ has 30 s to answer a subscription or a cancel; then the channel is given up as lost
 *     (not while it says `blocked`).
 *   - No function here runs a callback before it returns. consumer_free may be called in a
 *     callback.
 */
#ifndef HARBINGER_IO_AMQP_CONSUMER_H
#define HARBINGER_IO_AMQP_CONSUMER_H

#include "base/compiler.h"
#include "base/mono.h"
#include "io/amqp/link.h"
#include "io/amqp/loss.h"
#include "io/amqp/message.h"
#include "io/amqp/settle.h"
#include "io/amqp/subscriptions.h"

#include <stddef.h>
#include <stdint.h>

/* How the tag of each of Harbinger's consumers begins. */
#define CONSUMER_TAG_PREFIX "harbinger."

struct consumer;

/* Outcomes of settling. */
enum { CONSUMER_STALE = 1 };

struct consumer_options {
    const char *queue;
    uint16_t prefetch; /* at least 1: unlimited would be unbounded memory; the most that
                                  consumer_set_prefetch may ask for */
    bool anchored;     /* a change of prefetch never leaves the queue without a subscription */
    bool in_order;     /* they are settled nearly in the order they came */
    int32_t priority;  /* x-priority; 0 sends none */
    int64_t max_message_bytes; /* 0 means 512 MiB, the most RabbitMQ allows; a larger one breaks the
                                  channel (on_down says so), */
    bool cut_larger;           /* or, with this, comes without its body (message->body_cut) */
    size_t room;               /* before each message, for who takes it (message_new) */
    mono_t backoff_min_for;    /* 0 means 1 s */

    /* Takes `m` (message_free). `redelivered` as the broker says it. */
    void (*on_delivery)(void *ctx, struct delivery_id id, bool redelivered, struct message *m);
    /* Consuming (first time, again, or resumed); the broker said consume-ok. */
    void (*on_up)(void *ctx);
    /* Not consuming any more, not by consumer_pause: LOSS_CANCEL (queue gone), LOSS_CHANNEL (404,
     * 406 delivery timeout, ...), or the link's loss. All ids are stale from here on;
     * consumer_each tells of them for the last time. Comes once
     * until the next on_up, also when the first attempt fails. It comes once more if an attempt fails after a cancel
     * that may have been a timeout, and for the first 403 after another loss. It tries again by itself. */
    void (*on_down)(void *ctx, const struct loss *why);
    void *ctx;
};

/* Copies the options. It starts by itself when the link is up. Returns 0; ERR_INVALID (no queue,
 * prefetch 0); ERR_NOMEM. */
int consumer_new(struct link *l, const struct consumer_options *options,
                 struct consumer **out) MUST_CHECK;
/* Closes its channel: what is unsettled goes back to the queue. NULL does nothing. */
void consumer_free(struct consumer *c);

/* Settles one delivery. Returns 0, or CONSUMER_STALE when it is settled already or its channel is gone
 * (nothing is sent). Without memory to send it the channel goes down. */
int consumer_ack(struct consumer *c, struct delivery_id id);
/* requeue false: dead-lettered or dropped by the queue's own rules. */
int consumer_nack(struct consumer *c, struct delivery_id id, bool requeue);
/* Requeues by basic.reject, which RabbitMQ 4.3 counts as a failed delivery. It does not count a nack. */
int consumer_reject(struct consumer *c, struct delivery_id id);
/* Whether it can still be settled. */
bool consumer_holds(const struct consumer *c, struct delivery_id id);

/* Whose delivery it is, and since when, for consumer_each: tells of each that is not settled and has an
 * owner, the oldest first, until `each` returns false. It may settle the one that it is told of. */
void consumer_own(struct consumer *c, struct delivery_id id, void *owner, mono_t since);
void consumer_each(struct consumer *c, bool (*each)(void *ctx, void *owner, mono_t since),
                   void *ctx);

/* Stops and restarts the intake; unsettled deliveries stay settleable in between. Idempotent. */
void consumer_pause(struct consumer *c);
void consumer_resume(struct consumer *c);

/* Closes its channel, if it has one. on_down follows from the loop, with `why` as the text of a timeout. */
void consumer_drop_channel(struct consumer *c, const char *why);

/* Changes the prefetch: 1 to that of the options. A higher one takes effect as far as the unsettled
 * deliveries leave room. */
void consumer_set_prefetch(struct consumer *c, uint16_t n);
/* Call when no delivery has arrived for a while. It uses any room, however small. With `may_be_shut_out` it also cancels a
 * full subscription that may be shutting out the newer ones as a single active consumer. */
void consumer_unstall(struct consumer *c, bool may_be_shut_out);
/* The queue is known to have a single active consumer (subscriptions.h). That counts until the last subscription ends. */
void consumer_expect_single_active(struct consumer *c);

/* Takes the care that a quorum queue needs, from now on:
 *   - A subscription is cancelled only when its prefetch is full or it has gone quiet. RabbitMQ returns
 *     deliveries that cross the cancel without showing them to us, and counts that against the limit.
 *   - Requeues leave in steps, as nacks with `multiple` where possible. RabbitMQ returns the jobs of one nack
 *     subscription by subscription, so a single nack would shuffle the whole window. A channel
 *     with over 32 commands pending at the queue buffers the next ones, and drops them if it closes.
 *   - Unless `in_order`, acks leave at the end of the turn. An ack that still waits here when its node is
 *     drained makes another replica run the job again. */
void consumer_use_quorum_care(struct consumer *c, bool on);

/* In on_delivery: whether the delivery came through the oldest subscription and that has a prefetch of
 * 1. Such a delivery only replaces one that was settled. */
bool consumer_delivery_is_minimal(const struct consumer *c);
/* Deliveries that the owner has not settled. */
uint32_t consumer_unsettled(const struct consumer *c);
/* How many subscriptions RabbitMQ has for this consumer. */
struct subscriptions_count consumer_subscription_bounds(const struct consumer *c);
/* The most consumers that RabbitMQ counts for this one. With quorum care that includes the cancelled subscriptions that may
 * still have unacked deliveries. */
uint32_t consumer_counted(struct consumer *c);
/* With quorum care, the requeues that are still to be sent. */
uint32_t consumer_requeuing(const struct consumer *c);
/* Whether its channel can close without losing a settlement or returning a delivery unseen: nothing is
 * subscribed, and RabbitMQ has had time to apply all settlements. */
bool consumer_is_at_rest(const struct consumer *c);

bool consumer_is_up(const struct consumer *c);
/* Paused by us, its channel open. */
bool consumer_is_paused(const struct consumer *c);
/* "down", "opening", "consuming", "pausing", "paused". */
const char *consumer_state_name(const struct consumer *c);
/* Sends gathered settlements now; they go by themselves (see above). */
void consumer_flush(struct consumer *c);

#endif
