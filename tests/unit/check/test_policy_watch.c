/* Whether the daemon knows an intake's policies, and whose API has shown them. */
#include "check/policy_watch.h"

#include "check/management.h"
#include "lib/testmain.h"

#define AT(seconds) ((1000 + (seconds)) * MONO_S)

START_TEST(the_wait_for_the_first_answer_is_no_fault)
{
    struct policy_watch w = {0};
    ck_assert_int_eq(policy_watch_sight(&w, AT(0)), POLICIES_AWAITED);
    policy_watch_missed(&w, false, AT(0));
    policy_watch_missed(&w, false, AT(10));
    ck_assert_int_eq(policy_watch_sight(&w, AT(14)), POLICIES_AWAITED);
    ck_assert_int_eq(policy_watch_sight(&w, AT(15)), POLICIES_UNSEEN);
    policy_watch_saw(&w, AT(20));
    ck_assert_int_eq(policy_watch_sight(&w, AT(20)), POLICIES_SEEN);
}
END_TEST

START_TEST(an_api_that_has_never_answered_gets_no_patience)
{
    struct policy_watch w = {0};
    policy_watch_missed(&w, true, AT(0));
    ck_assert_int_eq(policy_watch_sight(&w, AT(0)), POLICIES_UNSEEN);
}
END_TEST

START_TEST(a_failing_api_is_reported_first_and_ends_the_ordering_after_a_minute)
{
    struct policy_watch w = {0};
    policy_watch_saw(&w, AT(0));
    policy_watch_missed(&w, true, AT(5));
    ck_assert_int_eq(policy_watch_sight(&w, AT(19)), POLICIES_SEEN);
    policy_watch_missed(&w, true, AT(19));
    ck_assert_int_eq(policy_watch_sight(&w, AT(20)), POLICIES_FADING);
    ck_assert_int_eq(policy_watch_sight(&w, AT(59)), POLICIES_FADING);
    ck_assert_int_eq(policy_watch_sight(&w, AT(60)), POLICIES_UNSEEN);
}
END_TEST

START_TEST(a_queue_that_waits_for_its_turn_keeps_its_policies)
{
    struct policy_watch w = {0};
    policy_watch_saw(&w, AT(0));
    ck_assert_int_eq(policy_watch_sight(&w, AT(70)), POLICIES_SEEN);
    policy_watch_missed(&w, true, AT(70));
    ck_assert_int_eq(policy_watch_sight(&w, AT(71)), POLICIES_AWAITED);
}
END_TEST

START_TEST(an_outage_of_rabbitmq_is_not_blamed_on_the_api)
{
    struct policy_watch w = {0};
    policy_watch_saw(&w, AT(0));
    policy_watch_missed(&w, true, AT(5));
    policy_watch_excuse(&w, AT(300));
    ck_assert_int_eq(policy_watch_sight(&w, AT(301)), POLICIES_AWAITED);
    ck_assert_int_eq(policy_watch_sight(&w, AT(315)), POLICIES_UNSEEN);
}
END_TEST

START_TEST(a_new_queue_does_not_inherit_what_was_seen)
{
    struct policy_watch w = {0};
    policy_watch_saw(&w, AT(0));
    policy_watch_forget(&w, AT(1));
    ck_assert_int_eq(policy_watch_sight(&w, AT(100)), POLICIES_AWAITED);
}
END_TEST

static bool is_api_of(const char *cluster, const char *text)
{
    json_t *overview = json_loads(text, 0, NULL);
    ck_assert_ptr_nonnull(overview);
    int r = management_check_cluster(overview, cluster, &(struct err){0});
    json_decref(overview);
    return r == 0;
}

START_TEST(a_guessed_api_must_name_the_cluster_or_its_node)
{
    static const char two_nodes[] = "{\"cluster_name\": \"rabbit@a.example\", \"listeners\": "
                                    "[{\"node\": \"rabbit@a\"}, {\"node\": \"rabbit@b\"}, 7]}";
    ck_assert(is_api_of("shop", "{\"cluster_name\": \"shop\"}"));
    ck_assert(is_api_of("rabbit@b.example", two_nodes));
    ck_assert(!is_api_of("rabbit@bb.example", two_nodes));
    ck_assert(!is_api_of("other@a.example", two_nodes));
    ck_assert(!is_api_of("shop", "{\"cluster_name\": \"staging\"}"));
    ck_assert(!is_api_of("", "[]"));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        the_wait_for_the_first_answer_is_no_fault,
        an_api_that_has_never_answered_gets_no_patience,
        a_failing_api_is_reported_first_and_ends_the_ordering_after_a_minute,
        a_queue_that_waits_for_its_turn_keeps_its_policies,
        an_outage_of_rabbitmq_is_not_blamed_on_the_api,
        a_new_queue_does_not_inherit_what_was_seen,
        a_guessed_api_must_name_the_cluster_or_its_node,
        NULL};
    return suite_of("policy_watch", tests);
}
