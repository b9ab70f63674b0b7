/* On a quorum queue before RabbitMQ 4.3, a subscription stays until its jobs are finished. */
#include "io/proxy/chan.h"
#include "io/proxy/local.h"
#include "io/proxy/move.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

enum { MULTIPLE = 1, REQUEUE = 2 };

static void review_after(mono_t time)
{
    talk.context.now += time;
    local_review(talk.queue);
    talk_pump();
}

static void passes(bool now)
{
    talk.intake.passes = now;
    review_after(0);
    review_after(MOVE_QUIET_BEFORE_CANCEL);
}

static void client_says(uint32_t method)
{
    put_method(&talk_bytes, 1, method, "");
    talk_feed(SIDE_CLIENT);
}

static void cancels(enum side from)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "c", 0U);
    talk_feed(from);
}

static void cancel_ok(void)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
}

/* The consumer "c" has three jobs, which are 1 to 3 for the client and 11 to 13 for RabbitMQ. */
static void passed_worker(unsigned prefetch)
{
    talk_fresh();
    talk.session.hears_cancel = talk.intake.passes = talk.intake.is_quorum = true;
    talk.intake.assumed_timeout = 60 * MONO_S;
    talk_open_channel();
    talk_qos(prefetch);
    talk_consume("intake", "c", 0);
    for (uint64_t tag = 11; tag <= 13; tag++)
        talk_upstream_delivers("c", tag, "u");
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

/* It has moved, and acked the second job. */
static void moved_worker(unsigned prefetch)
{
    passed_worker(prefetch);
    passes(false);
    talk_ack(2, 0);
    UPSTREAM_GETS("");
}

START_TEST(the_worker_is_served_at_once_and_the_cancel_follows_its_last_job)
{
    moved_worker(3);
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver c 4/0 o1");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).counted, 1);
    talk_ack(1, 0);
    UPSTREAM_GETS("");
    talk_ack(4, MULTIPLE);
    UPSTREAM_GETS("cancel ack 12/1 ack 13/0");
    cancel_ok();
    CLIENT_GETS("");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).counted, 0);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_finish();
}
END_TEST

START_TEST(other_queues_and_versions_cancel_at_once)
{
    passed_worker(3);
    talk.intake.is_quorum = talk.intake.times_consumers = _i == 1;
    passes(false);
    UPSTREAM_GETS("cancel");
    talk_finish();
}
END_TEST

START_TEST(a_multiple_nack_spares_the_finished_job)
{
    moved_worker(3);
    talk_settle(AMQP_BASIC_NACK_METHOD, 3, MULTIPLE | REQUEUE);
    UPSTREAM_GETS("nack 11/2 cancel ack 12/1 nack 13/2");
    talk_finish();
}
END_TEST

START_TEST(the_job_that_replaces_a_rejected_one_is_awaited_too)
{
    moved_worker(3);
    talk_settle(AMQP_BASIC_REJECT_METHOD, 1, 1);
    talk_upstream_delivers("c", 14, "u");
    talk_ack(3, 0);
    UPSTREAM_GETS("reject 11/1");
    talk_ack(4, 0);
    UPSTREAM_GETS("cancel ack 13/1 ack 14/0");
    talk_finish();
}
END_TEST

START_TEST(the_acks_cover_no_job_of_another_queue)
{
    moved_worker(5);
    talk_consume("other", "d", 0);
    talk_upstream_delivers("d", 14, "u");
    talk_upstream_delivers("c", 15, "u");
    talk_upstream_delivers("c", 16, "u");
    (void)talk_said(SIDE_UPSTREAM);
    talk_ack(3, MULTIPLE);
    talk_ack(5, 0);
    talk_ack(6, 0);
    UPSTREAM_GETS("cancel ack 13/1 ack 15/0 ack 16/0");
    talk_finish();
}
END_TEST

START_TEST(a_move_back_only_sends_the_acks)
{
    moved_worker(3);
    passes(true);
    talk_ack(1, 0);
    UPSTREAM_GETS("ack 12/0 ack 11/0");
    talk_finish();
}
END_TEST

START_TEST(a_move_back_waits_for_the_answer_to_the_cancel)
{
    moved_worker(3);
    talk_ack(3, MULTIPLE);
    passes(true);
    UPSTREAM_GETS("cancel ack 12/1 ack 13/0");
    cancel_ok();
    UPSTREAM_GETS("consume 0 intake");
    talk_finish();
}
END_TEST

START_TEST(the_clients_cancel_gets_one_answer)
{
    moved_worker(3);
    cancels(SIDE_CLIENT);
    UPSTREAM_GETS("cancel ack 12/0 cancel");
    cancel_ok();
    CLIENT_GETS("");
    cancel_ok();
    ck_assert_str_ne(talk_said(SIDE_CLIENT), "");
    talk_finish();
}
END_TEST

START_TEST(a_deletion_cancels_the_consumer_once)
{
    moved_worker(3);
    if (_i == 1)
        local_cancel_all(talk.queue);
    cancels(SIDE_UPSTREAM);
    UPSTREAM_GETS("cancel ack 12/0");
    talk_ack(3, MULTIPLE);
    cancel_ok();
    CLIENT_GETS("cancel");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    talk_finish();
}
END_TEST

START_TEST(the_acks_precede_a_close)
{
    moved_worker(3);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    UPSTREAM_GETS("cancel ack 12/0 channel.close");
    cancel_ok();
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

START_TEST(the_acks_of_a_lost_worker_count)
{
    moved_worker(3);
    ck_assert(session_outlives_client(&talk.session));
    UPSTREAM_GETS("cancel ack 12/0 close 200");
    talk_finish();
}
END_TEST

START_TEST(the_acks_precede_a_recover)
{
    moved_worker(3);
    put_method(&talk_bytes, 1, AMQP_BASIC_RECOVER_METHOD, "b", 1U);
    talk_feed(SIDE_CLIENT);
    UPSTREAM_GETS("cancel ack 12/0 method:3932270");
    talk_finish();
}
END_TEST

START_TEST(the_acks_precede_a_first_transaction)
{
    moved_worker(3);
    client_says(AMQP_TX_SELECT_METHOD);
    UPSTREAM_GETS("cancel ack 12/0 tx");
    talk_finish();
}
END_TEST

START_TEST(an_ack_stays_in_its_transaction)
{
    passed_worker(3);
    client_says(AMQP_TX_SELECT_METHOD);
    passes(false);
    UPSTREAM_GETS("tx");
    talk_ack(1, 0);
    client_says(AMQP_TX_COMMIT_METHOD);
    UPSTREAM_GETS("cancel ack 11/0 commit");
    talk_finish();
}
END_TEST

START_TEST(an_ack_waits_for_half_of_the_consumer_timeout)
{
    moved_worker(3);
    talk.intake.ack_timeout = _i == 1 ? 20 * MONO_S : 0;
    review_after((_i == 1 ? 9 : 29) * MONO_S);
    UPSTREAM_GETS("");
    review_after(MONO_S);
    UPSTREAM_GETS("cancel ack 12/0");
    talk_finish();
}
END_TEST

START_TEST(during_a_pause_only_a_full_subscription_stays)
{
    moved_worker(3 + (unsigned)_i);
    talk.intake.restricts = true;
    review_after(0);
    UPSTREAM_GETS(_i == 0 ? "" : "cancel ack 12/0");
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_create("proxy_linger");
    TCase *tc = case_of(
        "linger",
        (const TTest *[]){
            the_worker_is_served_at_once_and_the_cancel_follows_its_last_job,
            a_multiple_nack_spares_the_finished_job,
            the_job_that_replaces_a_rejected_one_is_awaited_too,
            the_acks_cover_no_job_of_another_queue, a_move_back_only_sends_the_acks,
            a_move_back_waits_for_the_answer_to_the_cancel, the_clients_cancel_gets_one_answer,
            the_acks_precede_a_close, the_acks_of_a_lost_worker_count, the_acks_precede_a_recover,
            the_acks_precede_a_first_transaction, an_ack_stays_in_its_transaction, NULL});
    tcase_add_loop_test(tc, other_queues_and_versions_cancel_at_once, 0, 2);
    tcase_add_loop_test(tc, a_deletion_cancels_the_consumer_once, 0, 2);
    tcase_add_loop_test(tc, an_ack_waits_for_half_of_the_consumer_timeout, 0, 2);
    tcase_add_loop_test(tc, during_a_pause_only_a_full_subscription_stays, 0, 2);
    suite_add_tcase(s, tc);
    return s;
}
