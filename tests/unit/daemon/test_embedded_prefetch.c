#include "daemon/backend/embedded_prefetch.h"

#include "lib/testmain.h"

static struct prefetch_sizing sizing(void)
{
    return (struct prefetch_sizing){.window = 4000, .per_worker = 1000, .idle_after = 5 * MONO_S};
}

static uint32_t step(struct prefetch_sizing *d, uint64_t slots, mono_t now)
{
    d->slots = slots;
    d->limit = prefetch_sizing_limit(d, now);
    return d->limit;
}

/* A sidecar starts asleep, wakes with its first worker, and holds in proportion up to the window. */
START_TEST(it_is_in_proportion_to_the_slots)
{
    struct prefetch_sizing d = sizing();
    ck_assert_uint_eq(step(&d, 0, 0), 0);
    ck_assert_uint_eq(step(&d, 0, 100 * MONO_S), 0);
    ck_assert_uint_eq(step(&d, 1, 101 * MONO_S), 1000);
    ck_assert_uint_eq(step(&d, 3, 102 * MONO_S), 3000);
    ck_assert_uint_eq(step(&d, 4, 103 * MONO_S), 4000);
    ck_assert_uint_eq(step(&d, UINT64_MAX, 104 * MONO_S), 4000);
}
END_TEST

/* Workers come and go with every pull: only half of them going for good lowers it. */
START_TEST(it_falls_when_half_would_do)
{
    struct prefetch_sizing d = sizing();
    step(&d, 4, 0);
    ck_assert_uint_eq(step(&d, 3, 1), 4000);
    ck_assert_uint_eq(step(&d, 2, 2), 2000);
    ck_assert_uint_eq(step(&d, 3, 3), 3000);
    ck_assert_uint_eq(step(&d, 1, 4), 1000);
}
END_TEST

/* The time without slots counts from the last one, and is over at idle_after exactly. */
START_TEST(it_sleeps_after_the_time_without_workers)
{
    struct prefetch_sizing d = sizing();
    step(&d, 2, 10 * MONO_S);
    ck_assert_uint_eq(step(&d, 0, 12 * MONO_S), 2000);
    ck_assert_uint_eq(step(&d, 1, 13 * MONO_S), 1000);
    ck_assert_uint_eq(step(&d, 0, 18 * MONO_S - 1), 1000);
    ck_assert_uint_eq(step(&d, 0, 18 * MONO_S), 0);
}
END_TEST

/* The monotonic clock starts at boot, so it may show less than idle_after. */
START_TEST(it_starts_asleep_soon_after_boot)
{
    struct prefetch_sizing d = sizing();
    d.limit = d.window;
    ck_assert_uint_eq(prefetch_sizing_lean_limit(&d, MONO_S), 0);
    ck_assert_uint_eq(step(&d, 0, MONO_S), 0);
}
END_TEST

/* What somebody has finished while RabbitMQ was away is settled before the sleep. */
START_TEST(it_does_not_sleep_while_something_is_awaited)
{
    struct prefetch_sizing d = sizing();
    step(&d, 1, 0);
    d.awaiting = true;
    ck_assert_uint_eq(step(&d, 0, 60 * MONO_S), 1000);
    d.awaiting = false;
    ck_assert_uint_eq(step(&d, 0, 60 * MONO_S), 0);
}
END_TEST

START_TEST(without_idle_after_it_is_the_whole_window)
{
    struct prefetch_sizing d = sizing();
    d.idle_after = 0;
    ck_assert_uint_eq(step(&d, 0, 0), 4000);
    ck_assert_uint_eq(step(&d, 1, 100 * MONO_S), 4000);
}
END_TEST

/* At most the window, also for what does not fit into 32 bits, and where one worker may have all. */
START_TEST(it_is_bounded)
{
    struct prefetch_sizing d = sizing();
    d.per_worker = 65535;
    ck_assert_uint_eq(step(&d, 1, 0), 4000);
    d.per_worker = 1;
    ck_assert_uint_eq(step(&d, 7, 1), 7);
    ck_assert_uint_eq(step(&d, UINT64_C(1) << 40, 2), 4000);
}
END_TEST

START_TEST(a_lean_limit_is_the_slots)
{
    struct prefetch_sizing d = sizing();
    d.slots = 7;
    d.limit = prefetch_sizing_lean_limit(&d, MONO_S);
    ck_assert_uint_eq(d.limit, 7);
    d.slots = 0;
    ck_assert_uint_eq(prefetch_sizing_lean_limit(&d, 5 * MONO_S), 1);
    ck_assert_uint_eq(prefetch_sizing_lean_limit(&d, 6 * MONO_S), 0);
    d.slots = UINT64_MAX;
    ck_assert_uint_eq(prefetch_sizing_lean_limit(&d, 7 * MONO_S), 4000);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_lean_limit_is_the_slots,
                                  it_is_in_proportion_to_the_slots,
                                  it_falls_when_half_would_do,
                                  it_sleeps_after_the_time_without_workers,
                                  it_starts_asleep_soon_after_boot,
                                  it_does_not_sleep_while_something_is_awaited,
                                  without_idle_after_it_is_the_whole_window,
                                  it_is_bounded,
                                  NULL};
    return suite_of("demand", tests);
}
