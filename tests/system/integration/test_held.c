/* The jobs that the proxy holds, against a live RabbitMQ. They are pulled and settled without a network between, and the tests
 * show what their deliveries become at the intake. */
#include "config/queues.h"
#include "config/to_pipeline.h"
#include "io/os/clock.h"
#include "live.h"
#include "proxy/proxy.h"
#include "same_order.h"

#define INTAKE "b.intake"
#define PARKED "b.parked"

struct rig {
    struct live live;
    struct conf conf;
    struct link *consume, *publish;
    struct pipeline *pipeline;
    struct queue_facts facts; /* no rules */
    struct proxy proxy;       /* only its held jobs are opened */
    struct intake *intake;
    bool idle;
};

static void on_idle(void *ctx)
{
    struct rig *r = ctx;
    r->idle = true;
}

static void on_change(void *ctx)
{
    struct rig *r = ctx;
    repeat_order_soon(r->consume, &r->intake);
}

static struct hb_broker *broker(struct rig *r)
{
    return scheduler_broker(r->proxy.scheduler);
}

static struct hb_broker_stats stats(struct rig *r)
{
    struct hb_broker_stats s;
    hb_broker_stats(broker(r), &s);
    return s;
}

static const struct intake_stats *intake(const struct rig *r)
{
    return intake_stats(r->intake);
}

static struct parking_stats parking(const struct rig *r)
{
    return parking_stats(r->proxy.queue.parking);
}

/* The proxy's parts, as the daemon puts them together. */
static void start(struct rig *r)
{
    struct err err = {0};
    struct pipeline_options pipeline;
    struct intake_options o = {
        .queue = INTAKE,
        .channels = conf_intake_channels(&r->conf),
        .window = (uint16_t)conf_channel_window(&r->conf),
        .window_bytes = r->conf.intake.window_bytes,
        .on_change = on_change,
        .on_idle = on_idle,
        .ctx = r,
    };
    rules_pipeline_options(&r->conf, &pipeline);
    r->pipeline = pipeline_new(&pipeline, &err);
    ck_assert_msg(r->pipeline != NULL, "%s", err.msg);
    r->consume = live_link(&r->live, "consume");
    r->publish = live_link(&r->live, "publish");
    r->proxy = (struct proxy){.queue = {.options = {.consume = r->consume, .publish = r->publish},
                                        .topology.intake_facts = &r->facts,
                                        .pipeline = r->pipeline},
                              .conf = &r->conf,
                              .log = &live_sink};
    o.backend = &r->proxy.queue.backend;
    backend_init(o.backend, &held_ops);
    ck_assert_int_eq(held_open(&r->proxy, &err), 0);
    ck_assert_int_eq(intake_new(r->consume, &o, &r->intake), 0);
    LIVE_UNTIL(&r->live, intake_view(r->intake).is_up);
}

static void stop(struct rig *r)
{
    live_run_for(&r->live, 100); /* the last acks go out */
    notifier_fini(&r->proxy.queue.backend.room);
    held_close(&r->proxy);
    intake_free(r->intake);
    link_free(r->consume);
    link_free(r->publish);
    pipeline_free(r->pipeline);
    r->intake = NULL;
    r->consume = r->publish = NULL;
    r->pipeline = NULL;
}

/* `option` is as --set takes it, or NULL. */
static struct rig *rig_with(const char *option)
{
    const char *sets[] = {"backend=proxy", "proxy.listen=127.0.0.1:0",
                          "queues=[{name: " INTAKE ", parked: {queue: " PARKED "}}]", option};
    struct conf_from from = {.sets = sets, .n_sets = option != NULL ? 4 : 3};
    struct conf_errors errors = {0};
    struct conf all;
    struct rig *r = calloc(1, sizeof *r);
    ck_assert_int_eq(conf_load(&from, &all, &errors), 0);
    ck_assert_int_eq(conf_for_queue(&all, &all.queues.v[0], "/", INTAKE, &r->conf, &errors), 0);
    conf_fini(&all);
    live_init(&r->live);
    live_queue(&r->live, INTAKE);
    live_queue(&r->live, PARKED);
    return r;
}

static void rig_free(struct rig *r)
{
    if (r->intake != NULL)
        stop(r);
    live_fini(&r->live);
    conf_fini(&r->conf);
    free(r);
}

/* ---- a queue looked into ---- */

struct look {
    int n;
    char reason[1024]; /* of the last one: the header of parked messages */
    struct text body;
    char number[8];
    struct consumer *consumer;
};

static void on_look(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct look *l = ctx;
    struct props props = message_props(m);
    struct text why = props_header_text(&props, text_of("x-harbinger-parked-reason"));
    l->n++;
    snprintf(l->reason, sizeof l->reason, "%.*s", (int)why.n, why.n > 0 ? why.p : "");
    snprintf(l->number, sizeof l->number, "%.*s", (int)message_body(m).n, message_body(m).p);
    message_free(m);
    ck_assert_int_eq(consumer_ack(l->consumer, id), 0);
}

/* Takes all that is in the queue, which must be so many: none comes behind them for half a second. */
static struct look look_into(struct rig *r, const char *queue, int count)
{
    struct look l = {.n = 0};
    struct consumer_options o = {
        .queue = queue, .prefetch = 1000, .on_delivery = on_look, .ctx = &l};
    ck_assert_int_eq(consumer_new(r->live.link, &o, &l.consumer), 0);
    LIVE_UNTIL(&r->live, consumer_is_up(l.consumer));
    LIVE_UNTIL(&r->live, l.n >= count);
    live_run_for(&r->live, 500);
    ck_assert_int_eq(l.n, count);
    consumer_free(l.consumer);
    live_run_for(&r->live, 100);
    return l;
}

/* ---- a worker ---- */

static struct hb_settlement pull(struct rig *r)
{
    struct hb_delivery d;
    ck_assert_int_eq(hb_broker_pull(broker(r), 1, clock_now(), &d), HB_BROKER_OK);
    return (struct hb_settlement){.consumer = 1, .id = d.id, .token = d.token, .duration_ms = 3};
}

static void ack_one(struct rig *r)
{
    struct hb_settlement s = pull(r);
    ck_assert_int_eq(hb_broker_ack(broker(r), &s, clock_now()), HB_BROKER_OK);
}

static void nack_one(struct rig *r)
{
    struct hb_settlement s = pull(r);
    s.reason = (struct hb_bytes){"the disk is full", 16};
    ck_assert_int_eq(hb_broker_nack(broker(r), &s, clock_now()), HB_BROKER_OK);
}

/* ---- what becomes of a message ---- */

/* Nothing is acked to the intake before a worker has acked it. */
START_TEST(the_intake_is_acked_after_the_worker)
{
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 100, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 100);
    struct hb_settlement first = pull(r);
    live_run_for(&r->live, 200);
    ck_assert_uint_eq(intake(r)->acked, 0);
    ck_assert_int_eq(hb_broker_ack(broker(r), &first, clock_now()), HB_BROKER_OK);
    ck_assert_uint_eq(intake(r)->acked, 1);
    for (int i = 1; i < 100; i++)
        ack_one(r);
    ck_assert_uint_eq(intake(r)->acked, 100);
    stop(r);
    look_into(r, INTAKE, 0);
    rig_free(r);
}
END_TEST

/* Each delivery is acked at the intake that it came from. */
START_TEST(two_intakes_can_feed_one_backend)
{
    struct rig *r = rig_with(NULL);
    struct intake *second;
    live_queue(&r->live, "b.second");
    start(r);
    struct intake_options o = {.queue = "b.second",
                               .channels = 1,
                               .window = 10,
                               .window_bytes = 1 << 20,
                               .backend = &r->proxy.queue.backend};
    ck_assert_int_eq(intake_new(r->consume, &o, &second), 0);
    live_publish(&r->live, INTAKE, 3, false, (struct text){NULL, 0});
    live_publish(&r->live, "b.second", 2, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 5);
    for (int i = 0; i < 5; i++)
        ack_one(r);
    ck_assert_uint_eq(intake(r)->acked, 3);
    ck_assert_uint_eq(intake_stats(second)->acked, 2);
    intake_free(second);
    rig_free(r);
}
END_TEST

/* Out of attempts: parked with the worker's words, and only then acked. */
START_TEST(what_fails_too_often_is_parked)
{
    struct rig *r = rig_with("broker.max_attempts=2");
    start(r);
    live_publish(&r->live, INTAKE, 1, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 1);
    nack_one(r);
    ck_assert_uint_eq(stats(r).waiting, 1);
    nack_one(r);
    ck_assert_uint_eq(intake(r)->acked, 0);
    ck_assert_uint_eq(parking(r).n_waiting, 1);
    LIVE_UNTIL(&r->live, intake(r)->acked == 1);
    ck_assert_uint_eq(parking(r).parked, 1);
    struct look l = look_into(r, PARKED, 1);
    ck_assert_str_eq(l.number, "000000");
    ck_assert_str_eq(l.reason, "max_retries: attempt 2 of 2 failed: the disk is full");
    rig_free(r);
}
END_TEST

/* A worker that says nothing fails by its lease, which the timer sees without any call. */
START_TEST(a_lease_that_runs_out_is_seen_by_itself)
{
    struct rig *r = rig_with("broker.lease=200ms");
    start(r);
    live_publish(&r->live, INTAKE, 1, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 1);
    pull(r);
    LIVE_UNTIL(&r->live, stats(r).leases_expired == 1 && stats(r).waiting == 1);
    ack_one(r);
    ck_assert_uint_eq(intake(r)->acked, 1);
    rig_free(r);
}
END_TEST

/* The broker's own time to live parks. */
START_TEST(what_is_too_old_for_the_broker_is_parked)
{
    struct rig *r = rig_with("broker.ttl=200ms");
    start(r);
    live_publish(&r->live, INTAKE, 3, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, parking(r).parked == 3 && intake(r)->acked == 3);
    ck_assert_mem_eq(look_into(r, PARKED, 3).reason, "ttl_expired: ", 13);
    rig_free(r);
}
END_TEST

/* An expired job is requeued, so that RabbitMQ dead-letters it as expired. A job that a worker got in time does not
 * expire. */
START_TEST(an_expired_job_is_left_to_rabbitmq)
{
    static const char props[] = "\x01\x00\x04"
                                "6000"; /* expiration: 6,000 ms */
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 3, false, (struct text){props, 7});
    LIVE_UNTIL(&r->live, stats(r).waiting == 3);
    struct hb_settlement late = pull(r);
    LIVE_UNTIL(&r->live, intake(r)->requeued == 2);
    ck_assert_int_eq(hb_broker_ack(broker(r), &late, clock_now()), HB_BROKER_OK);
    ck_assert_uint_eq(intake(r)->acked, 1);
    ck_assert_uint_eq(intake(r)->unacked, 0);
    live_run_for(&r->live, 200);
    look_into(r, PARKED, 0);
    ck_assert_uint_eq(intake(r)->discarded, 0);
    ck_assert_uint_eq(intake(r)->received, 3);
    stop(r);
    look_into(r, INTAKE, 0);
    rig_free(r);
}
END_TEST

/* After a loss RabbitMQ lets messages expire: what it has may be an equal one that lives longer. So no end is kept
 * for what expires while it is awaited, and what came again is given back. */
START_TEST(after_a_loss_nothing_is_discarded_by_its_age)
{
    static const struct loss cut = {.kind = LOSS_CONNECTION, .text = "cut by the test"};
    static const char props[] = "\x01\x00\x04"
                                "3000"; /* expiration: 3,000 ms */
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 1, false, (struct text){props, 7});
    LIVE_UNTIL(&r->live, stats(r).submitted == 1);
    link_abort(r->consume, &cut);
    LIVE_UNTIL(&r->live, intake(r)->downs > 0 && intake(r)->unacked == 0);
    ck_assert_uint_eq(intake(r)->discarded, 0);
    LIVE_UNTIL(&r->live, intake_view(r->intake).is_up);
    live_publish(&r->live, INTAKE, 1, false, (struct text){props, 7});
    LIVE_UNTIL(&r->live, stats(r).submitted == 2);
    link_stop(r->consume);
    LIVE_UNTIL(&r->live, intake(r)->unacked == 0);
    ck_assert_uint_eq(intake(r)->awaiting_redelivery, 0);
    ck_assert_uint_eq(intake(r)->discarded, 0);
    stop(r);
    look_into(r, INTAKE, 0);
    rig_free(r);
}
END_TEST

/* An expiration of 0 means to a worker that is ready or to nobody, not to nobody in any case. */
START_TEST(what_may_not_wait_is_offered)
{
    static const char props[] = "\x01\x00\x01"
                                "0"; /* expiration: 0 */
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 1, false, (struct text){props, 4});
    LIVE_UNTIL(&r->live, intake(r)->requeued == 1);
    ck_assert_uint_eq(stats(r).submitted, 1);
    stop(r);
    look_into(r, INTAKE, 0);
    rig_free(r);
}
END_TEST

/* Stopping gives back what waits and waits for what is at a worker, whose failure gives it back. */
START_TEST(stopping_gives_back_what_waits)
{
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 10, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 10);
    struct hb_settlement done = pull(r), failed = pull(r);
    held_drain(&r->proxy);
    intake_drain(r->intake);
    ck_assert_uint_eq(held_give_back(&r->proxy, SIZE_MAX, false), 8);
    ck_assert_uint_eq(intake(r)->unacked, 2);
    ck_assert(!r->idle);
    ck_assert_int_eq(hb_broker_ack(broker(r), &done, clock_now()), HB_BROKER_OK);
    ck_assert_int_eq(hb_broker_nack(broker(r), &failed, clock_now()), HB_BROKER_OK);
    ck_assert_uint_eq(held_give_back(&r->proxy, SIZE_MAX, false), 1);
    LIVE_UNTIL(&r->live, r->idle);
    stop(r);
    look_into(r, INTAKE, 9);
    rig_free(r);
}
END_TEST

/* What a loss of the link takes away is settled when it comes again, and is not run twice. */
START_TEST(an_ack_during_a_loss_counts)
{
    static const struct loss cut = {.kind = LOSS_CONNECTION, .text = "cut by the test"};
    struct rig *r = rig_with(NULL);
    start(r);
    live_publish(&r->live, INTAKE, 50, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 50);
    struct hb_settlement running = pull(r);
    link_abort(r->consume, &cut);
    LIVE_UNTIL(&r->live, intake(r)->awaiting_redelivery == 50);
    ck_assert_int_eq(hb_broker_ack(broker(r), &running, clock_now()), HB_BROKER_OK);
    for (int i = 0; i < 9; i++)
        ack_one(r);
    LIVE_UNTIL(&r->live, intake(r)->acked == 10 && intake(r)->awaiting_redelivery == 0);
    ck_assert_uint_eq(stats(r).submitted, 50);
    for (int i = 0; i < 40; i++)
        ack_one(r);
    ck_assert_uint_eq(intake(r)->acked, 50);
    stop(r);
    look_into(r, INTAKE, 0);
    rig_free(r);
}
END_TEST

/* The parked queue is gone: the message stays until there is one again. */
START_TEST(what_cannot_be_parked_stays)
{
    struct rig *r = rig_with("broker.max_attempts=1");
    start(r);
    ck_assert_int_eq(conf_set(&r->conf, "parked.queue=b.none", NULL), 0);
    ck_assert_int_eq(conf_set(&r->conf, "amqp.topology=check", NULL), 0);
    live_publish(&r->live, INTAKE, 1, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, stats(r).waiting == 1);
    nack_one(r);
    LIVE_UNTIL(&r->live, parking(r).n_stuck == 1);
    ck_assert_uint_eq(intake(r)->unacked, 1);
    ck_assert_uint_eq(intake(r)->acked, 0);
    stop(r);
    look_into(r, INTAKE, 1);
    rig_free(r);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_intake_is_acked_after_the_worker,
                                  two_intakes_can_feed_one_backend,
                                  what_fails_too_often_is_parked,
                                  a_lease_that_runs_out_is_seen_by_itself,
                                  what_is_too_old_for_the_broker_is_parked,
                                  an_expired_job_is_left_to_rabbitmq,
                                  after_a_loss_nothing_is_discarded_by_its_age,
                                  what_may_not_wait_is_offered,
                                  stopping_gives_back_what_waits,
                                  an_ack_during_a_loss_counts,
                                  what_cannot_be_parked_stays,
                                  NULL};
    return suite_of("held", tests);
}
