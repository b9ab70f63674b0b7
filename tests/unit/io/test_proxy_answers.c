/* What RabbitMQ answers, in whatever order it does, and what the client did not ask to hear. */
#include "io/amqp/codec.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

enum { NO_ACK = 2, NOWAIT = 8 };

static void consume(const char *queue, const char *tag, unsigned bits)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, queue, tag, bits);
    talk_feed(SIDE_CLIENT);
}

static void consume_ok(const char *tag)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_OK_METHOD, "s", tag);
    talk_feed(SIDE_UPSTREAM);
}

static void get_empty(void)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_EMPTY_METHOD, "s", "");
    talk_feed(SIDE_UPSTREAM);
}

/* RabbitMQ's channel answers a get itself, and a consume through the queue's process: sent together,
 * the get is answered first. */
START_TEST(a_get_may_be_answered_before_a_consume)
{
    talk_fresh();
    proxy_world_put(&talk, 2);
    talk_open_channel();
    consume("other", "c", 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "other", 0U);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    talk_feed(SIDE_CLIENT);
    get_empty();
    get_empty();
    consume_ok("c");
    talk_pump();
    CLIENT_GETS("get-empty get-ok 1 o1 consume-ok");
    talk_finish();
}
END_TEST

static void declare(const char *queue)
{
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_METHOD, "wsbt", 0U, queue, 0U);
    talk_feed(SIDE_CLIENT);
}

/* An empty name means the queue that was declared before, whether the answer has come or not. */
START_TEST(no_name_means_the_last_declared_queue)
{
    talk_fresh();
    talk_open_channel();
    (void)talk_said(SIDE_UPSTREAM);
    declare("other");
    declare("intake");
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "other", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    proxy_world_permit(&talk, 1);
    consume("", "c", 0);
    declare("");
    consume("", "own", 0);
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "intake", 0U, 0U);
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "amq.gen-1", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    consume("", "again", 0);
    UPSTREAM_GETS("method:3276810 method:3276810 cancel "
                  "method:3276810 consume 0  consume 0 ");
    talk_finish();
}
END_TEST

/* Gets that are answered at once fill no more of the memory for their client than deliveries do. */
START_TEST(gets_are_bounded_by_bytes)
{
    enum { GETS = 1000 };
    const struct proxy_options o = {
        .max_channels = 5, .max_consumers = 3, .max_connection_bytes = 4096};
    talk_fresh_with(&o);
    proxy_world_put(&talk, GETS);
    talk_open_channel();
    for (int i = 0; i < GETS; i++)
        put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 1U);
    talk_feed(SIDE_CLIENT);
    for (int i = 0; i < GETS; i++)
        get_empty();
    ck_assert_uint_gt(talk.session.delivered, 10);
    ck_assert_uint_lt(talk.session.delivered, 4096 / 20);
    talk_finish();
}
END_TEST

static void get(const char *queue)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, queue, 0U);
    talk_feed(SIDE_CLIENT);
}

static void get_locally(void)
{
    proxy_world_permit(&talk, 1);
    get("intake");
    talk_sync_ok();
}

static mono_t after(mono_t wait)
{
    talk.context.now += wait;
    return proxy_context_answer_gets(&talk.context);
}

/* A service sleeps while nobody works: who asks for one message now and then would never get any. */
START_TEST(a_get_waits_for_a_station_that_wakes)
{
    talk_fresh();
    talk_open_channel();
    talk.wakes = true;
    get_locally();
    after(100 * MONO_MS);
    CLIENT_GETS("");
    proxy_world_put(&talk, 1);
    ck_assert_int_eq(after(MONO_MS), MONO_NEVER);
    CLIENT_GETS("get-ok 1 o1");
    get_locally();
    talk.wakes = false;
    ck_assert_int_lt(after(40 * MONO_MS), MONO_NEVER);
    CLIENT_GETS("");
    ck_assert_int_eq(after(20 * MONO_MS), MONO_NEVER);
    CLIENT_GETS("get-empty");
    get_locally();
    CLIENT_GETS("get-empty");
    talk_finish();
}
END_TEST

/* It never waits for long, nor past the answer to another get, nor is answered inside a content. */
START_TEST(a_get_that_waits_keeps_its_place)
{
    talk_fresh();
    talk_open_channel();
    talk.wakes = true;
    get_locally();
    get("other");
    get_empty();
    CLIENT_GETS("get-empty get-empty");
    get_locally();
    for (int i = 0; i < 60; i++)
        after(50 * MONO_MS);
    CLIENT_GETS("get-empty");
    get_locally();
    put_method(&talk_bytes, 1, AMQP_BASIC_RETURN_METHOD, "wsss", 312U, "NO_ROUTE", "", "none");
    talk_feed(SIDE_UPSTREAM);
    proxy_world_put(&talk, 1);
    ck_assert_int_lt(after(3 * MONO_S), MONO_NEVER);
    CLIENT_GETS("return");
    put_content(&talk_bytes, 1, "back");
    talk_feed(SIDE_UPSTREAM);
    after(MONO_MS);
    CLIENT_GETS("back get-ok 1 o1");
    get_locally();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    ck_assert_int_eq(after(MONO_MS), MONO_NEVER);
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

/* Whether somebody may consume is RabbitMQ's to say, also to who waits for no answer. */
START_TEST(nothing_is_delivered_before_rabbitmq_agrees)
{
    talk_fresh();
    proxy_world_put(&talk, 3);
    talk_open_channel();
    consume("intake", "thief", NOWAIT | NO_ACK);
    talk_pump();
    CLIENT_GETS("");
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 403U, "ACCESS_REFUSED", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
    CLIENT_GETS("channel.close");
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_int_eq(talk.message[i].state, AT_REST);
    talk_finish();
}
END_TEST

/* Consumes from one queue, ends the channel without waiting, and consumes from another one on the next channel of that
 * number. RabbitMQ has agreed to one of the two so far. */
static void consume_twice(const char *first, uint32_t end, const char *second)
{
    talk_fresh();
    proxy_world_put(&talk, 1);
    talk_open_channel();
    consume(first, "c", 0);
    put_method(&talk_bytes, 1, end, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    talk_open_channel();
    consume(second, "c", 0);
    consume_ok("c");
    talk_pump();
}

/* Which one its answer is about could not be told. */
START_TEST(no_answer_counts_for_another_channel)
{
    consume_twice("intake", AMQP_CHANNEL_CLOSE_OK_METHOD, "other");
    CLIENT_GETS("close 504");
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    talk_finish();
    consume_twice("other", AMQP_CHANNEL_CLOSE_METHOD, "intake");
    CLIENT_GETS("close 504");
    ck_assert_int_eq(talk.message[1].state, AT_REST);
    talk_finish();
}
END_TEST

/* The answer that the proxy needs and the client did not ask for stays here. */
START_TEST(an_answer_that_nobody_asked_for_is_not_passed_on)
{
    talk_fresh();
    proxy_world_put(&talk, 1);
    talk_open_channel();
    proxy_world_permit(&talk, 1);
    consume("intake", "c", NOWAIT);
    talk_sync_ok();
    talk_pump();
    CLIENT_GETS("deliver c 1/0 o1");
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "c", 1U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
    talk_ack(1, 0);
    CLIENT_GETS("");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    talk_finish();
}
END_TEST

/* What was on its way to a consumer without acks when its client cancelled it needs none either:
 * RabbitMQ would close the channel for an ack of it. */
START_TEST(what_comes_after_a_cancel_without_answer_needs_no_ack_still)
{
    talk_fresh();
    talk_worker(10);
    talk_consume("other", "events", NO_ACK);
    talk_consume("other", "u", 0);
    (void)talk_said(SIDE_UPSTREAM);
    talk_upstream_delivers("u", 1, "u1");
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "events", 1U);
    talk_feed(SIDE_CLIENT);
    talk_upstream_delivers("events", 2, "u2");
    UPSTREAM_GETS("cancel");
    talk_ack(0, 1);
    UPSTREAM_GETS("ack 1/1");
    talk_finish();
}
END_TEST

/* RabbitMQ refuses what a client has published, while that closes its channel or connection. It answers the close
 * all the same, which tells nothing of the publish then. */
START_TEST(a_close_that_meets_rabbitmqs_own_acks_nothing)
{
    static const struct {
        uint16_t channel;
        uint32_t close, ok;
    } ends[] = {{1, AMQP_CHANNEL_CLOSE_METHOD, AMQP_CHANNEL_CLOSE_OK_METHOD},
                {0, AMQP_CONNECTION_CLOSE_METHOD, AMQP_CONNECTION_CLOSE_OK_METHOD}};
    for (int i = 0; i < 2; i++) {
        talk_fresh();
        talk_worker(1);
        proxy_world_put(&talk, 1);
        talk_pump();
        talk_publish("r1");
        talk_ack(1, 0);
        put_method(&talk_bytes, ends[i].channel, ends[i].close, "wsww", 200U, "", 0U, 0U);
        talk_feed(SIDE_CLIENT);
        put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 404U, "NOT_FOUND", 0U, 0U);
        put_method(&talk_bytes, ends[i].channel, ends[i].ok, "");
        talk_feed(SIDE_UPSTREAM);
        ck_assert_int_eq(talk.message[1].state, AT_REST);
        ck_assert_uint_eq(talk.message[1].n_failed, 1);
        talk_finish();
    }
}
END_TEST

/* The queue goes while its consumer is being cancelled: RabbitMQ tells both. */
START_TEST(a_queue_may_go_while_its_consumer_leaves)
{
    talk_fresh();
    talk_open_channel();
    talk_consume("other", "c", 0);
    (void)talk_said(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "c", 1U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "c", 1U);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
    CLIENT_GETS("cancel");
    ck_assert_uint_eq(talk.session.n_consumers, 0);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_get_may_be_answered_before_a_consume,
                                  no_name_means_the_last_declared_queue,
                                  gets_are_bounded_by_bytes,
                                  a_get_waits_for_a_station_that_wakes,
                                  a_get_that_waits_keeps_its_place,
                                  nothing_is_delivered_before_rabbitmq_agrees,
                                  no_answer_counts_for_another_channel,
                                  an_answer_that_nobody_asked_for_is_not_passed_on,
                                  what_comes_after_a_cancel_without_answer_needs_no_ack_still,
                                  a_close_that_meets_rabbitmqs_own_acks_nothing,
                                  a_queue_may_go_while_its_consumer_leaves,
                                  NULL};
    return suite_of("proxy_answers", tests);
}
