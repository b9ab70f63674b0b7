/*
 * Every allocation of a whole life of a session fails once: it ends, or goes on as if nothing had
 * been; each delivery is settled exactly once all the same (proxy_world sees to it), and nothing
 * leaks.
 */
#include "base/err.h"
#include "io/proxy/local.h"
#include "lib/failing_malloc.h"
#include "lib/proxy_world.h"
#include "lib/testmain.h"

#include <string.h>

static struct proxy_world w;
static struct buf b;
static long left; /* allocations of the session until one fails */

/* Only what the session allocates fails, not what this test does. */
static bool say(enum side from)
{
    countdown = left;
    int r = proxy_world_feed(&w, from, &b);
    left = countdown;
    countdown = -1;
    MUST(r == 0 || r == ERR_NOMEM);
    return r == 0;
}

static void pump(void)
{
    countdown = left;
    (void)proxy_context_move(&w.context);
    (void)proxy_context_pump(&w.context);
    left = countdown;
    countdown = -1;
}

static bool client(uint32_t method, uint64_t tag, unsigned bits)
{
    put_method(&b, 1, method, "qb", tag, bits);
    return say(SIDE_CLIENT);
}

static bool publish(void)
{
    put_method(&b, 1, AMQP_BASIC_PUBLISH_METHOD, "wssb", 0U, "", "results", 0U);
    put_content(&b, 1, "result");
    return say(SIDE_CLIENT);
}

static bool opened(void)
{
    w.intake.own_consumers.least = 1;
    put_method(&b, 9, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    put_method(&b, 1, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    put_method(&b, 1, AMQP_BASIC_CONSUME_METHOD, "wssbp", 0U, "intake", "c", 0U, 1U);
    put_method(&b, 1, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "other", "d", 0U);
    put_method(&b, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    if (!say(SIDE_CLIENT))
        return false;
    put_method(&b, 1, AMQP_BASIC_CONSUME_OK_METHOD, "s", proxy_world_trial(&w, 1));
    put_method(&b, 1, AMQP_BASIC_CANCEL_OK_METHOD, "s", proxy_world_trial(&w, 1));
    put_method(&b, 1, AMQP_BASIC_CONSUME_OK_METHOD, "s", "d");
    put_method(&b, 1, AMQP_BASIC_GET_EMPTY_METHOD, "s", "");
    return say(SIDE_UPSTREAM);
}

static void review(bool passes)
{
    w.intake.passes = passes;
    countdown = left;
    local_review(w.queue);
    (void)proxy_context_move(&w.context);
    left = countdown;
    countdown = -1;
}

/* A transaction, a move to RabbitMQ and back, and a deletion that is refused. False when it ended. */
static bool kept_the_rules(void)
{
    review(true);
    review(false);
    put_method(&b, 1, AMQP_TX_SELECT_METHOD, "");
    put_method(&b, 1, AMQP_BASIC_GET_METHOD, "wsb", 0U, "intake", 0U);
    if (!say(SIDE_CLIENT))
        return false;
    put_sync_ok(&b, 1);
    if (!say(SIDE_UPSTREAM) || !client(AMQP_BASIC_ACK_METHOD, 0, 1))
        return false;
    put_method(&b, 1, AMQP_TX_COMMIT_METHOD, "");
    put_method(&b, 1, AMQP_QUEUE_DELETE_METHOD, "wsb", 0U, "intake", 1U);
    if (!say(SIDE_CLIENT))
        return false;
    put_method(&b, 1, AMQP_TX_COMMIT_OK_METHOD, "");
    put_method(&b, 1, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 406U, "", 0U, 0U);
    return say(SIDE_UPSTREAM);
}

/* Deliveries of both kinds, in pieces; acks at once and behind the barrier. False when it ended. */
static bool lived(void)
{
    if (!opened())
        return false;
    pump();
    put_method(&b, 1, AMQP_BASIC_DELIVER_METHOD, "sqbss", "d", UINT64_C(1), 0U, "", "");
    put_content(&b, 1, "u1");
    b.n -= 3;
    if (!say(SIDE_UPSTREAM))
        return false;
    MUST(buf_append(&b, "u1\xce", 3) == 0);
    if (!say(SIDE_UPSTREAM) || !client(AMQP_BASIC_ACK_METHOD, 1, 0) || !publish())
        return false;
    for (uint64_t tag = 2; tag < 8; tag++)
        if (!client(AMQP_BASIC_ACK_METHOD, tag, 0))
            return false;
    put_method(&b, 1, AMQP_CHANNEL_FLOW_OK_METHOD, "b", 1U);
    return say(SIDE_UPSTREAM) && client(AMQP_BASIC_NACK_METHOD, 0, 3) && kept_the_rules();
}

START_TEST(every_allocation_may_fail)
{
    unsigned failed = 0;
    bool whole = false;
    for (long n = 0; !whole; n++) {
        proxy_world_init(&w, NULL);
        proxy_world_put(&w, 12);
        left = n;
        bool ended = !lived();
        failed += ended;
        whole = left >= 0;
        MUST(!whole || !ended);
        proxy_world_fini(&w);
        for (unsigned i = 1; i <= 12; i++)
            MUST(w.message[i].state == AT_REST || w.message[i].state == PROXY_ACK);
    }
    buf_fini(&b);
    b = (struct buf){0};
    ck_assert_uint_gt(failed, 10);
}
END_TEST

static bool serve_second(void)
{
    countdown = left;
    int r = proxy_world_serve_second(&w);
    left = countdown;
    countdown = -1;
    MUST(r == 0 || r == ERR_NOMEM);
    return r == 0;
}

static bool consume(uint16_t channel, const char *queue)
{
    put_method(&b, channel, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    put_method(&b, channel, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, queue, "c", 0U);
    if (!say(SIDE_CLIENT))
        return false;
    put_method(&b, channel, AMQP_BASIC_CONSUME_OK_METHOD, "s", "c");
    return say(SIDE_UPSTREAM);
}

static bool consume_intake(uint16_t channel)
{
    put_method(&b, channel, AMQP_CHANNEL_OPEN_METHOD, "s", "");
    if (!say(SIDE_CLIENT))
        return false;
    proxy_world_permit(&w, channel);
    put_method(&b, channel, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, "intake", "c", 0U);
    if (!say(SIDE_CLIENT))
        return false;
    put_sync_ok(&b, channel);
    return say(SIDE_UPSTREAM);
}

/* A service takes over a consumer beside two others, so that all three get into groups. False when it ended. */
static bool lived_with_two_queues(void)
{
    if (!consume_intake(1) || !consume_intake(2) || !consume(3, "second") || !consume(4, "other"))
        return false;
    pump();
    if (!serve_second())
        return false;
    pump();
    proxy_queue_review(w.second);
    pump(); /* what has failed is tried again */
    put_method(&b, 3, AMQP_BASIC_CANCEL_OK_METHOD, "s", "c");
    if (!say(SIDE_UPSTREAM))
        return false;
    pump();
    pump();
    MUST(proxy_queue_stats(w.second)->in_flight == 1);
    return client(AMQP_BASIC_ACK_METHOD, 1, 0);
}

START_TEST(every_allocation_may_fail_with_two_queues)
{
    const struct proxy_options o = {.max_channels = 5,
                                    .max_consumers = 5,
                                    .max_connection_bytes = 1 << 20,
                                    .unlimited_window = 250,
                                    .infer = true};
    bool whole = false;
    for (long n = 0; !whole; n++) {
        proxy_world_init(&w, &o);
        proxy_world_hear_offers(&w);
        proxy_world_put(&w, 6);
        proxy_world_put_second(&w, 6);
        left = n;
        bool ended = !lived_with_two_queues();
        whole = left >= 0;
        MUST(!whole || (!ended && w.session.group != NULL));
        proxy_world_fini(&w);
    }
    buf_fini(&b);
    b = (struct buf){0};
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {every_allocation_may_fail,
                                  every_allocation_may_fail_with_two_queues, NULL};
    return suite_of("proxy_alloc", tests);
}
