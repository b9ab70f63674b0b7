#include "daemon/memory_shares.h"

#include "lib/testmain.h"

#define KIB (UINT64_C(1) << 10)
#define MIB (UINT64_C(1) << 20)

START_TEST(each_queue_gets_its_own_limit_while_there_is_room)
{
    struct memory_claim claims[] = {{.most = 16 * MIB}, {.held = 3 * MIB, .most = 4 * MIB}};
    memory_divide(claims, 2, 256 * MIB);
    ck_assert_uint_eq(claims[0].share, 16 * MIB);
    ck_assert_uint_eq(claims[1].share, 4 * MIB);
}
END_TEST

START_TEST(floods_share_what_the_calm_queues_leave)
{
    struct memory_claim claims[] = {{.held = 15 * MIB, .most = 16 * MIB},
                                    {.held = 5 * MIB, .most = 16 * MIB},
                                    {.held = 896 * KIB, .most = 16 * MIB},
                                    {.most = 16 * MIB}};
    memory_divide(claims, 4, 10 * MIB);
    ck_assert_uint_eq(claims[0].share, 4 * MIB);
    ck_assert_uint_eq(claims[1].share, 4 * MIB);
    ck_assert_uint_eq(claims[2].share, 1792 * KIB);
    ck_assert_uint_eq(claims[3].share, 256 * KIB);
}
END_TEST

/* The intake plans for three quarters of its share. */
START_TEST(one_busy_queue_among_idle_ones_grows_to_its_limit)
{
    struct memory_claim claims[200];
    for (size_t i = 0; i < 200; i++)
        claims[i] = (struct memory_claim){.most = 16 * MIB};
    for (int round = 0; round < 8; round++) {
        memory_divide(claims, 200, 256 * MIB);
        claims[7].held = claims[7].share / 4 * 3;
    }
    ck_assert_uint_eq(claims[7].share, 16 * MIB);
}
END_TEST

static uint64_t draw(uint64_t *state, uint64_t below)
{
    *state = *state * UINT64_C(6364136223846793005) + 1;
    return (*state >> 24) % below;
}

START_TEST(the_shares_stay_within_the_budget_and_waste_none_of_it)
{
    uint64_t state = 1;
    for (int round = 0; round < 2000; round++) {
        struct memory_claim claims[30];
        size_t n = 1 + draw(&state, 30);
        uint64_t budget = draw(&state, 200 * MIB), sum = 0, limits = 0;
        for (size_t i = 0; i < n; i++)
            claims[i] = (struct memory_claim){.held = draw(&state, 2) * draw(&state, 20 * MIB),
                                              .most = draw(&state, 16 * MIB)};
        memory_divide(claims, n, budget);
        for (size_t i = 0; i < n; i++) {
            ck_assert_uint_le(claims[i].share, claims[i].most);
            sum += claims[i].share;
            limits += claims[i].most;
        }
        ck_assert_uint_le(sum, budget);
        ck_assert_uint_ge(sum + n, budget < limits ? budget : limits);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_queue_gets_its_own_limit_while_there_is_room,
                                  floods_share_what_the_calm_queues_leave,
                                  one_busy_queue_among_idle_ones_grows_to_its_limit,
                                  the_shares_stay_within_the_budget_and_waste_none_of_it, NULL};
    return suite_of("memory_shares", tests);
}
