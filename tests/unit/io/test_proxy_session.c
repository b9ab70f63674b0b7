#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/amqp/wire.h"
#include "io/proxy/chan.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

/* ---- numbering ---- */

/* The consumer "c" gets the service's jobs, and "u" those of a queue at RabbitMQ. */
static void work_on_two_queues(void)
{
    talk_fresh();
    talk_worker(100);
    talk_consume("other", "u", 0);
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

/* `multiple` up to one of ours acks RabbitMQ's newest below it, and never what the client has not
 * acked. */
START_TEST(multiple_is_split_between_both)
{
    work_on_two_queues();
    proxy_world_put(&talk, 1);
    talk_pump();
    talk_upstream_delivers("u", 71, "u71");
    talk_upstream_delivers("u", 72, "u72");
    proxy_world_put(&talk, 1);
    talk_pump();
    talk_upstream_delivers("u", 73, "u73");
    CLIENT_GETS("deliver c 1/0 o1 deliver u 2/0 u71 deliver u 3/0 u72 deliver c 4/0 o2 "
                "deliver u 5/0 u73");
    talk_ack(4, 1);
    UPSTREAM_GETS("ack 72/1");
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[2].state, PROXY_ACK);
    talk_ack(0, 1);
    UPSTREAM_GETS("ack 73/1");
    talk_finish();
}
END_TEST

/* Tag 0 means what the client has seen: RabbitMQ may have sent more meanwhile, so it is told a tag. */
START_TEST(tag_0_is_never_passed_on)
{
    work_on_two_queues();
    proxy_world_put(&talk, 2);
    talk_pump();
    talk_ack(0, 1);
    UPSTREAM_GETS("");
    talk_upstream_delivers("u", 1, "u1");
    talk_settle(AMQP_BASIC_NACK_METHOD, 0, 3);
    UPSTREAM_GETS("nack 1/3");
    talk_ack(0, 0);
    UPSTREAM_GETS("ack 9223372036854775807/0");
    talk_finish();
}
END_TEST

/* A delivery that needs no ack has a number and no entry: RabbitMQ's tag for `multiple` must be one
 * that is unsettled there. */
START_TEST(what_needs_no_ack_is_never_acked)
{
    work_on_two_queues();
    talk_consume("other", "events", 2);
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
    talk_upstream_delivers("u", 1, "u1");
    talk_upstream_delivers("events", 2, "u2");
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver u 1/0 u1 deliver events 2/0 u2 deliver c 3/0 o1");
    talk_ack(3, 1);
    UPSTREAM_GETS("ack 1/1");
    talk_ack(2, 0);
    UPSTREAM_GETS("ack 9223372036854775807/0");
    talk_finish();
}
END_TEST

/* ---- contents ---- */

/* Nothing comes between the frames of a content on its channel, wherever its bytes are cut; on
 * another channel it may. */
START_TEST(nothing_is_injected_inside_a_content)
{
    enum { METHOD_BYTES = 8 + 4 + 2 + 9 + 1 + 5 };
    put_method(&talk_bytes, 1, AMQP_BASIC_RETURN_METHOD, "wsss", 312U, "NO_ROUTE", "", "none");
    ck_assert_uint_eq(talk_bytes.n, METHOD_BYTES);
    put_content(&talk_bytes, 1, "returned");
    struct buf content = talk_bytes;
    talk_bytes = (struct buf){0};
    for (size_t cut = 1; cut < content.n; cut++) {
        talk_fresh();
        talk_worker(100);
        proxy_world_put(&talk, 1);
        ck_assert_int_eq(session_input(&talk.session, SIDE_UPSTREAM, content.p, cut), 0);
        talk_pump();
        ck_assert_int_eq(
            session_input(&talk.session, SIDE_UPSTREAM, content.p + cut, content.n - cut), 0);
        talk_pump();
        if (cut < METHOD_BYTES)
            CLIENT_GETS("deliver c 1/0 o1 return returned");
        else
            CLIENT_GETS("return returned deliver c 1/0 o1");
        talk_finish();
    }
    buf_fini(&content);
}
END_TEST

/* ---- consumers ---- */

/* The intake's name leads to the service's jobs, and so does an empty name after a declaration of it. */
START_TEST(names_lead_to_the_service)
{
    talk_fresh();
    proxy_world_put(&talk, 3);
    talk_open_channel();
    talk_qos(1);
    (void)talk_said(SIDE_UPSTREAM);
    proxy_world_permit(&talk, 1);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "first", 0U);
    talk_feed(SIDE_CLIENT);
    talk_sync_ok();
    talk_pump();
    UPSTREAM_GETS("cancel");
    CLIENT_GETS("consume-ok deliver first 1/0 o1");
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_METHOD, "wsbt", 0U, "intake", 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", "intake", 5U, 1U);
    talk_feed(SIDE_UPSTREAM);
    UPSTREAM_GETS("method:3276810");
    CLIENT_GETS("declare-ok intake 7");
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "", "last", 0U);
    talk_feed(SIDE_CLIENT);
    talk_sync_ok();
    talk_pump();
    UPSTREAM_GETS("cancel");
    CLIENT_GETS("consume-ok deliver last 2/0 o2");
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 1U);
    talk_feed(SIDE_CLIENT);
    UPSTREAM_GETS("cancel");
    talk_sync_ok();
    CLIENT_GETS("get-ok 3 o3");
    talk_finish();
}
END_TEST

/* Answers go to their questions in order, whichever queue those were about. */
START_TEST(answers_go_to_their_questions)
{
    talk_fresh();
    proxy_world_put(&talk, 1);
    talk_open_channel();
    proxy_world_permit(&talk, 1);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "other", "a", 0U);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "b", 0U);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "other", 0U);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_OK_METHOD, "s", "a");
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
    CLIENT_GETS("consume-ok");
    talk_sync_ok();
    talk_pump();
    CLIENT_GETS("consume-ok deliver b 1/0 o1");
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_EMPTY_METHOD, "s", "");
    talk_feed(SIDE_UPSTREAM);
    CLIENT_GETS("get-empty");
    proxy_world_put(&talk, 1);
    talk_sync_ok();
    CLIENT_GETS("get-ok 2 o2");
    talk_finish();
}
END_TEST

/* An ack that was on its way when RabbitMQ closed the channel still counts. */
START_TEST(an_ack_on_its_way_survives_rabbitmqs_close)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 3);
    talk_pump();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 404U, "NOT_FOUND", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    talk_ack(1, 0);
    talk_pump();
    CLIENT_GETS("deliver c 1/0 o1 deliver c 2/0 o2 channel.close");
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_CLIENT);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[2].state, AT_REST);
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
    ck_assert_uint_eq(talk.session.n_open, 0);
    talk_finish();
}
END_TEST

static void consume_by_priority(const char *tag, unsigned priority)
{
    proxy_world_permit(&talk, 1);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbp", 0U, "intake", tag, 0U, priority);
    talk_feed(SIDE_CLIENT);
    talk_sync_ok();
}

/* Higher ones first as long as they have room, equal ones by turns. */
START_TEST(priorities_of_consumers_decide)
{
    talk_fresh();
    talk_open_channel();
    talk_qos(2);
    consume_by_priority("a", 1);
    consume_by_priority("b", 5);
    consume_by_priority("c", 1);
    consume_by_priority("d", 5);
    consume_by_priority("e", 0);
    (void)talk_said(SIDE_CLIENT);
    proxy_world_put(&talk, 9);
    talk_pump();
    CLIENT_GETS("deliver b 1/0 o1 deliver d 2/0 o2 deliver b 3/0 o3 deliver d 4/0 o4 "
                "deliver a 5/0 o5 deliver c 6/0 o6 deliver a 7/0 o7 deliver c 8/0 o8 "
                "deliver e 9/0 o9");
    talk_ack(3, 0);
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver b 10/0 o10");
    talk_finish();
}
END_TEST

/* ---- the barrier ---- */

/* An ack waits for the publishes before it, not for those after it, and takes no other's answer. */
START_TEST(acks_wait_for_what_was_published_before)
{
    talk_fresh();
    talk_worker(3);
    proxy_world_put(&talk, 4);
    talk_pump();
    talk_ack(1, 0);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_publish("r2");
    put_method(&talk_bytes, 1, AMQP_CHANNEL_FLOW_METHOD, "b", 1U);
    talk_feed(SIDE_CLIENT);
    talk_ack(2, 0);
    talk_publish("r3");
    talk_ack(3, 0);
    UPSTREAM_GETS("publish r2 flow/1 flow/1 publish r3");
    talk_pump();
    CLIENT_GETS("deliver c 1/0 o1 deliver c 2/0 o2 deliver c 3/0 o3 deliver c 4/0 o4");
    talk_flow_ok(); /* the client's own */
    CLIENT_GETS("flow-ok/1");
    ck_assert_int_eq(talk.message[2].state, AT_WORKER);
    talk_flow_ok();
    CLIENT_GETS("");
    ck_assert_int_eq(talk.message[2].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[3].state, AT_WORKER);
    UPSTREAM_GETS("flow/1");
    talk_flow_ok();
    ck_assert_int_eq(talk.message[3].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[4].state, AT_WORKER);
    talk_finish();
    ck_assert_int_eq(talk.message[4].state, AT_REST);
}
END_TEST

/* RabbitMQ alone reads what a worker had said before it was gone. So do we, and ask for a goodbye in its place,
 * which tells that its publishes have arrived. It has failed at what it had not acked. */
START_TEST(a_held_ack_outlives_its_client)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 2);
    talk_pump();
    talk_publish("r1");
    talk_ack(1, 0);
    ck_assert(session_outlives_client(&talk.session));
    UPSTREAM_GETS("publish r1 flow/1 close 200");
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
    ck_assert(session_outlives_client(&talk.session));
    UPSTREAM_GETS("");
    put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_finish();
}
END_TEST

/* Without any there is nothing to wait for. */
START_TEST(a_session_ends_with_its_client)
{
    talk_fresh();
    talk_worker(1);
    proxy_world_put(&talk, 1);
    talk_pump();
    talk_publish("r1");
    (void)talk_said(SIDE_UPSTREAM);
    ck_assert(!session_outlives_client(&talk.session));
    UPSTREAM_GETS("");
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();
}
END_TEST

/* RabbitMQ answers a close in order: what was published before it has arrived. */
START_TEST(a_close_ends_the_wait)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 2);
    talk_pump();
    talk_publish("r1");
    talk_ack(1, 0);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_uint_eq(talk.message[2].n_put_back, 1);
    talk_flow_ok();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    CLIENT_GETS("deliver c 1/0 o1 deliver c 2/0 o2 channel.close-ok");
    talk_finish();
}
END_TEST

/* Our own flow never comes inside a content that the client is sending. */
START_TEST(no_flow_inside_a_publish)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 2);
    talk_pump();
    talk_publish("r1");
    talk_ack(1, 0);
    talk_publish("r2");
    talk_ack(2, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "", "results", 0U);
    talk_feed(SIDE_CLIENT);
    talk_flow_ok();
    UPSTREAM_GETS("publish r1 flow/1 publish r2 publish");
    put_content(&talk_bytes, 1, "r3");
    talk_feed(SIDE_CLIENT);
    UPSTREAM_GETS("r3 flow/1");
    talk_finish();
}
END_TEST

/* ---- Celery's events ---- */

static void event(const char *exchange, const char *key, const char *json)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, exchange, key, 0U);
    put_content(&talk_bytes, 1, json);
    talk_feed(SIDE_CLIENT);
}

#define SUCCEEDED(id, runtime) \
    "{\"type\":\"task-succeeded\",\"uuid\":\"" id "\",\"runtime\":" runtime "}"

/* A worker's own runtime is joined to its delivery, before or after the ack, once. */
START_TEST(events_tell_durations)
{
    talk_fresh();
    talk_worker(8);
    proxy_world_put(&talk, 6);
    talk_pump();
    talk_ack(1, 0);
    event("celeryev", "task.multi",
          "[" SUCCEEDED("t1", "0.25") ",7,{},null," SUCCEEDED("t2", "3") "," SUCCEEDED("t99",
                                                                                       "1") "]");
    ck_assert(talk.message[1].event_ms == 250);
    ck_assert(talk.message[2].event_ms == 3000);
    event("celeryev", "task.succeeded", SUCCEEDED("t1", "9"));
    ck_assert(talk.message[1].event_ms == 250);
    event("celeryev", "worker.online", SUCCEEDED("t3", "1"));
    event("", "task.succeeded", SUCCEEDED("t3", "1"));
    event("celeryev", "task.succeeded", SUCCEEDED("t3", "-1"));
    event("celeryev", "task.succeeded", SUCCEEDED("t3", "\"1\""));
    event("celeryev", "task.succeeded", "[[[" SUCCEEDED("t3", "1"));
    event("celeryev", "task.succeeded", "");
    ck_assert(talk.message[3].event_ms == 0);
    ck_assert_uint_eq(talk.context.stats.event_runtimes, 2);
    event("renamed.events", "task.succeeded", SUCCEEDED("t3", "1"));
    ck_assert(talk.message[3].event_ms == 1000);
    talk_finish();
}
END_TEST

/* While events come, the time to a task's ack is not told as well; later it is again. */
START_TEST(events_are_believed_rather_than_acks)
{
    const struct proxy_options o = {.max_channels = 5,
                                    .max_consumers = 3,
                                    .max_connection_bytes = 1 << 20,
                                    .early_ack = MONO_MS};
    talk_fresh_with(&o);
    talk_worker(1);
    for (uint64_t tag = 1; tag <= 3; tag++) {
        proxy_world_put(&talk, 1);
        talk_pump();
        talk.context.now += tag == 3 ? 61 * MONO_S : MONO_S;
        talk_ack(tag, 0);
        if (tag == 1)
            event("celeryev", "task.succeeded", SUCCEEDED("t1", "0.5"));
        talk_flow_ok();
    }
    ck_assert(talk.message[1].duration_ms == 1000);
    ck_assert(talk.message[2].duration_ms < 0);
    ck_assert(talk.message[3].duration_ms == 61000);
    ck_assert_uint_eq(talk.context.stats.evented_acks, 1);
    talk_finish();
}
END_TEST

/* ---- what it refuses ---- */

/* A channel number over channel_max ends the connection with 530. Then only close-ok is heard. */
START_TEST(only_close_ok_is_heard_after_a_refusal)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 1);
    talk_pump();
    (void)talk_said(SIDE_CLIENT);
    put_method(&talk_bytes, 101, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    put_method(&talk_bytes, 1, AMQP_BASIC_ACK_METHOD, "qb", UINT64_C(1), 0U);
    talk_feed(SIDE_CLIENT);
    CLIENT_GETS("close 530");
    UPSTREAM_GETS("close 530");
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_CLIENT);
    ck_assert_int_eq(session_state(&talk.session), SESSION_ENDED);
    UPSTREAM_GETS("");
    talk_finish();
}
END_TEST

static void feed_close_ok(enum side from)
{
    put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
    talk_feed(from);
}

/* A worker that has acked one of two and is refused then. */
static void refuse_a_worker(void)
{
    talk_fresh();
    talk_worker(2);
    proxy_world_put(&talk, 2);
    talk_pump();
    talk_publish("r1");
    talk_ack(1, 0);
    put_method(&talk_bytes, 101, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    talk_feed(SIDE_CLIENT);
    CLIENT_GETS("deliver c 1/0 o1 deliver c 2/0 o2 close 530");
    UPSTREAM_GETS("publish r1 flow/1 close 530");
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
}

/* What it had acked before is done, as soon as RabbitMQ tells that the result is there. */
START_TEST(a_held_ack_outlives_a_refusal)
{
    refuse_a_worker();
    talk_upstream_delivers("u", 1, "u1");
    feed_close_ok(SIDE_CLIENT);
    ck_assert(session_outlives_client(&talk.session));
    feed_close_ok(SIDE_UPSTREAM);
    CLIENT_GETS("");
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    ck_assert_int_eq(session_state(&talk.session), SESSION_ENDED);
    talk_finish();
}
END_TEST

/* RabbitMQ did not listen any more when it had closed the channel itself. */
START_TEST(a_refusal_does_not_hide_rabbitmqs_close)
{
    refuse_a_worker();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 404U, "", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    feed_close_ok(SIDE_UPSTREAM);
    CLIENT_GETS("");
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();
}
END_TEST

/* The same after a frame that cannot be read; what follows that is not looked at. */
START_TEST(a_held_ack_outlives_a_broken_frame)
{
    char garbage[] = "no frame at all", more[] = "and more";
    talk_fresh();
    talk_worker(1);
    proxy_world_put(&talk, 1);
    talk_pump();
    talk_publish("r1");
    talk_ack(1, 0);
    ck_assert_int_eq(session_input(&talk.session, SIDE_CLIENT, garbage, sizeof garbage),
                     ERR_PROTOCOL);
    session_break(&talk.session, SIDE_CLIENT, ERR_PROTOCOL);
    CLIENT_GETS("deliver c 1/0 o1 close 501");
    UPSTREAM_GETS("publish r1 flow/1 close 501");
    ck_assert_int_eq(session_input(&talk.session, SIDE_CLIENT, more, sizeof more), 0);
    feed_close_ok(SIDE_UPSTREAM);
    ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
    talk_finish();
}
END_TEST

/* Every table has an end, and who fills it is told so. */
START_TEST(tables_are_bounded)
{
    const struct proxy_options o = {.max_channels = 5, .max_consumers = 3};
    talk_fresh_with(&o);
    talk_open_channel();
    for (int i = 0; i < 4; i++) {
        put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "other", "", 0U);
        talk_feed(SIDE_CLIENT);
    }
    CLIENT_GETS("close 506");
    talk_finish();
    talk_fresh_with(&o);
    put_method(&talk_bytes, 101, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    talk_feed(SIDE_CLIENT);
    CLIENT_GETS("close 530");
    talk_finish();
    talk_fresh_with(&o);
    put_method(&talk_bytes, 0, AMQP_CONNECTION_TUNE_METHOD, "wlw", 2047U, 0U, 60U);
    talk_feed(SIDE_UPSTREAM);
    CLIENT_GETS("tune 5 16777216");
    talk_open_channel();
    for (int i = 0; i <= AWAITED_MAX; i++) {
        put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "other", 1U);
        talk_feed(SIDE_CLIENT);
    }
    CLIENT_GETS("close 506");
    talk_finish();
}
END_TEST

/* A method cut short is RabbitMQ's to judge, and changes nothing here. */
START_TEST(cut_methods_are_passed_on)
{
    static const uint32_t methods[] = {
        AMQP_BASIC_ACK_METHOD,     AMQP_BASIC_NACK_METHOD,         AMQP_BASIC_REJECT_METHOD,
        AMQP_BASIC_QOS_METHOD,     AMQP_BASIC_GET_METHOD,          AMQP_BASIC_CANCEL_METHOD,
        AMQP_BASIC_CONSUME_METHOD, AMQP_BASIC_RECOVER_METHOD,      AMQP_CHANNEL_FLOW_METHOD,
        AMQP_QUEUE_DECLARE_METHOD, AMQP_CONNECTION_TUNE_OK_METHOD, AMQP_CONNECTION_START_OK_METHOD};
    talk_fresh();
    talk_worker(1);
    proxy_world_put(&talk, 1);
    talk_pump();
    (void)talk_said(SIDE_CLIENT);
    for (size_t i = 0; i < ARRAY_SIZE(methods); i++) {
        struct frame f;
        uint16_t channel = methods[i] >> 16 == 10 ? 0 : 1;
        put_method(&talk_bytes, channel, methods[i], "");
        size_t n = talk_bytes.n;
        talk_feed(SIDE_CLIENT);
        ck_assert(proxy_world_take(&talk, SIDE_UPSTREAM, &f));
        ck_assert_uint_eq(f.n_raw, n);
        ck_assert_uint_eq(wire_get32(f.payload), methods[i]);
    }
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {multiple_is_split_between_both,
                                  tag_0_is_never_passed_on,
                                  what_needs_no_ack_is_never_acked,
                                  nothing_is_injected_inside_a_content,
                                  names_lead_to_the_service,
                                  answers_go_to_their_questions,
                                  an_ack_on_its_way_survives_rabbitmqs_close,
                                  priorities_of_consumers_decide,
                                  acks_wait_for_what_was_published_before,
                                  a_held_ack_outlives_its_client,
                                  a_session_ends_with_its_client,
                                  a_close_ends_the_wait,
                                  no_flow_inside_a_publish,
                                  events_tell_durations,
                                  events_are_believed_rather_than_acks,
                                  only_close_ok_is_heard_after_a_refusal,
                                  a_held_ack_outlives_a_refusal,
                                  a_refusal_does_not_hide_rabbitmqs_close,
                                  a_held_ack_outlives_a_broken_frame,
                                  tables_are_bounded,
                                  cut_methods_are_passed_on,
                                  NULL};
    return suite_of("proxy_session", tests);
}
