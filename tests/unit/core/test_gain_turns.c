/* The replay's copy of Celery's rule must give the turns that tests/workers/python/test_celery_turns.py expects of the original. */
#include "core/gain/turns.h"

#include "lib/testmain.h"

#include <string.h>

/* The queues are a and b. One whose cost is 0 is empty. The result is valid until the next call. */
static const char *play(struct turns *t, double a_ms, double b_ms, unsigned slots, size_t n)
{
    static char played[128];
    const struct turns_head heads[] = {{.cost_ms = a_ms}, {.cost_ms = b_ms}};
    for (size_t i = 0; i < n; i++)
        played[i] = (char)('a' + turns_choose(t, heads, 2, slots));
    played[n] = '\0';
    return played;
}

START_TEST(queues_get_the_same_time)
{
    ck_assert_str_eq(play(&(struct turns){0}, 4, 1, 1, 15), "bbbabbbbabbbbab");
}
END_TEST

START_TEST(queues_of_similar_jobs_take_turns)
{
    ck_assert_str_eq(play(&(struct turns){0}, 1, 2, 1, 12), "abababababab");
}
END_TEST

START_TEST(after_its_budget_a_queue_has_every_other_turn)
{
    const char *end = play(&(struct turns){0}, 4, 1, 1, 100) + 90;
    ck_assert_msg(strstr(end, "aa") == NULL && strstr(end, "bb") == NULL, "%s", end);
}
END_TEST

START_TEST(only_much_shorter_jobs_pass_a_queue_that_has_long_been_busy)
{
    struct turns t = {0};
    (void)play(&t, 1, 0, 3, 100);
    ck_assert_str_eq(play(&t, 1, 4, 3, 11), "baaaabaaaab");
    (void)play(&t, 1, 0, 3, 100);
    ck_assert_str_eq(play(&t, 1, 0.25, 3, 12), "bbbbbbbbbbbb");
}
END_TEST

START_TEST(an_overdue_job_goes_first)
{
    struct turns_head heads[] = {{.cost_ms = 10}, {.cost_ms = 2000, .waited_ms = 5900}};
    ck_assert_uint_eq(turns_choose(&(struct turns){0}, heads, 2, 1), 0);
    heads[1].waited_ms = 6100;
    ck_assert_uint_eq(turns_choose(&(struct turns){0}, heads, 2, 1), 1);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {queues_get_the_same_time,
                                  queues_of_similar_jobs_take_turns,
                                  after_its_budget_a_queue_has_every_other_turn,
                                  only_much_shorter_jobs_pass_a_queue_that_has_long_been_busy,
                                  an_overdue_job_goes_first,
                                  NULL};
    return suite_of("gain_turns", tests);
}
