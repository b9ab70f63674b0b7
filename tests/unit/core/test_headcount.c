#include "core/hold/headcount.h"

#include "lib/testmain.h"

/* Asks at `ms`, gets the answer at once, and returns the foreign consumers. */
static uint32_t count(struct headcount *c, uint32_t known, uint32_t consumers, mono_t ms)
{
    headcount_know(c, known);
    headcount_ask(c, known, ms * MONO_MS);
    headcount_answer(c, 0, consumers, ms * MONO_MS);
    return c->foreign;
}

START_TEST(an_excess_is_foreign_after_a_second)
{
    struct headcount c = {0};
    ck_assert_uint_eq(count(&c, 2, 5, 1000), 0);
    ck_assert_uint_eq(count(&c, 2, 5, 1999), 0);
    ck_assert_uint_eq(count(&c, 2, 5, 2000), 3);
    ck_assert_uint_eq(count(&c, 2, 3, 2100), 1);
    ck_assert_uint_eq(count(&c, 2, 2, 2200), 0);
}
END_TEST

START_TEST(one_answer_without_an_excess_starts_the_second_again)
{
    struct headcount c = {0};
    count(&c, 1, 2, 1000);
    count(&c, 1, 1, 1500);
    count(&c, 1, 2, 1600);
    ck_assert_uint_eq(count(&c, 1, 2, 2500), 0);
    ck_assert_uint_eq(count(&c, 1, 2, 2600), 1);
}
END_TEST

/* Workers keep coming to another replica, whose figure is always one behind. */
START_TEST(a_figure_that_lags_is_no_excess)
{
    struct headcount c = {0};
    for (uint32_t n = 1; n < 50; n++)
        ck_assert_uint_eq(count(&c, n, n + 1, 1000 + 100 * n), 0);
}
END_TEST

START_TEST(a_consumer_that_leaves_during_the_question_is_still_known)
{
    struct headcount c = {0};
    headcount_ask(&c, 3, MONO_S);
    headcount_know(&c, 2);
    headcount_answer(&c, 7, 3, 2 * MONO_S);
    ck_assert(headcount_is_clear(&c, MONO_S));
    ck_assert(!headcount_is_clear(&c, MONO_S + 1));
    ck_assert_uint_eq(c.ready, 7);
}
END_TEST

START_TEST(distant_answers_show_no_lasting_excess)
{
    struct headcount c = {0};
    count(&c, 1, 2, 1000);
    ck_assert_uint_eq(count(&c, 1, 2, 16000), 0);
    ck_assert_uint_eq(count(&c, 1, 2, 17000), 1);
    ck_assert_uint_eq(count(&c, 1, 2, 32000), 1);
}
END_TEST

START_TEST(starting_over_forgets_only_what_is_uncertain)
{
    struct headcount c = {0};
    count(&c, 0, 1, 1000);
    headcount_ask(&c, 0, 1100 * MONO_MS);
    headcount_start_over(&c);
    ck_assert_int_eq(c.unanswered_since, 0);
    ck_assert(!headcount_is_clear(&c, 0));
    ck_assert_uint_eq(count(&c, 0, 1, 2000), 0);
    ck_assert_uint_eq(count(&c, 0, 1, 3000), 1);
    headcount_start_over(&c);
    ck_assert_uint_eq(c.foreign, 1);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {an_excess_is_foreign_after_a_second,
                                  one_answer_without_an_excess_starts_the_second_again,
                                  a_figure_that_lags_is_no_excess,
                                  a_consumer_that_leaves_during_the_question_is_still_known,
                                  distant_answers_show_no_lasting_excess,
                                  starting_over_forgets_only_what_is_uncertain,
                                  NULL};
    return suite_of("headcount", tests);
}
