/*
 * Judges whether the intake's delivery limit leaves jobs enough deliveries to wait in the sidecar. Each replica can cost such a
 * job one, for example in a rollout. The times are the proxy's (core/hold/obstacle.c), which needs one more delivery
 * because it holds a backlog.
 *
 * The sidecar has only the jobs that it is forwarding, so a fault costs only those a delivery. A forwarded job is a new
 * message, whose count starts at 0 and falls under the work queue's limit.
 *
 * A new process cannot tell that a job has been returned without taking it, so each crash of a loop can strike the same job. It
 * takes such jobs first and one at a time, so the crash must come within the round trip in which the job is forwarded.
 *
 * The limit must be at least 10, and above the number of replicas. Otherwise the sidecar stops forwarding, with the obstacle
 * `delivery_limit`. It goes on if some workers consume only the work queue, because those workers would get no jobs otherwise.
 *
 * A limit is *low* if even a rollout could use it up: it is below 3, or not above the number of replicas. The sidecar then logs
 * `intake.limited`, takes at most 16 jobs at a time, and none while the work queue is known to be full. That is not done above
 * such a limit, because it cancels subscriptions, whose jobs a quorum queue strands if the node then fails.
 */
#include "core/forward/forward_internal.h"

#define TOO_MANY_AFTER (7 * MONO_S)  /* a replica that has crashed is still counted for a moment */
#define TOO_MANY_FOR   (60 * MONO_S) /* longer than a replica's restart */

enum { LOW_LIMIT = 2 };

void forward_follow_deliveries(struct forward_deliveries *d, const struct forward_facts *f,
                               mono_t now)
{
    uint32_t limit = f->intake.has_delivery_limit ? f->intake.delivery_limit : UINT32_MAX;
    if (d->started_at == 0)
        d->started_at = now;
    if (limit != d->limit)
        d->too_many_until = 0;
    d->limit = limit;

    if (f->replicas.n + 1 < limit)
        d->enough_at = now;
    else if (now - d->enough_at >= TOO_MANY_AFTER || now - d->started_at < TOO_MANY_AFTER)
        d->too_many_until = now + TOO_MANY_FOR;
    d->delivery_limit_is_low = limit <= LOW_LIMIT || now < d->too_many_until;
    d->is_unsafe = d->delivery_limit_is_low || limit < FORWARD_LEAST_DELIVERY_LIMIT;
}
