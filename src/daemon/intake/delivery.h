/*
 * A delivery of the intake that we hold: taken from RabbitMQ, not yet acknowledged to it. It lies before
 * its message, in one piece of memory. The intake frees it; in between whoever owns it settles it exactly
 * once.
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
    DELIVERY_ACK,     /* the backend owns the message now */
    DELIVERY_DISCARD, /* nack without requeue: its owner's dead-letter exchange gets it */
    DELIVERY_REQUEUE, /* back into the intake: a nack with requeue, or a copy (delivery_count.c) */
};

struct delivery {
    struct list link; /* the intake's, while it waits for the backend; then its owner's */
    struct intake_channel *channel;
    void *cookie; /* its owner's */
    union {
        struct delivery_id id;
        struct awaited
            *awaited; /* while `unbacked`; NULL: RabbitMQ's next delivery will not be known */
    };
    mono_t received_at;     /* of a copy: when its original was first received */
    uint16_t failures;      /* attempts that failed at workers; see delivery_set_failures */
    uint8_t delivery_count; /* RabbitMQ's x-delivery-count of the latest delivery */
    uint8_t generation;     /* struct copy_history */
    bool redelivered : 1;   /* as RabbitMQ said when it came first */
    bool waiting : 1;       /* for the backend */
    bool
        awaits_redelivery : 1; /* RabbitMQ does not know it any more; it comes again (redelivery_index.h) */
    bool came_again : 1;   /* and did: what RabbitMQ has may be an equal one that lives longer */
    bool aside : 1;        /* delivery_set_aside */
    bool copying : 1;      /* the copier has it */
    bool twin : 1;         /* it stands in for a job at a worker (intake_split_off_delivery) */
    bool via_exchange : 1; /* the copier's: its copy goes through the fanout exchange */
    bool misrouted : 1;    /* RabbitMQ has a copy with another routing key than the job's */
    bool failed_here : 1;  /* `failures` is more than RabbitMQ's message says */
    struct message message;
};

/* The zeroed struct delivery in the room before a delivered message. */
struct delivery *delivery_of(struct message *m);

/* A second job with the same message and delivery, which nobody owns; NULL when memory is short. */
struct delivery *delivery_clone(const struct delivery *d);

/* Records the failed attempts so far, before a job is given back. On a quorum queue they travel with
 * the job, so that a job that always fails is parked in the end. */
void delivery_set_failures(struct delivery *d, uint32_t failures);

/* Settles and frees. When the delivery's channel is gone nothing is sent: RabbitMQ delivers the
 * message again, and what was kept over that is settled then. */
void delivery_settle(struct delivery *d, enum delivery_outcome how);

/* It may have to stay until somebody mends something. So that its bytes keep no other message away, they
 * no longer count among those held, until window_bytes are set aside. */
void delivery_set_aside(struct delivery *d);

/* The delivery's channel is gone, so that settling it can do nothing: a message not yet handed over
 * is dropped. Not for deliveries that are kept over such a loss. */
bool delivery_is_stale(const struct delivery *d);

/* Its own `expiration` (milliseconds from its arrival here, as RabbitMQ counts it in a queue) has
 * passed. */
bool delivery_is_expired(const struct delivery *d, mono_t now);

/* Settles one whose expiration has passed: discards it. One that came again, or is to, is given
 * back: RabbitMQ knows when its own one expires. */
void delivery_expire(struct delivery *d);

/* That expiration: time to live from now on, 0 or less when it has passed; MONO_NEVER without one.
 */
mono_t delivery_lives_for(const struct delivery *d, mono_t now);

#endif
