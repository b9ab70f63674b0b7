/*
 * What must hold. The checks look at the models, and not at the facts that the product was given. Each invariant stands above
 * its check, with its exceptions. The first five compare the run with that on the plain queue.
 *
 * No seed may break a strict invariant, and no check excuses the following events. AMQP hides them from the proxy, so they are open
 * faults of the product. A long range of seeds can meet one, and then fails with `once` or `empty`, although no job is lost or stranded:
 *
 * - A partition can begin and end between two polls.
 * - A channel can be lost between a copy and its original's ack. If that job always fails, both run until the delivery limit.
 * - On a queue whose type is hidden, a cancelled subscription with paused jobs can stand in for a foreign consumer in the count.
 */
#include "sim/rabbit.h"

#include "base/num.h"

#define FAULT_COSTS   (3 * MONO_S) /* at its beginning, and again at its end */
#define NOTICED_AFTER (5 * MONO_S)
#define FIRST_PAUSE   (5 * MONO_S)
#define LONGEST_PAUSE (300 * MONO_S)

static double seconds(mono_t t)
{
    return (double)t / (double)MONO_S;
}

static bool is_recent(const struct world *w, mono_t at, mono_t span)
{
    return at != 0 && w->now - at <= span;
}

static bool is_unheard(const struct world *w, const struct replica *r)
{
    return r->on[FAULT_CUT] || r->on[FAULT_PARTITION] || w->on[FAULT_UNRESPONSIVE];
}

static bool is_cut_off(const struct world *w, const struct replica *r)
{
    return !r->has_queue || r->frozen_until > w->now || !r->consume.connection.is_open ||
           is_unheard(w, r);
}

static bool has_worker(struct world *w, const struct replica *r, enum worker_kind kind)
{
    FOR_EACH_WORKER (k, w)
        if (k->replica == r && k->kind == kind && k->presence != WORKER_AWAY)
            return true;
    return false;
}

static bool has_any_worker(struct world *w, const struct replica *r)
{
    return has_worker(w, r, WORKER_CONSUMER) || has_worker(w, r, WORKER_POLLER) ||
           has_worker(w, r, WORKER_BOUND);
}

static bool has_poller(struct world *w)
{
    FOR_EACH_WORKER (k, w)
        if (k->kind == WORKER_POLLER)
            return true;
    return false;
}

static unsigned all_slots(struct world *w)
{
    unsigned n = 0;
    FOR_EACH_WORKER (k, w)
        n += k->prefetch;
    return n;
}

static unsigned largest_window(const struct world *w)
{
    return may_be_quorum(&w->rabbit) ? w->options.window : w->options.deep_window;
}

static bool has_too_many_replicas(const struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    return shows_limits(q) && q->delivery_limit > 0 && w->n_replicas > 1 &&
           q->delivery_limit <= w->n_replicas + 1;
}

static bool has_long_jobs(const struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    return may_be_quorum(q) && w->n_replicas > 1 && q->consumer_timeout > 0 &&
           w->usual_job > q->consumer_timeout / 5 * 2;
}

/*
 * prompt: a job starts, and the last job ends, at most 3 s later than on the plain queue. The beginning and the end of each
 * fault add 3 s. Waits are compared only when all jobs are of one kind, and only until the plain queue drops one.
 * With identical jobs, nobody could tell whose wait a drop has ended.
 *
 * A job that is a moment late can miss a worker that leaves. So time is counted in the slot-seconds that the workers offer.
 *
 * - A daemon that is frozen or unheard keeps its jobs, and so does one that drains them, pauses their kind or whose workers have just left.
 *   That time is excused.
 * - A daemon needs 5 s to find that it is stalled, refused or without its link, each time that it tries, and 15 s more if it asks rarely. Workers that it cannot pass wait until the end.
 * - `intake.hold: always`, an idle_after of 0 and version 0.2.0 keep jobs from the workers of others, and so does a daemon that
 *   cannot see those: a foreign one that polls, or any during an alarm.
 * - A job can be late by the work of one window if several replicas work through their own, or if it has gone back and
 *   comes again behind others. On a quorum queue that takes two returns, or an overfilled window. So can the end, because a returned job of such a
 *   queue does not move to another replica.
 * - A copy joins the tail. Its wait is not compared if it is Symfony's or spilled, if the job was returned three times, or if the jobs
 *   ahead of it have come in the last 2 s, which can be after the latest count.
 */
static bool keeps_from_others(struct world *w)
{
    bool has_old = false;
    FOR_EACH_REPLICA (r, w)
        has_old = has_old || (r->is_running && r->is_old);
    bool has_others = w->n_replicas > 1 || w->on[FAULT_FOREIGN];
    return has_worker(w, NULL, WORKER_POLLER) ||
           (has_others &&
            (has_old || w->options.always || w->options.idle_after == 0 || w->on[FAULT_ALARM]));
}

static bool is_hindered(struct world *w, const struct replica *r)
{
    bool cannot_serve = r->on[FAULT_STALL] || r->on[FAULT_WEDGE] || r->on[FAULT_PERMISSION] ||
                        w->now < r->retries_until || !r->consume.connection.is_open;
    bool cannot_pass_through = has_worker(w, r, WORKER_BOUND) || r->on[FAULT_PIN];
    bool drains = r->n_waiting > 0 &&
                  (r->is_drained || r->on[FAULT_RULE] || r->on[FAULT_SHADOW] || r->on[FAULT_PAUSE]);
    bool is_deserted = r->n_waiting > 0 && r->n_running == 0 && !has_any_worker(w, r) &&
                       is_recent(w, w->disturbed_at, w->options.idle_after);
    mono_t noticed_after = NOTICED_AFTER + (w->options.has_few_queues ? 0 : 15 * MONO_S);
    if (!r->is_running)
        return false;
    return r->frozen_until > w->now || is_unheard(w, r) || drains || is_deserted ||
           (cannot_serve &&
            (cannot_pass_through ||
             is_recent(w, mono_max(w->disturbed_at, r->joined_at), noticed_after))) ||
           (cannot_pass_through && (r->is_drained || r->is_leaving));
}

static unsigned offered_slots(struct world *w)
{
    unsigned n = 0;
    FOR_EACH_WORKER (k, w) {
        const struct replica *r = k->replica;
        if (k->presence == WORKER_PRESENT && !w->on[FAULT_UNRESPONSIVE] &&
            (r == NULL || !(r->on[FAULT_FREEZE] || is_unheard(w, r))))
            n += k->prefetch;
    }
    return n;
}

void check_time(struct world *w, mono_t now)
{
    struct ledger *l = &w->ledger;
    double offered = seconds(now - l->at) * offered_slots(w);
    l->offered += offered;
    l->excused += l->at < l->excused_until ? offered : 0;
    l->at = now;
}

void check_disturbance(struct world *w, bool is_new_fault)
{
    w->disturbed_at = w->now;
    w->ledger.excused_until = mono_max(w->ledger.excused_until, w->now + FAULT_COSTS);
    w->ledger.n_faults += is_new_fault;
}

/* Nothing shows a timeout of a policy until it has struck, so its first strike at each daemon is a fault. */
void check_timeout(struct world *w, struct replica *r)
{
    if (!r->has_timed_out && !shows_limits(&w->rabbit)) {
        check_disturbance(w, true);
        w->ledger.timed_out_at = w->now;
    }
    r->has_timed_out = true;
}

/* RabbitMQ's channel sends no further settlements, which stalls the intake. */
void check_jam(struct world *w)
{
    w->ledger.excused_until =
        mono_max(w->ledger.excused_until, w->now + NOTICED_AFTER + FAULT_COSTS);
}

static void note_sort_blockers(struct world *w)
{
    bool is_excused = keeps_from_others(w);
    FOR_EACH_REPLICA (r, w)
        is_excused = is_excused || is_hindered(w, r);
    if (is_excused)
        w->ledger.excused_until = mono_max(w->ledger.excused_until, w->now + FAULT_COSTS);
}

static void end_wait(const struct world *w, struct task *t)
{
    t->waited_until = w->ledger.offered;
    t->excused_then = w->ledger.excused;
    t->follows_drop = w->ledger.has_dropped;
}

void check_drop(struct world *w, struct task *t)
{
    w->ledger.has_dropped = w->ledger.has_dropped || drops_jobs(&w->rabbit);
    if (!t->was_started)
        end_wait(w, t);
}

static double tolerance(struct world *w, mono_t job)
{
    return (seconds(FAULT_COSTS) + seconds(job)) * all_slots(w);
}

void check_copy(struct world *w, struct task *t)
{
    bool is_at_limit = t->is_often_returned && t->most_returns == w->rabbit.delivery_limit;
    const struct rabbit *q = &w->rabbit;
    if (q->overflow == REJECT_PUBLISH_DLX && shows_limits(q) && q->n_ready >= q->max_length)
        world_fail(w, INVARIANT_ONCE, "a copy of job %d is dead-lettered at a visible limit",
                   NUMBER(w, tasks, t));
    t->was_copied = true;
    t->n_late_copies += t->is_often_returned;
    t->n_forgotten += t->is_often_returned ? 1 + (is_at_limit ? t->most_returns : 3) : 0;
    t->is_displaced = t->is_displaced || t->is_often_returned || w->is_symfony ||
                      (w->rabbit.n_ready > 0 && is_recent(w, w->rabbit.empty_at, 2 * MONO_S));
}

/* If one slot does it. */
static double work_of_window(struct world *w)
{
    return largest_window(w) * seconds(w->usual_job) * all_slots(w);
}

static void compare_waits(struct world *w, const struct world *plain)
{
    for (unsigned i = 0; i < w->n_tasks && w->is_one_kind; i++) {
        const struct task *t = &w->tasks[i], *same = &plain->tasks[i];
        bool is_reordered =
            w->n_replicas > 1 ||
            t->first->most_returns > (w->rabbit.is_quorum && w->window_bytes > SMALL_WINDOW);
        double late = t->waited_until - same->waited_until;
        double most =
            t->excused_then + tolerance(w, w->longest_job) + (is_reordered ? work_of_window(w) : 0);
        if (same->was_started && !same->follows_drop && !t->first->is_displaced &&
            !(w->has_twins && drops_jobs(&w->rabbit)) && late > most)
            world_fail(w, INVARIANT_PROMPT, "job %u waits %.1f slot-seconds longer, and may %.1f",
                       i, late, most);
    }
}

static void compare_ends(struct world *w, const struct world *plain)
{
    double late = w->ledger.ended_at - plain->ledger.ended_at;
    double most = w->ledger.excused + tolerance(w, w->longest_chain);
    for (unsigned i = 0; i < w->n_tasks && w->n_replicas > 1 && w->rabbit.is_quorum; i++)
        if (w->tasks[i].most_returns > 0 && w->tasks[i].n_fails == 0) {
            most += work_of_window(w);
            break;
        }
    if (!plain->ledger.has_dropped && late > most)
        world_fail(w, INVARIANT_PROMPT, "the last job ends %.1f slot-seconds later, and may %.1f",
                   late, most);
}

/*
 * run: no more jobs never run than on the plain queue. A job has not run either if a replica started it with no delivery
 * left, and that only attempt was cut short.
 *
 * - A TTL or a length limit also takes the jobs that the workers could have run in the time that `prompt` allows. With several
 *   kinds the order decides which jobs those are, so they are not compared. Chance decides how many of those that stay will fail,
 *   and each failed attempt takes the time of a job.
 * - A daemon's crashes and lost connections count as deliveries, and can use up a delivery limit below 10. The jobs that such
 *   a limit has dropped do not count. `kept` still applies to them.
 */
static bool has_run(const struct task *t)
{
    return t->was_started && !(t->began_spent && t->n_starts == 1 && t->n_done == 0);
}

static bool is_beyond_low_limit(const struct world *w, const struct task *t)
{
    unsigned limit = w->rabbit.delivery_limit;
    return limit > 0 && limit < SAFE_LIMIT && t->first->most_returns > limit;
}

static void compare_losses(struct world *w, const struct world *plain)
{
    unsigned n = 0, n_plain = 0, more = 0, n_failed = 0, n_failed_plain = 0;
    if (drops_jobs(&w->rabbit) && !w->is_one_kind)
        return;
    for (unsigned i = 0; i < w->n_tasks; i++) {
        n += !has_run(&w->tasks[i]) && !is_beyond_low_limit(w, &w->tasks[i]);
        n_plain += !has_run(&plain->tasks[i]);
        n_failed += w->tasks[i].n_failed;
        n_failed_plain += plain->tasks[i].n_failed;
    }
    if (drops_jobs(&w->rabbit))
        more = all_slots(w) + (unsigned)(w->ledger.excused / seconds(w->usual_job)) +
               (unsigned)without(n_failed, n_failed_plain);
    if (n > n_plain + more)
        world_fail(w, INVARIANT_RUN, "%u jobs never run, %u on the plain queue, and %u more may", n,
                   n_plain, more);
}

/*
 * once: each fault adds at most the workers' slots to the plain queue's repeats. A dead letter of a job that ran is one too.
 *
 * - Jobs do not wait for an ack's barrier. So when a daemon is not heard, each slot may start one more. Of short jobs, all run
 *   again that it starts in the next 15 ms and three round trips. With workers that poll, that time is 200 ms longer.
 * - A daemon that is alone goes on from memory after a short partition, and for workers that it cannot pass when it has lost
 *   its connection to a classic queue. Up to a window runs again if another consumer has got those jobs, or the queue has
 *   dropped them.
 * - Up to a window of identical jobs runs again if a partition has taken them back.
 * - The copy of a job that may have no delivery left has a new count, so a poison job gets its earlier runs again.
 * - A length limit that a daemon cannot see may dead-letter the first copies that it refuses. A visible one may not.
 *
 * These bounds rest on the daemon's noticing a fault in time, and on its acks' arriving until then. A second fault can prevent
 * either: a frozen daemon misses a partition, and a silent queue holds up the acks that a crash then loses. What remains is that
 * a job repeats only if RabbitMQ has taken it back. So when faults *coincide*, each delivery that RabbitMQ takes back from a
 * daemon may add one repeat. Two faults coincide if one begins before the other has been over for 3 s.
 */
static bool leaves_holding_alone(enum fault_kind kind)
{
    return kind == FAULT_WORKER_AWAY || kind == FAULT_COPIES || kind == FAULT_PAUSE;
}

static bool is_in_effect(const struct fault *f, mono_t from, mono_t until)
{
    return !leaves_holding_alone(f->kind) && f->from <= until && from <= f->until + FAULT_COSTS;
}

/* Whether a present fault coincides with another, which may still be to come. */
static bool faults_coincide(const struct world *w)
{
    for (const struct fault *f = w->faults; f < w->faults + w->n_faults; f++)
        if (is_recent(w, w->ledger.timed_out_at, FAULT_COSTS) && is_in_effect(f, w->now, w->now))
            return true;
    for (const struct fault *f = w->faults; f < w->faults + w->n_faults; f++)
        for (const struct fault *g = w->faults; g < w->faults + w->n_faults; g++)
            if (g != f && is_in_effect(f, w->now, w->now) &&
                is_in_effect(g, f->from, f->until + FAULT_COSTS))
                return true;
    return false;
}

void check_lost_delivery(struct world *w, const struct checkout *d)
{
    const struct session *s = d->taker->session;
    w->ledger.n_exposed += s->channel != NULL && faults_coincide(w);
}

static unsigned n_repeats(const struct world *w)
{
    unsigned n = 0;
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        unsigned n_runs =
            t->n_published +
            (t->n_fails == POISON ? w->rabbit.delivery_limit + t->n_forgotten : t->n_fails);
        n += t->n_starts > n_runs ? t->n_starts - n_runs : 0;
        n += t->n_dead_letters > 0 && t->n_done + t->n_dead_letters > t->n_published;
    }
    return n;
}

void check_finish(struct world *w, const struct replica *r, const struct task *t)
{
    struct ledger *l = &w->ledger;
    if (l->n_finishes < MAX_READY)
        l->finishes[l->n_finishes++] = (struct finish){r, t, w->now, MONO_NEVER};
}

static void note_heard(struct world *w, const struct task *t)
{
    struct ledger *l = &w->ledger;
    for (struct finish *e = l->finishes + l->n_finishes; e-- > l->finishes;)
        if (e->task == t) {
            e->heard_at = mono_min(e->heard_at, w->now);
            return;
        }
}

/* The first job whose ack had not reached RabbitMQ at that time, or NULL. An ack can wait a round trip for a cancel. */
static const struct finish *first_unheard(const struct world *w, const struct replica *r, mono_t at)
{
    const struct ledger *l = &w->ledger;
    for (const struct finish *e = l->finishes; e < l->finishes + l->n_finishes; e++)
        if (e->replica == r &&
            e->at >= at - (e->heard_at > at ? 3 : 1) * r->consume.connection.latency)
            return e;
    return NULL;
}

/* The jobs that end at that replica from `first` on, for as long as `span`. */
static unsigned n_finishes(const struct world *w, const struct finish *first, mono_t span)
{
    const struct ledger *l = &w->ledger;
    unsigned n = 0;
    for (const struct finish *e = first; e < l->finishes + l->n_finishes; e++)
        n += e->replica == first->replica && e->at - first->at <= span;
    return n;
}

void check_crash(struct world *w, const struct replica *r)
{
    const struct finish *first = first_unheard(w, r, w->now);
    w->ledger.n_exposed += first != NULL ? n_finishes(w, first, MONO_NEVER) : 0;
}

static unsigned n_unproved_at(struct world *w, const struct fault *f, const struct replica *r)
{
    unsigned n_slots = 0;
    FOR_EACH_WORKER (k, w)
        n_slots += k->replica == r ? k->prefetch : 0;
    mono_t span = 15 * MONO_MS + 6 * r->latency;
    FOR_EACH_WORKER (k, w)
        if (k->replica == r && k->kind == WORKER_POLLER) {
            span += 200 * MONO_MS;
            break;
        }
    /* A delivery that was on its way can pass for an ack's barrier, so the time counts from the first ack after that. */
    const struct finish *first = first_unheard(w, r, f->from),
                        *unproved = first_unheard(w, r, f->from + 3 * r->latency + 2 * MONO_MS);
    span += unproved != NULL && unproved->at <= f->until ? unproved->at - first->at : 0;
    return n_slots + (first != NULL ? n_finishes(w, first, span) - 1 : 0);
}

static unsigned n_unproved(struct world *w, const struct fault *f)
{
    unsigned n = 0;
    bool is_in_doubt = f->kind == FAULT_PARTITION && (w->has_twins || drops_jobs(&w->rabbit));
    if (f->kind != FAULT_CUT && f->kind != FAULT_PARTITION && f->kind != FAULT_LINK &&
        f->kind != FAULT_LOGIN && f->kind != FAULT_PERMISSION && f->kind != FAULT_DOUBT &&
        f->kind != FAULT_CRASH && f->kind != FAULT_MAINTENANCE)
        return 0;
    FOR_EACH_REPLICA (r, w)
        if (f->replica == NULL || f->replica == r)
            n += n_unproved_at(w, f, r);
    FOR_EACH_WORKER (k, w)
        if (k->kind == WORKER_BOUND && (f->replica == NULL || f->replica == k->replica))
            is_in_doubt = is_in_doubt || (!may_be_quorum(&w->rabbit) &&
                                          (f->kind != FAULT_CUT || f->breaks_at != MONO_NEVER));
    return n + (is_in_doubt ? largest_window(w) : 0);
}

static void compare_repeats(struct world *w, const struct world *plain)
{
    unsigned n = n_repeats(w), n_plain = n_repeats(plain);
    unsigned more = all_slots(w) * w->ledger.n_faults + w->ledger.n_exposed;
    for (const struct fault *f = w->faults; f < w->faults + w->n_faults; f++)
        more += n_unproved(w, f);
    if (w->rabbit.overflow == REJECT_PUBLISH_DLX && !shows_limits(&w->rabbit))
        more += 2 * w->ledger.n_faults;
    if (n > n_plain + more)
        world_fail(w, INVARIANT_ONCE, "%u repeats, %u on the plain queue, and %u more may be", n,
                   n_plain, more);
}

/*
 * once, for each job: if a worker finishes a job whose channel is lost, that replica does not start its redelivery in the next 5 s.
 *
 * - The replica has stopped holding in between, or has doubted that the queue exists.
 * - Another fault has struck, which can lose the ack.
 * - RabbitMQ has an identical message.
 * - A copy has replaced the job.
 */
static bool expects_redeliveries(const struct replica *r)
{
    return r->decision.state == HOLD_HOLDING && !r->on[FAULT_DOUBT] && !r->doubts;
}

void check_late_finish(struct world *w, const struct replica *r, struct task *t)
{
    if (w->has_twins || t->n_messages != 1 || !expects_redeliveries(r))
        return;
    t->finished_at_replica = r;
    t->finished_at = w->now;
    t->n_faults_then = w->ledger.n_faults;
}

void check_pull(struct world *w, const struct replica *r, const struct task *t)
{
    if (t->finished_at_replica == r && !t->was_copied && t->n_faults_then == w->ledger.n_faults &&
        r->slept_at < t->finished_at && is_recent(w, t->finished_at, 5 * MONO_S))
        world_fail(w, INVARIANT_ONCE, "replica %d starts job %d, which its worker has finished",
                   NUMBER(w, replicas, r), NUMBER(w, tasks, t));
}

/*
 * intact: a worker sees the exchange, the routing key and the properties that it would see on the plain queue, apart from the
 * delivery count.
 *
 * - A consumer at RabbitMQ sees that a job of Symfony, or one that was returned three times, is a copy.
 */
void check_start(struct world *w, struct task *t, const struct content *seen, bool is_local)
{
    if (!content_equals(seen, &t->content) &&
        (is_local || !(w->is_symfony || t->n_late_copies > 0)))
        world_fail(w, INVARIANT_INTACT, "job %d has changed, and comes through the exchange '%.*s'",
                   NUMBER(w, tasks, t), (int)seen->exchange.n, seen->exchange.p);
    if (t->n_starts == 0 && is_local && t->is_often_returned &&
        t->most_returns == w->rabbit.delivery_limit)
        t->began_spent = true;
    if (t->n_starts == 0)
        t->n_returns_unseen = t->most_returns;
    if (t->n_first_starts < t->n_published) {
        struct task *twin = &t[t->n_first_starts++];
        twin->was_started = true;
        end_wait(w, twin);
    }
    if (t->n_starts++ >= t->n_published + t->n_failed)
        w->ledger.excused += seconds(t->takes); /* `once` bounds these */
}

/*
 * unmarked: workers that go from replica to replica, without another fault, find few more jobs marked as redelivered than on the
 * plain queue: the first replica's deep window, and two windows of each replica, however often they move. On a quorum queue, a
 * job's count is at most 3 above the highest one there, which is what `calm` allows for one fault.
 */
struct marks {
    unsigned n_jobs, highest_count;
};

static struct marks marks_of(const struct world *w)
{
    struct marks m = {0};
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        m.n_jobs += t->n_returns_unseen > 0;
        m.highest_count = (unsigned)maximum(m.highest_count, t->n_returns_unseen);
    }
    return m;
}

static void compare_marks(struct world *w, const struct world *plain)
{
    if (w->ledger.n_faults > 1 || w->faults[0].kind != FAULT_TURNOVER)
        return;
    struct marks own = marks_of(w), control = marks_of(plain);
    unsigned more = largest_window(w) + 2 * w->n_replicas * w->options.window;
    if (own.n_jobs > control.n_jobs + more)
        world_fail(w, INVARIANT_UNMARKED,
                   "%u jobs are marked, %u on the plain queue, and %u more may be", own.n_jobs,
                   control.n_jobs, more);
    if (w->rabbit.is_quorum && own.highest_count > control.highest_count + 3)
        world_fail(w, INVARIANT_UNMARKED,
                   "a job starts with a count of %u, and none above %u on the plain queue",
                   own.highest_count, control.highest_count);
}

/*
 * ordered: a replica with workers holds for 0.9 of the time without a fault. It has 3 s to return after each.
 * A replica that stops need not hold.
 *
 * - After a foreign consumer, a stall or turnover it waits for 5 s, or twice as long as before if jobs had to go back,
 *   up to 5 minutes. Repeated turnover takes a minute. After a refusal it waits for its consumer's backoff.
 * - Replicas that are too many for the delivery limit step aside.
 * - Under a TTL, a backlog that has waited while no replica held is left to the workers.
 */
static void note_setback(struct world *w, struct replica *r, const struct hold *before)
{
    bool has_setback = r->hold.setback != HOLD_NO_OBSTACLE;
    bool lasts = r->hold.count.foreign > 0 ||
                 (r->hold.setback == HOLD_TURNOVER && is_recent(w, r->lost_worker_at, MONO_S));
    bool has_cost = r->n_waiting > 0 || r->hold.setback == HOLD_STALL;
    mono_t pause = has_cost ? 2 * r->pause : r->pause * (before->decision.state != HOLD_HOLDING);
    if (has_setback && before->setback == HOLD_NO_OBSTACLE)
        r->pause = mono_min(mono_max(pause, FIRST_PAUSE), LONGEST_PAUSE);
    if (r->hold.setback == HOLD_TURNOVER && before->setback != HOLD_TURNOVER &&
        is_recent(w, before->turnover.handed_over_at, 300 * MONO_S))
        r->pause = mono_max(r->pause, 60 * MONO_S);
    if (has_setback && (lasts || r->hold.setback != before->setback))
        w->ledger.paused_until = mono_max(w->ledger.paused_until, w->now + r->pause);
}

static bool is_backlog_ageing(struct world *w)
{
    FOR_EACH_REPLICA (r, w)
        if (r->is_running && r->decision.state == HOLD_HOLDING)
            return false;
    return w->rabbit.ttl > 0 && w->rabbit.n_ready > 0;
}

static void note_order(struct world *w, mono_t span)
{
    if (is_backlog_ageing(w))
        w->ledger.paused_until = mono_max(w->ledger.paused_until, w->now);
    if (w->now < w->ledger.paused_until + FAULT_COSTS || has_too_many_replicas(w) ||
        has_long_jobs(w))
        return;
    for (int kind = 0; kind < N_FAULT_KINDS; kind++)
        if (w->on[kind] > 0 && kind != FAULT_WORKER_AWAY && kind != FAULT_COPIES &&
            kind != FAULT_PAUSE)
            return;
    FOR_EACH_REPLICA (r, w)
        if (w->now < r->retries_until + FAULT_COSTS)
            return;
    FOR_EACH_REPLICA (r, w) {
        if (is_recent(w, w->disturbed_at, FAULT_COSTS) || !has_worker(w, r, WORKER_CONSUMER) ||
            w->workers[0].is_exclusive || r->is_stopping)
            continue;
        w->ledger.unobstructed += span;
        w->ledger.unordered += r->decision.state != HOLD_HOLDING ? span : 0;
    }
}

static void check_order(struct world *w)
{
    const struct ledger *l = &w->ledger;
    if (l->unordered > l->unobstructed / 10)
        world_fail(w, INVARIANT_ORDERED, "the replicas do not hold for %.1f of %.1f s",
                   seconds(l->unordered), seconds(l->unobstructed));
}

void check_against_plain(struct world *w, const struct world *plain)
{
    compare_losses(w, plain);
    compare_repeats(w, plain);
    compare_waits(w, plain);
    compare_ends(w, plain);
    compare_marks(w, plain);
    check_order(w);
}

/*
 * kept: every confirmed job is in RabbitMQ until a worker has finished it, or the queue has dropped it by its TTL, its length limit
 * or its delivery limit. There is no exception. A message can otherwise leave only by an ack or a discard, so those two are checked.
 * The workers discard no job, so a daemon must not either.
 */
void check_discard(struct world *w, const struct checkout *d)
{
    world_fail(w, INVARIANT_KEPT, "a daemon discards job %d", NUMBER(w, tasks, d->entry.task));
}

void check_ack(struct world *w, const struct checkout *d)
{
    const struct task *t = d->entry.task;
    note_heard(w, t);
    if (t->n_messages + t->n_done + t->n_dropped < t->n_published)
        world_fail(w, INVARIANT_KEPT, "job %d is lost", NUMBER(w, tasks, t));
}

/* newest: a full queue that shows its limit drops no new job in favour of the copy of an older one. */
void check_overflow(struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    const struct entry *last = &q->ready[q->n_ready - 1];
    if (shows_limits(q) && last->task < q->ready[0].task && last->task->n_late_copies == 0 &&
        last->content != &last->task->content)
        world_fail(w, INVARIANT_NEWEST, "job %d is dropped for job %d",
                   NUMBER(w, tasks, q->ready[0].task), NUMBER(w, tasks, last->task));
}

/*
 * calm: the intakes requeue a waiting job of a quorum queue at most once for each fault, and twice to share it. While
 * its kind is paused, each consumer timeout is a fault. An intake that goes to sleep gives its jobs back only when they cannot
 * come straight back: once its subscriptions have ended, or RabbitMQ has left the cancel unanswered for 2 s.
 */
void check_give_back(struct world *w, const struct replica *r)
{
    const struct rabbit *q = &w->rabbit;
    for (unsigned i = 0; i < q->n_live && r->decision.limit == 0; i++)
        if (q->live[i]->is_active && q->live[i]->session->connection == &r->consume.connection &&
            is_recent(w, r->left_at, 2 * MONO_S - 1))
            world_fail(w, INVARIANT_CALM, "replica %d gives jobs back while it is subscribed",
                       NUMBER(w, replicas, r));
}

void check_requeue(struct world *w, const struct checkout *d)
{
    struct task *t = d->entry.task;
    if (d->taker->session->channel == NULL || t->n_starts > 0 || t->n_published > 1)
        return;
    const struct fault *last = &w->faults[w->n_faults - 1];
    mono_t timeout = w->rabbit.consumer_timeout,
           paused_for = last->kind == FAULT_PAUSE ? last->until - last->from : 0;
    unsigned n_timeouts = timeout > 0 ? (unsigned)(paused_for / (timeout * 3 / 4)) : 0;
    if (w->rabbit.is_quorum && ++t->n_returns > w->ledger.n_faults + n_timeouts + 2)
        world_fail(w, INVARIANT_CALM, "job %d is requeued %u times", NUMBER(w, tasks, t),
                   t->n_returns);
}

/*
 * empty: no job waits in a daemon 10 s after a bypass, the queue's removal or the arrival of a foreign consumer, or after it
 * has given up waiting for workers.
 *
 * - It keeps a job for each slot of workers that it cannot pass, and one if it must stay subscribed. Nothing goes back while
 *   it is frozen or unheard. A foreign consumer does not count where `prompt` lets a daemon keep its jobs, or where a
 *   worker that polls blurs the count.
 */
static void check_empty(struct world *w, struct replica *r)
{
    bool is_idle = w->options.idle_after > 0 && !has_any_worker(w, r) &&
                   !is_recent(w, r->lost_worker_at, CHECK_EVERY) &&
                   !is_recent(w, w->disturbed_at, w->options.idle_after);
    bool has_foreign = has_worker(w, NULL, WORKER_CONSUMER) && !w->options.always && !r->is_old &&
                       !keeps_from_others(w) && !has_poller(w);
    bool has_too_many = (r->on[FAULT_BYPASS] || r->is_leaving || is_idle || has_foreign) &&
                        !is_cut_off(w, r) &&
                        r->n_waiting > (r->decision.is_exact ? r->decision.limit : 0);
    if (!has_too_many || r->obstructed_since == 0)
        r->obstructed_since = has_too_many ? w->now : 0;
    if (has_too_many && w->now - mono_max(r->obstructed_since, w->disturbed_at) > 10 * MONO_S)
        world_fail(w, INVARIANT_EMPTY, "replica %d holds %u jobs despite an obstacle",
                   NUMBER(w, replicas, r), r->n_waiting);
}

/*
 * lifetime: no switch deletes a queue that has a consumer at a proxy, and questions keep no abandoned queue from expiring.
 *
 * - The consumer has just come, or its daemon stops or has just been out of touch with RabbitMQ.
 * - An expiry that is hidden cannot be respected, and an idle_after of 0 asks for a subscription without workers. A
 *   subscription also stays while the queue does not hear its cancel.
 */
void check_deletion(struct world *w, bool has_expired)
{
    FOR_EACH_WORKER (k, w) {
        const struct replica *r = k->replica;
        if (r == NULL || k->presence != WORKER_PRESENT || k->kind != WORKER_CONSUMER ||
            is_recent(w, k->connected_at, 500 * MONO_MS) || is_plain(w))
            continue;
        bool has_cancelled = k->stays_for > 0 && k->n_taken >= k->stays_for;
        if (!has_cancelled && !is_cut_off(w, r) && !is_recent(w, r->troubled_at, 2 * MONO_S))
            world_fail(w, INVARIANT_LIFETIME, "the queue %s although worker %d consumes it",
                       has_expired ? "expires" : "is auto-deleted", NUMBER(w, workers, k));
    }
}

static void check_expiry(struct world *w)
{
    const struct rabbit *q = &w->rabbit;
    FOR_EACH_WORKER (k, w)
        if (k->presence != WORKER_AWAY)
            w->ledger.worked_at = w->now;
    FOR_EACH_REPLICA (r, w)
        if (is_unheard(w, r) || r->on[FAULT_FREEZE])
            w->ledger.worked_at = w->now;
    if (q->expires > 0 && !q->hides_arguments && w->options.idle_after > 0 &&
        w->now - mono_max(w->ledger.worked_at, w->disturbed_at) > q->expires + 12 * MONO_S)
        world_fail(w, INVARIANT_LIFETIME, "the queue does not expire");
}

/*
 * recognised: no replica takes its own workers or another replica for foreign, and none sees a stall without a cause. None
 * begins to hold beside a foreign consumer that has been there for 2 s.
 *
 * - The other replica is of version 0.2.0 or has given the queue up, or one of the two has just been out of touch.
 *   A channel that has lost settlements in a partition can look foreign or stalled.
 * - A job that waits at another replica for 5 s while a worker here has room is a cause. So is the last message of one
 *   that has ended, is cut off, or is parted from the queue.
 * - A count is out of date if a freeze or a cut link has delayed it, or if a known consumer has just come or gone.
 * - A second fault can keep a replica from knowing which consumers have died with its node, unless it has ended 10 s before
 *   the node's death.
 */
bool is_stranger(const struct world *w, const struct taker *s, const struct replica *asker)
{
    const struct replica *r = s->session->connection->replica;
    if (r == asker || s->session->n_swallowed > 0)
        return s->session->n_swallowed > 0;
    return r == NULL || r->is_old || is_cut_off(w, r) || w->on[FAULT_ALARM] ||
           is_recent(w, r->troubled_at, 1500 * MONO_MS) ||
           is_recent(w, asker->troubled_at, 1500 * MONO_MS);
}

static void check_joining(struct world *w, const struct replica *r)
{
    const struct rabbit *q = &w->rabbit;
    bool is_blurred =
        is_recent(w, w->ledger.counted_at, 2 * MONO_S + (w->n_replicas > 1 ? FORGETS_AFTER : 0));
    FOR_EACH_WORKER (k, w)
        is_blurred = is_blurred || k->kind != WORKER_CONSUMER;
    for (unsigned i = 0; i < q->n_live && !is_blurred && !keeps_from_others(w); i++)
        if (q->live[i]->session->connection->replica == NULL && q->live[i]->is_active &&
            !is_recent(w, q->live[i]->since, 2 * MONO_S))
            world_fail(w, INVARIANT_RECOGNISED, "replica %d holds beside a foreign consumer",
                       NUMBER(w, replicas, r));
}

void check_step(struct world *w, struct replica *r, const struct hold *before)
{
    bool is_delayed =
        is_recent(w, mono_max(mono_max(r->frozen_until, r->cut_until), r->parted_until), MONO_S);
    if (r->on[FAULT_STALL] || w->on[FAULT_WEDGE] || r->on[FAULT_PERMISSION] || w->on[FAULT_ALARM] ||
        w->on[FAULT_FREEZE] || w->on[FAULT_PAUSE] || is_cut_off(w, r))
        r->hindered_at = w->now;
    FOR_EACH_REPLICA (other, w)
        if (other != r && (other->is_running ? other->n_waiting > 0 || is_cut_off(w, other)
                                             : is_recent(w, other->troubled_at, MONO_S)))
            r->hindered_at = w->now;
    if (before->setback != HOLD_STALL && r->hold.setback == HOLD_STALL &&
        !is_recent(w, r->hindered_at, 6 * MONO_S))
        world_fail(w, INVARIANT_RECOGNISED, "replica %d sees a stall", NUMBER(w, replicas, r));
    if (before->count.foreign == 0 && r->hold.count.foreign > 0 && !r->is_old &&
        !is_recent(w, r->stranger_at, 2 * MONO_S) && !is_delayed)
        world_fail(w, INVARIANT_RECOGNISED, "replica %d sees a foreign consumer",
                   NUMBER(w, replicas, r));
    note_setback(w, r, before);
    if (!expects_redeliveries(r))
        r->slept_at = w->now;
    if (before->decision.state == HOLD_HOLDING)
        r->left_at = w->now;
    if (before->decision.obstacle != HOLD_NO_OBSTACLE && r->decision.obstacle == HOLD_NO_OBSTACLE)
        r->joined_at = w->now;
    if (before->decision.state != HOLD_HOLDING && r->decision.state == HOLD_HOLDING && !is_delayed)
        check_joining(w, r);
}

/* connected: RabbitMQ refuses no worker because of the intake. workers.c checks that. */

/*
 * recovers: after the last fault the queue becomes empty, and each replica that has a worker holds again.
 *
 * - An exclusive consumer that has been passed stays at RabbitMQ, which `ordered` allows too.
 * - Replicas that are too many for the delivery limit must not hold. Nor must they if a job takes two fifths of the consumer
 *   timeout. If that timeout is hidden, some of them may not have met it.
 * - A partition can strand the jobs of cancelled subscriptions until an election. So can the death of a node, if another fault
 *   has kept them from going back. The model then holds an election.
 */
void check_stranding(struct world *w, struct task *t)
{
    if (w->n_faults == 1 && w->faults[0].kind == FAULT_NODE && t->n_starts == 0)
        world_fail(w, INVARIANT_RECOVERS, "job %d is stranded", NUMBER(w, tasks, t));
    check_jam(w);
}

static bool has_recovered(struct world *w, const struct replica *r)
{
    if (!r->is_running || r->is_stopping || !r->has_queue)
        return false;
    if (has_too_many_replicas(w) || (has_long_jobs(w) && shows_limits(&w->rabbit)))
        return r->decision.obstacle == HOLD_RULE;
    if (has_long_jobs(w) && r->decision.obstacle != HOLD_NO_OBSTACLE)
        return r->decision.obstacle == HOLD_RULE || r->decision.obstacle == HOLD_REPLICA ||
               r->decision.obstacle == HOLD_IDLE;
    FOR_EACH_WORKER (k, w)
        if (k->replica == r && (r->decision.state != HOLD_HOLDING || k->form != FORM_LOCAL) &&
            !k->is_exclusive)
            return false;
    return true;
}

static void check_recovery(struct world *w)
{
    const struct task *left = NULL;
    mono_t calm_at = mono_max(w->calm_at, w->ledger.paused_until);
    FOR_EACH_REPLICA (r, w)
        calm_at = mono_max(calm_at, r->retries_until);
    bool is_done = w->n_published == w->n_tasks;
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks && left == NULL; t++)
        left = t->n_messages > 0 ? t : NULL;
    FOR_EACH_WORKER (k, w)
        is_done = is_done && k->n_jobs == 0;
    FOR_EACH_REPLICA (r, w)
        is_done = is_done && (is_plain(w) || (has_recovered(w, r) && r->n_waiting == 0));
    if (is_done && left == NULL && w->now > calm_at + 10 * MONO_S)
        w->is_over = true;
    else if (w->now > mono_max(w->calm_at, w->ledger.busy_at) + 400 * MONO_S)
        world_fail(w, INVARIANT_RECOVERS,
                   left != NULL ? "job %d stays in RabbitMQ" : "holding does not come back",
                   NUMBER(w, tasks, left));
}

/* The invariants about single events are checked where those happen. */
void check_now_and_then(struct world *w)
{
    if (!is_plain(w)) {
        note_sort_blockers(w);
        note_order(w, CHECK_EVERY);
        FOR_EACH_REPLICA (r, w)
            check_empty(w, r);
        check_expiry(w);
    }
    FOR_EACH_WORKER (k, w)
        if (k->n_jobs > 0)
            w->ledger.busy_at = w->now;
    if (w->now > w->calm_at)
        check_recovery(w);
}

/* Only the sidecar's checks count across seeds. */
void check_print_totals(void)
{
}
