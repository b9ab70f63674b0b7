/*
 * Judges whether the intake's delivery limit leaves jobs enough deliveries to wait in the sidecar. Each replica can cost such a
 * job one, for example in a rollout. The times are the proxy's (core/hold/obstacle.c), which needs one more delivery
 * because it holds a backlog.
 *
 * The sidecar has only the jobs that it is forwarding, so a fault costs only those a delivery. A forwarded job is a new
 * message, whose count starts at 0 and falls under the work queue's limit.
 *
 * A new process cannot tell that a job has been returned without taking it, and that job may be what kills it. Returned jobs come
 * first, so a process keeps a *crash mark* until it is past them (sidecar/crash_mark.h). One that finds the mark steps aside until the
 * workers have emptied the intake. So a crash loop costs a job at most two deliveries for each replica.
 *
 * The limit must be at least 10, and twice the number of replicas. Otherwise the sidecar stops forwarding, with the obstacle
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

/* A busy quorum queue answers with zeros, also for its consumers. */
static bool is_past_returns(const struct forward_facts *f)
{
    const struct forward_intake *i = &f->intake;
    bool is_empty = f->has_new_count && i->ready == 0 && i->consumers > 0;
    return i->is_classic || (!i->has_returned && (is_empty || i->has_taken_new_job));
}

bool forward_needs_crash_mark(const struct forward *state, const struct forward_decision *d)
{
    const struct forward_deliveries *deliveries = &state->deliveries;
    return deliveries->may_crash_again || (!deliveries->is_past_returns && d->limit > 0);
}

static bool are_too_many(struct forward_crowd *crowd, bool fits, mono_t started_at, mono_t now)
{
    if (fits)
        crowd->enough_at = now;
    else if (now - crowd->enough_at >= TOO_MANY_AFTER || now - started_at < TOO_MANY_AFTER)
        crowd->too_many_until = now + TOO_MANY_FOR;
    return now < crowd->too_many_until;
}

void forward_follow_deliveries(struct forward_deliveries *d, const struct forward_facts *f,
                               mono_t now)
{
    uint32_t limit = f->intake.has_delivery_limit ? f->intake.delivery_limit : UINT32_MAX;
    if (d->started_at == 0)
        d->started_at = now;
    if (limit != d->limit)
        d->for_rollout.too_many_until = d->for_crashes.too_many_until = 0;
    d->limit = limit;

    uint32_t n = f->replicas.n + 1;
    bool fears_rollout = are_too_many(&d->for_rollout, n < limit, d->started_at, now);
    bool fears_crashes = are_too_many(&d->for_crashes, n <= limit / 2, d->started_at, now);
    d->delivery_limit_is_low = limit <= LOW_LIMIT || fears_rollout;
    d->is_past_returns = d->is_past_returns || is_past_returns(f);
    d->may_crash_again = f->has_found_crash_mark && !d->is_past_returns;
    d->is_unsafe = fears_crashes || limit < FORWARD_LEAST_DELIVERY_LIMIT || d->may_crash_again;
}
