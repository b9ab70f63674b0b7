/*
 * Decides when a backlog is better *left* in the intake, although the workers could get it from the work queue. That is no fault.
 *
 * The obstacle is `old_backlog`: jobs with a deadline have waited in the intake while no replica consumed it. AMQP does not tell their
 * age, and forwarding would start their time again. The sidecar resumes when the workers have emptied the intake.
 *
 * An old backlog is forwarded all the same in these cases:
 *
 *   - It has waited for less than a hundredth of its life, or it will be done within a quarter of that.
 *   - Jobs with a deadline wait in the work queue. Workers take from both queues in turn, so the backlog would overtake those jobs, and
 *     a late job is better than a lost one.
 *
 * A job's own expiration shows only when the sidecar has taken the job. The jobs that it has by then are requeued. The other
 * replicas then take none, because a quorum queue would put a job that they requeue behind all of those. A replica that starts at that
 * moment can find the intake empty, so it knows nothing about the age of the redelivered jobs that it gets first.
 */
#include "base/num.h"
#include "core/forward/forward_internal.h"

#include <math.h>

/* A count that was under way at a requeue may have missed those jobs. */
#define REQUEUED_WITHIN (1 * MONO_S)

/* A count that crosses the sidecar's own subscription hides a worker of the intake until the next one. */
#define RECOUNTED_WITHIN (1500 * MONO_MS)

enum { NEGLIGIBLE_PART = 100 };

/* ---- a backlog that has waited ---- */

/* Replicas that start together subscribe before they have met an old job, so a new one does not rely on the others. */
static bool is_attended(const struct forward *state, const struct forward_facts *f)
{
    return f->intake.is_subscribed || (f->replicas.consumers > 0 && state->leaving.clear_at != 0) ||
           state->pass.phase != FORWARD_NO_PASS || f->replicas.phase != FORWARD_NO_PASS;
}

/* A busy quorum queue answers with zeros, also for its consumers. */
static bool is_found_empty(const struct forward_leaving *l, const struct forward_facts *f,
                           mono_t now)
{
    return f->has_new_count && f->intake.ready == 0 && !f->intake.has_waiting &&
           (f->intake.is_classic || f->intake.consumers > 0) &&
           (l->met_at == 0 || now - l->met_at >= REQUEUED_WITHIN);
}

static void follow_intake(struct forward *state, const struct forward_facts *f, mono_t now)
{
    struct forward_leaving *l = &state->leaving;
    if (f->backlog.has_met_old_job && l->met_at == 0) {
        l->met_at = now;
        l->waited = l->waited > 0 ? l->waited : MONO_NEVER;
    }
    /* The intake has only seemed empty, because another replica had taken the old jobs. */
    if (f->replicas.any_has_met_old_job && now - l->first_clear_at < REQUEUED_WITHIN &&
        f->intake.ready > 0)
        l->waited = MONO_NEVER;
    if (is_found_empty(l, f, now) || (is_attended(state, f) && l->waited == 0)) {
        l->first_clear_at = l->clear_at == 0 ? now : l->first_clear_at;
        l->clear_at = now;
        l->waited = l->met_at = 0;
    } else if (!is_attended(state, f) && f->intake.ready > 0) {
        l->waited = l->clear_at == 0 ? MONO_NEVER : now - l->clear_at;
    }
}

/* The least life with which a job of the intake's backlog may be forwarded. */
static mono_t safe_life(const struct forward_leaving *l, const struct forward_facts *f)
{
    if (l->waited == 0 || l->waited == MONO_NEVER)
        return l->waited;
    double waited_ms = mono_to_ms(l->waited), ms = NEGLIGIBLE_PART * waited_ms;
    double slots = (double)maximum(maximum(f->backlog.slots, f->work.consumers), 1);
    double n_jobs = (double)f->intake.ready + f->work.ready;
    if (f->backlog.longest_ms > 0)
        ms = fmin(ms, DEADLINES_PARTS * (waited_ms + n_jobs * f->backlog.longest_ms / slots));
    return (mono_t)fmin(ms * (double)MONO_MS, (double)(MONO_NEVER / 2));
}

/* ---- the decision ---- */

static void follow_workers(struct forward *state, const struct forward_facts *f, mono_t now)
{
    uint32_t n = state->consumers.intake_workers;
    if (n > 0 && n >= f->work.consumers - f->backlog.is_moving)
        state->leaving.reachable_until = now + RECOUNTED_WITHIN;
}

/* A worker of only the work queue would starve. A replica that has met an old job has ruled that out, and its cancelled consumers may
 * still be announced, which hides as many workers. */
static bool may_leave(const struct forward *state, const struct forward_facts *f, mono_t now)
{
    bool is_told = f->replicas.any_has_met_old_job && state->leaving.met_at == 0;
    return state->consumers.verdict == FORWARD_NO_OBSTACLE &&
           (now < state->leaving.reachable_until || is_told);
}

enum forward_obstacle forward_decide_leaving(struct forward *state, const struct forward_facts *f,
                                             mono_t now, struct forward_decision *d)
{
    struct forward_leaving *l = &state->leaving;
    follow_intake(state, f, now);
    follow_workers(state, f, now);
    if (!may_leave(state, f, now))
        return FORWARD_NO_OBSTACLE;
    bool would_overtake = f->backlog.has_deadlines && f->work.ready > 0;
    mono_t life = would_overtake ? 0 : safe_life(l, f);
    /* A requeue costs a job a delivery. */
    if (!would_overtake && !d->delivery_limit_is_low) {
        d->safe_life = life;
        d->safe_life_if_redelivered = now - l->first_clear_at < REQUEUED_WITHIN ? MONO_NEVER : life;
    }
    bool is_known_old = (f->backlog.has_ttl && f->backlog.ttl < life) ||
                        (f->replicas.any_has_met_old_job && life > 0);
    return l->met_at != 0 || (is_known_old && !f->intake.is_subscribed) ? FORWARD_OLD_BACKLOG
                                                                        : FORWARD_NO_OBSTACLE;
}
