/*
 * The intake consumes the intake queue, hands each delivery to a backend, and acks or nacks it when
 * the backend says so.
 *
 * It consumes on several channels. When an ack is not for a channel's oldest delivery, RabbitMQ
 * needs time proportional to the number of unacked deliveries on that channel, so many small
 * windows cost less than one large window. A queue that may count deliveries gets the whole window
 * on one channel instead, and so does one whose order must be kept exactly.
 *
 * At most `window` messages per channel, and `window_bytes` over all channels, are unacked. The
 * prefetch grows as far as the message sizes allow (prefetch.h). If messages turn out larger than
 * expected, the prefetch falls to 1 until half of the bytes are free, and deliveries beyond the
 * bound are requeued. A single message may exceed the bound, and so may jobs that RabbitMQ could
 * drop if they were requeued. Deliveries that may be stuck for long (delivery_set_aside) have a
 * separate budget of the same size.
 *
 * With a backend that keeps its deliveries, these bounds are for waiting jobs. Jobs at workers come on top, and the
 * owner may raise the limit above the window when the backlog is deep.
 *
 * Within these bounds the intake takes only as much as its owner asks for (intake_limit), so that a
 * replica with few workers leaves messages to other replicas. With a limit of 0 the intake sleeps.
 *
 * A quorum queue counts every return against a message's delivery limit. The intake replaces a job
 * by a fresh copy before its own returns can use that limit up (delivery_count.c).
 *
 * A backend that keeps deliveries for long also keeps them when their channel is lost. RabbitMQ
 * redelivers the messages, and the intake matches each one to the delivery that the backend still
 * has (redelivery_index.h), so that no job has to start again. A delivery that does not come back
 * is withdrawn from the backend. At most twice the window awaits redelivery.
 *
 * For such a backend the intake also renews deliveries before RabbitMQ's delivery timeout would
 * close their channel (intake_renew_after). It requeues jobs that no worker has started, oldest
 * first and a few at a time, and receives them again. No worker may start such a job until it is
 * back, because another consumer may get it. If the timeout is known for certain, every other delivery is renewed
 * just before it, even one whose job is running. A closed channel would cost each of them the same, and would
 * also lose the acks that are in flight.
 */
#ifndef HARBINGER_DAEMON_INTAKE_INTAKE_H
#define HARBINGER_DAEMON_INTAKE_INTAKE_H

#include "base/compiler.h"
#include "daemon/backend.h"
#include "daemon/intake/copier.h"
#include "daemon/intake/delivery.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct intake;

enum { INTAKE_TALLIES = 15 };

/* What becomes of a job that is about to be offered to the backend. */
enum intake_turn {
    INTAKE_SUBMIT,
    INTAKE_DIVERTED, /* the callback has taken it */
    INTAKE_WAIT,     /* it and all later jobs wait for intake_pump */
};

struct intake_options {
    const char *queue; /* borrowed */
    const char
        *origin; /* if `queue` is a spill queue, the queue that its jobs belong to; borrowed */
    const char *work_queue; /* borrowed; may be NULL */
    unsigned channels;      /* at least 1 */
    bool spares_channels;   /* it uses only one of them until a backlog has built up */
    uint16_t window;        /* messages per channel */
    uint64_t window_bytes, worker_bytes;
    struct backend *backend;      /* borrowed */
    struct copier_options copies; /* without a link, no job is ever copied */
    /* intake_obstacle or intake_can_publish has changed; may be NULL. */
    void (*on_change)(void *ctx);
    /* A channel's consumer is lost, and its deliveries have been dealt with; may be NULL. */
    void (*on_lost)(void *ctx, const struct loss *why);
    /* Is asked before each job is offered to the backend; may be NULL. */
    enum intake_turn (*divert)(void *ctx, struct delivery *d, const struct job *job, mono_t now);
    void (*on_idle)(void *ctx); /* the intake is draining, and no delivery is unacked any more */
    void *ctx;
};

/* What is known about the queue. All zero: a classic queue that is not auto-delete. */
struct intake_queue {
    bool may_count;     /* it is a quorum queue, or its type is not known */
    bool quorum;        /* it is known to be a quorum queue */
    bool has_limit;     /* its argument x-delivery-limit is known */
    uint64_t limit;     /* the value of x-delivery-limit, if has_limit */
    bool auto_delete;   /* it would be deleted with our last subscription */
    bool single_active; /* only its oldest consumer gets messages */
    bool shared;        /* it has other consumers */
    bool off_limits;    /* it must not be consumed now, for example because it is missing */
    bool in_order;      /* jobs must arrive in exactly the queue's order */
    struct queue_number ttl_ms, max_length, max_length_bytes;
    mono_t consumer_timeout; /* 0 unless it is known for certain */
};

struct intake_stats {
    uint64_t received, redelivered;
    uint64_t acked, discarded, requeued;
    uint64_t stale;       /* settlements that came too late, so that RabbitMQ redelivers */
    uint64_t expired;     /* their own expiration passed before the backend took them */
    uint64_t overflow;    /* requeued because the window's bytes were full */
    uint64_t downs;       /* times a channel's consumer was lost */
    uint64_t renewed;     /* requeued to restart RabbitMQ's delivery timeout */
    uint64_t recognised;  /* redeliveries that matched an awaited delivery */
    uint64_t withdrawn;   /* awaited deliveries that were given up */
    uint64_t republished; /* replaced by a copy; the originals count as acked */
    uint32_t prefetch;    /* the current prefetch, summed over the channels */
    size_t unacked;
    /* Bytes of the unacked messages; those set aside count only in aside_bytes. */
    uint64_t unacked_bytes, aside_bytes;
    /* Of the unacked messages, those at workers and those on their way to a spill queue. */
    size_t in_hand, spilling;
    uint64_t in_hand_bytes, spilling_bytes;
    size_t waiting;             /* unacked, and not yet taken by the backend */
    size_t awaiting_redelivery; /* includes deliveries that were settled in the meantime */
};

/* Returns 0, ERR_INVALID or ERR_NOMEM. The link and the backend are borrowed. */
int intake_new(struct link *l, const struct intake_options *o, struct intake **out) MUST_CHECK;
/* Frees the intake and its waiting deliveries. The backend must have settled all of its deliveries
 * first. */
void intake_free(struct intake *i);

/* Call it about once a second. It offers waiting deliveries to the backend, retries copies, and
 * raises the prefetch if that is full of deliveries that make no progress. */
void intake_look(struct intake *i);

/* Offers waiting deliveries to the backend until it is full. */
void intake_pump(struct intake *i);

/* Limits the prefetch to `messages`, rounded up to whole channels. The initial limit is the whole
 * window. Deliveries above a lowered limit stay until they are settled. With a limit of 0 the
 * intake sleeps: it consumes nothing, and requeues late arrivals and the deliveries that the
 * backend has not taken.
 *
 * The call is cheap if nothing changes. If a lost channel has raised the prefetch above the limit,
 * the call lowers it again once no delivery awaits redelivery. */
void intake_limit(struct intake *i, uint32_t messages);
/* Like intake_limit, but the limit is not rounded. */
void intake_limit_unrounded(struct intake *i, uint32_t messages);
/* Like intake_limit, but the limit is not rounded and a lost channel does not raise it. Use it to
 * take only the jobs that workers can start at once. */
void intake_limit_exactly(struct intake *i, uint32_t messages);
uint32_t intake_limit_now(const struct intake *i);
/* RabbitMQ's length limits count only ready messages. So from a queue with such a limit, the intake takes at most
 * that limit plus these many jobs, which are at workers or about to be. */
void intake_set_worker_slots(struct intake *i, uint32_t slots);

/* Lets the limits exceed the configured window, up to `messages`. The prefetch follows only when it is full. */
void intake_allow_depth(struct intake *i, uint32_t messages);
/* Adds so many messages to the limit, for jobs that pass through to a spill queue. */
void intake_allow_transit(struct intake *i, uint32_t messages);
/* Gives a spill queue's intake the limit, the pause and the rules of the queue that its jobs belong to. */
void intake_follow(struct intake *i, const struct intake *origin, bool exists);
/* The most messages that the intake would hold now. */
uint32_t intake_bound(const struct intake *i);
/* Whether waiting jobs nearly fill the window, whether they fill it, and whether they fill half of its bytes. */
bool intake_is_filling(const struct intake *i);
bool intake_is_crowded(const struct intake *i);
bool intake_is_crowded_by_bytes(const struct intake *i);
/* The bytes that count against window_bytes. */
uint64_t intake_counted_bytes(const struct intake *i);
uint32_t intake_tally(const struct intake *i, unsigned tally);
/* Asks `divert` again about the jobs that wait in the backend. `moves` selects those worth asking about. */
void intake_divert_again(struct intake *i, bool (*moves)(void *ctx, struct delivery *d,
                                                         const struct job *job, mono_t now));

/* Changes window_bytes. Jobs that the intake holds already stay. */
void intake_set_window_bytes(struct intake *i, uint64_t bytes);

/* Tells the intake, before its limit falls to 0, whether jobs will stay here while it sleeps. On a quorum queue it then
 * keeps one subscription with a prefetch of 1, and so may take one more job. */
void intake_keep_jobs_asleep(struct intake *i, bool keeps);
/* While the intake is frozen, the prefetch does not grow and a lost channel does not resume
 * consuming. Unacked deliveries stay. */
void intake_freeze(struct intake *i, bool frozen);
bool intake_is_frozen(const struct intake *i);

/* Call whenever something is learned about the queue. */
void intake_set_queue(struct intake *i, const struct intake_queue *queue);

/* Returns why jobs that are close to their delivery limit cannot be replaced by copies, and how to
 * fix that, or "" if they can. While there is an obstacle, the owner should take as little as
 * possible. */
const char *intake_obstacle(const struct intake *i);
/* Writes why the intake must not hold a backlog, as the second half of a sentence, or "" if it may. */
void intake_limitation(const struct intake *i, char *out, size_t size);
/* Whether RabbitMQ is known to take publishes on the link for copies. The first call starts the probes
 * that find this out. */
bool intake_can_publish(struct intake *i);
/* Whether the queue is a quorum queue, or of unknown type. */
bool intake_may_count_deliveries(const struct intake *i);
/* Whether the queue's delivery limit is known to be too small for holding a backlog. */
bool intake_has_small_limit(const struct intake *i);
/* The number of jobs whose copies are not confirmed yet. */
size_t intake_n_copying(const struct intake *i);
/* The number of jobs whose copies RabbitMQ neither confirms nor refuses. These jobs can neither run
 * nor be requeued. */
size_t intake_n_stuck_copies(const struct intake *i);

/* Call it when a worker has returned a job to the backend. If the queue may have other consumers,
 * it suspends the waiting jobs whose delivery tags are gone, so that no worker here starts them. */
void intake_suspend_awaited(struct intake *i);

/* Sets the age at which deliveries are renewed. 0, the default, turns renewal off. It applies only
 * to a backend that keeps its deliveries. */
void intake_renew_after(struct intake *i, mono_t age);

/* Acks the deliveries that the backend has not taken yet, and returns their number. */
size_t intake_purge(struct intake *i);

/* Stops consuming and requeues the waiting deliveries. on_idle is called when the backend has
 * settled all of its deliveries. From now on, a job that is due for renewal or whose channel is
 * lost is withdrawn from the backend, and RabbitMQ gives it to another consumer. */
void intake_drain(struct intake *i);
bool intake_is_draining(const struct intake *i);
/* Whether it is drained, so that on_idle has been or would be called. */
bool intake_is_idle(const struct intake *i);

/* Whether every channel that should consume does so, or was paused by the intake itself. */
bool intake_is_up(const struct intake *i);
/* Whether the bound on messages or bytes is reached, so that nothing arrives until a delivery is
 * settled. */
bool intake_is_full(const struct intake *i);
/* Whether deliveries may be about to arrive although none is here: the intake is waking, copying, or has
 * just had a full prefetch. */
bool intake_expects_more(const struct intake *i);
/* How many consumers RabbitMQ counts for this intake; -1 while that is changing. */
int intake_subscriptions(const struct intake *i);
/* The bounds of that number, which hold during a change too. */
struct subscriptions_count intake_subscription_bounds(const struct intake *i);
/* The number of channels that are consuming. */
unsigned intake_channels_up(const struct intake *i);
/* The state for display, such as "consuming", "paused" or "sleeping". If a channel should consume
 * and does not, it is the state of the first such channel. */
const char *intake_state_name(const struct intake *i);
const struct intake_stats *intake_stats(const struct intake *i);

#endif
