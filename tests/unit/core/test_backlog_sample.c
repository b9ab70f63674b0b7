#include "core/pipeline/backlog_sample.h"

#include "lib/testmain.h"

#include <math.h>

static void publish(struct backlog_sample *m, uint64_t number, uint8_t level)
{
    backlog_sample_published(m, (struct backlog_sample_job){.number = number, .level = level},
                             (struct hb_key){"mail", 4});
}

static double n_jobs_of(const struct backlog_sample *m)
{
    double n = 0;
    for (unsigned i = 0; i < m->n; i++)
        n += ldexp(1, m->jobs[i].doublings);
    return n;
}

START_TEST(the_sample_stands_for_any_backlog_while_that_grows_and_shrinks)
{
    struct backlog_sample m = {0};
    for (uint64_t number = 1; number <= 100000; number++)
        publish(&m, number, 0);
    ck_assert_double_eq_tol(n_jobs_of(&m), 100000, 20000);
    for (uint64_t number = 1; number <= 50000; number++)
        backlog_sample_ended(&m, number);
    ck_assert_double_eq_tol(n_jobs_of(&m), 50000, 15000);
    backlog_sample_drained(&m, 100000);
    publish(&m, 100001, 0);
    ck_assert_double_eq(n_jobs_of(&m), 1);
    backlog_sample_drained(&m, UINT64_MAX);
}
END_TEST

START_TEST(a_job_without_a_report_leaves_with_the_next_one_of_its_level)
{
    struct backlog_sample m = {0};
    for (uint64_t number = 1; number <= 6; number++)
        publish(&m, number, number % 2);
    backlog_sample_ended(&m, 4);
    ck_assert_uint_eq(m.n, 4);
    ck_assert(m.jobs[0].number == 1 && m.jobs[1].number == 3 && m.jobs[3].number == 6);
    backlog_sample_drained(&m, UINT64_MAX);
}
END_TEST

START_TEST(the_forecast_is_the_mean_end_in_both_orders)
{
    struct backlog_sample_group groups[] = {
        {.n_jobs = 1, .each_ms = 100, .level = 2, .new_level = 2},
        {.n_jobs = 3, .each_ms = 10, .level = 2, .new_level = 0}};
    struct backlog_sample_forecast f = backlog_sample_forecast(groups, 2);
    ck_assert_double_eq(f.n_jobs, 4);
    ck_assert_double_eq(f.now_ms, (100 + 110 + 120 + 130) / 4.0);
    ck_assert_double_eq(f.sorted_ms, (10 + 20 + 30 + 130) / 4.0);
}
END_TEST

START_TEST(no_level_overtakes_a_producers_priority)
{
    struct backlog_sample_group groups[] = {
        {.n_jobs = 1, .each_ms = 100, .rank = 1, .level = 2, .new_level = 2},
        {.n_jobs = 3, .each_ms = 10, .level = 2, .new_level = 0}};
    struct backlog_sample_forecast f = backlog_sample_forecast(groups, 2);
    ck_assert_double_eq(f.sorted_ms, f.now_ms);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_sample_stands_for_any_backlog_while_that_grows_and_shrinks,
                                  a_job_without_a_report_leaves_with_the_next_one_of_its_level,
                                  the_forecast_is_the_mean_end_in_both_orders,
                                  no_level_overtakes_a_producers_priority, NULL};
    return suite_of("backlog_sample", tests);
}
