#include "lab/sim/arms.h"

#include "lib/testmain.h"

#include <string.h>

START_TEST(every_arm_can_be_applied)
{
    for (const struct sim_arm *arm = sim_arms; arm->name != NULL; arm++) {
        struct sim_options o;
        struct err e;
        sim_options_init(&o);
        ck_assert_msg(sim_arm_apply(&o, arm->name, &e) == 0, "%s: %s", arm->name, e.msg);
        ck_assert_int_eq(o.router, arm->router);
    }
}
END_TEST

START_TEST(arms_take_settings)
{
    struct sim_options o;
    struct err e;
    sim_options_init(&o);
    ck_assert_int_eq(sim_arm_apply(&o, "weighted:predictor.min_samples=5:weights=4/2:levels=4", &e),
                     0);
    ck_assert_uint_eq(o.predictor.min_samples, 5);
    ck_assert_uint_eq(o.predictor.levels, 4);
    ck_assert(o.broker.weighted);
    ck_assert_uint_eq(o.broker.weights[0], 4);
    ck_assert_uint_eq(o.broker.weights[1], 2);
    ck_assert_uint_eq(o.broker.weights[2], 1);
    ck_assert_int_eq(o.broker.pause, HB_PAUSE_NEVER);
    ck_assert_int_eq(sim_arm_apply(&o, "p75:aging_threshold=1s", &e), 0);
    ck_assert_int_eq(o.predictor.summary, HB_SUMMARY_P75);
    ck_assert_int_eq(o.broker.aging_threshold_ns, MONO_S);
}
END_TEST

START_TEST(unknown_names_are_answered_with_the_nearest)
{
    static const struct {
        const char *spec, *part;
    } bad[] = {
        {"predictiv", "nearest one is 'predictive'"},
        {"FIFO", "there is no arm 'FIFO'"},
        {"", "there is no arm ''"},
        {"fifo:min_sample=3", "nearest one is 'predictor.min_samples'"},
        {"fifo:min_samples", "form NAME=VALUE"},
        {"fifo:min_samples=x", "predictor.min_samples: 'x'"},
        {"fifo:min_samples=-1", "predictor.min_samples: '-1'"},
        {"fifo:stale_after=5", "predictor.stale_after: '5'"},
        {"fifo:weights=8/0/1", "broker.weights: '8/0/1'"},
        {"fifo:weights=8//1", "broker.weights"},
        {"fifo:summary=mode", "predictor.summary: 'mode'"},
        {"fifo:warm=yes", "warm: 'yes'"},
        {"fifo:decay=nan", "predictor.decay: 'nan'"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct sim_options o;
        struct err e = {0};
        sim_options_init(&o);
        ck_assert_int_eq(sim_arm_apply(&o, bad[i].spec, &e), ERR_INVALID);
        ck_assert_msg(strstr(e.msg, bad[i].part) != NULL, "'%s': '%s'", bad[i].spec, e.msg);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {every_arm_can_be_applied, arms_take_settings,
                                  unknown_names_are_answered_with_the_nearest, NULL};
    return suite_of("arms", tests);
}
