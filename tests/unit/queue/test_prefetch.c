#include "queue/intake/prefetch.h"

#include "lib/testmain.h"

static struct prefetch_load load(uint32_t held, uint64_t each_bytes)
{
    return (struct prefetch_load){.unsettled = {held},
                                  .layout = {.channels = 4, .window = 100},
                                  .window_bytes = 100000,
                                  .unacked_bytes = held * each_bytes,
                                  .typical_bytes = each_bytes};
}

START_TEST(it_plans_for_three_quarters_of_the_bytes)
{
    struct prefetch_load l = load(10, 1000);
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 75);
    ck_assert_uint_eq(prefetch_that_fits(&l, 8), 18);
    l = load(10, 10);
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 400);
}
END_TEST

START_TEST(one_message_of_any_size_fits_while_half_is_free)
{
    struct prefetch_load l = load(1, 50000);
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 2);
    l = load(1, 50001);
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 1);
}
END_TEST

START_TEST(awaited_redeliveries_need_no_bytes)
{
    struct prefetch_load l = load(90, 1000);
    l.unsettled[0] = 0;
    l.awaited = 90;
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 90);
}
END_TEST

/* 30 more fit. The first channel has room for 20, and what the last one holds makes no room. */
START_TEST(the_channels_fill_in_order)
{
    struct prefetch_load l = load(0, 1000);
    l.unacked_bytes = 45000;
    l.unsettled[0] = 80;
    l.unsettled[1] = 5;
    l.unsettled[3] = 100;
    ck_assert_uint_eq(prefetch_that_fits(&l, UINT32_MAX), 115);
    ck_assert_uint_eq(
        prefetch_share(115, &(struct prefetch_layout){.channels = 4, .window = 100}, 0), 100);
    ck_assert_uint_eq(
        prefetch_share(115, &(struct prefetch_layout){.channels = 4, .window = 100}, 1), 15);
    ck_assert_uint_eq(
        prefetch_share(115, &(struct prefetch_layout){.channels = 4, .window = 100}, 2), 0);
}
END_TEST

START_TEST(the_typical_size_rises_at_once_and_falls_gradually)
{
    ck_assert_uint_eq(prefetch_typical(100, 8000), 8000);
    ck_assert_uint_eq(prefetch_typical(8000, 100), 7000);
    ck_assert_uint_eq(prefetch_typical(104, 100), 100);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {it_plans_for_three_quarters_of_the_bytes,
                                  one_message_of_any_size_fits_while_half_is_free,
                                  awaited_redeliveries_need_no_bytes,
                                  the_channels_fill_in_order,
                                  the_typical_size_rises_at_once_and_falls_gradually,
                                  NULL};
    return suite_of("prefetch", tests);
}
