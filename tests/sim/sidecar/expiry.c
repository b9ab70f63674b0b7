/*
 * Stories in which jobs can expire or be dropped, and what must hold in them. Each invariant stands above its check, with its exceptions.
 *
 * The jobs are of three kinds. The daemons learn them from a trickle, and afterwards they may take half or twice as long. The deadline
 * is a TTL of the queue, or an expiration of all jobs or of one kind. It lies near the plain queue's longest wait.
 */
#include "sim/sidecar/site.h"

#include <limits.h>

#define SETTLED            (START + 8 * MONO_S)
#define STOP_TAKES         (3 * MONO_S)
#define REPLICAS_DIFFER_BY (250 * MONO_MS)
#define AN_HOUR            (3600 * MONO_S)
#define FORWARDING_LAGS    (1 * MONO_S) /* behind a burst, on the slowest link */

enum size { SHORT, MIDDLE, LONG, N_SIZES };
enum { MIDDLE_FACTOR = 5, LONG_FACTOR = 25 };

static const unsigned factors[N_SIZES] = {1, MIDDLE_FACTOR, LONG_FACTOR};

/* ---- parts of the stories ---- */

static enum size kind_of(const struct task *t)
{
    return t->is_long ? LONG : t->is_renamed ? MIDDLE : SHORT;
}

static void add(struct world *w, enum size kind, unsigned n, mono_t from, mono_t lasts)
{
    for (unsigned i = 0; i < n; i++)
        w->tasks[w->n_tasks++] = (struct task){.due_at = from + lasts / MONO_US * i / n * MONO_US,
                                               .is_long = kind == LONG,
                                               .is_renamed = kind == MIDDLE};
    w->calm_at = mono_max(w->calm_at, from + lasts);
}

/* How long all workers together need for such jobs, by the estimates. */
static mono_t time_for(const struct world *w, enum size kind, unsigned n)
{
    return w->usual_job / MONO_US * factors[kind] * n / w->site->expiry.n_workers * MONO_US;
}

/* Deploys the workers, and lets the daemons learn the kinds. Returns when that is over. */
static mono_t prepare(struct world *w)
{
    static const unsigned percents[] = {50, 100, 200};
    struct site *site = w->site;
    struct expiry *x = &site->expiry;
    site->has_reports = site->has_statuses = true;
    site->is_shadow = site->are_unheard = false;
    site->prefetch = 1;
    site->long_factor = LONG_FACTOR;
    site->most_passes = UINT_MAX;
    site->may_lag = MONO_NEVER; /* `prompt` counts jobs, whatever their kinds */
    w->work->is_quorum = w->rabbit.is_quorum;
    w->usual_job = world_ms(w, 30, 80) / MONO_MS * MONO_MS;
    x->n_workers = 1 + world_below(w, 4);
    x->percent = percents[world_below(w, ARRAY_SIZE(percents))];
    for (unsigned i = 0; i < x->n_workers; i++)
        fleet_plan_arrival(w, START, i, ROLE_BOTH, world_ms(w, 1, 20));
    mono_t lasts = time_for(w, LONG, 12) * 2 * x->n_workers;
    add(w, LONG, 12, SETTLED, lasts);
    add(w, MIDDLE, 12, SETTLED + MONO_MS, lasts);
    add(w, SHORT, 36, SETTLED + 2 * MONO_MS, lasts);
    return x->from = SETTLED + lasts + 5 * MONO_S;
}

static void give_life(struct world *w, mono_t life)
{
    struct site *site = w->site;
    life = life / MONO_MS * MONO_MS;
    switch (world_below(w, 4)) {
    case 0: site->rules.arguments.ttl = life; break;
    case 1: site->rules.policies[0].rules.ttl = life; break;
    case 2: site->expiry.lives[world_chance(w, 60) ? LONG : MIDDLE] = life; break;
    default:
        for (unsigned kind = 0; kind < N_SIZES; kind++)
            site->expiry.lives[kind] = life;
    }
}

/* Most jobs start in time on the plain queue, where the longest wait is about `wait` by the estimates. */
static void give_life_near(struct world *w, mono_t wait)
{
    mono_t real = (wait + 2 * w->usual_job * LONG_FACTOR) * w->site->expiry.percent / 100;
    give_life(w,
              FORWARDING_LAGS + real * (80 + world_below(w, world_chance(w, 70) ? 80 : 600)) / 100);
}

/* One replica restarts or crashes, or `most` do so in turn or at once. */
static void disturb(struct world *w, unsigned most, mono_t from, mono_t span)
{
    if (most == 0 || world_chance(w, 35))
        return;
    enum mishap kind = world_chance(w, 70) ? MISHAP_STOP : MISHAP_CRASH;
    mono_t at = from + world_ms(w, 0, (uint32_t)(span / MONO_MS));
    mono_t lasts = world_ms(w, 1, world_chance(w, 50) ? 1000 : (uint32_t)(2 * span / MONO_MS));
    mono_t apart = world_chance(w, 50) ? 0 : lasts + 5 * MONO_S;
    unsigned n = world_chance(w, 30) ? 1 : most;
    for (unsigned i = 0; i < n; i++, w->n_faults++)
        incident_plan(w, (struct incident){kind, &w->replicas[i], at + i * apart, lasts});
    if (n == w->n_replicas && (n == 1 || apart == 0))
        w->site->expiry.outage = (struct incident){kind, NULL, at, lasts};
}

/* ---- the stories ---- */

static void stream_behind_burst(struct world *w)
{
    mono_t at = prepare(w);
    enum size kind = world_chance(w, 70) ? LONG : MIDDLE;
    unsigned n = kind == LONG ? 10 + world_below(w, 20) : 60;
    mono_t wait = time_for(w, kind, n), stream = time_for(w, SHORT, 270);
    add(w, kind, n, at, 0);
    add(w, SHORT, 270, at + world_ms(w, 1, 500), stream * world_below(w, 250) / 100);
    give_life_near(w, wait);
    disturb(w, w->n_replicas, at, wait);
}

static void mixed_bursts(struct world *w)
{
    mono_t from = prepare(w), at = from, done_at = at, wait = 0;
    for (unsigned i = 0; i < 8; i++) {
        enum size kind = world_below(w, N_SIZES);
        unsigned n = 1 + world_below(w, kind == LONG ? 15 : 40);
        add(w, kind, n, at, world_chance(w, 50) ? 0 : world_ms(w, 0, 1000));
        done_at = mono_max(done_at, at) + time_for(w, kind, n);
        wait = mono_max(wait, done_at - at);
        at += time_for(w, kind, n) / 100 * world_below(w, 100) / MONO_US * MONO_US + MONO_MS;
    }
    give_life_near(w, wait);
    disturb(w, w->n_replicas, from, done_at - from);
}

/* The plain queue drops the first of these bursts, and runs later ones. Each job that is saved takes time from those.
 * One daemon keeps running, because without any, the workers take from both queues in turn and save jobs too. */
static void bursts_behind_lasting_backlog(struct world *w)
{
    mono_t at = prepare(w);
    enum size kind = world_chance(w, 60) ? MIDDLE : SHORT;
    unsigned n_long = 10 + world_below(w, 20);
    mono_t wait = time_for(w, LONG, n_long) * w->site->expiry.percent / 100;
    add(w, LONG, n_long, at, 0);
    for (unsigned i = 0; i < 8; i++)
        add(w, kind, 1 + world_below(w, 38), at + world_ms(w, 1, (uint32_t)(wait / MONO_MS)),
            world_chance(w, 50) ? 0 : world_ms(w, 0, 1000));
    w->site->expiry.lives[kind] =
        (FORWARDING_LAGS + wait * (30 + world_below(w, 90)) / 100) / MONO_MS * MONO_MS;
    disturb(w, w->n_replicas - 1, at, wait);
}

/* Short jobs with a brief life arrive while every worker runs a long one. */
static void brief_lives(struct world *w)
{
    mono_t at = prepare(w);
    w->site->expiry.lives[SHORT] = world_ms(w, 100, 500) / MONO_MS * MONO_MS;
    add(w, LONG, 20, at, 0);
    add(w, SHORT, 10, at + 50 * MONO_MS, time_for(w, LONG, 20));
}

/* The backlog lasts for up to a minute. */
static void long_lives(struct world *w)
{
    mono_t at = prepare(w);
    w->site->expiry.percent = 100;
    w->site->expiry.keeps_gain = true;
    add(w, LONG, 25, at, 100 * MONO_MS);
    add(w, SHORT, 150, at + 200 * MONO_MS, 100 * MONO_MS);
    give_life(w, AN_HOUR);
}

/* Twice as many jobs come as the workers can do. All take equally long and none comes as another ends, so that milliseconds do not
 * decide how many are dropped. */
static void overload_under_drop_head(struct world *w)
{
    mono_t at = prepare(w);
    w->site->expiry.percent = 100;
    w->site->rules.inherits_length = true;
    w->rabbit.max_length = 10 + world_below(w, 30);
    w->rabbit.overflow = DROP_HEAD;
    unsigned batch = 2 * w->site->expiry.n_workers;
    mono_t takes = w->usual_job * LONG_FACTOR;
    add(w, LONG, batch, at, 0);
    for (unsigned i = 1; i < 320 / batch; i++)
        add(w, LONG, batch, at + i * takes - takes / 4, 0);
}

void expiry_make_story(struct world *w)
{
    static const struct {
        const char *name;
        void (*make)(struct world *w);
    } stories[] = {
        {"a stream behind a burst that can expire", stream_behind_burst},
        {"bursts that can expire", mixed_bursts},
        {"brief lives", brief_lives},
        {"a stream behind a burst that can expire", stream_behind_burst},
        {"bursts that can expire", mixed_bursts},
        {"lives of an hour", long_lives},
        {"bursts that can expire behind a backlog that cannot", bursts_behind_lasting_backlog},
        {"bursts that can expire", mixed_bursts},
        {"an overload under drop-head", overload_under_drop_head},
    };
    uint32_t drawn = world_below(w, ARRAY_SIZE(stories));
    const struct expiry *x = &w->site->expiry;
    stories[drawn].make(w);
    TRACE(w, "EXPIRY %s: workers=%u percent=%u expirations=%d,%d,%d ms", stories[drawn].name,
          x->n_workers, x->percent, (int)(x->lives[SHORT] / MONO_MS),
          (int)(x->lives[MIDDLE] / MONO_MS), (int)(x->lives[LONG] / MONO_MS));
}

void expiry_complete_jobs(struct world *w)
{
    const struct expiry *x = &w->site->expiry;
    for (struct task *t = w->tasks; t < w->tasks + w->n_tasks && x->from != 0; t++) {
        if (w->rabbit.max_length > 0 && t->is_long)
            t->takes = w->usual_job * LONG_FACTOR;
        t->takes *= kind_of(t) == MIDDLE ? MIDDLE_FACTOR : 1;
        if (t->due_at >= x->from)
            t->takes = t->takes / MONO_US * x->percent / 100 * MONO_US;
        w->longest_job = mono_max(w->longest_job, t->takes);
        if (x->lives[kind_of(t)] > 0 && (t->due_at >= x->from || x->keeps_gain))
            content_set_expiration(w, t, x->lives[kind_of(t)]);
    }
}

/* ---- the invariants ---- */

static mono_t life_of(const struct world *w, const struct task *t)
{
    return mono_min(rules_shortest_ttl(w, t->due_at), content_expiration(&t->content));
}

/* The time until a worker first got the job, or MONO_NEVER. */
static mono_t wait_of(const struct world *w, const struct task *t)
{
    mono_t at = w->site->expiry.delivered_at[t - w->tasks];
    return at == 0 ? MONO_NEVER : at - t->due_at;
}

void expiry_note_delivery(struct world *w, const struct task *t)
{
    mono_t *at = &w->site->expiry.delivered_at[t - w->tasks];
    *at = *at == 0 ? w->now : *at;
}

/* How long no daemon took jobs, if all were down at once. A new one needs a moment to count the workers. */
static mono_t outage_of(const struct world *w)
{
    const struct incident *outage = &w->site->expiry.outage;
    return outage->from == 0 ? 0 : outage->lasts + 5 * MONO_S;
}

/* How long the workers need for the jobs that come while the daemons stop. */
static mono_t work_during_stop(const struct world *w)
{
    const struct expiry *x = &w->site->expiry;
    mono_t work = 0;
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        if (t->due_at > x->outage.from - FORWARDING_LAGS && t->due_at < x->outage.from + STOP_TAKES)
            work += t->takes;
    return work / x->n_workers;
}

/* The longest wait on the plain queue of a job whose place this one may have. */
static mono_t plain_wait_of(const struct world *w, const struct world *plain, const struct task *t)
{
    const struct task *own = &plain->tasks[t - w->tasks], *end = plain->tasks + plain->n_tasks;
    mono_t wait = wait_of(plain, own);
    for (const struct task *u = own; w->n_replicas > 1 && u < end; u++)
        if (u->due_at - own->due_at < REPLICAS_DIFFER_BY && kind_of(u) >= kind_of(own))
            wait = mono_max(wait, wait_of(plain, u));
    return wait;
}

/*
 * timely: no job expires that the plain queue delivers.
 *
 * - Several workers do not finish the same work at the same moments if its order differs. So the plain queue must have had one job's
 *   duration to spare, and the time that forwarding takes.
 * - Replicas forward side by side, so a job can change places with one that is no shorter and came in the same moment.
 * - After all daemons have crashed, the workers take from both queues in turn, and no daemon can prevent that. A job in the work queue
 *   can then lose as much time as the outage lasts.
 * - The jobs that reach the intake while the last daemon stops are ahead of the backlog that it hands over.
 */
static void check_timely(struct world *w, const struct world *plain, const struct task *t)
{
    const struct incident *outage = &w->site->expiry.outage;
    mono_t plain_wait = plain_wait_of(w, plain, t);
    mono_t margin = w->longest_job + FORWARDING_LAGS;
    if (outage->kind == MISHAP_CRASH && t->due_at <= outage->from)
        margin += outage_of(w);
    if (outage->kind == MISHAP_STOP && t->due_at <= outage->from)
        margin += work_during_stop(w);
    if (wait_of(w, t) == MONO_NEVER && plain_wait < life_of(w, t) - margin)
        world_fail(w, INVARIANT_TIMELY, "job %d expires, and waits %d of %d ms on the plain queue",
                   NUMBER(w, tasks, t), (int)(plain_wait / MONO_MS),
                   (int)(life_of(w, t) / MONO_MS));
}

/*
 * fresh: no worker gets a job after its deadline.
 *
 * - A job keeps its whole life if forwarding has taken less than 1 % of it, and AMQP does not tell how long a running daemon has lagged.
 * - A daemon that finds jobs in both queues forwards those of the intake, so that they do not overtake. Their time there is added.
 */
static void check_fresh(struct world *w, const struct task *t)
{
    const struct incident *outage = &w->site->expiry.outage;
    mono_t life = life_of(w, t), wait = wait_of(w, t);
    if (life == MONO_NEVER || wait == MONO_NEVER)
        return;
    mono_t margin = life / 99 + mono_min(life, FORWARDING_LAGS);
    if (w->site->expiry.found_both && t->due_at < outage->from + outage_of(w))
        margin += outage_of(w);
    if (wait > life + margin)
        world_fail(w, INVARIANT_FRESH, "job %d is delivered after %d of %d ms", NUMBER(w, tasks, t),
                   (int)(wait / MONO_MS), (int)(life / MONO_MS));
}

void expiry_note_start(struct world *w)
{
    w->site->expiry.found_both |= w->work->n_ready > 0;
}

static double mean_wait_ms(const struct world *w)
{
    double mean = 0;
    unsigned n = 0;
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++)
        if (t->due_at >= w->site->expiry.from && wait_of(w, t) != MONO_NEVER)
            mean += (mono_to_ms(wait_of(w, t)) - mean) / ++n;
    return mean;
}

/* faster: a deadline of an hour does not cost the gain in a backlog of a minute. */
static void check_gain(struct world *w, const struct world *plain)
{
    double ratio = mean_wait_ms(w) / mean_wait_ms(plain);
    if (ratio > (w->work->is_quorum ? 0.95 : 0.5))
        world_fail(w, INVARIANT_FASTER, "the mean wait is %.2f of the plain queue's", ratio);
}

/* newest: under drop-head, the jobs that run are as new as on the plain queue. */
static void check_newest(struct world *w, const struct world *plain)
{
    double own = mean_wait_ms(w);
    double control = mean_wait_ms(plain);
    if (own > control + mono_to_ms(w->longest_job))
        world_fail(w, INVARIANT_NEWEST, "the jobs that run have waited %.0f ms, and not %.0f ms",
                   own, control);
}

void check_expiries(struct world *w, const struct world *plain)
{
    if (w->site->expiry.from == 0)
        return;
    if (w->rabbit.max_length > 0) {
        check_newest(w, plain);
        return;
    }
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        check_timely(w, plain, t);
        check_fresh(w, t);
    }
    if (w->site->expiry.keeps_gain)
        check_gain(w, plain);
}

/* ordered: the replicas may leave a backlog to the workers if its jobs have deadlines, and have waited while none of them took jobs. */
bool expiry_excuses_pause(const struct world *w, mono_t resumes_within)
{
    const struct audit *a = &w->site->audit;
    const struct expiry *x = &w->site->expiry;
    bool has_deadlines = rules_shortest_ttl(w, START) != MONO_NEVER ||
                         x->lives[SHORT] + x->lives[MIDDLE] + x->lives[LONG] > 0;
    return has_deadlines && x->left_at != 0 && w->now - x->left_at <= resumes_within &&
           a->staffing == STAFF_ENOUGH;
}

/* Such a backlog lasts from a fault or a change of the staffing until the intake has stayed empty. */
void expiry_watch_intake(struct world *w, mono_t resumes_within)
{
    const struct audit *a = &w->site->audit;
    struct expiry *x = &w->site->expiry;
    mono_t since = mono_max(mono_max(a->staffed_at, a->troubled_until), x->left_at);
    if (w->rabbit.n_ready > 0 && w->now - since <= resumes_within)
        x->left_at = w->now;
}
