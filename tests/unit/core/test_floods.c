#include "core/pipeline/floods.h"

#include "lib/testmain.h"

#include <stdlib.h>

enum { FIRST, MIDDLE, LAST, N_LEVELS, NEVER = 1000 };

struct flow {
    struct floods *floods;
    uint64_t n;
    mono_t now;
};

static uint64_t publish(struct flow *f, unsigned level, double estimate_ms)
{
    floods_published(f->floods, ++f->n, level, estimate_ms);
    return f->n;
}

/* One worker runs the job. */
static void run(struct flow *f, uint64_t number, unsigned level, int seconds)
{
    f->now += seconds * MONO_S;
    floods_reported(f->floods, (struct floods_report){number, level, 1000.0 * seconds}, f->now);
}

/* Long jobs take 10 s, and `n_long` of them wait. */
static struct flow begin(unsigned n_long)
{
    struct flow f = {.floods = floods_new(N_LEVELS)};
    ck_assert_ptr_nonnull(f.floods);
    run(&f, publish(&f, LAST, 10000), LAST, 10);
    for (unsigned i = 0; i < n_long; i++)
        publish(&f, LAST, 10000);
    return f;
}

/* Jobs of 1 s keep the worker busy, and `n_long` long ones arrive with each. */
static int seconds_until_barred(struct flow *f, unsigned level, unsigned n_long)
{
    int seconds = 0;
    for (; seconds < NEVER && !floods_bar(f->floods, level); seconds++) {
        run(f, publish(f, level, 1000), level, 1);
        for (unsigned i = 0; i < n_long; i++)
            publish(f, LAST, 10000);
    }
    return seconds;
}

START_TEST(a_flood_is_barred_although_no_waiting_job_is_known)
{
    struct flow f = begin(0);
    ck_assert_int_eq(seconds_until_barred(&f, FIRST, 0), 24); /* 2 x 10 s + 2 s after a report */
    ck_assert(floods_bar(f.floods, MIDDLE));
    free(f.floods);
}
END_TEST

START_TEST(shorter_jobs_still_pass_a_flood)
{
    struct flow f = begin(0);
    ck_assert_int_eq(seconds_until_barred(&f, MIDDLE, 0), 24);
    run(&f, publish(&f, FIRST, 1000), FIRST, 1);
    ck_assert(!floods_bar(f.floods, FIRST) && floods_bar(f.floods, MIDDLE));
    free(f.floods);
}
END_TEST

START_TEST(another_replicas_flood_bars_this_ones_jobs)
{
    struct flow f = begin(0);
    for (int i = 0; i < 24; i++)
        run(&f, 0, FIRST, 1);
    ck_assert(floods_bar(f.floods, FIRST));
    free(f.floods);
}
END_TEST

START_TEST(a_deep_backlog_may_be_overtaken_for_longer)
{
    struct flow f = begin(20);
    ck_assert_int_eq(seconds_until_barred(&f, FIRST, 0), 400); /* 2 x 20 x 10 s */
    free(f.floods);
}
END_TEST

START_TEST(long_jobs_that_come_with_a_flood_do_not_prolong_it)
{
    struct flow f = begin(0);
    ck_assert_int_eq(seconds_until_barred(&f, MIDDLE, 1), 24);
    ck_assert_int_eq(seconds_until_barred(&f, FIRST, 1), 24);
    free(f.floods);
}
END_TEST

START_TEST(a_burst_that_is_still_arriving_counts_as_the_backlog)
{
    struct flow f = begin(0);
    struct floods_report brief = {publish(&f, FIRST, 1), FIRST, 1};
    floods_reported(f.floods, brief, f.now);
    for (int i = 0; i < 20; i++)
        publish(&f, LAST, 10000);
    brief.number = publish(&f, FIRST, 1);
    floods_reported(f.floods, brief, f.now += 400 * MONO_MS);
    ck_assert_int_eq(seconds_until_barred(&f, FIRST, 0), 400);
    free(f.floods);
}
END_TEST

START_TEST(a_flood_is_admitted_again_when_later_levels_have_had_their_share)
{
    struct flow f = begin(0);
    seconds_until_barred(&f, FIRST, 0);
    run(&f, 0, LAST, 10);
    ck_assert(floods_bar(f.floods, FIRST));
    run(&f, 0, LAST, 1); /* 11 s of 35 s */
    ck_assert(!floods_bar(f.floods, FIRST));
    free(f.floods);
}
END_TEST

START_TEST(an_empty_queue_has_no_flood)
{
    struct flow f = begin(20);
    seconds_until_barred(&f, FIRST, 0);
    floods_drained(f.floods, 0);
    ck_assert_int_eq(seconds_until_barred(&f, FIRST, 0), 24);
    free(f.floods);
}
END_TEST

START_TEST(a_job_counts_for_the_level_that_it_got_for_as_long_as_that_is_remembered)
{
    struct flow f = begin(0);
    for (int i = 0; i < 100; i++)
        run(&f, publish(&f, LAST, 10000), FIRST, 1);
    ck_assert(!floods_bar(f.floods, FIRST));
    uint64_t number = f.n;
    for (int i = 0; i < FLOODS_JOBS + 24; i++)
        publish(&f, MIDDLE, 1000);
    for (int i = 0; i < 24; i++)
        run(&f, ++number, FIRST, 1);
    ck_assert(floods_bar(f.floods, FIRST));
    free(f.floods);
}
END_TEST

START_TEST(reports_of_unknown_jobs_change_nothing)
{
    struct flow f = begin(0);
    seconds_until_barred(&f, FIRST, 0);
    run(&f, UINT64_MAX, LAST, 1000);
    floods_reported(f.floods, (struct floods_report){0, UINT8_MAX, -1}, f.now);
    ck_assert(floods_bar(f.floods, FIRST));
    free(f.floods);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_flood_is_barred_although_no_waiting_job_is_known,
        shorter_jobs_still_pass_a_flood,
        another_replicas_flood_bars_this_ones_jobs,
        a_deep_backlog_may_be_overtaken_for_longer,
        long_jobs_that_come_with_a_flood_do_not_prolong_it,
        a_burst_that_is_still_arriving_counts_as_the_backlog,
        a_flood_is_admitted_again_when_later_levels_have_had_their_share,
        an_empty_queue_has_no_flood,
        a_job_counts_for_the_level_that_it_got_for_as_long_as_that_is_remembered,
        reports_of_unknown_jobs_change_nothing,
        NULL};
    return suite_of("floods", tests);
}
