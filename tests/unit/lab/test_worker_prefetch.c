/* The prefetch that the C worker and the load generator choose. */
#include "../../../deploy/examples/c/harbinger_prefetch.h"
#include "lib/testmain.h"

static struct harbinger_prefetch prefetch;
static double now_ms;

static void connect_at(double trip_ms)
{
    prefetch = (struct harbinger_prefetch){.count = 1};
    now_ms = 1e6;
    harbinger_prefetch_trip(&prefetch, trip_ms + 40);
    harbinger_prefetch_trip(&prefetch, trip_ms);
    harbinger_prefetch_trip(&prefetch, trip_ms + 20);
}

static unsigned after(unsigned n_jobs, double duration_ms)
{
    for (unsigned i = 0; i < n_jobs; i++) {
        unsigned before = prefetch.count;
        now_ms += duration_ms;
        bool has_changed = harbinger_prefetch_job(&prefetch, duration_ms, now_ms);
        ck_assert(has_changed == (prefetch.count != before));
    }
    return prefetch.count;
}

START_TEST(the_prefetch_stays_1_where_the_round_trip_costs_little)
{
    connect_at(0.2);
    ck_assert_uint_eq(after(300, 40), 1);
    connect_at(5);
    ck_assert_uint_eq(after(300, 300), 1);
}
END_TEST

START_TEST(a_distant_worker_prefetches_once_it_knows_its_jobs)
{
    connect_at(5);
    ck_assert_uint_eq(after(15, 120), 1);
    ck_assert_uint_eq(after(1, 120), 2);
    ck_assert_uint_eq(after(300, 300), 2);
    ck_assert_uint_eq(after(1, 60000), 1);
}
END_TEST

START_TEST(it_widens_once_a_second_and_narrows_at_the_first_long_job)
{
    connect_at(5);
    ck_assert_uint_eq(after(515, 2), 2);
    ck_assert_uint_eq(after(1, 2), 16);
    ck_assert_uint_eq(after(1, 50), 2);
    ck_assert_uint_eq(after(255, 8), 2);
    ck_assert_uint_eq(after(1, 8), 16);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_prefetch_stays_1_where_the_round_trip_costs_little,
                                  a_distant_worker_prefetches_once_it_knows_its_jobs,
                                  it_widens_once_a_second_and_narrows_at_the_first_long_job, NULL};
    return suite_of("worker_prefetch", tests);
}
