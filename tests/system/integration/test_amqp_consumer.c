/* The consumer: acks arrive, and what comes fits what was asked for. */
#include "amqp_rig.h"
#include "io/amqp/channel.h"

#include <string.h>

/* Acks that come turn after turn share writes and frames, and the last of them go by themselves. */
START_TEST(acks_of_a_flow_go_together)
{
    enum { COUNT = 10, ACK_BYTES = 21 };
    struct loss cut = {.kind = LOSS_CLOSED};
    struct link_stats before, after;
    struct rig *r = rig_up();
    make_queue(r, "t.acks");
    start_publisher(r, 50);
    start_consumer(r, "t.acks", 100);
    for (uintptr_t i = 0; i < COUNT; i++)
        publish(r, "t.acks", i);
    WAIT_UNTIL(r, r->n_deliveries == COUNT && r->n_confirmed == COUNT);
    link_stats(r->link, &before);
    for (int i = 0; i < COUNT; i++) {
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
        event_base_loop(r->base, EVLOOP_NONBLOCK);
    }
    run_for(r, 100);
    link_stats(r->link, &after);
    ck_assert_uint_ge(after.bytes_out - before.bytes_out, ACK_BYTES);
    ck_assert_uint_lt(after.bytes_out - before.bytes_out, COUNT * ACK_BYTES);
    link_abort(r->link, &cut);
    WAIT_UNTIL(r, r->n_consumer_up == 2);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, COUNT);
    rig_free(r);
}
END_TEST

/* Where deliveries are settled nearly in order, an ack waits for an older one and goes with it; not
 * for long, and not when the link is stopped. */
START_TEST(acks_wait_for_an_older_one)
{
    enum { COUNT = 10, ACK_BYTES = 21 };
    struct loss cut = {.kind = LOSS_CLOSED};
    struct link_stats before, after;
    struct rig *r = rig_up();
    r->in_order = true;
    make_queue(r, "t.older");
    start_publisher(r, 50);
    start_consumer(r, "t.older", 100);
    for (uintptr_t i = 0; i < 3 * COUNT; i++)
        publish(r, "t.older", i);
    WAIT_UNTIL(r, r->n_deliveries == 3 * COUNT && r->n_confirmed == 3 * COUNT);
    run_for(r, 20); /* right after a write any ack waits */
    link_stats(r->link, &before);
    for (int i = 1; i < COUNT; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    event_base_loop(r->base, EVLOOP_NONBLOCK);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[0]), 0);
    run_for(r, 100);
    link_stats(r->link, &after);
    ck_assert_uint_ge(after.bytes_out - before.bytes_out, ACK_BYTES);
    ck_assert_uint_lt(after.bytes_out - before.bytes_out, (COUNT - 1) * ACK_BYTES);

    for (int i = COUNT + 1; i < 2 * COUNT; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    run_for(r, 200);
    link_abort(r->link, &cut);
    WAIT_UNTIL(r, r->n_deliveries == 4 * COUNT + 1);

    for (int i = 3 * COUNT + 1; i < r->n_deliveries; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    link_stop(r->link);
    WAIT_UNTIL(r, r->n_stopped == 1);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_deliveries == 4 * COUNT + 2);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 4 * COUNT + 2);
    r->n_stopped = 0;
    rig_free(r);
}
END_TEST

/* Acks that are still gathered when the link is stopped are sent before it closes. */
START_TEST(stopping_sends_the_gathered_acks)
{
    struct rig *r = rig_up();
    make_queue(r, "t.stop");
    start_publisher(r, 50);
    start_consumer(r, "t.stop", 400);
    for (uintptr_t i = 0; i < 20; i++)
        publish(r, "t.stop", i);
    WAIT_UNTIL(r, r->n_deliveries == 20 && r->n_confirmed == 20);
    for (int i = 0; i < 19; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    link_stop(r->link);
    WAIT_UNTIL(r, r->n_stopped == 1);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_deliveries == 21);
    ck_assert(r->redelivered[20]);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 21);
    r->n_stopped = 0;
    rig_free(r);
}
END_TEST

/* A consuming channel without a prefetch, which RabbitMQ closes in the midst of its deliveries. */
struct flooded {
    struct channel *ch;
    int n_deliveries;
    uint16_t code; /* why it was closed */
};

static void on_flood(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct flooded *f = ctx;
    amqp_basic_ack_t wrong = {.delivery_tag = 1000000};
    (void)tag;
    (void)redelivered;
    message_free(m);
    if (f->n_deliveries++ == 0)
        ck_assert_int_eq(channel_send(f->ch, AMQP_BASIC_ACK_METHOD, &wrong), 0);
}

static void on_flood_closed(void *ctx, const struct loss *why)
{
    struct flooded *f = ctx;
    f->code = why->code;
    channel_free(f->ch);
    f->ch = NULL;
}

/* Deliveries that come behind the close of their channel harm neither the connection nor the next
 * channel. */
START_TEST(late_deliveries_are_let_pass)
{
    enum { MANY = 3000 };
    struct rig *r = rig_up();
    struct flooded f = {0};
    struct channel_options options = {
        .max_message_bytes = 100,
        .on_closed = on_flood_closed,
        .on_delivery = on_flood,
        .ctx = &f,
    };
    amqp_basic_consume_t consume = {
        .queue = lib_bytes(text_of("t.late")),
        .consumer_tag = lib_bytes(text_of("")),
    };
    make_queue(r, "t.late");
    start_publisher(r, MANY);
    for (uintptr_t i = 0; i < MANY; i++)
        publish(r, "t.late", i);
    WAIT_UNTIL(r, r->n_confirmed == MANY);
    ck_assert_int_eq(channel_new(link_conn(r->link), &options, &f.ch), 0);
    ck_assert_int_eq(channel_call(f.ch, AMQP_BASIC_CONSUME_METHOD, &consume, NULL), 0);
    WAIT_UNTIL(r, f.ch == NULL);
    ck_assert_uint_eq(f.code, 406);
    start_consumer(r, "t.late", 10);
    WAIT_UNTIL(r, r->n_deliveries == 10);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 10);
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* A forced close is an ordinary loss: link, consumer and publisher come back, old tags are stale,
 * what was unsettled comes again. */
START_TEST(a_forced_close_is_survived)
{
    struct rig *r = rig_up();
    make_queue(r, "t.forced");
    start_publisher(r, 50);
    start_consumer(r, "t.forced", 10);
    publish(r, "t.forced", 1);
    WAIT_UNTIL(r, r->n_confirmed == 1 && r->n_deliveries == 1);
    live_ctl("close_all_connections bye");
    WAIT_UNTIL(r, r->n_consumer_up == 2 && r->n_publisher_up == 2 && r->n_deliveries == 2);
    ck_assert_int_eq(r->link_why.kind, LOSS_CONNECTION);
    ck_assert_int_eq(r->link_why.code, 320);
    ck_assert(!loss_is_refusal(&r->link_why));
    ck_assert_int_eq(r->n_link_up, 2);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[0]), CONSUMER_STALE);
    ck_assert(r->redelivered[1]);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[1]), 0);
    run_for(r, 200);
    ck_assert_int_eq(r->n_consumer_down, 1);
    rig_free(r);
}
END_TEST

/* A deleted queue cancels the consumer, which says so once and comes back when the queue does. */
START_TEST(a_deleted_queue_is_seen_and_awaited)
{
    struct rig *r = rig_up();
    make_queue(r, "t.deleted");
    start_consumer(r, "t.deleted", 10);
    live_ctl("delete_queue t.deleted");
    WAIT_UNTIL(r, r->n_consumer_down == 1);
    ck_assert_int_eq(r->consumer_why.kind, LOSS_CANCEL);
    run_for(r, 300);
    ck_assert_int_eq(r->n_consumer_down, 1);
    make_queue(r, "t.deleted");
    WAIT_UNTIL(r, r->n_consumer_up == 2);
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* Paused, nothing comes, and what is held can still be settled; resumed, it goes on, without a word in
 * the log. */
START_TEST(a_paused_consumer_keeps_what_it_holds)
{
    struct rig *r = rig_up();
    int n_before = rig_up_lines;
    make_queue(r, "t.paused");
    start_publisher(r, 50);
    start_consumer(r, "t.paused", 2);
    for (uintptr_t i = 0; i < 6; i++)
        publish(r, "t.paused", i);
    WAIT_UNTIL(r, r->n_deliveries == 2);
    consumer_pause(r->consumer);
    WAIT_UNTIL(r, strcmp(consumer_state_name(r->consumer), "paused") == 0);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[0]), 0);
    ck_assert_int_eq(consumer_nack(r->consumer, r->ids[1], true), 0);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 2);
    consumer_resume(r->consumer);
    WAIT_UNTIL(r, r->n_deliveries == 4);
    ck_assert_int_eq(r->n_consumer_down, 0);
    ck_assert_int_eq(rig_up_lines - n_before, 1);
    for (int i = 2; i < 7; i++) {
        WAIT_UNTIL(r, r->n_deliveries > i);
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    }
    rig_free(r);
}
END_TEST

/* Resumed with a full prefetch held, it takes no more. Each ack then makes room for one delivery at most,
 * and the whole prefetch is back once all that it held is settled. */
START_TEST(a_resumed_consumer_has_room)
{
    enum { PREFETCH = 16 };
    struct rig *r = rig_up();
    make_queue(r, "t.room");
    start_publisher(r, 50);
    start_consumer(r, "t.room", PREFETCH);
    for (uintptr_t i = 0; i < 3 * PREFETCH; i++)
        publish(r, "t.room", i);
    WAIT_UNTIL(r, r->n_deliveries == PREFETCH);
    consumer_pause(r->consumer);
    WAIT_UNTIL(r, strcmp(consumer_state_name(r->consumer), "paused") == 0);
    consumer_resume(r->consumer);
    run_for(r, 100);
    ck_assert_int_eq(r->n_deliveries, PREFETCH);
    for (int done = 0; done < PREFETCH; done++) {
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[done]), 0);
        run_for(r, 10);
        ck_assert_int_le(r->n_deliveries, PREFETCH + done + 1);
    }
    WAIT_UNTIL(r, r->n_deliveries == 2 * PREFETCH);
    run_for(r, 100);
    ck_assert_int_eq(r->n_deliveries, 2 * PREFETCH);
    ck_assert_int_eq(r->n_consumer_down, 0);
    rig_free(r);
}
END_TEST

/* A lower prefetch lets what is held end, a higher one adds exactly the difference, and the latest one
 * holds after a loss. */
START_TEST(the_prefetch_changes_at_once)
{
    struct rig *r = rig_up();
    make_queue(r, "t.prefetch");
    start_publisher(r, 50);
    start_consumer(r, "t.prefetch", 8);
    for (uintptr_t i = 0; i < 20; i++)
        publish(r, "t.prefetch", i);
    WAIT_UNTIL(r, r->n_deliveries == 8);
    consumer_set_prefetch(r->consumer, 3);
    for (int i = 0; i < 8; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    WAIT_UNTIL(r, r->n_deliveries == 11);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 11);
    consumer_set_prefetch(r->consumer, 5);
    WAIT_UNTIL(r, r->n_deliveries == 13);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 13);
    struct loss why = {.kind = LOSS_CLOSED};
    link_abort(r->link, &why);
    WAIT_UNTIL(r, r->n_deliveries == 18);
    run_for(r, 200);
    ck_assert_int_eq(r->n_deliveries, 18);
    rig_free(r);
}
END_TEST

TCase *consumer_case(void)
{
    const TTest *const tests[] = {acks_of_a_flow_go_together,
                                  acks_wait_for_an_older_one,
                                  stopping_sends_the_gathered_acks,
                                  late_deliveries_are_let_pass,
                                  a_forced_close_is_survived,
                                  a_deleted_queue_is_seen_and_awaited,
                                  a_paused_consumer_keeps_what_it_holds,
                                  a_resumed_consumer_has_room,
                                  the_prefetch_changes_at_once,
                                  NULL};
    return case_of("consumer", tests);
}
