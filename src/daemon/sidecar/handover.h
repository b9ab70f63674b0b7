/*
 * Keeps `backend: rabbitmq` from taking jobs away from workers that still consume only the intake.
 *
 *   counting   The consumers of the intake have not been counted yet. Nothing is taken.
 *   waiting    The intake has other consumers, and the work queue shows no worker. Nothing is taken.
 *   alone      The intake has no other consumer, so a few jobs are taken, which a polling worker or an autoscaler can find.
 *   done       A worker of the work queue has been seen. Jobs are taken for as long as that queue exists, and other
 *              consumers of the intake count as the workers' fallback.
 *
 * AMQP gives only the number of consumers, so another replica looks like a worker that has not moved.
 * Waiting for it does no harm: it forwards the jobs, and when it stops, its consumers are gone. Two
 * replicas that start together both step back, and a random delay lets one of them return first.
 *
 * Pure.
 */
#ifndef HARBINGER_DAEMON_BACKEND_HANDOVER_H
#define HARBINGER_DAEMON_BACKEND_HANDOVER_H

#include "base/rng.h"

#include <stdbool.h>

enum handover_state { HANDOVER_COUNTING, HANDOVER_WAITING, HANDOVER_ALONE, HANDOVER_DONE };

/* Seed `rng`, and zero the rest. */
struct handover {
    enum handover_state state;
    struct rng rng;
    unsigned n_shared; /* consecutive counts that showed other consumers */
    unsigned delay; /* counts without other consumers that must pass before jobs are taken again */
};

/* Reports a count of the intake's consumers. */
void handover_counted(struct handover *h, bool has_others);
void handover_worker_seen(struct handover *h);
/* The intake is a new queue, so earlier counts say nothing about it. */
void handover_recount(struct handover *h);

static inline bool handover_takes(const struct handover *h)
{
    return h->state == HANDOVER_ALONE || h->state == HANDOVER_DONE;
}

#endif
