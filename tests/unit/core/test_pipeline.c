#include "core/pipeline/pipeline.h"

#include "core/pipeline/id.h"
#include "lib/report_body.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

/* A backend that remembers the latest decision. */
struct fake {
    bool full;
    unsigned level;
    bool keep_priority, predicted;
    double predicted_ms, estimate_ms;
    const char *reason;
    char id[ID_PRINT_BYTES], key[KEY_PRINT_BYTES];
};

static void offer(struct pipeline *p, struct fake *f, const struct job *job, mono_t now)
{
    struct decision d;
    pipeline_decide(p, job, now, &d);
    f->level = d.level;
    f->keep_priority = d.keep_priority;
    f->reason = d.reason;
    f->predicted = d.prediction.has_estimate;
    f->predicted_ms = d.prediction.estimate_ms;
    f->estimate_ms = d.estimate_ms;
    f->id[pipeline_print_id(p, &d, f->id)] = '\0';
    key_print(&d.key, f->key);
    if (!f->full)
        pipeline_commit(p, &d, now);
}

static struct text no_header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    return (struct text){NULL, 0};
}

static int level_by_hand(const void *ctx, struct text label)
{
    if (text_equal(label, text_of("p/shared")) || text_equal(label, text_of("q/slow")))
        return 2;
    return text_equal(label, text_of("fast")) || text_equal(label, text_of("shared")) ? 0 : -1;
}

static struct pipeline_options options(enum pipeline_mode mode)
{
    struct pipeline_options o = {
        .rules = {.mode = mode,
                  .key = {.producer = {{KEY_APP_ID, NULL}},
                          .n_producer = 1,
                          .label = {{KEY_TYPE, NULL}},
                          .n_label = 1},
                  .max_duration_ms = 1000,
                  .static_level = level_by_hand},
        .remembered_ids = 100,
        .instance = 0xabc,
        .seed = {1, 2},
    };
    hb_predictor_options_init(&o.predictor);
    return o;
}

static void submit(struct pipeline *f, struct fake *b, const char *type, mono_t now)
{
    struct job job = {.app_id = text_of("p"), .type = text_of(type), .header = no_header};
    offer(f, b, &job, now);
}

static void report(struct pipeline *f, const char *id, const char *key, double ms, mono_t now)
{
    struct report r = {
        .id = text_of(id), .key = text_of(key), .duration_ms = ms, .has_duration = true};
    pipeline_report(f, &r, now);
}

/* Teaches three keys, 1, 50 and 900 ms, 50 durations each. */
static void teach(struct pipeline *f, mono_t now)
{
    for (int i = 0; i < 50; i++) {
        report(f, "", "p/fast", 1.2, now);
        report(f, "", "p/medium", 50, now);
        report(f, "", "p/slow", 900, now);
    }
}

/* The whole circle: cold keys take the default level, learned ones the level of their duration. */
START_TEST(learned_keys_get_their_level)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    submit(f, &b, "slow", 1);
    ck_assert_uint_eq(b.level, 1);
    ck_assert_str_eq(b.reason, "unready");
    ck_assert_str_eq(b.key, "p/slow");
    ck_assert_str_eq(b.id, "abc-1-1-x");
    teach(f, 2);
    static const struct {
        const char *type;
        unsigned level;
    } rows[] = {{"fast", 0}, {"medium", 1}, {"slow", 2}};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        submit(f, &b, rows[i].type, 3);
        ck_assert_uint_eq(b.level, rows[i].level);
        ck_assert_str_eq(b.reason, "predicted");
    }
    submit(f, &b, "unknown", 3);
    ck_assert_uint_eq(b.level, 1);
    ck_assert_str_eq(b.reason, "cold_key");
    ck_assert_uint_eq(pipeline_stats(f)->jobs, 5);
    ck_assert_uint_eq(pipeline_stats(f)->by_level[1], 3);
    ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_LEARNED], 150);
    pipeline_free(f);
}
END_TEST

/* Shadow serves the default level, and its ids carry the prediction all the same. */
START_TEST(shadow_records_and_does_not_route)
{
    struct pipeline_options o = options(PIPELINE_SHADOW);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    teach(f, 2);
    submit(f, &b, "slow", 3);
    ck_assert_uint_eq(b.level, 1);
    ck_assert_str_eq(b.reason, "shadow");
    struct id id;
    ck_assert_int_eq(id_parse(text_of(b.id), &id), 0);
    ck_assert_uint_eq(id.level, 2);
    ck_assert(id.estimate_us > 500000 && id.estimate_us < 1300000);
    report(f, b.id, b.key, 900, 4);
    struct hb_predictor_stats s;
    hb_predictor_stats(pipeline_predictor(f), &s);
    ck_assert_uint_eq(s.scored, 1);
    ck_assert_uint_eq(s.matches, 1);
    pipeline_free(f);
}
END_TEST

/* What waits in the last level when predictive mode ends is not overtaken by all that comes. */
START_TEST(shadow_serves_the_last_level_under_sept)
{
    struct pipeline_options o = options(PIPELINE_SHADOW);
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    submit(f, &b, "fast", 1);
    ck_assert_uint_eq(b.level, 2);
    ck_assert_str_eq(b.reason, "shadow");
    pipeline_free(f);
}
END_TEST

/* The order of service may count with an estimate in predictive mode alone; shadow only notes it. */
START_TEST(shadow_estimates_charge_nothing)
{
    static const enum pipeline_mode modes[] = {PIPELINE_PREDICTIVE, PIPELINE_SHADOW,
                                               PIPELINE_STATIC};
    for (int i = 0; i < 3; i++) {
        struct pipeline_options o = options(modes[i]);
        struct pipeline *f = pipeline_new(&o, NULL);
        struct fake b = {0};
        teach(f, 2);
        submit(f, &b, "slow", 3);
        ck_assert_int_eq(b.predicted, modes[i] != PIPELINE_STATIC);
        ck_assert(b.predicted ? b.predicted_ms > 500 : b.predicted_ms == 0);
        ck_assert(modes[i] == PIPELINE_PREDICTIVE ? b.estimate_ms == b.predicted_ms
                                                  : b.estimate_ms < 0);
        pipeline_free(f);
    }
}
END_TEST

/* A settlement teaches and is scored as a report is; above the longest duration it does not; an
 * overrun lease marks the key. */
START_TEST(settlements_teach)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct hb_lesson lesson = {.key = {"p\x1f"
                                       "job",
                                       5},
                               .parent = {"p", 1},
                               .predicted = true,
                               .level = 1};
    lesson.estimate_ms = 30;
    for (int i = 0; i < 20; i++) {
        lesson.duration_ms = 40;
        pipeline_learn(f, &lesson, 1);
    }
    lesson.duration_ms = 1000.5;
    pipeline_learn(f, &lesson, 1);
    pipeline_censor(f, lesson.key, lesson.parent, 5, 1);
    ck_assert_uint_eq(pipeline_stats(f)->settled, 20);
    ck_assert_uint_eq(pipeline_stats(f)->overrun, 1);
    ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_TOO_LONG], 1);
    struct hb_predictor_stats s;
    hb_predictor_stats(pipeline_predictor(f), &s);
    ck_assert_uint_eq(s.scored, 20);
    ck_assert_uint_eq(s.observations, 20);
    ck_assert_uint_eq(s.censored, 1);
    pipeline_free(f);
}
END_TEST

/* Static mode follows the map, asks no predictor, and learns nonetheless; new rules switch at once.
 */
START_TEST(static_follows_the_map_and_rules_switch)
{
    struct pipeline_options o = options(PIPELINE_STATIC);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    teach(f, 2);
    submit(f, &b, "fast", 3);
    ck_assert_uint_eq(b.level, 0);
    submit(f, &b, "slow", 3);
    ck_assert_uint_eq(b.level, 1);
    submit(f, &b, "shared", 3); /* its key goes before its label */
    ck_assert_uint_eq(b.level, 2);
    ck_assert_str_eq(b.reason, "static");
    struct hb_predictor_stats s;
    hb_predictor_stats(pipeline_predictor(f), &s);
    ck_assert_uint_eq(s.lookups, 0);
    o.rules.mode = PIPELINE_PREDICTIVE;
    pipeline_set_rules(f, &o.rules);
    submit(f, &b, "slow", 3);
    ck_assert_uint_eq(b.level, 2);
    pipeline_free(f);
}
END_TEST

/* Each kind of report ends in its own count, and only good ones teach. */
START_TEST(reports_are_counted_by_what_became_of_them)
{
    static const struct {
        const char *body;
        enum pipeline_report_result result;
    } rows[] = {
        {"{\"id\":\"1-1-0-x\",\"key\":\"p/a\",\"duration_ms\":1}", PIPELINE_LEARNED},
        {"{\"id\":\"1-1-0-x\",\"key\":\"p/a\",\"duration_ms\":1}", PIPELINE_DUPLICATE},
        {"{\"id\":\"1-2-0-x\",\"key\":\"p/a\",\"duration_ms\":0}", PIPELINE_LEARNED},
        {"{\"id\":\"1-3-0-x\",\"key\":\"p/a\",\"outcome\":\"error\"}", PIPELINE_ERROR},
        {"{\"id\":\"1-3-0-x\",\"key\":\"p/a\",\"duration_ms\":4}", PIPELINE_LEARNED},
        {"{\"id\":\"1-4-0-x\",\"key\":\"p/a\",\"outcome\":\"timeout\"}", PIPELINE_TIMEOUT},
        {"{\"id\":\"1-4-0-x\",\"key\":\"p/a\",\"duration_ms\":-0.5}", PIPELINE_NEGATIVE},
        {"{\"id\":\"1-4-0-x\",\"key\":\"p/a\",\"duration_ms\":1000.5}", PIPELINE_TOO_LONG},
        {"{\"id\":\"1-4-0-x\",\"key\":\"p/a\",\"duration_ms\":1000}", PIPELINE_LEARNED},
        {"{\"id\":\"1-5-0-x\",\"key\":\"p/a\"}", PIPELINE_MALFORMED},
        {"{\"id\":\"no id of ours\",\"key\":\"p/a\",\"duration_ms\":1}", PIPELINE_MALFORMED},
        {"{\"id\":\"1-6-0-x\",\"duration_ms\":1}", PIPELINE_NO_KEY},
        {"{\"id\":\"1-6-0-x\",\"key\":\"a b\",\"duration_ms\":1}", PIPELINE_NO_KEY},
        {"{\"key\":\"p/a\",\"duration_ms\":1}", PIPELINE_LEARNED},
        {"garbage", PIPELINE_MALFORMED},
    };
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    uint64_t expected[PIPELINE_N_RESULTS] = {0};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        pipeline_report_body(f, rows[i].body, strlen(rows[i].body), 1);
        expected[rows[i].result]++;
        for (int r = 0; r < PIPELINE_N_RESULTS; r++)
            ck_assert_msg(pipeline_stats(f)->reports[r] == expected[r], "row %zu: %s", i,
                          pipeline_report_result_name((enum pipeline_report_result)r));
    }
    struct hb_predictor_stats s;
    hb_predictor_stats(pipeline_predictor(f), &s);
    ck_assert_uint_eq(s.observations, expected[PIPELINE_LEARNED]);
    ck_assert_uint_eq(s.censored, 1);
    ck_assert_uint_eq(pipeline_stats(f)->no_id, 1);
    pipeline_free(f);
}
END_TEST

/* By the rule SEPT a job that was given up teaches a duration, but none that others may not have. */
START_TEST(a_timeout_teaches_no_duration_that_is_too_long)
{
    static const char *const bodies[] = {
        "{\"key\":\"p/a\",\"duration_ms\":1000.5,\"outcome\":\"timeout\"}",
        "{\"key\":\"p/a\",\"duration_ms\":1000,\"outcome\":\"timeout\"}"};
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    const struct hb_key key = {"p\037a", 3};
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct hb_key_info info;
    for (unsigned i = 0; i < ARRAY_SIZE(bodies); i++) {
        pipeline_report_body(f, bodies[i], strlen(bodies[i]), 1);
        ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_TIMEOUT], i + 1);
        ck_assert(hb_predictor_explain(pipeline_predictor(f), key, 1, &info));
        ck_assert_uint_eq(info.n, i);
    }
    pipeline_free(f);
}
END_TEST

/* An attempt that fails after longer than was expected teaches that by the rule SEPT; a quick one, or
 * by the paper's rule any, does not. The attempt that succeeds has the same id, and is learned. */
START_TEST(only_long_failures_teach_and_only_by_the_rule_sept)
{
    static const struct {
        bool sept;
        const char *key;
        double ms;
        unsigned learned;
    } rows[] = {
        {false, "p/fast", 900, 0}, {true, "p/fast", 900, 1},    {true, "p/fast", 0.5, 0},
        {true, "p/slow", 100, 0},  {true, "p/fast", 1000.5, 0}, {true, "", 900, 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct pipeline_options o = options(PIPELINE_PREDICTIVE);
        if (rows[i].sept)
            hb_predictor_options_sept(&o.predictor);
        struct pipeline *f = pipeline_new(&o, NULL);
        teach(f, 1);
        struct report failed = {.id = text_of("1-1-0-x"),
                                .key = text_of(rows[i].key),
                                .duration_ms = rows[i].ms,
                                .has_duration = true,
                                .outcome = REPORT_ERROR};
        pipeline_report(f, &failed, 2);
        struct hb_predictor_stats s;
        hb_predictor_stats(pipeline_predictor(f), &s);
        ck_assert_msg(s.observations == 150 + rows[i].learned, "row %zu", i);
        ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_ERROR], 1);
        report(f, "1-1-0-x", "p/fast", 1.2, 3);
        ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_LEARNED], 151);
        pipeline_free(f);
    }
}
END_TEST

/* In an outage short jobs hang: a dozen failures, and the others go first. The 2 % of webhooks that time
 * out cost their kind less than one size class, which is a factor of 1.5. */
START_TEST(an_outage_moves_a_key_and_rare_timeouts_do_not)
{
    const struct hb_key webhook = {"p\037webhook", 9}, producer = {"p", 1};
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    o.rules.max_duration_ms = 60000;
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct report failed = {.key = text_of("p/webhook"),
                            .duration_ms = 1500,
                            .has_duration = true,
                            .outcome = REPORT_ERROR};
    for (int i = 0; i < 1000; i++)
        report(f, "", "p/webhook", i % 8 == 0 ? 300 : 43, 1);
    double usual_ms = pipeline_estimate(f, webhook, producer);
    for (int i = 0; i < 1000; i++) {
        report(f, "", "p/webhook", i % 8 == 0 ? 300 : 43, 1);
        if (i % 50 == 25)
            pipeline_report(f, &failed, 1);
    }
    double with_timeouts_ms = pipeline_estimate(f, webhook, producer);
    ck_assert_double_gt(with_timeouts_ms, usual_ms);
    ck_assert_double_lt(with_timeouts_ms, 1.5 * usual_ms);
    failed.duration_ms = 30000;
    for (int i = 0; i < 12; i++)
        pipeline_report(f, &failed, 2);
    ck_assert_double_gt(pipeline_estimate(f, webhook, producer), 4 * usual_ms);
    pipeline_free(f);
}
END_TEST

/* A message that the backend refuses is not counted, and its id is used by the next one. */
START_TEST(refused_messages_do_not_count)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {.full = true};
    submit(f, &b, "fast", 1);
    ck_assert_uint_eq(pipeline_stats(f)->jobs, 0);
    b.full = false;
    submit(f, &b, "fast", 1);
    ck_assert_str_eq(b.id, "abc-1-1-x");
    ck_assert_uint_eq(pipeline_stats(f)->jobs, 1);
    pipeline_free(f);
}
END_TEST

/* The producer's priority stands exactly when the rule says so. */
START_TEST(producer_priority_is_respected_by_rule)
{
    static const struct {
        enum pipeline_respect rule;
        bool has;
        uint8_t priority;
        bool kept;
    } rows[] = {
        {PIPELINE_RESPECT_NEVER, true, 5, false},   {PIPELINE_RESPECT_NONZERO, true, 5, true},
        {PIPELINE_RESPECT_NONZERO, true, 0, false}, {PIPELINE_RESPECT_ALWAYS, true, 0, true},
        {PIPELINE_RESPECT_ALWAYS, false, 0, false},
    };
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct fake b = {0};
        o.rules.respect_priority = rows[i].rule;
        pipeline_set_rules(f, &o.rules);
        struct job job = {.app_id = text_of("p"),
                          .has_priority = rows[i].has,
                          .priority = rows[i].priority,
                          .header = no_header};
        offer(f, &b, &job, 1);
        ck_assert_int_eq(b.keep_priority, rows[i].kept);
    }
    pipeline_free(f);
}
END_TEST

/* After a whole period it says what makes it useless, and only then. */
START_TEST(advice_names_missing_reports_and_a_single_key)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    struct pipeline_advice advice;
    ck_assert(!pipeline_advise(f, 1, &advice));
    for (int i = 0; i < 100; i++)
        submit(f, &b, "fast", 2);
    ck_assert(!pipeline_advise(f, 59 * MONO_S, &advice));
    ck_assert(pipeline_advise(f, 61 * MONO_S, &advice));
    ck_assert(advice.no_reports && advice.one_key);
    for (int i = 0; i < 100; i++)
        submit(f, &b, i % 2 ? "fast" : "slow", 62 * MONO_S);
    report(f, "", "p/fast", 1, 62 * MONO_S);
    ck_assert(pipeline_advise(f, 122 * MONO_S, &advice));
    ck_assert(!advice.no_reports && !advice.one_key);
    ck_assert(pipeline_advise(f, 300 * MONO_S, &advice));
    ck_assert(!advice.no_reports && !advice.one_key);
    pipeline_free(f);
}
END_TEST

/* Submits `n` jobs of one type, and returns the advice at the end of that minute. */
static struct pipeline_advice pass_minute(struct pipeline *f, mono_t *now, const char *type, int n)
{
    struct pipeline_advice advice;
    for (int i = 0; i < n; i++)
        submit(f, &(struct fake){0}, type, *now);
    (void)pipeline_advise(f, *now, &advice); /* begins the first period */
    *now += 60 * MONO_S;
    ck_assert(pipeline_advise(f, *now, &advice));
    return advice;
}

START_TEST(tiny_jobs_are_named_after_ten_fast_minutes_in_a_row)
{
    struct pipeline_options o = options(PIPELINE_SHADOW);
    struct pipeline *f = pipeline_new(&o, NULL);
    mono_t now = 1;
    teach(f, now);
    for (int minute = 1; minute <= 10; minute++)
        ck_assert_int_eq(pass_minute(f, &now, "fast", 3000).tiny_jobs, minute == 10);
    submit(f, &(struct fake){0}, "slow", now);
    ck_assert(!pass_minute(f, &now, "fast", 3000).tiny_jobs);
    for (int minute = 1; minute <= 10; minute++)
        ck_assert(!pass_minute(f, &now, "fast", 2999).tiny_jobs);
    pipeline_free(f);
}
END_TEST

/* Idle minutes show nothing, so they do not count towards the hour. */
START_TEST(a_batch_of_one_kind_is_a_single_key_only_after_an_hour_of_jobs)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    mono_t now = 1;
    ck_assert(!pass_minute(f, &now, "slow", 1).one_key);
    ck_assert(!pass_minute(f, &now, "fast", 100).one_key);
    for (int minute = 0; minute < 100; minute++)
        ck_assert(!pass_minute(f, &now, "fast", 0).one_key);
    for (int minute = 1; minute < 60; minute++)
        ck_assert(!pass_minute(f, &now, "fast", 100).one_key);
    ck_assert(pass_minute(f, &now, "fast", 100).one_key);
    ck_assert(!pass_minute(f, &now, "slow", 100).one_key);
    pipeline_free(f);
}
END_TEST

/* Jobs may arrive while every worker runs a long one. Idle minutes do not count. */
START_TEST(workers_that_have_reported_are_missed_only_after_ten_busy_minutes)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    mono_t now = 1;
    for (int round = 0; round < 2; round++) {
        report(f, "", "p/fast", 1, now);
        for (int minute = 0; minute < 100; minute++)
            ck_assert(!pass_minute(f, &now, "fast", 0).no_reports);
        for (int minute = 1; minute < 10; minute++)
            ck_assert(!pass_minute(f, &now, "fast", 20).no_reports);
        ck_assert(pass_minute(f, &now, "fast", 20).no_reports);
        ck_assert(pass_minute(f, &now, "fast", 20).no_reports);
    }
    pipeline_free(f);
}
END_TEST

static struct decision decide(struct pipeline *f, const char *type)
{
    struct job job = {.app_id = text_of("p"), .type = text_of(type), .header = no_header};
    struct decision d;
    pipeline_decide(f, &job, 1, &d);
    return d;
}

/* A borrowed estimate orders jobs from the start. Only the dial ignores it at first. */
START_TEST(borrowed_estimates_are_not_scored_during_a_cold_start)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    hb_predictor_options_sept(&o.predictor);
    o.rules.key.families = true;
    struct pipeline *f = pipeline_new(&o, NULL);
    ck_assert(!decide(f, "fast").is_scored);
    for (int i = 0; i < 99; i++)
        report(f, "", "p/fast", 1.2, 1);
    struct decision borrowed = decide(f, "new");
    ck_assert_int_eq(borrowed.prediction.reason, HB_FAMILY);
    ck_assert(borrowed.estimate_ms > 0 && !borrowed.is_scored);
    ck_assert(decide(f, "fast").is_scored);
    report(f, "", "p/fast", 1.2, 1);
    ck_assert(decide(f, "new").is_scored);
    pipeline_free(f);
}
END_TEST

/* A wrong option is named. */
static void note_end(void *ctx, struct job_listener_id id, enum job_listener_outcome outcome,
                     double duration_ms, mono_t at)
{
    *(mono_t *)ctx = at;
}

START_TEST(a_batched_report_says_when_its_job_ended)
{
    static const struct {
        const char *ago;
        mono_t expected;
    } rows[] = {{"150.5", 150500 * MONO_US},
                {"0", 0},
                {"-5", 0},
                {"1001", 0},
                {"1e300", 0},
                {"null", 0},
                {"\"5\"", 0}};
    struct pipeline_options o = options(PIPELINE_SHADOW);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct fake b = {0};
    mono_t now = 10 * MONO_S, ended_at = 0;
    pipeline_set_wait_recorder(f, &(struct job_listener){.ended = note_end, .ctx = &ended_at});
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char body[200];
        submit(f, &b, "fast", MONO_S);
        int n = snprintf(body, sizeof body,
                         "[{\"id\":\"%s/p/fast\",\"duration_ms\":3,\"ended_ago_ms\":%s}]", b.id,
                         rows[i].ago);
        pipeline_report_body(f, body, (size_t)n, now);
        ck_assert_int_eq(now - ended_at, rows[i].expected);
    }
    ck_assert_uint_eq(pipeline_stats(f)->reports[PIPELINE_LEARNED], ARRAY_SIZE(rows));
    pipeline_free(f);
}
END_TEST

static unsigned n_admitted(struct pipeline *p, struct fake *last, bool is_short, unsigned n_jobs)
{
    unsigned n = 0;
    for (unsigned i = 0; i < n_jobs; i++) {
        n += credit_admit(pipeline_credit(p), is_short);
        submit(p, last, is_short ? "fast" : "slow", 0);
    }
    return n;
}

START_TEST(the_high_priority_is_rationed_only_while_a_long_job_may_wait)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *p = pipeline_new(&o, &(struct err){0});
    struct fake first_long = {0}, last_long = {0}, last = {0};
    ck_assert_uint_eq(n_admitted(p, &last, true, 100), 100);
    ck_assert_uint_eq(n_admitted(p, &first_long, false, 1), 0);
    ck_assert_uint_eq(n_admitted(p, &last_long, false, 1), 0);
    ck_assert_uint_eq(n_admitted(p, &last, true, 1), 1);
    report(p, first_long.id, first_long.key, 900, 0);
    report(p, last.id, last.key, 1, 0);
    ck_assert_uint_eq(n_admitted(p, &last, true, 99), 50);
    report(p, last_long.id, last_long.key, 900, 0);
    ck_assert_uint_eq(n_admitted(p, &last, true, 100), 100);

    /* The calm has saved no credit. This long job's report is lost. */
    ck_assert_uint_eq(n_admitted(p, &last_long, false, 1), 0);
    ck_assert_uint_eq(n_admitted(p, &last, true, 32), 16);
    report(p, last.id, last.key, 1, 0);
    ck_assert_uint_eq(n_admitted(p, &last, true, 100), 100);
    pipeline_free(p);
}
END_TEST

START_TEST(bad_options_are_refused_with_words)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct err err;
    o.predictor.levels = 0;
    ck_assert_ptr_null(pipeline_new(&o, &err));
    ck_assert_int_eq(err.code, ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(err.msg, "levels"));
}
END_TEST

START_TEST(asking_for_a_key_counts_no_prediction)
{
    struct pipeline_options o = options(PIPELINE_PREDICTIVE);
    struct pipeline *f = pipeline_new(&o, NULL);
    struct job job = {.app_id = text_of("p"), .type = text_of("fast"), .header = no_header};
    struct key key = pipeline_key(f, &job, 1), decided = decide(f, "fast").key;
    ck_assert(text_equal((struct text){key.raw, key.n}, (struct text){decided.raw, decided.n}));
    struct hb_predictor_stats stats;
    hb_predictor_stats(pipeline_predictor(f), &stats);
    ck_assert_uint_eq(stats.lookups, 1);
    pipeline_free(f);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {learned_keys_get_their_level,
                                  shadow_records_and_does_not_route,
                                  shadow_serves_the_last_level_under_sept,
                                  shadow_estimates_charge_nothing,
                                  settlements_teach,
                                  static_follows_the_map_and_rules_switch,
                                  reports_are_counted_by_what_became_of_them,
                                  a_timeout_teaches_no_duration_that_is_too_long,
                                  only_long_failures_teach_and_only_by_the_rule_sept,
                                  an_outage_moves_a_key_and_rare_timeouts_do_not,
                                  refused_messages_do_not_count,
                                  producer_priority_is_respected_by_rule,
                                  tiny_jobs_are_named_after_ten_fast_minutes_in_a_row,
                                  a_batch_of_one_kind_is_a_single_key_only_after_an_hour_of_jobs,
                                  workers_that_have_reported_are_missed_only_after_ten_busy_minutes,
                                  advice_names_missing_reports_and_a_single_key,
                                  borrowed_estimates_are_not_scored_during_a_cold_start,
                                  a_batched_report_says_when_its_job_ended,
                                  the_high_priority_is_rationed_only_while_a_long_job_may_wait,
                                  bad_options_are_refused_with_words,
                                  asking_for_a_key_counts_no_prediction,
                                  NULL};
    return suite_of("flow", tests);
}
