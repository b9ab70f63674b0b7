/*
 * A delivery is a message that the intake has received from RabbitMQ and has not yet acknowledged.
 * The struct and its message share one allocation, with the struct in front. The delivery's current
 * owner must settle it exactly once, and the intake then frees it.
 */
#ifndef HARBINGER_DAEMON_INTAKE_DELIVERY_H
#define HARBINGER_DAEMON_INTAKE_DELIVERY_H

#include "base/list.h"
#include "base/mono.h"
#include "io/amqp/consumer.h"
#include "io/amqp/message.h"

#include <stdbool.h>
#include <stdint.h>

struct intake_channel;
struct awaited;

enum delivery_outcome {
    DELIVERY_ACK,     /* the backend has taken responsibility for the message */
    DELIVERY_DISCARD, /* nack without requeue: the queue's dead-letter exchange gets it */
    DELIVERY_REQUEUE, /* back into the intake: a nack with requeue, or a copy (delivery_count.c) */
    DELIVERY_REJECT,  /* basic.reject with requeue; only for delivery_return */
};

struct delivery {
    struct list link; /* in the intake's waiting list; after that, for the owner's use */
    struct intake_channel *channel;
    void *cookie; /* for the owner's use */
    union {
        struct delivery_id id;
        /* Replaces `id` while awaits_redelivery is set. If it is NULL, the redelivery will not be
         * recognised. */
        struct awaited *awaited;
    };
    mono_t received_at; /* for a copy, when its original was first received */
    mono_t queued_at;   /* its place in the order of arrival, if that is not now; else 0 */
    uint16_t failures;  /* attempts that Harbinger has counted itself, or that a copy has carried */
    uint16_t returns;   /* times that workers gave it back, whether or not they had started it */
    uint8_t delivery_count; /* RabbitMQ's x-delivery-count of the latest delivery */
    uint8_t charged;        /* the part of that count that workers have caused (returns.c) */
    uint8_t generation;     /* see struct copy_history */
    /* RabbitMQ's flag when the delivery first arrived; also set for a copy. */
    bool redelivered : 1;
    bool is_redelivery : 1; /* RabbitMQ's flag of the latest delivery */
    bool is_assumed : 1;    /* `charged` is a guess */
    bool waiting : 1;       /* the backend has not taken it yet */
    /* Its delivery tag is gone, and RabbitMQ will redeliver it (redelivery_index.h). */
    bool awaits_redelivery : 1;
    /* It was matched to a redelivery, which may be an identical message that expires later. */
    bool came_again : 1;
    bool in_hand : 1;      /* see delivery_set_in_hand */
    bool was_in_hand : 1;  /* at any time */
    bool spilling : 1;     /* it is on its way to a spill queue */
    bool unspillable : 1;  /* its copy would not fit a frame */
    bool rejected : 1;     /* by a worker; only the intake queue can dead-letter it (spilled.c) */
    uint8_t tally : 4;     /* see delivery_tally; 0 if it is in none */
    bool aside : 1;        /* see delivery_set_aside */
    bool copying : 1;      /* the copier has it */
    bool via_exchange : 1; /* set by the copier: the copy goes through the fanout exchange */
    bool misrouted : 1;    /* RabbitMQ has a copy whose routing key differs from the job's */
    bool failed_here : 1;  /* `failures` is higher than the count in RabbitMQ's message */

    /* The rest belongs to backend/retries.c. */
    uint8_t streak_failures : 2; /* counted since the latest success of any job */
    bool in_streak : 1;          /* it has failed since then */
    bool outlived_streak : 1;    /* another job has succeeded since its latest failure */
    bool deferred : 1;           /* no worker may start it now */
    struct message message;
};

/* Initialises and returns the struct delivery in the space that the consumer reserves in front of a
 * message. */
struct delivery *delivery_of(struct message *m);

/* Settles and frees the delivery. If its channel is gone, nothing is sent and RabbitMQ redelivers
 * the message. If the delivery was kept across that loss, the outcome is applied to the
 * redelivery. */
void delivery_settle(struct delivery *d, enum delivery_outcome how);

/* Passes a worker's requeue on to RabbitMQ, which then decides whether the job comes again. The job has no owner. */
void delivery_return(struct delivery *d, bool by_nack);

/* Whether workers have used so many of the job's deliveries that it should not wait here, where a crash would cost it another. */
bool delivery_goes_first(const struct delivery *d);

/* What workers have used of the job's attempts. A copy carries this number, unless it is a guess. */
static inline uint16_t delivery_attempts(const struct delivery *d)
{
    return d->failures > d->charged ? d->failures : d->charged;
}

/* Whether neither a worker here nor any other consumer can have had the job. */
static inline bool delivery_is_unseen(const struct delivery *d)
{
    return !d->redelivered && !d->was_in_hand;
}

/* Returns a job that has no owner to the queue that it belongs to. As far as the intake's order allows, an unseen job goes
 * back as a copy, which is not marked as redelivered, and so does one that has failed here, whose attempts still count then. */
void delivery_give_back(struct delivery *d);
/* The same for another replica. The delivery must not await redelivery. */
void delivery_give_away(struct delivery *d);
/* False if the job would stay here, because RabbitMQ could drop it and it cannot be copied. */
bool delivery_can_go_back(const struct delivery *d);

/* Copies a job that has no owner from a spill queue into the queue that it belongs to. */
void delivery_send_home(struct delivery *d);

/* Marks a delivery that may be stuck until an operator fixes something. Its bytes move from
 * unacked_bytes to aside_bytes, so that they do not keep other messages out. The call does nothing
 * once aside_bytes has reached window_bytes. */
void delivery_set_aside(struct delivery *d);

/* Marks a job that a worker has, or has no longer. Such jobs do not count against the window, up to worker_bytes. */
void delivery_set_in_hand(struct delivery *d, bool in_hand);

/* Counts the job in one of its intake's tallies (intake_tally), until a worker starts it or it is settled. */
void delivery_tally(struct delivery *d, unsigned tally);
static inline bool delivery_is_tallied(const struct delivery *d, unsigned tally)
{
    return d->tally == tally + 1;
}

/* Brackets the time in which another module publishes a copy of a job that has no owner. If RabbitMQ has confirmed the
 * copy, the job is acked. Otherwise it is offered to the backend again. */
void delivery_begin_spilling(struct delivery *d);
void delivery_end_spilling(struct delivery *d, bool copied);

/* Whether the delivery's channel is gone. Settling it then has no effect, so a message that was not
 * forwarded yet should be dropped. Do not call it for a delivery that is kept across such a
 * loss. */
bool delivery_is_stale(const struct delivery *d);

/* Whether the delivery awaits redelivery and no worker may start it until then. */
bool delivery_is_suspended(const struct delivery *d);

/* Returns the time until the job expires by its own `expiration` or by the queue's TTL. The result is 0 or less
 * if that has passed, and MONO_NEVER if neither is set. AMQP does not tell when a message was enqueued, so the
 * time counts from its arrival here. */
mono_t delivery_lives_for(const struct delivery *d, mono_t now);
bool delivery_is_expired(const struct delivery *d, mono_t now);
bool delivery_has_expiration(const struct delivery *d);

/* How long the job had waited in RabbitMQ if its timestamp is right, or 0. A producer's clock can be wrong, and a
 * retried job keeps its old timestamp. So use this only to call delivery_expire sooner. */
mono_t delivery_waited_before(const struct delivery *d, mono_t now, int64_t unix_ms);

/* Requeues an expired delivery. RabbitMQ still knows its deadline, and dead-letters it with the reason `expired`.
 * If the deadline has not passed after all, the job comes again. */
void delivery_expire(struct delivery *d);

/* Requeues a job whose queue may be gone. It is never copied, because the copy could reach a new queue of that name. */
void delivery_abandon(struct delivery *d);

/* Frees a job whose intake is about to be freed. RabbitMQ requeues it when the channel closes. */
void delivery_forget(struct delivery *d);

/* Drops a job because its queue was purged. */
void delivery_purge(struct delivery *d);

#endif
