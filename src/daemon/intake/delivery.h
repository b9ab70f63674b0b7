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
    mono_t received_at;     /* for a copy, when its original was first received */
    uint16_t failures;      /* attempts that failed at workers; see delivery_set_failures */
    uint8_t delivery_count; /* RabbitMQ's x-delivery-count of the latest delivery */
    uint8_t generation;     /* see struct copy_history */
    /* RabbitMQ's flag when the delivery first arrived; also set for a copy. */
    bool redelivered : 1;
    bool waiting : 1; /* the backend has not taken it yet */
    /* Its delivery tag is gone, and RabbitMQ will redeliver it (redelivery_index.h). */
    bool awaits_redelivery : 1;
    /* It was matched to a redelivery, which may be an identical message that expires later. */
    bool came_again : 1;
    bool aside : 1;        /* see delivery_set_aside */
    bool copying : 1;      /* the copier has it */
    bool twin : 1;         /* it stands in for a job at a worker (intake_split_off_delivery) */
    bool via_exchange : 1; /* set by the copier: the copy goes through the fanout exchange */
    bool misrouted : 1;    /* RabbitMQ has a copy whose routing key differs from the job's */
    bool failed_here : 1;  /* `failures` is higher than the count in RabbitMQ's message */
    struct message message;
};

/* Initialises and returns the struct delivery in the space that the consumer reserves in front of a
 * message. */
struct delivery *delivery_of(struct message *m);

/* Returns a duplicate with the same message and delivery tag and without an owner, or NULL if
 * memory is short. */
struct delivery *delivery_clone(const struct delivery *d);

/* Records the failed attempts so far, before a job is given back. On a quorum queue they travel with
 * the job, so that a job that always fails is parked in the end. */
void delivery_set_failures(struct delivery *d, uint32_t failures);

/* Settles and frees the delivery. If its channel is gone, nothing is sent and RabbitMQ redelivers
 * the message. If the delivery was kept across that loss, the outcome is applied to the
 * redelivery. */
void delivery_settle(struct delivery *d, enum delivery_outcome how);

/* Marks a delivery that may be stuck until an operator fixes something. Its bytes move from
 * unacked_bytes to aside_bytes, so that they do not keep other messages out. The call does nothing
 * once aside_bytes has reached window_bytes. */
void delivery_set_aside(struct delivery *d);

/* Whether the delivery's channel is gone. Settling it then has no effect, so a message that was not
 * forwarded yet should be dropped. Do not call it for a delivery that is kept across such a
 * loss. */
bool delivery_is_stale(const struct delivery *d);

/* Whether the message's own `expiration` has passed. It is counted in milliseconds from the arrival
 * here, as RabbitMQ counts it from the arrival in a queue. */
bool delivery_is_expired(const struct delivery *d, mono_t now);

/* Settles an expired delivery by discarding it. A delivery that was redelivered, or awaits
 * redelivery, is requeued instead: RabbitMQ's message may be an identical one that expires
 * later. */
void delivery_expire(struct delivery *d);

/* Returns the time until the message's `expiration`, which is 0 or less if that has passed, or
 * MONO_NEVER if the message has none. */
mono_t delivery_lives_for(const struct delivery *d, mono_t now);

#endif
