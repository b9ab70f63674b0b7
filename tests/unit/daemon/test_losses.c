/* What a lost consumer says about the queue and about RabbitMQ's consumer timeout. */
#include "daemon/losses.h"

#include "lib/testmain.h"

static const struct server_version v3_10 = {3, 10, 0}, v4_2 = {4, 2, 0}, v4_3 = {4, 3, 0};

static struct losses history;

static enum intake_loss lose(struct loss why)
{
    return losses_note(&history, &why, TOPOLOGY_CLASSIC, v4_2);
}

START_TEST(a_refusal_is_remembered)
{
    history = (struct losses){0};
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 406, ""}), INTAKE_LOSS_OTHER);
    ck_assert(!history.forbidden);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 403, ""}), INTAKE_LOSS_OTHER);
    ck_assert(history.forbidden);
}
END_TEST

START_TEST(only_a_certain_timeout_is_enforced)
{
    struct queue_facts facts = {.type = TOPOLOGY_CLASSIC};
    history = (struct losses){0};
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v4_2, 1800 * MONO_S), 0);
    facts.consumer_timeout_ms = (struct queue_number){true, INT64_MAX};
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v4_2, 9 * MONO_S), 0);
    facts.consumer_timeout_ms.value = 5000;
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v4_2, 9 * MONO_S), 5 * MONO_S);
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v3_10, 9 * MONO_S), 9 * MONO_S);
    (void)lose((struct loss){LOSS_CHANNEL, 406, "timed out. Timeout value used: 2000 ms. This"});
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v3_10, 9 * MONO_S), 2 * MONO_S);
    ck_assert_int_eq(losses_certain_timeout(&history, &facts, v4_3, 9 * MONO_S), 0);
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
    history = (struct losses){0};
    for (size_t i = 0; i < ARRAY_SIZE(losses); i++) {
        (void)lose(losses[i]);
        ck_assert_int_eq(history.seen_timeout, 0);
    }
}
END_TEST

START_TEST(a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout)
{
    const struct loss cancel = {.kind = LOSS_CANCEL};
    ck_assert_int_eq(losses_note(&history, &cancel, TOPOLOGY_QUORUM, v4_2), INTAKE_LOSS_GONE);
    ck_assert_int_eq(losses_note(&history, &cancel, TOPOLOGY_CLASSIC, v4_3), INTAKE_LOSS_GONE);
    ck_assert_int_eq(losses_note(&history, &cancel, TOPOLOGY_UNKNOWN, v4_3),
                     INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 404, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 405, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CONNECTION, 320, ""}), INTAKE_LOSS_OTHER);
}
END_TEST

START_TEST(the_age_at_a_cancel_is_a_timeout_for_a_moment)
{
    const mono_t now = 9000 * MONO_S;
    history = (struct losses){0};
    struct loss cancel = {.kind = LOSS_CANCEL, .unacked_for = MONO_S};
    ck_assert(!losses_note_overrun(&history, &cancel, now));
    ck_assert_int_eq(losses_overrun(&history, now), 0);
    cancel.unacked_for = 1800 * MONO_S;
    ck_assert(losses_note_overrun(&history, &cancel, now));
    ck_assert_int_eq(losses_overrun(&history, now + 2 * MONO_S), 1800 * MONO_S);
    ck_assert_int_eq(losses_overrun(&history, now + 3 * MONO_S), 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_refusal_is_remembered,
                                  only_a_certain_timeout_is_enforced,
                                  other_texts_name_no_timeout,
                                  a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout,
                                  the_age_at_a_cancel_is_a_timeout_for_a_moment,
                                  NULL};
    return suite_of("losses", tests);
}
