#include "check/policies.h"

#include "check/settings.h"
#include "lib/testmain.h"

#include <stdio.h>

#define POLICY(name, pattern, priority, definition)                                                \
    "{\"vhost\": \"/\", \"apply-to\": \"queues\", \"name\": \"" name "\", \"pattern\": \"" pattern \
    "\", \"priority\": " #priority ", \"definition\": " definition "}"
#define TO_DLX    "{\"dead-letter-exchange\": \"dlx\"}"
#define WITH_KEY  "{\"dead-letter-exchange\": \"dlx\", \"dead-letter-routing-key\": \"other\"}"
#define SHORT_TTL "{\"message-ttl\": 1000}"
#define OWN       POLICY("own", "^jobs$", 1, TO_DLX)

/* The rival's name for a classic queue `jobs` with the policy TO_DLX, or "". */
static const char *rival_among(const char *policies_text)
{
    static const struct server_version version = {4, 2, 0};
    static char name[64];
    struct conf conf;
    struct conf_errors errors = {0};
    struct settings settings;
    json_t *policies = json_loads(policies_text, 0, NULL);
    json_t *answer = json_loads("{\"type\": \"classic\", \"arguments\": {}, "
                                "\"effective_policy_definition\": " TO_DLX "}",
                                0, NULL);
    ck_assert_ptr_nonnull(policies);
    ck_assert_int_eq(conf_load_text("test", "", 0, &conf, &errors), 0);
    ck_assert(settings_of_answer(answer, version, &settings));
    struct queue_facts intake = settings_facts(&settings);
    struct policy_subject subject = {
        "/", "jobs", "harbinger.work.jobs", {.conf = &conf, .intake = &intake, .version = version}};
    struct rival_policy rival = policies_find_rival(policies, &subject);
    snprintf(name, sizeof name, "%s", rival.name != NULL ? rival.name : "");
    settings_fini(&settings);
    conf_fini(&conf);
    json_decref(answer);
    json_decref(policies);
    return name;
}

START_TEST(a_hidden_policy_for_all_queues_is_a_rival_if_it_harms_jobs)
{
    ck_assert_str_eq(rival_among("[" OWN "," POLICY("all", ".*", 0, WITH_KEY) "]"), "all");
    ck_assert_str_eq(rival_among("[" POLICY("all", "", 0, SHORT_TTL) "," OWN "]"), "all");
    ck_assert_str_eq(rival_among("[" OWN "," POLICY("all", "^(?!dead$)", 0, SHORT_TTL) "]"), "all");
    ck_assert_str_eq(
        rival_among("[" OWN "," POLICY("all", "^(?!(?:a|b)$).*jobs", 0, SHORT_TTL) "]"), "all");
    ck_assert_str_eq(rival_among("[" OWN "," POLICY("all", ".*", 0, TO_DLX) "]"), "");
}
END_TEST

START_TEST(a_policy_that_does_not_govern_the_work_queue_alone_is_none)
{
    const char *const patterns[] = {"^mail",         "^(?!harbinger)", "^(?:a|b)$",
                                    "^(?!dead)mail", "(?<=x)",         "^(?!open"};
    for (size_t i = 0; i < ARRAY_SIZE(patterns); i++) {
        char text[512];
        snprintf(text, sizeof text, "[" OWN "," POLICY("other", "%s", 0, SHORT_TTL) "]",
                 patterns[i]);
        ck_assert_str_eq(rival_among(text), "");
    }
    ck_assert_str_eq(rival_among("[" POLICY("own", "jobs$", 1, TO_DLX) "," POLICY("all", ".*", 0,
                                                                                  SHORT_TTL) "]"),
                     "");
    ck_assert_str_eq(
        rival_among("[" OWN
                    ", {\"vhost\": \"other\", \"apply-to\": \"all\", \"definition\": " SHORT_TTL
                    "}]"),
        "");
    ck_assert_str_eq(
        rival_among(
            "[" OWN
            ", {\"vhost\": \"/\", \"apply-to\": \"quorum_queues\", \"definition\": " SHORT_TTL
            "}]"),
        "");
    ck_assert_str_eq(
        rival_among("[7, null, {\"vhost\": \"/\", \"apply-to\": \"all\", \"definition\": 3}]"), "");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_hidden_policy_for_all_queues_is_a_rival_if_it_harms_jobs,
                                  a_policy_that_does_not_govern_the_work_queue_alone_is_none, NULL};
    return suite_of("policies", tests);
}
