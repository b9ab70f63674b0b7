/* A queue's state, as the page and the commands show it. */
#include "core/inventory/summary.h"

#include "base/compiler.h"
#include "lib/testmain.h"

#include <string.h>

static const struct summary_cause no_workers = {"no_workers", "no worker consumes it", "start one"};

static struct summary_facts healthy(void)
{
    return (struct summary_facts){
        .not_ready = "", .cause = {"", "", ""}, .in_order = "", .unsorted = ""};
}

static struct summary expect(const struct summary_facts *f, const char *state, const char *tone)
{
    struct summary s = summary_decide(f);
    ck_assert_str_eq(s.state, state);
    ck_assert_str_eq(summary_tone_name(s.tone), tone);
    return s;
}

START_TEST(missing_workers_show_before_the_alert_does)
{
    struct summary_facts f = healthy();
    f.is_learning = f.lacks_workers = true;
    f.cause = no_workers;
    expect(&f, "no workers", "neutral");
    f.has_backlog = true;
    ck_assert_str_eq(expect(&f, "no workers", "warning").cause.fix, "start one");
    f.condition = "growing";
    expect(&f, "no workers", "warning");
    f.condition = "no workers";
    f.is_outage = true;
    expect(&f, "no workers", "bad");
}
END_TEST

START_TEST(jobs_without_room_are_not_said_to_move)
{
    struct summary_facts f = healthy();
    f.has_backlog = f.lacks_workers = true;
    f.cause = no_workers;
    f.restore = SUMMARY_RESTORE_MOVES;
    ck_assert_ptr_nonnull(strstr(summary_decide(&f).text, "are moving back"));
    f.restore = SUMMARY_RESTORE_LACKS_ROOM;
    ck_assert_ptr_nonnull(strstr(summary_decide(&f).text, "stay there until"));
}
END_TEST

START_TEST(a_cause_hides_its_effects)
{
    struct summary_facts f = healthy();
    f.condition = "jobs fail";
    f.is_outage = f.is_unanswered = true;
    f.cause = (struct summary_cause){"uncounted", "nothing is counted", ""};
    ck_assert_str_eq(expect(&f, "no answer", "bad").cause.obstacle, "");
    f.not_ready = "the queue does not exist";
    struct summary s = expect(&f, "not ready", "bad");
    ck_assert_str_eq(s.cause.why, f.not_ready);
    ck_assert_str_eq(s.cause.obstacle, "");
    f.cause = (struct summary_cause){"refused", f.not_ready, ""};
    ck_assert_str_eq(summary_decide(&f).cause.obstacle, "refused");
    f.is_node_down = true;
    expect(&f, "node down", "bad");
}
END_TEST

START_TEST(jobs_that_keep_their_order_have_the_reason)
{
    struct summary_facts f = healthy();
    expect(&f, "ordering", "good");
    f.unsorted = "a limit is near";
    ck_assert_str_eq(expect(&f, "unsorted", "neutral").cause.why, f.unsorted);
    f.in_order = "jobs could expire";
    ck_assert_str_eq(expect(&f, "not ordering", "neutral").cause.why, f.in_order);
    f.is_learning = true;
    expect(&f, "learning", "neutral");
    f.cause = (struct summary_cause){"intake_workers", "a worker lacks the package", ""};
    expect(&f, "not ordering", "neutral");
    f.condition = "unordered";
    ck_assert_str_eq(expect(&f, "unordered", "warning").cause.obstacle, "intake_workers");
}
END_TEST

static bool take_bit(unsigned *bits)
{
    bool is_set = (*bits & 1) != 0;
    *bits >>= 1;
    return is_set;
}

START_TEST(no_combination_of_troubles_is_good)
{
    enum { N_HARMLESS = 3, N_TROUBLES = 12 };
    for (unsigned all = 0; all < 1U << (N_HARMLESS + N_TROUBLES); all++) {
        struct summary_facts f = healthy();
        unsigned bits = all;
        f.has_backlog = take_bit(&bits);
        f.is_sorting = take_bit(&bits);
        f.is_outage = take_bit(&bits);
        bool has_trouble = bits != 0;
        bool *const flags[] = {&f.is_node_down, &f.is_unanswered, &f.is_shadow,    &f.is_static,
                               &f.is_starting,  &f.is_learning,   &f.lacks_workers};
        for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
            *flags[i] = take_bit(&bits);
        f.not_ready = take_bit(&bits) ? "a reason" : "";
        f.cause.obstacle = take_bit(&bits) ? "an obstacle" : "";
        f.condition = take_bit(&bits) ? "growing" : NULL;
        f.in_order = take_bit(&bits) ? "a reason" : "";
        f.unsorted = take_bit(&bits) ? "a reason" : "";
        struct summary s = summary_decide(&f);
        if ((s.tone == SUMMARY_GOOD) == has_trouble || strlen(s.state) > 12)
            ck_abort_msg("the facts %#x give '%s', %s", all, s.state, summary_tone_name(s.tone));
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {missing_workers_show_before_the_alert_does,
                                  jobs_without_room_are_not_said_to_move,
                                  a_cause_hides_its_effects,
                                  jobs_that_keep_their_order_have_the_reason,
                                  no_combination_of_troubles_is_good,
                                  NULL};
    return suite_of("summary", tests);
}
