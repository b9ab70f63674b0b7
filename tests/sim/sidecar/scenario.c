/*
 * What a seed decides. The seeds take the stories in turn, and draw the queues, the replicas, the options and all times. Everything is
 * drawn before the run, so that the plain queue gets the same. Times are whole microseconds, as those of libevent's timers are.
 *
 * Some ranges have stories of their own. The seeds from FIRST_BACKLOG on restore beside a backlog. Those from FIRST_CROWDED on do so
 * below a length limit that drops the oldest jobs. In those from FIRST_LIMITED on, a policy adds a length limit later.
 * Those from FIRST_MIXED on are about the order of jobs. From FIRST_WITH_KINDS on, the usual stories get two kinds of
 * jobs and reports. From FIRST_LATE on, the daemons learn how to order a backlog only after they have forwarded it.
 * The seeds from FIRST_FLOODED on have the long floods of floods.c.
 * From FIRST_EXPIRING on, jobs can expire or be dropped (expiry.c).
 *
 * The stories avoid these limits of the product:
 *
 * - A dead job returns into a full intake, whose length limit came after the job was forwarded.
 * - The policy changes the dead-letter exchange of an intake with a length limit, whose work queue has a copy of that exchange.
 * - A work queue that drops jobs holds some already, has workers of its own, or gets the jobs that are forwarded without any worker.
 * - A retry loop with both routing keys (config/route.h) meets a rollback, or a hidden limit of the work queue.
 * - No daemon runs during a backlog in which the plain queue lets many jobs expire, and runs later ones.
 * - The daemons stop after a rollback without the management API, so the restore does not finish.
 */
#include "sim/sidecar/figures/figures.h"
#include "sim/sidecar/short.h"

#include <limits.h>
#include <stdlib.h>

#define SETTLED          (START + 8 * MONO_S) /* the daemons have seen the first workers */
#define STOPPED_AFTER    (4 * MONO_S) /* they leave new jobs in the intake after a rollback */
#define RESTORE_COSTS    (20 * MONO_S)
#define FIRST_BACKLOG    2000000000u
#define FIRST_CROWDED    2010000000u
#define FIRST_LIMITED    2020000000u
#define FIRST_MIXED      2030000000u
#define FIRST_WITH_KINDS 2040000000u
#define FIRST_LATE       2050000000u
#define FIRST_MOVES      2080000000u /* see moves.c */
#define FIRST_FLOODED    2060000000u
#define FIRST_EXPIRING   2070000000u
#define FIRST_THREATS    2090000000u /* see threats.c */
#define FIRST_FIGURES    2100000000u /* see figures/figures.h */
#define FIRST_SHORT      2110000000u /* see short.h */
#define SEEDS_IN_RANGE   10000000u

enum { MOST_IN_FLEET = MAX_WORKERS / 2 };

/* The verdict on health looks back over many minutes. The number is a prime, so that every story gets long runs. */
enum { LONG_RUN_EVERY = 23 };
/* In one seed of so many, the daemons serve so many queues that this one backs off without jobs. */
enum { FLEET_EVERY = 7, QUEUES_IN_FLEET = 200 };
#define LONG_RUN (1200 * MONO_S)

/* The workers of one deployment. The next deployment gets the other half of the numbers. */
struct deployment {
    unsigned first, n;
};

/* ---- jobs ---- */

void add_jobs(struct world *w, unsigned n, mono_t from, mono_t until)
{
    for (unsigned i = 0; i < n && w->n_tasks < STORY_JOBS; i++)
        w->tasks[w->n_tasks++].due_at = from + (until - from) / MONO_US * i / n * MONO_US;
    w->calm_at = mono_max(w->calm_at, until);
}

static void add_burst(struct world *w, mono_t at)
{
    unsigned n = 40 + world_below(w, 60);
    add_jobs(w, n, at, at + (world_chance(w, 50) ? 0 : world_ms(w, 0, 300)));
}

static void add_retries(struct world *w)
{
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        t->n_fails = world_chance(w, 10) ? 1 + world_below(w, 2) : 0;
}

static int by_time(const void *a, const void *b)
{
    const struct task *x = a, *y = b;
    if (x->due_at == y->due_at && x->n_fails == y->n_fails)
        return (int)y->is_long - (int)x->is_long;
    if (x->due_at == y->due_at)
        return (int)x->n_fails - (int)y->n_fails;
    return x->due_at < y->due_at ? -1 : 1;
}

static mono_t draw_duration(struct world *w, const struct task *t)
{
    mono_t usual = w->usual_job / MONO_US * (90 + world_below(w, 21)) / 100 * MONO_US;
    return usual * (t->is_long ? w->site->long_factor : 1);
}

static void complete_jobs(struct world *w)
{
    bool is_routed = w->site->retry_loop == RETRY_TO_INTAKE && world_chance(w, 40) &&
                     !w->site->moves.uses_default_exchange;
    qsort(w->tasks, w->n_tasks, sizeof w->tasks[0], by_time);
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        t->takes = t->takes != 0 ? t->takes : draw_duration(w, t);
        w->longest_job = mono_max(w->longest_job, t->takes);
        w->longest_chain =
            mono_max(w->longest_chain, t->n_fails * (t->takes + w->site->retries_after));
        content_make(w, t, is_routed, world_chance(w, 5) ? 2000 : 0);
    }
    fleet_plan_jobs(w);
}

/* ---- workers ---- */

static void add_worker(struct world *w, mono_t at, unsigned number, enum role role)
{
    fleet_plan_arrival(w, at, number, role, world_ms(w, 1, world_chance(w, 50) ? 20 : 1000));
}

static struct deployment deploy(struct world *w, mono_t at, enum role role, unsigned at_least)
{
    struct deployment d = {.n = at_least + world_below(w, MOST_IN_FLEET + 1 - at_least)};
    for (unsigned i = 0; i < d.n; i++)
        add_worker(w, at + world_ms(w, 0, 300), i, role);
    return d;
}

static void retire(struct world *w, struct deployment d, mono_t at)
{
    for (unsigned i = 0; i < d.n; i++)
        fleet_plan_departure(w, at, d.first + i, world_chance(w, 20));
}

/* Replaces the workers one by one, and returns when that ends. Either the new worker comes first, or two others stay. */
static mono_t answers(struct world *w, struct deployment *d, mono_t at, enum role role)
{
    unsigned next = MOST_IN_FLEET - d->first;
    bool surges = world_chance(w, 50) || d->n < 3;
    for (unsigned i = 0; i < d->n; i++) {
        mono_t then = at + world_ms(w, 1000, 3000);
        add_worker(w, surges ? at : then, next + i, role);
        fleet_plan_departure(w, surges ? then : at, d->first + i, world_chance(w, 20));
        at = then + world_ms(w, 0, 1000);
    }
    d->first = next;
    return at;
}

/* Replaces all workers at once, and returns when that ends. */
static mono_t recreate(struct world *w, struct deployment *d, mono_t at, enum role role)
{
    retire(w, *d, at);
    at += world_ms(w, 0, 3000);
    d->first = MOST_IN_FLEET - d->first;
    for (unsigned i = 0; i < d->n; i++)
        add_worker(w, at, d->first + i, role);
    return at;
}

static enum role moved_role(struct world *w)
{
    return world_chance(w, 70) ? ROLE_BOTH : ROLE_WORK;
}

/* ---- faults ---- */

static void add_fault(struct world *w, mono_t at, enum mishap last)
{
    struct incident f = {.kind = world_below(w, last + 1), .from = at};
    f.replica = &w->replicas[world_below(w, w->n_replicas)];
    if (f.kind >= MISHAP_LINKS)
        f.lasts = world_ms(w, 1, world_chance(w, 50) ? 1000 : 10000);
    w->n_faults++;
    incident_plan(w, f);
}

/* Each fault strikes while a burst is forwarded, or soon after the previous fault. */
static void add_faults_in_bursts(struct world *w, enum mishap last)
{
    mono_t at = SETTLED;
    for (uint32_t n = 1 + world_below(w, 3); n > 0; n--, at += world_ms(w, 500, 12000)) {
        add_burst(w, at);
        add_fault(w, at + world_below(w, 12) * w->replicas[0].latency, last);
        if (world_chance(w, 40))
            add_fault(w, at + world_ms(w, 0, 1500), last);
    }
}

/* ---- the stories ---- */

/* Returns when the last worker of the work queue has left. */
static mono_t roll_back(struct world *w)
{
    struct deployment d = deploy(w, START, moved_role(w), 1);
    mono_t at = SETTLED + world_ms(w, 0, 2000);
    mono_t end = (world_chance(w, 30) ? answers : recreate)(w, &d, at, ROLE_INTAKE);
    add_burst(w, at - world_ms(w, 0, 1000));
    w->site->may_lag = end - at + RESTORE_COSTS;
    return end;
}

static void rollback(struct world *w)
{
    mono_t end = roll_back(w);
    add_jobs(w, 40, START, end + 25 * MONO_S);
    add_burst(w, end + world_ms(w, 0, 20000));
    if (world_chance(w, 30))
        add_retries(w);
}

/* The fault can make a daemon wait for workers all over again. */
static void troubled_rollback(struct world *w)
{
    add_jobs(w, 20, START, roll_back(w));
    w->site->may_lag += RESTORE_COSTS;
    add_fault(w, w->calm_at + world_ms(w, 0, 20000), MISHAP_ALARM);
}

/* The work queue holds more than the intake has room for. The producer is done before the jobs come back. */
static void rollback_into_limit(struct world *w)
{
    struct deployment d = deploy(w, START, moved_role(w), 1);
    w->rabbit.max_length = 10 + world_below(w, 50);
    w->rabbit.has_policy = world_chance(w, 30);
    w->rabbit.overflow = world_chance(w, 70) || w->rabbit.has_policy ? DROP_HEAD : REJECT_PUBLISH;
    w->work->max_length = world_chance(w, 50) ? w->rabbit.max_length : 0;
    w->usual_job = world_ms(w, 300, 900);
    add_jobs(w, 150, SETTLED, SETTLED + 3 * MONO_S);
    mono_t end = recreate(w, &d, SETTLED + 3 * MONO_S, ROLE_INTAKE);
    add_burst(w, end + world_ms(w, 5000, 10000));
    w->site->may_lag = RESTORE_COSTS;
}

/* A stop does not wait long for room, so the daemons must know that the intake has no limit. */
static void removal(struct world *w)
{
    mono_t at = roll_back(w) + world_ms(w, 3000, 20000);
    add_jobs(w, 40, START, at + 5 * MONO_S);
    FOR_EACH_REPLICA (r, w) {
        incident_plan(w, (struct incident){MISHAP_STOP, r, at, MONO_NEVER});
        at += world_chance(w, 50) ? 0 : world_ms(w, 0, 2000);
    }
}

/* One worker gets the package. Later it loses the package, or all workers get it. */
static void canary(struct world *w)
{
    struct deployment d = deploy(w, START, ROLE_INTAKE, 3);
    mono_t at = SETTLED + world_ms(w, 0, 1000);
    add_worker(w, at, 0, ROLE_BOTH);
    add_burst(w, at + world_ms(w, 0, 8000));
    at = answers(w, &d, at + 25 * MONO_S, world_chance(w, 50) ? ROLE_BOTH : ROLE_INTAKE);
    add_jobs(w, 30, SETTLED, at);
    add_burst(w, at + world_ms(w, 0, 8000));
}

static void rolling_deploy(struct world *w)
{
    struct deployment d = deploy(w, START, ROLE_BOTH, 1);
    mono_t end = answers(w, &d, SETTLED, ROLE_BOTH);
    add_burst(w, SETTLED + world_ms(w, 0, 3000));
    add_jobs(w, 60, START, end);
}

/* Workers that consume only the work queue wait until a daemon has counted them. */
static void scale_to_zero(struct world *w)
{
    enum role role = moved_role(w);
    if (world_chance(w, 60)) {
        retire(w, deploy(w, START, role, 1), SETTLED);
        add_jobs(w, 30, SETTLED - world_ms(w, 0, 8000), SETTLED);
    }
    mono_t at = SETTLED + world_ms(w, 0, 10000);
    add_jobs(w, world_chance(w, 30) ? 1 : 100, at, at);
    deploy(w, at + world_ms(w, 1000, 50000), role, 1);
    w->site->may_lag = role == ROLE_WORK ? 3 * MONO_S : 0;
}

static void faults(struct world *w)
{
    deploy(w, START, moved_role(w), 1);
    add_faults_in_bursts(w, MISHAP_NACKS);
    if (world_chance(w, 30))
        add_retries(w);
}

static void limit_work_queue(struct world *w)
{
    w->work->max_length = 10 + world_below(w, 30);
    w->work->has_policy = world_chance(w, 50);
}

static void full_work_queue(struct world *w)
{
    deploy(w, START, moved_role(w), 1);
    limit_work_queue(w);
    add_faults_in_bursts(w, MISHAP_ALARM);
}

/* The intake's length limit rules out copies, so each stop costs the jobs in that replica a delivery. */
static void rollouts_behind_full_queue(struct world *w)
{
    add_worker(w, START, 0, moved_role(w));
    w->rabbit.is_quorum = true;
    w->rabbit.delivery_limit = 1 + world_below(w, w->n_replicas + 2);
    w->rabbit.max_length = STORY_JOBS;
    w->work->max_length = 10 + world_below(w, 30);
    w->usual_job = world_ms(w, 500, 1500);
    add_jobs(w, w->work->max_length + 40, SETTLED, SETTLED + MONO_S);
    mono_t at = SETTLED + 2 * MONO_S;
    for (unsigned i = 0; i < MAX_FAULTS; i++, at += world_ms(w, 2000, 4000)) {
        struct replica *r = &w->replicas[i % w->n_replicas];
        incident_plan(w, (struct incident){MISHAP_STOP, r, at, world_ms(w, 1, 1000)});
    }
    add_jobs(w, 20, SETTLED, at);
}

static void retries_by_key(struct world *w)
{
    deploy(w, START, ROLE_WORK, 1);
    if (world_chance(w, 40)) {
        w->work->max_length = 10 + world_below(w, 30);
        add_burst(w, SETTLED);
    } else {
        add_faults_in_bursts(w, MISHAP_STOP);
    }
    w->site->retry_loop = RETRY_BY_KEYS;
    add_retries(w);
}

/* The first job is retried while the work queue refuses jobs, and a lost link has sent the second one to a worker. */
static void refused_retry(struct world *w)
{
    w->n_replicas = 1;
    w->site->retry_loop = RETRY_BY_KEYS;
    w->site->retries_after = world_ms(w, 5000, 7000);
    deploy(w, START, ROLE_BOTH, 1);
    add_jobs(w, 2, SETTLED, SETTLED + 2 * MONO_S);
    w->tasks[0].n_fails = 1;
    incident_plan(w, (struct incident){MISHAP_NACKS, w->replicas, SETTLED + MONO_S, 8 * MONO_S});
    incident_plan(w, (struct incident){MISHAP_CONSUME_LINK, w->replicas, SETTLED + 2 * MONO_S, 0});
}

/* Any worker comes or goes at any time. One worker can be left with the work queue's backlog, so the speed is not compared. */
static void churn(struct world *w)
{
    mono_t at = START;
    unsigned n_workers = 1 + world_below(w, 4);
    for (uint32_t n = 3 + world_below(w, 6); n > 0; n--) {
        unsigned number = world_below(w, n_workers);
        enum role role = n > 1 ? world_below(w, ROLE_WORK + 1) : 1 + world_below(w, ROLE_WORK);
        if (role == ROLE_NONE)
            fleet_plan_departure(w, at, number, world_chance(w, 50));
        else
            add_worker(w, at, number, role);
        at += world_ms(w, 0, world_chance(w, 50) ? 3000 : 25000);
        add_jobs(w, world_below(w, 50), at - MONO_S, at);
        if (world_chance(w, 20))
            add_fault(w, at - world_ms(w, 0, 1000), MISHAP_NACKS);
    }
    w->site->may_lag = MONO_NEVER;
}

/* Jobs that were forwarded before still run, and the later ones stay in the intake. */
static void lost_api(struct world *w)
{
    deploy(w, START, ROLE_BOTH, 1);
    rules_lose_api(w, SETTLED + MONO_S);
    w->site->rules.drops_from = SETTLED + MONO_S;
    add_jobs(w, 20, SETTLED, SETTLED);
    add_burst(w, SETTLED + MONO_S + 2 * LEARNS_WITHIN);
}

/* The outage is shorter than the minute after which RabbitMQ 4 refuses a count. */
static void work_node_down(struct world *w)
{
    deploy(w, START, moved_role(w), 1);
    w->work->is_quorum = false;
    w->work->delivery_limit = 0;
    mono_t at = SETTLED + world_ms(w, 0, 1000), lasts = world_ms(w, 1000, 55000);
    add_burst(w, SETTLED + world_ms(w, 0, 3000));
    add_jobs(w, 40, SETTLED, at + lasts + 5 * MONO_S);
    incident_plan(w, (struct incident){MISHAP_WORK_NODE, w->replicas, at, lasts});
}

/* ---- restores beside a backlog ---- */

/* Leaves jobs in the work queue, and a backlog in an intake whose policies can no longer be seen.
 * Returns when that backlog is there.
 * The workers finish a job in each `period`. */
static mono_t roll_back_beside(struct world *w, unsigned n_left, unsigned n_backlog, mono_t period)
{
    struct deployment d = deploy(w, START, moved_role(w), 1);
    w->usual_job = period * d.n;
    add_jobs(w, n_left, SETTLED, SETTLED);
    retire(w, d, SETTLED + MONO_S);
    mono_t at = SETTLED + MONO_S + STOPPED_AFTER;
    rules_lose_api(w, at);
    for (unsigned i = 0; i < d.n; i++)
        add_worker(w, at, MOST_IN_FLEET + i, ROLE_INTAKE);
    add_jobs(w, n_backlog, at, at);
    return at;
}

/* The producer publishes all remaining jobs, one in each `period` on average: evenly, in batches, or at random. */
static void keep_producing(struct world *w, mono_t from, mono_t period)
{
    unsigned manner = world_below(w, 3), batch = manner == 1 ? 2 + world_below(w, 7) : 1;
    for (mono_t at = from; w->n_tasks < STORY_JOBS;) {
        at += period / 100 * batch * (manner == 2 ? world_below(w, 201) : 100);
        add_jobs(w, batch, at, at);
    }
}

static void draining_backlog(struct world *w)
{
    roll_back_beside(w, 200, 200, world_ms(w, 150, 500));
}

static void steady_backlog(struct world *w)
{
    mono_t period = world_ms(w, 150, 500);
    keep_producing(w, roll_back_beside(w, 60, 40, period), period);
}

static void hide_limit(struct world *w, uint32_t max_length)
{
    w->rabbit.max_length = max_length;
    w->rabbit.has_policy = true;
    w->rabbit.overflow = DROP_HEAD;
}

static void draining_backlog_at_limit(struct world *w)
{
    draining_backlog(w);
    hide_limit(w, 100 + world_below(w, 100));
}

/* The limit leaves too little room for all jobs of the work queue. */
static void steady_backlog_below_limit(struct world *w)
{
    steady_backlog(w);
    hide_limit(w, 40 + world_below(w, 50));
}

/* The management API keeps working, and shows the limit, which comes with the rollback. */
static void steady_backlog_below_known_limit(struct world *w)
{
    struct rulebook *b = &w->site->rules;
    steady_backlog(w);
    hide_limit(w, 0);
    b->late_limit.at = b->unseen_from;
    b->late_limit.max_length = 40 + world_below(w, 50);
    b->unseen_from = 0;
}

/* ---- jobs that die ---- */

/* The policy changes while jobs wait, and perhaps while no daemon runs. */
static void changing_rules(struct world *w)
{
    deploy(w, START, moved_role(w), 1);
    if (world_chance(w, 40)) {
        add_faults_in_bursts(w, MISHAP_NACKS);
    } else {
        mono_t at = SETTLED + world_ms(w, 0, 3000), lasts = world_ms(w, 1000, 15000);
        enum mishap kind = world_chance(w, 50) ? MISHAP_CRASH : MISHAP_STOP;
        add_burst(w, SETTLED);
        add_jobs(w, 30, SETTLED, at + lasts);
        if (world_chance(w, 60))
            FOR_EACH_REPLICA (r, w)
                incident_plan(w, (struct incident){kind, r, at, lasts});
    }
    rules_draw_changes(w, SETTLED, w->tasks[w->n_tasks - 1].due_at + MONO_S);
    add_burst(w, w->calm_at + world_ms(w, 0, 10000));
}

/* The intake has no room for a job that returns. */
static void deaths_behind_full_intake(struct world *w)
{
    deploy(w, START, moved_role(w), 1);
    rules_draw_bounded_intake(w);
    add_jobs(w, 150, SETTLED, SETTLED + world_ms(w, 1000, 5000));
}

/* No daemon can save the jobs that are in such a work queue, so none comes before the daemons know. */
static void older_work_queue(struct world *w)
{
    struct deployment d = deploy(w, START, ROLE_BOTH, 1);
    mono_t at = SETTLED + 2 * LEARNS_WITHIN;
    rules_draw_older_work_queue(w, world_chance(w, 50) ? START : SETTLED);
    add_burst(w, at);
    if (world_chance(w, 40))
        add_jobs(w, 30, at, answers(w, &d, at, ROLE_BOTH));
    if (world_chance(w, 50))
        add_fault(w, at + world_ms(w, 0, 3000), MISHAP_NACKS);
}

/* A burst overfills the intake when the daemons know of the limit. A classic work queue may still have a backlog then. The model's
 * quorum queue does not keep a dead letter that the intake refuses, so it has none. */
static void late_limit(struct world *w)
{
    mono_t at = SETTLED + LEARNS_WITHIN + STOPPED_AFTER;
    deploy(w, START, ROLE_BOTH, 1);
    rules_draw_late_limit(w, SETTLED);
    add_jobs(w, 10, START, SETTLED);
    if (!w->work->is_quorum && world_chance(w, 50))
        add_jobs(w, 150, SETTLED - MONO_S, SETTLED - MONO_S);
    add_jobs(w, 150, at, at);
    w->calm_at = at + 15 * MONO_S;
}

/* ---- the order of jobs ---- */

/* Returns how long the workers need for each long job of a backlog. */
static mono_t deploy_for_kinds(struct world *w, unsigned long_factor)
{
    struct site *site = w->site;
    site->has_reports = true;
    site->is_shadow = site->are_unheard = false;
    site->prefetch = 1;
    site->long_factor = long_factor;
    site->may_lag = MONO_NEVER; /* `prompt` counts jobs, whatever their kinds */
    w->usual_job = world_ms(w, 1000, 2000) / long_factor / MONO_US * MONO_US;
    struct deployment d = deploy(w, START, ROLE_BOTH, 1);
    return w->usual_job * long_factor / (d.n > 0 ? d.n : 1) / MONO_US * MONO_US;
}

/* One job in `every` is long, or none if that is 0. */
static void add_mix(struct world *w, unsigned n, unsigned every, mono_t from, mono_t until)
{
    struct task *first = w->tasks + w->n_tasks;
    add_jobs(w, n, from, until);
    for (unsigned i = 0; every > 0 && i < n; i++)
        first[i].is_long = i % every == 0;
}

/* The daemons learn both kinds from a trickle of jobs. Returns when those are done. */
static mono_t teach(struct world *w, mono_t per_long)
{
    mono_t until = SETTLED + 30 * per_long;
    add_mix(w, 50, 5, SETTLED, until);
    return until + 5 * MONO_S;
}

static void short_behind_long(struct world *w)
{
    mono_t at = teach(w, deploy_for_kinds(w, 50));
    add_mix(w, 60, 1, at, at + 500 * MONO_MS);
    add_mix(w, 200, 0, at + MONO_S, at + 2 * MONO_S);
    w->site->promise = (struct promise){at, 0.4, 0.85};
}

/* The daemons have seen only two dozen jobs, which came before anything was known. */
static void second_small_burst(struct world *w)
{
    mono_t at = SETTLED + 10 * deploy_for_kinds(w, 17 + world_below(w, 44)) + 5 * MONO_S;
    w->n_replicas = 1;
    add_mix(w, 24, 5, SETTLED, SETTLED + 24 * MONO_MS);
    add_mix(w, 100, 5, at, at + 100 * MONO_MS);
    w->site->promise = (struct promise){at, 0.6, 1};
}

/* Further short jobs come while the first ones run. All together are a quarter of the long jobs' work. */
static void first_deep_backlog(struct world *w)
{
    mono_t per_long = deploy_for_kinds(w, 10), at = teach(w, per_long);
    add_mix(w, 100, 1, at, at);
    add_mix(w, 150, 0, at + MONO_MS, at + MONO_MS);
    add_mix(w, 100, 0, at + MONO_S, at + 15 * per_long);
    w->site->promise = (struct promise){at, 0.45, 0.85};
}

/* Short jobs alone keep the workers busy. They are too small a part of all work so far to lose their level by that. */
static void flood_of_short_jobs(struct world *w)
{
    mono_t per_long = deploy_for_kinds(w, 10), at = SETTLED + 120 * per_long + 5 * MONO_S;
    add_mix(w, 120, 1, SETTLED, at - 5 * MONO_S);
    for (unsigned i = 0; i < w->n_tasks; i++)
        w->tasks[i].is_long = i % 4 != 0;
    add_mix(w, 8, 1, at, at);
    add_mix(w, 270, 0, at + MONO_MS, at + 27 * per_long);
    w->site->promise = (struct promise){at, 1, 1.05};
}

/* The long jobs take what all jobs of the story did, so its time limits still apply. Under a length limit, the number of jobs that
 * run depends on which are dropped, unless all take equally long. */
static void add_kinds(struct world *w)
{
    w->site->has_reports = w->site->has_statuses = true;
    w->site->most_passes = UINT_MAX;
    w->site->long_factor = w->rabbit.max_length > 0 ? 1 : 50;
    w->usual_job = (w->usual_job / MONO_US / w->site->long_factor + 1) * MONO_US;
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        t->is_long = world_chance(w, 60);
}

/* ---- what is learned too late ---- */

enum { LATE_JOBS = 300 };

static mono_t deploy_for_passes(struct world *w)
{
    w->site->has_statuses = true;
    w->site->most_passes = 2;
    return deploy_for_kinds(w, 50);
}

/* Returns the first of the jobs. About one in three is long, in no pattern that RabbitMQ could deal out to the replicas. */
static struct task *add_backlog(struct world *w, mono_t at)
{
    struct task *first = w->tasks + w->n_tasks;
    add_jobs(w, LATE_JOBS, at, at + LATE_JOBS * MONO_MS);
    for (unsigned i = 0; i < LATE_JOBS; i++)
        first[i].is_long = world_chance(w, 33);
    return first;
}

static void backlog_at_first_start(struct world *w)
{
    deploy_for_passes(w);
    add_backlog(w, SETTLED);
    w->site->promise = promise_of_pass(SETTLED);
}

/* The daemons have learned both kinds in shadow mode. Returns when the backlog came. */
static mono_t add_backlog_in_shadow(struct world *w, unsigned slower)
{
    mono_t at = teach(w, slower * deploy_for_passes(w));
    w->usual_job *= slower;
    add_backlog(w, at);
    w->site->is_shadow = true;
    w->site->orders_from = at + world_ms(w, 1000, 2000);
    return at;
}

static void ordering_on_in_backlog(struct world *w)
{
    w->site->promise = promise_of_pass(add_backlog_in_shadow(w, 1));
    daemons_plan_reload(w, w->site->orders_from);
}

/* The simulated daemons have no snapshot, so each new one learns the kinds from the backlog. It waits for 10 s, so the
 * jobs are longer. */
static void ordering_on_by_restart(struct world *w)
{
    w->site->promise = promise_of_pass(add_backlog_in_shadow(w, 5));
    mono_t at = w->site->orders_from;
    FOR_EACH_REPLICA (r, w) {
        incident_plan(w, (struct incident){MISHAP_STOP, r, at, world_ms(w, 1, 500)});
        at += world_ms(w, 0, 1000);
    }
}

static void kind_turns_long(struct world *w)
{
    mono_t at = teach(w, deploy_for_passes(w));
    for (unsigned i = 0; i < w->n_tasks; i++)
        w->tasks[i].is_renamed = !w->tasks[i].is_long && i % 2 == 0;
    for (struct task *t = add_backlog(w, at); t < w->tasks + w->n_tasks; t++)
        t->is_renamed = t->is_long;
    w->site->promise = promise_of_pass(at);
}

/* Three of twenty customers have long jobs. */
static void late_field(struct world *w)
{
    deploy_for_passes(w);
    w->n_replicas = 1;
    w->usual_job *= 3;
    w->site->long_factor = 25;
    add_jobs(w, STORY_JOBS, SETTLED, SETTLED + STORY_JOBS * MONO_MS);
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        t->customer = (char)('a' + world_below(w, 20));
        t->is_long = t->customer < 'd';
    }
    w->site->promise = (struct promise){SETTLED, 0.9, 0.98};
}

/* It makes no promise about the order. */
void sort_backlog(struct world *w)
{
    add_backlog_in_shadow(w, 1);
    daemons_plan_reload(w, w->site->orders_from);
    w->site->most_passes = UINT_MAX;
    add_mix(w, 40, 3, w->site->orders_from, w->site->orders_from + 4 * MONO_S);
}

static void fault_in_pass(struct world *w)
{
    sort_backlog(w);
    struct incident *f = &w->site->ambush.incident;
    f->kind = world_below(w, MISHAP_NACKS + 1);
    f->replica = world_chance(w, 70) ? NULL : &w->replicas[world_below(w, w->n_replicas)];
    f->from =
        world_chance(w, 60) ? world_below(w, 4) * w->replicas[0].latency : world_ms(w, 0, 900);
    f->lasts = f->kind >= MISHAP_LINKS ? world_ms(w, 1, world_chance(w, 50) ? 1000 : 10000) : 0;
    w->site->ambush.after_jobs = 1 + world_below(w, LATE_JOBS - 20);
    w->n_faults++;
    if (world_chance(w, 30))
        add_retries(w);
}

/* The workers also reject and requeue jobs. */
static void rules_change_in_pass(struct world *w)
{
    sort_backlog(w);
    rules_draw_changes(w, w->site->orders_from - 3 * MONO_S, w->site->orders_from + 3 * MONO_S);
}

static void workers_change_in_pass(struct world *w)
{
    sort_backlog(w);
    for (uint32_t n = 1 + world_below(w, 3); n > 0; n--)
        add_worker(w, w->site->orders_from + world_ms(w, 0, 3000), world_below(w, MOST_IN_FLEET),
                   world_chance(w, 50) ? ROLE_BOTH : ROLE_WORK);
}

static void backlog_for_mover(struct world *w)
{
    mono_t at = add_backlog_in_shadow(w, 1);
    daemons_plan_reload(w, w->site->orders_from);
    moves_draw(w, at);
}

/* The estimates are right, and more work comes than the workers can do. */
static void steady_overload(struct world *w)
{
    mono_t per_long = deploy_for_kinds(w, 10), at = teach(w, per_long);
    w->site->has_statuses = true;
    add_mix(w, 350, 10, at, at + (30 + world_below(w, 20)) * per_long);
}

/* ---- the draw ---- */

struct story {
    const char *name;
    void (*make)(struct world *w);
};

static const struct story stories[] = {
    {"a rollback", rollback},
    {"a canary", canary},
    {"a rolling deploy", rolling_deploy},
    {"scaling to zero", scale_to_zero},
    {"a rollback with a fault", troubled_rollback},
    {"a rollback into a limited intake", rollback_into_limit},
    {"a rollback, and Harbinger's removal", removal},
    {"faults", faults},
    {"a full work queue", full_work_queue},
    {"retries by the job's key", retries_by_key},
    {"a refused retry", refused_retry},
    {"churn", churn},
    {"rollouts behind a full work queue", rollouts_behind_full_queue},
    {"the management API fails", lost_api},
    {"the work queue's node is down", work_node_down},
    {"changing rules", changing_rules},
    {"deaths behind a full intake", deaths_behind_full_intake},
    {"an older work queue", older_work_queue},
    {"changing rules", changing_rules}, /* twice, because it has the most variants */
};

/* For the seeds from FIRST_BACKLOG on. */
static const struct story backlogs[] = {
    {"a rollback beside a draining backlog", draining_backlog},
    {"a rollback beside a steady backlog", steady_backlog},
    {"a rollback beside a draining backlog at a hidden limit", draining_backlog_at_limit},
};

/* For those from FIRST_CROWDED on. */
static const struct story crowded[] = {
    {"a rollback beside a steady backlog below a known limit", steady_backlog_below_known_limit},
    {"a rollback beside a steady backlog below a hidden limit", steady_backlog_below_limit},
};

/* For those from FIRST_LIMITED on. */
static const struct story limited = {"a late length limit", late_limit};

/* For those from FIRST_MIXED on. */
static const struct story mixed[] = {
    {"short jobs behind long ones", short_behind_long},
    {"a second small burst", second_small_burst},
    {"a first deep backlog", first_deep_backlog},
    {"a flood of short jobs", flood_of_short_jobs},
};

/* For those from FIRST_LATE on. */
static const struct story late[] = {
    {"a backlog at the first start", backlog_at_first_start},
    {"ordering is turned on in a backlog", ordering_on_in_backlog},
    {"a restart turns ordering on", ordering_on_by_restart},
    {"a kind turns long", kind_turns_long},
    {"a steady overload", steady_overload},
    {"the workers change during a pass", workers_change_in_pass},
    {"the field is found late", late_field},
    {"the rules change during a pass", rules_change_in_pass},
    {"a fault during a pass", fault_in_pass},
    {"a fault during a pass", fault_in_pass},
    {"a fault during a pass", fault_in_pass},
};

/* For those from FIRST_MOVES on. */
static const struct story for_mover = {"a backlog for the mover", backlog_for_mover};
/* For those from FIRST_FLOODED on. */
static const struct story flooded = {"a long flood", floods_make};

/* For those from FIRST_EXPIRING on. */
static const struct story expiring = {"jobs that can expire", expiry_make_story};

/* For those from FIRST_THREATS on. */
static const struct story threat = {"a threat to jobs", threats_draw};

/* For those from FIRST_FIGURES on. */
static const struct story for_figures = {"a pair of traits", figures_make_story};

/* For those from FIRST_SHORT on. */
static const struct story with_short_worker = {"a short worker", short_make_story};

static void make_queue(struct rabbit *q, bool is_quorum)
{
    q->is_quorum = is_quorum;
    q->delivery_limit = is_quorum ? DEFAULT_DELIVERY_LIMIT : 0;
    q->overflow = REJECT_PUBLISH;
    q->on_rejected = deaths_on_rejected;
    q->on_dead = deaths_on_dead;
}

static void make_site(struct world *w)
{
    struct site *site = w->site = world_alloc(w, sizeof *site);
    w->work = &site->work;
    w->on_sent = check_sent;
    w->on_routed = check_routed;
    make_queue(&w->rabbit, world_chance(w, 50));
    make_queue(w->work, w->rabbit.is_quorum && world_chance(w, 50));
    w->work->max_priority = 2;
    w->n_replicas = world_chance(w, 40) ? 1 : 2 + world_chance(w, 30);
    FOR_EACH_REPLICA (r, w)
        r->latency = 50 * MONO_US + (world_chance(w, 85) ? world_ms(w, 0, 2) : world_ms(w, 2, 20));
    w->window_bytes = world_chance(w, 15) ? SMALL_WINDOW : 1 << 20;
    w->usual_job = world_ms(w, 20, 500);
    site->are_unheard = w->n_replicas > 1 && world_chance(w, 25);
    site->window = world_chance(w, 30) ? 16 : 256;
    world_skip_draw(w);
    world_skip_draw(w);
    site->is_shadow = world_chance(w, 20);
    site->prefetch = world_chance(w, 70) ? 1 : MOST_PREFETCH;
    site->retries_after = world_ms(w, 100, 3000);
}

void scenario_make(struct world *w, uint64_t seed)
{
    const struct story *story = &stories[seed % ARRAY_SIZE(stories)];
    if (seed - FIRST_BACKLOG < SEEDS_IN_RANGE)
        story = &backlogs[seed % ARRAY_SIZE(backlogs)];
    if (seed - FIRST_CROWDED < SEEDS_IN_RANGE)
        story = &crowded[seed % ARRAY_SIZE(crowded)];
    if (seed - FIRST_LIMITED < SEEDS_IN_RANGE)
        story = &limited;
    if (seed - FIRST_MIXED < SEEDS_IN_RANGE)
        story = &mixed[seed % ARRAY_SIZE(mixed)];
    if (seed - FIRST_LATE < SEEDS_IN_RANGE)
        story = &late[seed % ARRAY_SIZE(late)];
    if (seed - FIRST_MOVES < SEEDS_IN_RANGE)
        story = &for_mover;
    if (seed - FIRST_FLOODED < SEEDS_IN_RANGE)
        story = &flooded;
    if (seed - FIRST_EXPIRING < SEEDS_IN_RANGE)
        story = &expiring;
    if (seed - FIRST_THREATS < SEEDS_IN_RANGE)
        story = &threat;
    if (seed - FIRST_FIGURES < SEEDS_IN_RANGE)
        story = &for_figures;
    if (seed - FIRST_SHORT < SEEDS_IN_RANGE)
        story = &with_short_worker;
    make_site(w);
    story->make(w);
    if (seed - FIRST_WITH_KINDS < SEEDS_IN_RANGE)
        add_kinds(w);
    complete_jobs(w);
    expiry_complete_jobs(w);
    short_complete_jobs(w);
    rules_plan(w);
    struct site *site = w->site;
    site->lasts_until = seed % LONG_RUN_EVERY == 0 ? LONG_RUN : 0;
    site->n_queues = seed % FLEET_EVERY == 0 ? QUEUES_IN_FLEET : 1;
    if (site->book != NULL)
        figures_complete_story(w);
    TRACE(w,
          "STORY %s: replicas=%u unheard=%d quorum=%d,%d max_length=%u,%u "
          "window=%u bytes=%u prefetch=%u jobs=%u usual=%dms",
          story->name, w->n_replicas, site->are_unheard, w->rabbit.is_quorum, w->work->is_quorum,
          w->rabbit.max_length, w->work->max_length, site->window, (unsigned)w->window_bytes,
          site->prefetch, w->n_tasks, (int)(w->usual_job / MONO_MS));
    FOR_EACH_REPLICA (r, w)
        if (!is_plain(w))
            replica_start(w, r);
}

/* The state is whether a daemon restores. The model has no single active consumer, and is of RabbitMQ 4. */
bool scenario_reaches_all(const uint32_t reached[HOLD_N_STATES])
{
    uint32_t all = ((1u << FORWARD_N_OBSTACLES) - 1) &
                   ~(1u << FORWARD_SINGLE_ACTIVE | 1u << FORWARD_NO_PRIORITIES);
    uint32_t restoring = 1u << FORWARD_NO_WORKERS | 1u << FORWARD_INTAKE_WORKERS;
    return reached[false] == all && (reached[true] & restoring) == restoring;
}
