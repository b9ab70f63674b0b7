/* The order of `backend: sidecar`, and its forecast. A real pipeline decides and gets reports. The priority queue and the
 * workers are a model that shares no code with the replay of `harbinger gain`. */
#include "base/rng.h"
#include "core/gain/gain.h"
#include "core/pipeline/pipeline.h"
#include "core/predict/snapshot.h"
#include "core/predict/trials.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { LEVELS = 3, MOST_WORKERS = 4 };

struct planned {
    mono_t at; /* since the run's start */
    double ms;
    char kind[24], body[24];
    struct key key;
    unsigned level;
    char id[ID_PRINT_BYTES];
    struct planned *next; /* in its level */
};

struct flow {
    struct planned *jobs;
    size_t n;
    unsigned workers;
};

struct sidecar {
    struct pipeline_options options;
    struct pipeline *pipeline;
    struct waits *waits;
    mono_t now;
    struct planned *first[LEVELS], *last[LEVELS];
};

/* ---- flows ---- */

static void plan(struct flow *f, mono_t at, const char *kind, double ms)
{
    if ((f->n & (f->n - 1)) == 0) {
        struct planned *grown = realloc(f->jobs, (2 * f->n + 1) * sizeof *f->jobs);
        ck_assert_ptr_nonnull(grown);
        f->jobs = grown;
    }
    struct planned *j = &f->jobs[f->n++];
    *j = (struct planned){.at = at, .ms = ms};
    snprintf(j->kind, sizeof j->kind, "%s", kind);
}

/* Mails of 10 ms and reports of 500 ms in a random order, for two workers. */
static struct flow burst(uint64_t seed, unsigned n_mails, unsigned n_reports, mono_t every)
{
    struct flow f = {.workers = 2};
    struct rng rng = {seed};
    while (n_mails + n_reports > 0) {
        bool is_mail = rng_next(&rng) % (n_mails + n_reports) < n_mails;
        *(is_mail ? &n_mails : &n_reports) -= 1;
        plan(&f, (mono_t)f.n * every, is_mail ? "mail" : "report", is_mail ? 10 : 500);
    }
    return f;
}

/* ---- the sidecar ---- */

static void on_arrived(void *ctx, struct job_listener_id id, const struct job *job,
                       const struct decision *d, mono_t at)
{
    const struct sidecar *s = ctx;
    struct waits_arrival a = {.key = {d->key.raw, d->key.n}, .at = at, .level = d->level};
    waits_arrived(s->waits, &a, at);
}

static void on_ended(void *ctx, struct job_listener_id id, enum job_listener_outcome outcome,
                     double duration_ms, mono_t at)
{
    const struct sidecar *s = ctx;
    waits_finished(s->waits, id.number, duration_ms, at);
}

static void start(struct sidecar *s, uint64_t instance)
{
    *s = (struct sidecar){.options = {.rules = {.key = {.producer = {{KEY_APP_ID, NULL}},
                                                        .n_producer = 1,
                                                        .label = {{KEY_TYPE, NULL}},
                                                        .n_label = 1,
                                                        .families = true},
                                                .max_duration_ms = 1e9},
                                      .instance = instance},
                          .now = 1000 * MONO_S};
    hb_predictor_options_init(&s->options.predictor);
    hb_predictor_options_sept(&s->options.predictor);
    s->options.predictor.levels = LEVELS;
    s->options.predictor.work_ratio = 1.5;
    s->options.predictor.min_dial = 0.5;
    s->pipeline = pipeline_new(&s->options, NULL);
    ck_assert(s->pipeline != NULL && pipeline_bound_waits(s->pipeline) == 0);
    s->waits = waits_new(pipeline_predictor(s->pipeline), (struct hash_seed){1, 2});
    pipeline_set_wait_recorder(s->pipeline, &(struct job_listener){on_arrived, on_ended, s, NULL});
}

static void stop(struct sidecar *s)
{
    waits_free(s->waits);
    pipeline_free(s->pipeline);
}

static void publish(struct sidecar *s, struct planned *j)
{
    struct job job = {.app_id = text_of("p"), .type = text_of(j->kind), .body = text_of(j->body)};
    struct decision d;
    pipeline_decide(s->pipeline, &job, s->now, &d);
    (void)pipeline_print_id(s->pipeline, &d, j->id);
    pipeline_commit(s->pipeline, &d, s->now);
    pipeline_tell_arrival(s->pipeline, 0, &job, &d, s->now);
    j->level = d.level;
    j->key = d.key;
    j->next = NULL;
    *(s->first[d.level] != NULL ? &s->last[d.level]->next : &s->first[d.level]) = j;
    s->last[d.level] = j;
}

static struct planned *deliver(struct sidecar *s)
{
    for (unsigned level = 0; level < LEVELS; level++) {
        struct planned *j = s->first[level];
        if (j != NULL) {
            s->first[level] = j->next;
            return j;
        }
    }
    return NULL;
}

static void report(struct sidecar *s, const struct planned *j)
{
    char key[KEY_PRINT_BYTES];
    key_print(&j->key, key);
    struct report r = {
        .id = text_of(j->id), .key = text_of(key), .duration_ms = j->ms, .has_duration = true};
    pipeline_report(s->pipeline, &r, s->now);
}

/* Serves the flow to its end in this mode, and returns the mean latency in ms. */
static double serve(struct sidecar *s, const struct flow *f, enum pipeline_mode mode)
{
    struct {
        struct planned *job;
        mono_t ends_at;
    } workers[MOST_WORKERS] = {0}, *w;
    s->options.rules.mode = mode;
    pipeline_set_rules(s->pipeline, &s->options.rules);
    waits_start_over(s->waits);
    mono_t begin = s->now + 2 * MONO_S;
    double mean_ms = 0;
    struct planned *j = f->jobs, *end = j + f->n;
    for (mono_t next = begin; next != MONO_NEVER;) {
        s->now = next;
        for (; j < end && begin + j->at <= s->now; j++)
            publish(s, j);
        next = j < end ? begin + j->at : MONO_NEVER;
        for (w = workers; w < workers + f->workers; w++) {
            if (w->job != NULL && w->ends_at <= s->now) {
                report(s, w->job);
                mean_ms += mono_to_ms(s->now - begin - w->job->at) / (double)f->n;
                w->job = NULL;
            }
            if (w->job == NULL && (w->job = deliver(s)) != NULL)
                w->ends_at = s->now + (mono_t)(w->job->ms * (double)MONO_MS);
            if (w->job != NULL)
                next = mono_min(next, w->ends_at);
        }
    }
    return mean_ms;
}

/* What `harbinger gain` says after a run in shadow mode: the ratio of the mean latencies. */
static double forecast(const struct sidecar *s)
{
    struct gain_options o = {
        .measured = GAIN_FIFO, .predictor = s->options.predictor, .is_sidecar = true};
    struct waits_record record;
    struct gain g;
    hb_broker_options_init(&o.broker);
    ck_assert_int_eq(waits_copy_record(s->waits, s->now, &record), 0);
    ck_assert_int_eq(gain_update_snapshot(&record, &o, pipeline_predictor(s->pipeline)), 0);
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    double ratio = g.by[GAIN_HARBINGER].mean_ms / g.by[GAIN_FIFO].mean_ms;
    gain_fini(&g);
    waits_record_fini(&record);
    return ratio;
}

/* Serves a burst in predictive mode. No mail may have the priority of a report that arrived before it. */
static void expect_full_order(struct sidecar *s, uint64_t seed)
{
    struct flow f = burst(seed, 100, 20, MONO_US);
    bool has_report = false;
    serve(s, &f, PIPELINE_PREDICTIVE);
    for (const struct planned *j = f.jobs; j < f.jobs + f.n; j++) {
        bool is_report = j->ms > 10;
        has_report |= is_report;
        ck_assert_msg(!has_report || (j->level == LEVELS - 1) == is_report,
                      "seed %d: job %d, a %s, has level %u", (int)seed, (int)(j - f.jobs), j->kind,
                      j->level);
    }
    free(f.jobs);
}

static void watch(struct sidecar *s, struct flow f)
{
    serve(s, &f, PIPELINE_SHADOW);
    free(f.jobs);
}

/* ---- tests ---- */

enum { SEEDS = 20 };

/* In the slower bursts, a kind borrows the estimate of the other one until its first job has ended. */
START_TEST(the_second_burst_is_fully_ordered)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        for (mono_t every = MONO_US; every <= 10 * MONO_MS; every *= 10) {
            struct sidecar s;
            start(&s, 1);
            watch(&s, burst(seed, 100, 20, every));
            expect_full_order(&s, seed);
            stop(&s);
        }
}
END_TEST

START_TEST(two_dozen_jobs_of_clearly_different_kinds_end_the_learning)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sidecar s;
        struct flow f = burst(seed, 19, 5, MONO_US);
        start(&s, 1);
        s.options.rules.mode = PIPELINE_PREDICTIVE;
        pipeline_set_rules(s.pipeline, &s.options.rules);
        ck_assert(pipeline_is_learning(s.pipeline));
        serve(&s, &f, PIPELINE_PREDICTIVE);
        ck_assert_msg(!pipeline_is_learning(s.pipeline), "seed %d", (int)seed);
        expect_full_order(&s, seed);
        free(f.jobs);
        stop(&s);
    }
}
END_TEST

START_TEST(a_snapshot_keeps_the_order_of_the_second_burst)
{
    struct sidecar before, after;
    struct buf snapshot = {0};
    struct snapshot_loaded loaded;
    struct err err = {0};
    start(&before, 1);
    start(&after, 2);
    watch(&before, burst(1, 100, 20, MONO_US));
    ck_assert_int_eq(
        snapshot_encode(pipeline_predictor(before.pipeline), "", before.now, &snapshot), 0);
    ck_assert_int_eq(snapshot_decode(pipeline_predictor(after.pipeline), "", after.now, snapshot.p,
                                     snapshot.n, &loaded, &err),
                     0);
    expect_full_order(&after, 2);
    buf_fini(&snapshot);
    stop(&before);
    stop(&after);
}
END_TEST

static void tell_replica(void *ctx, const struct shared_sample *sample)
{
    struct sidecar *replica = ctx;
    ck_assert(pipeline_learn_shared(replica->pipeline, sample, replica->now));
}

/* The slow arrivals have estimates, which only the active replica has counted. */
START_TEST(a_replica_that_has_seen_no_arrival_orders_its_first_burst)
{
    for (mono_t every = MONO_US; every <= MONO_S; every *= 1000) {
        struct sidecar active, standby;
        start(&active, 1);
        start(&standby, 2);
        pipeline_share_with(active.pipeline, tell_replica, &standby);
        watch(&active, burst(1, 100, 20, every));
        expect_full_order(&standby, 2);
        stop(&active);
        stop(&standby);
    }
}
END_TEST

/* The first reports all arrive with the estimate of a mail. */
START_TEST(a_new_kind_is_ordered_in_its_second_burst)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sidecar s;
        start(&s, 1);
        watch(&s, burst(seed, 300, 0, 20 * MONO_MS));
        watch(&s, burst(seed, 100, 20, MONO_US));
        expect_full_order(&s, seed);
        stop(&s);
    }
}
END_TEST

static void start_warm(struct sidecar *s)
{
    start(s, 1);
    watch(s, burst(1, 250, 50, 100 * MONO_MS));
    watch(s, burst(1, 10, 0, 100 * MONO_MS));
    s->options.rules.mode = PIPELINE_PREDICTIVE;
    pipeline_set_rules(s->pipeline, &s->options.rules);
}

/* Serves 200 jobs of `n_kinds` new kinds, and returns how many of them were ahead of the last level. */
static unsigned serve_new_kinds(struct sidecar *s, unsigned n_kinds, double ms, mono_t every)
{
    struct flow f = {.workers = 4};
    unsigned n_ahead = 0;
    for (unsigned i = 0; i < 200; i++) {
        plan(&f, i * every, "", ms);
        snprintf(f.jobs[i].kind, sizeof f.jobs[i].kind, "new%u", i % n_kinds);
    }
    serve(s, &f, PIPELINE_PREDICTIVE);
    for (size_t i = 0; i < f.n; i++)
        n_ahead += f.jobs[i].level < LEVELS - 1;
    free(f.jobs);
    return n_ahead;
}

START_TEST(new_kinds_get_only_a_few_trials_unless_they_prove_short)
{
    static const struct {
        double ms;
        mono_t every;
        unsigned n_kinds, n_ahead;
        bool has_size, has_chain;
    } floods[] = {
        {5000, MONO_US, 1, TRIALS_PER_KIND},
        {5000, MONO_US, 1, TRIALS_PER_KIND, .has_size = true},
        {5000, MONO_US, 1, TRIALS_PER_KIND, .has_size = true, .has_chain = true},
        {5000, MONO_US, 2, 2 * TRIALS_PER_KIND},
        {5000, MONO_US, 200, TRIALS_PLACES},
        {5000, MONO_S, 200, TRIALS_PLACES / 2}, /* when three have ended, the guess is long */
        {10, 5 * MONO_MS, 1, 200},
        {10, 5 * MONO_MS, 200, 200},
        {10, 5 * MONO_MS, 200, 200, .has_size = true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(floods); i++) {
        struct sidecar s;
        start_warm(&s);
        s.options.rules.key.size.kind = floods[i].has_size ? KEY_BODY : KEY_NONE;
        s.options.rules.key.chain = floods[i].has_chain;
        unsigned n = serve_new_kinds(&s, floods[i].n_kinds, floods[i].ms, floods[i].every);
        ck_assert_msg(n == floods[i].n_ahead, "flood %zu: %u jobs were ahead", i, n);
        ck_assert_double_gt(hb_workload_dial(hb_predictor_workload(pipeline_predictor(s.pipeline))),
                            0.5);
        stop(&s);
    }
}
END_TEST

START_TEST(a_cold_start_has_no_trials)
{
    struct sidecar s;
    start(&s, 1);
    ck_assert_uint_eq(serve_new_kinds(&s, 5, 10, MONO_US), 0);
    stop(&s);
}
END_TEST

/* Publishes a job that is never reported. */
static const char *reason_of(struct sidecar *s, struct job job)
{
    struct decision d;
    job.app_id = text_of("p");
    pipeline_decide(s->pipeline, &job, s->now, &d);
    pipeline_decide(s->pipeline, &job, s->now, &d); /* as if the backend had been full at first */
    pipeline_commit(s->pipeline, &d, s->now);
    return d.reason;
}

/* The guess for a new kind comes from the latest jobs, which are long here. */
START_TEST(a_new_kind_that_seems_long_gets_one_trial)
{
    struct sidecar s;
    struct job job = {.type = text_of("new")};
    struct flow f = burst(1, 0, 5, MONO_S);
    start_warm(&s);
    serve(&s, &f, PIPELINE_PREDICTIVE);
    free(f.jobs);
    ck_assert_str_eq(reason_of(&s, job), "trial");
    ck_assert_str_eq(reason_of(&s, job), "family");
    stop(&s);
}
END_TEST

/* Publishes a mail and reports its outcome. Returns whether it was ahead of the last level. */
static bool mail_is_ahead(struct sidecar *s, enum report_outcome outcome, double ms)
{
    struct planned j = {.kind = "mail"};
    publish(s, &j);
    ck_assert_ptr_eq(deliver(s), &j);
    s->now += (mono_t)(ms * (double)MONO_MS);
    struct report r = {.id = text_of(j.id),
                       .key = text_of("p/mail"),
                       .outcome = outcome,
                       .duration_ms = ms,
                       .has_duration = true};
    pipeline_report(s->pipeline, &r, s->now);
    return j.level < LEVELS - 1;
}

START_TEST(a_kind_that_turns_slow_loses_its_priority_within_twenty_jobs)
{
    for (enum report_outcome outcome = REPORT_OK; outcome <= REPORT_ERROR; outcome++) {
        struct sidecar s;
        start_warm(&s);
        watch(&s, burst(2, 2000, 400, 100 * MONO_MS));
        s.options.rules.mode = PIPELINE_PREDICTIVE;
        pipeline_set_rules(s.pipeline, &s.options.rules);
        ck_assert(mail_is_ahead(&s, outcome, 2000));
        for (int i = 1; i < 200; i++)
            ck_assert_msg(!mail_is_ahead(&s, outcome, 2000) || i < 20, "mail %d is ahead", i);
        stop(&s);
    }
}
END_TEST

START_TEST(quick_failures_earn_a_long_kind_no_priority)
{
    struct sidecar s;
    struct report r = {.key = text_of("p/report"),
                       .outcome = REPORT_ERROR,
                       .duration_ms = 1,
                       .has_duration = true};
    struct planned j = {.kind = "report"};
    start_warm(&s);
    for (int i = 0; i < 1000; i++)
        pipeline_report(s.pipeline, &r, s.now);
    publish(&s, &j);
    ck_assert_uint_eq(j.level, LEVELS - 1);
    stop(&s);
}
END_TEST

START_TEST(a_kind_whose_reports_are_lost_is_tried_again)
{
    struct sidecar s;
    struct job job = {.type = text_of("silent")};
    start_warm(&s);
    pipeline_set_wait_recorder(s.pipeline, &(struct job_listener){0});
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 20; i++)
            ck_assert_str_eq(reason_of(&s, job), i < TRIALS_PER_KIND ? "trial" : "new_kind");
        struct flow f = burst(1, TRIALS_TERM - 200, 200, 100 * MONO_MS);
        serve(&s, &f, PIPELINE_PREDICTIVE);
        free(f.jobs);
        f = burst(1, 10, 0, 100 * MONO_MS); /* makes the guess short */
        serve(&s, &f, PIPELINE_PREDICTIVE);
        free(f.jobs);
    }
    stop(&s);
}
END_TEST

START_TEST(new_values_new_sizes_and_producers_priorities_need_no_trial)
{
    struct sidecar s;
    start_warm(&s);
    ck_assert_str_eq(reason_of(&s, (struct job){.type = text_of("mail"), .value_hash = 7}),
                     "family");
    s.options.rules.key.size.kind = KEY_BODY;
    s.options.rules.respect_priority = PIPELINE_RESPECT_ALWAYS;
    pipeline_set_rules(s.pipeline, &s.options.rules);
    ck_assert_str_eq(reason_of(&s, (struct job){.type = text_of("mail"), .body_bytes = 99}),
                     "family");
    ck_assert_str_eq(reason_of(&s, (struct job){.type = text_of("new"), .has_priority = true}),
                     "producer_priority");
    stop(&s);
}
END_TEST

/* Rounds of 200 jobs of one kind: a run of 30 slow ones, and five runs of quick ones. Only the body tells them apart. */
static struct flow fan_out(uint64_t seed, unsigned rounds, double load, bool names_step)
{
    struct flow f = {.workers = 4};
    struct rng rng = {seed};
    for (unsigned i = 0; i < 200 * rounds; i++) {
        unsigned step = (i % 200 + 10) / 40;
        plan(&f, (mono_t)(i * 24 * (double)MONO_MS / load), "run",
             (step == 0 ? 500 : 25) * (0.9 + 0.2 * rng_unit(&rng)));
        if (names_step)
            snprintf(f.jobs[i].body, sizeof f.jobs[i].body, "{\"step\": \"s%u\"}", step);
    }
    return f;
}

/* Before the split, the kind's estimate rises after each slow run, just when the quick jobs arrive. That turns the dial down. */
START_TEST(the_estimates_are_trusted_again_after_a_split)
{
    static const double loads[] = {0.3, 0.9, 2.5, 1000};
    for (uint64_t seed = 0; seed < 12; seed++) {
        struct sidecar s;
        start(&s, 1);
        s.options.rules.key.fields = true;
        watch(&s, fan_out(seed, seed % 3 * 10, 0.9, false));
        watch(&s, fan_out(seed, 2, loads[seed % 4], true));
        struct flow f = fan_out(seed, 2, 2.5, true);
        double ordered_ms = serve(&s, &f, PIPELINE_PREDICTIVE);
        ck_assert_double_lt(ordered_ms / serve(&s, &f, PIPELINE_SHADOW), 0.25);
        free(f.jobs);
        stop(&s);
    }
}
END_TEST

/* Returns the true ratio of the mean latencies, after checking the forecast against it. Frees the flow. */
static double check_forecast(struct flow f, double points)
{
    struct sidecar s;
    start(&s, 1);
    double fifo_ms = serve(&s, &f, PIPELINE_SHADOW), foretold = forecast(&s);
    double real = serve(&s, &f, PIPELINE_PREDICTIVE) / fifo_ms;
    ck_assert_double_eq_tol(foretold, real, points / 100);
    stop(&s);
    free(f.jobs);
    return real;
}

START_TEST(the_second_burst_is_foretold_after_the_first)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        ck_assert_double_lt(check_forecast(burst(seed, 100, 20, MONO_US), 3), 0.6);
        ck_assert_double_lt(check_forecast(burst(seed, 100, 4, MONO_MS), 3), 0.8);
    }
}
END_TEST

/* Six kinds are more than the levels, so an order by keys would gain more. */
START_TEST(a_lasting_overload_is_foretold)
{
    static const char *const kinds[] = {"a", "b", "c", "d", "e", "f"};
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct flow f = {.workers = 4};
        struct rng rng = {seed};
        for (mono_t at = 0; f.n < 4000; at += (mono_t)(40 * (double)MONO_MS * rng_unit(&rng))) {
            size_t kind = (size_t)(6 * pow(rng_unit(&rng), 2));
            plan(&f, at, kinds[kind], 3 * pow(3, (double)kind) * (0.5 + rng_unit(&rng)));
        }
        ck_assert_double_lt(check_forecast(f, 1), 0.7);
    }
}
END_TEST

/* The next burst will have other such kinds, so what is known of these says nothing about it. */
START_TEST(kinds_with_one_job_each_are_not_known_in_advance)
{
    struct sidecar s;
    struct flow f = burst(1, 200, 200, MONO_US);
    for (size_t i = 0; i < f.n; i++)
        snprintf(f.jobs[i].kind, sizeof f.jobs[i].kind, "once%zu", i);
    start(&s, 1);
    watch(&s, burst(1, 200, 40, 100 * MONO_MS)); /* turns the dial up */
    watch(&s, f);
    ck_assert_double_eq_tol(forecast(&s), 1, 0.01);
    stop(&s);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_second_burst_is_fully_ordered,
                                  two_dozen_jobs_of_clearly_different_kinds_end_the_learning,
                                  a_snapshot_keeps_the_order_of_the_second_burst,
                                  a_replica_that_has_seen_no_arrival_orders_its_first_burst,
                                  a_new_kind_is_ordered_in_its_second_burst,
                                  the_second_burst_is_foretold_after_the_first,
                                  new_kinds_get_only_a_few_trials_unless_they_prove_short,
                                  a_cold_start_has_no_trials,
                                  a_new_kind_that_seems_long_gets_one_trial,
                                  a_kind_that_turns_slow_loses_its_priority_within_twenty_jobs,
                                  quick_failures_earn_a_long_kind_no_priority,
                                  a_kind_whose_reports_are_lost_is_tried_again,
                                  new_values_new_sizes_and_producers_priorities_need_no_trial,
                                  the_estimates_are_trusted_again_after_a_split,
                                  a_lasting_overload_is_foretold,
                                  kinds_with_one_job_each_are_not_known_in_advance,
                                  NULL};
    return suite_of("priority_order", tests);
}
