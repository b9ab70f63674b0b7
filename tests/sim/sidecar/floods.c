/* Floods that keep every worker busy, and the promise to the jobs that wait when one begins. */
#include "sim/sidecar/site.h"

#include <assert.h>
#include <limits.h>

#define TEACHES_FROM (START + 8 * MONO_S)
/* Workers can start jobs that are so close in either order. */
#define DELIVERIES_DIFFER_BY (50 * MONO_MS)

enum { TAUGHT_JOBS = 150, JOBS_AHEAD = 3, JOBS_IN_TENTH = 300 };

/* Each kind has a level of its own. */
enum size { SIZE_SHORT, SIZE_MIDDLE, SIZE_LONG, N_SIZES };

struct flood {
    unsigned n_workers;
    mono_t takes[N_SIZES];
    mono_t at, tenth; /* when it begins, and a tenth of its duration */
};

static void add_job(struct world *w, const struct flood *f, enum size kind, mono_t at)
{
    w->tasks[w->n_tasks++] =
        (struct task){.due_at = at / MONO_US * MONO_US,
                      .takes = f->takes[kind] / MONO_US * (90 + world_below(w, 21)) / 100 * MONO_US,
                      .is_long = kind == SIZE_LONG,
                      .is_renamed = kind == SIZE_MIDDLE};
}

/* The long jobs are so much of the work that the flood does not soon become the last level by itself. Returns when all are done. */
static mono_t teach(struct world *w, const struct flood *f)
{
    static const enum size kinds[] = {SIZE_LONG, SIZE_SHORT,  SIZE_LONG, SIZE_SHORT,
                                      SIZE_LONG, SIZE_MIDDLE, SIZE_LONG};
    mono_t at = TEACHES_FROM;
    for (unsigned i = 0; i < TAUGHT_JOBS; i++) {
        enum size kind = kinds[i % ARRAY_SIZE(kinds)];
        add_job(w, f, kind, at);
        at += f->takes[kind] * 5 / 4 / f->n_workers;
    }
    return at + 2 * f->takes[SIZE_LONG];
}

/* From now on, each kind takes half, once or twice the time that the daemons have learned. */
static void mislead(struct world *w, struct flood *f)
{
    for (enum size kind = 0; kind < N_SIZES; kind++)
        f->takes[kind] = f->takes[kind] / 2 << world_below(w, 3);
}

/* The first jobs occupy the workers, so that the job of each level has to wait. */
static void add_waiting_jobs(struct world *w, const struct flood *f, enum size flooding)
{
    mono_t at = f->at - 100 * MONO_MS;
    for (unsigned i = 0; i < JOBS_AHEAD * f->n_workers; i++)
        add_job(w, f, flooding, at);
    for (enum size kind = 0; kind < N_SIZES; kind++)
        add_job(w, f, kind, at += 10 * MONO_MS);
}

/* The flooding kind alone is more than the workers can do. Some floods also bring up to three times that work in long jobs. */
static void add_flood(struct world *w, struct flood *f, enum size flooding)
{
    mono_t every = f->takes[flooding] * 100 / (105 + world_below(w, 30)) / f->n_workers;
    mono_t long_every = f->takes[SIZE_LONG] * 100 / (10 + world_below(w, 290)) / f->n_workers;
    mono_t next = f->at, next_long = world_chance(w, 30) ? f->at : MONO_NEVER;
    for (unsigned i = 0; i < 10 * JOBS_IN_TENTH; i++) {
        if (next_long < next) {
            add_job(w, f, SIZE_LONG, next_long);
            next_long += long_every;
        } else {
            add_job(w, f, flooding, next);
            next += every;
        }
    }
    f->tenth = (w->tasks[w->n_tasks - 1].due_at - f->at) / MONO_US / 10 * MONO_US;
}

/* One replica or all of them stop or crash early in the flood. They start again, or stay away. */
static void add_outage(struct world *w, const struct flood *f)
{
    struct incident outage = {.kind = world_chance(w, 50) ? MISHAP_STOP : MISHAP_CRASH};
    outage.from = f->at + f->tenth / MONO_US * world_below(w, 20) / 100 * MONO_US;
    outage.lasts = world_chance(w, 30) ? MONO_NEVER : world_ms(w, 1, 5000);
    const struct replica *only =
        world_chance(w, 50) ? &w->replicas[world_below(w, w->n_replicas)] : NULL;
    FOR_EACH_REPLICA (r, w) {
        outage.replica = r;
        if (only == NULL || r == only)
            incident_plan(w, outage);
    }
    w->n_faults++;
}

/* Once the waiting jobs are done, no later job can change the verdict. So the rest of the flood is left out, in both runs. */
static void end_if_decided(struct world *w, const struct action *e)
{
    const struct site *site = w->site;
    bool is_decided = true;
    for (const struct task *t = w->tasks; t->due_at < site->flood.from; t++)
        is_decided = is_decided && t->n_done > 0;
    if (is_decided)
        w->n_tasks = w->n_published;
    else
        world_at(w, w->now + site->flood.tenth, *e);
}

static void end_like_rival(struct world *w, const struct action *e)
{
    w->n_tasks = w->rival->n_tasks;
}

void floods_make(struct world *w)
{
    struct site *site = w->site;
    site->has_reports = true;
    site->has_statuses = world_chance(w, 50);
    site->is_shadow = false;
    site->prefetch = 1;
    site->most_passes = UINT_MAX;
    site->may_lag = MONO_NEVER; /* `prompt` counts jobs, whatever their kinds */

    struct flood f = {.n_workers = 1 + world_below(w, 2)};
    mono_t unit = world_ms(w, 400, 600);
    f.takes[SIZE_SHORT] = unit;
    f.takes[SIZE_MIDDLE] = 5 * unit / 2;
    f.takes[SIZE_LONG] = 6 * unit;
    assert(f.n_workers > 0);
    for (unsigned i = 0; i < f.n_workers; i++)
        fleet_plan_arrival(w, START, i, ROLE_BOTH, MONO_MS);
    f.at = teach(w, &f) / MONO_US * MONO_US;
    if (world_chance(w, 50))
        mislead(w, &f);
    enum size flooding = world_chance(w, 75) ? SIZE_SHORT : SIZE_MIDDLE;
    add_waiting_jobs(w, &f, flooding);
    add_flood(w, &f, flooding);
    if (world_chance(w, 50))
        add_outage(w, &f);
    site->flood.from = f.at;
    site->flood.tenth = f.tenth;
    if (is_plain(w))
        world_at(w, f.at, (struct action){.run = end_like_rival});
    else
        world_at(w, f.at + f.tenth, (struct action){.run = end_if_decided});
    w->calm_at = mono_max(w->calm_at, f.at + f.tenth);
}

static mono_t started_at(const struct world *w, const struct task *t)
{
    return t->due_at + w->site->audit.latencies[t - w->tasks] - t->takes;
}

/*
 * bounded: a job's wait does not grow when the flood behind it lasts ten times as long.
 *
 * A flood that ended after its first tenth would give the same run until then. So the job waits longer in this run only if a job of
 * the other nine tenths starts before it.
 */
void check_floods(struct world *w)
{
    const struct site *site = w->site;
    const struct task *end = w->tasks + w->n_tasks;
    mono_t first_late_start = MONO_NEVER;
    for (const struct task *t = w->tasks; t < end; t++)
        if (t->due_at >= site->flood.from + site->flood.tenth)
            first_late_start = mono_min(first_late_start, started_at(w, t));
    for (const struct task *t = w->tasks; t < end && t->due_at < site->flood.from; t++)
        if (started_at(w, t) - DELIVERIES_DIFFER_BY > first_late_start)
            world_fail(w, INVARIANT_BOUNDED,
                       "job %d waits for %d s, and longer than if the flood had ended after %d s",
                       NUMBER(w, tasks, t), (int)((started_at(w, t) - t->due_at) / MONO_S),
                       (int)(site->flood.tenth / MONO_S));
}
