/* The arguments and policy keys that are no reason to step aside. */
#include "config/known_rules.h"

#include "lib/testmain.h"

/* Everything that RabbitMQ 3.10 to 4.2 compares in a declaration of a classic or quorum queue, and what clients add. */
START_TEST(ordinary_arguments_are_known)
{
    static const char *const names[] = {"x-expires",
                                        "x-message-ttl",
                                        "x-dead-letter-exchange",
                                        "x-dead-letter-routing-key",
                                        "x-dead-letter-strategy",
                                        "x-max-length",
                                        "x-max-length-bytes",
                                        "x-max-priority",
                                        "x-overflow",
                                        "x-queue-mode",
                                        "x-queue-version",
                                        "x-single-active-consumer",
                                        "x-queue-type",
                                        "x-queue-master-locator",
                                        "x-queue-leader-locator",
                                        "x-max-in-memory-length",
                                        "x-max-in-memory-bytes",
                                        "x-quorum-initial-group-size",
                                        "x-delivery-limit",
                                        "x-quorum-target-group-size",
                                        "x-consumer-timeout",
                                        "x-ha-policy",
                                        "x-ha-policy-params",
                                        "x-delay",
                                        "owner",
                                        ""};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        ck_assert_msg(known_argument(text_of(names[i])), "%s", names[i]);
}
END_TEST

/* Every key that RabbitMQ 3.10 to 4.2 and its bundled plugins accept in a policy, apart from those of federation. */
START_TEST(ordinary_policy_keys_are_known)
{
    static const char *const names[] = {"alternate-exchange",
                                        "consumer-timeout",
                                        "dead-letter-exchange",
                                        "dead-letter-routing-key",
                                        "dead-letter-strategy",
                                        "delivery-limit",
                                        "expires",
                                        "ha-mode",
                                        "ha-params",
                                        "ha-promote-on-failure",
                                        "ha-promote-on-shutdown",
                                        "ha-sync-batch-size",
                                        "ha-sync-mode",
                                        "initial-cluster-size",
                                        "max-age",
                                        "max-in-memory-bytes",
                                        "max-in-memory-length",
                                        "max-length",
                                        "max-length-bytes",
                                        "message-ttl",
                                        "overflow",
                                        "queue-leader-locator",
                                        "queue-master-locator",
                                        "queue-mode",
                                        "queue-version",
                                        "routing-key",
                                        "shards-per-node",
                                        "stream-filter-size-bytes",
                                        "stream-max-segment-size-bytes",
                                        "target-group-size"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        ck_assert_msg(known_policy_key(text_of(names[i])), "%s", names[i]);
}
END_TEST

START_TEST(other_names_are_unknown)
{
    static const char *const names[] = {
        "x-delayed-retry", "x-message-deduplication", "x-max-length-", "x-max", "x-ha", "x-",
        "x-x-expires"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        ck_assert_msg(!known_argument(text_of(names[i])), "%s", names[i]);
        ck_assert_msg(!known_policy_key(text_of(names[i] + 2)), "%s", names[i]);
    }
}
END_TEST

START_TEST(the_option_takes_a_name_with_or_without_its_prefix)
{
    struct conf conf;
    struct conf_errors errors = {0};
    ck_assert_int_eq(conf_init_defaults(&conf), 0);
    ck_assert(!known_by_option(&conf, text_of("x-team")));
    ck_assert_int_eq(conf_set(&conf, "intake.ignore_rules=[x-team, owner]", &errors), 0);
    ck_assert(known_by_option(&conf, text_of("x-team")) && known_by_option(&conf, text_of("team")));
    ck_assert(known_by_option(&conf, text_of("x-owner")));
    ck_assert(!known_by_option(&conf, text_of("x-teams")));
    ck_assert_int_eq(conf_set(&conf, "intake.ignore_rules=[]", &errors), 0);
    ck_assert(!known_by_option(&conf, text_of("x-team")));
    conf_fini(&conf);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {ordinary_arguments_are_known, ordinary_policy_keys_are_known,
                                  other_names_are_unknown,
                                  the_option_takes_a_name_with_or_without_its_prefix, NULL};
    return suite_of("known_rules", tests);
}
