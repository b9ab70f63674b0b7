/*
 * The subscriptions (basic.consume) of one channel, and how to change them to reach a prefetch.
 *
 * RabbitMQ fixes a subscription's prefetch when it starts. Replacing the subscription to change the
 * prefetch does harm: the new one gets its whole prefetch on top of what the old one has delivered,
 * a quorum queue returns the deliveries that were in flight and counts that against its delivery
 * limit, and an auto-delete queue disappears with its last subscription. So the prefetch grows by
 * adding a subscription and shrinks by cancelling the newest ones. The unsettled deliveries of
 * cancelled subscriptions ("orphans") count against the prefetch until they are settled.
 *
 * A queue with a single active consumer serves only the oldest subscription. That is detected from
 * the deliveries, and from then on the subscription is replaced instead. It is also replaced where
 * RabbitMQ limits the consumers of a channel, because it closes the connection at one too many.
 *
 * Pure: the consumer sends the frames.
 */
#ifndef HARBINGER_IO_AMQP_SUBSCRIPTIONS_H
#define HARBINGER_IO_AMQP_SUBSCRIPTIONS_H

#include <stdint.h>

enum { SUBSCRIPTIONS_MAX = 24 };

struct subscription {
    uint32_t serial; /* names it on its channel; never 0 */
    uint16_t prefetch;
    bool confirmed;  /* consume-ok has arrived */
    bool delivered;  /* at least one delivery has arrived */
    bool surplus;    /* it is to be cancelled */
    bool cancelling; /* basic.cancel was sent */
};

/* Zeroed, with `most` and `anchored` set, it has no subscriptions. */
struct subscriptions {
    struct subscription v[SUBSCRIPTIONS_MAX]; /* the oldest first */
    unsigned n;
    uint16_t most; /* the largest prefetch that may be wanted */
    /* While any prefetch is wanted, one subscription stays open, even if orphans fill the prefetch. */
    bool anchored;
    bool single_active;
    uint64_t quota; /* the most that RabbitMQ allows at once; 0 if no limit is known */
    uint32_t last_serial;
    uint32_t n_unshared; /* deliveries in a row to the oldest while a newer one has had none */
};

struct subscriptions_goal {
    uint16_t prefetch; /* of all subscriptions together; 0 cancels all */
    uint32_t orphans;
    bool any_room; /* add a subscription however little room the orphans leave */
};

/* Marks the subscriptions that exceed the goal as surplus. Returns a new subscription that the caller
 * must open, or NULL. */
struct subscription *subscriptions_plan(struct subscriptions *s,
                                        const struct subscriptions_goal *goal);

/* True when subscriptions_plan has nothing to do and nothing is surplus. */
bool subscriptions_match(const struct subscriptions *s, uint16_t prefetch);

/* Whether `sub` is surplus and basic.cancel may be sent for it now. */
bool subscriptions_may_cancel(const struct subscriptions *s, const struct subscription *sub,
                              uint16_t prefetch);

/* How many consumers RabbitMQ may count for some subscriptions. The two bounds differ while a
 * basic.consume or a basic.cancel awaits its answer. */
struct subscriptions_count {
    uint32_t least, most;
};

struct subscriptions_count subscriptions_count(const struct subscriptions *s);

/* NULL when there is none with that serial. */
struct subscription *subscriptions_find(struct subscriptions *s, uint32_t serial);
void subscriptions_note_delivery(struct subscriptions *s, struct subscription *sub);
/* Nothing has arrived for a while. If the oldest subscription is full and the next has never been served, the queue is
 * empty or has a single active consumer. The oldest becomes surplus only if the latter is possible (`may_be_shut_out`),
 * because a quorum queue strands the jobs of a cancelled subscription when its node fails. */
void subscriptions_note_silence(struct subscriptions *s, uint32_t unacked_of_oldest,
                                bool may_be_shut_out);
/* Without a subscription the queue may be replaced unnoticed, so single_active ends with the last one. */
void subscriptions_remove(struct subscriptions *s, struct subscription *sub);
/* The channel is gone. */
void subscriptions_clear(struct subscriptions *s);

/* Whether a confirmed subscription exists that is not surplus. */
bool subscriptions_are_up(const struct subscriptions *s);

/* The most deliveries that can be unsettled on the channel at once. */
static inline uint32_t subscriptions_capacity(uint16_t most)
{
    return 2u * most + 1;
}

#endif
