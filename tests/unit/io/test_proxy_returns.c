/* What comes again: after a failure, or because its worker had not begun it when it stopped or was lost. */
#include "base/err.h"
#include "lib/proxy_talk.h"
#include "lib/testmain.h"

static void requeue(uint64_t tag)
{
    talk_settle(AMQP_BASIC_REJECT_METHOD, tag, 1);
}

static void cancel(const char *consumer)
{
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_METHOD, "sb", consumer, 0U);
    talk_feed(SIDE_CLIENT);
}

static mono_t after(mono_t wait)
{
    talk.context.now += wait;
    mono_t next = proxy_context_end_returns(&talk.context);
    talk_pump();
    return next;
}

/* A worker with three deliveries. */
static void worker_with_three(void)
{
    talk_fresh();
    talk_worker(3);
    proxy_world_put(&talk, 5);
    talk_pump();
    CLIENT_GETS("deliver c 1/0 o1 deliver c 2/0 o2 deliver c 3/0 o3");
}

/* What a worker requeues and then cancels was not begun; nothing else comes to it meanwhile, and all
 * are where they were. */
START_TEST(requeues_before_a_cancel_are_no_failures)
{
    worker_with_three();
    for (uint64_t tag = 1; tag <= 3; tag++)
        requeue(tag);
    talk_pump();
    CLIENT_GETS("");
    after(30 * MONO_MS);
    cancel("c");
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_int_eq(after(30 * MONO_MS), MONO_NEVER);
    for (unsigned i = 1; i <= 3; i++) {
        ck_assert_int_eq(talk.message[i].state, AT_REST);
        ck_assert_uint_eq(talk.message[i].n_failed, 0);
        ck_assert_uint_eq(talk.message[i].n_put_back, 1);
        ck_assert_uint_eq(talk.message[i].settled, 4 - i);
    }
    CLIENT_GETS("");
    talk_finish();
}
END_TEST

/* So was what was on its way to it when it cancelled; what it fails at later is a failure. */
START_TEST(requeues_after_a_cancel_are_no_failures_for_a_while)
{
    worker_with_three();
    cancel("c");
    put_method(&talk_bytes, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    talk_feed(SIDE_UPSTREAM);
    after(MONO_S / 2);
    requeue(2);
    after(60 * MONO_MS);
    ck_assert_uint_eq(talk.message[2].n_put_back, 1);
    after(MONO_S);
    requeue(1);
    after(60 * MONO_MS);
    ck_assert_uint_eq(talk.message[1].n_put_back, 0);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();
}
END_TEST

/* A worker that goes on has failed; each requeue waits for 50 ms at least, and for twice that at most. */
START_TEST(requeues_of_a_worker_that_goes_on_are_failures)
{
    worker_with_three();
    requeue(2);
    after(40 * MONO_MS);
    requeue(1);
    CLIENT_GETS("");
    after(10 * MONO_MS);
    CLIENT_GETS("deliver c 4/1 o2");
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    ck_assert_int_eq(after(50 * MONO_MS), MONO_NEVER);
    CLIENT_GETS("deliver c 5/1 o1");
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();
}
END_TEST

/* How long a failed attempt had its worker to itself is told, without the moment in which it was judged.
 * Of a connection that broke nobody knows. */
START_TEST(failures_are_timed)
{
    talk_fresh();
    talk_worker(1);
    proxy_world_put(&talk, 1);
    talk_pump();
    talk.context.now += 30 * MONO_S;
    requeue(1);
    after(60 * MONO_MS);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    ck_assert(talk.message[1].duration_ms == 30000);
    talk.context.now += 2 * MONO_S;
    talk_settle(AMQP_BASIC_REJECT_METHOD, 2, 0);
    ck_assert_int_eq(talk.message[1].state, PROXY_DISCARD);
    ck_assert(talk.message[1].duration_ms == 2000);
    proxy_world_put(&talk, 1);
    talk_pump();
    talk.context.now += MONO_S;
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[2].n_failed, 1);
    ck_assert(talk.message[2].duration_ms < 0);
    talk_finish();
}
END_TEST

/* Whether its channel is closed in order or its connection breaks is known before that. */
START_TEST(requeues_before_the_end_are_judged_by_it)
{
    worker_with_three();
    requeue(1);
    requeue(2);
    put_method(&talk_bytes, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
    talk_feed(SIDE_CLIENT);
    ck_assert_uint_eq(talk.message[1].n_put_back + talk.message[2].n_put_back, 2);
    ck_assert_uint_gt(talk.message[1].settled, talk.message[2].settled);
    talk_finish();

    worker_with_three();
    requeue(1);
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();

    worker_with_three();
    requeue(1);
    put_method(&talk_bytes, 1, AMQP_BASIC_RECOVER_METHOD, "b", 1U);
    talk_feed(SIDE_CLIENT);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    ck_assert_uint_eq(talk.message[2].n_put_back, 1);
    talk_finish();
}
END_TEST

/* To the client they are settled. */
START_TEST(what_was_returned_cannot_be_settled_again)
{
    worker_with_three();
    requeue(1);
    requeue(3);
    talk_ack(1, 0);
    talk_ack(3, 1);
    UPSTREAM_GETS("ack 9223372036854775807/0 ack 9223372036854775807/1");
    talk_ack(2, 1);
    UPSTREAM_GETS("");
    ck_assert_int_eq(talk.message[2].state, PROXY_ACK);
    ck_assert_int_eq(talk.message[1].state, AT_WORKER);
    after(60 * MONO_MS);
    ck_assert_uint_eq(talk.message[1].n_failed + talk.message[3].n_failed, 2);
    talk_finish();
}
END_TEST

/* RabbitMQ stops, or an operator closes connections: the worker has not failed. What it has done wrong
 * itself is another thing. */
START_TEST(a_forced_close_is_no_failure)
{
    static const unsigned codes[] = {320, 501};
    for (int i = 0; i < 2; i++) {
        worker_with_three();
        put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_METHOD, "wsww", codes[i], "", 0U, 0U);
        talk_feed(SIDE_UPSTREAM);
        talk_ack(1, 0);
        put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
        talk_feed(SIDE_CLIENT);
        ck_assert_int_eq(talk.message[1].state, PROXY_ACK);
        for (unsigned k = 2; k <= 3; k++) {
            ck_assert_int_eq(talk.message[k].state, AT_REST);
            ck_assert_uint_eq(talk.message[k].n_failed, codes[i] != 320 && k == 2);
            ck_assert_uint_eq(talk.message[k].n_abandoned, codes[i] != 320 && k == 3);
        }
        talk_finish();
    }
}
END_TEST

/* Only a client that sends nonsense has failed: not one whose RabbitMQ does, nor one for whom we have no memory. */
START_TEST(a_broken_session_is_a_failure_of_who_broke_it)
{
    static const struct {
        enum side from;
        int error;
        const char *said;
        unsigned n_failed;
    } ends[] = {{SIDE_CLIENT, ERR_PROTOCOL, "close 501", 1},
                {SIDE_UPSTREAM, ERR_PROTOCOL, "close 541", 0},
                {SIDE_CLIENT, ERR_NOMEM, "close 541", 0}};
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        worker_with_three();
        session_break(&talk.session, ends[i].from, ends[i].error);
        CLIENT_GETS(ends[i].said);
        ck_assert_uint_eq(talk.message[1].n_failed, ends[i].n_failed);
        ck_assert_int_eq(talk.message[1].state, AT_REST);
        talk_finish();
    }
}
END_TEST

/* What a worker had done, and only waited for its publishes to arrive, has not failed then either; be it that
 * the worker closes at the same time, and RabbitMQ answers. */
START_TEST(a_forced_close_fails_no_held_ack)
{
    static const unsigned codes[] = {320, 501, 320, 501};
    for (int i = 0; i < 4; i++) {
        enum side answers = i < 2 ? SIDE_CLIENT : SIDE_UPSTREAM;
        worker_with_three();
        talk_publish("r1");
        talk_ack(1, 0);
        put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_METHOD, "wsww", codes[i], "", 0U, 0U);
        talk_feed(SIDE_UPSTREAM);
        if (answers == SIDE_UPSTREAM) {
            put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_METHOD, "wsww", 200U, "", 0U, 0U);
            talk_feed(SIDE_CLIENT);
        }
        put_method(&talk_bytes, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, "");
        talk_feed(answers);
        ck_assert_int_eq(talk.message[1].state, AT_REST);
        ck_assert_uint_eq(talk.message[1].n_failed, codes[i] != 320);
        talk_finish();
    }
}
END_TEST

/* It was at the oldest that it had not acked, in whatever order it acks. The others are where they were. */
START_TEST(a_lost_worker_has_failed_at_its_oldest)
{
    worker_with_three();
    talk_ack(2, 0);
    talk_pump();
    CLIENT_GETS("deliver c 4/0 o4");
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    for (unsigned i = 3; i <= 4; i++) {
        ck_assert_uint_eq(talk.message[i].n_failed, 0);
        ck_assert_uint_eq(talk.message[i].n_abandoned, 1);
        ck_assert_int_eq(talk.message[i].state, AT_REST);
    }
    ck_assert_uint_gt(talk.message[3].settled, talk.message[4].settled);
    talk_finish();
}
END_TEST

/* One that acks before the work was at none of these; nor was one that RabbitMQ itself had given a message
 * before. */
START_TEST(a_lost_worker_may_have_begun_none)
{
    worker_with_three();
    talk.session.acks_early = true;
    session_end(&talk.session, PROXY_FAIL);
    for (unsigned i = 1; i <= 3; i++)
        ck_assert_uint_eq(talk.message[i].n_abandoned, 1);
    talk_finish();

    talk_fresh();
    talk_worker(2);
    talk_upstream_delivers("c", 1, "u1");
    proxy_world_put(&talk, 1);
    talk_pump();
    CLIENT_GETS("deliver c 1/0 u1 deliver c 2/0 o1");
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[1].n_abandoned, 1);
    talk_finish();
}
END_TEST

/* A task that waits for its ETA at a worker survives any number of workers that are killed. */
START_TEST(what_is_not_due_has_not_failed_with_its_worker)
{
    talk_fresh();
    talk.n_kept = 2;
    talk_worker(4);
    proxy_world_put(&talk, 3);
    talk_pump();
    ck_assert_uint_eq(session_begun(&talk.session), 1);
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[1].n_put_back, 1);
    ck_assert_uint_eq(talk.message[2].n_put_back, 1);
    ck_assert_uint_gt(talk.message[1].settled, talk.message[2].settled);
    ck_assert_uint_eq(talk.message[3].n_failed, 1);
    talk_finish();

    talk_fresh();
    talk.n_kept = 1;
    talk_worker(4);
    proxy_world_put(&talk, 1);
    talk_pump();
    ck_assert_uint_eq(session_begun(&talk.session), 0);
    talk.context.now += 3601 * MONO_S;
    ck_assert_uint_eq(session_begun(&talk.session), 1);
    session_end(&talk.session, PROXY_FAIL);
    ck_assert_uint_eq(talk.message[1].n_failed, 1);
    talk_finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {requeues_before_a_cancel_are_no_failures,
                                  requeues_after_a_cancel_are_no_failures_for_a_while,
                                  requeues_of_a_worker_that_goes_on_are_failures,
                                  failures_are_timed,
                                  requeues_before_the_end_are_judged_by_it,
                                  what_was_returned_cannot_be_settled_again,
                                  a_forced_close_is_no_failure,
                                  a_broken_session_is_a_failure_of_who_broke_it,
                                  a_forced_close_fails_no_held_ack,
                                  a_lost_worker_has_failed_at_its_oldest,
                                  a_lost_worker_may_have_begun_none,
                                  what_is_not_due_has_not_failed_with_its_worker,
                                  NULL};
    return suite_of("proxy_returns", tests);
}
