/*
 * A delivery is a message that the intake has received from RabbitMQ and has not yet acknowledged.
 * The struct and its message share one allocation, with the struct in front.
 *
 * A delivery is in one place at a time, and its owner ends it exactly once, with delivery_end. The owner says why it ends,
 * and core/intake/exit.h chooses what RabbitMQ is told.
 */
#ifndef HARBINGER_QUEUE_INTAKE_DELIVERY_H
#define HARBINGER_QUEUE_INTAKE_DELIVERY_H

#include "base/list.h"
#include "base/mono.h"
#include "core/intake/exit.h"
#include "io/amqp/consumer.h"
#include "io/amqp/message.h"

#include <stdint.h>

struct intake_channel;
struct awaited;
struct copier;

enum delivery_place {
    PLACE_BACKEND,   /* the backend has it, or it is passing from one place to another */
    PLACE_QUEUED,    /* it waits until the backend has room */
    PLACE_WORKER,    /* such jobs do not count against the window, up to worker_bytes */
    PLACE_COPIER,    /* its copy is on the way to the intake queue */
    PLACE_SPILLING,  /* its copy is on the way to a spill queue */
    PLACE_HOMEBOUND, /* see EXIT_LATER */
};

struct delivery {
    struct list link; /* the intake uses it while the job is queued or homebound; else the owner */
    struct intake_channel *channel;
    void *cookie; /* for the owner's use */
    union {
        struct delivery_id id;
        /* Replaces `id` while awaits_redelivery is set. If it is NULL, the redelivery will not be
         * recognised. */
        struct awaited *awaited;
    };
    mono_t received_at; /* for a spilled job, when it first arrived */
    mono_t queued_at;   /* its place in the order of arrival, if that is not now; else 0 */
    uint32_t print;     /* see redelivery_print; 0 until it is needed */
    uint16_t failures;  /* attempts that Harbinger has counted itself, or that a copy has carried */
    uint16_t returns;   /* times that workers gave it back, whether or not they had started it */
    uint8_t delivery_count; /* RabbitMQ's x-delivery-count of the latest delivery */
    uint8_t acquired;       /* the same with the nacks, which RabbitMQ 4.3 counts separately */
    uint8_t charged;        /* the part of delivery_count that is not known to be Harbinger's */
    uint8_t generation;     /* see struct copy_history */
    uint8_t place : 3;      /* enum delivery_place */
    uint8_t tally : 4;      /* see delivery_tally; 0 if it is in none */
    /* RabbitMQ's flag when the delivery first arrived; also set for the copy of such a job. */
    bool redelivered : 1;
    bool is_redelivery : 1; /* RabbitMQ's flag of the latest delivery */
    /* Its delivery tag is gone, and RabbitMQ will redeliver it (redelivery_index.h). */
    bool awaits_redelivery : 1;
    bool was_started : 1; /* a worker has had it at some time */
    bool is_done : 1;     /* it is the redelivery of a finished job, and only waits for its ack */
    bool uncopyable : 1;  /* its copy would not fit a frame */
    bool rejected : 1;    /* by a worker; only the intake queue can dead-letter it */
    bool aside : 1;       /* see delivery_set_aside */
    bool misrouted : 1;   /* RabbitMQ has a copy whose routing key differs from the job's */
    bool failed_here : 1; /* `failures` is higher than the count in RabbitMQ's message */
    /* It is spilled, or is the copy of a job that may have had a delivery count. */
    bool is_recounted : 1;
    bool keeps_deadline : 1; /* a pass has moved it, so the queue's TTL does not apply to it */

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

/* Moves the delivery, and keeps the intake's lists and counters. A backend moves its jobs to PLACE_WORKER and back. */
void delivery_move(struct delivery *d, enum delivery_place to);

/* Takes the delivery from its owner. If its channel is gone, nothing is sent and RabbitMQ redelivers the message. If the
 * delivery was kept across that loss, an ack or a discard is applied to the redelivery. */
void delivery_end(struct delivery *d, enum delivery_reason why);
/* What delivery_end would do now. */
enum delivery_exit delivery_exit_for(const struct delivery *d, enum delivery_reason why);

/* Whether the job came with a delivery count, so that it must not be held back. */
bool delivery_goes_first(const struct delivery *d);

/* Such a job must not be held back, so it is spilled only if its kind is paused. */
static inline bool delivery_was_returned(const struct delivery *d)
{
    return d->returns > 0 || d->delivery_count > 0;
}

/* Whether a job that cannot start now should be ended with END_STUCK, because one more return could drop it. */
bool delivery_must_not_wait(const struct delivery *d);

/* What workers have used of the job's attempts. */
static inline uint16_t delivery_attempts(const struct delivery *d)
{
    return d->failures < UINT16_MAX - d->charged ? d->failures + d->charged : UINT16_MAX;
}

/* Marks a delivery that may be stuck until an operator fixes something. Its bytes move from
 * unacked_bytes to aside_bytes, so that they do not keep other messages out. The call does nothing
 * once aside_bytes has reached window_bytes. */
void delivery_set_aside(struct delivery *d);

/* Counts the job in one of its intake's tallies (intake_tally), until a worker starts it or it is settled. */
void delivery_tally(struct delivery *d, unsigned tally);

/* Whether the delivery can still be settled. If not, RabbitMQ delivers the message again, so one that was not forwarded yet
 * should be dropped. */
bool delivery_has_tag(const struct delivery *d);

/* Whether the delivery awaits redelivery and no worker may start it until then. */
bool delivery_is_suspended(const struct delivery *d);

/* Returns the time until the job expires by its own `expiration` or by the queue's TTL. The result is 0 or less
 * if that has passed, and MONO_NEVER if neither is set. AMQP does not tell when a message was enqueued, so the
 * time counts from its arrival here. */
mono_t delivery_lives_for(const struct delivery *d, mono_t now);
bool delivery_has_expiration(const struct delivery *d);

static inline bool delivery_is_expired(const struct delivery *d, mono_t now)
{
    return delivery_lives_for(d, now) <= 0;
}

#endif
