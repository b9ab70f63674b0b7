#include "check/judge.h"

#include "../../../deploy/examples/c/harbinger_prefetch.h"
#include "check/guess.h"
#include "check/warnings.h"
#include "lib/testmain.h"

#include <stdlib.h>
#include <string.h>

#define MANAGED   "management:\n  uri: http://rabbit.example\n"
#define NO_API    "management: {uri: ''}\n"
#define TOLD      NO_API "intake: {ignore_rules: [policies]}\n"
#define HARBINGER "backend: proxy\n"

static const struct server_version v3_13 = {3, 13, 0}, v4_2 = {4, 2, 0}, v4_3 = {4, 3, 0};

static struct conf conf;
static struct check_facts check_facts;
static struct verdict verdict;

static json_t *parse(const char *text)
{
    char quoted[1000];
    size_t n = strlen(text);
    for (size_t i = 0; i <= n; i++)
        quoted[i] = text[i] == '\'' ? '"' : text[i];
    json_t *value = json_loads(quoted, 0, NULL);
    ck_assert_msg(value != NULL, "%s", text);
    return value;
}

/* A NULL policy is left out, as for a queue without statistics. */
static json_t *queue_info(const char *type, const char *arguments, const char *policy)
{
    return json_pack("{s:s, s:o, s:o*}", "type", type, "arguments", parse(arguments),
                     "effective_policy_definition", policy != NULL ? parse(policy) : NULL);
}

static void answer(struct management_path question, json_t *body)
{
    check_facts_take_answer(&check_facts, &question, &(struct management_answer){.body = body});
    json_decref(body);
}

static void queue(const char *name, const char *type, const char *arguments, const char *policy)
{
    answer(QUESTION_QUEUE(name), queue_info(type, arguments, policy));
}

static void intake(const char *type, const char *arguments, const char *policy)
{
    queue(conf.intake.queue, type, arguments, policy);
}

static void release(void)
{
    verdict_fini(&verdict);
    if (check_facts.conf == NULL)
        return;
    check_facts_fini(&check_facts);
    conf_fini(&conf);
    check_facts.conf = NULL;
}

/* Everything exists as the daemon creates it, and every permission is granted. */
static void given(const char *yaml, struct server_version version)
{
    struct conf_errors errors = {0};
    struct topology_found *found = calloc(TOPOLOGY_OF_MAX, sizeof *found);
    release();
    ck_assert_msg(conf_load_text("test", yaml, strlen(yaml), &conf, &errors) == 0, "%s",
                  errors.line[0]);
    check_facts_init(&check_facts, &conf);
    check_facts.version = version;
    for (size_t i = 0; i < check_facts.wanted.n; i++) {
        found[i] = (struct topology_found){.type = TOPOLOGY_CLASSIC, .exists = true, .whole = true};
        if (&check_facts.wanted.facts[i] == check_facts.wanted.work_facts)
            shape_add(&found[i].shape, "x-max-priority", NULL, 2);
    }
    check_facts_take_topology(&check_facts, &check_facts.wanted, found,
                              &(struct topology_report){.unmet = ""});
    free(found);
    for (size_t i = 0; i < N_NEEDS; i++)
        check_facts.probes[i].result = PROBE_GRANTED;
    if (conf.management.uri[0] == '\0')
        return;
    intake("classic", "{}", "{}");
    answer(QUESTION_QUEUE_SOURCES(conf.intake.queue), parse("[{'source': ''}]"));
    queue(conf.parked.queue, "classic", "{}", "[]");
    queue(conf.work.queue, "classic", "{'x-max-priority': 2}", "{}");
    answer(QUESTION_QUEUE_SOURCES(conf.work.queue),
           parse("[{'source': '', 'routing_key': 'harbinger.work'},"
                 " {'source': 'harbinger.to.harbinger.work', 'routing_key': ''}]"));
    queue(conf.reports.queue, "classic",
          "{'x-max-length': 100000, 'x-message-ttl': 600000, 'x-overflow': 'drop-head'}", "{}");
    answer(QUESTION_BINDINGS(conf.reports.exchange),
           parse("[{'destination_type': 'queue', 'destination': 'harbinger.reports'}]"));
}

/* Judges, and returns one member of the verdict as text. */
static const char *judged(const char *member)
{
    static char text[8000];
    verdict_fini(&verdict);
    verdict_init(&verdict);
    judge(&check_facts, &verdict);
    json_t *all = verdict_json(&verdict);
    text[json_dumpb(json_object_get(all, member), text, sizeof text - 1, 0)] = '\0';
    json_decref(all);
    return text;
}

static void says(const char *member, const char *words)
{
    const char *text = judged(member);
    ck_assert_msg(strstr(text, words) != NULL, "no '%s' in %.1500s", words, text);
}

static struct queue_facts facts_of(const char *type, const char *arguments, const char *policy,
                                   struct server_version version)
{
    struct settings s;
    json_t *info = queue_info(type, arguments, policy);
    ck_assert(settings_of_answer(info, version, &s));
    json_decref(info);
    struct queue_facts facts = settings_facts(&s);
    settings_fini(&s);
    return facts;
}

#define DELAY_ARGUMENTS "{'x-delayed-retry-type': 'failed', 'x-delayed-retry-min': 500}"
#define DELAY_POLICY    "{'delayed-retry-type': 'all', 'delayed-retry-min': 200}"

static const struct {
    struct server_version version;
    const char *type, *arguments, *policy;
    bool passes;
} retry_delays[] = {
    {{4, 3, 0}, "quorum", DELAY_ARGUMENTS, "{}", false},
    {{4, 3, 0}, "quorum", DELAY_ARGUMENTS, "{'delayed-retry-type': 'returned'}", true},
    {{4, 3, 1}, "quorum", "{}", DELAY_POLICY, true},
    {{4, 3, 1}, "quorum", "{'x-delayed-retry-type': 'disabled'}", DELAY_POLICY, true},
    {{4, 3, 1}, "quorum", DELAY_ARGUMENTS, "{'delayed-retry-type': 'disabled'}", false},
    {{4, 3, 0}, "quorum", "{'x-delayed-retry-type': 'all'}", "{}", false},
    {{4, 3, 1}, "classic", "{}", DELAY_POLICY, false},
    {{4, 2, 5}, "quorum", "{}", DELAY_POLICY, true},
};

static bool passes_for_retry_delay(const char *yaml, size_t i)
{
    given(yaml, retry_delays[i].version);
    intake(retry_delays[i].type, retry_delays[i].arguments, retry_delays[i].policy);
    bool steps_aside = strstr(judged("findings"), "steps aside") != NULL;
    if (steps_aside)
        says("findings", "because it has delayed retry");
    return steps_aside;
}

START_TEST(delayed_retry_passes_the_workers_where_it_may_act)
{
    for (size_t i = 0; i < ARRAY_SIZE(retry_delays); i++) {
        ck_assert_msg(passes_for_retry_delay(MANAGED HARBINGER, i) == retry_delays[i].passes,
                      "row %zu", i);
        ck_assert(!passes_for_retry_delay(
            MANAGED HARBINGER "intake: {ignore_rules: [delayed-retry-type]}\n", i));
    }
    ck_assert(passes_for_retry_delay(MANAGED HARBINGER "broker: {max_attempts: 3}\n", 0));
}
END_TEST

START_TEST(a_foreign_binding_to_the_work_queue_is_a_finding)
{
    const char *bindings = "[{}, {'source': 'celery', 'routing_key': '#.celery'},"
                           " {'source': 'harbinger.to.other', 'routing_key': ''}]";
    given(MANAGED, v4_2);
    ck_assert_ptr_null(strstr(judged("findings"), "is bound"));
    answer(QUESTION_QUEUE_SOURCES(conf.work.queue), parse(bindings));
    says("findings", "is bound to exchange 'celery' with the key '#.celery'");
    says("findings", "is bound to exchange 'harbinger.to.other'");
    says("findings", "use_work_queue");

    check_facts_take_answer(&check_facts, &QUESTION_QUEUE_SOURCES(conf.work.queue),
                            &(struct management_answer){.not_found = true});
    says("not_checked", "the work queue's bindings");

    given(MANAGED HARBINGER, v4_2);
    answer(QUESTION_QUEUE_SOURCES(conf.work.queue), parse(bindings));
    ck_assert_ptr_null(strstr(judged("findings"), "is bound"));
}
END_TEST

START_TEST(a_federated_intake_is_a_finding_with_either_backend)
{
    const char *policy = "{'federation-upstream-set': 'all'}";
    given(MANAGED HARBINGER, v4_2);
    intake("classic", "{}", policy);
    says("findings", "steps aside and does not reorder it, because it is federated");

    given(MANAGED, v4_2);
    intake("classic", "{}", policy);
    says("findings", "is federated by the policy key 'federation-upstream-set'");

    given(MANAGED HARBINGER "intake: {ignore_rules: [federation-upstream-set]}\n", v4_2);
    intake("classic", "{}", policy);
    ck_assert_str_eq(judged("findings"), "[]");
}
END_TEST

START_TEST(each_obstacle_is_a_finding_with_its_fix)
{
    given(MANAGED HARBINGER, v4_2);
    intake("classic", "{}", "{'new-rule': 5}");
    says("findings", "because it has the policy key 'new-rule', which Harbinger does not");
    says("findings", "add it to intake.ignore_rules");

    given(MANAGED HARBINGER, v4_2);
    answer(QUESTION_QUEUE_SOURCES(conf.intake.queue), parse("[{'source': 'accounts'}]"));
    says("not_checked", "is a hash partition");
    answer(QUESTION_EXCHANGE("accounts"), parse("{'type': 'x-modulus-hash'}"));
    says("findings", "because it is a partition behind an x-modulus-hash exchange");
    says("rules", "stepped aside");

    given(TOLD HARBINGER, v4_2);
    check_facts.found[0].whole = false;
    check_facts.wanted.facts[0].unreadable = true;
    says("findings", "is cut or cannot be read\", \"fix\": \"set management.uri");
}
END_TEST

START_TEST(the_smaller_number_and_the_arguments_text_apply)
{
    struct queue_facts f = facts_of(
        "classic", "{'x-max-length': 9, 'x-message-ttl': 5, 'x-dead-letter-exchange': ''}",
        "{'max-length': 7, 'message-ttl': 6, 'dead-letter-exchange': 'p', 'delivery-limit': 1}",
        v4_2);
    ck_assert(f.max_length.value == 7 && f.message_ttl_ms.value == 5 && f.policies_known);
    ck_assert(f.has_dead_letters && f.dead_letter_exchange[0] == '\0');
    ck_assert(!f.has_delivery_limit && !f.max_length_bytes.is_set);
    ck_assert(!facts_of("classic", "{}", NULL, v4_2).policies_known);
}
END_TEST

static size_t n_limit_warnings(const char *type, const char *arguments, const char *policy)
{
    given(MANAGED, v4_2);
    intake(type, arguments, policy);
    json_t *all = warnings_of_delivery_limit(&check_facts);
    size_t n = json_array_size(all);
    json_decref(all);
    return n;
}

START_TEST(a_delivery_limit_from_3_to_9_gets_a_warning)
{
    ck_assert_uint_eq(n_limit_warnings("quorum", "{'x-delivery-limit': 3}", "{}"), 1);
    ck_assert_uint_eq(n_limit_warnings("quorum", "{}", "{'delivery-limit': 9}"), 1);
    ck_assert_uint_eq(n_limit_warnings("quorum", "{'x-delivery-limit': 2}", "{}"), 0);
    ck_assert_uint_eq(n_limit_warnings("quorum", "{'x-delivery-limit': 10}", "{}"), 0);
    ck_assert_uint_eq(n_limit_warnings("quorum", "{'x-delivery-limit': -1}", "{}"), 0);
    ck_assert_uint_eq(n_limit_warnings("quorum", "{}", "{}"), 0);
    ck_assert_uint_eq(n_limit_warnings("classic", "{}", "{'delivery-limit': 5}"), 0);
}
END_TEST

START_TEST(a_limit_wins_over_unlimited_from_4_0_on)
{
    const char *unlimited = "{'x-delivery-limit': -1}", *five = "{'delivery-limit': 5}";
    ck_assert_int_eq(facts_of("quorum", unlimited, five, v4_2).delivery_limit, 5);
    ck_assert_int_eq(facts_of("quorum", unlimited, five, v3_13).delivery_limit, -1);
    ck_assert_int_eq(facts_of("quorum", "{'x-delivery-limit': 0}", "{'delivery-limit': -1}", v4_2)
                         .delivery_limit,
                     0);
}
END_TEST

START_TEST(the_policys_overflow_wins_only_on_a_quorum_queue)
{
    const char *arguments = "{'x-max-length': 9, 'x-overflow': 'reject-publish'}";
    given(MANAGED HARBINGER, v4_2);
    intake("classic", arguments, "{'overflow': 'drop-head'}");
    ck_assert_str_eq(judged("findings"), "[]");
    intake("quorum", arguments, "{'overflow': 'drop-head'}");
    says("findings", "x-max-length 9 with drop-head");
    intake("quorum", arguments, "{'overflow': 'reject-publish-dlx'}");
    says("findings", "treats reject-publish-dlx as drop-head");
}
END_TEST

START_TEST(a_verdict_is_complete_only_if_everything_was_seen)
{
    given(MANAGED, v4_2);
    ck_assert_str_eq(judged("findings"), "[]");
    ck_assert_str_eq(judged("not_checked"), "[]");
    intake("classic", "{}", NULL);
    says("not_checked", "shows no policies");

    given(MANAGED, v4_2);
    check_facts.probes[NEED_WRITE_DEFAULT].result = PROBE_UNANSWERED;
    says("not_checked", "the permissions on exchange 'amq.default'");
    ck_assert(!verdict_is_complete(&verdict));

    given(TOLD, v4_2);
    check_facts.found[0].type = TOPOLOGY_QUORUM;
    says("not_checked", "management.uri is not set");
    says("rules", "default delivery limit of 20");
}
END_TEST

START_TEST(a_refused_permission_is_a_finding)
{
    given(TOLD, v4_2);
    check_facts.probes[NEED_READ_INTAKE].result = PROBE_DENIED;
    says("findings", "no read permission: harbingerd gets no jobs");
    given(TOLD, v4_2);
    check_facts.probes[NEED_CREATE_PARKED].result = PROBE_DENIED;
    ck_assert_str_eq(judged("findings"), "[]");
    check_facts.found[check_facts_index(&check_facts, TOPOLOGY_QUEUE, conf.parked.queue)].exists =
        false;
    says("findings", "no configure permission");
}
END_TEST

START_TEST(a_missing_intake_is_a_finding)
{
    given(TOLD, v4_2);
    check_facts.found[0].exists = false;
    says("findings", "check the queue's name and vhost");
}
END_TEST

START_TEST(jobs_without_workers_are_findings)
{
    given(MANAGED, v4_2);
    check_facts.probes[NEED_COUNT_WORK].n_ready = 1;
    says("findings", "has jobs and no consumer");
    json_t *info = queue_info("classic", "{}", "{}");
    json_object_set_new(info, "consumer_details", parse("[{'consumer_tag': 'ctag1'}]"));
    answer(QUESTION_QUEUE(conf.intake.queue), info);
    says("findings", "has workers, and the work queue has none");
    says("findings", "use_work_queue");
    check_facts.is_of_daemon = true;
    ck_assert_ptr_null(strstr(judged("findings"), "has workers"));
    check_facts.is_of_daemon = false;
    check_facts.probes[NEED_COUNT_WORK].n_consumers = 1;
    ck_assert_str_eq(judged("findings"), "[]");
}
END_TEST

START_TEST(the_sidecars_rule_is_applied_to_the_counts)
{
    struct forward_words words;
    given(MANAGED, v4_2);
    ck_assert_int_eq(judge_forwarding(&check_facts, 0, &words), FORWARD_NO_OBSTACLE);
    check_facts.probes[NEED_COUNT_WORK].n_consumers = 1;
    ck_assert_int_eq(judge_forwarding(&check_facts, 1, &words), FORWARD_NO_OBSTACLE);
    ck_assert_int_eq(judge_forwarding(&check_facts, 6, &words), FORWARD_INTAKE_WORKERS);
    intake("classic", "{'x-single-active-consumer': true}", "{}");
    ck_assert_int_eq(judge_forwarding(&check_facts, 1, &words), FORWARD_SINGLE_ACTIVE);
    check_facts.probes[NEED_COUNT_WORK].result = PROBE_UNANSWERED;
    ck_assert_int_eq(judge_forwarding(&check_facts, 6, &words), FORWARD_NO_OBSTACLE);
}
END_TEST

START_TEST(each_rule_is_kept_limited_or_left_to_rabbitmq)
{
    given(MANAGED HARBINGER, v4_2);
    intake("classic", "{'x-dead-letter-exchange': 'x'}", "{'message-ttl': 9}");
    says("rules", "x-dead-letter-exchange x\", \"state\": \"kept\"");
    says("rules", "message-ttl 9 by a policy\", \"state\": \"kept with a limit\"");
    intake("quorum", "{}", "{'delivery-limit': 2}");
    says("rules", "delivery-limit 2 by a policy\", \"state\": \"stepped aside\"");
    says("findings", "Harbinger steps aside");
    ck_assert_uint_eq(json_array_size(verdict.findings), 1);
}
END_TEST

START_TEST(unseen_policies_are_one_finding_with_either_backend)
{
    const char *const files[] = {NO_API, NO_API HARBINGER};
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        given(files[i], v4_2);
        shape_add(&check_facts.found[0].shape, "x-consumer-timeout", NULL, 9000);
        says("findings", "add policies to intake.ignore_rules");
        ck_assert_uint_eq(json_array_size(verdict.findings), 1);
    }
    given(MANAGED, v4_2);
    intake("classic", "{}", NULL);
    ck_assert_str_eq(judged("findings"), "[]");
}
END_TEST

START_TEST(a_gap_is_a_finding_once_the_policies_are_known)
{
    given(TOLD, v4_2);
    ck_assert_str_eq(judged("findings"), "[]");
    shape_add(&check_facts.found[0].shape, "x-consumer-timeout", NULL, 9000);
    says("findings", "the intake has a consumer timeout of its own");

    given(MANAGED, v4_2);
    intake("classic", "{}", "{'dead-letter-exchange': 'x'}");
    says("findings", "the intake has a dead-letter exchange");
    says("rules", "not kept");
    check_facts.found[check_facts_index(&check_facts, TOPOLOGY_QUEUE, conf.work.queue)].exists =
        false;
    ck_assert_str_eq(judged("findings"), "[]");
}
END_TEST

START_TEST(only_a_quorum_work_queue_keeps_the_timeout_from_4_3_on)
{
    given(MANAGED, v4_3);
    intake("quorum", "{'x-consumer-timeout': 2000}", "{}");
    says("rules", "x-consumer-timeout 2000\", \"state\": \"not kept\"");
    says("findings", "a worker that hangs keeps its jobs");
    check_facts.found[check_facts_index(&check_facts, TOPOLOGY_QUEUE, conf.work.queue)].exists =
        false;
    says("rules", "x-consumer-timeout 2000\", \"state\": \"kept\"");
    says("rules", "a job that reaches it can be dropped");
    says("rules", "only among those with priority 0 or none");
    ck_assert_str_eq(judged("findings"), "[]");
}
END_TEST

START_TEST(parking_is_a_finding_only_beside_a_visible_dead_letter_exchange)
{
    given(TOLD, v4_3);
    check_facts.found[0].type = TOPOLOGY_QUORUM;
    check_facts.found[check_facts_index(&check_facts, TOPOLOGY_QUEUE, conf.work.queue)].exists =
        false;
    ck_assert_str_eq(judged("findings"), "[]");
    ck_assert_ptr_null(strstr(judged("not_checked"), "dead-letter"));

    given(MANAGED, v4_3);
    intake("quorum", "{}", "{'dead-letter-exchange': 'x'}");
    queue(conf.work.queue, "quorum",
          "{'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'harbinger.parked'}", "{}");
    says("findings", "the work queue's own dead-letter target");
    says("rules", "dead-letter-exchange x by a policy\", \"state\": \"not kept\"");
}
END_TEST

static void given_a_new_work_queue_for_a_quorum_intake(const char *yaml,
                                                       struct server_version version)
{
    given(yaml, version);
    intake("quorum", "{}", "{}");
    check_facts.found[check_facts_index(&check_facts, TOPOLOGY_QUEUE, conf.work.queue)].exists =
        false;
}

START_TEST(either_type_of_work_queue_can_pass_and_its_price_is_listed)
{
    given_a_new_work_queue_for_a_quorum_intake(MANAGED, v4_2);
    ck_assert_str_eq(judged("findings"), "[]");
    says("rules", "only two priorities");
    given_a_new_work_queue_for_a_quorum_intake(MANAGED, v3_13);
    says("findings", "too few priorities");
    given_a_new_work_queue_for_a_quorum_intake(MANAGED "work: {priorities: [2, 1, 0]}", v4_2);
    says("findings", "too few priorities");

    const struct server_version versions[] = {v3_13, v4_2, v4_3};
    for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
        given_a_new_work_queue_for_a_quorum_intake(MANAGED "work: {type: classic}", versions[i]);
        ck_assert_str_eq(judged("findings"), "[]");
        says("rules", "jobs are not replicated");
    }
    says("rules", "a worker that hangs keeps its jobs");

    given(MANAGED, v4_2);
    intake("quorum", "{}", "{}");
    says("findings", "jobs are not replicated");
}
END_TEST

START_TEST(dead_lettered_reports_are_a_finding)
{
    given(MANAGED, v4_2);
    ck_assert_str_eq(judged("findings"), "[]");
    queue(conf.reports.queue, "classic",
          "{'x-max-length': 100000, 'x-message-ttl': 600000, 'x-overflow': 'drop-head'}",
          "{'dead-letter-exchange': 'x'}");
    ck_assert_str_eq(judged("findings"), "[]"); /* it is not bound */
    conf.amqp.topology = CONF_TOPOLOGY_CHECK;
    says("findings", "gets the workers' reports");
}
END_TEST

START_TEST(a_silent_api_is_asked_once)
{
    struct management_path question;
    given(MANAGED, v4_2);
    check_facts_forget_answers(&check_facts);
    ck_assert(check_facts_next_question(&check_facts, false, &question));
    check_facts_take_answer(&check_facts, &question,
                            &(struct management_answer){.why = {ERR_LOST, "no answer"}});
    ck_assert(!check_facts_next_question(&check_facts, false, &question));
    says("not_checked", "no answer");
}
END_TEST

/* Starts a poll, and returns how its first question about the intake ends. */
static const char *poll_intake(struct server_version version)
{
    struct management_path question;
    given(MANAGED HARBINGER, version);
    answer((struct management_path){"whoami", NULL, ""}, parse("{}"));
    check_facts.skips_statistics = true;
    check_facts_forget_queues(&check_facts);
    ck_assert(check_facts_next_question(&check_facts, false, &question));
    return question.rest;
}

static bool intake_is_answered(void)
{
    struct management_path question;
    return !check_facts_is_open(&check_facts, QUESTION_QUEUE(conf.intake.queue), &question);
}

static int64_t intake_ttl(void)
{
    struct settings s;
    ck_assert(check_facts_settings(&check_facts, conf.intake.queue, &s));
    int64_t ttl = settings_facts(&s).message_ttl_ms.value;
    settings_fini(&s);
    return ttl;
}

START_TEST(statistics_are_asked_for_only_if_the_policies_need_them)
{
    ck_assert_str_eq(poll_intake(v3_13), "");

    ck_assert_str_eq(poll_intake(v4_2), "?disable_stats=true");
    answer(QUESTION_RULES(conf.intake.queue), queue_info("classic", "{}", "{'message-ttl': 7}"));
    ck_assert(intake_is_answered());
    ck_assert_int_eq(intake_ttl(), 7);

    poll_intake(v4_2);
    answer(QUESTION_RULES(conf.intake.queue), queue_info("classic", "{}", NULL));
    ck_assert(!intake_is_answered());
    intake("classic", "{}", "{'message-ttl': 8}");
    ck_assert_int_eq(intake_ttl(), 8);
}
END_TEST

START_TEST(the_policy_in_the_statistics_yields_to_the_current_one)
{
    poll_intake(v4_2);
    check_facts.skips_statistics = false;
    answer(QUESTION_RULES(conf.intake.queue), queue_info("classic", "{}", "{'message-ttl': 7}"));
    ck_assert(!intake_is_answered());
    intake("classic", "{}", "{'message-ttl': 1}");
    ck_assert_int_eq(intake_ttl(), 7);
}
END_TEST

START_TEST(a_404_means_missing_only_beside_a_visible_intake)
{
    const struct management_answer not_found = {.not_found = true, .why = {ERR_REFUSED, "404"}};
    poll_intake(v4_2);
    check_facts_take_answer(&check_facts, &QUESTION_RULES(conf.parked.queue), &not_found);
    ck_assert(!check_facts_shows_missing(&check_facts, conf.parked.queue));
    intake("classic", "{}", "{}");
    ck_assert(check_facts_shows_missing(&check_facts, conf.parked.queue));
    ck_assert(!check_facts_shows_missing(&check_facts, conf.reports.queue));
}
END_TEST

START_TEST(a_guess_has_the_known_arguments_only)
{
    static struct topology_guess guess;
    struct settings s;
    given(MANAGED, v4_2);
    intake("classic", "{'x-team': 'blue', 'x-max-length': 5, 'x-single-active-consumer': false}",
           "{'message-ttl': 7}");
    ck_assert(check_facts_settings(&check_facts, conf.intake.queue, &s));
    ck_assert(guess_of_settings(&s, &guess) && guess.is_untyped);
    ck_assert_uint_eq(guess.shape.n_extra, 3);
    ck_assert_str_eq(shape_text(&guess.shape, shape_find(&guess.shape, "x-queue-type")), "classic");
    ck_assert_int_eq(shape_find(&guess.shape, "x-max-length")->number, 5);
    ck_assert_int_eq(shape_find(&guess.shape, "x-single-active-consumer")->number, 0);
    s.type = TOPOLOGY_STREAM;
    ck_assert(!guess_of_settings(&s, &guess));
    settings_fini(&s);
}
END_TEST

static void work_queue_with_prefetch(int n)
{
    given(MANAGED, v4_2);
    json_t *info = queue_info("classic", "{'x-max-priority': 2}", "{}");
    json_object_set_new(info, "consumer_details", json_pack("[{s:i}]", "prefetch_count", n));
    answer(QUESTION_QUEUE(conf.work.queue), info);
}

START_TEST(the_widest_prefetch_of_a_module_is_no_finding)
{
    work_queue_with_prefetch(HARBINGER_PREFETCH_WIDE);
    ck_assert_str_eq(judged("findings"), "[]");
    work_queue_with_prefetch(HARBINGER_PREFETCH_WIDE + 1);
    says("findings", "1 of 1 consumers have a large prefetch (up to 17)");
}
END_TEST

static void consumers_of(const char *queue, const char *arguments, json_t *consumers)
{
    json_t *info = queue_info("classic", arguments, "{}");
    json_object_set_new(info, "consumer_details", consumers);
    answer(QUESTION_QUEUE(queue), info);
}

/* RabbitMQ lists Celery's consumers without a prefetch, and the intake's consumer of any package may keep a large one. */
START_TEST(only_automatic_acks_are_blamed_where_workers_may_have_a_package)
{
    for (int acks = 0; acks < 2; acks++) {
        given(MANAGED, v4_2);
        consumers_of(conf.intake.queue, "{}", json_pack("[{s:i}]", "prefetch_count", 250));
        consumers_of(conf.work.queue, "{'x-max-priority': 2}",
                     json_pack("[{s:i, s:b}]", "prefetch_count", 0, "ack_required", acks));
        ck_assert_int_eq(strstr(judged("findings"), "large prefetch") == NULL, acks);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_obstacle_is_a_finding_with_its_fix,
                                  delayed_retry_passes_the_workers_where_it_may_act,
                                  a_foreign_binding_to_the_work_queue_is_a_finding,
                                  a_federated_intake_is_a_finding_with_either_backend,
                                  the_smaller_number_and_the_arguments_text_apply,
                                  a_delivery_limit_from_3_to_9_gets_a_warning,
                                  a_limit_wins_over_unlimited_from_4_0_on,
                                  the_policys_overflow_wins_only_on_a_quorum_queue,
                                  a_verdict_is_complete_only_if_everything_was_seen,
                                  a_refused_permission_is_a_finding,
                                  a_missing_intake_is_a_finding,
                                  jobs_without_workers_are_findings,
                                  the_sidecars_rule_is_applied_to_the_counts,
                                  each_rule_is_kept_limited_or_left_to_rabbitmq,
                                  unseen_policies_are_one_finding_with_either_backend,
                                  a_gap_is_a_finding_once_the_policies_are_known,
                                  only_a_quorum_work_queue_keeps_the_timeout_from_4_3_on,
                                  parking_is_a_finding_only_beside_a_visible_dead_letter_exchange,
                                  either_type_of_work_queue_can_pass_and_its_price_is_listed,
                                  dead_lettered_reports_are_a_finding,
                                  a_silent_api_is_asked_once,
                                  statistics_are_asked_for_only_if_the_policies_need_them,
                                  the_policy_in_the_statistics_yields_to_the_current_one,
                                  a_404_means_missing_only_beside_a_visible_intake,
                                  a_guess_has_the_known_arguments_only,
                                  the_widest_prefetch_of_a_module_is_no_finding,
                                  only_automatic_acks_are_blamed_where_workers_may_have_a_package,
                                  NULL};
    return suite_of("judge", tests);
}
