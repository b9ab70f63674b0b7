/* What the proxy does in RabbitMQ's place for the intake: local consumers, purges, deletions, transactions
 * and closing a channel. */
#include "io/proxy/chan.h"
#include "io/proxy/local.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <string.h>

enum { EXCLUSIVE = 4, NO_ANSWER = 8 };                    /* of basic.consume */
enum { IF_UNUSED = 1, IF_EMPTY = 2, DELETE_QUIETLY = 4 }; /* of queue.delete */
enum { REQUEUE = 2 };                                     /* of basic.nack */

#define FAKE_ACK "ack 9223372036854775807/0"

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

static void says(enum side from, uint16_t channel, uint32_t method)
{
    put_method(&talk_bytes, channel, method, "s", "");
    talk_feed(from);
}

static void consume(uint16_t channel, const char *tag, unsigned bits)
{
    put_method(&talk_bytes, channel, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", tag, bits);
    talk_feed(SIDE_CLIENT);
}

/* A basic.get, queue.purge or queue.delete. */
static void request(uint32_t method, const char *queue, unsigned bits)
{
    put_method(&talk_bytes, 1, method, "wsb", 0U, queue, bits);
    talk_feed(SIDE_CLIENT);
}

static void answer(uint32_t method, unsigned count)
{
    put_method(&talk_bytes, 1, method, "l", count);
    talk_feed(SIDE_UPSTREAM);
}

static void upstream_closes(uint16_t channel, unsigned code, const char *text)
{
    uint32_t method = channel > 0 ? AMQP_CHANNEL_CLOSE_METHOD : AMQP_CONNECTION_CLOSE_METHOD;
    put_method(&talk_bytes, channel, method, "wsww", code, text, 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
}

/* RabbitMQ closes the channel over the fake ack, and the client must read the real reason. */
static void expect_refusal(uint16_t channel, unsigned code, const char *words)
{
    struct frame f;
    UPSTREAM_GETS(FAKE_ACK);
    upstream_closes(channel, 406, "PRECONDITION_FAILED - unknown delivery tag");
    ck_assert(proxy_world_take(&talk, SIDE_CLIENT, &f));
    struct proxy_args a = {f.payload, f.n, false};
    ck_assert_uint_eq(args_u32(&a), AMQP_CHANNEL_CLOSE_METHOD);
    ck_assert_uint_eq(args_u16(&a), code);
    ck_assert(text_equal(args_short(&a), text_of(words)));
    CLIENT_GETS("");
}

static void fresh_channel(unsigned n_jobs)
{
    talk_fresh();
    talk_open_channel();
    proxy_world_put(&talk, n_jobs);
    forget_what_was_said();
}

/* A local consumer "c" with a prefetch of 2, which has as many of the jobs as it may. */
static void fresh_worker(unsigned n_jobs, unsigned bits)
{
    fresh_channel(n_jobs);
    talk_qos(2);
    proxy_world_permit(&talk, 1);
    consume(1, "c", bits);
    talk_sync_ok();
    talk_pump();
    forget_what_was_said();
}

static void pass_time(mono_t time)
{
    talk.context.now += time;
    (void)proxy_context_end_purges(&talk.context);
    (void)proxy_context_end_returns(&talk.context);
    ck_assert_int_eq(proxy_world_resume(&talk), 0);
}

/* ---- local consumers ---- */

START_TEST(a_consumer_without_a_tag_gets_one)
{
    fresh_worker(0, 0);
    consume(1, "", 0);
    talk_sync_ok();
    proxy_world_put(&talk, 4);
    talk_pump();
    ck_assert_ptr_nonnull(strstr(talk_said(SIDE_CLIENT), "deliver amq.ctag-"));
    talk_finish();
}
END_TEST

START_TEST(a_reused_tag_ends_the_connection)
{
    fresh_worker(0, 0);
    consume(1, "c", 0);
    CLIENT_GETS("close 530");
    talk_finish();
}
END_TEST

START_TEST(an_exclusive_consumer_keeps_others_out)
{
    for (int first = 0; first < 2; first++) {
        fresh_worker(0, first ? EXCLUSIVE : 0);
        consume(1, "d", first ? 0 : EXCLUSIVE);
        expect_refusal(1, 403, "ACCESS_REFUSED - queue 'intake' in vhost '/' in exclusive use");
        talk_finish();
    }
    fresh_worker(0, EXCLUSIVE);
    talk.intake.is_quorum = true;
    consume(1, "d", 0);
    UPSTREAM_GETS("cancel");
    talk_finish();
}
END_TEST

/* A worker that hangs never answers the close. */
START_TEST(a_closed_channel_has_no_consumers)
{
    fresh_worker(0, EXCLUSIVE);
    upstream_closes(1, 406, "");
    says(SIDE_CLIENT, 2, AMQP_CHANNEL_OPEN_METHOD);
    proxy_world_permit(&talk, 2);
    consume(2, "d", 0);
    UPSTREAM_GETS("open cancel");
    talk_finish();
}
END_TEST

START_TEST(consumers_move_to_rabbitmq_and_back_unnoticed)
{
    fresh_worker(1, 0);
    talk.intake.passes = true;
    local_review(talk.queue);
    talk_pump();
    UPSTREAM_GETS("consume 0 intake");
    proxy_world_put(&talk, 1);
    talk_ack(1, 0);
    talk_pump();
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk.intake.passes = false;
    local_review(talk.queue);
    talk_pump();
    talk_upstream_delivers("c", 7, "u7");
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
    talk_ack(2, 0);
    UPSTREAM_GETS("cancel ack 7/0");
    CLIENT_GETS("deliver c 2/0 u7 deliver c 3/0 o2");
    talk_finish();
}
END_TEST

START_TEST(a_passed_intake_needs_no_trial)
{
    fresh_channel(1);
    talk.intake.passes = true;
    talk_consume("intake", "c", 0);
    request(AMQP_BASIC_GET_METHOD, "intake", 0);
    says(SIDE_UPSTREAM, 1, AMQP_BASIC_GET_EMPTY_METHOD);
    talk_pump();
    UPSTREAM_GETS("consume 0 intake get 0 intake");
    CLIENT_GETS("consume-ok get-empty");
    talk_finish();
}
END_TEST

START_TEST(a_cancel_waits_for_the_end_of_a_content)
{
    fresh_worker(0, 0);
    talk.session.hears_cancel = true;
    put_method(&talk_bytes, 1, AMQP_BASIC_RETURN_METHOD, "wsss", 312U, "NO_ROUTE", "", "none");
    talk_feed(SIDE_UPSTREAM);
    local_cancel_all(talk.queue);
    put_content(&talk_bytes, 1, "r1");
    talk_feed(SIDE_UPSTREAM);
    local_review(talk.queue);
    local_review(talk.queue);
    CLIENT_GETS("return r1 cancel");
    talk_finish();
}
END_TEST

/* ---- declare, purge and delete ---- */

START_TEST(a_declaration_counts_jobs_and_workers)
{
    struct frame f;
    fresh_worker(5, 0);
    talk.intake.own_consumers = (struct subscriptions_count){8, 8};
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "intake", 10U, 10U);
    talk_feed(SIDE_UPSTREAM);
    ck_assert(proxy_world_take(&talk, SIDE_CLIENT, &f));
    struct proxy_args a = {f.payload + 4, f.n - 4, false};
    args_short(&a);
    ck_assert_uint_eq(args_u32(&a), 13);
    ck_assert_uint_eq(args_u32(&a), 3);
    talk_finish();
}
END_TEST

/* The consumer count that a client gets if RabbitMQ counts `all` while the service's subscriptions change. */
static uint32_t consumers_declared(struct subscriptions_count at_request, uint32_t all,
                                   struct subscriptions_count at_answer)
{
    struct frame f;
    talk.intake.own_consumers = at_request;
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_METHOD, "wsbl", 0U, "intake", 1U, 0U);
    talk_feed(SIDE_CLIENT);
    ck_assert(proxy_world_take(&talk, SIDE_UPSTREAM, &f));
    talk.intake.own_consumers = at_answer;
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "intake", 0U, all);
    talk_feed(SIDE_UPSTREAM);
    ck_assert(proxy_world_take(&talk, SIDE_CLIENT, &f));
    struct proxy_args a = {f.payload + 4, f.n - 4, false};
    args_short(&a);
    args_u32(&a);
    return args_u32(&a);
}

/* One worker is local, and two others consume at RabbitMQ. */
START_TEST(a_changing_subscription_is_not_counted_as_a_worker)
{
    const struct subscriptions_count four = {4, 4}, five = {5, 5}, changing = {4, 5};
    fresh_worker(5, 0);
    ck_assert_uint_eq(consumers_declared(four, 6, four), 3);
    for (uint32_t all = 6; all <= 7; all++) {
        ck_assert_uint_eq(consumers_declared(four, all, changing), 3);
        ck_assert_uint_eq(consumers_declared(four, all, five), 3);
        ck_assert_uint_eq(consumers_declared(changing, all, four), 3);
        ck_assert_uint_eq(consumers_declared(five, all, four), 3);
    }
    ck_assert_uint_eq(consumers_declared(four, 7, four), 4);
    ck_assert_uint_eq(consumers_declared(changing, 4, changing), 1);
    talk_finish();
}
END_TEST

/* It covers the jobs that were on their way, but neither those at workers nor the client's next one. */
START_TEST(a_purge_covers_the_waiting_jobs)
{
    fresh_worker(5, 0);
    request(AMQP_QUEUE_PURGE_METHOD, "other", 0);
    request(AMQP_QUEUE_PURGE_METHOD, "intake", 0);
    talk_publish("next");
    answer(AMQP_QUEUE_PURGE_OK_METHOD, 1);
    ck_assert_int_eq(talk.message[3].state, AT_REST);
    answer(AMQP_QUEUE_PURGE_OK_METHOD, 10);
    proxy_world_put(&talk, 1);
    UPSTREAM_GETS("purge 0 other/0 purge 0 intake/0");
    CLIENT_GETS("purge-ok 1");
    pass_time(MONO_S);
    CLIENT_GETS("purge-ok 14");
    UPSTREAM_GETS("publish next");
    ck_assert_int_eq(talk.message[2].state, AT_WORKER);
    talk_finish();
}
END_TEST

START_TEST(a_quiet_purge_gets_no_answer)
{
    fresh_channel(1);
    request(AMQP_QUEUE_PURGE_METHOD, "intake", 1);
    talk_publish("next");
    answer(AMQP_QUEUE_PURGE_OK_METHOD, 0);
    UPSTREAM_GETS("purge 0 intake/0 publish next");
    CLIENT_GETS("");
    ck_assert_int_eq(talk.message[1].state, PROXY_DISCARD);
    talk_finish();
}
END_TEST

START_TEST(a_refused_purge_drops_nothing)
{
    fresh_channel(1);
    request(AMQP_QUEUE_PURGE_METHOD, "intake", 0);
    upstream_closes(1, 403, "");
    says(SIDE_CLIENT, 1, AMQP_CHANNEL_CLOSE_OK_METHOD);
    UPSTREAM_GETS("purge 0 intake/0 channel.close-ok");
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    talk_finish();
}
END_TEST

/* RabbitMQ answers nothing after its connection.close, so nothing may wait for an answer. */
START_TEST(a_request_that_crosses_a_close_blocks_nothing)
{
    static const uint32_t methods[] = {AMQP_QUEUE_PURGE_METHOD, AMQP_QUEUE_DELETE_METHOD};
    for (size_t i = 0; i < ARRAY_SIZE(methods); i++) {
        fresh_channel(0);
        upstream_closes(0, 320, "");
        request(methods[i], "intake", 0);
        says(SIDE_CLIENT, 0, AMQP_CONNECTION_CLOSE_OK_METHOD);
        ck_assert_int_eq(session_state(&talk.session), SESSION_ENDED);
        talk_finish();
    }
}
END_TEST

START_TEST(a_deletion_counts_jobs_and_cancels_workers)
{
    for (int quiet = 0; quiet < 2; quiet++) {
        fresh_worker(5, 0);
        talk.session.hears_cancel = true;
        request(AMQP_QUEUE_DELETE_METHOD, "intake", quiet ? DELETE_QUIETLY : 0);
        UPSTREAM_GETS("delete 0 intake/0");
        ck_assert_uint_eq(talk.n_deleted, 0);
        answer(AMQP_QUEUE_DELETE_OK_METHOD, 10);
        ck_assert_uint_eq(talk.n_deleted, 1);
        CLIENT_GETS(quiet ? "cancel" : "cancel delete-ok 13");
        talk_finish();
    }
}
END_TEST

START_TEST(a_conditional_deletion_sees_jobs_and_workers)
{
    fresh_channel(1);
    request(AMQP_QUEUE_DELETE_METHOD, "intake", IF_EMPTY);
    expect_refusal(1, 406, "PRECONDITION_FAILED - queue 'intake' in vhost '/' not empty");
    talk_finish();
    fresh_worker(0, 0);
    request(AMQP_QUEUE_DELETE_METHOD, "intake", IF_UNUSED);
    expect_refusal(1, 406, "PRECONDITION_FAILED - queue 'intake' in vhost '/' in use");
    talk_finish();
}
END_TEST

/* ---- transactions ---- */

static void fresh_transaction(void)
{
    fresh_worker(2, 0);
    says(SIDE_CLIENT, 1, AMQP_TX_SELECT_METHOD);
    forget_what_was_said();
}

START_TEST(each_commit_settles_its_own_deliveries_when_it_is_answered)
{
    fresh_transaction();
    talk_publish("r1");
    talk_ack(1, 0);
    says(SIDE_CLIENT, 1, AMQP_TX_COMMIT_METHOD);
    talk_settle(AMQP_BASIC_NACK_METHOD, 2, REQUEUE);
    says(SIDE_CLIENT, 1, AMQP_TX_COMMIT_METHOD);
    UPSTREAM_GETS("publish r1 commit commit");
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    says(SIDE_UPSTREAM, 1, AMQP_TX_COMMIT_OK_METHOD);
    pass_time(MONO_S);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[2].state, AT_WORKER);
    says(SIDE_UPSTREAM, 1, AMQP_TX_COMMIT_OK_METHOD);
    pass_time(MONO_S);
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
    ck_assert(talk.message[2].by_nack);
    talk_finish();
}
END_TEST

START_TEST(a_rollback_makes_deliveries_unacked_again)
{
    fresh_transaction();
    talk_upstream_delivers("c", 7, "u7");
    talk_ack(3, 1);
    talk_ack(1, 0);
    UPSTREAM_GETS("ack 7/1 " FAKE_ACK);
    says(SIDE_CLIENT, 1, AMQP_TX_ROLLBACK_METHOD);
    talk_ack(2, 0);
    talk_ack(3, 0);
    says(SIDE_CLIENT, 1, AMQP_TX_COMMIT_METHOD);
    says(SIDE_UPSTREAM, 1, AMQP_TX_COMMIT_OK_METHOD);
    UPSTREAM_GETS("rollback ack 7/0 commit");
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_int_eq(talk.message[2].state, PROXY_ACK);
    talk_finish();
}
END_TEST

START_TEST(a_failed_commit_acks_nothing)
{
    fresh_transaction();
    talk_ack(2, 1);
    says(SIDE_CLIENT, 1, AMQP_TX_COMMIT_METHOD);
    upstream_closes(1, 406, "");
    says(SIDE_CLIENT, 1, AMQP_CHANNEL_CLOSE_OK_METHOD);
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    ck_assert_int_eq(talk.message[2].state, AT_REST);
    talk_finish();
}
END_TEST

/* On RabbitMQ a recover does not touch what the transaction has settled. */
START_TEST(a_recover_spares_what_the_transaction_has_settled)
{
    fresh_transaction();
    talk_upstream_delivers("c", 7, "u7");
    talk_ack(1, 0);
    talk_ack(3, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_RECOVER_METHOD, "b", 1U);
    talk_feed(SIDE_CLIENT);
    says(SIDE_UPSTREAM, 1, AMQP_BASIC_RECOVER_OK_METHOD);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_int_eq(talk.message[2].state, AT_REST);
    says(SIDE_CLIENT, 1, AMQP_TX_COMMIT_METHOD);
    says(SIDE_UPSTREAM, 1, AMQP_TX_COMMIT_OK_METHOD);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_finish();
}
END_TEST

/* ---- the consumer timeout ---- */

START_TEST(a_worker_that_overruns_loses_its_jobs_at_once)
{
    fresh_worker(2, 0);
    talk.intake.ack_timeout = MONO_S;
    proxy_queue_review(talk.queue);
    pass_time(MONO_S);
    session_enforce_timeout(&talk.session, MONO_S);
    UPSTREAM_GETS("");
    pass_time(1);
    session_enforce_timeout(&talk.session, MONO_S);
    talk_pump();
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    ck_assert_uint_eq(talk.message[2].n_abandoned, 1);
    expect_refusal(1, 406,
                   "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. "
                   "Timeout value used: 1000 ms");
    talk_ack(1, 0);
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    talk_finish();
}
END_TEST

static void be_rabbitmq_4_3(mono_t timeout)
{
    talk.intake.times_consumers = talk.intake.is_quorum = talk.session.hears_cancel = true;
    talk.intake.ack_timeout = timeout;
    proxy_queue_review(talk.queue);
}

static void enforce_after(mono_t time)
{
    pass_time(time);
    session_enforce_timeout(&talk.session, 1);
}

START_TEST(rabbitmq_4_3_cancels_the_consumer_and_ignores_its_late_ack)
{
    fresh_worker(1, 0);
    be_rabbitmq_4_3(2 * MONO_S);
    enforce_after(MONO_S);
    proxy_world_put(&talk, 1);
    talk_pump();
    forget_what_was_said();

    enforce_after(MONO_S + 1);
    talk_pump();
    CLIENT_GETS("cancel");
    ck_assert(talk.message[1].state == AT_REST && talk.message[1].by_nack);
    ck_assert_int_eq(talk.message[2].state, AT_WORKER);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_CLIENT);

    enforce_after(MONO_S);
    ck_assert_int_eq(talk.message[2].state, AT_REST);
    talk_ack(2, 1);
    talk_pump();
    ck_assert(talk.message[1].state == AT_REST && talk.message[2].state == AT_REST);
    ck_assert_uint_eq(talk.n_settled, 2);
    CLIENT_GETS("");
    UPSTREAM_GETS("");
    talk_finish();
}
END_TEST

START_TEST(rabbitmq_4_3_closes_a_client_that_hears_no_cancel)
{
    fresh_worker(1, 0);
    be_rabbitmq_4_3(MONO_S);
    talk.session.hears_cancel = false;
    enforce_after(MONO_S + 1);
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    UPSTREAM_GETS(FAKE_ACK);
    talk_finish();
}
END_TEST

START_TEST(a_recover_is_passed_on_as_a_nack)
{
    fresh_worker(1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_RECOVER_ASYNC_METHOD, "b", 1U);
    talk_feed(SIDE_CLIENT);
    ck_assert(talk.message[1].n_put_back == 1 && talk.message[1].by_nack);
    talk_finish();
}
END_TEST

/* x-consumer-timeout as a table with one entry. */
#define OWN_TIMEOUT(type, value)                \
    (struct text)                               \
    {                                           \
        "\x12x-consumer-timeout" type value, 24 \
    }

START_TEST(a_consumer_of_rabbitmq_4_3_has_its_own_timeout)
{
    fresh_worker(1, 0);
    struct proxy_consumer *c =
        LIST_ENTRY(list_first(&talk.queue->consumers), struct proxy_consumer, of_queue);
    struct frames_consume request = {.arguments = OWN_TIMEOUT("I", "\0\0\x0b\xb8")};
    ck_assert_int_eq(local_register(c, &request), 0);
    be_rabbitmq_4_3(MONO_S);
    enforce_after(3 * MONO_S);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);

    talk.intake = (struct proxy_intake){.is_quorum = true}; /* older versions ignore the argument */
    proxy_queue_review(talk.queue);
    enforce_after(1);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);

    be_rabbitmq_4_3(0);
    enforce_after(0);
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    CLIENT_GETS("cancel");
    talk_finish();
}
END_TEST

START_TEST(rabbitmq_4_3_is_left_to_refuse_a_timeout)
{
    const struct text valid = OWN_TIMEOUT("I", "\0\0\x0b\xb8"),
                      negative = OWN_TIMEOUT("I", "\xff\0\0\0"),
                      word = OWN_TIMEOUT("S", "\0\0\0\0");
    talk_fresh();
    ck_assert(local_accepts(talk.queue, valid) && local_accepts(talk.queue, word));
    be_rabbitmq_4_3(0);
    ck_assert(local_accepts(talk.queue, valid));
    ck_assert(!local_accepts(talk.queue, negative) && !local_accepts(talk.queue, word));
    talk.intake.is_quorum = false;
    ck_assert(!local_accepts(talk.queue, valid));
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_consumer_without_a_tag_gets_one,
                                  a_reused_tag_ends_the_connection,
                                  an_exclusive_consumer_keeps_others_out,
                                  a_closed_channel_has_no_consumers,
                                  consumers_move_to_rabbitmq_and_back_unnoticed,
                                  a_passed_intake_needs_no_trial,
                                  a_cancel_waits_for_the_end_of_a_content,
                                  a_declaration_counts_jobs_and_workers,
                                  a_changing_subscription_is_not_counted_as_a_worker,
                                  a_purge_covers_the_waiting_jobs,
                                  a_quiet_purge_gets_no_answer,
                                  a_refused_purge_drops_nothing,
                                  a_request_that_crosses_a_close_blocks_nothing,
                                  a_deletion_counts_jobs_and_cancels_workers,
                                  a_conditional_deletion_sees_jobs_and_workers,
                                  each_commit_settles_its_own_deliveries_when_it_is_answered,
                                  a_rollback_makes_deliveries_unacked_again,
                                  a_failed_commit_acks_nothing,
                                  a_recover_spares_what_the_transaction_has_settled,
                                  a_worker_that_overruns_loses_its_jobs_at_once,
                                  rabbitmq_4_3_cancels_the_consumer_and_ignores_its_late_ack,
                                  rabbitmq_4_3_closes_a_client_that_hears_no_cancel,
                                  a_consumer_of_rabbitmq_4_3_has_its_own_timeout,
                                  rabbitmq_4_3_is_left_to_refuse_a_timeout,
                                  a_recover_is_passed_on_as_a_nack,
                                  NULL};
    return suite_of("proxy_intake", tests);
}
