#include "core/forward/reprieve.h"

#include "lib/testmain.h"

enum { DELIVERIES = 21, LONG_S = 285 };

static const struct reprieve_job overtaker = {
    .n_deliveries = DELIVERIES, .has_overtaken = true, .age = MONO_NEVER};
static const struct reprieve_job follower = {.n_deliveries = DELIVERIES, .age = MONO_NEVER};

static mono_t at(int seconds)
{
    return (1000 + seconds) * MONO_S;
}

static struct reprieve after_backlog(int seconds)
{
    struct reprieve r = {0};
    reprieve_counted(&r, 0, at(0));
    reprieve_counted(&r, 5, at(seconds));
    return r;
}

static bool grants_after(int seconds, uint64_t n_deliveries)
{
    struct reprieve r = after_backlog(seconds);
    return reprieve_grant(&r, (struct reprieve_job){n_deliveries, true, true, MONO_NEVER},
                          at(seconds));
}

START_TEST(a_backlog_is_long_once_it_can_have_cost_half_of_the_deliveries)
{
    ck_assert(!grants_after(LONG_S - 1, DELIVERIES));
    ck_assert(grants_after(LONG_S, DELIVERIES));
    ck_assert(!grants_after(134, 11));
    ck_assert(grants_after(135, 11));
}
END_TEST

START_TEST(an_inherited_backlog_is_long)
{
    struct reprieve r = {0};
    ck_assert(!reprieve_grant(&r, overtaker, at(0)));
    reprieve_counted(&r, 1, at(0));
    ck_assert(reprieve_grant(&r, overtaker, at(0)));
}
END_TEST

START_TEST(a_reprieve_outlasts_the_backlog_by_a_minute)
{
    struct reprieve r = after_backlog(LONG_S);
    reprieve_counted(&r, 0, at(LONG_S + 1));
    reprieve_counted(&r, 5, at(LONG_S + 2));
    ck_assert(reprieve_grant(&r, overtaker, at(LONG_S + 59)));
    ck_assert(!reprieve_grant(&r, overtaker, at(LONG_S + 60)));
}
END_TEST

START_TEST(a_job_of_the_last_level_is_reprieved_only_if_an_older_one_may_follow_it)
{
    struct reprieve r = after_backlog(LONG_S), replica = r;
    ck_assert(reprieve_grant(
        &replica, (struct reprieve_job){.n_deliveries = DELIVERIES, .has_replicas = true},
        at(LONG_S)));
    ck_assert(!reprieve_grant(&r, follower, at(LONG_S)));
    ck_assert(reprieve_grant(&r, overtaker, at(LONG_S)));
    reprieve_counted(&r, 5, at(LONG_S + 1));
    ck_assert(reprieve_grant(&r, follower, at(LONG_S + 1)));

    reprieve_counted(&r, 0, at(2 * LONG_S));
    reprieve_counted(&r, 5, at(3 * LONG_S));
    ck_assert(!reprieve_grant(&r, follower, at(3 * LONG_S)));
}
END_TEST

static bool grants_at_age(struct reprieve *r, struct reprieve_job job, int age_s, int now_s)
{
    job.age = age_s * MONO_S;
    return reprieve_grant(r, job, at(now_s));
}

START_TEST(a_young_job_gets_none_in_an_inherited_backlog)
{
    struct reprieve r = {0};
    reprieve_counted(&r, 1, at(0));
    ck_assert(!grants_at_age(&r, overtaker, LONG_S - 1, 0));
    ck_assert(grants_at_age(&r, overtaker, LONG_S, 0));
}
END_TEST

START_TEST(a_job_that_comes_after_the_reprieves_gets_none)
{
    struct reprieve r = after_backlog(LONG_S);
    ck_assert(reprieve_grant(&r, overtaker, at(LONG_S)));
    ck_assert(!grants_at_age(&r, overtaker, 9, LONG_S + 10));
    ck_assert(!grants_at_age(&r, follower, 9, LONG_S + 10));
    ck_assert(grants_at_age(&r, follower, 10, LONG_S + 10));
    ck_assert(grants_at_age(&r, follower, 9, LONG_S + 10));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_backlog_is_long_once_it_can_have_cost_half_of_the_deliveries,
        an_inherited_backlog_is_long,
        a_reprieve_outlasts_the_backlog_by_a_minute,
        a_job_of_the_last_level_is_reprieved_only_if_an_older_one_may_follow_it,
        a_young_job_gets_none_in_an_inherited_backlog,
        a_job_that_comes_after_the_reprieves_gets_none,
        NULL};
    return suite_of("reprieve", tests);
}
