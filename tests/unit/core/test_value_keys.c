/* What the pipeline, the predictor and the scheduler do once a kind has a field. */
#include "core/predict/value_key.h"

#include "base/rng.h"
#include "lib/broker_check.h"
#include "core/broker/owner.h"
#include "core/pipeline/saved.h"
#include "core/pipeline/scheduler.h"
#include "lib/report_body.h"
#include "lib/testmain.h"

#include <stdio.h>

enum { SHORT_MS = 10, LONG_MS = 1000 };

static const struct hb_key KIND = {"p\037export", 8};

static struct text no_header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    return (struct text){NULL, 0};
}

static struct job export_of(bool is_long)
{
    return (struct job){
        .app_id = text_of("p"),
        .type = text_of("export"),
        .body = text_of(is_long ? "{\"customer\": \"walrus\"}" : "{\"customer\": \"shrimp\"}"),
        .header = no_header};
}

static struct pipeline_rules rules_with(bool fields)
{
    return (struct pipeline_rules){.mode = PIPELINE_PREDICTIVE,
                                   .key = {.producer = {{KEY_APP_ID, NULL}},
                                           .n_producer = 1,
                                           .label = {{KEY_TYPE, NULL}},
                                           .n_label = 1,
                                           .families = true,
                                           .fields = fields},
                                   .max_duration_ms = 1e6};
}

static struct pipeline *pipeline_with(uint64_t secret)
{
    struct pipeline_options o = {
        .rules = rules_with(true), .remembered_ids = 1000, .fields.secret = {{secret, 1}, secret}};
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *pl = pipeline_new(&o, NULL);
    ck_assert_ptr_nonnull(pl);
    return pl;
}

static struct decision decide(struct pipeline *pl, bool is_long)
{
    struct decision d;
    struct job job = export_of(is_long);
    pipeline_decide(pl, &job, 1, &d);
    return d;
}

static uint32_t hash_in(const struct decision *d)
{
    return value_key_hash((struct hb_key){d->key.raw, d->key.n});
}

static void teach(struct pipeline *pl, unsigned n)
{
    struct rng rng = {1};
    for (unsigned i = 0; i < n; i++) {
        bool is_long = rng_next(&rng) % 4 == 0;
        struct job job = export_of(is_long);
        pipeline_learn_history(pl, &job, is_long ? LONG_MS : SHORT_MS, 1);
    }
}

static void assert_values_are_known(struct pipeline *pl)
{
    ck_assert_double_eq_tol(decide(pl, false).estimate_ms, SHORT_MS, 0.2 * SHORT_MS);
    ck_assert_double_eq_tol(decide(pl, true).estimate_ms, LONG_MS, 0.2 * LONG_MS);
}

START_TEST(a_value_key_names_its_kind)
{
    static const char *const kinds[] = {"p\037export", "p"};
    for (size_t i = 0; i < 2; i++) {
        char raw[HB_KEY_MAX];
        size_t n_kind = (size_t)snprintf(raw, sizeof raw, "%s", kinds[i]);
        ck_assert_uint_eq(value_key_hash((struct hb_key){raw, n_kind}), 0);
        struct hb_key key = {raw, value_key_append(raw, n_kind, 0xabc)};
        ck_assert_uint_eq(value_key_hash(key), 0xabc);
        ck_assert_uint_eq(value_key_kind(key).n, n_kind);
    }
    ck_assert_uint_eq(value_key_hash((struct hb_key){"p\037~00000abc", 11}), 0); /* a kind's name */
}
END_TEST

START_TEST(a_lesson_gets_the_key_and_the_estimate_of_its_value_once)
{
    struct key room, other;
    struct pipeline *pl = pipeline_with(1);
    teach(pl, 200);
    struct decision d = decide(pl, true);
    struct hb_lesson of_kind = {.key = KIND,
                                .parent = {KIND.p, 1},
                                .predicted = true,
                                .estimate_ms = SHORT_MS,
                                .duration_ms = 7};
    struct hb_lesson valued = pipeline_lesson_of_value(pl, &of_kind, hash_in(&d), &room);
    ck_assert_uint_eq(value_key_hash(valued.key), hash_in(&d));
    ck_assert_uint_eq(valued.parent.n, KIND.n);
    ck_assert(valued.predicted);
    ck_assert_double_eq(valued.estimate_ms, d.estimate_ms);
    ck_assert_double_eq(valued.duration_ms, 7);
    ck_assert_ptr_eq(pipeline_lesson_of_value(pl, &valued, 0xabc, &other).key.p, valued.key.p);
    ck_assert_double_eq(pipeline_lesson_of_value(pl, &of_kind, 0, &other).estimate_ms, SHORT_MS);
    pipeline_free(pl);
}
END_TEST

START_TEST(a_split_kind_keeps_its_own_estimate_and_off_returns_to_it)
{
    struct pipeline *pl = pipeline_with(1);
    struct hb_key_info kind;
    teach(pl, 200);
    assert_values_are_known(pl);
    struct pipeline_rules off = rules_with(false);
    pipeline_set_rules(pl, &off);
    struct decision d = decide(pl, true);
    ck_assert_uint_eq(hash_in(&d), 0);
    hb_predictor_explain(pipeline_predictor(pl), KIND, 1, &kind);
    ck_assert_uint_eq(kind.n, 200);
    pipeline_free(pl);
}
END_TEST

static void note_value(void *ctx, struct job_listener_id id, uint32_t value_hash)
{
    *(uint32_t *)ctx = value_hash;
}

/* The whole burst is forwarded before any report, so none of its keys has a value. */
START_TEST(the_reports_of_a_first_burst_teach_the_values)
{
    enum { JOBS = 200 };
    static char ids[JOBS][ID_PRINT_BYTES];
    struct rng rng = {1};
    bool is_long[JOBS];
    uint32_t told_to_wait_recorder = 0;
    struct pipeline *pl = pipeline_with(1);
    pipeline_set_wait_recorder(
        pl, &(struct job_listener){.valued = note_value, .ctx = &told_to_wait_recorder});
    for (unsigned i = 0; i < JOBS; i++) {
        struct job job = export_of(is_long[i] = rng_next(&rng) % 4 == 0);
        struct decision d = decide(pl, is_long[i]);
        pipeline_print_id(pl, &d, ids[i]);
        pipeline_commit(pl, &d, 1);
        pipeline_tell_arrival(pl, 0, &job, &d, 1);
    }
    for (unsigned i = 0; i < JOBS; i++) {
        char report[ID_PRINT_BYTES + 64];
        int n = snprintf(report, sizeof report, "{\"id\": \"%.*s/p/export\", \"duration_ms\": %d}",
                         ID_PRINT_BYTES, ids[i], is_long[i] ? LONG_MS : SHORT_MS);
        pipeline_report_body(pl, report, (size_t)n, 1);
    }
    ck_assert_uint_eq(pipeline_stats(pl)->reports[PIPELINE_LEARNED], JOBS);
    struct decision last = decide(pl, is_long[JOBS - 1]);
    ck_assert_uint_eq(told_to_wait_recorder, hash_in(&last));
    assert_values_are_known(pl);
    pipeline_free(pl);
}
END_TEST

static struct scheduler *scheduler_with(struct pipeline *pl)
{
    struct scheduler_options o = {.pipeline = pl};
    hb_broker_options_init(&o.broker);
    o.broker.order = HB_ORDER_SEPT;
    struct scheduler *s = scheduler_new(&o, NULL);
    ck_assert_ptr_nonnull(s);
    return s;
}

/* A worker has prefetched the whole burst before the first ack, so none of its keys can change any more. */
START_TEST(the_acks_of_prefetched_jobs_teach_the_values)
{
    enum { JOBS = 200 };
    struct rng rng = {1};
    struct hb_settlement acks[JOBS];
    struct pipeline *pl = pipeline_with(1);
    struct scheduler *s = scheduler_with(pl);
    for (unsigned i = 0; i < JOBS; i++) {
        bool is_long = rng_next(&rng) % 4 == 0;
        struct job job = export_of(is_long);
        struct scheduler_message m = {.job = &job, .ttl_ns = HB_TTL_DEFAULT};
        struct hb_delivery d;
        ck_assert_int_eq(scheduler_submit(s, &m, 1), HB_BROKER_OK);
        ck_assert_int_eq(hb_broker_pull(scheduler_broker(s), 1, 1, &d), HB_BROKER_OK);
        acks[i] = (struct hb_settlement){.consumer = 1,
                                         .id = d.id,
                                         .token = d.token,
                                         .duration_ms = is_long ? LONG_MS : SHORT_MS};
    }
    for (unsigned i = 0; i < JOBS; i++)
        ck_assert_int_eq(hb_broker_ack(scheduler_broker(s), &acks[i], 2), HB_BROKER_OK);
    assert_values_are_known(pl);
    scheduler_free(s);
    pipeline_free(pl);
}
END_TEST

START_TEST(the_acks_of_passed_jobs_teach_the_values)
{
    enum { JOBS = 200 };
    static struct scheduler_passed passed[JOBS];
    struct rng rng = {1};
    struct pipeline *pl = pipeline_with(1);
    struct scheduler *s = scheduler_with(pl);
    for (unsigned i = 0; i < JOBS; i++) {
        bool is_long = rng_next(&rng) % 4 == 0;
        struct job job = export_of(is_long);
        scheduler_pass(s, &job, 0, 1, &passed[i]);
        passed[i].lesson.duration_ms = is_long ? LONG_MS : SHORT_MS;
    }
    for (unsigned i = 0; i < JOBS; i++)
        scheduler_end_passed(s, passed[i].id, JOB_LISTENER_OK, &passed[i].lesson, 2);
    assert_values_are_known(pl);
    scheduler_free(s);
    pipeline_free(pl);
}
END_TEST

START_TEST(value_keys_never_evict_a_kind)
{
    enum { KEYS = 64 };
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    hb_predictor_options_sept(&o);
    o.max_keys = KEYS;
    struct hb_predictor *p = hb_predictor_new(&o);
    char raw[HB_KEY_MAX];
    for (unsigned k = 0; k < KEYS; k++) {
        struct hb_key kind = {raw, (size_t)snprintf(raw, sizeof raw, "p\037k%u", k)};
        for (uint32_t value = 1; value <= 100; value++)
            ck_assert(
                hb_predictor_observe(p, (struct hb_key){raw, value_key_append(raw, kind.n, value)},
                                     kind, 10, (k * 100 + value) * MONO_S));
        ck_assert_uint_eq(value_key_count(p), KEYS - 1 - k);
    }
    hb_predictor_free(p);
}
END_TEST

static void renew_three_jobs(bool is_limited)
{
    struct pipeline *pl = pipeline_with(1);
    struct scheduler *s = scheduler_with(pl);
    struct kind_limit limit = {.kind = text_of("export"), .most = 3};
    ck_assert_int_eq(scheduler_set_limits(s, &limit, is_limited), 0);
    struct job jobs[] = {export_of(true), export_of(true), export_of(false)};
    struct scheduler_message waiting[3];
    for (size_t i = 0; i < 3; i++) {
        waiting[i] =
            (struct scheduler_message){.job = &jobs[i], .owner = &jobs[i], .ttl_ns = 3600 * MONO_S};
        ck_assert_int_eq(scheduler_submit(s, &waiting[i], 1), HB_BROKER_OK);
    }
    uint64_t version = pipeline_keys_version(pl);
    teach(pl, 200);
    ck_assert_uint_ne(pipeline_keys_version(pl), version);
    for (size_t i = 0; i < 3; i++) {
        struct hb_message *m = scheduler_change_key(s, waiting[i].message, &jobs[i], 2);
        ck_assert_int_eq(value_key_hash(broker_job_of(m).key) == 0, is_limited);
        ck_assert_ptr_eq(scheduler_change_key(s, m, &jobs[i], 2), m);
        ck_assert_ptr_null(hb_broker_check(scheduler_broker(s)));
    }
    for (size_t i = 0; i < 3; i++) {
        struct hb_delivery d;
        ck_assert_int_eq(hb_broker_pull(scheduler_broker(s), 1, 3, &d), HB_BROKER_OK);
        ck_assert_uint_eq(d.id, waiting[is_limited ? i : (i + 2) % 3].id);
    }
    scheduler_free(s);
    pipeline_free(pl);
}

START_TEST(a_waiting_job_gets_its_new_key_unless_it_has_a_limit)
{
    renew_three_jobs(false);
    renew_three_jobs(true);
}
END_TEST

static int load(struct pipeline *pl, const struct buf *bytes)
{
    struct snapshot_loaded loaded;
    struct err err;
    return saved_decode(pl, "test", 1, (struct text){bytes->p, bytes->n}, &loaded, &err);
}

START_TEST(a_snapshot_has_version_2_only_with_a_field)
{
    struct pipeline *pl = pipeline_with(1), *next = pipeline_with(2);
    struct buf bytes = {0};
    ck_assert_int_eq(saved_encode(pl, "test", 1, &bytes), 0);
    ck_assert_mem_eq(bytes.p, "HBPREDIC\1", 9);
    teach(pl, 200);
    buf_reset(&bytes);
    ck_assert_int_eq(saved_encode(pl, "test", 1, &bytes), 0);
    ck_assert_mem_eq(bytes.p, "HBPREDIC\2", 9);
    for (size_t at = 0; at < 200; at++) {
        bytes.p[at] ^= 1;
        ck_assert_int_lt(load(next, &bytes), 0);
        bytes.p[at] ^= 1;
    }
    ck_assert_uint_eq(fields_stats(pipeline_fields(next)).version, 0);
    ck_assert_int_eq(load(next, &bytes), 0);
    assert_values_are_known(next);
    struct pipeline_rules off = rules_with(false);
    pipeline_set_rules(next, &off);
    buf_reset(&bytes);
    ck_assert_int_eq(saved_encode(next, "test", 1, &bytes), 0);
    ck_assert_mem_eq(bytes.p, "HBPREDIC\1", 9);
    buf_fini(&bytes);
    pipeline_free(pl);
    pipeline_free(next);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_value_key_names_its_kind,
                                  a_lesson_gets_the_key_and_the_estimate_of_its_value_once,
                                  a_split_kind_keeps_its_own_estimate_and_off_returns_to_it,
                                  the_reports_of_a_first_burst_teach_the_values,
                                  the_acks_of_prefetched_jobs_teach_the_values,
                                  the_acks_of_passed_jobs_teach_the_values,
                                  value_keys_never_evict_a_kind,
                                  a_waiting_job_gets_its_new_key_unless_it_has_a_limit,
                                  a_snapshot_has_version_2_only_with_a_field,
                                  NULL};
    return suite_of("value_keys", tests);
}
