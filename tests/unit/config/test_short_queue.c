/* The short queue's names, and the comparison of its rules with the work queue's. */
#include "config/short_queue.h"

#include "lib/testmain.h"

START_TEST(the_names_follow_the_work_queues_unless_one_is_too_long)
{
    char work[256] = "w";
    struct conf conf = {.backend = CONF_BACKEND_SIDECAR, .work.queue = work};
    struct short_names names;
    ck_assert(short_names_of(&conf, &names));
    ck_assert_str_eq(names.queue, "w.only-short");
    ck_assert_str_eq(names.marker, "w.only-short.open");
    ck_assert_str_eq(names.exchange, "harbinger.to.w.only-short");
    memset(work, 'w', 231);
    ck_assert(short_names_of(&conf, &names));
    work[231] = 'w';
    ck_assert(!short_names_of(&conf, &names) && names.queue[0] == '\0');
}
END_TEST

static const char *difference(struct queue_facts work, struct queue_facts other)
{
    const char *what = short_queue_difference(&work, &other).what;
    return what != NULL ? what : "";
}

START_TEST(every_rule_counts_and_so_does_a_classic_queues_node)
{
    struct queue_facts work = {.type = TOPOLOGY_QUORUM, .node_digest = 1}, other = work;
    other.node_digest = 2;
    ck_assert_str_eq(difference(work, other), "");
    work.type = other.type = TOPOLOGY_CLASSIC;
    ck_assert_ptr_nonnull(strstr(difference(work, other), "node"));
    other = work;
    other.max_priority = 1;
    ck_assert_ptr_nonnull(strstr(difference(work, other), "arguments"));
    other.policy_digest = 1;
    ck_assert_ptr_nonnull(strstr(difference(work, other), "policy"));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_names_follow_the_work_queues_unless_one_is_too_long,
                                  every_rule_counts_and_so_does_a_classic_queues_node, NULL};
    return suite_of("short_queue", tests);
}
