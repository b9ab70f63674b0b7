/*
 * The intake: takes deliveries from the intake queue, hands them to a backend, and settles each once
 * the backend says how.
 *
 * It consumes over several channels, since RabbitMQ takes time proportional to what is unacked on a
 * channel for each ack that is not of its oldest delivery: many small windows cost less than a
 * large one. A queue that may count deliveries gets the whole window on one channel instead.
 *
 * It holds at most `window` messages per channel and `window_bytes` over all of them. The prefetch grows
 * as far as the sizes of the messages allow (prefetch.h). When they turn out larger, it falls to 1 until
 * half of the bytes are free, and deliveries beyond the bound are requeued. One message may exceed the
 * bound, and so may jobs that a requeue could drop. What may have to stay for long (delivery_set_aside) has as many bytes for itself.
 *
 * Within that it takes what its owner says is of use (intake_limit), so that a sidecar with few
 * workers leaves messages to others. With a limit of 0 the intake sleeps.
 *
 * A quorum queue counts every return against a message's delivery limit. The intake replaces a job by a
 * fresh copy before its own returns can use that limit up (delivery_count.c).
 *
 * A backend that holds messages for long keeps them when a channel is lost: RabbitMQ delivers them
 * again, and they are recognised (redelivery_index.h), so that nobody has to begin anew. For it, deliveries
 * that nobody has begun with are given back and taken again before RabbitMQ's delivery timeout ends
 * their channel (`renew_after`), the oldest first, a few at a time; nobody may begin with them until
 * they are here again, since another consumer may get them. What does not come back is withdrawn from
 * the backend. At most twice the window is awaited.
 */
#ifndef HARBINGER_DAEMON_INTAKE_INTAKE_H
#define HARBINGER_DAEMON_INTAKE_INTAKE_H

#include "base/compiler.h"
#include "daemon/backend.h"
#include "daemon/intake/copier.h"
#include "daemon/intake/delivery.h"
#include "io/amqp/link.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct intake;

struct intake_options {
    const char *queue; /* borrowed */
    unsigned channels; /* at least 1 */
    uint16_t window;   /* messages, each channel */
    uint64_t window_bytes;
    struct backend *backend;      /* borrowed */
    struct copier_options copies; /* without a link, no job is ever copied */
    void (*on_change)(void *ctx); /* of intake_obstacle or intake_can_publish; may be NULL */
    void (*on_idle)(void *ctx);   /* draining, and nothing is held any more */
    void *ctx;
};

/* What is known about the queue. All zero: a classic queue that is not auto-delete. */
struct intake_queue {
    bool may_count;     /* it is a quorum queue, or its type is not known */
    bool quorum;        /* it is known to be one */
    bool has_limit;     /* its argument x-delivery-limit is known, */
    uint64_t limit;     /* and is this */
    bool auto_delete;   /* it would be deleted with our last subscription */
    bool single_active; /* only its oldest consumer gets messages */
    bool shared;        /* it has other consumers */
};

struct intake_stats {
    uint64_t received, redelivered;
    uint64_t acked, discarded, requeued;
    uint64_t stale;       /* settled too late: delivered again by RabbitMQ */
    uint64_t expired;     /* their own expiration passed before the backend took them */
    uint64_t overflow;    /* requeued because the window's bytes were full */
    uint64_t downs;       /* times a channel's consumer was lost */
    uint64_t renewed;     /* given back so that their time starts anew */
    uint64_t recognised;  /* came again, and were still held here */
    uint64_t withdrawn;   /* did not come again */
    uint64_t republished; /* replaced by a copy; the originals count as acked */
    uint32_t prefetch;    /* now, of all channels together */
    size_t unacked;
    uint64_t unacked_bytes, aside_bytes; /* of these messages; the latter of those set aside */
    size_t waiting;                      /* held and not yet taken by the backend */
    size_t awaiting_redelivery; /* awaited again, those included that are settled already */
};

/* 0, ERR_INVALID or ERR_NOMEM. The link and the backend's context are borrowed. */
int intake_new(struct link *l, const struct intake_options *o, struct intake **out) MUST_CHECK;
/* Frees what waits. What the backend still owns must have been settled or be settled before. */
void intake_free(struct intake *i);

/* Call about once a second. It pumps, retries copies, and raises a prefetch that is full of deliveries
 * that stay. */
void intake_look(struct intake *i);

/* Consumes with a prefetch of at most so many messages, rounded up to whole channels, from now on; the
 * whole window at first. What is held above a lower limit stays until it is settled. 0: it sleeps:
 * nothing is consumed, what comes all the same and what the backend has not taken is given back. Cheap
 * when nothing changes; with nothing unbacked a prefetch that a loss has raised falls again. */
void intake_limit(struct intake *i, uint32_t messages);
/* The same without rounding, and no loss raises it: for taking only what workers can start at once. */
void intake_limit_exactly(struct intake *i, uint32_t messages);
uint32_t intake_limit_now(const struct intake *i);

/* While suspended, the prefetch does not grow and a lost channel does not consume again. What is held
 * stays. */
void intake_freeze(struct intake *i, bool frozen);
bool intake_is_frozen(const struct intake *i);

/* Call whenever something is learned about the queue. */
void intake_set_queue(struct intake *i, const struct intake_queue *queue);

/* Why worn jobs cannot be replaced by copies, with the fix; "" when nothing is in the way. The owner
 * should take as little as possible meanwhile. */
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
/* Jobs whose copies are not confirmed yet. */
size_t intake_n_copying(const struct intake *i);
/* Those of them that RabbitMQ neither confirms nor refuses, so that they can neither run nor leave. */
size_t intake_n_stuck_copies(const struct intake *i);

/* A worker has given a job back to the backend. If its delivery tag is gone and the queue has other
 * consumers, nobody here may start it again. */
void intake_suspend_awaited(struct intake *i);

/* Deliveries older than this are renewed; 0: never, as it is at first. Only for a backend that keeps
 * its messages. */
void intake_renew_after(struct intake *i, mono_t age);

/* Takes no more; what waits goes back to the queue; on_idle follows when all that the backend owns is
 * settled. What is due for renewal, or whose channel is lost, is withdrawn from the backend: RabbitMQ
 * gives it to who consumes. */
void intake_drain(struct intake *i);

/* All channels that should do consume, or are paused by us. */
bool intake_is_up(const struct intake *i);
/* No more comes until something is settled: it holds as many messages as it may, or bytes. */
bool intake_is_full(const struct intake *i);
/* Whether deliveries may be about to arrive although none is here: the intake is waking, copying, or has
 * just had a full prefetch. */
bool intake_expects_more(const struct intake *i);
/* How many consumers RabbitMQ counts for this intake; -1 while that is changing. */
int intake_subscriptions(const struct intake *i);
/* Channels that consume now. */
unsigned intake_channels_up(const struct intake *i);
/* "consuming", "paused", "sleeping", ... for people: of the first channel that does not consume. */
const char *intake_state_name(const struct intake *i);
const struct intake_stats *intake_stats(const struct intake *i);

#endif
