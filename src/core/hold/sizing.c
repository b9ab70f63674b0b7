/*
 * Decides how many jobs the intake holds.
 *
 * Only held jobs can be ordered, so more of them give a better order. But each held job is hidden from other
 * consumers, is marked if it goes back, and runs into the consumer timeout. The limit is therefore the smallest of
 * four bounds, each of which averts one harm: the window, what the workers here need, this replica's share of the
 * backlog, and what the workers finish before the timeout.
 *
 * Jobs of a limited kind cannot start, however many workers are free. They come on top of the last two bounds, or
 * they would fill the limit and keep the other kinds in RabbitMQ.
 *
 * The window is intake.channels x intake.window, within intake.window_bytes. Jobs at workers, including Celery tasks that wait for
 * their ETA, count against intake.worker_bytes instead. On a quorum or priority queue, one daemon can hold 65,535 jobs in all. In a
 * deep backlog the window grows from 4,000 to 32,000 jobs if all of this is true:
 *
 *   - The intake is known to be a classic queue, where a requeue is harmless.
 *   - No other replica consumes it. If one appears, the excess is returned.
 *   - None of intake.window, intake.channels and intake.per_worker is set.
 *   - Spilling and shadow mode are off.
 *
 * Where the limit follows the workers' capacity, it is rounded to whole channels, because each change replaces a subscription.
 *
 * Once the durations are known, the last bound is what the workers finish in half of the consumer timeout. With spilling the intake
 * takes the whole window instead. Beside other replicas, it then requeues waiting jobs earlier by the mean duration of a job, so
 * that those that start have time to end. If the mean job takes more than two fifths of the timeout, replicas pass their workers,
 * because a job that had waited could run twice.
 *
 * A replica returns jobs if it holds 1.5 times its share (core/replica/share.h), or if another's workers are idle, and logs
 * intake.gave_back. It keeps the jobs that have failed at its workers, and returns nothing with intake.idle_after: 0. On a quorum
 * queue before RabbitMQ 4.3 it copies these jobs, because a requeued job could come straight back. If it cannot, and another
 * replica's workers are idle and no job is ready, it requeues all of its waiting jobs, which then run in RabbitMQ's order.
 */
#include "base/num.h"
#include "core/hold/hold_internal.h"

#define STILL_AFTER (2 * MONO_S) /* without the start of a job */

#define MAY_MOVE_AGAIN_FOR (60 * MONO_S)

/* A daemon that has run this long is taken not to be in a crash loop. It is too short to cause a stall. */
#define PROBATION (3 * MONO_S)

static uint32_t smaller(uint64_t a, uint32_t b)
{
    return (uint32_t)minimum(a, b);
}

/* A deep window would keep the backlog from other consumers, and giving it back costs a quorum job a delivery. */
static uint32_t window_of(const struct step *s)
{
    struct hold *h = s->h;
    if (s->peers.consumers > 0 || h->count.foreign > 0)
        h->shared_until = s->now + SHARED_FOR;
    bool is_known = h->own_limit > s->o->window || headcount_is_clear(&h->count, h->joining_since);
    bool is_alone = is_known && s->now >= h->shared_until;
    return is_alone && s->f->queue.is_classic && !s->o->is_shadow ? s->o->deep_window
                                                                  : s->o->window;
}

/* Each change replaces a subscription. So the limit rises at once, but falls only when half of it would be enough. A deep
 * window, spilling and workers that connect for each job all need the whole backlog, however few the workers are. */
static uint32_t limit_for_workers(const struct step *s, uint32_t window)
{
    const struct hold_options *o = s->o;
    if (o->idle_after == 0 || o->spills || window > o->window ||
        was_within(s, s->h->turnover.widened_at, CALM_RESETS))
        return window;
    /* Workers that have just gone to another replica may do so again, which would mark all jobs that are held by then. */
    if (was_within(s, s->h->turnover.handed_over_at, MAY_MOVE_AGAIN_FOR))
        window -= window / 2;
    uint32_t before = smaller(s->h->own_limit, window), slots = s->f->workers.slots;
    if (slots == 0 && before > 0)
        return before;
    uint64_t wanted = (uint64_t)(slots > 0 ? slots : 1) * o->per_worker;
    if (wanted <= before && wanted > before / 2)
        return before;
    return smaller((wanted + o->channel_window - 1) / o->channel_window * o->channel_window,
                   window);
}

static struct replica_load load_of(const struct step *s, uint32_t limit)
{
    const struct hold *h = s->h;
    const struct hold_intake *i = &s->f->intake;
    const struct hold_workers *w = &s->f->workers;
    /* A job that awaits redelivery may be at another replica. */
    uint32_t all = i->unacked - smaller((uint64_t)i->returning + i->awaited, i->unacked);
    uint32_t held = all - smaller(i->limited, all);
    /* A worker that polls has no slot between two requests, and counts as a free one. Consumers that are full of jobs from
     * RabbitMQ have none either, and count as a taken one. */
    bool is_taken = w->slots == 0 && w->local + w->passed > 0;
    uint64_t slots = (uint64_t)w->slots + is_taken + was_within(s, h->polled_at, PATIENCE);
    return (struct replica_load){
        .slots = smaller(slots, h->own_limit),
        .held = held + is_taken,
        .waiting = held - smaller(w->in_flight, held),
        .room = all < limit && !i->is_full ? limit - all : 0,
        .capped = h->share.cap > 0,
        .done = h->share.done,
        .busy_s = h->share.busy_s,
    };
}

/* Returns the number of jobs that the other replicas should have instead. With an idle_after of 0, the operator wants the
 * whole window whatever the workers do. */
static uint32_t share_with_replicas(const struct step *s)
{
    struct hold *h = s->h;
    struct share_view view = {
        .own = load_of(s, h->decision.limit),
        .limit = h->own_limit > s->f->intake.waiting ? h->own_limit : s->f->intake.waiting,
        .others = s->f->replicas.loads,
        .n_others = s->o->idle_after > 0 && is_subscribed(s) ? s->f->replicas.n : 0,
    };
    bool stands_still = !was_within(s, h->job_started_at, STILL_AFTER);
    /* The others give jobs only to a replica without a cap. */
    if (stands_still && view.own.held < view.own.slots)
        h->share.cap = 0;
    /* An excess that the workers clear within a second is not moved. But the speed that says so outlasts the fast jobs, and
     * the excess of a long backlog may be just what an idle replica needs. */
    double per_s = view.own.busy_s > 0 ? view.own.slots * view.own.done / view.own.busy_s : 0;
    if (per_s >= 1 && (stands_still || (s->peers.one_is_idle && view.own.waiting > per_s)))
        view.own.done = view.own.busy_s = 0;
    uint32_t excess = share_decide(&h->share, &view, s->now);
    /* The others' figures lack the jobs that are under way. */
    return s->f->intake.returning == 0 ? excess : 0;
}

/* A job of a quorum queue that waits here beyond the consumer timeout loses a delivery, whereas that of a classic
 * queue is renewed. So the limit is about what the slots finish in half of the timeout. The other half is left for
 * jobs that are overtaken. */
static uint32_t finished_in_time(const struct step *s)
{
    const struct hold_workers *w = &s->f->workers;
    if (s->f->queue.is_classic || s->o->spills || s->o->timeout == 0 || w->mean_job == 0)
        return UINT32_MAX;
    return clamped(maximum(w->slots, 1) * (uint64_t)(2 + s->o->timeout / 2 / w->mean_job));
}

/* Spilling needs the whole window, so jobs do wait until the consumer timeout. One that still runs then is requeued, and another
 * replica would run it again. */
static mono_t headroom_of(const struct step *s)
{
    bool is_needed = s->o->spills && s->peers.holding > 0;
    return is_needed ? s->f->workers.mean_job : 0;
}

/* The intake cancels subscriptions when large jobs overfill its bytes. If their node then fails, a quorum queue keeps their
 * jobs from everyone until it elects a leader. Workers soon finish such jobs. Without workers they have to go back. */
static bool could_strand_jobs(const struct step *s)
{
    const struct hold_intake *i = &s->f->intake;
    return !s->f->queue.is_classic && i->counted > i->most_subscribed &&
           !was_within(s, s->h->worked_at, PATIENCE);
}

void sizing_backlog(const struct step *s, struct hold_decision *d)
{
    struct hold *h = s->h;
    const struct hold_intake *i = &s->f->intake;
    d->window = window_of(s);
    /* Other consumers have come, and would idle while a deep backlog is held here. */
    bool was_deep = h->own_limit > d->window && !s->o->spills && i->waiting > d->window;
    h->own_limit = limit_for_workers(s, d->window);
    uint32_t excess = share_with_replicas(s);
    d->give_back = was_deep ? i->waiting - d->window : excess;
    d->limit = h->share.cap > 0 ? smaller((uint64_t)h->share.cap + i->limited, h->own_limit)
                                : h->own_limit;
    d->limit = smaller((uint64_t)finished_in_time(s) + i->limited, d->limit);
    d->headroom = headroom_of(s);
    /* Jobs that one replica has let go could reach the wide prefetch of a third with a single delivery left. */
    bool would_bounce =
        s->peers.n_staying > 1 && s->f->queue.delivery_limit == 0 && i->returned > d->min_prefetch;
    /* While jobs are ready, the idle replica is about to get them. */
    bool one_starves = s->peers.one_is_idle && h->count.ready == 0;
    d->lets_go = excess > 0 && one_starves && !s->f->queue.is_classic && !would_bounce;
    if (could_strand_jobs(s)) {
        d->give_back = i->waiting;
        d->lets_go = true;
    }

    /* Each wide prefetch can cost a job a delivery. If a replica widened again after its fault, the returned jobs could go from
     * one to the other until they are dropped. Jobs that it awaits in vain are at a replica that has not said so yet.
     * Replicas that seem to be too many for the delivery limit take no backlog that they would soon give back. */
    d->stays_at_minimum = s->peers.one_has_returns ||
                          (s->peers.holding > 0 && i->awaited > d->min_prefetch) ||
                          h->too_many_since != 0;

    /* To lower the prefetch is to cancel a subscription. If the node of a cancelled subscription fails, a quorum
     * queue keeps its unacked jobs from everyone until it elects a leader. So there a lower limit only stops the
     * prefetch from growing. See `a_dead_node_strands_the_jobs_of_a_cancelled_consumer` in the suite `peer`
     * (RabbitMQ 4.2). */
    uint32_t reached = h->decision.is_exact ? 0 : smaller(i->prefetch, h->decision.limit);
    if (!s->f->queue.is_classic && d->limit < reached)
        d->limit = smaller(reached, d->window);
    if (is_subscribed(s))
        d->load = load_of(s, d->limit);
}

/* Jobs that cannot start get extra slots, so that they do not keep other jobs out. Without slots the result is 1, because a
 * worker may be between two jobs. */
static uint32_t slots_with(const struct step *s, uint64_t blocked)
{
    const struct hold_workers *w = &s->f->workers;
    uint64_t slots = blocked + w->slots + (w->has_polled && w->has_room);
    return slots == 0 || s->f->queue.single_active ? 1 : smaller(slots, s->o->window);
}

/* Blocked jobs may be the first of many, so their room doubles with every step. But in a crash loop, each
 * process would take all jobs of a paused kind again, and use up their deliveries. */
uint32_t sizing_slots(const struct step *s)
{
    const struct hold_intake *i = &s->f->intake;
    bool has_workers = has_passable_workers(s) || was_within(s, s->h->bound_at, PATIENCE);
    bool may_crash_again = i->has_had_often_returned && was_within(s, s->h->started_at, PROBATION);
    uint64_t blocked = without(i->blocked, may_crash_again ? i->limited : 0);
    return has_workers ? slots_with(s, i->stuck + 2 * blocked) : 0;
}

void sizing_min_prefetch(const struct step *s, struct hold_decision *d)
{
    d->is_exact = true;
    d->limit = slots_with(s, s->f->intake.stuck);
}
