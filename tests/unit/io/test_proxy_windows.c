/* How many deliveries a worker has at a time: its prefetch, the operator's clamp, and other queues. */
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
    talk_consume("work", "c", 0);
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
    talk_consume("work", "c", 0);
    talk_pump();
    CLIENT_GETS("consume-ok deliver c 1/0 o1 deliver c 2/0 o2 deliver c 3/0 o3");
    talk_ack(1, 0);
    talk_pump();
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

/* RabbitMQ fills the channel's prefetch from another queue again after each ack: the work queue has a
 * prefetch beside that. What waits at the worker behind others' messages does not tell its duration. */
START_TEST(another_queue_takes_no_room_from_the_work_queue)
{
    talk_fresh();
    proxy_world_put(&talk, 3);
    talk_open_channel();
    qos_of_all(1);
    talk_consume("work", "c", 0);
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
    talk_consume("work", "a", 0);
    talk_consume("work", "b", 0);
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

Suite *suite(void)
{
    const TTest *const tests[] = {only_what_is_kept_lifts_the_clamp,
                                  what_is_kept_lifts_the_clamp_of_its_consumer,
                                  another_queue_takes_no_room_from_the_work_queue,
                                  a_turn_is_not_lost_with_its_consumer, NULL};
    return suite_of("proxy_windows", tests);
}
