/* What the intake's files share. intake.c takes and settles deliveries, flow_control.c sets the prefetch,
 * redelivery.c keeps deliveries that outlive their tags, and delivery_count.c protects their delivery count. */
#ifndef HARBINGER_DAEMON_INTAKE_INTAKE_INTERNAL_H
#define HARBINGER_DAEMON_INTAKE_INTAKE_INTERNAL_H

#include "daemon/intake/intake.h"
#include "daemon/intake/redelivery_index.h"

#include <event2/event.h>

struct intake_channel {
    struct intake *intake;
    struct consumer *consumer;
    bool lost;            /* not up since */
    mono_t up_at;         /* after a loss */
    mono_t subscribed_at; /* after a loss or a pause */
};

struct intake {
    struct intake_options options;
    struct intake_channel *channels; /* options.channels of them */
    struct list waiting; /* struct delivery: not yet taken by the backend, oldest first */
    struct intake_stats stats;
    struct intake_queue queue;
    struct subscriber room; /* of the backend */
    bool draining;
    struct event *rest;       /* draining: waits until the channels can close */
    uint64_t received_before; /* stats.received at the latest look */

    /* flow_control.c */
    uint32_t limit;      /* the owner's; stats.prefetch grows towards it */
    uint32_t recovering; /* after a loss: the prefetch that brings back all that is awaited */
    uint32_t n_arrived;  /* deliveries since the prefetch changed */
    uint64_t typical_bytes;
    mono_t saturated_at; /* the latest time that the prefetch was full; 0: never */
    bool exact;          /* intake_limit_exactly */
    bool frozen, paused_for_bytes;

    /* redelivery.c */
    struct redelivery_index redeliveries;
    struct event *timer;    /* with a backend that keeps its messages */
    mono_t renew_after;     /* 0: never */
    bool counts_deliveries; /* a redelivery has shown that it is a quorum queue */

    /* delivery_count.c */
    struct copier *copier;   /* NULL: no copies */
    mono_t worn_at;          /* the latest time that a job was handed to the copier */
    mono_t copy_from;        /* copies that can wait are deferred until then */
    bool saw_first_delivery; /* since the latest look */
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

/* The most that the first channel may hold when it is the only one. AMQP's prefetch has 16 bits. */
static inline uint16_t intake_widest_channel(const struct intake_options *o)
{
    return intake_whole_window(o) < UINT16_MAX ? (uint16_t)intake_whole_window(o) : UINT16_MAX;
}

static inline bool intake_sleeps(const struct intake *i)
{
    return i->limit == 0;
}

/* An auto-delete queue would be deleted, with its jobs, if the sleeping intake cancelled its last
 * subscription. */
static inline bool intake_keeps_queue_alive(const struct intake *i)
{
    return i->queue.auto_delete && i->stats.prefetch > 0 && intake_channels_up(i) > 0;
}

/* intake.c */

/* Offers waiting deliveries to the backend until it is full. */
void intake_pump(struct intake *i);
/* Sends one settlement. */
void intake_settle_id(struct intake_channel *c, struct delivery_id id, enum delivery_outcome how);
/* As delivery_settle, but DELIVERY_REQUEUE is always a nack. */
void intake_settle(struct delivery *d, enum delivery_outcome how);
/* Out of every list, counted out, freed. */
void intake_forget(struct delivery *d);
/* Puts a job that nobody owns at the end of those that wait for the backend. */
void intake_enqueue(struct delivery *d);
/* Takes a job that nobody has started from the backend, or from those that wait for it. */
bool intake_take_back(struct delivery *d);
void intake_give_back_waiting(struct intake *i);
void intake_tell_if_idle(struct intake *i);

/* flow_control.c */

void intake_flow_init(struct intake *i);
bool intake_starts_gradually(const struct intake *i);
/* Sets the prefetch that growth begins with. */
void intake_flow_start_over(struct intake *i);
/* Whether a new delivery of this size is taken. It may pause the intake. */
bool intake_flow_admit(struct intake_channel *c, size_t bytes, bool must_take);
/* These tell of events that may change the prefetch. */
void intake_flow_arrived(struct intake *i);
void intake_flow_copied(struct intake *i);
void intake_flow_freed(struct intake *i);
void intake_flow_lost(struct intake *i);
void intake_flow_look(struct intake *i, bool silent);
void intake_flow_stop(struct intake *i);
/* Call before a delivery is settled, for intake_expects_more. */
void intake_flow_note_use(struct intake *i);
/* Ends a pause although bytes are held. */
void intake_unpause(struct intake *i);
/* A channel's part of the prefetch. */
uint16_t intake_share(const struct intake *i, const struct intake_channel *c);

/* delivery_count.c */

/* 0 or ERR_NOMEM. */
int intake_delivery_count_init(struct intake *i) MUST_CHECK;
/* Takes a delivered message and returns the job, restored if it was a copy. It has no channel yet. */
struct delivery *intake_unwrap(struct intake *i, struct message *m, bool redelivered);
bool intake_needs_copy(const struct intake *i, const struct delivery *d);
/* Whether a requeue is too dangerous for this delivery, although its bytes do not fit. */
bool intake_must_take(const struct intake *i, const struct delivery *d);
bool intake_can_copy(const struct intake *i);
/* Replaces a job that nobody owns by a copy. */
void intake_copy(struct delivery *d);
/* The same for a job that the backend may own, if it needs a copy and one can be made. */
void intake_copy_if_worn(struct delivery *d);
/* For a job that is to go back to the queue. True: it is copied or kept instead of being requeued. */
bool intake_spare_return(struct delivery *d);
void intake_delivery_count_look(struct intake *i, bool silent);

/* redelivery.c */

/* 0 or ERR_NOMEM. */
int intake_keep_init(struct intake *i, struct link *l) MUST_CHECK;
void intake_keep_fini(struct intake *i);

/* A channel is gone: what it delivered is awaited again. */
void intake_keep_all(struct intake_channel *c);
/* Settled while it is awaited. */
void intake_keep_settlement(struct delivery *d, enum delivery_outcome how);
/* Whether it is awaited, and nobody may start it until it is here again. */
bool intake_is_suspended(const struct delivery *d);
/* True: the delivery is one that was awaited, and `arrival` is freed. */
bool intake_recognise(struct delivery *arrival);
/* For a job at a worker that must be copied: returns a twin that owns its delivery, or NULL when memory
 * is short. The job itself then awaits the twin's copy. */
struct delivery *intake_split_off_delivery(struct delivery *d);
/* The twin could not be copied: its job gets the delivery back, and the twin is freed. False when that
 * job was given up meanwhile. */
bool intake_rejoin(struct delivery *twin);
/* Gives up awaited jobs that nobody has started until a delivery of this size fits. RabbitMQ has them. */
void intake_keep_free_bytes(struct intake *i, size_t bytes);

#endif
