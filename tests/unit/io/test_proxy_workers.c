/* What the proxy tells the daemon about a queue's workers and declarations, and how passed workers stop. */
#include "io/proxy/frames.h"
#include "io/proxy/local.h"
#include "io/proxy/workers.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#define ALIAS "amq.harbinger.8000000000000002"

enum { PASSIVE = 1, NOWAIT = 16, PRIORITY_BYTES = 16 };

static struct proxy_workers workers(void)
{
    return proxy_queue_workers(talk.queue);
}

#define COUNTS(n_local, n_passed, n_counted)             \
    do {                                                 \
        ck_assert_uint_eq(workers().local, n_local);     \
        ck_assert_uint_eq(workers().passed, n_passed);   \
        ck_assert_uint_eq(workers().counted, n_counted); \
    } while (0)

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

static void begin(bool passes)
{
    talk_fresh();
    talk.intake.passes = passes;
    talk_open_channel();
    talk_qos(2);
}

static void passed_worker(void)
{
    begin(true);
    talk_consume("intake", "c", 0);
    forget_what_was_said();
}

static void passes(bool now)
{
    talk.intake.passes = now;
    local_review(talk.queue);
    talk_pump();
    talk.context.now += 100 * MONO_MS;
    talk_pump();
}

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

static void get(const char *queue)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, queue, 0U);
    talk_feed(SIDE_CLIENT);
}

static bool was_touched(void)
{
    talk.n_touched = 0;
    proxy_context_end_turn(&talk.context);
    return talk.n_touched > 0;
}

/* ---- counts ---- */

START_TEST(a_subscription_counts_from_its_request_until_its_end_is_confirmed)
{
    begin(true);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "c",
               (unsigned)CONSUME_EXCLUSIVE);
    talk_feed(SIDE_CLIENT);
    COUNTS(0, 0, 1);
    says(SIDE_UPSTREAM, AMQP_BASIC_CONSUME_OK_METHOD, "c");
    COUNTS(0, 1, 1);
    ck_assert(workers().has_exclusive && !workers().has_room && was_touched());
    talk_upstream_delivers("c", 1, "u1");
    says(SIDE_CLIENT, AMQP_BASIC_CANCEL_METHOD, "c");
    COUNTS(0, 0, 1);
    cancel_ok("c");
    COUNTS(0, 0, 0);
    ck_assert(!workers().has_exclusive);
    ck_assert_uint_eq(workers().passed_jobs, 1);
    talk.intake.is_quorum = true;
    COUNTS(0, 0, 1);
    talk_ack(1, 0);
    COUNTS(0, 0, 0);
    ck_assert_uint_eq(workers().passed_jobs, 0);
    ck_assert_uint_eq(workers().n_passed_deliveries, 1);
    talk_finish();
}
END_TEST

START_TEST(a_closing_channel_counts_until_it_is_closed)
{
    passed_worker();
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    COUNTS(0, 0, 1);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
    COUNTS(0, 0, 0);
    talk_finish();
}
END_TEST

START_TEST(a_quorum_queue_counts_each_earlier_subscription_with_a_job)
{
    passed_worker();
    talk.intake.is_quorum = talk.intake.times_consumers = true;
    talk_upstream_delivers("c", 1, "u1");
    passes(false);
    COUNTS(1, 0, 1);
    cancel_ok("c");
    COUNTS(1, 0, 1);
    passes(true);
    COUNTS(0, 1, 2);
    talk_upstream_delivers(ALIAS, 2, "u2");
    passes(false);
    cancel_ok(ALIAS);
    COUNTS(1, 0, 2);
    talk_ack(2, 0);
    COUNTS(1, 0, 1);
    talk_ack(1, 0);
    COUNTS(1, 0, 0);
    talk_finish();
}
END_TEST

START_TEST(a_quorum_queue_counts_a_get_until_it_is_settled)
{
    begin(true);
    talk.intake.is_quorum = true;
    get("intake");
    get("intake");
    COUNTS(0, 0, 2);
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)1, 0U, "", "", 0U);
    put_content(&talk_bytes, 1, "u1");
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_EMPTY_METHOD, "s", "");
    talk_feed(SIDE_UPSTREAM);
    COUNTS(0, 0, 1);
    talk_ack(1, 0);
    COUNTS(0, 0, 0);
    ck_assert_uint_eq(workers().n_gets, 2);
    talk_finish();
}
END_TEST

/* The table's size is missing, so only RabbitMQ can judge the request. */
START_TEST(a_consumer_that_cannot_be_local_is_passed)
{
    begin(false);
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssb", 0U, "intake", "c", 0U);
    talk_feed(SIDE_CLIENT);
    says(SIDE_UPSTREAM, AMQP_BASIC_CONSUME_OK_METHOD, "c");
    passes(false);
    COUNTS(0, 1, 1);
    talk_finish();
}
END_TEST

START_TEST(a_local_consumer_is_told_at_once_and_has_room_by_its_window)
{
    begin(false);
    proxy_world_permit(&talk, 1);
    (void)was_touched();
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "c", 0U);
    talk_feed(SIDE_CLIENT);
    COUNTS(1, 0, 0);
    ck_assert(was_touched() && !workers().has_room);
    talk_sync_ok();
    ck_assert(was_touched() && workers().has_room);
    proxy_world_put(&talk, 2);
    talk_pump();
    ck_assert(!workers().has_room);
    talk_ack(1, 0);
    ck_assert(workers().has_room);
    talk_finish();
}
END_TEST

/* ---- declarations ---- */

static void declare(const char *queue, unsigned bits)
{
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_METHOD, "wsbp", 0U, queue, bits, 1U);
    talk_feed(SIDE_CLIENT);
}

static void declare_ok(const char *queue)
{
    put_method(&talk_bytes, 1, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", queue, 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
}

START_TEST(a_declaration_is_told_with_its_own_answer)
{
    begin(true);
    forget_what_was_said();
    declare("other", NOWAIT);
    declare("intake", PASSIVE);
    declare("other", 0);
    declare("intake", NOWAIT);
    declare("intake", 0);
    declare_ok("intake");
    declare_ok("other");
    ck_assert_uint_eq(talk.n_declared, 0);
    declare_ok("intake");
    ck_assert_uint_eq(talk.n_declared, 1);
    ck_assert_uint_eq(talk.declared_bytes, PRIORITY_BYTES);
    CLIENT_GETS("declare-ok intake 0 declare-ok other 0");
    declare_ok("intake");
    ck_assert_uint_eq(talk.n_declared, 2);
    CLIENT_GETS("declare-ok intake 0");
    talk_finish();
}
END_TEST

START_TEST(a_refused_declaration_is_not_told)
{
    begin(true);
    declare("intake", 0);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 406U, "", 50U, 10U);
    talk_feed(SIDE_UPSTREAM);
    talk_finish();
    ck_assert_uint_eq(talk.n_declared, 0);
}
END_TEST

START_TEST(a_new_service_hears_of_the_declaration_before_it)
{
    begin(true);
    proxy_world_hear_offers(&talk);
    declare("second", 0);
    declare_ok("second");
    ck_assert(!was_touched() && talk.n_offers == 0);
    talk_consume("second", "c", 0);
    ck_assert_int_eq(proxy_world_serve_second(&talk), 0);
    ck_assert(was_touched());
    ck_assert_uint_eq(talk.n_declared, 1);
    ck_assert_uint_eq(talk.declared_bytes, PRIORITY_BYTES);
    talk_finish();
}
END_TEST

/* ---- a stop ---- */

static void shut(void)
{
    proxy_context_shut(&talk.context);
    talk_pump();
}

START_TEST(a_passed_worker_finishes_its_jobs_and_gets_no_more)
{
    passed_worker();
    talk_upstream_delivers("c", 1, "u1");
    proxy_world_put(&talk, 1);
    shut();
    UPSTREAM_GETS("cancel");
    talk_upstream_delivers("c", 2, "u2");
    cancel_ok("c");
    CLIENT_GETS("deliver c 1/0 u1 deliver c 2/0 u2");
    talk_ack(1, 0);
    ck_assert(workers_is_busy(&talk.session));
    talk_ack(2, 0);
    talk_pump();
    UPSTREAM_GETS("ack 1/0 ack 2/0");
    CLIENT_GETS("");
    ck_assert(!workers_is_busy(&talk.session) && workers_has_passed(&talk.session));
    ck_assert_int_eq(session_refuse(&talk.session, 320, "", 0), 0);
    ck_assert(workers_any_passed_jobs(&talk.context)); /* RabbitMQ may not have read the acks */
    (void)was_touched();
    put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
    ck_assert(workers().passed_jobs == 0 && was_touched());
    talk_finish();
}
END_TEST

START_TEST(an_idle_worker_waits_for_the_cancel_but_not_for_ever)
{
    passed_worker();
    proxy_context_shut(&talk.context);
    ck_assert_uint_eq(workers().passed_jobs, 1);
    talk_pump();
    ck_assert(workers_is_busy(&talk.session));
    talk.context.now += MONO_S;
    ck_assert(!workers_is_busy(&talk.session));
    talk_finish();
}
END_TEST

START_TEST(a_quorum_queue_gets_time_for_the_last_acks)
{
    passed_worker();
    talk.intake.is_quorum = true;
    talk_upstream_delivers("c", 1, "u1");
    shut();
    talk.context.now += 100 * MONO_MS;
    talk_pump();
    cancel_ok("c");
    talk.context.now += 10 * MONO_S;
    talk_ack(1, 0);
    ck_assert(workers_is_busy(&talk.session));
    talk.context.now += 250 * MONO_MS;
    ck_assert(!workers_is_busy(&talk.session));
    talk_finish();
}
END_TEST

START_TEST(a_polling_worker_gets_that_time_too)
{
    begin(true);
    talk.intake.is_quorum = true;
    get("intake");
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)1, 0U, "", "", 0U);
    put_content_with(&talk_bytes, 1, (struct text){"\0", 2}, text_of("job"), 3);
    talk_feed(SIDE_UPSTREAM);
    shut();
    talk_ack(1, 0);
    ck_assert(workers_is_busy(&talk.session));
    talk.context.now += 250 * MONO_MS;
    ck_assert(!workers_is_busy(&talk.session) && workers_has_passed(&talk.session));
    ck_assert_uint_eq(workers().passed_jobs, 1); /* until its connection is closed */
    talk_finish();
}
END_TEST

START_TEST(a_single_active_consumer_is_not_cancelled_with_jobs_in_hand)
{
    passed_worker();
    talk.intake.single_active = true;
    talk_upstream_delivers("c", 1, "u1");
    shut();
    UPSTREAM_GETS("");
    ck_assert(!workers_is_busy(&talk.session) && workers_has_passed(&talk.session));
    talk_finish();
}
END_TEST

START_TEST(a_channel_that_rabbitmq_has_closed_is_neither_counted_nor_awaited)
{
    passed_worker();
    talk_upstream_delivers("c", 1, "u1");
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 406U, "timeout", 0U, 0U);
    talk_feed(SIDE_UPSTREAM);
    COUNTS(0, 0, 0);
    shut();
    ck_assert(!workers_is_busy(&talk.session));
    talk_finish();
}
END_TEST

START_TEST(a_task_that_is_not_due_does_not_delay_a_stop)
{
    passed_worker();
    talk.n_kept = 1;
    talk_upstream_delivers("c", 1, "u1");
    shut();
    cancel_ok("c");
    ck_assert(!workers_is_busy(&talk.session));
    ck_assert_uint_eq(session_begun(&talk.session), 0);
    talk_finish();
}
END_TEST

START_TEST(a_stop_leaves_the_consumers_of_other_queues_alone)
{
    begin(true);
    proxy_world_hear_offers(&talk);
    talk_consume("unserved", "c", 0);
    talk_upstream_delivers("c", 1, "u1");
    forget_what_was_said();
    shut();
    UPSTREAM_GETS("");
    ck_assert(!workers_is_busy(&talk.session) && !workers_has_passed(&talk.session));
    ck_assert(!workers_any_passed_jobs(&talk.context));
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_subscription_counts_from_its_request_until_its_end_is_confirmed,
                                  a_closing_channel_counts_until_it_is_closed,
                                  a_quorum_queue_counts_each_earlier_subscription_with_a_job,
                                  a_quorum_queue_counts_a_get_until_it_is_settled,
                                  a_consumer_that_cannot_be_local_is_passed,
                                  a_local_consumer_is_told_at_once_and_has_room_by_its_window,
                                  a_declaration_is_told_with_its_own_answer,
                                  a_refused_declaration_is_not_told,
                                  a_new_service_hears_of_the_declaration_before_it,
                                  a_passed_worker_finishes_its_jobs_and_gets_no_more,
                                  an_idle_worker_waits_for_the_cancel_but_not_for_ever,
                                  a_quorum_queue_gets_time_for_the_last_acks,
                                  a_polling_worker_gets_that_time_too,
                                  a_single_active_consumer_is_not_cancelled_with_jobs_in_hand,
                                  a_channel_that_rabbitmq_has_closed_is_neither_counted_nor_awaited,
                                  a_task_that_is_not_due_does_not_delay_a_stop,
                                  a_stop_leaves_the_consumers_of_other_queues_alone,
                                  NULL};
    return suite_of("proxy_workers", tests);
}
