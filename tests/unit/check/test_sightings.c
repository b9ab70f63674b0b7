/* What the three sources show of an intake, and whether Harbinger then steps aside. */
#include "check/sightings.h"

#include "check/partition.h"
#include "config/step_aside.h"
#include "lib/testmain.h"

#include <stdio.h>

/* Entries of an argument table. The first byte is the length of the name. */
#define TTL_500  "\015x-message-ttlI\0\0\1\364"
#define LENGTH_7 "\014x-max-lengthb\7"
#define PRIORITY "\016x-max-priorityb\11"
#define LIMIT_2  "\020x-delivery-limitb\2"
#define TIMEOUT  "\022x-consumer-timeoutb\5"
#define QUORUM   "\014x-queue-typeS\0\0\0\6quorum"
#define SINGLE   "\030x-single-active-consumert\1"
#define TEAM     "\006x-teamt\1"
#define RETRY    "\007x-retryt\1"

#define DECLARE(table) sightings_take_declared(&seen, (struct text){table, sizeof(table) - 1}, 0)

static struct conf conf;
static struct check_facts check_facts;
static struct sightings seen;
static struct settings told;

static void set(const char *assignment)
{
    struct conf_errors errors = {0};
    ck_assert_msg(conf_set(&conf, assignment, &errors) == 0, "%s", errors.line[0]);
}

static void begin(void)
{
    ck_assert_int_eq(conf_init_defaults(&conf), 0);
    set("backend=proxy");
    set("management.uri=http://rabbit.example");
    check_facts_init(&check_facts, &conf);
}

static void end(void)
{
    settings_fini(&told);
    sightings_fini(&seen);
    check_facts_fini(&check_facts);
    conf_fini(&conf);
}

static void answer(struct management_path question, const char *text)
{
    char quoted[300];
    for (size_t i = 0; i <= strlen(text); i++)
        quoted[i] = text[i] == '\'' ? '"' : text[i];
    json_t *body = json_loads(quoted, 0, NULL);
    ck_assert_msg(body != NULL, "%s", text);
    check_facts_take_answer(&check_facts, &question, &(struct management_answer){.body = body});
    json_decref(body);
    sightings_take_answers(&seen, &check_facts);
}

static void api_shows(const char *text)
{
    struct management_path question = QUESTION_QUEUE(conf.intake.queue);
    answer(question, text);
    settings_fini(&told);
    settings_of_answer(check_facts_answer(&check_facts, question, NULL), check_facts.version,
                       &told);
}

static void api_fails(struct management_answer a)
{
    check_facts_take_answer(&check_facts, &QUESTION_QUEUE(conf.intake.queue), &a);
    sightings_take_answers(&seen, &check_facts);
}

/* AMQP shows a classic queue in full, with one numeric argument or none. */
static void amqp_shows(const char *name, int64_t value)
{
    struct shape shape;
    shape_init(&shape);
    if (name != NULL)
        shape_add(&shape, name, NULL, value);
    struct queue_facts facts = queue_facts_of(TOPOLOGY_CLASSIC, &shape);
    facts.arguments_known = true;
    sightings_take_shown(&seen, &facts, &shape);
}

static struct queue_facts facts(void)
{
    struct queue_facts f = told.arguments != NULL ? settings_facts(&told) : seen.shown;
    sightings_apply(&seen, &conf, &told, &f);
    return f;
}

/* `words` is a part of the reason, or NULL if Harbinger holds the jobs. */
#define REASON(words) expect_reason(words, __LINE__)
static void expect_reason(const char *words, int line)
{
    char text[STEP_ASIDE_BYTES];
    struct queue_facts f = facts();
    const char *got = queue_step_aside_reason(&conf, &f, (struct server_version){4, 2, 0}, text);
    ck_assert_msg(words == NULL ? got == NULL : got != NULL && strstr(got, words) != NULL,
                  "line %d: %s", line, got != NULL ? got : "no reason");
}

START_TEST(an_unknown_rule_counts_until_it_is_gone_or_ignored)
{
    begin();
    REASON(NULL);
    api_shows(
        "{'arguments': {'x-a': 1, 'x-b': 1, 'own': 1}, 'effective_policy_definition': {'c': 1}}");
    REASON("argument 'x-a', which Harbinger does not know; if that rule");
    set("intake.ignore_rules=x-a");
    REASON("argument 'x-b'");
    set("intake.ignore_rules=[x-a, x-b]");
    REASON("policy key 'c'");
    api_shows("{'arguments': {'x-a': 1}, 'effective_policy_definition': {'ha-mode': 'all'}}");
    REASON(NULL);
    end();
}
END_TEST

START_TEST(amqp_shows_an_unknown_argument_until_the_queue_is_replaced)
{
    begin();
    amqp_shows("x-retry", 1);
    REASON("'x-retry'");
    ck_assert_int_eq(DECLARE(RETRY), DECLARED_NEW_NAME);
    ck_assert_int_eq(DECLARE(""), DECLARED_OTHER_QUEUE);
    amqp_shows(NULL, 0);
    REASON(NULL);
    end();
}
END_TEST

START_TEST(a_later_declaration_without_the_unknown_argument_proves_nothing)
{
    begin();
    amqp_shows("x-max-length", 7);
    ck_assert_int_eq(DECLARE(LENGTH_7 TEAM), DECLARED_NEW_NAME);
    ck_assert_int_eq(DECLARE(LENGTH_7), DECLARED_NOTHING_NEW);
    amqp_shows("x-max-length", 7);
    REASON("'x-team'");
    sightings_forget_declared(&seen);
    REASON(NULL);
    end();
}
END_TEST

START_TEST(a_change_in_a_compared_argument_shows_another_queue)
{
    begin();
    DECLARE(LENGTH_7 TEAM);
    ck_assert_int_eq(DECLARE(TTL_500), DECLARED_OTHER_QUEUE);
    REASON(NULL);
    ck_assert(!facts().max_length.is_set);

    DECLARE(TTL_500 TEAM);
    amqp_shows("x-message-ttl", 500);
    REASON("'x-team'");
    amqp_shows("x-message-ttl", 501);
    REASON(NULL);
    end();
}
END_TEST

START_TEST(the_api_overrules_a_declaration)
{
    begin();
    DECLARE(TEAM);
    REASON("'x-team'");
    api_shows("{'arguments': {}}");
    REASON(NULL);
    ck_assert_int_eq(DECLARE(TEAM), DECLARED_NOTHING_NEW);
    ck_assert_int_eq(DECLARE(RETRY), DECLARED_NEW_NAME);
    REASON(NULL);

    check_facts_forget_answers(&check_facts);
    api_fails((struct management_answer){.why.code = ERR_LOST, .broke_off = true});
    REASON(NULL);
    DECLARE("\003x-ct\1");
    REASON("'x-c'");
    end();
}
END_TEST

START_TEST(a_declaration_teaches_only_what_rabbitmq_has_compared)
{
    begin();
    DECLARE(TTL_500 LENGTH_7 PRIORITY LIMIT_2 TIMEOUT);
    struct queue_facts f = facts();
    ck_assert(f.message_ttl_ms.value == 500 && f.max_length.value == 7 && f.max_priority == 9);
    ck_assert(!f.has_delivery_limit && !f.consumer_timeout_ms.is_set);
    ck_assert(f.type == TOPOLOGY_UNKNOWN && !f.arguments_known);
    REASON(NULL);
    DECLARE(QUORUM PRIORITY LIMIT_2);
    ck_assert(facts().type == TOPOLOGY_QUORUM && facts().max_priority == 0);
    REASON("delivery limit");
    DECLARE(SINGLE);
    REASON("single active");
    amqp_shows(NULL, 0);
    REASON(NULL);
    end();
}
END_TEST

START_TEST(old_limits_do_not_survive_a_time_without_watching)
{
    begin();
    DECLARE(TTL_500 SINGLE);
    sightings_distrust_limits(&seen, 59 * MONO_S);
    ck_assert(facts().message_ttl_ms.is_set);
    sightings_distrust_limits(&seen, 60 * MONO_S);
    ck_assert(!facts().message_ttl_ms.is_set && facts().single_active);
    ck_assert_int_eq(DECLARE(TTL_500 SINGLE), DECLARED_NOTHING_NEW);
    ck_assert(facts().message_ttl_ms.is_set);
    end();
}
END_TEST

START_TEST(a_name_cannot_forge_a_log_line)
{
    begin();
    DECLARE("\010x-\n\2\0\033\377at\1");
    REASON("'x-?\?\?\?\?a'");
    end();
}
END_TEST

START_TEST(an_unreadable_answer_counts_unless_the_other_source_has_told)
{
    struct shape nothing = {0};
    begin();
    sightings_take_shown(&seen, &(struct queue_facts){.unreadable = true}, &nothing);
    REASON("cut or cannot be read");
    api_shows("{'arguments': {}}");
    REASON(NULL);
    end();

    begin();
    api_shows("{'arguments': 5}");
    REASON("cut or cannot be read");
    api_fails((struct management_answer){.why.code = ERR_REFUSED, .not_json = true});
    REASON("cut or cannot be read");
    api_fails((struct management_answer){.why.code = ERR_LOST, .broke_off = true});
    ck_assert(check_facts.intake_was_unreadable);
    amqp_shows(NULL, 0);
    REASON(NULL);
    end();

    begin();
    DECLARE("\003x-a?");
    REASON("cut or cannot be read");
    end();
}
END_TEST

START_TEST(an_api_that_is_down_or_refuses_is_no_obstacle)
{
    static const struct management_answer failures[] = {
        {.why.code = ERR_LOST, .broke_off = true},
        {.why.code = ERR_LOST},
        {.why.code = ERR_REFUSED},
        {.why.code = ERR_REFUSED, .not_found = true}};
    for (size_t i = 0; i < ARRAY_SIZE(failures); i++) {
        begin();
        api_fails(failures[i]);
        REASON(NULL);
        end();
    }
}
END_TEST

START_TEST(a_hash_exchange_is_found_behind_a_fanout)
{
    begin();
    seen.partition = PARTITION_UNDECIDED;
    answer(QUESTION_QUEUE_SOURCES(conf.intake.queue), "[{'source': ''}, {'source': 'own'}]");
    answer(QUESTION_EXCHANGE("own"), "{'type': 'fanout'}");
    answer(QUESTION_EXCHANGE_SOURCES("own"), "[{'source': 'own'}, {'source': 'accounts'}]");
    ck_assert_str_eq(partition_search(&check_facts).question.name, "accounts");
    REASON("has not shown yet");
    answer(QUESTION_EXCHANGE("accounts"),
           "{'type': 'x-delayed-message', 'arguments': {'x-delayed-type': 'x-consistent-hash'}}");
    REASON("partition behind an x-consistent-hash exchange");

    check_facts_forget_queues(&check_facts);
    sightings_take_answers(&seen, &check_facts);
    set("intake.ignore_rules=x-modulus-hash");
    REASON("partition behind");
    set("intake.ignore_rules=x-consistent-hash");
    REASON(NULL);
    set("intake.ignore_rules=[]");
    answer(QUESTION_QUEUE_SOURCES(conf.intake.queue), "[{'source': ''}]");
    REASON(NULL);
    end();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {an_unknown_rule_counts_until_it_is_gone_or_ignored,
                                  amqp_shows_an_unknown_argument_until_the_queue_is_replaced,
                                  a_later_declaration_without_the_unknown_argument_proves_nothing,
                                  a_change_in_a_compared_argument_shows_another_queue,
                                  the_api_overrules_a_declaration,
                                  a_declaration_teaches_only_what_rabbitmq_has_compared,
                                  old_limits_do_not_survive_a_time_without_watching,
                                  a_name_cannot_forge_a_log_line,
                                  an_unreadable_answer_counts_unless_the_other_source_has_told,
                                  an_api_that_is_down_or_refuses_is_no_obstacle,
                                  a_hash_exchange_is_found_behind_a_fanout,
                                  NULL};
    return suite_of("sightings", tests);
}
