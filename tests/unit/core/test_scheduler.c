#include "core/pipeline/scheduler.h"

#include "lib/broker_check.h"
#include "lib/testmain.h"

#include <stdlib.h>
#include <string.h>

static struct text no_header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    return (struct text){NULL, 0};
}

/* What the scheduler told last. */
struct told {
    int available, ended;
    void *owner;
    bool dead;
};

static void on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    struct told *t = ctx;
    t->ended++;
    t->owner = owner;
    t->dead = end->how == HB_ENDED_DEAD;
}

static void on_available(void *ctx)
{
    struct told *t = ctx;
    t->available++;
}

struct fixture {
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    struct told told;
    struct subscriber subscriber;
};

static void setup_ordered(struct fixture *x, enum pipeline_mode mode, enum hb_rule rule,
                          enum hb_order order)
{
    struct pipeline_options pipeline = {
        .rules = {.mode = mode,
                  .respect_priority = PIPELINE_RESPECT_ALWAYS,
                  .key = {.producer = {{KEY_APP_ID, NULL}},
                          .n_producer = 1,
                          .label = {{KEY_TYPE, NULL}},
                          .n_label = 1},
                  .max_duration_ms = 1000},
        .remembered_ids = 10,
    };
    hb_predictor_options_init(&pipeline.predictor);
    if (rule == HB_RULE_SEPT)
        hb_predictor_options_sept(&pipeline.predictor);
    *x = (struct fixture){.pipeline = pipeline_new(&pipeline, NULL)};
    struct scheduler_options o = {.pipeline = x->pipeline, .ended = on_ended, .ctx = &x->told};
    hb_broker_options_init(&o.broker);
    o.broker.order = order;
    x->scheduler = scheduler_new(&o, NULL);
    ck_assert_ptr_nonnull(x->scheduler);
    notifier_subscribe(scheduler_available(x->scheduler), &x->subscriber, on_available, &x->told);
}

static void setup_by(struct fixture *x, enum pipeline_mode mode, enum hb_rule rule)
{
    setup_ordered(x, mode, rule, HB_ORDER_PAPER);
}

static void setup(struct fixture *x, enum pipeline_mode mode)
{
    setup_by(x, mode, HB_RULE_PAPER);
}

static void teardown(struct fixture *x)
{
    scheduler_free(x->scheduler);
    pipeline_free(x->pipeline);
}

static struct scheduler_message submit(struct fixture *x, const char *type, void *owner,
                                       int64_t now)
{
    struct job job = {.app_id = text_of("p"), .type = text_of(type), .header = no_header};
    struct scheduler_message m = {
        .job = &job, .payload = {type, strlen(type)}, .owner = owner, .ttl_ns = HB_TTL_DEFAULT};
    ck_assert_int_eq(scheduler_submit(x->scheduler, &m, now), HB_BROKER_OK);
    ck_assert_uint_ne(m.id, 0);
    ck_assert_int_eq(m.message != NULL, owner != NULL);
    return m;
}

/* Pulls the next message, checks that it is of this type, and acks it after `ms`. */
static void serve(struct fixture *x, const char *type, double ms, int64_t now)
{
    struct hb_delivery d;
    ck_assert_int_eq(hb_broker_pull(scheduler_broker(x->scheduler), 1, now, &d), HB_BROKER_OK);
    ck_assert_uint_eq(d.payload.n, strlen(type));
    ck_assert_mem_eq(d.payload.p, type, d.payload.n);
    struct hb_settlement s = {.consumer = 1, .id = d.id, .token = d.token, .duration_ms = ms};
    ck_assert_int_eq(hb_broker_ack(scheduler_broker(x->scheduler), &s, now), HB_BROKER_OK);
}

/* The whole circle without any report: durations of acks decide who is served first. */
START_TEST(acks_teach_the_next_decision)
{
    struct fixture x;
    setup(&x, PIPELINE_PREDICTIVE);
    for (int i = 0; i < 40; i++) {
        submit(&x, "slow", NULL, 1);
        serve(&x, "slow", 900, 1);
        submit(&x, "medium", NULL, 1);
        serve(&x, "medium", 50, 1);
        submit(&x, "fast", NULL, 1);
        serve(&x, "fast", 2, 1);
    }
    submit(&x, "slow", NULL, 2);
    submit(&x, "medium", NULL, 2);
    struct scheduler_message m = submit(&x, "fast", NULL, 2);
    ck_assert_uint_eq(m.level, 0);
    ck_assert_str_eq(m.reason, "predicted");
    ck_assert_double_eq_tol(m.estimate_ms, 2, 0.5);
    serve(&x, "fast", 2, 3);
    serve(&x, "medium", 50, 3);
    serve(&x, "slow", 900, 3);
    ck_assert_uint_eq(pipeline_stats(x.pipeline)->settled, 123);
    ck_assert_int_eq(x.told.ended, 0);
    ck_assert_int_eq(x.told.available, 123);
    teardown(&x);
}
END_TEST

/* A nack teaches that its worker was busy for longer than was expected, by the rule SEPT alone. */
START_TEST(long_failures_teach_by_the_rule_sept)
{
    static const enum hb_rule rules[] = {HB_RULE_PAPER, HB_RULE_SEPT};
    for (unsigned i = 0; i < 2; i++) {
        struct fixture x;
        struct hb_delivery d;
        struct hb_predictor_stats stats;
        setup_by(&x, PIPELINE_PREDICTIVE, rules[i]);
        submit(&x, "job", NULL, 1);
        serve(&x, "job", 5, 1);
        submit(&x, "job", NULL, 1);
        ck_assert_int_eq(hb_broker_pull(scheduler_broker(x.scheduler), 1, 1, &d), HB_BROKER_OK);
        struct hb_settlement s = {.consumer = 1, .id = d.id, .token = d.token, .duration_ms = 900};
        ck_assert_int_eq(hb_broker_nack(scheduler_broker(x.scheduler), &s, 1), HB_BROKER_OK);
        hb_predictor_stats(pipeline_predictor(x.pipeline), &stats);
        ck_assert_uint_eq(stats.observations, 1 + i);
        teardown(&x);
    }
}
END_TEST

/* An owned message is handed back at its end, with how it ended. */
START_TEST(owners_hear_of_the_end)
{
    struct fixture x;
    setup(&x, PIPELINE_STATIC);
    int first, second;
    submit(&x, "a", &first, 1);
    serve(&x, "a", 5, 2);
    ck_assert_ptr_eq(x.told.owner, &first);
    ck_assert(!x.told.dead);
    submit(&x, "b", &second, 3);
    for (int i = 0; i < 3; i++) {
        struct hb_delivery d;
        ck_assert_int_eq(hb_broker_pull(scheduler_broker(x.scheduler), 1, 4, &d), HB_BROKER_OK);
        ck_assert_ptr_eq(d.owner, &second);
        struct hb_settlement s = {.consumer = 1, .id = d.id, .token = d.token, .duration_ms = -1};
        ck_assert_int_eq(hb_broker_nack(scheduler_broker(x.scheduler), &s, 4), HB_BROKER_OK);
    }
    ck_assert_int_eq(x.told.ended, 2);
    ck_assert_ptr_eq(x.told.owner, &second);
    ck_assert(x.told.dead);
    teardown(&x);
}
END_TEST

/* A producer's own priority, where it is respected, is a level: larger is served first. */
START_TEST(a_producers_priority_is_a_level)
{
    struct fixture x;
    setup(&x, PIPELINE_PREDICTIVE);
    static const char *const types[] = {"zero", "one", "nine"};
    static const uint8_t priorities[] = {0, 1, 9};
    for (int i = 0; i < 3; i++) {
        struct job job = {.type = text_of(types[i]),
                          .has_priority = true,
                          .priority = priorities[i],
                          .header = no_header};
        struct scheduler_message m = {.job = &job, .payload = {types[i], strlen(types[i])}};
        ck_assert_int_eq(scheduler_submit(x.scheduler, &m, 1), HB_BROKER_OK);
    }
    serve(&x, "nine", 1, 2);
    serve(&x, "one", 1, 2);
    serve(&x, "zero", 1, 2);
    teardown(&x);
}
END_TEST

/* A broker at its bound refuses, and the pipeline has then decided nothing. */
START_TEST(a_full_broker_is_passed_on)
{
    struct fixture x;
    setup(&x, PIPELINE_PREDICTIVE);
    struct scheduler_options o = {.pipeline = x.pipeline};
    hb_broker_options_init(&o.broker);
    o.broker.max_messages = 1;
    struct scheduler *s = scheduler_new(&o, NULL);
    struct job job = {.header = no_header};
    struct scheduler_message m = {.job = &job};
    ck_assert_int_eq(scheduler_submit(s, &m, 1), HB_BROKER_OK);
    ck_assert_int_eq(scheduler_submit(s, &m, 1), HB_BROKER_FULL);
    ck_assert_uint_eq(pipeline_stats(x.pipeline)->jobs, 1);
    scheduler_free(s);
    teardown(&x);
}
END_TEST

/* A wrong option is named. */
START_TEST(bad_options_are_refused_with_words)
{
    struct scheduler_options o = {0};
    struct err err;
    hb_broker_options_init(&o.broker);
    o.broker.levels = 0;
    ck_assert_ptr_null(scheduler_new(&o, &err));
    ck_assert_ptr_nonnull(strstr(err.msg, "levels"));
}
END_TEST

static void note_number(void *ctx, struct job_listener_id id, const struct job *job,
                        const struct decision *decision, mono_t at)
{
    uint64_t *latest = ctx;
    ck_assert_uint_eq(id.number, ++*latest);
    ck_assert_int_eq(decision->is_passed, id.number == 2);
}

START_TEST(a_passed_job_teaches_and_shares_the_numbers)
{
    struct fixture x;
    struct scheduler_passed passed;
    struct job job = {.app_id = text_of("p"), .type = text_of("b"), .header = no_header};
    uint64_t latest = 0;
    setup(&x, PIPELINE_PREDICTIVE);
    pipeline_set_wait_recorder(x.pipeline,
                               &(struct job_listener){.arrived = note_number, .ctx = &latest});
    ck_assert_uint_eq(submit(&x, "a", NULL, 1).id, 1);
    scheduler_pass(x.scheduler, &job, 0, 2, &passed);
    ck_assert_uint_eq(passed.id, 2);
    ck_assert_uint_eq(submit(&x, "a", NULL, 3).id, 3);
    passed.lesson.duration_ms = 40;
    scheduler_end_passed(x.scheduler, passed.id, JOB_LISTENER_OK, &passed.lesson, 4);
    ck_assert_uint_eq(pipeline_stats(x.pipeline)->jobs, 3);
    ck_assert_double_eq(pipeline_stats(x.pipeline)->duration_ms, 40);
    ck_assert_ptr_null(hb_broker_check(scheduler_broker(x.scheduler)));
    teardown(&x);
}
END_TEST

static void serve_stated(struct fixture *x, double ms)
{
    submit(x, "job", NULL, 1);
    serve(x, "job", ms, 1);
}

static void serve_timed(struct fixture *x, double ms)
{
    struct hb_delivery d;
    submit(x, "job", NULL, 1);
    ck_assert_int_eq(hb_broker_pull(scheduler_broker(x->scheduler), 1, 1, &d), HB_BROKER_OK);
    struct hb_settlement s = {.consumer = 1, .id = d.id, .token = d.token, .duration_ms = ms};
    ck_assert_int_eq(scheduler_ack_timed(x->scheduler, &s, 1), HB_BROKER_OK);
}

static void serve_passed(struct fixture *x, double ms)
{
    struct scheduler_passed passed;
    struct job job = {.app_id = text_of("p"), .type = text_of("job"), .header = no_header};
    scheduler_pass(x->scheduler, &job, 0, 1, &passed);
    passed.lesson.duration_ms = ms;
    scheduler_end_passed(x->scheduler, passed.id, JOB_LISTENER_OK, &passed.lesson, 1);
}

START_TEST(only_a_stated_duration_makes_a_long_kind_short_at_once)
{
    void (*const ways[])(struct fixture *, double) = {serve_timed, serve_passed, serve_stated};
    for (size_t way = 0; way < ARRAY_SIZE(ways); way++) {
        struct fixture x;
        setup_by(&x, PIPELINE_PREDICTIVE, HB_RULE_SEPT);
        for (int i = 0; i < 20; i++)
            serve_timed(&x, 400);
        for (int i = 0; i < 100; i++)
            ways[way](&x, 1);
        double estimate_ms = submit(&x, "job", NULL, 1).estimate_ms;
        ck_assert_msg(ways[way] == serve_stated ? estimate_ms < 20 : estimate_ms > 300,
                      "way %zu gives %g ms", way, estimate_ms);
        teardown(&x);
    }
}
END_TEST

/* ---- a cold start ---- */

/* A job's type is its duration in ms. Runs the next job, advances the clock, and returns that duration. */
static int run_next(struct fixture *x, mono_t *now)
{
    struct hb_delivery d;
    char type[8] = "";
    ck_assert_int_eq(hb_broker_pull(scheduler_broker(x->scheduler), 1, *now, &d), HB_BROKER_OK);
    ck_assert_uint_lt(d.payload.n, sizeof type);
    memcpy(type, d.payload.p, d.payload.n);
    int ms = (int)strtol(type, NULL, 10);
    *now += ms * MONO_MS;
    struct hb_settlement s = {.consumer = 1, .id = d.id, .token = d.token, .duration_ms = ms};
    ck_assert_int_eq(hb_broker_ack(scheduler_broker(x->scheduler), &s, *now), HB_BROKER_OK);
    return ms;
}

/* The sum of the latencies of a burst whose long jobs borrow the estimate of the short ones that have ended before. */
static double burst_latency_ms(enum hb_order order, int n_ended_before)
{
    enum { N = 540 };
    struct fixture x;
    mono_t now = MONO_S;
    setup_ordered(&x, PIPELINE_PREDICTIVE, HB_RULE_SEPT, order);
    for (int i = 0; i < n_ended_before; i++) {
        submit(&x, "40", NULL, now);
        run_next(&x, &now);
    }
    mono_t sent_at = now;
    for (int i = 0; i < N; i++)
        submit(&x, i % 7 == 3 ? "900" : "40", NULL, sent_at);
    double sum_ms = 0;
    for (int i = 0; i < N; i++) {
        run_next(&x, &now);
        sum_ms += mono_to_ms(now - sent_at);
    }
    teardown(&x);
    return sum_ms;
}

START_TEST(a_cold_burst_is_ordered_although_short_jobs_ended_before_it)
{
    static const int n_ended_before[] = {0, 1, 30, 99};
    double fifo_ms = burst_latency_ms(HB_ORDER_FIFO, 0);
    for (size_t i = 0; i < sizeof n_ended_before / sizeof n_ended_before[0]; i++) {
        double ratio = burst_latency_ms(HB_ORDER_SEPT, n_ended_before[i]) / fifo_ms;
        ck_assert_msg(ratio < 0.55, "%.2f after %d jobs", ratio, n_ended_before[i]);
    }
}
END_TEST

START_TEST(after_the_cold_start_large_jobs_keep_their_order_beside_a_new_kind)
{
    static const char *const mix[] = {"2", "2", "2", "2", "2", "300", "300", "300", "300", "900"};
    struct fixture x;
    mono_t now = MONO_S;
    setup_ordered(&x, PIPELINE_PREDICTIVE, HB_RULE_SEPT, HB_ORDER_SEPT);
    for (int i = 0; i < 300; i++) {
        submit(&x, mix[i % 10], NULL, now);
        run_next(&x, &now);
    }
    submit(&x, "900", NULL, now);
    submit(&x, "300", NULL, now);
    submit(&x, "1", NULL, now);
    int first_large;
    do
        first_large = run_next(&x, &now);
    while (first_large == 1);
    ck_assert_int_eq(first_large, 900);
    teardown(&x);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        acks_teach_the_next_decision,
        long_failures_teach_by_the_rule_sept,
        only_a_stated_duration_makes_a_long_kind_short_at_once,
        owners_hear_of_the_end,
        a_passed_job_teaches_and_shares_the_numbers,
        a_producers_priority_is_a_level,
        a_full_broker_is_passed_on,
        bad_options_are_refused_with_words,
        a_cold_burst_is_ordered_although_short_jobs_ended_before_it,
        after_the_cold_start_large_jobs_keep_their_order_beside_a_new_kind,
        NULL};
    return suite_of("station", tests);
}
