/*
 * What the intake's files share:
 *
 *   intake.c          the life cycle                     view.c            answers about its state
 *   receive.c         deliveries on their way in         settle.c          deliveries on their way out
 *   flow_control.c    the prefetch                       give_back.c       jobs that go back unmarked
 *   redelivery.c      deliveries that outlive their tags delivery_count.c  their delivery count
 *   spilled.c         spill queues                       returns.c         jobs that workers give back
 */
#ifndef HARBINGER_DAEMON_INTAKE_INTAKE_INTERNAL_H
#define HARBINGER_DAEMON_INTAKE_INTAKE_INTERNAL_H

#include "daemon/intake/spilling.h"
#include "daemon/intake/redelivery_index.h"
#include "daemon/intake/prefetch.h"

#include <event2/event.h>

struct intake_channel {
    struct intake *intake;
    struct consumer *consumer;
    bool lost;            /* the consumer was lost and is not up again yet */
    mono_t up_at;         /* when the consumer last came up after a loss */
    mono_t subscribed_at; /* when it last came up, also after a pause */
};

struct intake {
    struct intake_options options;
    struct intake_channel *channels; /* the configured ones, then the wide ones */
    unsigned n_channels;
    struct list waiting; /* struct delivery: not yet taken by the backend, oldest first */
    struct intake_stats stats;
    struct intake_queue queue;
    struct subscriber room; /* subscribed to the backend's `room` */
    bool draining;
    struct event *rest;       /* while draining, polls until the channels can close safely */
    uint64_t received_before; /* stats.received at the latest intake_look */

    /* flow_control.c */
    struct intake_order order; /* stats.prefetch grows towards its limit */
    uint32_t recovering;  /* after a loss, the prefetch that lets all awaited deliveries return */
    uint32_t n_arrived;   /* deliveries since the prefetch changed */
    uint32_t transit;     /* see intake_allow_transit */
    uint32_t for_workers; /* what jobs at workers add to the limit */
    uint64_t typical_bytes;
    mono_t saturated_at; /* the latest time that the prefetch was full; 0: never */
    bool paused_for_bytes;
    bool expects_refused;  /* a quorum queue may still have jobs that did not fit */
    bool has_only_returns; /* see the view */

    /* redelivery.c */
    struct redelivery_index redeliveries;
    struct event *timer;    /* NULL unless the backend keeps its deliveries */
    bool counts_deliveries; /* a redelivery has shown that it is a quorum queue */

    /* returns.c */
    struct redelivery_index returned;
    uint32_t n_expected; /* of the returned jobs, those that should be back by expected_until */
    mono_t expected_until;
    uint32_t n_assumed; /* deliveries with is_assumed */
    bool is_flooded;    /* counted jobs come from a loss, so nothing is assumed */

    /* spilled.c */
    struct list homebound; /* struct delivery: ended here, and not yet taken by the copier */
    size_t n_homebound;
    bool origin_is_cancelling; /* the intake queue's subscriptions are about to end */
    uint32_t tallies[INTAKE_TALLIES];

    /* delivery_count.c */
    struct copier *copier;   /* NULL if jobs are never copied */
    mono_t worn_at;          /* the latest time that a worn job was handed to the copier */
    mono_t copy_from;        /* copies that can wait are deferred until then */
    bool saw_first_delivery; /* since the latest intake_look */
    bool saw_all_returns;    /* of those that were in the queue at the start or the latest loss */
    bool has_worn;           /* at the latest intake_look */

    /* give_back.c */
    struct link *link;
    struct copier *returner; /* NULL unless jobs are being given back */
};

static inline struct intake *intake_of(const struct delivery *d)
{
    return d->channel->intake;
}

static inline bool intake_keeps(const struct intake *i)
{
    return backend_keeps_deliveries(i->options.backend);
}

static inline uint32_t intake_whole_window(const struct intake_options *o)
{
    return o->channels * (uint32_t)o->window;
}

/* The largest prefetch of the first channel when it is the only one in use. AMQP's prefetch has 16
 * bits. */
static inline uint16_t intake_widest_channel(const struct intake *i)
{
    uint32_t whole = intake_whole_window(&i->options);
    return whole < UINT16_MAX && !intake_keeps(i) ? (uint16_t)whole : UINT16_MAX;
}

static inline struct prefetch_layout intake_all_channels(const struct intake *i)
{
    return (struct prefetch_layout){i->options.channels, i->options.window,
                                    i->n_channels - i->options.channels};
}

static inline bool intake_uses_one_channel(const struct intake *i)
{
    return i->queue.may_count || i->queue.in_order;
}

static inline bool intake_sleeps(const struct intake *i)
{
    return i->order.limit == 0 || i->queue.off_limits;
}

/* view.c */

unsigned intake_channels_up(const struct intake *i);
bool intake_is_idle(const struct intake *i);

/* receive.c */

/* The callbacks of a channel's consumer. */
void intake_on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m);
void intake_on_up(void *ctx);
void intake_on_down(void *ctx, const struct loss *why);
struct job intake_job_of(const struct delivery *d);
/* Takes a delivery out of that list, if it is there. */
void intake_dequeue(struct delivery *d);

/* settle.c */

/* Sends one ack or nack, and counts it. */
void intake_settle_id(struct intake_channel *c, struct delivery_id id, enum delivery_outcome how);
/* As delivery_settle, but DELIVERY_REQUEUE is always a nack. */
void intake_settle(struct delivery *d, enum delivery_outcome how);
/* Removes the delivery from all lists and statistics, and frees it. Nothing is sent to RabbitMQ. */
void intake_forget(struct delivery *d);
/* Appends a delivery that has no owner to the list of those that wait for the backend. */
void intake_enqueue(struct delivery *d);
/* The same, but ahead of the jobs that already wait. */
void intake_enqueue_first(struct delivery *d);
/* Takes a job back from the backend or from the waiting list. Returns false if a worker has started
 * the job, it is being copied or parked, or the backend cannot withdraw jobs. */
bool intake_take_back(struct delivery *d);
void intake_tell_if_idle(struct intake *i);

/* give_back.c */

/* As delivery_give_back. `not_before` is as in copier_put. */
void intake_give_back(struct delivery *d, mono_t not_before);
void intake_give_back_waiting(struct intake *i);
/* Call it once a second. */
void intake_give_back_look(struct intake *i);

/* flow_control.c */

void intake_flow_init(struct intake *i);
/* The most that the prefetch may be now. */
uint32_t intake_ceiling(const struct intake *i);
/* The bytes that count against window_bytes. */
uint64_t intake_counted_bytes(const struct intake *i);
bool intake_expects_more(const struct intake *i);
/* The highest that the limit can be now, with all that comes on top of the window. */
uint32_t intake_largest_limit(const struct intake *i);
bool intake_starts_gradually(const struct intake *i);
/* Brings the prefetch within the limits, after one of them has changed. */
void intake_flow_fit(struct intake *i);
/* Resets the prefetch to its starting value. */
void intake_flow_start_over(struct intake *i);
/* Whether a new delivery of this size is taken. It may pause the intake. */
bool intake_flow_admit(struct intake_channel *c, size_t bytes, bool must_take);
/* These functions report events that may change the prefetch. */
void intake_flow_note_count(struct intake *i, unsigned delivery_count);
void intake_flow_arrived(struct intake *i);
void intake_flow_copied(struct intake *i);
void intake_flow_taken(struct intake *i); /* a worker has taken a job */
void intake_flow_freed(struct intake *i);
void intake_flow_lost(struct intake *i);
void intake_flow_look(struct intake *i, bool silent);
void intake_flow_stop(struct intake *i);
/* Call before a delivery is settled, for intake_expects_more. */
void intake_flow_note_use(struct intake *i);
/* Ends a pause for bytes, even if half of the bytes are not free yet. */
void intake_unpause(struct intake *i);
/* A channel's part of the prefetch. */
uint16_t intake_share(const struct intake *i, const struct intake_channel *c);

/* delivery_count.c */

/* 0 or ERR_NOMEM. */
int intake_delivery_count_init(struct intake *i, const struct link *l) MUST_CHECK;
/* Takes a delivered message and returns its delivery, which has no channel yet. If the message is a
 * copy, the original is restored. */
struct delivery *intake_unwrap(struct intake *i, struct message *m, bool redelivered);
bool intake_needs_copy(const struct intake *i, const struct delivery *d);
/* Whether a requeue is too dangerous for this delivery, although its bytes do not fit. */
bool intake_must_take(const struct intake *i, const struct delivery *d);
bool intake_can_copy(const struct intake *i);
/* The jobs that are being replaced because of their delivery count. */
size_t intake_n_copying(const struct intake *i);
/* Call it when a channel is lost. */
void intake_delivery_count_lost(struct intake *i);
/* Replaces a job that has no owner by a copy. */
void intake_copy(struct delivery *d);
/* Like intake_copy, for a job that the backend may own. It does nothing unless the job needs a copy
 * and one can be made. */
void intake_copy_if_worn(struct delivery *d);
/* Call it before a job is requeued. Returns true if the job was copied or kept instead. */
bool intake_spare_return(struct delivery *d);
void intake_delivery_count_look(struct intake *i, bool silent);

/* The copier is done with a job. */
void intake_copied(struct delivery *d, bool copied);

/* returns.c */

/* 0 or ERR_NOMEM. */
int intake_returns_init(struct intake *i, const struct hash_seed *seed) MUST_CHECK;
void intake_returns_fini(struct intake *i);
void intake_returns_look(struct intake *i, mono_t now);
/* Whether the arrival is a copy whose count is still below its original's. It must be rejected once more. */
bool intake_owes_return(const struct delivery *arrival);
/* Finds out how much of a new arrival's count is the workers'. A job that a worker here has returned gets its place back. */
void intake_attribute(struct delivery *arrival);

/* spilled.c */

void intake_retry_homebound(struct intake *i);
void intake_untally(struct delivery *d);

/* redelivery.c */

/* 0 or ERR_NOMEM. */
int intake_keep_init(struct intake *i, struct link *l) MUST_CHECK;
void intake_keep_fini(struct intake *i);
/* Call it when the age for renewals has changed. */
void intake_keep_rearm(struct intake *i);

/* Call it when a channel is lost. All of its deliveries then await redelivery. */
void intake_keep_all(struct intake_channel *c, const struct loss *why);
/* Frees a delivery that is settled while it awaits redelivery. An ack or discard is recorded, and
 * is applied to the redelivery. */
void intake_keep_settlement(struct delivery *d, enum delivery_outcome how);
/* Returns true if `arrival` matches an awaited delivery. `arrival` is then freed. */
bool intake_recognise(struct delivery *arrival);
/* Drops awaited jobs that no worker has started, until a delivery of this size fits. They are not
 * lost, because RabbitMQ has them. */
void intake_keep_free_bytes(struct intake *i, size_t bytes);

#endif
