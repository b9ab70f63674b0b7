/* The proxy with several queues: their turns, workers that they share, and services that come and go. */
#include "base/err.h"
#include "io/proxy/chan.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <stdio.h>

static const struct proxy_options inferring = {.max_channels = 5,
                                               .max_consumers = 5,
                                               .max_connection_bytes = 1 << 20,
                                               .unlimited_window = 250,
                                               .early_ack = MONO_MS,
                                               .infer = true};

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

/* One channel with the consumers "a" of the first service and "b" of the second. */
static void two_consumers(const struct proxy_options *o, unsigned prefetch, bool of_all)
{
    talk_fresh_with(o);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    talk_open_channel();
    put_method(&talk_bytes, 1, AMQP_BASIC_QOS_METHOD, "lwb", 0U, prefetch, (unsigned)of_all);
    talk_feed(SIDE_CLIENT);
    talk_consume_locally("intake", "a");
    talk_consume_locally("second", "b");
    forget_what_was_said();
}

static void ack_and_pump(uint64_t tag)
{
    talk_ack(tag, 0);
    talk_pump();
}

static void close_channel(void)
{
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
}

static unsigned n_records(void)
{
    unsigned n = 0;
    for (struct list *node = talk.context.queues.next; node != &talk.context.queues;
         node = node->next)
        n++;
    return n;
}

/* ---- turns ---- */

START_TEST(an_empty_queue_stalls_no_other)
{
    two_consumers(NULL, 1, true);
    proxy_world_put_second(&talk, 3);
    talk_pump();
    CLIENT_GETS("deliver b 1/0 o1");
    ack_and_pump(1);
    CLIENT_GETS("deliver b 2/0 o2");
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("");
    ack_and_pump(2);
    CLIENT_GETS("deliver a 3/0 o4");
    ack_and_pump(3);
    CLIENT_GETS("deliver b 4/0 o3");
    talk_finish();
}
END_TEST

START_TEST(queues_take_turns_under_a_prefetch_of_the_channel)
{
    two_consumers(NULL, 3, true);
    proxy_world_put(&talk, 50);
    proxy_world_put_second(&talk, 50);
    talk_pump();
    CLIENT_GETS("deliver a 1/0 o1 deliver b 2/0 o51 deliver a 3/0 o2");
    for (uint64_t tag = 1; tag <= 37; tag++)
        ack_and_pump(tag);
    ck_assert_uint_eq(proxy_queue_stats(talk.queue)->delivered, 20);
    ck_assert_uint_eq(proxy_queue_stats(talk.second)->delivered, 20);
    talk_finish();
}
END_TEST

/* The world ends the test if a service gets another one's settlement. */
START_TEST(one_ack_settles_jobs_of_both_queues)
{
    two_consumers(NULL, 2, false);
    proxy_world_put(&talk, 2);
    proxy_world_put_second(&talk, 2);
    talk_pump();
    talk_ack(3, 1);
    ck_assert_uint_eq(proxy_queue_stats(talk.queue)->settled[PROXY_ACK], 2);
    ck_assert_uint_eq(proxy_queue_stats(talk.second)->settled[PROXY_ACK], 1);
    ck_assert_uint_eq(talk.context.stats.in_flight, 1);
    talk_finish();
}
END_TEST

START_TEST(each_queue_has_its_own_ack_timeout)
{
    two_consumers(NULL, 1, false);
    talk.intake.ack_timeout = MONO_S;
    proxy_queue_review(talk.second);
    proxy_world_put(&talk, 1);
    talk_pump();
    talk.context.now += 2 * MONO_S;
    session_enforce_timeout(&talk.session, MONO_S);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    proxy_world_put_second(&talk, 1);
    talk_pump();
    talk.context.now += 2 * MONO_S;
    session_enforce_timeout(&talk.session, MONO_S);
    ck_assert(talk.message[1].state == AT_REST && talk.message[2].state == AT_REST);
    talk_finish();
}
END_TEST

/* ---- shared handlers ---- */

static void pass_time(mono_t duration)
{
    for (mono_t end = talk.context.now + duration; talk.context.now < end;) {
        talk.context.now += 10 * MONO_MS;
        pacing_tick(&talk.context);
        talk_pump();
    }
}

/* One thread runs the oldest job: for 30 ms if it is of the first queue, and else for 90 ms. */
static void run_in_order(unsigned count)
{
    while (count-- > 0) {
        const struct tag *oldest = tags_oldest(&chan_of(&talk.session, 1)->tags);
        ck_assert_ptr_nonnull(oldest);
        uint64_t tag = oldest->client;
        pass_time((oldest->queue == talk.queue ? 30 : 90) * MONO_MS);
        ack_and_pump(tag);
        forget_what_was_said();
    }
}

static void one_thread_on_two_backlogs(unsigned prefetch)
{
    two_consumers(&inferring, prefetch, false);
    proxy_world_put(&talk, 1000);
    proxy_world_put_second(&talk, 1000);
    talk_pump();
    run_in_order(200);
}

START_TEST(one_thread_gets_one_window_and_teaches_true_durations)
{
    one_thread_on_two_backlogs(250);
    unsigned n_timed[2] = {0};
    for (const struct proxy_message *m = &talk.message[1]; m <= &talk.message[talk.n_messages];
         m++) {
        if (m->state != PROXY_ACK || m->duration_ms < 0)
            continue;
        ck_assert_double_eq(m->duration_ms, m->is_second ? 90 : 30);
        n_timed[m->is_second]++;
    }
    ck_assert(n_timed[0] > 80 && n_timed[1] > 80);
    ck_assert_uint_le(talk.session.in_flight, 2);
    struct proxy_consumer_row rows[PROXY_CONSUMER_ROWS];
    ck_assert_uint_eq(session_consumers(&talk.session, rows), 2);
    ck_assert(rows[0].concurrency == 1 && rows[1].concurrency == 1);
    talk_finish();
}
END_TEST

START_TEST(a_silent_worker_gets_its_prefetch_of_each_queue)
{
    one_thread_on_two_backlogs(20);
    pass_time(10 * MONO_S);
    ck_assert_uint_eq(talk.session.in_flight, 40);
    talk_finish();
}
END_TEST

START_TEST(a_consumer_can_leave_a_common_window)
{
    one_thread_on_two_backlogs(250);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "b", 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "b");
    talk_feed(SIDE_UPSTREAM);
    run_in_order(50);
    ck_assert_uint_eq(talk.session.n_consumers, 1);
    close_channel();
    talk_finish();
}
END_TEST

START_TEST(consumers_of_one_queue_get_no_groups)
{
    two_consumers(&inferring, 10, false);
    talk_consume_locally("intake", "c");
    proxy_world_put(&talk, 100);
    talk_pump();
    run_in_order(20);
    ck_assert_ptr_null(talk.session.group);
    talk_finish();
}
END_TEST

START_TEST(without_inference_a_job_behind_another_queue_has_no_duration)
{
    struct proxy_options o = inferring;
    o.infer = false;
    o.max_window = 1;
    two_consumers(&o, 10, false);
    proxy_world_put(&talk, 1);
    proxy_world_put_second(&talk, 2);
    talk_pump();
    run_in_order(3);
    ck_assert_double_eq(talk.message[1].duration_ms, 30);
    ck_assert(talk.message[2].duration_ms < 0);
    ck_assert_double_eq(talk.message[3].duration_ms, 90);
    talk_finish();
}
END_TEST

/* ---- records and services ---- */

/* A consumer "b" of the queue "second", which has no service. */
static void consumer_without_a_service(void)
{
    talk_fresh();
    proxy_world_hear_offers(&talk);
    talk_open_channel();
    talk_qos(1);
    talk_consume("second", "b", 0);
    UPSTREAM_GETS("open qos consume 0 second");
    CLIENT_GETS("consume-ok");
}

START_TEST(a_consumed_queue_is_offered_once)
{
    consumer_without_a_service();
    talk_consume("second", "c", 0);
    talk_consume("amq.gen-1", "d", 0);
    proxy_context_end_turn(&talk.context);
    ck_assert_str_eq(talk.offered, "second");
    talk_consume("second", "e", 0);
    proxy_context_end_turn(&talk.context);
    ck_assert_uint_eq(talk.n_offers, 1);
    ck_assert_uint_eq(n_records(), 2);
    close_channel();
    ck_assert_uint_eq(n_records(), 1);
    talk_finish();
}
END_TEST

START_TEST(a_consumer_that_rabbitmq_has_not_accepted_makes_no_offer)
{
    talk_fresh();
    proxy_world_hear_offers(&talk);
    talk_open_channel();
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "secret", "b", 0U);
    talk_feed(SIDE_CLIENT);
    proxy_context_end_turn(&talk.context);
    ck_assert_uint_eq(talk.n_offers, 0);
    talk_finish();
}
END_TEST

START_TEST(an_offer_ends_with_its_channel)
{
    consumer_without_a_service();
    close_channel();
    proxy_context_end_turn(&talk.context);
    ck_assert_uint_eq(talk.n_offers, 0);
    talk_finish();
}
END_TEST

START_TEST(a_service_takes_over_consumers_and_leaves_again)
{
    consumer_without_a_service();
    proxy_context_end_turn(&talk.context);
    talk_upstream_delivers("b", 1, "u1");
    proxy_world_put_second(&talk, 2);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    ck_assert_int_eq(proxy_world_serve_second(&talk), ERR_INVALID);
    talk_pump();
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "b");
    talk_feed(SIDE_UPSTREAM);
    CLIENT_GETS("deliver b 1/0 u1");
    ack_and_pump(1);
    UPSTREAM_GETS("cancel ack 1/0");
    CLIENT_GETS("deliver b 2/0 o1");
    talk_ack(2, 0);
    proxy_world_end_second(&talk, false);
    talk_pump();
    UPSTREAM_GETS("consume 0 second");
    talk_upstream_delivers("amq.harbinger.8000000000000002", 2, "u2");
    CLIENT_GETS("deliver b 3/0 u2");
    proxy_context_end_turn(&talk.context);
    ck_assert_uint_eq(talk.n_offers, 1);
    talk_finish();
}
END_TEST

START_TEST(a_service_can_come_and_go_before_the_offer_is_heard)
{
    consumer_without_a_service();
    talk_consume("third", "c", 0);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    proxy_world_end_second(&talk, true);
    proxy_context_end_turn(&talk.context);
    ck_assert_uint_eq(talk.n_offers, 2);
    talk_finish();
}
END_TEST

/* ---- Celery's events ---- */

static void succeeded(const char *task)
{
    char json[100];
    snprintf(json, sizeof json, "{\"type\":\"task-succeeded\",\"uuid\":\"%s\",\"runtime\":2}",
             task);
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "celeryev", "task.succeeded",
               0U);
    put_content(&talk_bytes, 1, json);
    talk_feed(SIDE_CLIENT);
}

START_TEST(an_event_teaches_only_the_queue_of_its_task)
{
    two_consumers(NULL, 2, false);
    proxy_world_put(&talk, 1);
    proxy_world_put_second(&talk, 2);
    talk_pump();
    talk_ack(0, 1);
    succeeded("t2");
    ck_assert_double_eq(talk.message[2].event_ms, 2000);
    ck_assert(talk.queue->evented_until == 0 && talk.second->evented_until > talk.context.now);
    proxy_world_end_second(&talk, false);
    succeeded("t3");
    succeeded("t1");
    ck_assert(talk.message[3].event_ms == 0 && talk.message[1].event_ms == 2000);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {an_empty_queue_stalls_no_other,
                                  queues_take_turns_under_a_prefetch_of_the_channel,
                                  one_ack_settles_jobs_of_both_queues,
                                  each_queue_has_its_own_ack_timeout,
                                  one_thread_gets_one_window_and_teaches_true_durations,
                                  a_silent_worker_gets_its_prefetch_of_each_queue,
                                  a_consumer_can_leave_a_common_window,
                                  consumers_of_one_queue_get_no_groups,
                                  without_inference_a_job_behind_another_queue_has_no_duration,
                                  a_consumed_queue_is_offered_once,
                                  a_consumer_that_rabbitmq_has_not_accepted_makes_no_offer,
                                  an_offer_ends_with_its_channel,
                                  a_service_takes_over_consumers_and_leaves_again,
                                  a_service_can_come_and_go_before_the_offer_is_heard,
                                  an_event_teaches_only_the_queue_of_its_task,
                                  NULL};
    return suite_of("proxy_queues", tests);
}
