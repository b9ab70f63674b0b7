/*
 * What must hold after every event. The checks look at the model, and not at the facts that the state machine was given.
 * Each invariant stands above its check, with its exceptions.
 */
#include "sim/rabbit.h"

#define STARVES_AFTER (10 * MONO_S)

const char *invariant_name(enum invariant i)
{
#define INVARIANT_NAME(name, word) [name] = (word),
    static const char *const names[] = {INVARIANT_MAP(INVARIANT_NAME)};
#undef INVARIANT_NAME
    return names[i];
}

static bool is_recent(const struct world *w, mono_t at, mono_t span)
{
    return at != 0 && w->now - at <= span;
}

/* Returns for how long `holds` has been true without a fault beginning or ending. */
static mono_t lasts(const struct world *w, mono_t *since, bool holds)
{
    if (!holds || *since == 0)
        *since = holds ? w->now : 0;
    return holds ? w->now - mono_max(*since, w->disturbed_at) : 0;
}

static bool is_awake(const struct world *w, const struct replica *r)
{
    return r->is_running && r->has_queue && r->frozen_until <= w->now;
}

static bool is_unheard(const struct replica *r)
{
    return r->on[FAULT_CUT] || r->on[FAULT_PARTITION];
}

static bool is_cut_off(const struct world *w, const struct replica *r)
{
    return !is_awake(w, r) || !r->intake.connection.is_open || is_unheard(r);
}

/* kept: every confirmed job is in RabbitMQ until a worker has settled it. */
void check_ack(struct world *w, const struct job *j)
{
    if (j->n_messages == 0 && !j->is_settled)
        world_fail(w, INVARIANT_KEPT, "job %d is lost", NUMBER(w, jobs, j));
}

/*
 * empty: a passing queue has no waiting job in Harbinger or in a spill queue, and an obstacle leads to passing.
 *
 * - A job that arrives in the state PASSING may wait until the next step.
 * - Within its limit, the intake takes jobs for bound workers, and around a pinned job. It also takes one if it must stay
 *   subscribed to an auto-delete queue without consumers, or tries whether it is still refused.
 * - Held jobs may be drained first. Pinned jobs stay, and so do copies during an alarm. Nothing can go back over a link
 *   that is cut, or from a node that cannot reach the queue.
 * - Spilled jobs stay while copies are impossible or a replica is frozen, and until workers have had time to connect.
 */
static uint32_t allowance(struct world *w, const struct replica *r)
{
    if (is_recent(w, r->bound_at, 7 * MONO_S) || is_recent(w, r->pinned_at, 12 * MONO_S))
        return r->decision.limit;
    return w->rabbit.auto_delete || r->intake.is_refused;
}

static void check_held(struct world *w, struct replica *r)
{
    bool has_too_many = is_awake(w, r) && !is_unheard(r) && !w->on[FAULT_UNREACHABLE] &&
                        r->intake.n[HELD_WAITING] > 0 &&
                        r->intake.n[HELD_WAITING] > allowance(w, r) &&
                        !is_recent(w, r->pinned_at, 2 * MONO_S);
    if (lasts(w, &r->overfull_since, has_too_many && r->decision.state == HOLD_PASSING) >
        2 * MONO_S)
        world_fail(w, INVARIANT_EMPTY, "replica %d passes with %u waiting jobs",
                   NUMBER(w, replicas, r), r->intake.n[HELD_WAITING]);
    if (r->decision.is_exact && r->decision.limit > 0 &&
        r->intake.n[HELD_WAITING] <= allowance(w, r))
        r->allowed_at = w->now;
    bool has_deadline = r->on[FAULT_DRAIN] || r->on[FAULT_RULE] ||
                        (r->on[FAULT_SHADOW] && !w->options.always && !r->is_old);
    bool must_be_empty =
        r->on[FAULT_BYPASS] || r->on[FAULT_REMOVED] || (has_deadline && w->now > r->drains_until);
    if (lasts(w, &r->obstructed_since, has_too_many && must_be_empty) > 5 * MONO_S)
        world_fail(w, INVARIANT_EMPTY, "replica %d holds %u jobs despite an obstacle",
                   NUMBER(w, replicas, r), r->intake.n[HELD_WAITING]);
}

static bool cannot_restore(const struct world *w)
{
    return w->on[FAULT_COPIES] || w->on[FAULT_ALARM] || w->on[FAULT_FREEZE] || w->on[FAULT_DOUBT];
}

static bool keeps_from_others(const struct world *w)
{
    bool has_old = false;
    for (unsigned i = 0; i < w->n_replicas; i++)
        has_old = has_old || (w->replicas[i].is_running && w->replicas[i].is_old);
    return has_old || w->options.always || w->options.idle_after == 0 ||
           (w->on[FAULT_ALARM] && w->n_replicas > 1);
}

static void check_spilled(struct world *w)
{
    bool one_passes = false, one_holds = false;
    for (unsigned i = 0; (cannot_restore(w) || keeps_from_others(w)) && i < w->rabbit.n_spilled;
         i++)
        w->rabbit.spilled[i].job->waits_since = w->now; /* see the exceptions of `served` */
    FOR_EACH_REPLICA (r, w) {
        one_passes = one_passes || (!is_cut_off(w, r) && !r->is_stopping);
        one_holds = one_holds || (r->has_queue && r->decision.obstacle == HOLD_NO_OBSTACLE);
    }
    if (lasts(w, &w->spilled_since,
              w->rabbit.n_spilled > 0 && one_passes && !one_holds && !cannot_restore(w)) >
        8 * MONO_S)
        world_fail(w, INVARIANT_EMPTY, "%u jobs stay in the spill queue", w->rabbit.n_spilled);
}

/*
 * served: no worker, foreign or not, has room for 10 s while one and the same job waits anywhere. A fault that begins or ends
 * restarts the 10 s.
 *
 * - A frozen or stopping daemon serves nobody, and a frozen one keeps its jobs. So does one that the queue cannot hear.
 * - A bound worker gets nothing while its daemon cannot or must not consume. If the daemon hands out no job, those that
 *   it has taken for bound workers, or beside a pinned job, stay there.
 * - An exclusive consumer cannot be passed while the queue does not hear the intake's cancel.
 * - A stall needs jobs that wait for 5 s on end. While other replicas take them, it may be seen 10 s later.
 * - While a replica drains its jobs, they are only for its own workers. A pinned job is only for them too, and so is a
 *   backlog that RabbitMQ could drop because worn jobs cannot be copied.
 * - A replica whose workers have left keeps its jobs for idle_after.
 * - A worker that polls is invisible to the other replicas if it is foreign, or if its daemon cannot reach them. Otherwise it
 *   has three polls more.
 * - On a classic queue of unknown type, a cancelled subscription with jobs is counted in vain and can hide a foreign worker.
 * - A daemon with many queues asks about an idle one only every 15 s, so it sees that much later that jobs are ready.
 * - `intake.hold: always`, an idle_after of 0 and version 0.2.0 keep jobs from the workers of others. Beside version 0.2.0,
 *   and during an alarm, the other replicas do that too, because they cannot count.
 * - Spilled jobs wait for as long as `empty` allows it.
 * - The few jobs that `empty` allows during an obstacle wait for the workers that they were taken for.
 */
static bool overcounts(const struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    return !q->is_quorum && q->hides_arguments && q->n_live > rabbit_n_active(q);
}

static bool can_be_served(const struct world *w, const struct worker *k)
{
    const struct replica *r = k->replica;
    bool is_invisible = k->kind == WORKER_POLLER && (r == NULL || is_cut_off(w, r));
    if (!k->is_connected || k->n_jobs >= k->prefetch || is_invisible)
        return false;
    if (r == NULL || (!r->has_queue && overcounts(w)))
        return !overcounts(w);
    if (r->is_stopping || r->frozen_until > w->now || (k->is_exclusive && is_unheard(r)) ||
        (r->on[FAULT_STALL] && w->n_replicas > 1 && keeps_from_others(w)))
        return false;
    bool is_local = k->kind == WORKER_BOUND || is_recent(w, r->pinned_at, 12 * MONO_S);
    return !is_local || !(is_cut_off(w, r) || r->on[FAULT_PERMISSION] || r->on[FAULT_STALL] ||
                          r->on[FAULT_WEDGE] || r->on[FAULT_DRAIN] || r->on[FAULT_REMOVED]);
}

static bool has_waited(const struct world *w, const struct job *j)
{
    return !j->is_settled && w->now - j->waits_since > STARVES_AFTER;
}

static const struct job *overdue_in(const struct world *w, const struct message *list, unsigned n,
                                    mono_t grace)
{
    for (unsigned i = 0; i < n; i++)
        if (has_waited(w, list[i].job) && !is_recent(w, list[i].job->returned_at, 100 * MONO_MS) &&
            w->now - mono_max(list[i].job->waits_since, w->disturbed_at) > STARVES_AFTER + grace)
            return list[i].job;
    return NULL;
}

static const struct job *overdue_at(struct world *w, const struct replica *r,
                                    const struct worker *k)
{
    mono_t until_stall_is_seen = r->on[FAULT_WEDGE] ? 5 * MONO_S : 0;
    if (!is_awake(w, r) || is_unheard(r) ||
        is_recent(w, r->allowed_at, 4 * MONO_S + until_stall_is_seen))
        return NULL;
    bool cannot_copy = r->on[FAULT_PIN] && r->on[FAULT_COPIES];
    if (k->replica != r &&
        (keeps_from_others(w) || cannot_copy || w->now < r->drains_until + 5 * MONO_S))
        return NULL;

    for (unsigned at = 0; at < r->intake.n_held; at++) {
        const struct delivery *d = r->intake.held[at];
        if (d->state == HELD_WAITING && d->tag != NULL && !d->is_pinned &&
            has_waited(w, d->message.job))
            return d->message.job;
    }
    return NULL;
}

static void check_served(struct world *w, struct worker *k)
{
    const struct rabbit *q = &w->rabbit;
    mono_t grace = k->kind == WORKER_POLLER ? 3 * k->polls_every : 0;
    if (k->replica != NULL && k->replica->on[FAULT_STALL] && w->n_replicas > 1)
        grace += 10 * MONO_S;
    if (!can_be_served(w, k))
        k->room_since = w->now;
    if (w->now - mono_max(k->room_since, w->disturbed_at) <= STARVES_AFTER + grace ||
        w->on[FAULT_UNREACHABLE])
        return;
    const struct job *j = overdue_in(
        w, q->ready, q->n_ready, k->replica != NULL && w->options.asks_rarely ? 15 * MONO_S : 0);
    bool one_can_restore = false;
    FOR_EACH_REPLICA (r, w) {
        if (r->on[FAULT_WEDGE] &&
            (is_recent(w, r->bound_at, 7 * MONO_S) || is_recent(w, r->pinned_at, 12 * MONO_S)))
            return;
        j = j != NULL ? j : overdue_at(w, r, k);
        one_can_restore =
            one_can_restore || (!is_cut_off(w, r) && !r->is_stopping && !cannot_restore(w));
    }
    if (j == NULL && one_can_restore)
        j = overdue_in(w, q->spilled, q->n_spilled, 0);
    if (j != NULL)
        world_fail(w, INVARIANT_SERVED, "worker %d has had room for 10 s while job %d waits",
                   NUMBER(w, workers, k), NUMBER(w, jobs, j));
}

/*
 * unmarked: without a crash, a lost link, a refused copy or a crossed cancel, no job that no worker has had is marked.
 *
 * - During an alarm a copy would not be confirmed.
 * - A copy could break a rule, so none is made while the queue has one, is not checked, or may be gone.
 * - A link that is cut or cannot reach the queue counts as lost when the daemon stops.
 */
void check_nack(struct world *w, const struct replica *r, const struct delivery *d)
{
    bool cannot_copy = r->intake.is_blocked || r->on[FAULT_RULE] || r->on[FAULT_DOUBT] ||
                       !r->is_checked || is_recent(w, w->disturbed_at, MONO_S);
    if (!d->was_started && !d->tag->message.is_marked && !cannot_copy)
        world_fail(w, INVARIANT_UNMARKED, "replica %d marks job %d", NUMBER(w, replicas, r),
                   NUMBER(w, jobs, d->message.job));
}

void check_exit(struct world *w, const struct replica *r)
{
    for (unsigned at = 0; at < r->intake.n_held; at++)
        if (r->intake.held[at]->state == HELD_WAITING && r->intake.held[at]->tag != NULL &&
            !is_recent(w, r->frozen_until, 2 * MONO_S) && !is_unheard(r) &&
            !w->on[FAULT_UNREACHABLE])
            check_nack(w, r, r->intake.held[at]);
}

/*
 * once: a fault repeats only jobs that were running or whose ack was under way. Each of these earns the job an excuse.
 *
 * - So does a start before the daemon has noticed that its link is lost, or after that if the latest answer had shown no
 *   other consumer. Version 0.2.0 does not know the consumers of other replicas.
 * - While the queue does not hear the intake, starts and copies earn one only for a question's pause and patience after the
 *   first of them. That does not bind a daemon whose jobs nobody else can get, or one that does not ask because the queue may be gone.
 * - A daemon misses a partition if it cannot ask, or has no subscription whose absence it could notice.
 * - The loss of the link between a copy and the ack of its original earns one too.
 */
bool check_is_reckless(struct world *w, struct replica *r)
{
    if (!is_unheard(r))
        return false;
    bool has_rivals =
        may_be_quorum(&w->rabbit) || r->decision.is_shared || r->hold.workers_since != 0;
    if (r->unheard_start_at == 0 || !has_rivals || r->on[FAULT_DOUBT] || r->misses_partition)
        r->unheard_start_at = w->now;
    return w->now - mono_max(r->unheard_start_at, r->frozen_until) > 1300 * MONO_MS;
}

static void note_partition(const struct world *w, struct replica *r)
{
    bool can_notice = is_awake(w, r) && !r->on[FAULT_CUT] && !r->on[FAULT_DOUBT] &&
                      (r->hold.contact.has_zeros || intake_facts(w, r).least_subscribed > 0);
    r->misses_partition = r->misses_partition || !can_notice;
}

void check_start(struct world *w, struct job *j)
{
    if (++j->n_starts > 1 + j->n_excuses)
        world_fail(w, INVARIANT_ONCE, "job %d runs again", NUMBER(w, jobs, j));
}

/*
 * lifetime: no switch deletes a queue that has a consumer at a proxy, and questions keep no abandoned queue from expiring.
 *
 * - The consumer has just come, or its daemon stops or has just been out of touch with RabbitMQ.
 * - A subscription stays while the queue does not hear its cancel.
 * - An expiry that is hidden cannot be respected, and an idle_after of 0 asks for a subscription without workers.
 */
void check_deletion(struct world *w, bool has_expired)
{
    FOR_EACH_WORKER (k, w) {
        const struct replica *r = k->replica;
        if (r == NULL || !k->is_connected || k->kind != WORKER_CONSUMER ||
            is_recent(w, k->connected_at, 200 * MONO_MS))
            continue;
        if (!r->is_stopping && !is_cut_off(w, r) && !is_recent(w, r->troubled_at, 2 * MONO_S))
            world_fail(w, INVARIANT_LIFETIME, "the queue %s although worker %d consumes it",
                       has_expired ? "expires" : "is auto-deleted", NUMBER(w, workers, k));
    }
}

static void check_expiry(struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    FOR_EACH_WORKER (k, w)
        if (k->is_connected)
            w->worked_at = w->now;
    FOR_EACH_REPLICA (r, w)
        if (is_unheard(r))
            w->worked_at = w->now;
    if (q->expires > 0 && !q->hides_arguments && !q->auto_delete && w->options.idle_after > 0 &&
        !w->on[FAULT_FREEZE] &&
        w->now - mono_max(w->worked_at, w->disturbed_at) > q->expires + 12 * MONO_S)
        world_fail(w, INVARIANT_LIFETIME, "the queue does not expire");
}

/*
 * recognised: no replica takes its own workers or another replica for foreign, and none sees a stall without a cause.
 *
 * - The other replica is of version 0.2.0 or has given the queue up, or one of the two has just been out of touch.
 * - A job that waits at another replica for 5 s while a worker here has room is a cause. So is the last message of one
 *   that has ended, is cut off, or is parted from the queue.
 * - An answer that a freeze or a cut link has delayed tells of the consumers that were there before.
 */
bool is_stranger(const struct world *w, const struct subscription *s, const struct replica *asker)
{
    const struct replica *r = s->connection->replica;
    if (r == asker)
        return false;
    return r == NULL || r->is_old || is_cut_off(w, r) || w->on[FAULT_ALARM] ||
           is_recent(w, r->troubled_at, 1500 * MONO_MS) ||
           is_recent(w, asker->troubled_at, 1500 * MONO_MS);
}

void check_step(struct world *w, struct replica *r, const struct hold *before)
{
    if (r->on[FAULT_STALL] || w->on[FAULT_WEDGE] || r->on[FAULT_PERMISSION] ||
        w->on[FAULT_UNREACHABLE] || w->on[FAULT_ALARM] || w->on[FAULT_COPIES] ||
        w->on[FAULT_FREEZE] || is_cut_off(w, r))
        r->hindered_at = w->now;
    FOR_EACH_REPLICA (other, w)
        if (other != r &&
            (other->is_running ? other->intake.n[HELD_WAITING] > 0 || is_cut_off(w, other)
                               : is_recent(w, other->troubled_at, MONO_S)))
            r->hindered_at = w->now;
    if (before->setback != HOLD_STALL && r->hold.setback == HOLD_STALL &&
        !is_recent(w, r->hindered_at, 6 * MONO_S))
        world_fail(w, INVARIANT_RECOGNISED, "replica %d sees a stall", NUMBER(w, replicas, r));
    if (before->count.foreign == 0 && r->hold.count.foreign > 0 && !r->is_old &&
        !is_recent(w, r->stranger_at, 2 * MONO_S) &&
        !is_recent(w, mono_max(r->frozen_until, r->cut_until), MONO_S))
        world_fail(w, INVARIANT_RECOGNISED, "replica %d sees a foreign consumer",
                   NUMBER(w, replicas, r));
}

/*
 * calm: no job is given back 20 times during obstacles, which is a quorum queue's default delivery limit.
 *
 * - Replicas that share a quorum queue cannot lower their prefetch, so they give jobs back until those reach another one.
 */
void check_return(struct world *w, const struct replica *r, struct job *j)
{
    j->returned_at = w->now;
    if (w->now < r->drains_until + 5 * MONO_S || is_recent(w, r->allowed_at, 4 * MONO_S) ||
        r->decision.obstacle == HOLD_IDLE || (keeps_from_others(w) && w->n_replicas > 1))
        j->waits_since = w->now; /* see the exceptions of `served` */
    if (r->decision.state != HOLD_HOLDING && ++j->n_returns >= 20)
        world_fail(w, INVARIANT_CALM, "job %d goes to and fro", NUMBER(w, jobs, j));
}

/* connected: RabbitMQ refuses no worker because of the intake. workers.c checks that. */

/*
 * unstranded: a node that dies strands no waiting job, unless its subscription was cancelled in the last 4 s.
 *
 * - Jobs stay on cancelled subscriptions while they are drained, pinned or kept for bound workers, and while the daemon is frozen.
 * - They also stay if the obstacle ends before they have gone back, and if a return could drop them because copies are refused.
 * - No job can go back while the queue does not hear the intake.
 */
void check_stranding(struct world *w, const struct delivery *d)
{
    const struct replica *r = d->subscription->connection->replica;
    if (d->tag == d && d->state == HELD_WAITING && !d->was_started &&
        !is_recent(w, d->subscription->cancelled_at, 4 * MONO_S) && !d->is_pinned &&
        !d->subscription->lacked_copies && !w->on[FAULT_UNREACHABLE] && !is_unheard(r) &&
        !(r->on[FAULT_COPIES] && r->pinned_at >= d->subscription->cancelled_at) &&
        !is_recent(w, r->allowed_at, 4 * MONO_S) &&
        d->subscription->cancelled_at > r->hold.joining_since + 50 * MONO_MS &&
        !is_recent(w, r->drains_until, 4 * MONO_S) && !is_recent(w, r->frozen_until, 4 * MONO_S))
        world_fail(w, INVARIANT_UNSTRANDED, "job %d is stranded", NUMBER(w, jobs, d->message.job));
}

/*
 * spared: a crash loop does not use up a delivery limit of 3 for jobs that wait behind those that the workers can start.
 */
void check_crash(struct world *w, const struct replica *r)
{
    enum { DELIVERY_LIMIT = 3 };
    uint32_t slots = 1;
    FOR_EACH_WORKER (k, w)
        slots += k->replica == r ? k->prefetch : 0;
    for (unsigned at = slots; at < r->intake.n_held; at++) {
        struct delivery *d = r->intake.held[at];
        if (d->state == HELD_WAITING && d->tag != NULL &&
            ++d->tag->message.n_spent > DELIVERY_LIMIT)
            world_fail(w, INVARIANT_SPARED, "job %d is dropped", NUMBER(w, jobs, d->message.job));
    }
}

/*
 * recovers: after the last fault every job runs, and each replica that has a worker holds again. Five setbacks make it wait
 * for 80 s.
 *
 * - An exclusive consumer that has been passed stays at RabbitMQ.
 */
static bool has_recovered(struct world *w, const struct replica *r)
{
    if (!r->is_running || r->is_stopping || !r->has_queue)
        return false;
    FOR_EACH_WORKER (k, w)
        if (k->replica == r && (r->decision.state != HOLD_HOLDING || k->form != FORM_LOCAL) &&
            !k->is_exclusive)
            return false;
    return true;
}

static void check_recovery(struct world *w)
{
    bool is_done = w->n_settled == w->n_jobs;
    FOR_EACH_REPLICA (r, w)
        is_done = is_done && has_recovered(w, r);
    if (is_done)
        w->is_over = true;
    else if (w->now > w->calm_at + 120 * MONO_S)
        world_fail(w, INVARIANT_RECOVERS,
                   w->n_settled < w->n_jobs ? "a job never runs" : "holding does not come back");
}

/* The invariants about single events are checked where those happen. */
void check_event(struct world *w)
{
    FOR_EACH_REPLICA (r, w)
        if (r->intake.n[HELD_WAITING] > 0 || r->overfull_since != 0 || r->obstructed_since != 0)
            check_held(w, r);
    FOR_EACH_REPLICA (r, w)
        if (r->on[FAULT_PARTITION])
            note_partition(w, r);
    rabbit_expire(w);

    FOR_EACH_WORKER (k, w)
        check_served(w, k);
    check_spilled(w);
    check_expiry(w);
    if (w->now > w->calm_at)
        check_recovery(w);
}
