/* The chain of producer, kind and size (core/predict/chain.h). */
#include "base/compiler.h"
#include "base/rng.h"
#include "core/predict/chain.h"
#include "core/predict/snapshot.h"
#include "lib/keys.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>

#define S "\x1f"

static struct hb_predictor *make(uint32_t max_keys, bool chained)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    hb_predictor_options_sept(&o);
    o.max_keys = max_keys;
    struct hb_predictor *p = hb_predictor_new(&o);
    ck_assert_ptr_nonnull(p);
    chain_enable(p, chained);
    return p;
}

static struct hb_key_info info_of(const struct hb_predictor *p, const char *key)
{
    struct hb_key_info info;
    (void)hb_predictor_explain(p, k(key), 0, &info);
    return info;
}

START_TEST(the_links_of_each_form_of_key)
{
    static const char *const rows[][1 + CHAIN_LINKS] = {
        {"p", "p"},
        {"p" S, "p" S},
        {"p" S "k", "p" S, "p" S "k"},
        {"p" S "k" S "s3", "p" S, "p" S "k", "p" S "k" S "s3"},
        {"p" S S "s3", "p", "p" S S "s3"},
        {S S "s3", S S "s3"},
        {"p" S "k" S "x" S "y", "p" S, "p" S "k", "p" S "k" S "x" S "y"},
        {""},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct hb_key links[CHAIN_LINKS];
        size_t n = chain_links(k(rows[i][0]), links);
        for (size_t l = 0; l < CHAIN_LINKS; l++)
            ck_assert_uint_eq(l < n ? links[l].n : 0, k(rows[i][1 + l]).n);
    }
}
END_TEST

START_TEST(every_link_learns_durations_and_timeouts)
{
    struct hb_predictor *p = make(16, true);
    teach(p, "p" S "k" S "s1", 2, 10, 0);
    teach(p, "p" S "k" S "s2", 3, 10, 0);
    ck_assert(hb_predictor_censor(p, k("p" S "l" S "s1"), k("p" S "l"), 500, 0));
    ck_assert_uint_eq(info_of(p, "p" S "k" S "s1").n, 2);
    ck_assert_uint_eq(info_of(p, "p" S "k").n, 5);
    ck_assert_uint_eq(info_of(p, "p" S "l").n, 1);
    ck_assert_uint_eq(info_of(p, "p" S).n, 6);
    ck_assert_uint_eq(stats_of(p).observations, 5);
    hb_predictor_free(p);
}
END_TEST

START_TEST(an_unknown_key_gets_the_estimate_of_its_last_known_link)
{
    struct hb_predictor *p = make(16, true);
    ck_assert_int_eq(reason(p, "p" S "k" S "s1", 0), HB_UNREADY);
    teach(p, "q" S "k" S "s1", 500, 2, 0);
    teach(p, "p" S "k" S "s1", 50, 1000, 0);
    teach(p, "p" S "l" S "s1", 50, 9000, 0);

    struct hb_prediction size = ask(p, "p" S "k" S "s9", 0), kind = ask(p, "p" S "m" S "s1", 0);
    ck_assert_int_eq(size.reason, HB_FAMILY);
    ck_assert_double_eq(size.estimate_ms, ask(p, "p" S "k", 0).estimate_ms);
    ck_assert_int_eq(kind.reason, HB_FAMILY);
    ck_assert_double_eq(kind.estimate_ms, ask(p, "p" S, 0).estimate_ms);
    ck_assert_double_gt(kind.estimate_ms, 1.5 * size.estimate_ms);
    ck_assert_int_eq(reason(p, "r" S "k" S "s1", 0), HB_POOLED);
    ck_assert_int_eq(reason(p, "", 0), HB_INVALID_KEY);
    hb_predictor_free(p);
}
END_TEST

START_TEST(one_quick_job_does_not_make_a_size_short_but_many_do)
{
    struct hb_predictor *p = make(16, true);
    teach(p, "p" S "k" S "s20", 200, 10000, 0);
    teach(p, "p" S "k" S "s1", 1, 10, 0);
    ck_assert_double_gt(ask(p, "p" S "k" S "s1", 0).estimate_ms, 2000);
    teach(p, "p" S "k" S "s1", 39, 10, 0);
    ck_assert_double_lt(ask(p, "p" S "k" S "s1", 0).estimate_ms, 20);
    hb_predictor_free(p);
}
END_TEST

/* Returns the mean error, in octaves, of estimates for sizes that say nothing about the duration. */
static double error_with_useless_sizes(bool chained)
{
    struct hb_predictor *p = make(4096, chained);
    struct rng rng = {0};
    char kind[16], key[32];
    double error = 0;
    for (int i = 0; i < 2000; i++) {
        snprintf(kind, sizeof kind, "p" S "k%d", i / 100);
        snprintf(key, sizeof key, "%s" S "s%d", kind, (int)(rng_next(&rng) % 32));
        double ms = 100 * exp2((double)(rng_next(&rng) % 7) - 3);
        error += fabs(log2(hb_predictor_estimate(p, k(key), k(kind)) / 150));
        ck_assert(hb_predictor_observe(p, k(key), k(kind), ms, 0));
    }
    hb_predictor_free(p);
    return error / 2000;
}

START_TEST(useless_sizes_scatter_the_estimates_less)
{
    ck_assert_double_lt(error_with_useless_sizes(true), 0.8 * error_with_useless_sizes(false));
}
END_TEST

/* The table is too small for all links, so some are missing at any time. */
START_TEST(predictions_explanations_and_snapshots_agree)
{
    struct hb_predictor *p = make(20, true), *copy = make(20, true);
    struct rng rng = {0};
    char key[32];
    for (int i = 0; i < 1000; i++) {
        struct buf bytes = {0};
        struct snapshot_loaded loaded;
        struct err err = {0};
        snprintf(key, sizeof key, "p%d" S "k%d" S "s%d", (int)(rng_next(&rng) % 3),
                 (int)(rng_next(&rng) % 4), (int)(rng_next(&rng) % 4));
        struct hb_key_info info = info_of(p, key);
        struct hb_prediction got = ask(p, key, SECONDS(60.0 * i));
        ck_assert_int_eq(got.reason, info.reason);
        ck_assert_double_eq(got.estimate_ms, info.estimate_ms);
        ck_assert_int_eq(snapshot_encode(p, "", 0, &bytes), 0);
        ck_assert_int_eq(snapshot_decode(copy, "", 0, bytes.p, bytes.n, &loaded, &err), 0);
        ck_assert_double_eq_tol(ask(copy, key, 0).estimate_ms, got.estimate_ms, 1e-6);
        buf_fini(&bytes);
        teach(p, key, 1, (double)(rng_next(&rng) % 5000), SECONDS(60.0 * i));
        ck_assert_ptr_null(hb_predictor_check(p));
    }
    ck_assert_uint_gt(stats_of(p).evictions, 0);
    hb_predictor_free(p);
    hb_predictor_free(copy);
}
END_TEST

START_TEST(turning_it_off_restores_the_plain_estimate)
{
    struct hb_predictor *p = make(16, true), *plain = make(16, false);
    for (int i = 0; i < 2; i++) {
        teach(i == 0 ? p : plain, "p" S "long", 20, 5000, 0);
        teach(i == 0 ? p : plain, "p" S "short", 1, 5, 0);
    }
    double own_ms = ask(plain, "p" S "short", 0).estimate_ms;
    ck_assert_double_gt(ask(p, "p" S "short", 0).estimate_ms, own_ms);
    chain_enable(p, false);
    ck_assert_double_eq(ask(p, "p" S "short", 0).estimate_ms, own_ms);
    hb_predictor_free(p);
    hb_predictor_free(plain);
}
END_TEST

START_TEST(the_papers_rule_has_no_chain)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    struct hb_predictor *p = hb_predictor_new(&o);
    chain_enable(p, true);
    teach(p, "p" S "k" S "s1", 1, 10, 0);
    ck_assert_uint_eq(stats_of(p).keys, 1);
    hb_predictor_free(p);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_links_of_each_form_of_key,
                                  every_link_learns_durations_and_timeouts,
                                  an_unknown_key_gets_the_estimate_of_its_last_known_link,
                                  one_quick_job_does_not_make_a_size_short_but_many_do,
                                  useless_sizes_scatter_the_estimates_less,
                                  predictions_explanations_and_snapshots_agree,
                                  turning_it_off_restores_the_plain_estimate,
                                  the_papers_rule_has_no_chain,
                                  NULL};
    return suite_of("chain", tests);
}
