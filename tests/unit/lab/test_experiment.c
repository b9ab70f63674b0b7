/* What the golden tests of `harbinger simulate` and `harbinger lab` do not reach. */
#include "lab/experiment/lab.h"

#include "lib/testmain.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- runs ---- */

static sem_t told;
static struct simulate_progress first;

static void tell(const struct simulate_progress *p)
{
    if (first.n_runs == 0)
        first = *p;
    sem_post(&told);
}

/* The first job starts when somebody has heard of the run. */
static void hold(void *log, const struct sim_decision *d)
{
    if (d->job == 0)
        sem_wait(log);
}

static void add_job(struct trace_set *set, int64_t arrival_us)
{
    struct trace_job job = {.arrival_us = arrival_us,
                            .duration_us = 1000,
                            .size = TRACE_NO_SIZE,
                            .producer = TRACE_NO_PRODUCER};
    ck_assert_int_eq(names_add(&set->keys, text_of("mail"), &job.key, NULL), 0);
    ck_assert_int_eq(trace_set_add(set, &job), 0);
}

/* So many jobs of 1 ms, 5 ms apart, by each arm. */
static void run_jobs(struct simulate *s, unsigned n_jobs)
{
    static struct simulate_keys keys;
    struct sim_options o;
    struct err e;
    sim_options_init(&o);
    simulate_keys_init(&keys);
    trace_set_init(&s->input.set);
    for (int64_t i = 0; i < n_jobs; i++)
        add_job(&s->input.set, 5000 * i);
    s->keys = &keys;
    s->input.name = "mails";
    s->n_loads = 1;
    s->split = (struct sim_split){.by = SIM_BY_ROWS, .windows = 1, .windows_by = SIM_BY_ROWS};
    ck_assert_int_eq(simulate_make_runs(s, &o, &e), 0);
    ck_assert_int_eq(simulate_make_plan(s, &e), 0);
    ck_assert_int_eq(simulate_run_all(s, &e), 0);
    for (unsigned i = 0; i < s->n_arms; i++)
        ck_assert_uint_eq(s->runs[i].result.all.n, n_jobs);
    simulate_fini(s);
    simulate_input_fini(&s->input);
    simulate_keys_fini(&keys);
}

/* On the command line only a terminal is told. */
START_TEST(progress_is_told_while_a_run_goes_on)
{
    struct simulate s = {.arms = {"fifo"},
                         .n_arms = 1,
                         .n_threads = 1,
                         .decided = hold,
                         .log = &told,
                         .progress = tell};
    ck_assert_int_eq(sem_init(&told, 0, 0), 0);
    run_jobs(&s, 2);
    ck_assert_uint_eq(first.n_runs, 1);
    ck_assert_uint_eq(first.n_ended, 0);
    ck_assert(first.share >= 0 && first.share < 1);
}
END_TEST

static void meet(void *log, const struct sim_decision *d)
{
    if (d->job == 0)
        pthread_barrier_wait(log);
}

/* None goes on before all have begun, so that ThreadSanitizer sees whatever they share. */
START_TEST(runs_go_on_side_by_side)
{
    pthread_barrier_t all;
    struct simulate s = {.arms = {"predictive", "predictive", "sept", "sept"},
                         .n_arms = 4,
                         .n_threads = 4,
                         .decided = meet,
                         .log = &all};
    ck_assert_int_eq(pthread_barrier_init(&all, NULL, s.n_threads), 0);
    run_jobs(&s, 2000);
    pthread_barrier_destroy(&all);
}
END_TEST

/* ---- measured runs ---- */

enum { WINDOWS = 5 };

/* The mean of `new` has to be 15 % below that of `old`. */
static void make_experiment(struct lab_experiment *x)
{
    *x = (struct lab_experiment){.name = "x", .measured = true, .n_loads = 1, .n_variants = 1};
    x->n_seeds = x->n_criteria = x->n_gates = 1;
    x->split.windows = WINDOWS;
    x->criteria[0] = (struct lab_criterion){.name = "A", .arm = "new", .base = "old", .of = "all"};
    x->criteria[0].offset = offsetof(struct sim_figures, mean_ms);
    x->criteria[0].c = (struct stats_criterion){.rule = STATS_CHANGE, .bar = -0.15};
    x->gates[0] = (struct lab_gate){.name = "gate", .n = 1};
    stats_bootstrap_init(&x->bootstrap);
    simulate_keys_init(&x->keys);
}

/* A log has no jobs for some of the time, and not the same time with each arm. */
START_TEST(windows_count_that_both_arms_have)
{
    static const double means[2][WINDOWS] = {{50, 0, 50, 50, 0}, {100, 100, 0, 100, 0}};
    static struct sim_window windows[2][WINDOWS];
    static struct simulate_run runs[2];
    struct simulate s = {.arms = {"new", "old"}, .n_arms = 2, .n_loads = 1, .runs = runs};
    for (unsigned arm = 0; arm < 2; arm++) {
        runs[arm].result.windows = windows[arm];
        runs[arm].result.n_windows = WINDOWS;
        for (unsigned w = 0; w < WINDOWS; w++) {
            windows[arm][w].all.n = means[arm][w] > 0;
            windows[arm][w].all.mean_ms = means[arm][w];
        }
    }
    for (unsigned block = 1; block <= 3; block++) { /* two windows are left: no block of three */
        struct lab_experiment x;
        struct lab lab = {.x = &x};
        struct err e;
        make_experiment(&x);
        x.by_window = true;
        x.bootstrap.block = block;
        ck_assert_int_eq(lab_begin(&lab, &e), 0);
        lab_take(&lab, &s, 0);
        ck_assert_int_eq(lab_judge(&lab, &e), 0);
        ck_assert_int_eq(lab.verdicts[0].status, block < 3 ? STATS_PASS : STATS_INSUFFICIENT);
        ck_assert_double_eq(lab.verdicts[0].interval.point, block < 3 ? -0.5 : 0);
        ck_assert_int_eq(lab_gate_passes(&lab, &x.gates[0], 0, 0), block < 3);
        ck_assert_int_eq(lab_gate_open(&lab, &x.gates[0], 0, 0), block == 3);
        lab_fini(&lab);
    }
}
END_TEST

static void write_file(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");
    ck_assert_ptr_nonnull(f);
    ck_assert_int_ge(fputs(text, f), 0);
    ck_assert_int_eq(fclose(f), 0);
}

START_TEST(folder_may_have_a_pattern_for_a_name)
{
    char dir[] = "/tmp/harbinger-experiment-XXXXXX", command[64];
    struct lab_judged *j = calloc(1, sizeof *j);
    struct err e;
    ck_assert_ptr_nonnull(j);
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(chdir(dir), 0);
    ck_assert_int_eq(mkdir("[a]*", 0777), 0);
    ck_assert_int_eq(mkdir("[a]*/seed-7", 0777), 0);
    ck_assert_int_eq(mkdir("[a]*/seed-7/new", 0777), 0);
    write_file("[a]*/seed-7/new/run.json", "{\"workers\": 1}");
    write_file("[a]*/seed-7/new/messages.tsv",
               "job_type\tphase\tplanned_ms\tsubmit_ns\tfirst_start_ns\tend_ns\thandler_ms\tdone\n"
               "mail\t0\t10\t1000000\t6000000\t16000000\t10\t1\n");
    make_experiment(&j->x);
    ck_assert_int_eq(lab_judge_folder(j, "[a]*", &e), 0);
    ck_assert_uint_eq(j->x.n_seeds, 1);
    ck_assert_uint_eq(j->x.seeds[0], 7);
    ck_assert_double_eq_tol(j->lab.arms[0], 15, 1e-9);
    ck_assert_int_eq(j->lab.verdicts[0].status, STATS_INSUFFICIENT);
    lab_judged_fini(j);
    free(j);
    snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {progress_is_told_while_a_run_goes_on, runs_go_on_side_by_side,
                                  windows_count_that_both_arms_have,
                                  folder_may_have_a_pattern_for_a_name, NULL};
    return suite_of("experiment", tests);
}
