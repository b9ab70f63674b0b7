/* The frames with which the proxy moves a consumer to RabbitMQ and back. */
#include "io/proxy/chan.h"
#include "io/proxy/local.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <stdio.h>

#define ALIAS  "amq.harbinger.8000000000000002"
#define ALIAS2 "amq.harbinger.8000000000000003"

/* Like talk_said, for the methods of a move and with their tags and counts: "qos 2/0 consume c". */
static const char *told(enum side to)
{
    static char text[400];
    struct frame f;
    size_t n = 0;
    text[1] = '\0';
    while (proxy_world_take(&talk, to, &f)) {
        struct proxy_args a = {f.payload, f.n, false};
        uint32_t method = args_u32(&a);
        ck_assert(method == AMQP_BASIC_QOS_METHOD || method == AMQP_BASIC_CONSUME_METHOD ||
                  method == AMQP_BASIC_CANCEL_METHOD || method == AMQP_BASIC_CANCEL_OK_METHOD);
        if (method == AMQP_BASIC_QOS_METHOD) {
            args_u32(&a);
            unsigned count = args_u16(&a);
            n += (size_t)snprintf(text + n, sizeof text - n, " qos %u/%u", count, args_u8(&a));
            continue;
        }
        const char *word = method == AMQP_BASIC_CANCEL_METHOD ? "cancel" : "cancel-ok";
        if (method == AMQP_BASIC_CONSUME_METHOD) {
            word = "consume";
            args_u16(&a);
            args_short(&a);
        }
        struct text tag = args_short(&a);
        n += (size_t)snprintf(text + n, sizeof text - n, " %s %.*s", word, (int)tag.n, tag.p);
    }
    return text + 1;
}

#define TOLD(side, words) ck_assert_str_eq(told(side), words)

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

static void passes(bool now)
{
    talk.intake.passes = now;
    local_review(talk.queue);
    talk_pump();
}

/* A basic.cancel, or a cancel-ok. */
static void says(enum side from, uint32_t method, const char *tag)
{
    put_method(&talk_bytes, 1, method, method == AMQP_BASIC_CANCEL_METHOD ? "sb" : "s", tag, 0U);
    talk_feed(from);
    talk_pump();
}

static void cancel_ok(const char *tag)
{
    says(SIDE_UPSTREAM, AMQP_BASIC_CANCEL_OK_METHOD, tag);
}

static void qos_ok(void)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_QOS_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
}

static void global_qos(unsigned count)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_QOS_METHOD, "lwb", 0U, count, 1U);
    talk_feed(SIDE_CLIENT);
    qos_ok();
}

/* A consumer "c" of the intake with a prefetch of 2. */
static void real_worker(void)
{
    talk_fresh();
    talk.session.hears_cancel = talk.intake.passes = true;
    talk_open_channel();
    talk_qos(2);
    talk_consume("intake", "c", 0);
    forget_what_was_said();
}

static void local_worker(unsigned n_jobs)
{
    talk_fresh();
    talk_open_channel();
    talk_qos(2);
    qos_ok();
    proxy_world_permit(&talk, 1);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "c", 0U);
    talk_feed(SIDE_CLIENT);
    talk_sync_ok();
    proxy_world_put(&talk, n_jobs);
    talk_pump();
    forget_what_was_said();
}

static void worker_with_alias(void)
{
    real_worker();
    passes(false);
    cancel_ok("c");
    passes(true);
    TOLD(SIDE_UPSTREAM, "cancel c consume " ALIAS);
    CLIENT_GETS("");
}

/* ---- to RabbitMQ ---- */

START_TEST(the_first_subscription_has_the_clients_tag)
{
    local_worker(1);
    passes(true);
    TOLD(SIDE_UPSTREAM, "consume c");
    proxy_world_put(&talk, 1);
    talk_ack(1, 0);
    talk_upstream_delivers("c", 7, "u7");
    talk_pump();
    CLIENT_GETS("deliver c 2/0 u7");
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_finish();
}
END_TEST

static const struct {
    unsigned global_before, each, global_after;
    const char *frames;
    unsigned n_answers;
    bool is_4_3;
} prefetches[] = {
    {0, 50, 0, "qos 2/0 consume c qos 50/0", 2},
    {0, 0, 0, "qos 2/0 consume c qos 0/0", 2},
    {0, 50, 9, "qos 2/0 qos 9/1 consume c qos 50/0 qos 9/1", 4},
    {9, 50, 0, "qos 2/0 consume c qos 50/0", 2}, /* the client has cleared the global one */
    {0, 2, 9, "consume c", 0},
    {0, 50, 9, "qos 2/0 consume c qos 50/0 qos 9/1", 3, true},
    {0, 2, 9, "qos 2/0 consume c qos 2/0 qos 9/1", 3, true},
};

START_TEST(the_subscription_gets_the_original_prefetch)
{
    local_worker(0);
    talk.session.may_ignore_global = prefetches[_i].is_4_3;
    if (prefetches[_i].global_before > 0)
        global_qos(prefetches[_i].global_before);
    talk_qos(prefetches[_i].each);
    qos_ok();
    if (prefetches[_i].global_after > 0)
        global_qos(prefetches[_i].global_after);
    forget_what_was_said();
    passes(true);
    TOLD(SIDE_UPSTREAM, prefetches[_i].frames);
    for (unsigned i = 0; i <= prefetches[_i].n_answers; i++) {
        CLIENT_GETS("");
        qos_ok();
    }
    CLIENT_GETS("method:3932171"); /* a further basic.qos-ok is the client's */
    talk_finish();
}
END_TEST

START_TEST(a_full_worker_moves_at_once)
{
    local_worker(3);
    passes(true);
    TOLD(SIDE_UPSTREAM, "consume c");
    talk_ack(1, 0);
    talk_pump();
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

START_TEST(a_move_waits_for_the_answer_to_the_clients_qos)
{
    local_worker(0);
    talk_qos(50);
    passes(true);
    TOLD(SIDE_UPSTREAM, "qos 50/0");
    qos_ok();
    talk_pump();
    CLIENT_GETS("method:3932171");
    TOLD(SIDE_UPSTREAM, "qos 2/0 consume c qos 50/0");
    talk_finish();
}
END_TEST

START_TEST(a_move_waits_for_the_end_of_a_publish)
{
    local_worker(0);
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "", "results", 0U);
    talk_feed(SIDE_CLIENT);
    passes(true);
    ck_assert_int_lt(proxy_context_move(&talk.context), MONO_NEVER);
    put_content(&talk_bytes, 1, "r1");
    talk_feed(SIDE_CLIENT);
    talk_pump();
    UPSTREAM_GETS("publish r1 consume 0 intake");
    talk_finish();
}
END_TEST

/* ---- aliases ---- */

START_TEST(each_later_subscription_has_a_new_alias_that_the_client_never_sees)
{
    worker_with_alias();
    talk_upstream_delivers(ALIAS, 7, "u7");
    passes(false);
    cancel_ok(ALIAS);
    passes(true);
    TOLD(SIDE_UPSTREAM, "cancel " ALIAS " consume " ALIAS2);
    talk_upstream_delivers(ALIAS2, 8, "u8");
    CLIENT_GETS("deliver c 1/0 u7 deliver c 2/0 u8");
    talk_ack(2, 1);
    UPSTREAM_GETS("ack 8/1");
    talk_finish();
}
END_TEST

START_TEST(the_clients_cancel_names_the_alias)
{
    worker_with_alias();
    says(SIDE_CLIENT, AMQP_BASIC_CANCEL_METHOD, "c");
    TOLD(SIDE_UPSTREAM, "cancel " ALIAS);
    cancel_ok(ALIAS);
    TOLD(SIDE_CLIENT, "cancel-ok c");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    talk_finish();
}
END_TEST

START_TEST(rabbitmqs_cancel_names_the_clients_tag)
{
    worker_with_alias();
    says(SIDE_UPSTREAM, AMQP_BASIC_CANCEL_METHOD, ALIAS);
    TOLD(SIDE_CLIENT, "cancel c");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    talk_finish();
}
END_TEST

START_TEST(a_closing_channel_sees_no_alias)
{
    worker_with_alias();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    talk_upstream_delivers(ALIAS, 1, "u1");
    CLIENT_GETS("deliver c 1/0 u1");
    talk_finish();
}
END_TEST

START_TEST(the_tag_behind_an_alias_cannot_be_reused)
{
    worker_with_alias();
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "other", "c", 0U);
    talk_feed(SIDE_CLIENT);
    CLIENT_GETS("close 530");
    talk_finish();
}
END_TEST

/* ---- to the proxy ---- */

START_TEST(deliveries_that_cross_the_cancel_count_against_the_prefetch)
{
    real_worker();
    proxy_world_put(&talk, 3);
    passes(false);
    TOLD(SIDE_UPSTREAM, "cancel c");
    talk_upstream_delivers("c", 7, "u7");
    talk_pump();
    CLIENT_GETS("deliver c 1/0 u7");
    cancel_ok("c");
    CLIENT_GETS("deliver c 2/0 o1");
    talk_finish();
}
END_TEST

START_TEST(on_a_quorum_queue_acks_wait_from_before_the_cancel_until_its_answer)
{
    real_worker();
    talk.intake.is_quorum = talk.intake.times_consumers = true;
    talk_upstream_delivers("c", 7, "u7");
    passes(false);
    talk_ack(1, 0);
    talk_pump();
    UPSTREAM_GETS("");
    talk.context.now = proxy_context_move(&talk.context);
    talk_pump();
    UPSTREAM_GETS("cancel");
    cancel_ok("c");
    UPSTREAM_GETS("ack 7/0");
    talk_finish();
}
END_TEST

START_TEST(the_acks_go_on_if_the_move_is_called_off)
{
    real_worker();
    talk.intake.is_quorum = true;
    talk_upstream_delivers("c", 7, "u7");
    passes(false);
    talk_ack(1, 0);
    talk.context.now = proxy_context_move(&talk.context);
    passes(true);
    ck_assert_int_eq(proxy_world_resume(&talk), 0);
    UPSTREAM_GETS("ack 7/0");
    talk_finish();
}
END_TEST

START_TEST(the_acks_of_a_client_that_dies_meanwhile_count)
{
    real_worker();
    talk_upstream_delivers("c", 7, "u7");
    passes(false);
    talk_ack(1, 0);
    if (_i == 1) { /* the answer has come, but the turn has not ended */
        put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
        ck_assert_int_eq(session_input(&talk.session, SIDE_UPSTREAM, talk_bytes.p, talk_bytes.n),
                         0);
    }
    ck_assert(!session_outlives_client(&talk.session));
    UPSTREAM_GETS("cancel ack 7/0");
    talk_finish();
}
END_TEST

START_TEST(the_clients_cancel_comes_after_the_proxys)
{
    real_worker();
    passes(false);
    says(SIDE_CLIENT, AMQP_BASIC_CANCEL_METHOD, "c");
    TOLD(SIDE_UPSTREAM, "cancel c");
    cancel_ok("c");
    TOLD(SIDE_UPSTREAM, "cancel c");
    CLIENT_GETS("");
    cancel_ok("c");
    TOLD(SIDE_CLIENT, "cancel-ok c");
    talk_finish();
}
END_TEST

/* The proxy and RabbitMQ both learn of the deletion, in either order. */
START_TEST(a_deletion_during_the_move_cancels_the_consumer_once)
{
    real_worker();
    passes(false);
    if (_i == 0)
        local_cancel_all(talk.queue);
    says(SIDE_UPSTREAM, AMQP_BASIC_CANCEL_METHOD, "c");
    local_cancel_all(talk.queue);
    cancel_ok("c");
    TOLD(SIDE_CLIENT, "cancel c");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    ck_assert_uint_eq(talk.queue->n_local, 0);
    talk_finish();
}
END_TEST

START_TEST(a_channel_that_rabbitmq_closes_waits_no_longer)
{
    real_worker();
    passes(false);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 404U, "", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_CLIENT);
    UPSTREAM_GETS("cancel channel.close-ok");
    ck_assert_uint_eq(talk.queue->n_local, 0);
    talk_finish();
}
END_TEST

START_TEST(a_move_back_follows_the_answer_to_the_cancel)
{
    real_worker();
    passes(false);
    passes(true);
    TOLD(SIDE_UPSTREAM, "cancel c");
    cancel_ok("c");
    TOLD(SIDE_UPSTREAM, "consume " ALIAS);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_create("proxy_moves");
    TCase *tc = case_of(
        "moves",
        (const TTest *[]){
            the_first_subscription_has_the_clients_tag, a_full_worker_moves_at_once,
            a_move_waits_for_the_answer_to_the_clients_qos, a_move_waits_for_the_end_of_a_publish,
            each_later_subscription_has_a_new_alias_that_the_client_never_sees,
            the_clients_cancel_names_the_alias, rabbitmqs_cancel_names_the_clients_tag,
            a_closing_channel_sees_no_alias, the_tag_behind_an_alias_cannot_be_reused,
            deliveries_that_cross_the_cancel_count_against_the_prefetch,
            on_a_quorum_queue_acks_wait_from_before_the_cancel_until_its_answer,
            the_acks_go_on_if_the_move_is_called_off, the_clients_cancel_comes_after_the_proxys,
            a_channel_that_rabbitmq_closes_waits_no_longer,
            a_move_back_follows_the_answer_to_the_cancel, NULL});
    tcase_add_loop_test(tc, the_subscription_gets_the_original_prefetch, 0, ARRAY_SIZE(prefetches));
    tcase_add_loop_test(tc, a_deletion_during_the_move_cancels_the_consumer_once, 0, 2);
    tcase_add_loop_test(tc, the_acks_of_a_client_that_dies_meanwhile_count, 0, 2);
    suite_add_tcase(s, tc);
    return s;
}
