/* What the files of a queue share. */
#ifndef HARBINGER_DAEMON_QUEUE_INTERNAL_H
#define HARBINGER_DAEMON_QUEUE_INTERNAL_H

#include "daemon/queue.h"

static inline const char *name_of(const struct queue *q)
{
    return q->options.conf->intake.queue;
}

static inline const struct queue_facts *facts_of(const struct queue *q)
{
    return q->topology.intake_facts;
}

/* queue_steering.c */

/* Applies the latest facts to the intake, and moves the workers if the queue's standing has changed. */
void queue_steer(struct queue *q);
/* Only updates how much the intake takes. `ctx` is the queue. */
void queue_size_intake(void *ctx);

/* queue_state.c */

/* Whether workers that name work.queue at the proxy have been turned away, and that queue is still not there. */
bool queue_lacks_stand_in(const struct queue *q);

#endif
