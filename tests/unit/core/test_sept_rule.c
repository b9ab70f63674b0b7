/* The rule SEPT of the predictor: estimates for everything, and the accounts of the work. */
#include "base/compiler.h"
#include "base/rng.h"
#include "core/predict/accounting.h"
#include "core/predict/boundaries.h"
#include "core/predict/dial.h"
#include "lib/keys.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>

static struct hb_predictor *make(unsigned levels, double work_ratio, double min_dial)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    hb_predictor_options_sept(&o);
    o.levels = levels;
    o.work_ratio = work_ratio;
    o.min_dial = min_dial;
    struct hb_predictor *p = hb_predictor_new(&o);
    ck_assert_ptr_nonnull(p);
    return p;
}

static struct hb_prediction guess(struct hb_predictor *p, const char *key, const char *parent)
{
    struct hb_prediction out;
    hb_predictor_predict(p, k(key), k(parent), 0, &out);
    ck_assert(out.has_estimate != out.is_guess);
    ck_assert(out.has_estimate == (out.reason == HB_PREDICTED || out.reason == HB_FAMILY));
    ck_assert_double_eq(hb_predictor_estimate(p, k(key), k(parent)), out.estimate_ms);
    return out;
}

static void learn(struct hb_predictor *p, const char *key, const char *parent, double ms)
{
    ck_assert(hb_predictor_observe(p, k(key), k(parent), ms, 0));
}

/* ---- estimates ---- */

START_TEST(the_nearest_that_is_known)
{
    struct hb_predictor *p = make(3, 2, 0);
    struct hb_prediction g = guess(p, "a\x1fx", "a\x1f");
    ck_assert_int_eq(g.reason, HB_UNREADY);
    ck_assert_double_eq(g.estimate_ms, 1024);

    learn(p, "b\x1fx", "b\x1f", 4);
    learn(p, "b\x1fx", "b\x1f", 64);
    g = guess(p, "a\x1fx", "a\x1f");
    ck_assert_int_eq(g.reason, HB_POOLED);
    ck_assert_double_eq_tol(g.estimate_ms, 16, 1e-9); /* the mean of the logarithms */

    g = guess(p, "b\x1fy", "b\x1f");
    ck_assert_int_eq(g.reason, HB_FAMILY);
    ck_assert(g.from_parent);
    ck_assert_double_eq_tol(g.estimate_ms, 64, 64 / 256.0);

    g = guess(p, "b\x1fx", "b\x1f");
    ck_assert_int_eq(g.reason, HB_PREDICTED);
    ck_assert_double_gt(g.estimate_ms, 4);
    ck_assert_double_lt(g.estimate_ms, 64);

    g = guess(p, "", "");
    ck_assert_int_eq(g.reason, HB_INVALID_KEY);
    ck_assert_double_eq_tol(g.estimate_ms, 16, 1e-9);
    hb_predictor_free(p);
}
END_TEST

/* Of a family, the median of the latest five: what is older has no say. */
START_TEST(a_family_is_as_its_latest_five)
{
    struct hb_predictor *p = make(3, 2, 0);
    static const double ms[] = {9000, 9000, 9000, 9000, 9000, 10, 30, 20, 7000, 40};
    for (unsigned i = 0; i < 10; i++)
        learn(p, "a\x1fx", "a\x1f", ms[i]);
    ck_assert_double_eq_tol(guess(p, "a\x1fnew", "a\x1f").estimate_ms, 30, 30 / 256.0);
    hb_predictor_free(p);
}
END_TEST

/* Neither few durations, nor a wide spread, nor time make it refuse. */
START_TEST(no_key_is_refused)
{
    struct hb_predictor *p = make(3, 2, 0);
    for (int i = 0; i < 100; i++)
        learn(p, "wide", NULL, i % 2 == 0 ? 1 : 1e6);
    struct hb_prediction out;
    hb_predictor_predict(p, k("wide"), NO_PARENT, SECONDS(1e8), &out);
    ck_assert_int_eq(out.reason, HB_PREDICTED);
    hb_predictor_free(p);
}
END_TEST

START_TEST(a_lease_that_ran_out_counts_as_two)
{
    struct hb_predictor *p = make(3, 2, 0);
    for (int i = 0; i < 3; i++)
        ck_assert(hb_predictor_censor(p, k("slow"), NO_PARENT, 30000, 0));
    struct hb_prediction g = guess(p, "slow", NULL);
    ck_assert_int_eq(g.reason, HB_PREDICTED);
    ck_assert_double_gt(g.estimate_ms, 60000 / 1.6);
    ck_assert_double_lt(g.estimate_ms, 60000 * 1.6);
    ck_assert(hb_predictor_censor(p, k("unknown"), NO_PARENT, 0, 0));
    ck_assert_int_eq(guess(p, "unknown", NULL).reason, HB_UNREADY);
    ck_assert_uint_eq(stats_of(p).censored, 4);
    hb_predictor_free(p);
}
END_TEST

/* ---- accounts ---- */

START_TEST(size_classes)
{
    static const struct {
        double ms;
        unsigned class;
    } cases[] = {{-1, 0},
                 {0, 0},
                 {0.999, 0},
                 {1, 1},
                 {1.499, 1},
                 {1.501, 2},
                 {2.249, 2},
                 {2.251, 3},
                 {1e9, 52},
                 {1e300, 63},
                 {(double)INFINITY, 63},
                 {(double)NAN, 0}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        ck_assert_msg(hb_size_class(cases[i].ms) == cases[i].class, "%g ms: class %u", cases[i].ms,
                      hb_size_class(cases[i].ms));
    ck_assert_double_eq(hb_size_class_from(0), 0);
    for (unsigned i = 1; i < HB_SIZE_CLASSES; i++) {
        ck_assert_uint_eq(hb_size_class(hb_size_class_from(i) * 1.0001), i);
        ck_assert_uint_eq(hb_size_class(hb_size_class_from(i) * 0.9999), i - 1);
    }
}
END_TEST

static void arrive(struct accounting *a, double ms, int n)
{
    for (int i = 0; i < n; i++) {
        (void)accounting_arrived(a, ms);
        accounting_learned(a, ms, ms);
    }
}

static double share_above(const struct accounting *a, unsigned cap)
{
    double all = 0, above = 0;
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        double work = a->arrivals[i] * a->cost_ms[i];
        all += work;
        above += i >= cap ? work : 0;
    }
    return above / all;
}

/* The cap is the highest class from which on the share lies. */
START_TEST(the_cap_leaves_the_share)
{
    struct rng rng = {3};
    for (int round = 0; round < 50; round++) {
        struct accounting a;
        double ratio = 1.2 + 3 * rng_unit(&rng), width = 1 + 3 * rng_unit(&rng);
        accounting_init(&a, ratio);
        for (int i = 0; i < 2048; i++)
            arrive(&a, exp(width * 2 * rng_unit(&rng) + width * 2 * rng_unit(&rng)), 1);
        accounting_find_cap(&a);
        bool enough = share_above(&a, a.cap) >= 1 / ratio;
        ck_assert(enough || share_above(&a, a.cap) >= 0.5 / ratio);
        ck_assert_double_lt(share_above(&a, a.cap + 1), 1 / ratio);
        ck_assert_ptr_null(accounting_check(&a));
    }
}
END_TEST

/* 90 % of the messages are short and hold 47 % of the work: with a ratio of 1.5 all would be large,
 * and none could overtake another. */
START_TEST(two_kinds_are_told_apart)
{
    struct accounting a;
    accounting_init(&a, 1.5);
    for (int i = 0; i < 100; i++) {
        arrive(&a, 10, 18);
        arrive(&a, 100, 2);
    }
    accounting_find_cap(&a);
    ck_assert_uint_eq(a.cap, hb_size_class(100));
    /* But not when the long ones hold next to nothing. */
    accounting_init(&a, 1.5);
    for (int i = 0; i < 100; i++) {
        arrive(&a, 10, 19);
        arrive(&a, 20, 1);
    }
    accounting_find_cap(&a);
    ck_assert_uint_eq(a.cap, hb_size_class(10));
}
END_TEST

/* A higher cap lets more work overtake the long messages. */
START_TEST(a_ratio_below_the_defaults_never_raises_the_cap)
{
    static const double ratios[] = {1, 1.1, 1.2, 1.33, 1.49, 1.5, 2, 3};
    struct rng rng = {5};
    for (int round = 0; round < 300; round++) {
        struct accounting a;
        unsigned lowest_allowed = 0;
        accounting_init(&a, 1);
        for (uint64_t n = 2 + rng_next(&rng) % 8; n > 0; n--) {
            double ms = pow(10, 3 * rng_unit(&rng));
            arrive(&a, ms, 1 + (int)(rng_unit(&rng) * 400 / sqrt(ms)));
        }
        for (size_t i = 0; i < ARRAY_SIZE(ratios); i++) {
            a.work_ratio = ratios[i];
            accounting_find_cap(&a);
            ck_assert_uint_ge(a.cap, lowest_allowed);
            if (ratios[i] < 1.5)
                lowest_allowed = a.cap;
        }
    }
}
END_TEST

START_TEST(a_class_costs_what_it_took)
{
    struct accounting a;
    accounting_init(&a, 2);
    unsigned class = hb_size_class(100);
    ck_assert_double_gt(a.cost_ms[class], 100 / 1.5);
    ck_assert_double_lt(a.cost_ms[class], 100 * 1.5);
    for (int i = 0; i < 500; i++)
        accounting_learned(&a, 100, i % 2 == 0 ? 700 : 900);
    ck_assert_double_eq_tol(a.cost_ms[class], 800, 20);
    accounting_learned(&a, 100, 900);
    ck_assert_double_gt(a.cost_ms[hb_size_class(5)], 1);
    ck_assert_double_lt(a.cost_ms[hb_size_class(5)], 10); /* the others know nothing of it */
}
END_TEST

/* However rare the shorter kind is, and however common, it has the first level and the other the second. */
START_TEST(two_kinds_below_the_cap_get_a_level_each)
{
    for (unsigned n_checks = 1; n_checks <= 4096; n_checks *= 2) {
        struct accounting a;
        double at[2];
        accounting_init(&a, 1.5);
        a.arrivals[hb_size_class(30)] = n_checks;
        a.arrivals[hb_size_class(140)] = 64;
        a.arrivals[hb_size_class(15000)] = 64;
        accounting_find_cap(&a);
        accounting_boundaries(&a, 3, at);
        ck_assert_msg(at[0] > 38 && at[0] <= 140 && at[1] > 190, "%u checks: %g and %g ms",
                      n_checks, at[0], at[1]);
    }
}
END_TEST

START_TEST(a_capped_kind_keeps_the_last_level_when_its_estimate_drifts_below_the_cap)
{
    struct accounting a;
    double at[2], edge_ms = hb_size_class_from(19);
    accounting_init(&a, 1.5);
    arrive(&a, 30, 200);
    arrive(&a, 1.02 * edge_ms, 56);
    ck_assert_uint_eq(a.cap, 19);
    accounting_boundaries(&a, 3, at);
    ck_assert_double_lt(at[1], 0.95 * edge_ms);
    ck_assert_double_gt(at[1], edge_ms / 1.2);

    arrive(&a, edge_ms / 2, 1); /* the sizes have no gap any more */
    accounting_boundaries(&a, 3, at);
    ck_assert_double_eq(at[1], edge_ms);
}
END_TEST

/* The long jobs hold 60 % of the work, and the short ones above the edge would make up the share. */
START_TEST(a_short_kind_on_both_sides_of_an_edge_is_not_capped)
{
    struct accounting a;
    accounting_init(&a, 1.5);
    a.arrivals[8] = 180;
    a.arrivals[9] = 90;
    a.arrivals[18] = 8;
    accounting_find_cap(&a);
    ck_assert_uint_eq(a.cap, 18);
}
END_TEST

/* Whatever came: boundaries rise strictly from above 0, and the last is at the cap's edge, or a tenth below it. */
START_TEST(boundaries_always_rise)
{
    struct rng rng = {9};
    double at[HB_LEVELS_MAX - 1];
    for (int round = 0; round < 300; round++) {
        struct accounting a;
        accounting_init(&a, 1 + 4 * rng_unit(&rng));
        unsigned kinds = 1 + rng_next(&rng) % 4, levels = 1 + rng_next(&rng) % HB_LEVELS_MAX;
        for (unsigned i = 0; i < kinds; i++)
            arrive(&a, pow(10, 5 * rng_unit(&rng) - 1), 1 + (int)(rng_next(&rng) % 200));
        if (round % 7 == 0)
            arrive(&a, 0, 100);
        accounting_find_cap(&a);
        accounting_boundaries(&a, levels, at);
        ck_assert(boundaries_rise(at, levels - 1));
        double part = a.cap > 1 && a.arrivals[a.cap - 2] == 0 ? 0.9 : 1;
        if (levels > 1 && levels < HB_SIZE_CLASSES && a.cap > 0)
            ck_assert_double_eq_tol(at[levels - 2], part * pow(1.5, a.cap - 1.0),
                                    1e-6 * at[levels - 2]);
        if (levels >= HB_SIZE_CLASSES && a.cap > 1)
            ck_assert_double_eq_tol(at[a.cap - 1], pow(1.5, a.cap - 1.0), 1e-9);
    }
}
END_TEST

START_TEST(the_first_long_jobs_raise_the_cap_above_the_short_ones)
{
    struct accounting a;
    accounting_init(&a, 2);
    arrive(&a, 6, 300);
    ck_assert_uint_eq(a.cap, hb_size_class(6));
    arrive(&a, 200, 4);
    ck_assert_uint_eq(a.cap, hb_size_class(200));
}
END_TEST

/* ---- the dial ---- */

static double dial_after(int n, double (*duration)(struct rng *rng, double estimate_ms))
{
    struct dial d;
    struct rng rng = {17};
    dial_init(&d, 200);
    ck_assert_double_eq(dial_value(&d), 0);
    for (int i = 0; i < n; i++) {
        double estimate_ms = pow(10, 4 * rng_unit(&rng));
        dial_learned(&d, estimate_ms, duration(&rng, estimate_ms));
        ck_assert_ptr_null(dial_check(&d));
    }
    return dial_value(&d);
}

static double as_estimated(struct rng *rng, double estimate_ms)
{
    return estimate_ms;
}

static double anything(struct rng *rng, double estimate_ms)
{
    return pow(10, 4 * rng_unit(rng));
}

static double the_contrary(struct rng *rng, double estimate_ms)
{
    return 1e5 / estimate_ms;
}

static double always_the_same(struct rng *rng, double estimate_ms)
{
    return 20;
}

START_TEST(the_dial_knows_skill)
{
    ck_assert_double_gt(dial_after(100, as_estimated), 0.5);
    ck_assert_double_gt(dial_after(5000, as_estimated), 0.98);
    ck_assert_double_lt(dial_after(20000, anything), 0.1);
    ck_assert_double_eq(dial_after(1000, the_contrary), 0);
    ck_assert_double_eq(dial_after(1000, always_the_same), 0);
}
END_TEST

/* The short jobs of a backlog end first, and their key's estimate wanders across the edge of a class. */
START_TEST(a_run_of_one_key_does_not_lower_the_dial)
{
    struct dial ingress, early;
    struct rng rng = {17};
    dial_init(&ingress, 200);
    dial_init(&early, 50);
    for (int i = 0; i < 200; i++)
        dial_learned(&early, i % 4 == 0 ? 200 : 7, i % 4 == 0 ? 200 : 7);
    ck_assert_uint_ne(hb_size_class(7), hb_size_class(8));
    for (int i = 0; i < 500; i++)
        dial_learned(&ingress, 7 + rng_unit(&rng), 5 + 5 * rng_unit(&rng));
    ck_assert_double_gt(dial_of(&ingress, &early), 0.8);
}
END_TEST

/* Until the dial says so, every message gets the last level. */
START_TEST(a_least_dial_keeps_all_in_the_last_level)
{
    struct hb_predictor *p = make(3, 2, 0.5);
    for (int i = 0; i < 300; i++) {
        bool is_short = i % 10 != 0;
        struct hb_prediction g = guess(p, is_short ? "short" : "long", NULL);
        double ms = is_short ? 5 : 200;
        bool is_trusted = hb_workload_dial(hb_predictor_workload(p)) >= 0.5;
        ck_assert(is_trusted ? i >= 4 : g.level == 2);
        hb_predictor_arrived(p, &g);
        if (g.has_estimate)
            hb_predictor_score(p, g.level, g.estimate_ms, ms);
        learn(p, is_short ? "short" : "long", NULL, ms);
    }
    ck_assert_double_gt(hb_workload_dial(hb_predictor_workload(p)), 0.5);
    ck_assert_uint_lt(guess(p, "short", NULL).level, 2);
    ck_assert_uint_eq(guess(p, "long", NULL).level, 2);
    struct hb_key_info info;
    ck_assert(hb_predictor_explain(p, k("long"), 0, &info));
    ck_assert_uint_eq(info.level, 2);
    ck_assert_ptr_null(hb_predictor_check(p));
    hb_predictor_free(p);
}
END_TEST

/* In how many of 200 runs the dial is up after two dozen jobs. The rarer kind takes `factor` times as long, and a job's duration
 * varies by up to `spread` times. */
static unsigned n_trusted_early(double factor, double spread)
{
    unsigned n = 0;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct hb_predictor *p = make(3, 1.5, 0.5);
        struct rng rng = {seed};
        for (int i = 0; i < 24; i++)
            learn(p, i % 5 == 2 ? "rare" : "usual", NULL,
                  100 * (i % 5 == 2 ? factor : 1) * pow(spread, rng_unit(&rng)));
        n += hb_workload_dial(hb_predictor_workload(p)) >= 0.5;
        hb_predictor_free(p);
    }
    return n;
}

START_TEST(only_clear_differences_earn_trust_early)
{
    ck_assert_uint_ge(n_trusted_early(17, 2), 195);
    ck_assert_uint_eq(n_trusted_early(1, 3), 0);
    ck_assert_uint_le(n_trusted_early(1, 1000), 30);
}
END_TEST

/* A duration that is none, or one that nothing takes, must not spoil the accounts: they would be saved,
 * and no snapshot with them could be read again. */
START_TEST(nonsense_spoils_no_account)
{
    static const double nonsense[] = {(double)NAN, (double)INFINITY, -1, 1e308};
    struct hb_predictor *p = make(3, 2, 0);
    for (size_t i = 0; i < ARRAY_SIZE(nonsense); i++)
        for (int n = 0; n < 100; n++) {
            hb_predictor_score(p, 0, 10, nonsense[i]);
            hb_predictor_score(p, 0, nonsense[i], 10);
        }
    ck_assert_ptr_null(hb_predictor_check(p));
    ck_assert_double_le(hb_workload_cost_ms(hb_predictor_workload(p), 10), 1e9);
    hb_predictor_free(p);
}
END_TEST

/* Nor does a snapshot, in which any number may stand: it is refused, or goes on as one. */
START_TEST(forged_accounts_stay_numbers)
{
    struct accounting a;
    struct dial d;
    accounting_init(&a, 2);
    a.n_costs[hb_size_class(100)] = UINT32_MAX - 3;
    accounting_learned(&a, 100, 70);
    ck_assert_ptr_null(accounting_check(&a));
    dial_init(&d, 200);
    ck_assert_ptr_null(dial_check(&d));
    d.ring[7].duration_ms = -1e308; /* the difference to another one may be infinite */
    ck_assert_ptr_nonnull(dial_check(&d));
}
END_TEST

/* What people are told of a key is what its next message gets. */
START_TEST(an_explanation_is_what_a_prediction_says)
{
    struct hb_predictor *p = make(3, 2, 0.5);
    struct hb_key_info info;
    learn(p, "a\x1fx", "a\x1f", 7);
    ck_assert_uint_eq(guess(p, "a\x1fnew", "a\x1f").level, 2);
    ck_assert_uint_eq(hb_predictor_level_of(p, 7), 2); /* the dial is at 0 */

    ck_assert(hb_predictor_censor(p, k("marked"), NO_PARENT, 0, 0));
    struct hb_prediction g = guess(p, "marked", NULL);
    ck_assert(hb_predictor_explain(p, k("marked"), 0, &info));
    ck_assert_int_eq(info.reason, g.reason);
    ck_assert_double_eq(info.estimate_ms, g.estimate_ms);
    hb_predictor_free(p);
}
END_TEST

/* A backlog that got the last level only because the dial was low was not predicted wrongly. */
START_TEST(a_low_dial_is_no_drift)
{
    struct hb_predictor *p = make(3, 2, 0.5);
    learn(p, "short", NULL, 5);
    learn(p, "long", NULL, 200);
    struct hb_prediction is_short = guess(p, "short", NULL), is_long = guess(p, "long", NULL);
    ck_assert_uint_eq(is_short.level, 2);
    for (int i = 0; i < 2 * HB_DRIFT_WINDOW; i++) {
        const struct hb_prediction *g = i % 10 != 0 ? &is_short : &is_long;
        hb_predictor_arrived(p, g);
        hb_predictor_score(p, g->level, g->estimate_ms, i % 10 != 0 ? 5 : 200);
    }
    ck_assert_uint_eq(stats_of(p).drift_alerts, 0);
    ck_assert_double_gt(stats_of(p).agreement, 0.9);
    hb_predictor_free(p);
}
END_TEST

/* Without accounts, estimates are true and nothing is large. */
START_TEST(no_workload)
{
    ck_assert_double_eq(hb_workload_cost_ms(NULL, 17), 17);
    ck_assert_uint_eq(hb_workload_cap(NULL), HB_SIZE_CLASSES);
    ck_assert_double_eq(hb_workload_dial(NULL), 1);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        the_nearest_that_is_known,
        a_family_is_as_its_latest_five,
        no_key_is_refused,
        a_lease_that_ran_out_counts_as_two,
        size_classes,
        the_cap_leaves_the_share,
        two_kinds_are_told_apart,
        a_ratio_below_the_defaults_never_raises_the_cap,
        a_class_costs_what_it_took,
        two_kinds_below_the_cap_get_a_level_each,
        a_capped_kind_keeps_the_last_level_when_its_estimate_drifts_below_the_cap,
        a_short_kind_on_both_sides_of_an_edge_is_not_capped,
        boundaries_always_rise,
        the_first_long_jobs_raise_the_cap_above_the_short_ones,
        the_dial_knows_skill,
        a_run_of_one_key_does_not_lower_the_dial,
        a_least_dial_keeps_all_in_the_last_level,
        only_clear_differences_earn_trust_early,
        a_low_dial_is_no_drift,
        nonsense_spoils_no_account,
        forged_accounts_stay_numbers,
        an_explanation_is_what_a_prediction_says,
        no_workload,
        NULL};
    return suite_of("sept_rule", tests);
}
