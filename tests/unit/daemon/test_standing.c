/* Who serves a queue's workers, and what a lost consumer says about the queue. */
#include "daemon/standing.h"

#include "lib/testmain.h"

static const struct server_version v3_10 = {3, 10, 0}, v4_2 = {4, 2, 0}, v4_3 = {4, 3, 0};

static struct conf conf;
static struct queue_facts facts;
static struct standing_history history;

static struct standing_view fresh_view(void)
{
    conf.backend = CONF_BACKEND_HARBINGER;
    conf.intake.delivery_timeout = 1800 * MONO_S;
    facts = (struct queue_facts){.type = TOPOLOGY_CLASSIC};
    history = (struct standing_history){0};
    return (struct standing_view){
        .conf = &conf, .facts = &facts, .version = v4_2, .history = &history};
}

static enum intake_loss lose(struct loss why)
{
    return standing_note_loss(&history, &why, TOPOLOGY_CLASSIC, v4_2);
}

START_TEST(workers_pass_for_a_rule_a_doubt_or_a_missing_permission)
{
    struct standing_view v = fresh_view();
    ck_assert(!standing_of(&v, 1).passes);
    facts.single_active = true;
    ck_assert(standing_of(&v, 1).passes && standing_of(&v, 1).aside != NULL);
    conf.backend = CONF_BACKEND_RABBITMQ;
    ck_assert(!standing_of(&v, 1).passes);
    v = fresh_view();
    v.in_doubt = true;
    ck_assert(standing_of(&v, 1).passes && standing_of(&v, 1).aside == NULL);
    v = fresh_view();
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 403, ""}), INTAKE_LOSS_OTHER);
    ck_assert(standing_of(&v, 1).passes);
    standing_note_state(&history, true, 2);
    ck_assert(!standing_of(&v, 2).passes);
}
END_TEST

START_TEST(workers_pass_after_a_long_outage_when_no_job_is_left)
{
    struct standing_view v = fresh_view();
    standing_note_state(&history, false, MONO_S);
    standing_note_state(&history, false, 20 * MONO_S);
    ck_assert(!standing_of(&v, 31 * MONO_S - 1).passes);
    ck_assert(standing_of(&v, 31 * MONO_S).passes);
    v.has_jobs = true;
    ck_assert(!standing_of(&v, 31 * MONO_S).passes);
    v.has_jobs = false;
    standing_note_state(&history, true, 32 * MONO_S);
    ck_assert(!standing_of(&v, 99 * MONO_S).passes);
}
END_TEST

START_TEST(only_a_certain_timeout_is_enforced)
{
    struct standing_view v = fresh_view();
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 0);
    conf.intake.delivery_timeout = 9 * MONO_S;
    facts.consumer_timeout_ms = (struct queue_number){true, INT64_MAX};
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 0);
    facts.consumer_timeout_ms.value = 5000;
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 5 * MONO_S);
    v.version = v3_10;
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 9 * MONO_S);
    (void)lose((struct loss){LOSS_CHANNEL, 406, "timed out. Timeout value used: 2000 ms. This"});
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 2 * MONO_S);
    v.version = v4_3;
    ck_assert_int_eq(standing_of(&v, 1).consumer_timeout, 0);
    (void)lose((struct loss){LOSS_SOCKET, 0, ""});
    ck_assert_int_eq(history.seen_timeout, 0);
}
END_TEST

START_TEST(other_texts_name_no_timeout)
{
    static const struct loss losses[] = {
        {LOSS_CHANNEL, 406, ""},
        {LOSS_CHANNEL, 406, "Timeout value used: "},
        {LOSS_CHANNEL, 406, "Timeout value used:  ms"},
        {LOSS_CHANNEL, 406, "Timeout value used: 5 s"},
        {LOSS_CHANNEL, 406, "Timeout value used: -5 ms"},
        {LOSS_CHANNEL, 406, "Timeout value used: 9999999999999999 ms"},
        {LOSS_CHANNEL, 406, "Timeout value used: 99999999999999999999999 ms"},
        {LOSS_CHANNEL, 404, "Timeout value used: 5 ms"},
    };
    (void)fresh_view();
    for (size_t i = 0; i < ARRAY_SIZE(losses); i++) {
        (void)lose(losses[i]);
        ck_assert_int_eq(history.seen_timeout, 0);
    }
}
END_TEST

START_TEST(a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout)
{
    const struct loss cancel = {.kind = LOSS_CANCEL};
    ck_assert_int_eq(standing_note_loss(&history, &cancel, TOPOLOGY_QUORUM, v4_2),
                     INTAKE_LOSS_GONE);
    ck_assert_int_eq(standing_note_loss(&history, &cancel, TOPOLOGY_CLASSIC, v4_3),
                     INTAKE_LOSS_GONE);
    ck_assert_int_eq(standing_note_loss(&history, &cancel, TOPOLOGY_UNKNOWN, v4_3),
                     INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 404, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 405, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CONNECTION, 320, ""}), INTAKE_LOSS_OTHER);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {workers_pass_for_a_rule_a_doubt_or_a_missing_permission,
                                  workers_pass_after_a_long_outage_when_no_job_is_left,
                                  only_a_certain_timeout_is_enforced,
                                  other_texts_name_no_timeout,
                                  a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout,
                                  NULL};
    return suite_of("standing", tests);
}
