/* Single decisions of the state machine, with their exact numbers. tests/sim tests how they work together. */
#include "core/hold/hold.h"

#include "lib/testmain.h"

static struct hold hold;
static struct hold_options options;
static struct hold_facts facts;
static struct replica_load peer_load;
static struct peer_state state_of_peer;
static uint32_t n_foreign, n_ready;
static mono_t now;

static void begin(void)
{
    now = MONO_S;
    n_foreign = n_ready = 0;
    options = (struct hold_options){.window = 4000,
                                    .deep_window = 4000,
                                    .channel_window = 1,
                                    .per_worker = 1000,
                                    .idle_after = 5 * MONO_S};
    facts = (struct hold_facts){.queue.is_classic = true, .intake.link_is_up = true};
    hold_init(&hold, now);
}

/* The consumers of a queue with a backlog are counted once a second, and those of an idle one only every 15 s. */
static void begin_busy(void)
{
    begin();
    n_ready = 1;
}

/* Steps until nothing changes, with an intake and a proxy that obey at once and a RabbitMQ that answers at once. */
static const struct hold_decision *settle(void)
{
    const struct hold_decision *d = NULL;
    for (int i = 0; i < 6; i++) {
        d = hold_step(&hold, &options, &facts, now);
        struct hold_intake *in = &facts.intake;
        struct hold_workers *w = &facts.workers;
        uint32_t n_consumers = w->local + w->passed;
        in->least_subscribed = in->most_subscribed = in->counted =
            d->limit > 0 && in->link_is_up && !in->is_refused;
        w->counted = w->passed = d->passes_through ? n_consumers : 0;
        w->counted += w->cancelled;
        w->local = n_consumers - w->passed;
        uint32_t others = n_foreign + (facts.replicas.n > 0 ? state_of_peer.consumers : 0);
        facts.answer = (struct hold_answer){
            .is_new = d->asks, .ready = n_ready, .consumers = in->counted + w->counted + others};
        w->newcomers = 0;
    }
    return d;
}

static const struct hold_decision *after_ms(mono_t ms)
{
    for (; ms > 100; ms -= 100) {
        now += 100 * MONO_MS;
        settle();
    }
    now += ms * MONO_MS;
    return settle();
}

static uint32_t limit_for(uint32_t slots)
{
    facts.workers.slots = slots;
    facts.workers.local = slots > 0 && facts.workers.passed == 0;
    return settle()->limit;
}

static void add_peer(struct replica_load load)
{
    peer_load = load;
    state_of_peer = (struct peer_state){.is_told = true, .state = HOLD_HOLDING, .consumers = 1};
    facts.replicas =
        (struct hold_replicas){.loads = &peer_load, .peer_states = &state_of_peer, .n = 1};
}

/* ---- how many jobs ---- */

/* The monotonic clock starts at boot, so it may show less than idle_after. */
START_TEST(it_starts_asleep_and_holds_in_proportion_to_the_slots)
{
    begin();
    ck_assert_uint_eq(limit_for(0), 0);
    ck_assert_uint_eq(after_ms(10000)->limit, 0);
    ck_assert_uint_eq(limit_for(1), 1000);
    ck_assert_uint_eq(limit_for(3), 3000);
    ck_assert_uint_eq(limit_for(4), 4000);
    ck_assert_uint_eq(limit_for(UINT32_MAX), 4000);
}
END_TEST

START_TEST(it_takes_no_job_before_a_peer_query_can_count_it)
{
    for (int always = 0; always < 2; always++) {
        begin();
        options.always = always;
        facts.is_uncountable = true;
        ck_assert_uint_eq(limit_for(1), 0);
        ck_assert_int_eq(after_ms(500)->state, HOLD_JOINING);
        facts.is_uncountable = false;
        ck_assert_int_eq(settle()->state, HOLD_HOLDING);
    }
}
END_TEST

START_TEST(the_limit_falls_when_half_would_do)
{
    begin();
    limit_for(4);
    ck_assert_uint_eq(limit_for(3), 4000);
    ck_assert_uint_eq(limit_for(2), 2000);
    ck_assert_uint_eq(limit_for(3), 3000);
    ck_assert_uint_eq(limit_for(1), 1000);
}
END_TEST

START_TEST(the_limit_is_rounded_up_to_whole_channels)
{
    begin();
    options.per_worker = 1;
    ck_assert_uint_eq(limit_for(7), 7);
    options.channel_window = 250;
    ck_assert_uint_eq(limit_for(251), 500);
}
END_TEST

START_TEST(the_limit_of_a_quorum_queue_stays_above_its_prefetch)
{
    begin();
    facts.queue.is_classic = false;
    limit_for(4);
    facts.intake.prefetch = 2500;
    ck_assert_uint_eq(limit_for(1), 2500);
}
END_TEST

START_TEST(it_sleeps_after_idle_after_without_workers)
{
    begin();
    limit_for(2);
    ck_assert_uint_eq(limit_for(0), 2000);
    ck_assert_uint_eq(after_ms(4999)->limit, 2000);
    ck_assert_uint_eq(after_ms(1)->limit, 0);
    ck_assert_int_eq(hold.decision.obstacle, HOLD_IDLE);
}
END_TEST

/* A standby consumer at RabbitMQ would get the next burst, although a worker of the proxy is free. */
START_TEST(an_idle_queue_of_a_few_notices_a_foreign_consumer_within_seconds)
{
    begin();
    options.has_few_queues = true;
    limit_for(1);
    ck_assert_int_eq(after_ms(20000)->state, HOLD_HOLDING);
    n_foreign = 1;
    ck_assert_int_eq(after_ms(2500)->obstacle, HOLD_FOREIGN);
}
END_TEST

START_TEST(jobs_that_go_back_after_the_last_worker_are_counted_soon)
{
    begin();
    limit_for(2);
    limit_for(0);
    ck_assert_int_eq(after_ms(5100)->obstacle, HOLD_IDLE);
    n_ready = 200;
    after_ms(1000);
    ck_assert_uint_eq(hold.count.ready, 200);
    after_ms(4000);
    n_ready = 300;
    after_ms(10000);
    ck_assert_msg(hold.count.ready == 200, "then it asks rarely again");
}
END_TEST

START_TEST(it_does_not_sleep_while_a_redelivery_is_awaited)
{
    begin();
    limit_for(1);
    facts.intake.awaited = 1;
    limit_for(0);
    ck_assert_uint_eq(after_ms(60000)->limit, 1000);
    facts.intake.awaited = 0;
    ck_assert_uint_eq(settle()->limit, 0);
}
END_TEST

START_TEST(it_sleeps_although_waiting_jobs_await_their_renewal)
{
    begin();
    limit_for(1);
    facts.intake.unacked = facts.intake.waiting = facts.intake.awaited = 10;
    limit_for(0);
    ck_assert_int_eq(after_ms(5100)->obstacle, HOLD_IDLE);
}
END_TEST

START_TEST(without_idle_after_it_holds_the_whole_window)
{
    begin();
    options.idle_after = 0;
    ck_assert_uint_eq(limit_for(0), 4000);
    ck_assert_uint_eq(limit_for(1), 4000);
}
END_TEST

START_TEST(a_deep_window_lasts_until_another_replica_consumes)
{
    begin();
    options.deep_window = 50000;
    ck_assert_uint_eq(limit_for(1), 50000);
    facts.intake.unacked = facts.intake.waiting = 9000;
    add_peer((struct replica_load){0});
    const struct hold_decision *d = hold_step(&hold, &options, &facts, now);
    ck_assert_uint_eq(d->window, 4000);
    ck_assert_uint_eq(d->give_back, 5000);
}
END_TEST

START_TEST(it_lets_go_for_an_idle_replica_only_if_no_job_is_ready)
{
    for (uint32_t ready = 0; ready <= 1; ready++) {
        begin();
        facts.queue.is_classic = false;
        n_ready = ready;
        limit_for(1);
        facts.intake.unacked = facts.intake.waiting = 9;
        add_peer((struct replica_load){.slots = 1, .room = 1000});
        after_ms(100);
        now += 200 * MONO_MS;
        const struct hold_decision *d = hold_step(&hold, &options, &facts, now);
        ck_assert_uint_eq(d->give_back, 4);
        ck_assert_int_eq(d->lets_go, ready == 0);
    }
}
END_TEST

START_TEST(bound_workers_get_one_job_for_each_slot_during_an_obstacle)
{
    begin();
    facts.bypassed = facts.workers.has_bound = true;
    facts.workers.slots = 7;
    ck_assert_uint_eq(settle()->limit, 7);
    ck_assert(hold.decision.is_exact);
    facts.workers.slots = UINT32_MAX;
    ck_assert_uint_eq(settle()->limit, 4000);
    facts.workers = (struct hold_workers){0};
    ck_assert_uint_eq(after_ms(4999)->limit, 1);
    ck_assert_uint_eq(after_ms(1)->limit, 0);
}
END_TEST

/* ---- obstacles ---- */

static void expect_passing(enum hold_obstacle obstacle)
{
    const struct hold_decision *d = after_ms(100);
    ck_assert_str_eq(hold_obstacle_name(d->obstacle), hold_obstacle_name(obstacle));
    ck_assert_str_eq(hold_state_name(d->state), "passing");
    ck_assert(d->passes_through);
}

static void expect_holding(void)
{
    ck_assert_str_eq(hold_state_name(after_ms(100)->state), "holding");
    ck_assert(!hold.decision.passes_through);
}

START_TEST(workers_pass_while_a_rule_a_bypass_or_a_refusal_lasts)
{
    const struct {
        bool *fact;
        enum hold_obstacle obstacle;
    } cases[] = {{&facts.queue.has_rule, HOLD_RULE},
                 {&facts.queue.is_unchecked, HOLD_UNCHECKED},
                 {&facts.bypassed, HOLD_BYPASS},
                 {&options.is_shadow, HOLD_SHADOW},
                 {&facts.intake.is_refused, HOLD_REFUSED}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin();
        limit_for(1);
        *cases[i].fact = true;
        ck_assert(settle()->passes_through);
        after_ms(2000); /* an unchecked queue is not asked whether the workers have arrived */
        expect_passing(cases[i].obstacle);
        *cases[i].fact = false;
        expect_holding();
    }
}
END_TEST

START_TEST(a_backlog_that_may_have_used_a_twentieth_of_its_ttl_stays_in_rabbitmq)
{
    for (mono_t ttl = 100 * MONO_S; ttl <= 1000 * MONO_S; ttl *= 10) {
        begin();
        facts.queue.ttl = ttl;
        limit_for(0);
        n_ready = 50;
        after_ms(20000);
        limit_for(1);
        if (ttl == 100 * MONO_S) {
            after_ms(2000);
            expect_passing(HOLD_OLD_BACKLOG);
            n_ready = 0;
            after_ms(1000);
        }
        expect_holding();
    }
}
END_TEST

START_TEST(workers_pass_after_five_seconds_without_a_link_or_at_a_refused_login)
{
    begin();
    limit_for(1);
    facts.intake.link_is_up = false;
    settle();
    ck_assert(!after_ms(4999)->passes_through);
    ck_assert(after_ms(1)->passes_through);
    facts.intake.link_is_up = true;
    expect_holding();
    facts.intake = (struct hold_intake){.login_is_refused = true};
    expect_passing(HOLD_CONNECTION);
}
END_TEST

START_TEST(a_foreign_consumer_doubles_the_pause_before_holding_only_if_jobs_had_to_go_back)
{
    for (uint32_t waiting = 0; waiting < 2; waiting++) {
        begin_busy();
        limit_for(1);
        for (int visit = 0; visit < 3; visit++) {
            facts.intake.unacked = facts.intake.waiting = waiting;
            n_foreign = 1;
            after_ms(2000);
            facts.intake.unacked = facts.intake.waiting = 0;
            expect_passing(HOLD_FOREIGN);
            n_foreign = 0;
            after_ms((waiting > 0 ? 5000 << visit : 5000) - 200);
            expect_passing(HOLD_FOREIGN);
            after_ms(1000);
            expect_holding();
        }
    }
}
END_TEST

START_TEST(a_free_worker_stalls_while_jobs_wait_at_a_replica_that_has_workers)
{
    for (uint32_t slots = 0; slots < 2; slots++) {
        begin();
        add_peer((struct replica_load){.slots = slots, .held = slots + 1, .waiting = 1});
        limit_for(1);
        facts.workers.has_room = true;
        ck_assert_int_eq(after_ms(5200)->obstacle, slots > 0 ? HOLD_STALL : HOLD_NO_OBSTACLE);
    }
}
END_TEST

/* RabbitMQ keeps the jobs of a channel that sends no more settlements until that channel closes. */
START_TEST(a_quorum_queue_that_stops_delivering_gets_a_new_channel)
{
    for (int is_classic = 0; is_classic < 2; is_classic++) {
        unsigned n_closes = 0;
        begin_busy();
        facts.queue.is_classic = is_classic;
        limit_for(1);
        facts.intake.n_received = facts.intake.unacked = 1;
        after_ms(100);
        facts.intake.unacked = 0;
        facts.workers.has_room = true;
        n_ready = 30;
        for (int i = 0; i < 90; i++) {
            now += 100 * MONO_MS;
            n_closes += hold_step(&hold, &options, &facts, now)->drops_channels;
            facts.answer.is_new = hold.decision.asks;
            settle();
        }
        ck_assert_int_eq(hold.decision.obstacle, HOLD_STALL);
        ck_assert_uint_eq(n_closes, !is_classic);
    }
}
END_TEST

START_TEST(a_setback_gives_the_backlog_back_at_once_although_bound_workers_stay)
{
    begin();
    facts.workers.has_bound = true;
    limit_for(1);
    facts.intake.unacked = facts.intake.waiting = 50;
    n_foreign = 1;
    for (int i = 0; i < 30 && hold.decision.obstacle != HOLD_FOREIGN; i++)
        after_ms(100);
    facts.intake.prefetch = hold.decision.limit;
    now += 100 * MONO_MS;
    ck_assert_uint_eq(hold_step(&hold, &options, &facts, now)->give_back, 49);
}
END_TEST

START_TEST(a_drain_does_not_wait_for_jobs_that_may_be_with_another_consumer)
{
    for (uint32_t awaited = 1; awaited <= 2; awaited++) {
        begin();
        limit_for(1);
        facts.intake.unacked = facts.intake.waiting = 2;
        facts.intake.awaited = awaited;
        facts.queue.has_rule = true;
        ck_assert_int_eq(hold_step(&hold, &options, &facts, now)->passes_through, awaited == 2);
    }
}
END_TEST

START_TEST(always_holds_despite_shadow_mode_and_foreign_consumers)
{
    begin();
    options.always = options.is_shadow = true;
    n_foreign = 1;
    limit_for(1);
    after_ms(5000);
    expect_holding();
}
END_TEST

/* ---- contact with the queue ---- */

static const struct hold_decision *step_after_ms(mono_t ms, struct hold_answer answer)
{
    now += ms * MONO_MS;
    facts.answer = answer;
    return hold_step(&hold, &options, &facts, now);
}

static const struct hold_answer due = {.is_due = true}, zeros = {.is_new = true},
                                barrier = {.is_new = true, .consumers = 1};

/* Ends with a question that has just been asked. */
static void serve_a_backlog(bool is_classic)
{
    begin();
    facts.queue.is_classic = is_classic;
    limit_for(1);
    facts.intake.unacked = facts.intake.waiting = facts.intake.startable = 100;
    facts.workers.n_started++;
    ck_assert(!step_after_ms(100, (struct hold_answer){0})->asks);
    facts.workers.n_finished++;
    ck_assert(step_after_ms(0, (struct hold_answer){0})->asks);
    ck_assert_int_eq(hold.decision.next, now + 10 * MONO_MS);
}

START_TEST(no_job_starts_while_an_answer_is_late)
{
    serve_a_backlog(true);
    ck_assert(!step_after_ms(9, due)->pauses);
    ck_assert(step_after_ms(1, due)->pauses);
    facts.intake.heard_at = now; /* a heartbeat proves no ack */
    ck_assert(step_after_ms(1, due)->pauses);
    ck_assert(!step_after_ms(1, barrier)->pauses);
}
END_TEST

START_TEST(a_worker_that_polls_gets_more_patience)
{
    serve_a_backlog(true);
    facts.workers.has_polled = facts.workers.has_pulled = true;
    step_after_ms(0, due);
    ck_assert(!step_after_ms(199, due)->pauses);
    ck_assert(step_after_ms(1, due)->pauses);
}
END_TEST

START_TEST(an_ack_behind_a_question_gets_its_own_while_jobs_go_on)
{
    serve_a_backlog(true);
    facts.workers.n_finished++;
    ck_assert(!step_after_ms(1, barrier)->asks && !hold.decision.pauses);
    ck_assert_int_eq(hold.decision.next, now + 4 * MONO_MS);
    ck_assert(step_after_ms(4, (struct hold_answer){0})->asks && !hold.decision.pauses);
    ck_assert(!step_after_ms(5, barrier)->asks);
}
END_TEST

START_TEST(a_pause_counts_towards_the_five_seconds_without_a_link)
{
    serve_a_backlog(true);
    ck_assert(step_after_ms(2000, due)->pauses);
    facts.intake.link_is_up = false;
    ck_assert(!step_after_ms(2999, (struct hold_answer){0})->passes_through);
    ck_assert(step_after_ms(1, (struct hold_answer){0})->passes_through);
}
END_TEST

START_TEST(a_refused_question_proves_the_link)
{
    serve_a_backlog(true);
    for (int i = 0; i < 10; i++) {
        ck_assert(!step_after_ms(1000, (struct hold_answer){0})->pauses);
        ck_assert(!hold.decision.is_out_of_reach);
    }
}
END_TEST

START_TEST(the_patience_is_twice_the_round_trip)
{
    serve_a_backlog(true);
    facts.workers.n_finished++;
    ck_assert(step_after_ms(700, barrier)->asks);
    ck_assert_int_eq(hold.decision.next,
                     now + 10 * MONO_MS); /* one slow answer may have been a cut */
    facts.workers.n_finished++;
    ck_assert(step_after_ms(500, barrier)->asks);
    ck_assert(!step_after_ms(999, due)->pauses);
    ck_assert(step_after_ms(1, due)->pauses);
}
END_TEST

START_TEST(an_answer_may_wait_behind_deliveries)
{
    for (int own = 0; own < 2; own++) {
        serve_a_backlog(true);
        for (int ms = 100; ms <= 6000; ms += 100) {
            facts.intake.heard_at = now + 100 * MONO_MS;
            facts.intake.n_received += (unsigned)own;
            ck_assert_int_eq(step_after_ms(100, due)->pauses, !own && ms >= 5000);
            ck_assert_int_eq(hold.decision.is_out_of_reach, !own && ms >= 5000);
        }
    }
}
END_TEST

START_TEST(bound_workers_pause_too)
{
    serve_a_backlog(true);
    facts.workers.local = 0;
    facts.workers.has_bound = true;
    ck_assert(step_after_ms(1000, due)->pauses);
}
END_TEST

static void zeros_until_ms(int last, mono_t each_takes)
{
    for (mono_t ms = each_takes; ms <= last; ms += each_takes) {
        ck_assert(step_after_ms(each_takes, zeros)->pauses && hold.decision.state == HOLD_HOLDING);
        ck_assert(hold.decision.renews_before == 0 && !hold.decision.drops_channels);
    }
}

START_TEST(zeros_pause_at_once_and_renew_the_waiting_jobs_if_they_have_lasted_two_seconds)
{
    for (int lasts = 1900; lasts <= 2000; lasts += 100) {
        serve_a_backlog(false);
        facts.workers.n_finished += 14;
        zeros_until_ms(lasts, 100);
        ck_assert_int_eq(hold.decision.is_out_of_reach, lasts == 2000);
        mono_t latest = now;
        facts.intake.n_received++;
        ck_assert_int_eq(step_after_ms(1, due)->renews_before, lasts == 2000 ? latest : 0);
        ck_assert(hold.decision.pauses == (lasts < 2000) && !hold.decision.is_out_of_reach);
        ck_assert_int_eq(step_after_ms(1, barrier)->renews_before, 0);
    }
}
END_TEST

START_TEST(after_a_short_partition_no_job_starts_until_the_queue_has_delivered_again)
{
    serve_a_backlog(false);
    zeros_until_ms(500, 100);
    ck_assert(step_after_ms(100, barrier)->pauses && hold.decision.renews_before == 0);
    facts.intake.n_received++;
    ck_assert(step_after_ms(1, barrier)->pauses);
    facts.intake.n_received++; /* through another subscription */
    ck_assert(step_after_ms(999, barrier)->pauses);
    ck_assert(!step_after_ms(1, barrier)->pauses);
}
END_TEST

START_TEST(without_a_delivery_jobs_start_two_seconds_after_an_election_and_at_once_after_a_delay)
{
    serve_a_backlog(false);
    zeros_until_ms(500, 100);
    ck_assert(step_after_ms(1999, barrier)->pauses);
    ck_assert(!step_after_ms(1, barrier)->pauses);

    serve_a_backlog(false);
    zeros_until_ms(500, 250);
    ck_assert(!step_after_ms(1, barrier)->pauses);
}
END_TEST

/* A busy queue answers with zeros only after 250 ms. */
START_TEST(beside_another_replica_a_short_partition_renews_the_waiting_jobs_too)
{
    for (mono_t each_takes = 100; each_takes <= 250; each_takes += 150) {
        serve_a_backlog(false);
        add_peer((struct replica_load){0});
        zeros_until_ms(500, each_takes);
        ck_assert_int_eq(step_after_ms(1, barrier)->renews_before != 0, each_takes == 100);
    }
}
END_TEST

START_TEST(a_replica_that_shows_only_after_a_short_partition_renews_the_waiting_jobs)
{
    serve_a_backlog(false);
    zeros_until_ms(500, 100);
    mono_t latest = now;
    ck_assert(step_after_ms(100, barrier)->pauses && hold.decision.renews_before == 0);
    add_peer((struct replica_load){0});
    ck_assert_int_eq(step_after_ms(400, barrier)->renews_before, latest);
    ck_assert_int_eq(step_after_ms(1, barrier)->renews_before, 0);
}
END_TEST

START_TEST(zeros_that_end_between_two_questions_after_two_seconds_renew_the_waiting_jobs)
{
    serve_a_backlog(false);
    zeros_until_ms(1750, 250);
    ck_assert(step_after_ms(300, due)->is_out_of_reach);
    ck_assert_int_ne(step_after_ms(1, barrier)->renews_before, 0);
}
END_TEST

START_TEST(without_workers_no_job_stays_on_a_cancelled_subscription)
{
    serve_a_backlog(false);
    options.idle_after = 0;
    facts.workers.local = facts.workers.slots = 0;
    facts.intake.counted = facts.intake.most_subscribed + 1;
    ck_assert_uint_eq(step_after_ms(1, barrier)->give_back, 0);
    for (int ms = 0; ms < 5000; ms += 1000)
        step_after_ms(1000, barrier);
    ck_assert(hold.decision.give_back == 100 && hold.decision.lets_go);
    facts.intake.counted--;
    ck_assert_uint_eq(step_after_ms(1, barrier)->give_back, 0);
}
END_TEST

START_TEST(if_too_many_acks_may_be_lost_the_channel_closes_a_second_after_the_queue_is_back)
{
    serve_a_backlog(false);
    facts.workers.n_finished += 16;
    zeros_until_ms(300, 100);
    facts.intake.n_received++;
    ck_assert(step_after_ms(1, barrier)->pauses && !hold.decision.may_copy);
    ck_assert(step_after_ms(999, barrier)->pauses && !hold.decision.drops_channels);
    ck_assert(step_after_ms(1, barrier)->drops_channels && hold.decision.renews_before == 0);
    ck_assert(!step_after_ms(1, barrier)->drops_channels);
}
END_TEST

START_TEST(after_zeros_an_unknown_consumer_may_be_a_lost_settlement_so_the_channel_closes)
{
    for (int has_had_zeros = 0; has_had_zeros <= 1; has_had_zeros++) {
        unsigned n_closes = 0;
        serve_a_backlog(false);
        step_after_ms(1, has_had_zeros ? zeros : barrier);
        for (int ms = 0; ms < 5000; ms += 100) {
            struct hold_answer excess = {.is_new = true, .consumers = 3};
            n_closes += step_after_ms(100, excess)->drops_channels;
        }
        ck_assert_int_eq(hold.decision.obstacle, HOLD_FOREIGN);
        ck_assert_uint_eq(n_closes, has_had_zeros);
    }
}
END_TEST

START_TEST(without_a_subscription_the_workers_may_get_the_held_jobs_from_rabbitmq)
{
    serve_a_backlog(true);
    ck_assert(!step_after_ms(1, barrier)->is_shared);
    facts.intake.least_subscribed = facts.intake.most_subscribed = facts.intake.counted = 0;
    ck_assert(step_after_ms(1, (struct hold_answer){0})->is_shared);
}
END_TEST

START_TEST(an_intake_that_is_subscribed_already_also_needs_a_count_to_hold)
{
    begin();
    facts.workers.has_bound = facts.bypassed = true;
    ck_assert_uint_eq(settle()->limit, 1);
    facts.bypassed = false;
    ck_assert(step_after_ms(1, (struct hold_answer){0})->asks);
    ck_assert_int_eq(step_after_ms(1, due)->state, HOLD_JOINING);
    ck_assert_int_eq(step_after_ms(1, barrier)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(an_old_count_does_not_show_that_no_job_is_ready)
{
    serve_a_backlog(true);
    ck_assert(step_after_ms(1000, due)->has_all);
    ck_assert(!step_after_ms(2000, barrier)->has_all);
}
END_TEST

START_TEST(zeros_during_a_cancel_do_not_show_an_empty_queue)
{
    serve_a_backlog(false);
    step_after_ms(1, (struct hold_answer){.is_new = true, .ready = 50, .consumers = 1});
    facts.is_stopping = true;
    facts.intake.least_subscribed = 0;
    step_after_ms(1, due);
    step_after_ms(250, zeros);
    ck_assert_uint_eq(hold.count.ready, 50);
}
END_TEST

START_TEST(lasting_zeros_pass_the_workers_but_cancel_no_subscription_until_a_stop)
{
    serve_a_backlog(false);
    uint32_t limit = hold.decision.limit;
    facts.workers.has_room = true;
    for (int ms = 100; ms <= 8000; ms += 100)
        ck_assert_uint_eq(step_after_ms(100, zeros)->limit, limit);
    ck_assert(hold.decision.obstacle == HOLD_STALL && hold.decision.passes_through);
    facts.is_stopping = true;
    ck_assert_uint_eq(step_after_ms(100, zeros)->limit, limit); /* it waits for its jobs anyway */
    facts.intake.waiting = facts.intake.startable = 0;
    ck_assert_uint_eq(step_after_ms(100, zeros)->limit, 0);
}
END_TEST

START_TEST(jobs_that_go_back_are_not_taken_for_a_backlog_behind_the_others)
{
    for (uint32_t behind = 0; behind < 2; behind++) {
        serve_a_backlog(true);
        step_after_ms(1, (struct hold_answer){.is_new = true, .ready = behind, .consumers = 1});
        facts.bypassed = true;
        step_after_ms(1, (struct hold_answer){0});
        ck_assert(step_after_ms(20, (struct hold_answer){0})->asks);
        struct hold_answer with_copies = {.is_new = true, .ready = behind + 50, .consumers = 1};
        ck_assert_int_eq(step_after_ms(1, with_copies)->has_all, behind == 0);
        ck_assert(!step_after_ms(1000, due)->has_all);
    }
}
END_TEST

/* ---- the delivery limit ---- */

START_TEST(returned_jobs_get_the_workers_slots_and_room_for_jobs_that_cannot_start)
{
    begin();
    ck_assert_uint_eq(settle()->min_prefetch, 0);
    facts.intake.blocked = 20;
    facts.intake.stuck = 100;
    limit_for(3);
    ck_assert_uint_eq(hold.decision.min_prefetch, 143);
}
END_TEST

START_TEST(paused_jobs_get_no_room_while_the_daemon_may_be_in_a_crash_loop)
{
    begin();
    facts.intake.blocked = facts.intake.limited = 3;
    facts.intake.has_had_often_returned = true;
    limit_for(3);
    ck_assert_uint_eq(after_ms(2900)->min_prefetch, 3);
    ck_assert_uint_eq(after_ms(100)->min_prefetch, 9);
}
END_TEST

START_TEST(a_quorum_queue_is_held_only_as_far_as_the_workers_get_in_half_the_consumer_timeout)
{
    for (int is_classic = 0; is_classic < 2; is_classic++) {
        begin();
        facts.queue.is_classic = is_classic;
        options.timeout = 1800 * MONO_S;
        ck_assert_uint_eq(limit_for(2), 2000);
        facts.workers.mean_job = 10 * MONO_S;
        ck_assert_uint_eq(limit_for(2), is_classic ? 2000 : 2 * (90 + 2));
    }
}
END_TEST

/* ---- workers that come and go ---- */

/* The intake is full, and its only worker has left. */
static void begin_with_backlog(uint32_t ready)
{
    begin();
    n_ready = ready;
    limit_for(1);
    facts.intake.prefetch = facts.intake.unacked = 1000;
    facts.intake.waiting = facts.intake.startable = 1000;
    limit_for(0);
}

/* Each worker gets one job from RabbitMQ, and leaves. */
static const struct hold_decision *after_visits(unsigned n)
{
    for (; n > 0; n--) {
        facts.workers.newcomers = 1;
        facts.workers.has_polled = true;
        settle();
        facts.workers.has_polled = false;
    }
    return settle();
}

START_TEST(workers_that_connect_for_each_job_widen_the_intake_if_the_backlog_fits)
{
    begin_with_backlog(3999);
    ck_assert_uint_eq(after_visits(1)->limit, 1000);
    ck_assert_uint_eq(after_visits(1)->limit, 4000);
    facts.intake.prefetch = 4000;
    ck_assert_int_eq(after_visits(100)->state, HOLD_HOLDING);
    facts.workers.n_finished = 2;
    limit_for(1);
    ck_assert_uint_eq(after_ms(599000)->limit, 4000);
    ck_assert_uint_eq(after_ms(1000)->limit, 1000);
}
END_TEST

START_TEST(behind_a_deeper_backlog_they_are_passed_until_they_stay_or_it_fits)
{
    for (int fits = 0; fits < 2; fits++) {
        begin_with_backlog(4000);
        ck_assert_uint_eq(after_visits(15)->limit, 1000);
        ck_assert_int_eq(after_visits(1)->obstacle, HOLD_TURNOVER);
        facts.intake = (struct hold_intake){.link_is_up = true};
        for (int i = 0; i < 200; i++) {
            ck_assert(after_ms(4000)->passes_through);
            after_visits(1);
        }
        n_ready -= (uint32_t)fits;
        after_ms(4000);
        limit_for(1);
        ck_assert_int_eq(after_visits(1 + (unsigned)fits)->obstacle, HOLD_TURNOVER);
        ck_assert_uint_eq(after_ms(1100)->limit, fits ? 4000 : 1000);
    }
}
END_TEST

START_TEST(workers_that_stay_or_finish_a_held_job_are_no_turnover)
{
    begin_with_backlog(100);
    facts.workers.local = facts.workers.pollers = 50;
    ck_assert_uint_eq(after_visits(100)->limit, 1000);
    for (int i = 0; i < 1000; i++) {
        facts.workers.n_finished++;
        ck_assert_uint_eq(after_visits(1)->limit, 1000);
    }
}
END_TEST

START_TEST(a_replica_stays_at_minimum_while_another_has_returned_jobs)
{
    begin();
    facts.queue.is_classic = false;
    add_peer((struct replica_load){.slots = 1, .held = 1});
    limit_for(2);
    ck_assert(!hold.decision.stays_at_minimum);
    state_of_peer.has_returns = true;
    ck_assert(settle()->stays_at_minimum);
    state_of_peer.has_returns = false;
    facts.intake.awaited = 2;
    ck_assert(!settle()->stays_at_minimum);
    facts.intake.awaited = 3;
    ck_assert(settle()->stays_at_minimum);
    facts.replicas.n = 0;
    ck_assert(!settle()->stays_at_minimum);

    facts.intake.returned = 2;
    ck_assert(!settle()->peer_state.has_returns);
    facts.intake.returned = 3;
    ck_assert(settle()->peer_state.has_returns);
}
END_TEST

START_TEST(a_replica_that_its_workers_have_left_gives_up_at_once_for_an_idle_one)
{
    begin_with_backlog(0);
    limit_for(1);
    after_ms(5000);
    add_peer((struct replica_load){.slots = 1, .held = 1});
    after_ms(5000);
    facts.workers.pollers = 1;
    limit_for(0);
    peer_load.held = 0;
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    facts.workers.pollers = 0;
    settle();
    ck_assert_int_eq(after_ms(99)->state, HOLD_HOLDING);
    ck_assert_int_eq(after_ms(1)->obstacle, HOLD_TURNOVER);
    ck_assert_uint_eq(hold.decision.give_back, 1000);
    ck_assert(hold.decision.peer_state.insists);
    ck_assert_int_eq(after_ms(5000)->obstacle, HOLD_IDLE);
    ck_assert(!hold.decision.peer_state.insists);
}
END_TEST

START_TEST(beside_a_busy_replica_it_gives_up_when_it_has_waited_in_vain_twice)
{
    begin_with_backlog(10000);
    add_peer((struct replica_load){.slots = 1, .held = 1000, .waiting = 999});
    limit_for(1);
    after_ms(5000);
    limit_for(0);
    ck_assert_int_eq(after_ms(5000)->obstacle, HOLD_IDLE);
    limit_for(1);
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    limit_for(0);
    ck_assert_int_eq(after_ms(4900)->state, HOLD_HOLDING);
    ck_assert_int_eq(after_ms(100)->obstacle, HOLD_TURNOVER);
    ck_assert_int_eq(after_ms(59999)->obstacle, HOLD_TURNOVER);
    ck_assert_int_eq(after_ms(1)->obstacle, HOLD_IDLE);
}
END_TEST

START_TEST(it_gives_up_within_a_second_if_the_other_replica_has_just_got_its_first_worker)
{
    begin_with_backlog(10000);
    add_peer((struct replica_load){.slots = 1, .held = 1000, .waiting = 999});
    ck_assert_int_eq(after_ms(899)->state, HOLD_HOLDING);
    ck_assert_int_eq(after_ms(1)->obstacle, HOLD_TURNOVER);
}
END_TEST

START_TEST(a_second_handover_after_a_departure_is_turnover_only_among_few_workers)
{
    for (uint32_t n_left = 4; n_left <= 5; n_left++) {
        begin_with_backlog(0);
        facts.workers.slots = n_left;
        add_peer((struct replica_load){.slots = 50, .held = 60, .waiting = 10, .room = 3000});
        facts.workers.local = n_left + 1;
        ck_assert_int_eq(after_ms(6000)->state, HOLD_HOLDING);
        facts.workers.local = n_left;
        ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
        facts.workers.local = n_left + 1;
        settle();
        facts.workers.local = n_left;
        settle();
        ck_assert_int_eq(after_ms(100)->obstacle, n_left == 4 ? HOLD_TURNOVER : HOLD_NO_OBSTACLE);
    }
}
END_TEST

START_TEST(workers_that_go_with_the_daemons_connection_are_no_turnover)
{
    begin_with_backlog(0);
    facts.intake.link_is_up = false;
    settle();
    facts.intake.link_is_up = true;
    add_peer((struct replica_load){.slots = 1});
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(a_worker_that_no_step_has_seen_keeps_the_intake_awake)
{
    begin_with_backlog(0);
    for (int i = 0; i < 10; i++) {
        facts.workers.n_started++;
        ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    }
}
END_TEST

START_TEST(turnover_suspends_no_pause_or_limit_of_a_kind)
{
    begin_with_backlog(10000);
    facts.intake.limited = 1;
    add_peer((struct replica_load){.slots = 1});
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    ck_assert_int_eq(after_visits(100)->state, HOLD_HOLDING);
}
END_TEST

/* ---- paused kinds, whose jobs wait in spill queues ---- */

START_TEST(turnover_suspends_no_pause_whose_jobs_are_put_aside)
{
    begin_with_backlog(10000);
    facts.queue.paused_kinds = 1;
    add_peer((struct replica_load){.slots = 1});
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    ck_assert_int_eq(after_visits(100)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(idle_workers_are_no_stall_while_paused_jobs_are_put_aside)
{
    for (uint32_t startable = 0; startable < 2; startable++) {
        begin();
        n_ready = 100000;
        limit_for(1);
        facts.workers.has_room = true;
        facts.intake.startable = startable;
        for (int i = 0; i < 7; i++) {
            facts.queue.n_put_aside += 1000;
            after_ms(1000);
        }
        ck_assert_int_eq(hold.decision.obstacle, startable > 0 ? HOLD_STALL : HOLD_NO_OBSTACLE);
        ck_assert_int_eq(after_ms(startable > 0 ? 0 : 5200)->obstacle, HOLD_STALL);
    }
}
END_TEST

START_TEST(during_a_pause_it_sleeps_only_when_a_job_could_start_or_a_replica_has_workers)
{
    for (int has_peer = 0; has_peer < 2; has_peer++) {
        begin();
        facts.queue.paused_kinds = facts.queue.paused_lanes = 1;
        limit_for(1);
        limit_for(0);
        ck_assert_int_eq(after_ms(60000)->state, HOLD_HOLDING);
        if (has_peer)
            add_peer((struct replica_load){.slots = 1});
        else
            facts.intake.startable = 1;
        ck_assert_int_eq(settle()->obstacle, HOLD_IDLE);
    }
}
END_TEST

START_TEST(a_new_pause_wakes_it_until_a_job_could_start)
{
    begin();
    for (uint32_t kinds = 1; kinds <= 2; kinds++) {
        ck_assert_int_eq(after_ms(60000)->obstacle, HOLD_IDLE);
        facts.queue.paused_kinds = facts.queue.paused_lanes = kinds;
        ck_assert_int_eq(after_ms(60000)->state, HOLD_HOLDING);
        ck_assert_uint_gt(hold.decision.limit, 0);
        facts.intake.startable = 1;
        ck_assert_int_eq(settle()->obstacle, HOLD_IDLE);
        facts.intake.startable = 0;
    }
}
END_TEST

START_TEST(a_pause_does_not_wake_it_without_a_lane_or_if_the_queue_expires)
{
    for (int expires = 0; expires < 2; expires++) {
        begin();
        facts.queue.expires = expires;
        facts.queue.paused_lanes = expires;
        facts.queue.paused_kinds = 1;
        ck_assert_int_eq(after_ms(1000)->obstacle, HOLD_IDLE);
    }
}
END_TEST

START_TEST(the_intake_of_another_replica_is_no_worker)
{
    begin();
    options.idle_after = 0;
    add_peer((struct replica_load){0});
    ck_assert_int_eq(after_ms(5000)->state, HOLD_HOLDING);
    after_ms(15000); /* the next count of an idle queue */
    ck_assert_uint_eq(hold.count.consumers, 2);
    ck_assert_int_eq(hold.any_worker_at, 0);

    peer_load.slots = 1;
    after_ms(5000);
    ck_assert_int_eq(hold.any_worker_at, now);
    peer_load.slots = 0;
    after_ms(5000);
    ck_assert_int_eq(hold.any_worker_at, now - 5 * MONO_S);

    state_of_peer.state = HOLD_PASSING; /* so its consumer is a passed worker */
    after_ms(5000);
    ck_assert_int_eq(hold.any_worker_at, now);
}
END_TEST

START_TEST(the_subscription_that_the_intake_has_just_cancelled_is_no_worker)
{
    begin();
    facts.workers.local = 1;
    ck_assert_int_eq(after_ms(5000)->state, HOLD_HOLDING);
    facts.workers.local = 0;
    mono_t left_at = now;
    ck_assert_int_eq(after_ms(4900)->state, HOLD_HOLDING);
    ck_assert_uint_eq(hold.count.consumers, 1);
    now += 200 * MONO_MS;
    facts.answer.is_new = false;
    ck_assert_int_eq(hold_step(&hold, &options, &facts, now)->obstacle, HOLD_IDLE);
    facts.intake.least_subscribed = facts.intake.most_subscribed = facts.intake.counted = 0;
    (void)hold_step(&hold, &options, &facts, now); /* RabbitMQ has not been asked again yet */
    ck_assert_int_eq(hold.any_worker_at, left_at);
}
END_TEST

START_TEST(a_direct_consumer_is_a_worker_unless_the_count_of_an_expiring_queue_is_stale)
{
    for (int expires = 0; expires < 2; expires++) {
        begin();
        facts.queue.expires = expires;
        facts.workers.local = n_foreign = 1;
        after_ms(5000);
        ck_assert_int_eq(hold.any_worker_at, now);
        facts.workers.local = facts.workers.passed = 0;
        after_ms(60000);
        ck_assert_uint_gt(hold.count.consumers, 0);
        ck_assert_int_eq(hold.any_worker_at, expires ? now - 60 * MONO_S : now);
    }
}
END_TEST

static void hold_beside_two_replicas(uint32_t delivery_limit, bool one_goes)
{
    static const struct replica_load loads[2];
    static struct peer_state peer_states[2];
    begin();
    facts.queue = (struct hold_queue){.delivery_limit = delivery_limit};
    limit_for(1);
    state_of_peer = peer_states[0] = peer_states[1] = (struct peer_state){.is_told = true};
    peer_states[1].is_going = one_goes;
    facts.replicas = (struct hold_replicas){.loads = loads, .peer_states = peer_states, .n = 2};
}

START_TEST(it_steps_aside_unless_the_delivery_limit_is_two_above_the_replicas)
{
    hold_beside_two_replicas(0, false);
    ck_assert_int_eq(after_ms(8000)->state, HOLD_HOLDING);
    hold_beside_two_replicas(4, true);
    ck_assert_int_eq(after_ms(8000)->state, HOLD_HOLDING);
    hold_beside_two_replicas(4, false);
    ck_assert_int_eq(after_ms(6000)->state, HOLD_HOLDING);
    ck_assert(hold.decision.stays_at_minimum);
    ck_assert_int_eq(after_ms(2000)->obstacle, HOLD_RULE);
    ck_assert(hold.decision.passes_through && hold.decision.may_copy);
    facts.queue.delivery_limit = 5;
    ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(it_stays_aside_while_one_of_too_many_replicas_restarts)
{
    hold_beside_two_replicas(4, false);
    after_ms(8000);
    facts.replicas.n = 1;
    ck_assert_int_eq(after_ms(59000)->obstacle, HOLD_RULE);
    ck_assert_int_eq(after_ms(2000)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(replicas_step_aside_while_a_job_takes_two_fifths_of_the_timeout)
{
    hold_beside_two_replicas(0, false);
    options.timeout = 30 * MONO_S;
    facts.workers.mean_job = 11 * MONO_S;
    ck_assert_int_eq(after_ms(8000)->state, HOLD_HOLDING);
    facts.workers.mean_job = 13 * MONO_S;
    ck_assert_int_eq(after_ms(1000)->obstacle, HOLD_RULE);
    facts.workers.mean_job = 11 * MONO_S;
    facts.replicas.n = 0;
    ck_assert_int_eq(after_ms(59000)->obstacle, HOLD_RULE);
    ck_assert_int_eq(after_ms(3000)->state, HOLD_HOLDING);
}
END_TEST

/* ---- a dead node ---- */

static void hold_a_quorum_queue(void)
{
    begin_busy();
    facts.queue.is_classic = false;
    limit_for(1);
    ck_assert_int_eq(after_ms(2000)->state, HOLD_HOLDING);
}

/* Afterwards RabbitMQ counts `n_unknown` consumers besides the known ones. */
static void reconnect(mono_t down_for_ms, uint32_t n_unknown)
{
    facts.intake.link_is_up = false;
    after_ms(down_for_ms);
    facts.intake.link_is_up = true;
    n_foreign = n_unknown;
}

static void fail_over(uint32_t n_unknown)
{
    reconnect(300, n_unknown);
    facts.intake.n_failovers++;
}

START_TEST(it_holds_beside_its_own_dead_subscription_and_tells_the_replicas)
{
    hold_a_quorum_queue();
    fail_over(1);
    for (int i = 0; i < 100; i++)
        ck_assert_int_eq(after_ms(1000)->state, HOLD_HOLDING);
    ck_assert_uint_eq(settle()->peer_state.consumers, 2);
    fail_over(2);
    ck_assert_int_eq(after_ms(4000)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(passed_workers_die_with_the_node_too)
{
    hold_a_quorum_queue();
    facts.bypassed = true;
    facts.workers.local = 3;
    after_ms(5000);
    facts.workers.passed = 0;
    fail_over(3);
    facts.bypassed = false;
    after_ms(3000);
    facts.workers.local = 3;
    ck_assert_int_eq(after_ms(10000)->state, HOLD_HOLDING);
}
END_TEST

START_TEST(it_waits_for_a_replica_to_claim_its_dead_subscription)
{
    hold_a_quorum_queue();
    add_peer((struct replica_load){0});
    fail_over(2);
    ck_assert_int_eq(after_ms(4000)->obstacle, HOLD_FOREIGN);
    n_foreign--;
    state_of_peer.consumers++;
    ck_assert_int_eq(after_ms(10000)->state, HOLD_HOLDING);
}
END_TEST

/* The node returns and then a foreign consumer comes, or the other way round. */
START_TEST(a_foreign_consumer_cannot_take_the_place_of_a_dead_one)
{
    for (uint32_t between = 0; between <= 2; between += 2) {
        hold_a_quorum_queue();
        fail_over(1);
        after_ms(4000);
        n_foreign = between;
        ck_assert_int_eq(after_ms(2200)->passes_through, between > 0);
        n_foreign = 1;
        ck_assert_int_eq(after_ms(20000)->obstacle, HOLD_FOREIGN);
    }
}
END_TEST

START_TEST(a_worker_that_fails_over_to_rabbitmq_is_not_taken_for_dead)
{
    hold_a_quorum_queue();
    facts.workers.local = 2;
    after_ms(2000);
    facts.workers.local = 1;
    fail_over(1);
    ck_assert_int_eq(after_ms(3000)->obstacle, HOLD_FOREIGN);
    ck_assert_uint_eq(after_ms(30000)->peer_state.consumers, 1);
    facts.workers.local++;
    ck_assert_int_eq(after_ms(20000)->obstacle, HOLD_FOREIGN);
}
END_TEST

START_TEST(an_excess_after_a_reconnect_is_foreign_when_in_doubt)
{
    enum { SAME_NODE, CLASSIC, LONG_OUTAGE, EARLIER_EXCESS, N_DOUBTS };
    for (int doubt = 0; doubt < N_DOUBTS; doubt++) {
        hold_a_quorum_queue();
        facts.queue.is_classic = doubt == CLASSIC;
        n_foreign = doubt == EARLIER_EXCESS;
        after_ms(1000);
        reconnect(doubt == LONG_OUTAGE ? 31000 : 300, 1);
        facts.intake.n_failovers += doubt != SAME_NODE;
        ck_assert_msg(after_ms(20000)->obstacle == HOLD_FOREIGN, "doubt %d", doubt);
    }
}
END_TEST

/* The node dies with the intake's subscription, and with the cancelled ones of workers that have moved to the proxy. */
static void fail_over_with_cancelled(uint32_t n_cancelled, uint32_t n_unknown)
{
    facts.workers.cancelled = n_cancelled;
    after_ms(2000);
    facts.workers.cancelled = 0;
    fail_over(n_unknown);
}

static void assert_holds_for_s(int seconds)
{
    for (int i = 0; i < 10 * seconds; i++)
        ck_assert_int_eq(after_ms(100)->state, HOLD_HOLDING);
}

START_TEST(it_holds_on_when_rabbitmq_forgets_its_cancelled_consumers)
{
    for (int timeout_s = 0; timeout_s <= 60; timeout_s += 60) {
        for (uint32_t n_cancelled = 1; n_cancelled <= 3; n_cancelled++) {
            hold_a_quorum_queue();
            fail_over_with_cancelled(n_cancelled, 1 + n_cancelled);
            assert_holds_for_s(timeout_s);
            n_foreign = 1;
            assert_holds_for_s(60);
            ck_assert_uint_eq(settle()->peer_state.consumers, 2);
        }
    }
}
END_TEST

START_TEST(two_replicas_each_give_up_their_own_cancelled_consumers)
{
    hold_a_quorum_queue();
    add_peer((struct replica_load){0});
    fail_over_with_cancelled(1, 2);
    state_of_peer.consumers += 2;
    assert_holds_for_s(60);
    n_foreign = 0; /* the count falls by two, of which the peer still claims one */
    ck_assert_uint_eq(after_ms(800)->peer_state.consumers, 2);
    n_foreign++;
    state_of_peer.consumers--;
    assert_holds_for_s(60);
}
END_TEST

/* The count falls because the node returns, or only by the cancelled consumer. */
START_TEST(a_foreign_consumer_cannot_take_the_place_of_a_forgotten_one)
{
    for (uint32_t left = 0; left <= 1; left++) {
        hold_a_quorum_queue();
        fail_over_with_cancelled(1, 2);
        assert_holds_for_s(4);
        n_foreign = left;
        assert_holds_for_s(2);
        n_foreign++;
        ck_assert_int_eq(after_ms(3000)->obstacle, HOLD_FOREIGN);
    }
}
END_TEST

START_TEST(a_worker_that_fails_over_is_not_taken_for_its_cancelled_subscription)
{
    hold_a_quorum_queue();
    facts.workers.local = 2;
    fail_over_with_cancelled(1, 2);
    facts.workers.local = 1;
    ck_assert_int_eq(after_ms(3000)->obstacle, HOLD_FOREIGN);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        it_starts_asleep_and_holds_in_proportion_to_the_slots,
        it_takes_no_job_before_a_peer_query_can_count_it,
        the_limit_falls_when_half_would_do,
        the_limit_is_rounded_up_to_whole_channels,
        the_limit_of_a_quorum_queue_stays_above_its_prefetch,
        it_sleeps_after_idle_after_without_workers,
        it_does_not_sleep_while_a_redelivery_is_awaited,
        it_sleeps_although_waiting_jobs_await_their_renewal,
        without_idle_after_it_holds_the_whole_window,
        a_deep_window_lasts_until_another_replica_consumes,
        it_lets_go_for_an_idle_replica_only_if_no_job_is_ready,
        bound_workers_get_one_job_for_each_slot_during_an_obstacle,
        workers_pass_while_a_rule_a_bypass_or_a_refusal_lasts,
        a_backlog_that_may_have_used_a_twentieth_of_its_ttl_stays_in_rabbitmq,
        workers_pass_after_five_seconds_without_a_link_or_at_a_refused_login,
        a_foreign_consumer_doubles_the_pause_before_holding_only_if_jobs_had_to_go_back,
        a_free_worker_stalls_while_jobs_wait_at_a_replica_that_has_workers,
        a_quorum_queue_that_stops_delivering_gets_a_new_channel,
        a_setback_gives_the_backlog_back_at_once_although_bound_workers_stay,
        a_drain_does_not_wait_for_jobs_that_may_be_with_another_consumer,
        always_holds_despite_shadow_mode_and_foreign_consumers,
        no_job_starts_while_an_answer_is_late,
        a_worker_that_polls_gets_more_patience,
        an_ack_behind_a_question_gets_its_own_while_jobs_go_on,
        a_pause_counts_towards_the_five_seconds_without_a_link,
        a_refused_question_proves_the_link,
        the_patience_is_twice_the_round_trip,
        an_answer_may_wait_behind_deliveries,
        bound_workers_pause_too,
        zeros_pause_at_once_and_renew_the_waiting_jobs_if_they_have_lasted_two_seconds,
        beside_another_replica_a_short_partition_renews_the_waiting_jobs_too,
        a_replica_that_shows_only_after_a_short_partition_renews_the_waiting_jobs,
        zeros_that_end_between_two_questions_after_two_seconds_renew_the_waiting_jobs,
        without_workers_no_job_stays_on_a_cancelled_subscription,
        if_too_many_acks_may_be_lost_the_channel_closes_a_second_after_the_queue_is_back,
        after_a_short_partition_no_job_starts_until_the_queue_has_delivered_again,
        without_a_delivery_jobs_start_two_seconds_after_an_election_and_at_once_after_a_delay,
        after_zeros_an_unknown_consumer_may_be_a_lost_settlement_so_the_channel_closes,
        without_a_subscription_the_workers_may_get_the_held_jobs_from_rabbitmq,
        an_intake_that_is_subscribed_already_also_needs_a_count_to_hold,
        an_old_count_does_not_show_that_no_job_is_ready,
        zeros_during_a_cancel_do_not_show_an_empty_queue,
        lasting_zeros_pass_the_workers_but_cancel_no_subscription_until_a_stop,
        jobs_that_go_back_are_not_taken_for_a_backlog_behind_the_others,
        returned_jobs_get_the_workers_slots_and_room_for_jobs_that_cannot_start,
        paused_jobs_get_no_room_while_the_daemon_may_be_in_a_crash_loop,
        a_quorum_queue_is_held_only_as_far_as_the_workers_get_in_half_the_consumer_timeout,
        workers_that_connect_for_each_job_widen_the_intake_if_the_backlog_fits,
        behind_a_deeper_backlog_they_are_passed_until_they_stay_or_it_fits,
        workers_that_stay_or_finish_a_held_job_are_no_turnover,
        a_replica_stays_at_minimum_while_another_has_returned_jobs,
        a_replica_that_its_workers_have_left_gives_up_at_once_for_an_idle_one,
        beside_a_busy_replica_it_gives_up_when_it_has_waited_in_vain_twice,
        it_gives_up_within_a_second_if_the_other_replica_has_just_got_its_first_worker,
        a_second_handover_after_a_departure_is_turnover_only_among_few_workers,
        workers_that_go_with_the_daemons_connection_are_no_turnover,
        a_worker_that_no_step_has_seen_keeps_the_intake_awake,
        turnover_suspends_no_pause_or_limit_of_a_kind,
        turnover_suspends_no_pause_whose_jobs_are_put_aside,
        idle_workers_are_no_stall_while_paused_jobs_are_put_aside,
        during_a_pause_it_sleeps_only_when_a_job_could_start_or_a_replica_has_workers,
        jobs_that_go_back_after_the_last_worker_are_counted_soon,
        an_idle_queue_of_a_few_notices_a_foreign_consumer_within_seconds,
        a_new_pause_wakes_it_until_a_job_could_start,
        a_pause_does_not_wake_it_without_a_lane_or_if_the_queue_expires,
        the_intake_of_another_replica_is_no_worker,
        the_subscription_that_the_intake_has_just_cancelled_is_no_worker,
        a_direct_consumer_is_a_worker_unless_the_count_of_an_expiring_queue_is_stale,
        it_steps_aside_unless_the_delivery_limit_is_two_above_the_replicas,
        it_stays_aside_while_one_of_too_many_replicas_restarts,
        replicas_step_aside_while_a_job_takes_two_fifths_of_the_timeout,
        it_holds_beside_its_own_dead_subscription_and_tells_the_replicas,
        passed_workers_die_with_the_node_too,
        it_waits_for_a_replica_to_claim_its_dead_subscription,
        a_foreign_consumer_cannot_take_the_place_of_a_dead_one,
        a_worker_that_fails_over_to_rabbitmq_is_not_taken_for_dead,
        an_excess_after_a_reconnect_is_foreign_when_in_doubt,
        it_holds_on_when_rabbitmq_forgets_its_cancelled_consumers,
        two_replicas_each_give_up_their_own_cancelled_consumers,
        a_foreign_consumer_cannot_take_the_place_of_a_forgotten_one,
        a_worker_that_fails_over_is_not_taken_for_its_cancelled_subscription,
        NULL};
    return suite_of("hold", tests);
}
