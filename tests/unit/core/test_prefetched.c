#include "core/waits/prefetched.h"

#include "lib/testmain.h"

enum { SLOTS = 4 };

static struct prefetched verdict;
static struct prefetched_facts facts;
static mono_t now;

static void begin(double held_per_slot)
{
    verdict = (struct prefetched){0};
    facts = (struct prefetched_facts){held_per_slot, SLOTS, true, {1000, 5000, 5000}};
    now = 1000 * MONO_S;
}

struct second {
    unsigned n_jobs;
    double work_s, wait_s; /* of each */
};

static bool is_large_after(unsigned seconds, struct second each)
{
    for (unsigned i = 0; i < seconds; i++, now += MONO_S) {
        facts.ended.n_jobs += each.n_jobs;
        facts.ended.work_s += each.n_jobs * each.work_s;
        facts.ended.wait_s += each.n_jobs * each.wait_s;
        prefetched_judge(&verdict, &facts, now);
    }
    return verdict.is_large;
}

static const struct second BACKLOG = {4, 1, 30}, IDLE = {0};

START_TEST(a_prefetch_that_has_held_a_backlog_is_large_until_it_is_lowered)
{
    begin(9);
    ck_assert(!is_large_after(600, IDLE));
    ck_assert(is_large_after(5, BACKLOG));
    ck_assert(is_large_after(600, IDLE) && is_large_after(600, (struct second){1, 1, 0}));
    facts.held_per_slot = 0;
    ck_assert(!is_large_after(1, IDLE));
}
END_TEST

START_TEST(what_a_package_chooses_for_a_slow_link_is_never_large)
{
    begin(4);
    ck_assert(!is_large_after(600, (struct second){4, 60, 600}));
    facts.is_celery = false;
    facts.held_per_slot = 15;
    ck_assert(!is_large_after(600, (struct second){4, 60, 600}));
    facts.held_per_slot = 16;
    ck_assert(is_large_after(20, BACKLOG));
}
END_TEST

START_TEST(tiny_jobs_and_a_slow_link_may_have_a_wide_prefetch)
{
    begin(15);
    ck_assert(!is_large_after(600, (struct second){4000, 0.001, 30}));
    ck_assert(!is_large_after(600, (struct second){80, 0.05, 30}));
    facts.held_per_slot = 65535.0 / SLOTS;
    ck_assert(is_large_after(20, (struct second){4000, 0.001, 30}));
}
END_TEST

/* A package sees only the slots that the jobs have needed so far. */
START_TEST(a_pool_in_which_no_job_waits_is_not_blamed)
{
    begin(49);
    ck_assert(!is_large_after(600, (struct second){1, 2, 0.01}));
}
END_TEST

START_TEST(a_package_has_time_to_narrow_its_prefetch)
{
    begin(15);
    for (int i = 0; i < 10; i++) {
        ck_assert(!is_large_after(9, BACKLOG));
        facts.held_per_slot = 1;
        ck_assert(!is_large_after(1, BACKLOG));
        facts.held_per_slot = 15;
    }
    facts.slots = 100; /* each of many workers must have seen some of the long jobs */
    ck_assert(!is_large_after(100, BACKLOG) && is_large_after(1, BACKLOG));
}
END_TEST

START_TEST(jobs_without_a_duration_are_no_evidence)
{
    struct waits_totals totals = {0};
    totals.latencies[WAITS_SIZE_UNKNOWN] = (struct waits_histogram){.n = 5, .sum_s = 500};
    totals.latencies[1] = (struct waits_histogram){.n = 2, .sum_s = 7};
    totals.waits[1] = (struct waits_histogram){.n = 2, .sum_s = 6};
    struct prefetched_sums sums = prefetched_sums_of(&totals);
    ck_assert_uint_eq(sums.n_jobs, 2);
    ck_assert_double_eq(sums.wait_s, 6);
    ck_assert_double_eq(sums.work_s, 1);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_prefetch_that_has_held_a_backlog_is_large_until_it_is_lowered,
                                  what_a_package_chooses_for_a_slow_link_is_never_large,
                                  tiny_jobs_and_a_slow_link_may_have_a_wide_prefetch,
                                  a_pool_in_which_no_job_waits_is_not_blamed,
                                  a_package_has_time_to_narrow_its_prefetch,
                                  jobs_without_a_duration_are_no_evidence,
                                  NULL};
    return suite_of("prefetched", tests);
}
