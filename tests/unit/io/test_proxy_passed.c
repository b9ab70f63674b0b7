/* What the proxy does with the jobs that RabbitMQ itself delivers from a served intake. */
#include "io/proxy/chan.h"
#include "io/proxy/frames.h"
#include "io/proxy/local.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <string.h>

static const struct text no_props = {"\0", 2};
static const struct proxy_options inferring = {.max_channels = 100,
                                               .max_consumers = 100,
                                               .max_connection_bytes = 1 << 20,
                                               .unlimited_window = 250,
                                               .early_ack = MONO_MS,
                                               .infer = true};

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

static void passed_worker(const struct proxy_options *o, unsigned prefetch, unsigned bits)
{
    talk_fresh_with(o);
    talk.intake.passes = true;
    talk_open_channel();
    talk_qos(prefetch);
    talk_consume("intake", "c", bits);
    forget_what_was_said();
}

static void passes(bool now)
{
    talk.intake.passes = now;
    local_review(talk.queue);
    talk_pump();
}

static void become_local(void)
{
    passes(false);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
}

static void wait_ms(unsigned ms)
{
    talk.context.now += ms * MONO_MS;
}

/* The client has got exactly these bytes. They are emptied. */
static void check_client_got(struct buf *wanted)
{
    struct outbox *out = &talk.session.out[SIDE_CLIENT];
    ck_assert_uint_eq(outbox_bytes(out), wanted->n);
    ck_assert_mem_eq(out->bytes.p + out->at, wanted->p, wanted->n);
    out->at = out->bytes.n;
    buf_fini(wanted);
}

/* ---- watching ---- */

START_TEST(a_job_goes_on_byte_for_byte_in_whatever_pieces_it_comes)
{
    struct buf sent = {0};
    passed_worker(NULL, 1, 0);
    put_method(&sent, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 1U, "e", "k");
    put_content_with(&sent, 1, (struct text){"\x04\0\x02t1", 5}, text_of("abcdefg"), 3);
    for (size_t i = 0; i < sent.n; i++) {
        ck_assert_uint_eq(talk.n_watched, 0);
        ck_assert_int_eq(buf_append(&talk_bytes, sent.p + i, 1), 0);
        talk_feed(SIDE_UPSTREAM);
    }
    check_client_got(&sent);
    ck_assert_str_eq(talk.watched[1].words, "e/k/abcdefg");
    ck_assert_int_eq(talk.watched[1].state, AT_WORKER);
    talk_finish();
}
END_TEST

START_TEST(the_service_sees_only_the_beginning_of_a_large_body)
{
    static char body[3 * PROXY_WATCHED_BODY_BYTES];
    passed_worker(NULL, 1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "", "");
    put_content_with(&talk_bytes, 1, no_props, (struct text){body, sizeof body}, 4000);
    size_t n = talk_bytes.n;
    talk_feed(SIDE_UPSTREAM);
    ck_assert_uint_eq(outbox_bytes(&talk.session.out[SIDE_CLIENT]), n);
    ck_assert_uint_eq(talk.watched[1].n_body, PROXY_WATCHED_BODY_BYTES);
    ck_assert_uint_eq(talk.watched[1].body_bytes, sizeof body);
    talk_finish();
}
END_TEST

START_TEST(a_delivery_without_its_content_is_handed_on)
{
    passed_worker(NULL, 2, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "", "");
    talk_upstream_delivers("c", 2, "u2");
    CLIENT_GETS("deliver c 1/0 deliver c 2/0 u2");
    ck_assert_uint_eq(talk.n_watched, 1);
    talk_finish();
}
END_TEST

START_TEST(each_end_is_told_with_its_duration)
{
    static const struct {
        uint32_t method;
        unsigned bits;
        enum proxy_outcome outcome;
    } ends[] = {{AMQP_BASIC_ACK_METHOD, 0, PROXY_ACK},
                {AMQP_BASIC_REJECT_METHOD, 1, PROXY_FAIL},
                {AMQP_BASIC_REJECT_METHOD, 0, PROXY_DISCARD}};
    passed_worker(_i == 0 ? NULL : &inferring, 1, 0);
    for (unsigned i = 1; i <= ARRAY_SIZE(ends); i++) {
        talk_upstream_delivers("c", i, "u");
        wait_ms(10 * i);
        talk_settle(ends[i - 1].method, i, ends[i - 1].bits);
        ck_assert_int_eq(talk.watched[i].state, ends[i - 1].outcome);
        ck_assert_double_eq(talk.watched[i].duration_ms, 10 * i);
    }
    UPSTREAM_GETS("ack 1/0 reject 2/1 reject 3/0");
    talk_upstream_delivers("c", 4, "u");
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    ck_assert_int_eq(talk.watched[4].state, PROXY_PUT_BACK);
    ck_assert_double_lt(talk.watched[4].duration_ms, 0);
    talk_finish();
}
END_TEST

/* One handler works off a full prefetch of jobs that take 10 and 50 ms in turn. */
START_TEST(durations_behind_a_prefetch_are_inferred)
{
    enum { PREFETCH = 20, JOBS = 100 };
    passed_worker(&inferring, PREFETCH, 0);
    for (unsigned i = 1; i <= PREFETCH; i++)
        talk_upstream_delivers("c", i, "u");
    for (unsigned i = 1; i <= JOBS; i++) {
        wait_ms(i % 2 == 1 ? 10 : 50);
        talk_ack(i, 0);
        talk_upstream_delivers("c", PREFETCH + i, "u");
    }
    ck_assert_double_eq(talk.watched[JOBS - 1].duration_ms, 10);
    ck_assert_double_eq(talk.watched[JOBS].duration_ms, 50);
    struct proxy_consumer_row rows[PROXY_CONSUMER_ROWS];
    ck_assert_uint_eq(session_consumers(&talk.session, rows), 1);
    ck_assert_uint_eq(rows[0].concurrency, 1);
    ck_assert_uint_eq(rows[0].window, PREFETCH);
    ck_assert_uint_eq(rows[0].in_flight, PREFETCH);
    talk_finish();
}
END_TEST

/* proxy.max_window does not limit what RabbitMQ delivers. */
START_TEST(without_inference_a_prefetch_hides_durations)
{
    struct proxy_options o = inferring;
    o.infer = false;
    o.max_window = 1;
    passed_worker(&o, 5, 0);
    talk_upstream_delivers("c", 1, "u");
    talk_upstream_delivers("c", 2, "u");
    wait_ms(10);
    talk_ack(2, 0);
    ck_assert_int_eq(talk.watched[2].state, PROXY_ACK);
    ck_assert_double_lt(talk.watched[2].duration_ms, 0);
    talk_finish();
}
END_TEST

START_TEST(a_job_behind_one_of_an_unserved_queue_has_no_duration)
{
    passed_worker(&inferring, 1, 0);
    talk_consume("other", "d", 0);
    talk_upstream_delivers("d", 1, "other");
    talk_upstream_delivers("c", 2, "u");
    wait_ms(10);
    talk_ack(1, 0);
    talk_ack(2, 0);
    ck_assert_uint_eq(talk.n_watched, 1);
    ck_assert_double_lt(talk.watched[1].duration_ms, 0);
    talk_finish();
}
END_TEST

START_TEST(a_job_without_an_ack_ends_at_once)
{
    passed_worker(NULL, 0, CONSUME_NO_ACK);
    talk_upstream_delivers("c", 1, "u");
    ck_assert_int_eq(talk.watched[1].state, PROXY_ACK);
    ck_assert_double_lt(talk.watched[1].duration_ms, 0);
    talk_finish();
}
END_TEST

START_TEST(an_event_tells_the_duration)
{
    passed_worker(NULL, 1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "", "");
    put_content_with(&talk_bytes, 1, (struct text){"\x04\0\x02t1", 5}, text_of("u"), 1);
    talk_feed(SIDE_UPSTREAM);
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "celeryev", "task.multi", 0U);
    put_content(&talk_bytes, 1, "{\"type\":\"task-succeeded\",\"uuid\":\"t1\",\"runtime\":2}");
    talk_feed(SIDE_CLIENT);
    wait_ms(10);
    talk_ack(1, 0);
    ck_assert_double_eq(talk.watched[1].event_ms, 2000);
    ck_assert_double_lt(talk.watched[1].duration_ms, 0);
    talk_finish();
}
END_TEST

START_TEST(a_later_service_hears_nothing_of_an_earlier_ones_job)
{
    passed_worker(NULL, 1, 0);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    talk_consume("second", "d", 0);
    talk_upstream_delivers("d", 1, "u");
    proxy_world_end_second(&talk, true);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    talk_ack(1, 0);
    ck_assert_int_eq(talk.watched[1].state, AT_WORKER);
    talk_finish();
}
END_TEST

/* The jobs that it has from RabbitMQ are in its window, so it does not get its prefetch again behind them. */
START_TEST(a_worker_that_becomes_local_gets_a_narrow_window_at_once)
{
    passed_worker(&inferring, 50, 0);
    for (unsigned i = 1; i <= 10; i++)
        talk_upstream_delivers("c", i, "u");
    become_local();
    forget_what_was_said();
    proxy_world_put(&talk, 40);
    talk_pump();
    CLIENT_GETS("");
    talk_ack(10, 1);
    talk_pump();
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    talk_finish();
}
END_TEST

/* ---- copies ---- */

static void put_copy(struct copy_history history)
{
    struct buf props = {0};
    history.generation = 1;
    history.received_ms = 77;
    put_copy_props(&props, history);
    put_content_with(&talk_bytes, 1, (struct text){props.p, props.n}, text_of("job"), 2);
    buf_fini(&props);
}

static void copy_comes(const char *tag, const char *exchange, unsigned flag,
                       struct copy_history history)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", tag, (uint64_t)9, flag, exchange,
               "orders");
    put_copy(history);
    talk_feed(SIDE_UPSTREAM);
}

/* The copy's headers leave an empty table. */
static void check_restored(struct buf *method)
{
    put_content_with(method, 1, (struct text){"\x20\0\0\0\0\0", 6}, text_of("job"), 2);
    check_client_got(method);
}

START_TEST(a_copy_is_restored)
{
    bool is_fresh = (_i & 1) != 0;
    unsigned flag = (unsigned)_i >> 1;
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    copy_comes("c", COPIES, flag, (struct copy_history){.is_fresh = is_fresh});
    put_method(&wanted, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1,
               (unsigned)(flag || !is_fresh), "shop", "orders");
    check_restored(&wanted);
    ck_assert_str_eq(talk.watched[1].words, "shop/orders/job");
    ck_assert_int_eq(talk.watched[1].received_ms, 77);
    talk_ack(1, 0);
    UPSTREAM_GETS("ack 9/0");
    talk_finish();
}
END_TEST

START_TEST(a_copy_is_restored_before_its_queue_has_a_service)
{
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    proxy_world_hear_offers(&talk);
    talk_consume("unserved", "d", 0);
    forget_what_was_said();
    copy_comes("d", "harbinger.copies.unserved", 0, (struct copy_history){.is_fresh = true});
    put_method(&wanted, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "d", (uint64_t)1, 0U, "shop",
               "orders");
    check_restored(&wanted);
    ck_assert_uint_eq(talk.n_watched, 0);
    talk_finish();
}
END_TEST

START_TEST(a_copy_that_came_another_way_keeps_its_address)
{
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    copy_comes("c", "moved", 0, (struct copy_history){.is_rejected = true});
    put_method(&wanted, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "moved",
               "orders");
    check_restored(&wanted);
    talk_finish();
}
END_TEST

START_TEST(a_producers_imitation_of_a_copy_keeps_its_address_and_has_not_waited)
{
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)9, 0U, "",
               "intake");
    put_copy((struct copy_history){.is_fresh = true});
    talk_feed(SIDE_UPSTREAM);
    put_method(&wanted, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "", "intake");
    check_restored(&wanted);
    ck_assert_int_eq(talk.watched[1].received_ms, 0);
    talk_finish();
}
END_TEST

START_TEST(a_copy_for_an_alias_has_the_clients_tag)
{
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    become_local();
    passes(true);
    copy_comes("amq.harbinger.8000000000000002", COPIES, 0,
               (struct copy_history){.is_fresh = true});
    put_method(&wanted, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "c", (uint64_t)1, 0U, "shop",
               "orders");
    check_restored(&wanted);
    talk_finish();
}
END_TEST

START_TEST(a_get_is_restored_and_timed)
{
    struct buf wanted = {0};
    passed_worker(NULL, 1, 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)9, 0U, COPIES, "orders",
               5U);
    put_copy((struct copy_history){.is_fresh = true});
    talk_feed(SIDE_UPSTREAM);
    put_method(&wanted, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)1, 0U, "shop", "orders",
               5U);
    check_restored(&wanted);
    wait_ms(20);
    talk_ack(1, 0);
    ck_assert_double_eq(talk.watched[1].duration_ms, 20);
    talk_finish();
}
END_TEST

START_TEST(a_rejected_copy_goes_back_and_takes_no_tag)
{
    passed_worker(NULL, 1, 0);
    copy_comes("c", COPIES, 0, (struct copy_history){.is_rejected = true});
    UPSTREAM_GETS("reject 9/0");
    ck_assert_uint_eq(outbox_bytes(&talk.session.out[SIDE_CLIENT]), 0);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).passed_jobs, 0);
    talk_upstream_delivers("c", 10, "u10");
    CLIENT_GETS("deliver c 1/0 u10");
    ck_assert_uint_eq(talk.n_watched, 1);
    talk_finish();
}
END_TEST

START_TEST(in_a_transaction_a_rejected_copy_is_delivered)
{
    passed_worker(NULL, 1, 0);
    put_method(&talk_bytes, 1, AMQP_TX_SELECT_METHOD, "");
    talk_feed(SIDE_CLIENT);
    copy_comes("c", COPIES, 0, (struct copy_history){.is_rejected = true});
    UPSTREAM_GETS("tx");
    CLIENT_GETS("deliver c 1/1 jo b");
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_create("proxy_passed");
    TCase *tc = case_of(
        "passed",
        (const TTest *[]){
            a_job_goes_on_byte_for_byte_in_whatever_pieces_it_comes,
            the_service_sees_only_the_beginning_of_a_large_body,
            a_delivery_without_its_content_is_handed_on, durations_behind_a_prefetch_are_inferred,
            without_inference_a_prefetch_hides_durations,
            a_job_behind_one_of_an_unserved_queue_has_no_duration,
            a_job_without_an_ack_ends_at_once, an_event_tells_the_duration,
            a_later_service_hears_nothing_of_an_earlier_ones_job,
            a_worker_that_becomes_local_gets_a_narrow_window_at_once,
            a_copy_is_restored_before_its_queue_has_a_service,
            a_copy_that_came_another_way_keeps_its_address, a_copy_for_an_alias_has_the_clients_tag,
            a_producers_imitation_of_a_copy_keeps_its_address_and_has_not_waited,
            a_get_is_restored_and_timed, a_rejected_copy_goes_back_and_takes_no_tag,
            in_a_transaction_a_rejected_copy_is_delivered, NULL});
    tcase_add_loop_test(tc, each_end_is_told_with_its_duration, 0, 2);
    tcase_add_loop_test(tc, a_copy_is_restored, 0, 4);
    suite_add_tcase(s, tc);
    return s;
}
