#include "queue/advice.h"

#include "lib/testmain.h"

#include <string.h>

START_TEST(missing_durations_name_both_ways_to_get_celerys_events)
{
    static char exchange[] = "harbinger.reports";
    static const struct conf conf = {.mode = CONF_MODE_PREDICTIVE, .reports.exchange = exchange};
    const struct advice_facts backends[] = {{.workers.acks_are_seen = false},
                                            {.workers.acks_are_seen = true}};
    for (size_t i = 0; i < ARRAY_SIZE(backends); i++) {
        struct advice advice = {.pipeline.no_reports = true};
        advice_update(&advice, &backends[i], &conf, NULL);
        ck_assert_ptr_nonnull(strstr(advice.no_reports->fix, " -E "));
        ck_assert_ptr_nonnull(strstr(advice.no_reports->fix, "celery.enable_events"));
    }
}
END_TEST

START_TEST(no_report_is_missed_while_there_is_no_worker)
{
    static const struct conf conf = {.mode = CONF_MODE_PREDICTIVE};
    struct advice advice = {.pipeline.no_reports = true};
    advice_update(&advice, &(struct advice_facts){.lacks_workers = true}, &conf, NULL);
    ck_assert_ptr_null(advice.no_reports);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {missing_durations_name_both_ways_to_get_celerys_events,
                                  no_report_is_missed_while_there_is_no_worker, NULL};
    return suite_of("advice", tests);
}
