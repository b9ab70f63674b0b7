#include "io/amqp/subscriptions.h"

#include "base/rng.h"
#include "lib/testmain.h"

/* The prefetch of the subscription that the plan adds; 0 for none. */
static unsigned plan(struct subscriptions *s, uint16_t prefetch, uint32_t orphans)
{
    struct subscription *added =
        subscriptions_plan(s, &(struct subscriptions_goal){prefetch, orphans, false});
    if (added == NULL)
        return 0;
    added->confirmed = true;
    return added->prefetch;
}

static void cancel_surplus(struct subscriptions *s, uint16_t prefetch)
{
    for (unsigned i = s->n; i-- > 0;)
        if (subscriptions_may_cancel(s, &s->v[i], prefetch))
            subscriptions_remove(s, &s->v[i]);
}

START_TEST(growth_adds_the_difference_and_cancels_nothing)
{
    struct subscriptions s = {.most = 500};
    ck_assert_uint_eq(plan(&s, 1, 0), 1);
    ck_assert_uint_eq(plan(&s, 9, 0), 8);
    ck_assert_uint_eq(plan(&s, 10, 0), 1);
    ck_assert(subscriptions_match(&s, 10));
    cancel_surplus(&s, 10);
    ck_assert_uint_eq(s.n, 3);
}
END_TEST

START_TEST(orphans_count_against_the_prefetch)
{
    struct subscriptions s = {.most = 500};
    ck_assert_uint_eq(plan(&s, 4, 0), 4);
    ck_assert_uint_eq(plan(&s, 100, 96), 0);
    ck_assert_uint_eq(plan(&s, 100, 93), 0); /* too small a step */
    ck_assert_uint_eq(plan(&s, 100, 92), 4);
    ck_assert_uint_eq(subscriptions_plan(&s, &(struct subscriptions_goal){100, 91, true})->prefetch,
                      1);
    ck_assert_uint_eq(plan(&s, 100, 0), 91);
}
END_TEST

START_TEST(an_anchored_queue_gets_a_new_subscription_before_the_last_one_goes)
{
    struct subscriptions s = {.most = 500, .anchored = true};
    ck_assert_uint_eq(plan(&s, 500, 0), 500);
    ck_assert_uint_eq(plan(&s, 10, 0), 1);
    cancel_surplus(&s, 10);
    ck_assert_uint_eq(s.n, 1);
    ck_assert_uint_eq(s.v[0].prefetch, 1);
    ck_assert_uint_eq(plan(&s, 0, 500), 0);
    cancel_surplus(&s, 0);
    ck_assert_uint_eq(s.n, 0);
}
END_TEST

START_TEST(a_single_active_consumer_is_noticed_and_replaced)
{
    struct subscriptions s = {.most = 500, .anchored = true};
    ck_assert_uint_eq(plan(&s, 1, 0), 1);
    ck_assert_uint_eq(plan(&s, 9, 0), 8);
    struct subscriptions shared = s;
    for (unsigned i = 0; i < 20; i++) {
        subscriptions_note_delivery(&s, &s.v[0]);
        subscriptions_note_delivery(&shared, &shared.v[i == 2]);
    }
    ck_assert(!shared.single_active);
    ck_assert(s.single_active);
    ck_assert_uint_eq(plan(&s, 9, 0), 9);
    cancel_surplus(&s, 9);
    ck_assert_uint_eq(s.n, 1);
    ck_assert(subscriptions_match(&s, 9));
    (void)plan(&s, 0, 0);
    cancel_surplus(&s, 0);
    ck_assert(!s.single_active);
}
END_TEST

START_TEST(a_lone_job_keeps_its_subscription_unless_that_may_shut_out_others)
{
    for (int may_be_shut_out = 0; may_be_shut_out <= 1; may_be_shut_out++) {
        struct subscriptions s = {.most = 500};
        plan(&s, 1, 0);
        subscriptions_note_delivery(&s, &s.v[0]);
        plan(&s, 9, 0);
        subscriptions_note_silence(&s, 1, may_be_shut_out);
        ck_assert_int_eq(subscriptions_may_cancel(&s, &s.v[0], 9), may_be_shut_out);
    }
}
END_TEST

START_TEST(a_quota_is_never_exceeded)
{
    struct subscriptions s = {.most = 500, .quota = 1};
    ck_assert_uint_eq(plan(&s, 1, 0), 1);
    ck_assert_uint_eq(plan(&s, 9, 0), 0);
    cancel_surplus(&s, 9);
    ck_assert_uint_eq(plan(&s, 9, 1), 9);

    s.anchored = true;
    ck_assert_uint_eq(plan(&s, 81, 0), 0);
    ck_assert(subscriptions_are_up(&s));

    s.quota = 2;
    ck_assert_uint_eq(plan(&s, 81, 0), 81);
    ck_assert_uint_eq(plan(&s, 200, 0), 0);
    cancel_surplus(&s, 200);
    ck_assert_uint_eq(plan(&s, 200, 9), 200);
}
END_TEST

/* Whatever is asked in whatever order: the bound holds, the anchor stays, and the goal is reached. */
START_TEST(any_sequence_of_goals_stays_bounded_and_converges)
{
    struct rng rng = {.state = 17};
    struct subscriptions s = {.most = 60, .anchored = true};
    uint16_t goal = 1;
    for (int step = 0; step < 20000; step++) {
        goal =
            (uint16_t)(rng_next(&rng) % 40 > 0 && goal < 60 ? goal + 1u : 1 + rng_next(&rng) % 60);
        uint32_t orphans = (uint32_t)(rng_next(&rng) % 8 == 0 ? rng_next(&rng) % 60 : 0);
        bool added = plan(&s, goal, orphans) > 0;
        for (unsigned i = 0; i < s.n; i++)
            orphans += s.v[i].prefetch;
        ck_assert(!added || orphans <= subscriptions_capacity(60));
        cancel_surplus(&s, goal);
        ck_assert_uint_ge(s.n, 1);
        struct subscriptions later = s;
        for (int i = 0; i < 4; i++) {
            (void)plan(&later, goal, 0);
            cancel_surplus(&later, goal);
        }
        ck_assert_msg(subscriptions_match(&later, goal), "step %d does not reach %u", step, goal);
    }
}
END_TEST

START_TEST(the_count_is_uncertain_until_rabbitmq_has_answered)
{
    const struct subscriptions s = {.v = {{.confirmed = true},
                                          {.confirmed = true, .surplus = true},
                                          {.confirmed = true, .cancelling = true},
                                          {.serial = 4}},
                                    .n = 4};
    ck_assert_uint_eq(subscriptions_count(&s).least, 2);
    ck_assert_uint_eq(subscriptions_count(&s).most, 4);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        growth_adds_the_difference_and_cancels_nothing,
        orphans_count_against_the_prefetch,
        an_anchored_queue_gets_a_new_subscription_before_the_last_one_goes,
        a_single_active_consumer_is_noticed_and_replaced,
        a_lone_job_keeps_its_subscription_unless_that_may_shut_out_others,
        a_quota_is_never_exceeded,
        any_sequence_of_goals_stays_bounded_and_converges,
        the_count_is_uncertain_until_rabbitmq_has_answered,
        NULL};
    return suite_of("subscriptions", tests);
}
