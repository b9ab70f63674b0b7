/* The publisher: each publish is settled once, and RabbitMQ gets what was given. */
#include "amqp_rig.h"
#include "io/amqp/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Many publishes through a small window are each confirmed once, and come out of the queue as they
 * went in. */
START_TEST(what_is_confirmed_is_delivered)
{
    struct rig *r = rig_up();
    make_queue(r, "t.flow");
    start_publisher(r, 50);
    int sent = 0;
    while (sent < 1000) {
        int p = try_publish(r, "t.flow", (struct text){plain_props, 3}, (uintptr_t)sent);
        if (p == 0)
            sent++;
        else
            tick(r);
        ck_assert(p == 0 || p == PUBLISHER_FULL);
    }
    WAIT_UNTIL(r, r->n_confirmed == 1000);
    ck_assert_uint_eq(publisher_pending(r->publisher), 0);

    start_consumer(r, "t.flow", 100);
    for (int done = 0; done < 1000;) {
        WAIT_UNTIL(r, r->n_deliveries > done);
        for (; done < r->n_deliveries; done++)
            ck_assert_int_eq(consumer_ack(r->consumer, r->ids[done]), 0);
    }
    ck_assert(text_equal(message_body(r->messages[999]), text_of("hello")));
    struct props props = message_props(r->messages[999]);
    ck_assert_int_eq(props_number(&props, PROP_DELIVERY_MODE), 2);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[5]), CONSUMER_STALE);
    run_for(r, 100);
    struct topology_object o = {.kind = TOPOLOGY_QUEUE, .name = "t.flow"};
    run_topology(r, TOPOLOGY_CHECK, &o, 1);
    ck_assert_int_eq(r->n_consumer_down, 0);
    rig_free(r);
}
END_TEST

/* No queue: the return is told in place of the confirm, for the right one of several. */
START_TEST(returns_name_the_right_publish)
{
    struct rig *r = rig_up();
    make_queue(r, "t.there");
    start_publisher(r, 50);
    for (uintptr_t i = 0; i < 20; i++)
        publish(r, i % 5 == 3 ? "t.not-there" : "t.there", i);
    WAIT_UNTIL(r, r->n_settled == 20);
    ck_assert_int_eq(r->n_returned, 4);
    ck_assert_int_eq(r->n_confirmed, 16);
    ck_assert_int_eq(r->return_code, 312);
    for (int i = 0; i < 20; i++)
        for (int j = 0; j < i; j++)
            ck_assert_uint_ne(r->settled[i], r->settled[j]);
    run_for(r, 100);
    ck_assert_int_eq(r->n_settled, 20);
    rig_free(r);
}
END_TEST

/* With a token in x-harbinger-id equal bodies are told apart. */
START_TEST(returns_are_matched_by_token)
{
    struct rig *r = rig_up();
    start_publisher(r, 50);
    struct props none = {0};
    for (uintptr_t i = 0; i < 10; i++) {
        struct buf props = {0};
        char id[8];
        snprintf(id, sizeof id, "id-%d", (int)i);
        struct header h = header_text("x-harbinger-id", text_of(id));
        struct props_edit edit = {.priority = 1, .add = &h, .n_add = 1};
        ck_assert_int_eq(props_edit(&none, &edit, &props), 0);
        struct publish p = {.exchange = text_of(""),
                            .routing_key = text_of("t.not-there"),
                            .props = {props.p, props.n},
                            .body = text_of("same"),
                            .token = text_of(id),
                            .cookie = (void *)i};
        ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
        buf_fini(&props);
    }
    WAIT_UNTIL(r, r->n_settled == 10);
    ck_assert_int_eq(r->n_returned, 10);
    for (uintptr_t i = 0; i < 10; i++)
        ck_assert_uint_eq(r->settled[i], i);
    rig_free(r);
}
END_TEST

/* A foreign x-harbinger-id that repeats one of ours does not take the return for it. */
START_TEST(a_foreign_token_takes_no_other_return)
{
    struct rig *r = rig_up();
    make_queue(r, "t.token");
    start_publisher(r, 50);
    struct props none = {0};
    struct buf props = {0};
    struct header h = header_text("x-harbinger-id", text_of("id"));
    struct props_edit edit = {.priority = 1, .add = &h, .n_add = 1};
    ck_assert_int_eq(props_edit(&none, &edit, &props), 0);
    struct publish p = {.exchange = text_of(""),
                        .routing_key = text_of("t.token"),
                        .props = {props.p, props.n},
                        .body = text_of("ours"),
                        .token = text_of("id"),
                        .cookie = (void *)1};
    ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
    p.routing_key = text_of("t.not-there");
    p.token = (struct text){0};
    p.cookie = (void *)2;
    ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
    WAIT_UNTIL(r, r->n_settled == 2);
    ck_assert_int_eq(r->n_returned, 1);
    ck_assert_uint_eq(r->returned, 2);
    buf_fini(&props);
    rig_free(r);
}
END_TEST

/* A full queue with reject-publish nacks what does not fit. */
START_TEST(a_full_queue_nacks)
{
    struct rig *r = rig_up();
    const struct topology_arg args[] = {{.name = "x-max-length", .number = 5},
                                        {.name = "x-overflow", .text = "reject-publish"}};
    struct topology_object o = {
        .kind = TOPOLOGY_QUEUE, .name = "t.small", .args = args, .n_args = 2};
    run_topology(r, TOPOLOGY_DECLARE, &o, 1);
    start_publisher(r, 50);
    for (uintptr_t i = 0; i < 10; i++) {
        publish(r, "t.small", i);
        WAIT_UNTIL(r, r->n_settled == (int)i + 1);
    }
    ck_assert_int_ge(r->n_nacked, 4);
    ck_assert_int_eq(r->n_nacked + r->n_confirmed, 10);
    rig_free(r);
}
END_TEST

/* A missing exchange costs the channel: everything under way is lost in order, and the publisher
 * comes back. */
START_TEST(a_missing_exchange_costs_the_channel_only)
{
    struct rig *r = rig_up();
    start_publisher(r, 50);
    for (uintptr_t i = 0; i < 3; i++) {
        struct publish p = {.exchange = text_of("t.no-exchange"),
                            .routing_key = text_of("k"),
                            .props = {plain_props, 3},
                            .body = text_of("x"),
                            .cookie = (void *)i};
        ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
    }
    WAIT_UNTIL(r, r->n_publisher_down == 1);
    ck_assert_int_eq(r->publisher_why.kind, LOSS_CHANNEL);
    ck_assert_int_eq(r->publisher_why.code, 404);
    ck_assert_int_eq(r->n_lost, 3);
    for (uintptr_t i = 0; i < 3; i++)
        ck_assert_uint_eq(r->settled[i], i);
    WAIT_UNTIL(r, r->n_publisher_up == 2);
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* A connection has only so many channels; that is no lack of memory. */
START_TEST(used_up_channel_numbers_are_told)
{
    struct rig *r = rig_new();
    char words[320];
    snprintf(words, sizeof words, "%s?channel_max=1", broker());
    ck_assert_int_eq(new_link(r, words), 0);
    link_start(r->link);
    start_publisher(r, 1);
    struct publisher *first = r->publisher;
    new_publisher(r, 1, 30 * MONO_S);
    WAIT_UNTIL(r, r->n_publisher_down > 0);
    loss_format(&r->publisher_why, words, sizeof words);
    ck_assert_str_eq(words, "no channel number left: channel_max is 1");
    publisher_free(first);
    WAIT_UNTIL(r, r->n_publisher_up == 2);
    rig_free(r);
}
END_TEST

/* Our channel.close and the broker's cross: both are answered, and the connection lives on. */
START_TEST(crossing_closes_cost_the_channel_only)
{
    struct rig *r = rig_up();
    start_publisher(r, 50);
    for (int i = 0; i < 2; i++) {
        struct publish p = {.exchange = text_of("t.no-exchange"),
                            .routing_key = text_of("k"),
                            .props = {plain_props, 3},
                            .body = text_of("x")};
        ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
        publisher_free(r->publisher);
        r->n_publisher_up = 0;
        start_publisher(r, 50);
    }
    run_for(r, 200);
    ck_assert_int_eq(r->n_link_down, 0);
    rig_free(r);
}
END_TEST

/* During an alarm the publishing link hears of it, loses nothing, and goes on after. (The loop stands
 * still for rabbitmqctl, perhaps for longer than RabbitMQ waits for these heartbeats: so the alarm comes
 * before the link, and ends while RabbitMQ blocks it and awaits none.) */
START_TEST(an_alarm_blocks_and_unblocks)
{
    live_ctl("set_vm_memory_high_watermark 0.00001");
    struct rig *r = rig_beating(3);
    make_queue(r, "t.alarm");
    new_publisher(r, 50, 5 * MONO_S);
    WAIT_UNTIL(r, r->n_publisher_up == 1);
    publish(r, "t.alarm", 1);
    WAIT_UNTIL(r, link_is_blocked(r->link));
    run_for(r, 8000); /* heartbeats and the confirm timeout pass */
    ck_assert_int_eq(r->n_link_down, 0);
    ck_assert_int_eq(r->n_confirmed, 0);
    live_ctl("set_vm_memory_high_watermark 0.4");
    WAIT_UNTIL(r, !link_is_blocked(r->link) && r->n_confirmed == 1);
    rig_free(r);
}
END_TEST

#define QUEUE_PROCESS(what)                                                                     \
    "eval '{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<\"/\">>, queue, <<\"t.slow\">>)), " \
    "sys:" what "(amqqueue:get_pid(Q)).'"

/* A queue that does not confirm keeps its messages' places and nobody else's, also where one goes at a time;
 * and what RabbitMQ refuses then is known. */
START_TEST(a_queue_that_does_not_confirm_holds_up_no_other)
{
    struct rig *r = rig_up();
    make_queue(r, "t.slow");
    make_queue(r, "t.there");
    live_ctl(QUEUE_PROCESS("suspend"));
    r->one_by_one = true;
    start_publisher(r, 10);
    publish(r, "t.slow", 1);
    ck_assert(!publisher_has_room(r->publisher, 1));
    WAIT_UNTIL(r, publisher_has_room(r->publisher, 1));
    publish(r, "t.there", 2);
    WAIT_UNTIL(r, r->n_confirmed == 1 && publisher_has_room(r->publisher, 1));
    publish(r, "t.slow", 3);
    WAIT_UNTIL(r, publisher_has_room(r->publisher, 1));
    ck_assert_uint_eq(publisher_pending(r->publisher), 2);
    struct publish refused = {.exchange = text_of("t.no-exchange"),
                              .routing_key = text_of("k"),
                              .props = {plain_props, 3},
                              .body = text_of("x"),
                              .cookie = (void *)(uintptr_t)4};
    ck_assert_int_eq(publisher_publish(r->publisher, &refused), 0);
    WAIT_UNTIL(r, r->n_lost == 3);
    ck_assert_int_eq(r->lost_as[1], LOSS_BESIDE);
    ck_assert_int_eq(r->lost_as[3], LOSS_BESIDE);
    ck_assert_int_eq(r->lost_as[4], LOSS_CHANNEL);
    ck_assert_int_eq(r->n_link_down, 0);
    live_ctl(QUEUE_PROCESS("resume"));
    rig_free(r);
}
END_TEST

/* Headers nested thousands deep, and headers that fill the frame, pass through byte for byte. */
START_TEST(extreme_headers_pass)
{
    struct rig *r = rig_up();
    make_queue(r, "t.extreme");
    start_publisher(r, 50);
    start_consumer(r, "t.extreme", 10);
    enum { DEPTH = 5000 };
    struct buf deep = {0}, full = {0};
    char head[6] = {0x20, 0};
    wire_put32(head + 2, DEPTH * 7);
    ck_assert_int_eq(buf_append(&deep, head, 6), 0);
    for (int i = 0; i < DEPTH; i++) {
        char level[7] = {1, 'k', 'F'};
        wire_put32(level + 3, (uint32_t)(DEPTH - 1 - i) * 7);
        ck_assert_int_eq(buf_append(&deep, level, 7), 0);
    }
    uint32_t most = 131072 - 12, value = most - 6 - 2 - 1 - 4;
    static char filling[131072];
    memset(filling, 'f', sizeof filling);
    struct header h = {text_of("f"), 'S', {filling, value}};
    struct props none = {0};
    struct props_edit edit = {.priority = -1, .add = &h, .n_add = 1};
    ck_assert_int_eq(props_edit(&none, &edit, &full), 0);
    ck_assert_uint_eq(full.n, most);
    ck_assert_int_eq(try_publish(r, "t.extreme", (struct text){deep.p, deep.n}, 1), 0);
    ck_assert_int_eq(try_publish(r, "t.extreme", (struct text){full.p, full.n}, 2), 0);
    WAIT_UNTIL(r, r->n_deliveries == 2);
    struct props got[] = {message_props(r->messages[0]), message_props(r->messages[1])};
    ck_assert(text_equal(props_raw(&got[0]), (struct text){deep.p, deep.n}));
    ck_assert(text_equal(props_raw(&got[1]), (struct text){full.p, full.n}));
    ck_assert(!got[0].opaque);
    h.value.n++;
    buf_reset(&full);
    ck_assert_int_eq(props_edit(&none, &edit, &full), 0);
    ck_assert_int_eq(try_publish(r, "t.extreme", (struct text){full.p, full.n}, 3),
                     PUBLISHER_TOO_BIG);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(consumer_ack(r->consumer, r->ids[i]), 0);
    buf_fini(&deep);
    buf_fini(&full);
    rig_free(r);
}
END_TEST

/* A body of many frames comes back whole. */
START_TEST(a_large_body_passes)
{
    enum { BODY = 3000000 };
    struct rig *r = rig_up();
    make_queue(r, "t.large");
    start_publisher(r, 50);
    start_consumer(r, "t.large", 10);
    char *body = malloc(BODY);
    ck_assert_ptr_nonnull(body);
    for (int i = 0; i < BODY; i++)
        body[i] = (char)(i * 7 + i / 251);
    struct publish p = {.exchange = text_of(""),
                        .routing_key = text_of("t.large"),
                        .props = {plain_props, 3},
                        .body = {body, BODY},
                        .cookie = NULL};
    ck_assert_int_eq(publisher_publish(r->publisher, &p), 0);
    WAIT_UNTIL(r, r->n_deliveries == 1 && r->n_confirmed == 1);
    ck_assert_uint_eq(message_body(r->messages[0]).n, BODY);
    ck_assert_mem_eq(message_body(r->messages[0]).p, body, BODY);
    ck_assert_int_eq(consumer_ack(r->consumer, r->ids[0]), 0);
    free(body);
    rig_free(r);
}
END_TEST

/* Owners may free anything from inside the callback that tells them of a loss. */
START_TEST(freeing_in_a_callback_is_safe)
{
    /* An open connection hears of an alarm only some time later, and could pass the publishes. */
    live_ctl("set_vm_memory_high_watermark 0.00001");
    struct rig *r = rig_up();
    make_queue(r, "t.free");
    start_publisher(r, 50);
    start_consumer(r, "t.free", 10);
    for (uintptr_t i = 0; i < 5; i++)
        publish(r, "t.free", i);
    WAIT_UNTIL(r, link_is_blocked(r->link));
    r->free_in_callback = true;
    struct loss why = {.kind = LOSS_CLOSED};
    link_abort(r->link, &why);
    WAIT_UNTIL(r, r->publisher == NULL && r->link == NULL);
    ck_assert_int_eq(r->n_lost, 1);
    run_for(r, 100);
    live_ctl("set_vm_memory_high_watermark 0.4");
    rig_free(r);
}
END_TEST

TCase *publisher_case(void)
{
    const TTest *const tests[] = {what_is_confirmed_is_delivered,
                                  returns_name_the_right_publish,
                                  returns_are_matched_by_token,
                                  a_foreign_token_takes_no_other_return,
                                  a_full_queue_nacks,
                                  a_missing_exchange_costs_the_channel_only,
                                  used_up_channel_numbers_are_told,
                                  crossing_closes_cost_the_channel_only,
                                  an_alarm_blocks_and_unblocks,
                                  a_queue_that_does_not_confirm_holds_up_no_other,
                                  extreme_headers_pass,
                                  a_large_body_passes,
                                  freeing_in_a_callback_is_safe,
                                  NULL};
    return case_of("publisher", tests);
}
