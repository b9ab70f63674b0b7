#include "daemon/sidecar/handover.h"

#include "lib/testmain.h"

START_TEST(nothing_is_taken_beside_other_consumers_until_a_worker_is_seen)
{
    struct handover h = {0};
    ck_assert(!handover_takes(&h));
    handover_counted(&h, true);
    ck_assert(!handover_takes(&h));
    handover_worker_seen(&h);
    for (int i = 0; i < 5; i++)
        handover_counted(&h, true);
    handover_recount(&h);
    ck_assert(handover_takes(&h));
}
END_TEST

START_TEST(one_count_does_not_stop_a_running_daemon)
{
    struct handover h = {0};
    handover_counted(&h, false);
    handover_counted(&h, true);
    handover_counted(&h, false);
    handover_counted(&h, true);
    ck_assert(handover_takes(&h));
    handover_counted(&h, true);
    ck_assert(!handover_takes(&h));
}
END_TEST

/* Each replica counts the other's consumers. */
START_TEST(of_two_replicas_exactly_one_takes_jobs_in_the_end)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct handover a = {.rng = {seed}}, b = {.rng = {seed + 1000}};
        for (int second = 0; second < 100; second++) {
            bool a_takes = handover_takes(&a), b_takes = handover_takes(&b);
            ck_assert(second < 60 || a_takes != b_takes);
            handover_counted(&a, b_takes);
            handover_counted(&b, a_takes);
        }
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {nothing_is_taken_beside_other_consumers_until_a_worker_is_seen,
                                  one_count_does_not_stop_a_running_daemon,
                                  of_two_replicas_exactly_one_takes_jobs_in_the_end, NULL};
    return suite_of("handover", tests);
}
