#include "core/pipeline/overdue.h"

#include "lib/testmain.h"

struct flow {
    struct overdue o;
    uint64_t n;
    mono_t now;
};

static uint64_t publish(struct flow *f, bool is_last_level, double estimate_ms)
{
    overdue_published(&f->o, ++f->n, is_last_level, 0, estimate_ms, f->now);
    return f->n;
}

/* One worker runs a job that has just been published with a higher priority. */
static void overtake(struct flow *f, int duration_ms)
{
    uint64_t job = publish(f, false, 1);
    f->now += duration_ms * MONO_MS;
    overdue_reported(&f->o, job, duration_ms);
}

static int seconds_until_due(struct flow *f)
{
    int seconds = 0;
    for (; seconds < 1000 && !overdue_is_due(&f->o, f->now); seconds++)
        overtake(f, 1000);
    return seconds;
}

START_TEST(a_starved_job_becomes_overdue_and_its_report_ends_that)
{
    static struct flow f;
    uint64_t starved = publish(&f, true, 500);
    ck_assert_int_eq(seconds_until_due(&f), 3); /* (0.5 s + 1 s) / (1 - 0.35) */
    overdue_reported(&f.o, starved, 500);
    ck_assert(!overdue_is_due(&f.o, f.now));
}
END_TEST

START_TEST(a_later_report_makes_up_for_a_lost_one)
{
    static struct flow f;
    publish(&f, true, 10);
    ck_assert_int_eq(seconds_until_due(&f), 2);
    overdue_reported(&f.o, publish(&f, true, 1), -1);
    ck_assert_int_eq(seconds_until_due(&f), 1000);
}
END_TEST

START_TEST(waiting_behind_earlier_jobs_is_no_delay)
{
    static struct flow f;
    for (int i = 0; i < 1000; i++)
        publish(&f, true, 700);
    for (uint64_t job = 1; job < 1000; job++) {
        overtake(&f, 300);
        f.now += 700 * MONO_MS;
        overdue_reported(&f.o, job, 700);
        ck_assert(!overdue_is_due(&f.o, f.now));
    }
}
END_TEST

START_TEST(earlier_jobs_of_a_higher_level_are_no_delay)
{
    static struct flow f;
    for (int i = 0; i < 100; i++)
        publish(&f, false, 1000);
    publish(&f, true, 500);
    for (uint64_t job = 1; job <= 100; job++) {
        f.now += MONO_S;
        overdue_reported(&f.o, job, 1000);
        ck_assert(!overdue_is_due(&f.o, f.now));
    }
    ck_assert_int_eq(seconds_until_due(&f), 57); /* (0.35 x 100 s + 0.5 s + 1 s) / (1 - 0.35) */
}
END_TEST

START_TEST(an_idle_queue_is_not_overdue)
{
    static struct flow f;
    publish(&f, true, 10);
    overtake(&f, 5);
    ck_assert(!overdue_is_due(&f.o, f.now + 3600 * MONO_S));
}
END_TEST

START_TEST(a_deep_backlog_may_be_overtaken_for_longer)
{
    static struct flow f;
    for (int i = 0; i < 2000; i++)
        overdue_reported(&f.o, publish(&f, true, 100), 100);
    for (int i = 0; i < 10 * OVERDUE_MARKS; i++)
        publish(&f, true, 100);
    ck_assert_int_eq(seconds_until_due(&f), 116); /* 0.45 x 2,560 x 0.1 s */
}
END_TEST

START_TEST(the_first_deep_backlog_counts_by_its_estimates)
{
    static struct flow f;
    for (int i = 0; i < 1000; i++)
        publish(&f, true, 1001);
    ck_assert_int_eq(seconds_until_due(&f), 451); /* 0.45 x 1,000 x 1.001 s */
}
END_TEST

START_TEST(a_settled_mean_replaces_the_estimates)
{
    static struct flow f;
    for (int i = 0; i < 2000; i++)
        overdue_reported(&f.o, publish(&f, true, -1), 101);
    for (int i = 0; i < 1000; i++)
        publish(&f, true, 2000);
    ck_assert_int_eq(seconds_until_due(&f), 46); /* 0.45 x 1,000 x 0.101 s */
}
END_TEST

START_TEST(reports_of_unknown_jobs_change_nothing)
{
    static struct flow f;
    publish(&f, true, 500);
    overdue_reported(&f.o, 0, 1e6);
    overdue_reported(&f.o, UINT64_MAX, 1e6);
    ck_assert_int_eq(seconds_until_due(&f), 3);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_starved_job_becomes_overdue_and_its_report_ends_that,
                                  a_later_report_makes_up_for_a_lost_one,
                                  waiting_behind_earlier_jobs_is_no_delay,
                                  earlier_jobs_of_a_higher_level_are_no_delay,
                                  an_idle_queue_is_not_overdue,
                                  a_deep_backlog_may_be_overtaken_for_longer,
                                  the_first_deep_backlog_counts_by_its_estimates,
                                  a_settled_mean_replaces_the_estimates,
                                  reports_of_unknown_jobs_change_nothing,
                                  NULL};
    return suite_of("overdue", tests);
}
