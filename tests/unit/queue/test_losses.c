/* What a lost consumer says about the queue and about RabbitMQ's consumer timeout. */
#include "queue/losses.h"

#include "lib/testmain.h"

static const struct server_version v3_10 = {3, 10, 0}, v4_2 = {4, 2, 0}, v4_3 = {4, 3, 0};

static struct losses history;
static struct queue_facts facts;
static struct losses_view view;

static const struct loss timed_out = {LOSS_CHANNEL, 406, "Timeout value used: 2000 ms. This"};

static void given(enum topology_queue_type type, struct server_version version)
{
    history = (struct losses){0};
    facts = (struct queue_facts){.type = type};
    view = (struct losses_view){&facts, version, .is_consumed = true, .now = 9000 * MONO_S};
}

static enum intake_loss lose(struct loss why)
{
    return losses_note(&history, &why, &view);
}

/* A second later, with the default of intake.delivery_timeout. */
static mono_t timeout(void)
{
    view.now += MONO_S;
    return losses_review_timeout(&history, &view, 1800 * MONO_S);
}

START_TEST(a_refusal_is_remembered)
{
    given(TOPOLOGY_CLASSIC, v4_2);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 406, ""}), INTAKE_LOSS_OTHER);
    ck_assert(!history.forbidden);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 403, ""}), INTAKE_LOSS_OTHER);
    ck_assert(history.forbidden);
}
END_TEST

START_TEST(only_a_certain_timeout_is_enforced)
{
    given(TOPOLOGY_CLASSIC, v4_2);
    ck_assert_int_eq(timeout(), 0);
    facts.consumer_timeout_ms = (struct queue_number){true, INT64_MAX};
    ck_assert_int_eq(losses_review_timeout(&history, &view, 9 * MONO_S), 0);
    facts.consumer_timeout_ms.value = 5000;
    ck_assert_int_eq(losses_review_timeout(&history, &view, 9 * MONO_S), 5 * MONO_S);
    view.version = v3_10;
    ck_assert_int_eq(losses_review_timeout(&history, &view, 9 * MONO_S), 9 * MONO_S);
    (void)lose(timed_out);
    ck_assert_int_eq(losses_review_timeout(&history, &view, 9 * MONO_S), 2 * MONO_S);
    view.version = v4_3;
    ck_assert_int_eq(losses_review_timeout(&history, &view, 9 * MONO_S), 0);
}
END_TEST

START_TEST(a_revealed_timeout_ends_when_the_queue_may_be_another)
{
    static const struct loss ends[] = {{LOSS_SOCKET}, {LOSS_CANCEL}, {LOSS_CHANNEL, 404}};
    given(TOPOLOGY_QUORUM, v4_3);
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        (void)lose(timed_out);
        ck_assert_int_eq(timeout(), 2 * MONO_S);
        (void)lose(ends[i]);
        ck_assert_int_eq(timeout(), 0);
    }
    (void)lose(timed_out);
    view.is_consumed = false;
    ck_assert_int_eq(timeout(), 2 * MONO_S);
    view.is_consumed = true;
    ck_assert_int_eq(timeout(), 0);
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
    given(TOPOLOGY_CLASSIC, v4_2);
    for (size_t i = 0; i < ARRAY_SIZE(losses); i++) {
        (void)lose(losses[i]);
        ck_assert_int_eq(history.seen_timeout, 0);
    }
}
END_TEST

START_TEST(a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout)
{
    const struct loss cancel = {.kind = LOSS_CANCEL};
    given(TOPOLOGY_QUORUM, v4_2);
    ck_assert_int_eq(lose(cancel), INTAKE_LOSS_GONE);
    given(TOPOLOGY_CLASSIC, v4_3);
    ck_assert_int_eq(lose(cancel), INTAKE_LOSS_GONE);
    given(TOPOLOGY_UNKNOWN, v4_3);
    ck_assert_int_eq(lose(cancel), INTAKE_LOSS_MAYBE_TIMEOUT);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 404, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CHANNEL, 405, ""}), INTAKE_LOSS_MAYBE_GONE);
    ck_assert_int_eq(lose((struct loss){LOSS_CONNECTION, 320, ""}), INTAKE_LOSS_OTHER);
}
END_TEST

START_TEST(the_age_at_a_cancel_stays_the_timeout_only_if_a_job_comes_back)
{
    const struct loss cancel = {.kind = LOSS_CANCEL, .unacked_for = 60 * MONO_S};
    given(TOPOLOGY_QUORUM, v4_3);
    for (int comes_back = 0; comes_back < 2; comes_back++) {
        view.n_recognised++; /* before the loss, so it proves nothing */
        ck_assert_int_eq(lose(cancel), INTAKE_LOSS_MAYBE_TIMEOUT);
        ck_assert_int_eq(timeout(), 60 * MONO_S);
        view.n_recognised += (uint64_t)comes_back;
        ck_assert_int_eq(timeout(), comes_back ? 60 * MONO_S : 0);
    }
    (void)lose((struct loss){LOSS_CHANNEL, 406, "Timeout value used: -1 ms.", 7 * MONO_S});
    ck_assert_int_eq(timeout(), 7 * MONO_S);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_refusal_is_remembered,
                                  only_a_certain_timeout_is_enforced,
                                  a_revealed_timeout_ends_when_the_queue_may_be_another,
                                  other_texts_name_no_timeout,
                                  a_cancel_means_that_the_queue_is_gone_unless_it_may_be_a_timeout,
                                  the_age_at_a_cancel_stays_the_timeout_only_if_a_job_comes_back,
                                  NULL};
    return suite_of("losses", tests);
}
