#include "core/predict/instant_acks.h"

#include "core/predict/value_key.h"
#include "lib/testmain.h"

#include <string.h>

#define REPORT "shop\x1freport"
#define EXPORT \
    "shop\x1f" \
    "export"

struct fixture {
    struct hb_predictor *predictor;
    struct instant_acks acks;
    mono_t now;
};

static struct hb_key key_named(const char *name)
{
    return (struct hb_key){name, strlen(name)};
}

/* Returns whether the duration was learned. */
static bool ack(struct fixture *x, struct hb_key key, double ms)
{
    struct hb_lesson l = {.key = key, .duration_ms = ms};
    if (value_key_hash(key) != 0)
        l.parent = value_key_kind(key);
    return instant_acks_admit(&x->acks, x->predictor, &l, x->now) &&
           hb_predictor_observe(x->predictor, l.key, l.parent, ms, x->now);
}

/* Acks `n` jobs, one after each `gap`, and returns how many were learned. */
static int ack_many(struct fixture *x, const char *name, int n, double ms, mono_t gap)
{
    int n_learned = 0;
    for (int i = 0; i < n; i++) {
        x->now += gap;
        n_learned += ack(x, key_named(name), ms);
    }
    return n_learned;
}

/* REPORT starts with `n` durations of 400 ms. */
static void setup(struct fixture *x, enum hb_rule rule, int n)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    if (rule == HB_RULE_SEPT)
        hb_predictor_options_sept(&o);
    *x = (struct fixture){.predictor = hb_predictor_new(&o)};
    ck_assert_ptr_nonnull(x->predictor);
    ck_assert_int_eq(ack_many(x, REPORT, n, 400, MONO_MS), n);
}

static struct hb_key_info info_of(const struct fixture *x, const char *name)
{
    struct hb_key_info info;
    ck_assert(hb_predictor_explain(x->predictor, key_named(name), x->now, &info));
    return info;
}

START_TEST(skipped_jobs_leave_a_long_kind_long)
{
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 20);
    for (int hour = 0; hour < 5; hour++) {
        ck_assert_int_eq(ack_many(&x, REPORT, 100, 1, 10 * MONO_MS), 3);
        ck_assert_double_gt(info_of(&x, REPORT).estimate_ms, 320);
        ck_assert_int_eq(ack_many(&x, REPORT, 20, 400, MONO_S), 20);
        x.now += 3600 * MONO_S;
    }
    hb_predictor_free(x.predictor);
}
END_TEST

/* These times are those of a real Celery worker on a busy machine. */
START_TEST(a_few_durations_withstand_slow_and_uneven_acks)
{
    static const double ms[] = {7, 14, 2, 48, 62, 40, 8, 9, 23, 33};
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 4);
    for (int i = 0; i < 100; i++)
        ack_many(&x, REPORT, 1, ms[i % 10], 10 * MONO_MS);
    ck_assert_double_gt(info_of(&x, REPORT).estimate_ms, 320);
    hb_predictor_free(x.predictor);
}
END_TEST

START_TEST(a_slow_start_is_outgrown_within_seconds)
{
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 0);
    ack_many(&x, EXPORT, 4, 150, 0);
    ack_many(&x, EXPORT, 60, 2, 100 * MONO_MS);
    ck_assert_double_lt(info_of(&x, EXPORT).median_ms, 5);
    hb_predictor_free(x.predictor);
}
END_TEST

START_TEST(a_kind_that_has_become_short_follows_within_minutes)
{
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 2000);
    ck_assert_int_eq(ack_many(&x, REPORT, 63, 2, MONO_S), 3);
    ck_assert_int_eq(ack_many(&x, REPORT, 147, 2, MONO_S), 147);
    ck_assert_double_lt(info_of(&x, REPORT).estimate_ms, 30);
    hb_predictor_free(x.predictor);
}
END_TEST

START_TEST(a_rare_kind_that_has_become_short_loses_one_duration)
{
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 20);
    ck_assert_int_eq(ack_many(&x, REPORT, 30, 2, 600 * MONO_S), 29);
    hb_predictor_free(x.predictor);
}
END_TEST

/* The clock stands still, as in a burst, so the minute does not help. */
START_TEST(cache_hits_keep_a_fair_mean)
{
    for (unsigned percent = 10; percent < 100; percent += 10) {
        struct fixture x, control;
        uint64_t random = 1;
        setup(&x, HB_RULE_SEPT, 200);
        setup(&control, HB_RULE_SEPT, 200);
        for (int i = 0; i < 2000; i++) {
            random = random * 6364136223846793005u + 1442695040888963407u;
            double ms = (random >> 33) % 100 < percent ? 1 : 400;
            ack(&x, key_named(REPORT), ms);
            hb_predictor_observe(control.predictor, key_named(REPORT), (struct hb_key){0}, ms,
                                 x.now);
        }
        double fair_ms = info_of(&control, REPORT).mean_ms;
        ck_assert_double_eq_tol(info_of(&x, REPORT).mean_ms, fair_ms, 0.1 * fair_ms);
        hb_predictor_free(x.predictor);
        hb_predictor_free(control.predictor);
    }
}
END_TEST

START_TEST(cache_hits_in_series_are_all_learned_after_a_minute)
{
    struct fixture x;
    setup(&x, HB_RULE_SEPT, 200);
    for (int second = 0; second < 200; second += 20) {
        ck_assert_int_eq(ack_many(&x, REPORT, 8, 1, MONO_S), second < 60 ? 3 : 8);
        ck_assert_int_eq(ack_many(&x, REPORT, 12, 400, MONO_S), 12);
    }
    hb_predictor_free(x.predictor);
}
END_TEST

START_TEST(other_kinds_do_not_end_a_series)
{
    struct fixture x;
    int n_learned = 0;
    setup(&x, HB_RULE_SEPT, 20);
    for (int i = 0; i < 100; i++) {
        n_learned += ack(&x, key_named(REPORT), 1);
        ck_assert(ack(&x, key_named(EXPORT), 400));
        ck_assert(ack(&x, key_named("shop\x1fmail"), 1));
    }
    ck_assert_int_eq(n_learned, 3);
    hb_predictor_free(x.predictor);
}
END_TEST

static bool ack_value(struct fixture *x, uint32_t hash, double ms)
{
    char key[HB_KEY_MAX] = REPORT;
    size_t n = value_key_append(key, strlen(key), hash);
    return ack(x, (struct hb_key){key, n}, ms);
}

START_TEST(a_series_spans_the_values_of_a_kind_except_short_ones)
{
    struct fixture x;
    int n_learned = 0;
    setup(&x, HB_RULE_SEPT, 20);
    for (uint32_t hash = 1; hash <= 100; hash++)
        n_learned += ack_value(&x, hash, 1);
    ck_assert_int_eq(n_learned, 3);
    ck_assert(ack_value(&x, 1, 1));
    hb_predictor_free(x.predictor);
}
END_TEST

START_TEST(all_else_is_learned)
{
    static const struct {
        enum hb_rule rule;
        int n_before;
        double before_ms, then_ms;
    } cases[] = {
        {HB_RULE_PAPER, 50, 400, 1},    {HB_RULE_SEPT, 1, 400, 1}, /* only the first job was slow */
        {HB_RULE_SEPT, 50, 60, 1},                                 /* the kind is not long */
        {HB_RULE_SEPT, 50, 200, 70},    /* the jobs are not much shorter */
        {HB_RULE_SEPT, 50, 60000, 100}, /* the acks do not come at once */
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fixture x;
        setup(&x, cases[i].rule, 0);
        ack_many(&x, EXPORT, cases[i].n_before, cases[i].before_ms, 0);
        ck_assert_msg(ack_many(&x, EXPORT, 100, cases[i].then_ms, 0) == 100, "case %zu", i);
        hb_predictor_free(x.predictor);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {skipped_jobs_leave_a_long_kind_long,
                                  a_few_durations_withstand_slow_and_uneven_acks,
                                  a_slow_start_is_outgrown_within_seconds,
                                  a_kind_that_has_become_short_follows_within_minutes,
                                  a_rare_kind_that_has_become_short_loses_one_duration,
                                  cache_hits_keep_a_fair_mean,
                                  cache_hits_in_series_are_all_learned_after_a_minute,
                                  other_kinds_do_not_end_a_series,
                                  a_series_spans_the_values_of_a_kind_except_short_ones,
                                  all_else_is_learned,
                                  NULL};
    return suite_of("instant_acks", tests);
}
