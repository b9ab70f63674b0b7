/* What the sessions of one server share. */
#ifndef HARBINGER_IO_PROXY_CONTEXT_H
#define HARBINGER_IO_PROXY_CONTEXT_H

#include "base/list.h"
#include "base/mono.h"
#include "io/proxy/pacing.h"
#include "io/celery/runtimes.h"
#include "io/proxy/server.h"
#include "io/proxy/service.h"
#include "io/proxy/queue.h"

#include <stdint.h>

enum { PROXY_NAME_BUCKETS = 1024 };

struct proxy_context {
    struct proxy_options options; /* with the defaults filled in */
    struct proxy_host host;
    struct proxy_stats stats;
    mono_t now; /* of this turn: whoever calls a session sets it first */
    uint64_t n_turns;
    struct list
        returning; /* chan.returning: who has returned something, the first to be decided first */
    struct list asking;  /* chan.asking: whose basic.get is not answered yet, the first one first */
    struct list dirty;   /* session.dirty: who has something to be sent, or an end to come to */
    struct list purging; /* chan.purging: the first to be answered first */
    struct list moving;  /* chan.move.node: one of their consumers may have to move */
    uint64_t n_numbers;

    struct list queues; /* proxy_queue.node */
    struct list
        pending; /* proxy_queue.pending: they may have a message for a consumer that is in line */
    struct list yielding; /* proxy_consumer.stalled: another queue is about to serve their worker */
    struct list used;     /* proxy_queue.used: their services have been used in this turn */
    struct list offers;   /* proxy_queue.offer: the host has not heard of them yet */
    struct list names[PROXY_NAME_BUCKETS]; /* proxy_queue.bucket */

    struct runtimes runtimes;
    size_t misrouted_bytes; /* passed.c keeps these for unsettled jobs */

    /* pacing.c */
    struct list watched; /* proxy_consumer.watched: their inferred window is full */
    mono_t tick_at;
    struct pacing_profile profiles[PACING_PROFILES];

    void (*wake)(struct proxy_context *w); /* asks for an end of the turn; may be NULL */
    unsigned n_silent;                     /* services without a notifier */
    bool is_pumping;
    bool shut;
    /* Once it is shut, a client waits this long for its subscriptions to end. */
    mono_t cancels_until;
    bool awaits_passed; /* it is shut, and a queue had passed jobs at the end of the latest turn */
};

void proxy_context_init(struct proxy_context *w, const struct proxy_options *o,
                        const struct proxy_host *host);
/* Call it when all sessions are gone. It ends the services. */
void proxy_context_fini(struct proxy_context *w);

void proxy_context_wake(struct proxy_context *w);
/* Tells the services that they have been used, and the host which queues workers consume. */
void proxy_context_end_turn(struct proxy_context *w);

/* Nothing more is delivered, and the passed consumers of served queues begin to become local ones. */
void proxy_context_shut(struct proxy_context *w);

/* Another number for the service: see proxy_service.pull. */
uint64_t proxy_context_number(struct proxy_context *w);

/* Gives waiting messages to those who are ready, in turn. True when more could be done at once: so
 * many were given that others should have their turn now. */
bool proxy_context_pump(struct proxy_context *w);

/* Answers each basic.get that waits for a service that wakes, as soon as there is a message, or is none.
 * Returns when to call it again, or MONO_NEVER. */
mono_t proxy_context_answer_gets(struct proxy_context *w);

/* Moves the consumers that can move now (move.h). Returns when to call it again, or MONO_NEVER. */
mono_t proxy_context_move(struct proxy_context *w);

/* Answers each purge whose time has come. Returns the time of the next one, or MONO_NEVER. */
mono_t proxy_context_end_purges(struct proxy_context *w);

/* Decides what was returned long enough ago. The time of the next decision; MONO_NEVER. */
mono_t proxy_context_end_returns(struct proxy_context *w);

static_assert((int)PROXY_LESSON_MAX <= (int)RUNTIMES_LESSON_MAX, "each lesson can be remembered");

/* As runtimes_remember. */
static inline uint64_t proxy_context_remember(struct proxy_context *w,
                                              const struct proxy_delivery *d, struct proxy_queue *q)
{
    struct runtimes_delivery task = {d->id, d->expected, d->props, d->lesson};
    return runtimes_remember(&w->runtimes, &task, q);
}

#endif
