/* How RabbitMQ judges a worker of the intake, and how long its verdict lasts. */
#include "io/proxy/local.h"
#include "io/proxy/permission.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

#define TRIAL "qos consume 0 intake qos"

static char trial[32]; /* the tag of the latest one */

static void forget_what_was_said(void)
{
    (void)talk_said(SIDE_CLIENT);
    (void)talk_said(SIDE_UPSTREAM);
}

static void rabbit_says(uint32_t method, const char *tag)
{
    put_method(&talk_bytes, 1, method, "sb", tag, 0U);
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
}

static void qos_ok(void)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_QOS_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
}

/* A channel with a prefetch of 2, and a service that is subscribed. */
static void begin(unsigned n_jobs)
{
    talk_fresh();
    talk.intake.own_consumers.least = 1;
    talk.session.hears_cancel = true;
    talk_open_channel();
    talk_qos(2);
    qos_ok();
    proxy_world_put(&talk, n_jobs);
    forget_what_was_said();
}

static void note_trial(void)
{
    snprintf(trial, sizeof trial, "%s", proxy_world_trial(&talk, 1));
}

static void consume(const char *tag, unsigned bits)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", tag, bits);
    talk_feed(SIDE_CLIENT);
    note_trial();
    talk_pump();
}

static void accept_trial(void)
{
    qos_ok();
    rabbit_says(AMQP_BASIC_CONSUME_OK_METHOD, trial);
    qos_ok();
}

static void end_trial(void)
{
    rabbit_says(AMQP_BASIC_CANCEL_OK_METHOD, trial);
}

static void pass_time(mono_t time)
{
    talk.context.now += time;
    talk_pump();
}

static void get(void)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    talk_feed(SIDE_CLIENT);
}

/* ---- consumers ---- */

START_TEST(a_consumer_is_served_after_its_trial)
{
    begin(3);
    consume("c", 0);
    UPSTREAM_GETS(TRIAL);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).local, 0);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).counted, 1);
    accept_trial();
    CLIENT_GETS("");
    UPSTREAM_GETS("cancel");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).local, 1);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).passed, 0);
    end_trial();
    CLIENT_GETS("consume-ok deliver c 1/0 o1 deliver c 2/0 o2");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).counted, 0);
    talk_finish();
}
END_TEST

START_TEST(a_refused_consumer_gets_rabbitmqs_answer_and_no_job)
{
    begin(1);
    consume("c", 0);
    end_trial(); /* as if the client had cancelled that tag beforehand */
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 403U, "", 60U, 20U);
    talk_feed(SIDE_UPSTREAM);
    talk_pump();
    CLIENT_GETS("channel.close");
    talk_finish();
}
END_TEST

/* Once against the consumer's own prefetch, and once against the channel's. */
START_TEST(the_trials_job_counts_against_the_prefetch)
{
    begin(3);
    if (_i == 1) {
        talk_qos(0);
        put_method(&talk_bytes, 1, AMQP_BASIC_QOS_METHOD, "lwb", 0U, 2U, 1U);
        talk_feed(SIDE_CLIENT);
    }
    consume("c", CONSUME_NOWAIT);
    rabbit_says(AMQP_BASIC_CONSUME_OK_METHOD, trial);
    talk_upstream_delivers(trial, 7, "u7");
    end_trial();
    CLIENT_GETS("deliver c 1/0 u7 deliver c 2/0 o1");
    forget_what_was_said();
    talk_ack(1, 0);
    talk_pump();
    UPSTREAM_GETS("ack 7/0");
    CLIENT_GETS("deliver c 3/0 o2");
    talk_finish();
}
END_TEST

START_TEST(the_clients_qos_is_answered_before_its_consume)
{
    begin(0);
    talk_qos(5);
    consume("c", 0);
    qos_ok();
    accept_trial();
    end_trial();
    CLIENT_GETS("method:3932171 consume-ok");
    talk_finish();
}
END_TEST

START_TEST(the_proxy_acks_for_a_consumer_without_acks_but_not_within_a_content)
{
    begin(0);
    consume("c", CONSUME_NO_ACK);
    accept_trial();
    forget_what_was_said();
    put_method(&talk_bytes, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "", "results", 0U);
    talk_feed(SIDE_CLIENT);
    talk_upstream_delivers(trial, 7, "u7");
    put_content(&talk_bytes, 1, "r1");
    talk_feed(SIDE_CLIENT);
    CLIENT_GETS("consume-ok deliver c 1/0 u7");
    UPSTREAM_GETS("publish r1 ack 7/0");
    talk_finish();
}
END_TEST

START_TEST(on_a_quorum_queue_the_trial_ends_with_its_job_or_after_a_quiet_moment)
{
    begin(0);
    talk.intake.is_quorum = talk.intake.times_consumers = true;
    consume("c", 0);
    accept_trial();
    pass_time(49 * MONO_MS);
    UPSTREAM_GETS(TRIAL);
    if (_i == 0)
        talk_upstream_delivers(trial, 7, "u7");
    else
        pass_time(MONO_MS);
    UPSTREAM_GETS("cancel");
    talk_finish();
}
END_TEST

START_TEST(before_4_3_the_trial_stays_until_its_job_is_settled_or_recovered)
{
    begin(0);
    talk.intake.is_quorum = true;
    consume("c", 0);
    accept_trial();
    talk_upstream_delivers(trial, 7, "u7");
    proxy_world_put(&talk, 1);
    pass_time(MONO_S);
    UPSTREAM_GETS(TRIAL);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    if (_i == 0) {
        talk_ack(1, 0);
    } else {
        put_method(&talk_bytes, 1, AMQP_BASIC_RECOVER_METHOD, "b", 1U);
        talk_feed(SIDE_CLIENT);
    }
    UPSTREAM_GETS(_i == 0 ? "cancel ack 7/0" : "cancel method:3932270");
    talk_finish();
}
END_TEST

/* The queue may be auto-delete. Either the service subscribes, or the consumer is passed. */
START_TEST(a_trial_is_never_the_last_consumer_to_leave)
{
    begin(0);
    talk.intake.own_consumers.least = 0;
    consume("c", 0);
    accept_trial();
    talk_upstream_delivers(trial, 7, "u7");
    talk_ack(1, 0);
    pass_time(MONO_S);
    UPSTREAM_GETS(TRIAL);
    talk.intake.own_consumers.least = _i == 0;
    talk.intake.passes = _i == 1;
    pass_time(10 * MONO_MS);
    ck_assert_int_eq(proxy_world_resume(&talk), 0);
    UPSTREAM_GETS(_i == 0 ? "cancel ack 7/0" : "consume 0 intake cancel ack 7/0");
    end_trial();
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).passed, (unsigned)_i);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).counted, (unsigned)_i);
    talk_finish();
}
END_TEST

START_TEST(a_cancel_during_the_trial_is_answered_after_its_job)
{
    begin(1);
    consume("c", 0);
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", "c", 0U);
    talk_feed(SIDE_CLIENT);
    accept_trial();
    talk_upstream_delivers(trial, 7, "u7");
    end_trial();
    UPSTREAM_GETS(TRIAL " cancel");
    CLIENT_GETS("consume-ok deliver c 1/0 u7 method:3932191");
    talk_finish();
}
END_TEST

START_TEST(of_two_exclusive_consumers_on_trial_only_the_first_is_admitted)
{
    begin(0);
    consume("c", CONSUME_EXCLUSIVE);
    consume("d", CONSUME_EXCLUSIVE);
    forget_what_was_said();
    accept_trial();
    UPSTREAM_GETS("cancel");
    accept_trial();
    UPSTREAM_GETS("ack 9223372036854775807/0");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).local, 1);
    talk_finish();
}
END_TEST

/* The service fills its window, or finds an obstacle, or takes too long. */
START_TEST(the_first_worker_waits_for_an_idle_service)
{
    begin(0);
    talk.wakes = true;
    consume("c", 0);
    pass_time(MONO_S);
    UPSTREAM_GETS("");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).local, 1);
    talk.wakes = _i > 0;
    talk.intake.passes = _i == 1;
    pass_time(_i == 2 ? MONO_S : 4 * MONO_MS);
    ck_assert_int_eq(proxy_world_resume(&talk), 0);
    UPSTREAM_GETS(_i == 1 ? "consume 0 intake" : TRIAL);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).local, 0);
    talk_finish();
}
END_TEST

/* ---- basic.get ---- */

START_TEST(a_verdict_ends_after_an_idle_second_or_ten_busy_ones)
{
    begin(1);
    get();
    rabbit_says(AMQP_BASIC_GET_EMPTY_METHOD, "");
    UPSTREAM_GETS("get 0 intake");
    CLIENT_GETS("get-ok 1 o1");
    pass_time(MONO_S);
    get();
    rabbit_says(AMQP_BASIC_GET_EMPTY_METHOD, "");
    UPSTREAM_GETS("get 0 intake");
    for (int i = 1; i <= 20; i++) {
        pass_time(500 * MONO_MS);
        get();
        UPSTREAM_GETS(i < 20 ? "cancel" : "get 0 intake");
    }
    talk_finish();
}
END_TEST

START_TEST(a_slow_poller_gets_a_held_job_after_each_one_from_behind)
{
    begin(2);
    get();
    put_method(&talk_bytes, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)7, 0U, "", "q", 0U);
    put_content(&talk_bytes, 1, "u7");
    talk_feed(SIDE_UPSTREAM);
    pass_time(5 * MONO_S);
    get();
    talk_sync_ok();
    get();
    UPSTREAM_GETS("get 0 intake cancel get 0 intake");
    CLIENT_GETS("get-ok 1 u7 get-ok 2 o1");
    talk_finish();
}
END_TEST

START_TEST(the_first_job_of_a_channel_and_that_of_each_trial_count_as_newcomers)
{
    begin(2);
    for (uint64_t tag = 1; tag <= 2; tag++) {
        talk.intake.passes = tag == 2;
        get();
        put_method(&talk_bytes, 1, AMQP_BASIC_GET_OK_METHOD, "qbssl", tag, 0U, "", "q", 0U);
        put_content(&talk_bytes, 1, "u");
        talk_feed(SIDE_UPSTREAM);
        ck_assert_uint_eq(proxy_queue_workers(talk.queue).n_newcomers, 1);
        ck_assert_uint_eq(proxy_queue_workers(talk.queue).pollers, 1);
    }
    talk.intake.passes = false;
    pass_time(MONO_S);
    consume("c", 0);
    accept_trial();
    talk_upstream_delivers(trial, 3, "u");
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).n_newcomers, 2);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, "");
    talk_feed(SIDE_UPSTREAM);
    ck_assert_uint_eq(proxy_queue_workers(talk.queue).pollers, 0);
    talk_finish();
}
END_TEST

/* ---- new credentials ---- */

static void worker_updates_its_secret(const char *version, bool hears_cancel)
{
    char table[32];
    int n = snprintf(table, sizeof table, "\7versionS%c%c%c\5%s", 0, 0, 0, version);
    char start[40] = {0, 9, 0, 0, 0, (char)n};
    memcpy(start + 6, table, (size_t)n);
    begin(0);
    talk.session.hears_cancel = hears_cancel;
    struct proxy_call call = {.s = &talk.session, .a = {start, 6 + (size_t)n, false}};
    ck_assert_int_eq(permission_on_start(&call), FORWARD);
    consume("c", 0);
    accept_trial();
    end_trial();
    forget_what_was_said();
    put_method(&talk_bytes, 0, UPDATE_SECRET_METHOD, "ls", 0U, "");
    talk_feed(SIDE_CLIENT);
    proxy_world_put(&talk, 1);
    talk_pump();
    pass_time(10 * MONO_MS);
    note_trial();
}

#define UPDATE_SECRET "method:655430"

START_TEST(an_older_rabbitmq_does_not_check_running_consumers)
{
    worker_updates_its_secret("4.2.5", true);
    UPSTREAM_GETS(UPDATE_SECRET);
    CLIENT_GETS("deliver c 1/0 o1");
    talk_finish();
}
END_TEST

START_TEST(a_newer_rabbitmq_judges_the_consumer_by_its_new_secret)
{
    worker_updates_its_secret("4.2.6", true);
    UPSTREAM_GETS(TRIAL " " UPDATE_SECRET " cancel");
    if (_i == 1)
        rabbit_says(AMQP_BASIC_CANCEL_METHOD, trial);
    end_trial();
    CLIENT_GETS(_i == 1 ? "cancel" : "deliver c 1/0 o1");
    talk_finish();
}
END_TEST

START_TEST(a_client_that_hears_no_cancels_is_tried_after_its_new_secret)
{
    worker_updates_its_secret("4.3.0", false);
    UPSTREAM_GETS(UPDATE_SECRET " " TRIAL " cancel");
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_of(
        "proxy_trial",
        (const TTest *const[]){a_consumer_is_served_after_its_trial,
                               a_refused_consumer_gets_rabbitmqs_answer_and_no_job,
                               the_clients_qos_is_answered_before_its_consume,
                               the_proxy_acks_for_a_consumer_without_acks_but_not_within_a_content,
                               a_cancel_during_the_trial_is_answered_after_its_job,
                               of_two_exclusive_consumers_on_trial_only_the_first_is_admitted,
                               a_verdict_ends_after_an_idle_second_or_ten_busy_ones,
                               a_slow_poller_gets_a_held_job_after_each_one_from_behind,
                               the_first_job_of_a_channel_and_that_of_each_trial_count_as_newcomers,
                               an_older_rabbitmq_does_not_check_running_consumers,
                               a_client_that_hears_no_cancels_is_tried_after_its_new_secret, NULL});
    TCase *tc = tcase_create("variants");
    tcase_add_loop_test(tc, the_trials_job_counts_against_the_prefetch, 0, 2);
    tcase_add_loop_test(tc, before_4_3_the_trial_stays_until_its_job_is_settled_or_recovered, 0, 2);
    tcase_add_loop_test(tc, on_a_quorum_queue_the_trial_ends_with_its_job_or_after_a_quiet_moment,
                        0, 2);
    tcase_add_loop_test(tc, a_trial_is_never_the_last_consumer_to_leave, 0, 2);
    tcase_add_loop_test(tc, a_newer_rabbitmq_judges_the_consumer_by_its_new_secret, 0, 2);
    tcase_add_loop_test(tc, the_first_worker_waits_for_an_idle_service, 0, 3);
    suite_add_tcase(s, tc);
    return s;
}
