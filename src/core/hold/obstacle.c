/*
 * Finds the first obstacle that applies.
 *
 * Most obstacles are facts that can be read at any time, and they end with their cause. The *setbacks* are
 * different: a foreign consumer, a stall and turnover. Passing the workers hides their signs, so they would seem to
 * end at once, and each new attempt to hold would mark another backlog as redelivered. A setback therefore lasts for
 * a pause beyond its latest sign. The pause doubles whenever an attempt has had such a cost, up to LONGEST_PAUSE,
 * and starts over after CALM_RESETS without an interruption. So a lasting cause costs ever fewer returns, and a
 * passing one costs only a short time without ordering.
 *
 * obstacle_find() evaluates every condition, even behind one that applies, because several of them keep a time since
 * which they hold.
 *
 * The obstacles, and when each passes the workers:
 *
 *   bypass      An operator has run `harbinger bypass`. At once.
 *   connection  The daemon's login is refused (at once), or its connection is down (after 5 s).
 *   refused     RabbitMQ refuses the daemon's consumer (at once), or does not confirm it (after 5 s).
 *   unchecked   The queue is missing, may have been replaced, or is not checked yet, or RabbitMQ has not answered about the
 *               reports queue for 2 s. At once, but at the daemon's start, connections wait up to 5 s for the check.
 *   rule        Harbinger cannot keep a rule of the queue. When the held jobs are done, or after 10 s.
 *   shadow      The queue is in shadow mode. The same.
 *   drain       An operator has run `harbinger drain`. When the held jobs are done, or after 30 s.
 *   foreign     A consumer does not come through Harbinger. Within about 2 s.
 *   stall       No job has started for 5 s although a worker had room and a job waited, or RabbitMQ does not answer. At once.
 *   turnover    Workers leave before they get the held jobs. At once.
 *   replica     Another replica passes its workers, which would starve if this one held the backlog. At once.
 *   removed     A reload has removed the queue. At once.
 *   idle        There has been no worker for intake.idle_after.
 *   old_backlog The queue or its recent jobs have a TTL, and the jobs that wait in RabbitMQ may be older than a twentieth of it.
 *               Holding does not begin, unless a kind is limited or paused.
 *   stopping    The daemon is stopping.
 *
 * intake.hold: always overrides shadow, foreign, replica and old_backlog. A replica does not stop holding for lack of workers with that option or
 * with intake.idle_after: 0, on an auto-delete queue, or just after it has served gRPC workers.
 *
 * Each replica can cost a waiting job a delivery, as in a rollout, so a delivery limit below the number of replicas plus 2 is a rule
 * that forbids holding. A running replica waits for 7 s first, because one that has crashed is still counted for a moment. Meanwhile
 * its prefetch grows no further than its workers' slots. It holds again as soon as the limit is high enough, or a minute after the
 * surplus replicas have gone.
 *
 * To add an obstacle:
 *
 *   1. Add what the daemon knows to struct hold_facts, and set it in proxy/steering_facts.c.
 *   2. Add a name to HOLD_OBSTACLE_MAP, its condition to obstacle_find(), and its sentence and fix to proxy/steering_report.c.
 *   3. Add its cause to the simulation's faults, and a row to the list above.
 *
 * A queue's rule needs none of this: give a reason in queue_steps_aside().
 */
#include "core/hold/hold_internal.h"

/* A replica that has crashed is counted beside its successor until it has been silent for 5 s. */
#define TOO_MANY_AFTER (7 * MONO_S)
#define TOO_MANY_FOR   (60 * MONO_S)

enum { FRESH_PART = 20 }; /* of the TTL */

const char *hold_obstacle_name(enum hold_obstacle obstacle)
{
#define HOLD_OBSTACLE_NAME(name, word) [name] = (word),
    static const char *const names[] = {HOLD_OBSTACLE_MAP(HOLD_OBSTACLE_NAME)};
#undef HOLD_OBSTACLE_NAME
    return names[obstacle];
}

/* A replica that cannot tell its consumers shares its backlog only with replicas that hold. If this one took it for
 * foreign and passed, the workers here would starve. */
bool obstacle_heeds_count(const struct step *s)
{
    return !s->o->always && !s->peers.is_uncounted;
}

/* Passing helps only workers that can be passed. Bound ones are better off with the jobs that are here, and with the acks
 * that wait for the connection. */
static bool lacks_connection(const struct step *s)
{
    const struct hold_intake *i = &s->f->intake;
    track(s, &s->h->link_down_since, !i->link_is_up);
    if (s->h->decision.state == HOLD_HOLDING && !has_passable_workers(s) &&
        (i->unacked > 0 || i->awaited > 0))
        return false;
    return !i->link_is_up &&
           (i->login_is_refused || has_lasted(s, s->h->link_down_since, PATIENCE));
}

static bool is_refused(const struct step *s)
{
    const struct hold_intake *i = &s->f->intake;
    track(s, &s->h->unsubscribed_since,
          s->h->decision.limit > 0 && i->link_is_up && !is_subscribed(s));
    return !is_subscribed(s) &&
           (i->is_refused || has_lasted(s, s->h->unsubscribed_since, PATIENCE));
}

/* A *stall* is a worker with room and a waiting job, but no start for PATIENCE. The test does not ask for the cause,
 * so it also catches faults that nobody has foreseen. While RabbitMQ does not answer, jobs may be waiting there. */
static bool has_stalled(const struct step *s)
{
    struct hold *h = s->h;
    const struct hold_facts *f = s->f;
    /* The jobs that another replica gives back may return to it before a count sees them. */
    bool waits_elsewhere = s->peers.one_has_spare && s->o->idle_after > 0 && f->intake.waiting == 0;
    bool job_waits = f->intake.startable > 0 || f->queue.spilled > 0 || h->count.ready > 0 ||
                     h->count.unanswered_since != 0 || waits_elsewhere;
    /* A worker that polls shows its room only now and then. */
    bool has_room =
        f->workers.has_room || (h->stalled_since != 0 && was_within(s, h->polled_at, PATIENCE));
    /* A backlog of paused jobs gives the workers nothing to do, however fast it is taken. */
    bool sorts_out = f->queue.n_put_aside != h->n_put_aside && f->intake.startable == 0;
    track(s, &h->stalled_since,
          (was_taking(s) || s->now < h->drains_until) && f->intake.link_is_up && job_waits &&
              has_room && f->workers.n_started == h->n_started && !sorts_out);
    h->n_put_aside = f->queue.n_put_aside;
    h->n_started = f->workers.n_started;
    /* An intake that cannot subscribe has an obstacle of its own, which ends without a pause. Its time begins a count and
     * up to a tick later. */
    return f->workers.has_room && has_lasted(s, h->stalled_since, PATIENCE) &&
           !has_lasted(s, h->unsubscribed_since, PATIENCE - 2 * ASK_USUALLY);
}

static void note_setback(const struct step *s, enum hold_obstacle setback)
{
    struct hold *h = s->h;
    if (h->decision.state == HOLD_HOLDING || setback == HOLD_STALL) {
        bool has_cost = setback == HOLD_STALL || s->f->intake.waiting + s->f->queue.spilled > 0;
        h->pause = h->pause > 0 && has_cost ? mono_min(2 * h->pause, LONGEST_PAUSE) : FIRST_PAUSE;
        h->interrupted_at = s->now;
    }
    h->setback = setback;
    /* One answer can miss a foreign consumer while a worker at the proxy comes or goes, or the intake subscribes.
     * Workers that are passed, or served for a pinned job, lose nothing by waiting for more answers.
     * But a first worker that is passed takes its whole prefetch. */
    bool can_wait = h->decision.passes_through || s->f->intake.has_pinned;
    h->calm_at = s->now + mono_max(h->pause, can_wait ? HEADCOUNT_LASTS : 0);
}

static bool has_foreign_consumer(const struct step *s)
{
    struct hold *h = s->h;
    bool heeds = obstacle_heeds_count(s);
    bool keeps_jobs = h->decision.state == HOLD_HOLDING || s->now < h->drains_until;
    headcount_watch(&h->count, heeds && keeps_jobs, s->now);
    return heeds && (h->count.foreign > 0 || headcount_has_frequent_excess(&h->count));
}

static enum hold_obstacle find_setback(const struct step *s)
{
    struct hold *h = s->h;
    if (has_lasted(s, h->interrupted_at, CALM_RESETS) && h->setback != HOLD_TURNOVER)
        h->pause = 0;
    bool stalled = has_stalled(s), turns_over = turnover_does_harm(s);
    if (stalled)
        contact_note_stall(s);
    if (has_foreign_consumer(s))
        note_setback(s, HOLD_FOREIGN);
    else if (stalled)
        note_setback(s, HOLD_STALL);
    else if (turns_over)
        note_setback(s, HOLD_TURNOVER);
    else if ((s->now >= h->calm_at && !h->contact.is_lost) ||
             (h->setback == HOLD_FOREIGN && s->o->always))
        h->setback = HOLD_NO_OBSTACLE;
    return h->setback;
}

/* A new pause finds jobs in the intake that nobody has sorted out, and further ones follow. But a consumer would keep a queue
 * from expiring. */
static bool takes_paused_jobs(const struct step *s)
{
    const struct hold_queue *q = &s->f->queue;
    if (was_taking(s) || q->paused_lanes < s->h->n_heeded_pauses)
        s->h->n_heeded_pauses = q->paused_lanes;
    return q->paused_lanes > (was_taking(s) ? 0 : s->h->n_heeded_pauses) && !q->expires;
}

/* A redelivery may be that of a finished job, whose ack would be forgotten without a subscription. That of a waiting job
 * is no reason to stay, and renewals would supply such reasons for ever. */
static bool is_idle(const struct step *s)
{
    const struct hold_intake *i = &s->f->intake;
    bool sorts_out = takes_paused_jobs(s);
    if (s->o->idle_after == 0 || s->h->worked_at == s->now)
        return false;
    /* Jobs that stay in RabbitMQ call for workers, because their kind is not known. So paused ones are taken even without workers. */
    if (sorts_out && i->startable == 0 && s->peers.slots == 0)
        return false;
    return !was_taking(s) || !(was_within(s, s->h->worked_at, s->o->idle_after) ||
                               i->awaited > i->waiting + i->returning);
}

/* RabbitMQ closes the channel of a consumer that is passed to a deleted queue, whereas a deletion only cancels consumers.
 * So local workers stay until it is known whether the queue exists. */
static bool is_unchecked(const struct step *s)
{
    const struct hold_queue *q = &s->f->queue;
    return q->is_unchecked ||
           (q->is_in_doubt && (s->h->decision.passes_through || s->f->workers.local == 0));
}

/* When the replicas lose their connections one after another, each costs a waiting job a delivery. An earlier fault and sharing
 * the job may have cost two before. To step aside costs one too, so the obstacle outlasts the restart of a replica. */
static bool has_too_many_replicas(const struct step *s)
{
    struct hold *h = s->h;
    uint32_t limit = s->f->queue.delivery_limit;
    bool are_too_many = limit > 0 && s->peers.n_staying > 0 && s->peers.n_staying + 2 >= limit;
    bool is_held = h->decision.state == HOLD_HOLDING || s->peers.holding > 0;
    bool is_free = !is_held && was_within(s, h->started_at, TOO_MANY_AFTER);
    track(s, &h->too_many_since, are_too_many);
    if (has_lasted(s, h->too_many_since, is_free ? 0 : TOO_MANY_AFTER)) {
        h->too_many_until = s->now + TOO_MANY_FOR;
        h->too_low_limit = limit;
    } else if (s->now >= h->too_many_until || limit != h->too_low_limit) {
        h->too_low_limit = 0;
    }
    return h->too_low_limit > 0;
}

/* A job that has waited for just one other would still run at the consumer timeout. It is then requeued, and another replica
 * would run it again. A classic queue's jobs are renewed early instead. The obstacle ends at a shorter job than it begins. */
static bool has_no_time_to_wait(const struct step *s)
{
    struct hold *h = s->h;
    if (s->peers.n_staying > 0)
        h->accompanied_at = s->now;
    mono_t longest = h->has_long_jobs ? s->o->timeout / 3 : s->o->timeout / 5 * 2;
    h->has_long_jobs = !s->f->queue.is_classic && was_within(s, h->accompanied_at, SHARED_FOR) &&
                       s->o->timeout > 0 && s->f->workers.mean_job > longest;
    return h->has_long_jobs;
}

/* AMQP does not tell a job's age, so the TTL of a held job counts from its receipt. Only RabbitMQ can expire an older one in time. */
static bool has_old_backlog(const struct step *s)
{
    struct hold *h = s->h;
    const struct hold_facts *f = s->f;
    if (h->count.ready == 0 && f->intake.waiting + f->intake.returning + f->queue.spilled == 0 &&
        f->answer.is_new && !s->peers.one_has_spare)
        h->clear_at = h->count.as_of;
    bool has_begun = h->decision.state == HOLD_HOLDING || s->peers.holding > 0;
    return f->queue.ttl > 0 && h->count.ready > 0 && !has_begun && !s->o->always &&
           !f->queue.has_limits && !was_within(s, h->clear_at, f->queue.ttl / FRESH_PART);
}

enum hold_obstacle obstacle_find(const struct step *s)
{
    const struct hold_facts *f = s->f;
    enum hold_obstacle setback = find_setback(s);
    bool has_long_jobs = has_no_time_to_wait(s);
    const bool applies[HOLD_N_OBSTACLES] = {
        [HOLD_STOPPING] = f->is_stopping,
        [HOLD_REMOVED] = f->is_removed,
        [HOLD_BYPASS] = f->bypassed,
        [HOLD_CONNECTION] = lacks_connection(s),
        [HOLD_UNCHECKED] = is_unchecked(s),
        /* RabbitMQ would refuse the intake beside an exclusive consumer. */
        [HOLD_RULE] = has_too_many_replicas(s) || has_long_jobs || f->queue.has_rule ||
                      (f->workers.has_exclusive && f->workers.passed > 0),
        [HOLD_DRAIN] = f->is_drained,
        [HOLD_SHADOW] = s->o->is_shadow && !s->o->always,
        [HOLD_FOREIGN] = setback == HOLD_FOREIGN,
        [HOLD_STALL] = setback == HOLD_STALL,
        [HOLD_TURNOVER] = setback == HOLD_TURNOVER,
        [HOLD_REFUSED] = is_refused(s),
        [HOLD_REPLICA] = s->peers.one_insists && !s->o->always,
        [HOLD_IDLE] = is_idle(s),
        [HOLD_OLD_BACKLOG] = has_old_backlog(s),
    };
    for (enum hold_obstacle o = HOLD_STOPPING; o < HOLD_N_OBSTACLES; o++)
        if (applies[o])
            return o;
    return HOLD_NO_OBSTACLE;
}
