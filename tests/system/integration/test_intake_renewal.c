/* The intake gives back what waits for long, and takes it again, before RabbitMQ closes the
 * channel. */
#include "intake_rig.h"

/* What waits is given back and taken again, several times over; the sink does not notice, and each
 * is acked once in the end. */
START_TEST(what_waits_is_renewed_and_keeps_its_place)
{
    struct rig *r = rig_new("i.renew", NULL);
    struct end *e = &r->end[0];
    start(r, e, "i.renew", 4, 200);
    live_publish(&r->live, "i.renew", 800, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == 800);
    renew_after(e, 300 * MONO_MS);
    LIVE_UNTIL(&r->live, stats(e)->renewed >= 2400);
    renew_after(e, 0);
    LIVE_UNTIL(&r->live, stats(e)->awaiting_redelivery == 0);
    ck_assert_uint_eq(stats(e)->recognised, stats(e)->renewed);
    ck_assert_int_eq(e->n_got, 800);
    ck_assert_uint_eq(stats(e)->unacked, 800);
    ck_assert_uint_eq(stats(e)->downs, 0);
    settle_all(e);
    LIVE_UNTIL(&r->live, stats(e)->acked == 800);
    expect_empty(r, "i.renew");
    rig_free(r);
}
END_TEST

/* What somebody has begun with is not given back: another consumer would begin with it too. */
START_TEST(what_is_at_a_worker_is_not_renewed)
{
    struct rig *r = rig_new("i.begun", NULL);
    struct end *e = &r->end[0];
    start(r, e, "i.begun", 2, 50);
    live_publish(&r->live, "i.begun", 100, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == 100);
    for (int i = 0; i < 90; i++)
        e->begun[i] = true;
    renew_after(e, 100 * MONO_MS);
    LIVE_UNTIL(&r->live, stats(e)->renewed >= 20);
    for (int i = 0; i < 90; i++)
        ck_assert(!e->got[i]->awaits_redelivery);
    ck_assert_uint_le(stats(e)->awaiting_redelivery, 10);
    settle_all(e);
    renew_after(e, 0);
    LIVE_UNTIL(&r->live, stats(e)->acked == 100 && stats(e)->awaiting_redelivery == 0);
    expect_empty(r, "i.begun");
    rig_free(r);
}
END_TEST

/* What another consumer takes meanwhile is withdrawn; together they have each once. */
START_TEST(what_does_not_come_back_is_withdrawn)
{
    struct rig *r = rig_new("i.other", NULL);
    struct end *e = &r->end[0], *other = &r->end[1];
    start(r, e, "i.other", 1, 100);
    live_publish(&r->live, "i.other", 100, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == 100);
    start(r, other, "i.other", 1, 100);
    renew_after(e, 100 * MONO_MS);
    LIVE_UNTIL(&r->live, other->n_got > 10);
    renew_after(e, 0);
    LIVE_UNTIL(&r->live, stats(e)->awaiting_redelivery == 0);
    ck_assert_int_gt(e->n_withdrawn, 10);
    ck_assert_uint_eq(stats(e)->unacked + stats(other)->unacked, 100);
    settle_all(e);
    settle_all(other);
    LIVE_UNTIL(&r->live, stats(e)->acked + stats(other)->acked == 100);
    expect_empty(r, "i.other");
    rig_free(r);
}
END_TEST

/* A few workers' turn: what they began with in the last one is done, and they take the newest, which
 * are those that the other intake would get. */
static void work(struct end *e, int *n_begun)
{
    for (int i = 0; i < e->n_got; i++)
        if (e->got[i] != NULL && e->begun[i])
            settle(e, i);
    for (int i = e->n_got - 1, workers = 3; i >= 0 && workers > 0; i--) {
        if (e->got[i] == NULL || e->suspended[i])
            continue;
        e->begun[i] = true;
        n_begun[number_of(e->got[i])]++;
        workers--;
    }
}

/* Two intakes that renew all the time, and workers at both: what one has given back is not begun with
 * there unless it came again, so that no message is handled twice. */
START_TEST(two_that_renew_one_queue_begin_with_nothing_twice)
{
    enum { COUNT = 400 };
    struct rig *r = rig_new("i.two", NULL);
    struct end *a = &r->end[0], *b = &r->end[1];
    int n_begun[COUNT] = {0};
    start(r, a, "i.two", 2, 50);
    start(r, b, "i.two", 2, 50);
    live_publish(&r->live, "i.two", COUNT, false, (struct text){NULL, 0});
    renew_after(a, 60 * MONO_MS);
    renew_after(b, 60 * MONO_MS);
    for (int turns = 0; stats(a)->acked + stats(b)->acked < COUNT && turns < 1500; turns++) {
        work(a, n_begun);
        work(b, n_begun);
        live_turn(&r->live);
    }
    for (int i = 0; i < COUNT; i++)
        ck_assert_msg(n_begun[i] == 1, "message %d was begun with %d times", i, n_begun[i]);
    ck_assert_uint_gt(stats(a)->renewed + stats(b)->renewed, COUNT);
    ck_assert_uint_gt(stats(a)->awaiting_redelivery + stats(b)->awaiting_redelivery,
                      0); /* the other one has had them */
    expect_empty(r, "i.two");
    rig_free(r);
}
END_TEST

/* A quorum queue counts each renewal as a delivery: it is noticed with the first ones. */
START_TEST(a_quorum_queue_is_not_renewed_for_long)
{
    struct rig *r = rig_new("i.quorum", "quorum");
    struct end *e = &r->end[0];
    struct topology_object o = {.kind = TOPOLOGY_QUEUE, .name = "i.quorum", .any_arguments = true};
    live_ask(&r->live, &o);
    ck_assert_int_eq(r->live.facts.type, TOPOLOGY_QUORUM);
    start(r, e, "i.quorum", 1, 20);
    live_publish(&r->live, "i.quorum", 20, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == 20);
    renew_after(e, 100 * MONO_MS);
    LIVE_UNTIL(&r->live, stats(e)->renewed > 0 && stats(e)->awaiting_redelivery == 0);
    uint64_t renewed = stats(e)->renewed;
    live_run_for(&r->live, 500);
    ck_assert_uint_eq(stats(e)->renewed, renewed);
    ck_assert_uint_eq(stats(e)->recognised, renewed);
    settle_all(e);
    LIVE_UNTIL(&r->live, stats(e)->acked == 20);
    rig_free(r);
}
END_TEST

/* ---- RabbitMQ's delivery timeout ---- */

/* For channels that are opened from now on, looked at five times a second. */
static void set_delivery_timeout(mono_t timeout)
{
    char args[200];
    snprintf(args, sizeof args,
             "eval 'application:set_env(rabbit, consumer_timeout, %d), "
             "application:set_env(rabbit, channel_tick_interval, 200).'",
             (int)(timeout / MONO_MS));
    live_ctl(args);
}

/* Held for three times the timeout: each is the same, at its place, and acked once in the end. */
START_TEST(a_thousand_outlast_the_delivery_timeout)
{
    enum { COUNT = 1000 };
    const mono_t timeout = 8 * MONO_S;
    static struct delivery *same[COUNT];
    static mono_t received_at[COUNT];
    static int number[COUNT];
    set_delivery_timeout(timeout);
    struct rig *r = rig_new("i.timeout", NULL);
    struct end *e = &r->end[0];
    start(r, e, "i.timeout", 8, 125);
    renew_after(e, timeout / 6); /* the machine may pause for the rest */
    live_publish(&r->live, "i.timeout", COUNT, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == COUNT);
    for (int i = 0; i < COUNT; i++) {
        same[i] = e->got[i];
        received_at[i] = e->got[i]->received_at;
        number[i] = number_of(e->got[i]);
    }
    live_run_for(&r->live, (int)(3 * timeout / MONO_MS));
    ck_assert_uint_ge(stats(e)->renewed, 3 * COUNT);
    renew_after(e, 0);
    LIVE_UNTIL(&r->live, stats(e)->awaiting_redelivery == 0);
    ck_assert_uint_eq(stats(e)->recognised, stats(e)->renewed);
    ck_assert_uint_eq(stats(e)->downs, 0);
    ck_assert_int_eq(e->n_got, COUNT);
    for (int i = 0; i < COUNT; i++) {
        ck_assert_ptr_eq(e->got[i], same[i]);
        ck_assert_int_eq(e->got[i]->received_at, received_at[i]);
        ck_assert_int_eq(number_of(e->got[i]), number[i]);
    }
    settle_all(e);
    LIVE_UNTIL(&r->live, stats(e)->acked == COUNT);
    expect_empty(r, "i.timeout");
    rig_free(r);
}
END_TEST

/* What is at a worker for too long loses its channel, and what waits on it too. The worker's ack
 * settles what comes again. From RabbitMQ 4.3 on a classic queue has no timeout, so the channel stays. */
START_TEST(a_job_longer_than_the_timeout_is_not_begun_anew)
{
    const mono_t timeout = 4 * MONO_S;
    set_delivery_timeout(timeout);
    struct rig *r = rig_new("i.late", NULL);
    struct end *e = &r->end[0];
    start(r, e, "i.late", 1, 30);
    renew_after(e, timeout / 6);
    live_publish(&r->live, "i.late", 30, false, (struct text){NULL, 0});
    LIVE_UNTIL(&r->live, e->n_got == 30);
    for (int i = 0; i < 10; i++)
        e->begun[i] = true;
    if (is_from_4_3(e)) {
        live_run_for(&r->live, (int)(5 * timeout / 4 / MONO_MS));
        ck_assert_uint_eq(stats(e)->downs, 0);
    } else {
        LIVE_UNTIL(&r->live, stats(e)->downs == 1);
    }
    for (int i = 0; i < 10; i++)
        settle(e, i);
    LIVE_UNTIL(&r->live, stats(e)->acked == 10);
    ck_assert_int_eq(e->n_got, 30);
    ck_assert_int_eq(e->n_withdrawn, 0);
    ck_assert_uint_eq(stats(e)->unacked, 20);
    renew_after(e, 0);
    LIVE_UNTIL(&r->live, stats(e)->awaiting_redelivery == 0);
    settle_all(e);
    LIVE_UNTIL(&r->live, stats(e)->acked == 30);
    expect_empty(r, "i.late");
    rig_free(r);
}
END_TEST

TCase *renewal_case(void)
{
    const TTest *const tests[] = {what_waits_is_renewed_and_keeps_its_place,
                                  what_is_at_a_worker_is_not_renewed,
                                  what_does_not_come_back_is_withdrawn,
                                  two_that_renew_one_queue_begin_with_nothing_twice,
                                  a_quorum_queue_is_not_renewed_for_long,
                                  a_thousand_outlast_the_delivery_timeout,
                                  a_job_longer_than_the_timeout_is_not_begun_anew,
                                  NULL};
    TCase *tc = case_of("renewal", tests);
    tcase_set_timeout(tc, 120);
    return tc;
}
