/* How many deliveries a worker has at a time: its prefetch, the operator's clamp, and other queues. */
#include "io/proxy/pacing.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

/* For all consumers of the channel together, as Celery asks. */
static void qos_of_all(unsigned count)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_QOS_METHOD, "lwb", 0U, count, 1U);
    talk_feed(SIDE_CLIENT);
}

/* Celery raises its prefetch for tasks that it keeps until they are due, and for other reasons, too. */
START_TEST(only_what_is_kept_lifts_the_clamp)
{
    const struct proxy_options o = {
        .max_channels = 5, .max_consumers = 3, .max_connection_bytes = 4096, .max_window = 2};
    talk_fresh_with(&o);
    talk.n_kept = 3;
    proxy_world_put(&talk, 9);
    talk_open_channel();
    qos_of_all(4);
    talk_consume_locally("intake", "c");
    talk_pump();
    CLIENT_GETS("consume-ok deliver c 1/0 o1 deliver c 2/0 o2 deliver c 3/0 o3 deliver c 4/0 o4");
    qos_of_all(50);
    talk_pump();
    CLIENT_GETS("deliver c 5/0 o5");
    talk_ack(1, 0);
    talk_pump();
    CLIENT_GETS("");
    talk_ack(4, 0);
    talk_pump();
    CLIENT_GETS("deliver c 6/0 o6");
    talk_finish();
}
END_TEST

/* The same where each consumer has a prefetch of its own, which holds from its beginning. */
START_TEST(what_is_kept_lifts_the_clamp_of_its_consumer)
{
    const struct proxy_options o = {
        .max_channels = 5, .max_consumers = 3, .max_connection_bytes = 4096, .max_window = 2};
    talk_fresh_with(&o);
    talk.n_kept = 1;
    proxy_world_put(&talk, 9);
    talk_open_channel();
    talk_qos(1);
    talk_qos(50);
    talk_consume_locally("intake", "c");
    talk_pump();
    CLIENT_GETS("consume-ok deliver c 1/0 o1 deliver c 2/0 o2 deliver c 3/0 o3");
    talk_ack(1, 0);
    talk_pump();
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

/* RabbitMQ fills the channel's prefetch from another queue again after each ack: the intake has a
 * prefetch beside that. What waits at the worker behind others' messages does not tell its duration. */
START_TEST(another_queue_takes_no_room_from_the_intake)
{
    talk_fresh();
    proxy_world_put(&talk, 3);
    talk_open_channel();
    qos_of_all(1);
    talk_consume_locally("intake", "c");
    talk_consume("other", "d", 0);
    talk_upstream_delivers("d", 1, "u1");
    talk_pump();
    CLIENT_GETS("consume-ok consume-ok deliver d 1/0 u1 deliver c 2/0 o1");
    talk.context.now += MONO_S;
    talk_ack(2, 0);
    talk_pump();
    CLIENT_GETS("deliver c 3/0 o2");
    talk_ack(1, 0);
    talk_ack(3, 0);
    talk_pump();
    CLIENT_GETS("deliver c 4/0 o3");
    talk.context.now += MONO_S;
    talk_ack(4, 0);
    ck_assert(talk.message[1].duration_ms < 0);
    ck_assert(talk.message[3].duration_ms == 1000);
    talk_finish();
}
END_TEST

/* Of those who wait for the channel's room, only as many stand in line as there is room for. Whoever leaves
 * the line leaves his turn to another. */
START_TEST(a_turn_is_not_lost_with_its_consumer)
{
    talk_fresh();
    proxy_world_put(&talk, 1);
    talk_open_channel();
    qos_of_all(1);
    talk_consume_locally("intake", "a");
    talk_consume_locally("intake", "b");
    talk_pump();
    CLIENT_GETS("consume-ok consume-ok deliver a 1/0 o1");
    talk_ack(1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "b", 0U);
    talk_feed(SIDE_CLIENT);
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver a 2/0 o2");
    talk_finish();
}
END_TEST

/* ---- inferred windows ---- */

static void start_inferring(mono_t estimate)
{
    talk_fresh_with(&(struct proxy_options){.max_channels = 5,
                                            .max_consumers = 5,
                                            .max_connection_bytes = 1 << 20,
                                            .unlimited_window = 250,
                                            .early_ack = MONO_MS,
                                            .infer = true});
    talk.estimate = estimate;
    talk_open_channel();
}

static void add_consumer(const char *tag, unsigned prefetch)
{
    talk_qos(prefetch);
    talk_consume_locally("intake", tag);
}

static void pass_time(mono_t time)
{
    talk_pump();
    for (mono_t end = talk.context.now + time; talk.context.now < end;) {
        talk.context.now += WINDOW_TICK;
        pacing_tick(&talk.context);
        talk_pump();
    }
    (void)talk_said(SIDE_CLIENT);
}

/* Both windows have widened, and "a" has waited longer in the line. */
START_TEST(a_job_goes_to_the_consumer_with_a_free_slot)
{
    start_inferring(0);
    add_consumer("a", 10);
    add_consumer("b", 10);
    proxy_world_put(&talk, 2);
    pass_time(MONO_S);
    talk_ack(2, 0);
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver b 3/0 o3");
    talk_finish();
}
END_TEST

START_TEST(a_new_consumer_at_a_long_job_takes_only_its_share_of_the_backlog)
{
    start_inferring(10 * MONO_S);
    add_consumer("a", 1);
    add_consumer("b", 250);
    proxy_world_put(&talk, 40);
    pass_time(5 * MONO_S);
    ck_assert_uint_eq(talk.context.stats.in_flight, 1 + 20);
    talk_finish();
}
END_TEST

START_TEST(a_new_consumer_is_expected_to_be_like_the_others_of_its_queue)
{
    start_inferring(10 * MONO_S);
    add_consumer("a", 250);
    for (uint64_t tag = 1; tag <= 2; tag++) {
        proxy_world_put(&talk, 1);
        pass_time(10 * MONO_S);
        talk_ack(tag, 0);
    }
    proxy_world_put(&talk, 200);
    for (uint64_t tag = 3; tag <= 20; tag++) {
        pass_time(10 * MONO_S);
        talk_ack(tag, 0);
    }
    pass_time(MONO_S);
    uint64_t before = talk.context.stats.in_flight;
    add_consumer("b", 250);
    pass_time(5 * MONO_S);
    ck_assert_uint_eq(talk.context.stats.in_flight, before + 1);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {only_what_is_kept_lifts_the_clamp,
                                  what_is_kept_lifts_the_clamp_of_its_consumer,
                                  another_queue_takes_no_room_from_the_intake,
                                  a_turn_is_not_lost_with_its_consumer,
                                  a_job_goes_to_the_consumer_with_a_free_slot,
                                  a_new_consumer_at_a_long_job_takes_only_its_share_of_the_backlog,
                                  a_new_consumer_is_expected_to_be_like_the_others_of_its_queue,
                                  NULL};
    return suite_of("proxy_windows", tests);
}
