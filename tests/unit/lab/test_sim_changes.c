/* What the simulator can do to a run beyond its jobs: a bounded window, other workers, a restart, leases.
 * Tiny schedules, worked out by hand, and one that is long enough to learn from. */
#include "base/rng.h"
#include "lab/sim/arms.h"
#include "lib/jobs.h"
#include "lib/testmain.h"

#include <stdlib.h>

enum { MANY = 3000 };

struct world {
    struct sim_options o;
    struct jobs jobs;
    int64_t started_ms[MANY]; /* of each job, the last time */
    char order[16];           /* of the first starts, as letters */
    size_t n;
    uint64_t died, max_waiting;
    int64_t ended_ms;
};

static void note(void *ctx, const struct sim_decision *d)
{
    struct world *w = ctx;
    w->started_ms[d->job] = d->started_at / MONO_MS;
    if (w->n + 1 < sizeof w->order)
        w->order[w->n++] = (char)('a' + d->job % 26);
}

/* Key k0 is level 0, k1 level 1, ... */
static int level_of_key(void *ctx, struct text key)
{
    return key.p[1] - '0';
}

static void run(struct world *w, struct sim_job *jobs, size_t n, unsigned workers, const char *arm)
{
    struct err e = {0};
    struct sim_result result;
    struct sim_split split = {.windows = 1};
    *w = (struct world){.jobs = {.at = jobs, .n = n}};
    sim_options_init(&w->o);
    w->o.workers = workers;
    w->o.map = level_of_key;
    w->o.decided = note;
    w->o.ctx = w;
    ck_assert_msg(sim_arm_apply(&w->o, arm, &e) == 0, "%s", e.msg);
    struct sim_source s = jobs_source(&w->jobs);
    struct sim_plan *plan = sim_plan_new(&s, &split, &e);
    ck_assert_ptr_nonnull(plan);
    ck_assert_msg(sim_run(plan, &s, &w->o, &result, &e) == 0, "%s: %s", arm, e.msg);
    w->died = result.died;
    w->max_waiting = result.max_waiting;
    w->ended_ms = result.ended_at / MONO_MS;
    sim_plan_free(plan);
    sim_result_fini(&result);
}

/* While a runs, b, c (level 2) and d (level 0) come. What is not yet in the window cannot overtake. */
START_TEST(a_window_bounds_who_can_overtake)
{
    struct sim_job jobs[] = {JOB(0, 0, 100), JOB(2, 10, 10), JOB(2, 20, 10), JOB(0, 30, 10)};
    static struct world w;
    run(&w, jobs, ARRAY_SIZE(jobs), 1, "static");
    ck_assert_str_eq(w.order, "adbc");
    run(&w, jobs, ARRAY_SIZE(jobs), 1, "static:window=2");
    ck_assert_str_eq(w.order, "abdc");
    run(&w, jobs, ARRAY_SIZE(jobs), 1, "static:window=1");
    ck_assert_str_eq(w.order, "abcd");
    ck_assert_uint_eq(w.max_waiting, 3);
}
END_TEST

/* The workers take turns, so c waits behind a although the other worker is free from 20 ms on. */
START_TEST(a_prefetched_job_waits_at_its_worker)
{
    struct sim_job jobs[] = {JOB(0, 0, 100), JOB(0, 0, 10), JOB(0, 0, 10), JOB(0, 0, 10)};
    static struct world w;
    run(&w, jobs, ARRAY_SIZE(jobs), 2, "fifo:prefetch=2");
    ck_assert_str_eq(w.order, "abdc");
    ck_assert_int_eq(w.started_ms[2], 100);
    ck_assert_int_eq(w.started_ms[3], 10);
    ck_assert_uint_eq(w.max_waiting, 2);
}
END_TEST

/* From the middle of the arrivals on, 50 ms, there are others. */
START_TEST(workers_come_and_go)
{
    struct sim_job jobs[] = {JOB(0, 0, 30), JOB(0, 0, 30), JOB(0, 100, 30), JOB(0, 100, 30)};
    static struct world w;
    run(&w, jobs, ARRAY_SIZE(jobs), 1, "fifo:workers_later=2");
    ck_assert_int_eq(w.started_ms[1], 30);
    ck_assert_int_eq(w.started_ms[3], 100);
    run(&w, jobs, ARRAY_SIZE(jobs), 2, "fifo:workers_later=1");
    ck_assert_int_eq(w.started_ms[1], 0);
    ck_assert_int_eq(w.started_ms[3], 130);
}
END_TEST

/* a needs two leases: each of its three attempts is cut off, and it waits behind b in between. */
START_TEST(a_lease_ends_an_attempt)
{
    struct sim_job jobs[] = {JOB(0, 0, 100), JOB(0, 10, 10)};
    static struct world w;
    run(&w, jobs, ARRAY_SIZE(jobs), 1, "fifo:lease=50ms");
    ck_assert_str_eq(w.order, "abaa");
    ck_assert_int_eq(w.started_ms[0], 110);
    ck_assert_uint_eq(w.died, 1);
    ck_assert_int_eq(w.ended_ms, 160);
}
END_TEST

/* With its snapshot, a restart changes nothing; without, the order is that of a beginner for a while. */
START_TEST(a_snapshot_is_all_that_a_restart_needs)
{
    static struct sim_job jobs[MANY];
    static struct world without, kept, lost;
    struct rng rng = {5};
    for (int i = 0; i < MANY; i++) {
        unsigned key = (unsigned)(rng_next(&rng) % 4);
        static const int64_t ms[] = {1, 4, 30, 200};
        jobs[i] = (struct sim_job)JOB(key, i * INT64_C(50), ms[key]);
    }
    run(&without, jobs, MANY, 1, "sept");
    run(&kept, jobs, MANY, 1, "sept:restart=kept");
    run(&lost, jobs, MANY, 1, "sept:restart=lost");
    ck_assert(memcmp(kept.started_ms, without.started_ms, sizeof kept.started_ms) == 0);
    ck_assert(memcmp(lost.started_ms, without.started_ms, sizeof lost.started_ms) != 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_window_bounds_who_can_overtake,       workers_come_and_go,
                                  a_prefetched_job_waits_at_its_worker,   a_lease_ends_an_attempt,
                                  a_snapshot_is_all_that_a_restart_needs, NULL};
    return suite_of("sim_changes", tests);
}
