#include "core/gain/gain.h"

#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/pipeline/scheduler.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MOST_JOBS = 4000, MOST_WORKERS = 8 };

#define BEGIN (1000 * MONO_S)

struct planned {
    mono_t at, duration;
    const char *kind;
    uint8_t rank;
    mono_t fails_after; /* its first attempt fails after this time, unless that is 0 */
    bool has_failed;
};

/* Real scheduler and wait recorder, with workers under a virtual clock that steps from event to event. */
struct world {
    struct planned jobs[MOST_JOBS];
    size_t n_jobs;
    unsigned workers, workers_later; /* the second applies from `change_at` on, unless it is 0 */
    mono_t change_at, absent_until, stop_at, gap;
    unsigned gap_one_in;    /* only one job in so many is followed by the gap; 0 for all */
    unsigned report_one_in; /* 0 for all */
    bool has_no_durations;
    /* The wait recorder sees a job only when a worker gets it, and counts the others ten times a second. */
    bool is_passed;
    /* In Harbinger's order, so many workers get no job from `change_at` on. The wait recorder is told once a second. */
    unsigned starved;
    int reserve; /* in Harbinger's order */
    bool is_bypassed;
    bool is_fifo, rations; /* these and the next only affect the replay */
    unsigned high_per_normal;
    enum gain_order order;

    struct waits *waits;
    double mean_ms; /* the true mean latency of the jobs that have ended */
};

struct worker {
    struct hb_delivery delivery;
    mono_t ends_at, free_at; /* ends_at is 0 without a job */
};

static struct world world;

static void plan(mono_t at, const char *kind, double ms)
{
    world.jobs[world.n_jobs++] = (struct planned){
        .at = BEGIN + at, .duration = (mono_t)(ms * (double)MONO_MS), .kind = kind};
}

/* Nine of ten jobs are short. The load is given for four workers. */
static void plan_mix(uint64_t seed, double load, double short_ms, double long_ms)
{
    struct rng rng = {seed};
    double every_ms = (0.9 * short_ms + 0.1 * long_ms) / 4 / load, at_ms = 0;
    world = (struct world){.workers = 4};
    while (world.n_jobs < MOST_JOBS) {
        bool is_long = rng_unit(&rng) < 0.1;
        at_ms -= every_ms * log(1 - rng_unit(&rng));
        plan((mono_t)(at_ms * (double)MONO_MS), is_long ? "long" : "short",
             (is_long ? long_ms : short_ms) * (0.5 + rng_unit(&rng)));
    }
}

static struct gain_options options_for(enum gain_order measured)
{
    struct gain_options o = {.measured = measured};
    hb_predictor_options_init(&o.predictor);
    hb_broker_options_init(&o.broker);
    o.predictor.rule = HB_RULE_SEPT;
    o.broker.order = HB_ORDER_SEPT;
    return o;
}

static void on_arrived(void *ctx, struct job_listener_id id, const struct job *job,
                       const struct decision *d, mono_t at)
{
    struct waits_arrival a = {
        .key = {d->key.raw, d->key.n}, .at = at, .level = d->level, .rank = job->priority};
    if (!world.is_passed)
        waits_arrived(world.waits, &a, at);
}

static void see_passed(const struct hb_delivery *d, mono_t now)
{
    struct waits_arrival a = {.key = d->lesson.key, .at = now, .is_passed = true};
    waits_arrived(world.waits, &a, now);
}

/* Takes the counts that are due before `until`. */
static void count_waiting(struct scheduler *s, mono_t *due_at, mono_t until)
{
    struct hb_broker_stats stats;
    hb_broker_stats(scheduler_broker(s), &stats);
    for (; world.is_passed && *due_at < until; *due_at += 100 * MONO_MS)
        waits_counted(world.waits, stats.waiting, *due_at);
}

static mono_t next_attempt_of(const struct planned *j)
{
    return j->fails_after > 0 && !j->has_failed ? j->fails_after : j->duration;
}

/* As in RabbitMQ, a requeued job keeps its place. */
static struct broker_retry requeue(void *ctx, void *owner, bool failed)
{
    return (struct broker_retry){.keeps_place = true};
}

static void fail_job(struct scheduler *s, struct worker *w, mono_t now)
{
    struct planned *j = w->delivery.owner;
    struct hb_settlement nack = {.id = w->delivery.id,
                                 .token = w->delivery.token,
                                 .duration_ms = mono_to_ms(j->fails_after)};
    ck_assert_int_eq(hb_broker_nack(scheduler_broker(s), &nack, now), HB_BROKER_OK);
    waits_failed(world.waits, nack.id, nack.duration_ms, now);
    j->has_failed = true;
    *w = (struct worker){.free_at = now};
}

static void end_job(struct scheduler *s, struct worker *w, mono_t now)
{
    const struct planned *j = w->delivery.owner;
    if (j->fails_after > 0 && !j->has_failed) {
        fail_job(s, w, now);
        return;
    }
    struct hb_settlement ack = {
        .id = w->delivery.id, .token = w->delivery.token, .duration_ms = mono_to_ms(j->duration)};
    ck_assert_int_eq(hb_broker_ack(scheduler_broker(s), &ack, now), HB_BROKER_OK);
    if (world.report_one_in == 0 || ack.id % world.report_one_in == 0)
        waits_finished(world.waits, ack.id, world.has_no_durations ? -1 : ack.duration_ms, now);
    world.mean_ms += mono_to_ms(now - j->at) / (double)world.n_jobs;
    bool has_gap = world.gap_one_in == 0 || ack.id % world.gap_one_in == 0;
    *w = (struct worker){.free_at = now + (has_gap ? world.gap : 0)};
}

static mono_t soonest(mono_t next, mono_t at, mono_t now)
{
    return at > now ? mono_min(next, at) : next;
}

/* Returns the time of the workers' next event. */
static mono_t work(struct scheduler *s, struct worker workers[MOST_WORKERS], mono_t now)
{
    bool is_later = world.workers_later > 0 && now >= BEGIN + world.change_at;
    unsigned n = now < BEGIN + world.absent_until ? 0
                 : is_later                       ? world.workers_later
                                                  : world.workers;
    mono_t next = soonest(MONO_NEVER, BEGIN + world.absent_until, now);
    if (world.order == GAIN_HARBINGER && now >= BEGIN + world.change_at)
        n -= world.starved;
    for (struct worker *w = workers; w < workers + MOST_WORKERS; w++) {
        if (w->ends_at != 0 && w->ends_at <= now)
            end_job(s, w, now);
        if (w < workers + n && w->ends_at == 0 && w->free_at <= now &&
            hb_broker_pull_unleased(scheduler_broker(s), 0, now, &w->delivery) == HB_BROKER_OK) {
            w->ends_at = now + next_attempt_of(w->delivery.owner);
            if (world.is_passed)
                see_passed(&w->delivery, now);
        }
        next = soonest(soonest(next, w->ends_at, now), w->free_at, now);
    }
    return next;
}

static void count_slots(struct scheduler *s, mono_t *due_at, mono_t until)
{
    struct hb_broker_stats stats;
    hb_broker_stats(scheduler_broker(s), &stats);
    for (; (world.starved > 0 || world.reserve != 0) && *due_at < until; *due_at += MONO_S)
        waits_staffed(world.waits, world.workers,
                      stats.waiting > 0 ? world.workers - (uint32_t)stats.in_flight : 0, *due_at);
}

static mono_t serve(struct scheduler *s)
{
    struct worker workers[MOST_WORKERS] = {0};
    mono_t stop_at = world.stop_at > 0 ? BEGIN + world.stop_at : MONO_NEVER;
    struct planned *j = world.jobs, *end = j + world.n_jobs;
    for (mono_t now = j->at, count_at = now, staff_at = now;;) {
        for (; j < end && j->at <= now; j++) {
            j->has_failed = false;
            struct job job = {
                .app_id = text_of("p"), .type = text_of(j->kind), .priority = j->rank};
            struct scheduler_message m = {.job = &job, .owner = j, .rank = j->rank};
            ck_assert_int_eq(scheduler_submit(s, &m, now), HB_BROKER_OK);
        }
        mono_t next = mono_min(work(s, workers, now), j < end ? j->at : MONO_NEVER);
        if (next >= stop_at)
            return now;
        count_waiting(s, &count_at, next);
        count_slots(s, &staff_at, next);
        now = next;
    }
}

/* Serves the planned jobs in this order, and returns what `harbinger gain` would then say. */
static struct gain play(enum gain_order order)
{
    struct gain_options o = options_for(order);
    struct err err = {0};
    struct pipeline_options p = {
        .rules = {.mode = order == GAIN_FIFO ? PIPELINE_SHADOW : PIPELINE_PREDICTIVE,
                  .key = {.producer = {{KEY_APP_ID, NULL}},
                          .n_producer = 1,
                          .label = {{KEY_TYPE, NULL}},
                          .n_label = 1,
                          .families = true},
                  .max_duration_ms = 1e9},
        .predictor = o.predictor};
    struct pipeline *pipeline = pipeline_new(&p, &err);
    struct scheduler_options so = {.pipeline = pipeline, .broker = o.broker};
    so.broker.order = order == GAIN_FIFO ? HB_ORDER_FIFO : HB_ORDER_SEPT;
    struct scheduler *s = scheduler_new(&so, &err);
    ck_assert_msg(s != NULL, "%s", err.msg);
    broker_set_judge(scheduler_broker(s), requeue, NULL);
    world.mean_ms = 0;
    world.order = order;
    o.is_bypassed = world.is_bypassed;
    o.reserve = world.reserve;
    o.is_fifo = world.is_fifo;
    o.rations = world.rations;
    o.high_per_normal = world.high_per_normal;
    scheduler_set_reserve(s, world.reserve, world.workers);
    world.waits = waits_new(pipeline_predictor(pipeline), (struct hash_seed){1, 2});
    pipeline_set_wait_recorder(pipeline, &(struct job_listener){.arrived = on_arrived});
    mono_t now = serve(s);
    waits_tick(world.waits, world.stop_at > 0, 0, now);

    struct waits_record record;
    struct gain g;
    ck_assert_int_eq(waits_copy_record(world.waits, now, &record), 0);
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    waits_record_fini(&record);
    waits_free(world.waits);
    scheduler_free(s);
    pipeline_free(pipeline);
    return g;
}

static double ratio_of(const struct gain *g)
{
    return g->by[GAIN_HARBINGER].mean_ms / g->by[GAIN_FIFO].mean_ms;
}

/* Plays both orders. Each must tell the true change within `points`. Returns the workers that shadow mode has seen. */
static unsigned check_both_ways(double points)
{
    struct gain foretold = play(GAIN_FIFO), told = play(GAIN_HARBINGER);
    double real = told.by[GAIN_HARBINGER].mean_ms / foretold.by[GAIN_FIFO].mean_ms;
    unsigned workers = foretold.workers;
    ck_assert_double_lt(real, 0.9);
    ck_assert_double_eq_tol(ratio_of(&foretold), real, points / 100);
    ck_assert_double_eq_tol(ratio_of(&told), real, points / 100);
    gain_fini(&foretold);
    gain_fini(&told);
    return workers;
}

static void check_verdict(enum gain_order order, enum gain_finding finding, const char *words)
{
    char verdict[GAIN_VERDICT_BYTES];
    struct gain g = play(order);
    gain_verdict(&g, verdict);
    ck_assert_msg(g.finding == finding && strstr(verdict, words) != NULL, "%s", verdict);
    gain_fini(&g);
}

START_TEST(the_measured_figures_are_exact)
{
    world = (struct world){.workers = 1};
    for (int i = 0; i < 100; i++)
        plan(0, i % 2 ? "b" : "a", 10);
    struct gain g = play(GAIN_FIFO);
    const struct gain_figures *f = &g.by[GAIN_FIFO];
    ck_assert(g.n_jobs == 100 && g.workers == 1 && g.span == MONO_S && g.n_kinds == 2);
    ck_assert_double_eq_tol(f->mean_ms, 505, 1e-6);
    ck_assert_double_eq_tol(f->median_ms, 500, 1e-6);
    ck_assert_double_eq_tol(f->p99_ms, 990, 1e-6);
    ck_assert_double_eq_tol(f->longest_wait_ms, 990, 1e-6);
    ck_assert_double_eq_tol(g.kinds[0].by[GAIN_FIFO].mean_ms + g.kinds[1].by[GAIN_FIFO].mean_ms,
                            1010, 1e-6);
    gain_fini(&g);
}
END_TEST

START_TEST(each_order_tells_the_other)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        plan_mix(seed, 0.95, 10, 300);
        ck_assert_uint_eq(check_both_ways(5), 4);
    }
}
END_TEST

START_TEST(passed_jobs_and_counts_foretell_too)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        plan_mix(seed, seed <= 2 ? 0.95 : 0.85, 10, 300);
        struct gain told = play(GAIN_HARBINGER), seen = play(GAIN_FIFO);
        world.is_passed = true;
        struct gain foretold = play(GAIN_FIFO);
        double real = told.by[GAIN_HARBINGER].mean_ms / seen.by[GAIN_FIFO].mean_ms;
        ck_assert_double_eq_tol(ratio_of(&foretold), real, 0.05);
        gain_fini(&told);
        gain_fini(&seen);
        gain_fini(&foretold);
    }
}
END_TEST

START_TEST(passed_jobs_do_not_count_as_harbingers_order)
{
    struct recorded_job jobs[60];
    struct gain_options o = options_for(GAIN_HARBINGER);
    for (unsigned i = 0; i < ARRAY_SIZE(jobs); i++)
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN + i * MONO_S,
                                        .ended_at = BEGIN + i * MONO_S + 10 * MONO_MS,
                                        .duration_ms = 10,
                                        .kind = KINDS_NONE,
                                        .state = RECORDED_FINISHED,
                                        .is_passed = i < 35};
    struct waits_record record = {.jobs = jobs, .n_jobs = ARRAY_SIZE(jobs)};
    struct gain g;
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    ck_assert_uint_eq(g.n_jobs, 25);
    gain_fini(&g);
}
END_TEST

/* A worker's permission check takes RabbitMQ's next ready job, which is newer than all that Harbinger holds. */
START_TEST(held_jobs_still_wait_after_a_passed_one_has_overtaken_them)
{
    enum { N_DONE = 30, N_HELD = 200 };
    struct recorded_job jobs[N_DONE + N_HELD + 1];
    struct gain_options o = options_for(GAIN_HARBINGER);
    for (unsigned i = 0; i < ARRAY_SIZE(jobs); i++) {
        bool is_passed = i == N_DONE + N_HELD, has_ended = i < N_DONE || is_passed;
        mono_t end = BEGIN + 10 * MONO_MS * (is_passed ? 1 : i + 2);
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN,
                                        .ended_at = has_ended ? end : RECORDED_NEVER,
                                        .duration_ms = has_ended ? 10 : -1,
                                        .kind = KINDS_NONE,
                                        .state = has_ended ? RECORDED_FINISHED : RECORDED_OPEN,
                                        .is_passed = is_passed};
    }
    struct waits_record record = {
        .jobs = jobs, .n_jobs = ARRAY_SIZE(jobs), .has_backlog = true, .taken_at = BEGIN + MONO_S};
    struct gain g;
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    ck_assert(gain_has_figures(&g));
    ck_assert_uint_eq(g.n_open, N_HELD);
    ck_assert_uint_eq(g.n_jobs, N_DONE + N_HELD);
    gain_fini(&g);
}
END_TEST

START_TEST(the_time_between_two_jobs_is_found)
{
    plan_mix(4, 0.85, 10, 300);
    world.gap = 5 * MONO_MS;
    ck_assert_uint_eq(check_both_ways(5), 4);
}
END_TEST

/* Workers that are short of CPU lose much time after a few jobs, and none after the others. */
START_TEST(uneven_times_between_jobs_are_found)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        plan_mix(seed, 0.9, 10, 300);
        world.gap = 100 * MONO_MS;
        world.gap_one_in = 17;
        ck_assert_uint_eq(check_both_ways(2), 4);
    }
}
END_TEST

/* Harbinger serves these attempts after the peak. FIFO would have spent the time on them in the middle of it. */
START_TEST(failed_attempts_move_with_their_jobs)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        plan_mix(seed, 0.9, 10, 300);
        for (size_t i = 0; i < world.n_jobs / 2; i++)
            world.jobs[i].fails_after = world.jobs[i].kind[0] == 'l' && i % 4 == 0 ? 2 * MONO_S : 0;
        ck_assert_uint_eq(check_both_ways(3), 4);
    }
}
END_TEST

START_TEST(a_changing_number_of_workers_is_followed)
{
    plan_mix(5, 1, 10, 300);
    world.workers = 3;
    world.workers_later = 8;
    world.change_at = 20 * MONO_S;
    check_both_ways(5);
}
END_TEST

/* Without the slot history, this looks like the test above in reverse, and FIFO would get the blame too. */
START_TEST(workers_that_sat_idle_count_against_harbinger)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        plan_mix(seed, 0.9, 100, 300);
        world.starved = 1;
        world.change_at = (mono_t)(seed - 1) * 30 * MONO_S;
        struct gain fifo = play(GAIN_FIFO), told = play(GAIN_HARBINGER);
        double real = told.by[GAIN_HARBINGER].mean_ms / fifo.by[GAIN_FIFO].mean_ms;
        ck_assert_double_gt(real, 2);
        ck_assert_double_eq_tol(ratio_of(&told), real, 0.1 * real);
        ck_assert_double_eq_tol(told.idle_share, 0.2, 0.06);
        ck_assert_uint_eq(told.workers, 4);
        gain_fini(&fifo);
        gain_fini(&told);
    }
    check_verdict(GAIN_HARBINGER, GAIN_WORSE, "workers sat idle for");
}
END_TEST

START_TEST(a_long_slot_history_keeps_its_idle_time_and_never_adds_slots)
{
    static struct slot_history s;
    struct rng rng = {1};
    uint32_t slots[5000];
    double idle = 0;
    for (size_t i = 0; i < ARRAY_SIZE(slots); i++) {
        uint32_t n = rng_next(&rng) % 3;
        slots[i] = 3 + rng_next(&rng) % 2;
        slot_history_note(&s, slots[i], n, BEGIN + (mono_t)i * MONO_S);
        idle += n * (double)MONO_S;
    }
    ck_assert_double_eq_tol(slot_history_idle(&s, 0, BEGIN + 5000 * MONO_S), idle, 1e-3 * idle);
    for (size_t i = 0; i < ARRAY_SIZE(slots); i++) {
        mono_t at = BEGIN + (mono_t)i * MONO_S;
        uint32_t known = slot_history_slots(&s, at, at + MONO_MS);
        ck_assert(known >= 3 && known <= slots[i]);
    }
    ck_assert_uint_eq(slot_history_slots(&s, BEGIN - 1, BEGIN + 1), 0);
}
END_TEST

/* A reserve changes the idle slots every few seconds, for as long as the daemon runs. */
START_TEST(a_busy_slot_history_remembers_its_slots_and_recent_idle_time)
{
    enum { SECONDS = 50000, LATELY = 2000 };
    static struct slot_history s;
    mono_t end = BEGIN + SECONDS * MONO_S;
    slot_history_note(&s, 0, 0, BEGIN);
    for (uint32_t i = 1; i < SECONDS; i++)
        slot_history_note(&s, 4, i % 2 + (i >= SECONDS - LATELY), BEGIN + i * MONO_S);
    ck_assert_uint_eq(slot_history_slots(&s, BEGIN + 2 * MONO_S, end), 4);
    ck_assert_double_eq_tol(slot_history_idle(&s, end - LATELY * MONO_S, end) / (double)MONO_S,
                            1.5 * LATELY, 0.05 * LATELY);
}
END_TEST

static const struct gain_figures *harbinger_of(const struct gain *g, bool is_short)
{
    return &g->kinds[is_short].by[GAIN_HARBINGER];
}

/* Long jobs have the most work, so they are the first kind. */
START_TEST(the_reserve_is_foretold_and_its_idle_slots_count)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        plan_mix(seed, 0.6, 20, 2000);
        struct gain fifo = play(GAIN_FIFO), off = play(GAIN_HARBINGER);
        world.reserve = SCHEDULER_RESERVE_AUTO;
        struct gain shadow = play(GAIN_FIFO), on = play(GAIN_HARBINGER);
        double real = on.by[GAIN_HARBINGER].mean_ms / fifo.by[GAIN_FIFO].mean_ms;
        double long_ms = harbinger_of(&on, false)->mean_ms;
        ck_assert_double_gt(long_ms, 1.1 * harbinger_of(&off, false)->mean_ms);
        ck_assert_double_eq_tol(ratio_of(&shadow), real, 0.05);
        ck_assert_double_eq_tol(ratio_of(&on), real, 0.05);
        ck_assert(on.workers == 4 && on.idle_share > 0.03);
        struct gain *const all[] = {&fifo, &off, &shadow, &on};
        for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
            const struct gain_reserve *r = &all[i]->reserve;
            ck_assert(r->has_withheld && r->is_on == (i >= 2));
            ck_assert_uint_eq(r->short_jobs.n_jobs, on.kinds[1].n_jobs);
            ck_assert_double_lt(r->short_jobs.with.mean_ms, r->short_jobs.without.mean_ms / 2);
            ck_assert_double_eq_tol(r->long_jobs.with.mean_ms, long_ms, 0.05 * long_ms);
        }
        for (size_t i = 0; i < ARRAY_SIZE(all); i++)
            gain_fini(all[i]);
    }
}
END_TEST

START_TEST(a_reserve_without_short_jobs_changes_nothing)
{
    plan_mix(1, 0.6, 100, 300);
    struct gain g = play(GAIN_FIFO);
    ck_assert(g.reserve.is_possible && !g.reserve.has_withheld);
    ck_assert_uint_eq(g.reserve.long_jobs.n_jobs, MOST_JOBS);
    ck_assert_double_eq_tol(g.reserve.long_jobs.with.mean_ms, g.by[GAIN_HARBINGER].mean_ms, 1e-6);
    gain_fini(&g);
}
END_TEST

START_TEST(a_time_without_workers_is_kept)
{
    plan_mix(6, 0.8, 10, 300);
    world.absent_until = 10 * MONO_S;
    ck_assert_uint_eq(check_both_ways(5), 4);
}
END_TEST

START_TEST(jobs_that_still_wait_count_in_both_orders)
{
    plan_mix(7, 2, 10, 300);
    world.stop_at = 15 * MONO_S;
    check_both_ways(5);
    struct gain g = play(GAIN_HARBINGER);
    ck_assert_uint_gt(g.n_open, 100);
    gain_fini(&g);
}
END_TEST

/* The daemon has learned both kinds by the time at which somebody reads the forecast. */
START_TEST(a_burst_at_a_cold_start_is_foretold_for_known_kinds)
{
    for (mono_t every = MONO_US; every < 4 * MONO_MS; every += every / 4) {
        world = (struct world){.workers = 1};
        for (int i = 0; i < 100; i++)
            plan(i * every, i % 2 ? "long" : "short", i % 2 ? 60 : 4);
        struct gain g = play(GAIN_FIFO);
        ck_assert_msg(ratio_of(&g) < 0.7, "%.2f at %.3f ms", ratio_of(&g), mono_to_ms(every));
        struct gain cold = play(GAIN_HARBINGER);
        ck_assert_double_eq_tol(cold.by[GAIN_HARBINGER].mean_ms / g.by[GAIN_FIFO].mean_ms,
                                ratio_of(&g), 0.06);
        gain_fini(&cold);
        gain_fini(&g);
    }
}
END_TEST

static double foretold_ratio(void)
{
    struct gain g = play(GAIN_FIFO);
    double ratio = ratio_of(&g);
    gain_fini(&g);
    return ratio;
}

START_TEST(the_forecast_knows_what_a_quorum_work_queue_can_do)
{
    world = (struct world){.workers = 1};
    for (int i = 0; i < 1000; i++)
        plan(i * (10 * MONO_MS), i % 5 ? "short" : "long", i % 5 ? 2 : 60);
    double strict = foretold_ratio();
    world.high_per_normal = 2;
    ck_assert_double_gt(foretold_ratio(), 0.9);
    world.rations = true;
    ck_assert_double_lt(foretold_ratio(), 0.8);
    ck_assert_double_gt(foretold_ratio(), strict + 0.1);
    world.is_fifo = true;
    ck_assert_double_eq(foretold_ratio(), 1);
    check_verdict(GAIN_FIFO, GAIN_NO_PRIORITIES, "use the proxy");
}
END_TEST

/* The place at which RabbitMQ 4.2.5 serves the one normal job among high ones. */
static const struct {
    const char *arrive;
    double place;
} turns[] = {{"nhhhhhhhh", 3}, {"hhnhhhhhh", 3}, {"hhhnhhhhh", 6}, {"hhhhhnhhh", 6}};

START_TEST(the_replay_serves_two_priorities_as_rabbitmq_does)
{
    for (size_t t = 0; t < ARRAY_SIZE(turns); t++) {
        world = (struct world){.workers = 1, .high_per_normal = 2};
        for (int i = 0; i < 99; i++) {
            bool is_high = turns[t].arrive[i % 9] == 'h';
            plan(i / 9 * MONO_S, is_high ? "high" : "normal", 10);
            world.jobs[i].rank = is_high;
        }
        struct gain g = play(GAIN_HARBINGER);
        ck_assert_double_eq_tol(g.kinds[1].by[GAIN_FIFO].mean_ms, 10 * turns[t].place, 1);
        gain_fini(&g);
    }
}
END_TEST

START_TEST(two_priorities_do_no_harm_to_a_burst_of_mostly_short_jobs)
{
    world = (struct world){.workers = 1, .high_per_normal = 2, .rations = true};
    for (int i = 0; i < 196; i++)
        plan(i / 98 * (30 * MONO_S), i % 98 % 12 == 0 ? "long" : "short",
             i % 98 % 12 == 0 ? 1000 : 20);
    ck_assert_double_lt(foretold_ratio(), 1);
}
END_TEST

START_TEST(a_verdict_on_two_priorities_says_what_gains_more)
{
    char verdict[GAIN_VERDICT_BYTES];
    struct gain_kind payer = {
        .key = {.n = 100}, .by = {{.mean_ms = 1}, {.mean_ms = 100}}, .luck = {0, 200}};
    memset(payer.key.raw, 'k', payer.key.n);
    struct gain g = {.has_two_priorities = true,
                     .is_sidecar = true,
                     .by = {{.mean_ms = 900, .p99_ms = 1000}, {.mean_ms = 500, .p99_ms = 9000}},
                     .kinds = &payer,
                     .n_kinds = 1};
    for (g.finding = GAIN_NO_WAITS; g.finding <= GAIN_WORSE; g.finding++) {
        gain_notes(&g, verdict);
        ck_assert_msg(strstr(verdict, "can gain more.") != NULL, "%s", verdict);
    }
}
END_TEST

START_TEST(kinds_with_one_job_each_get_no_hindsight)
{
    static char names[400][8];
    world = (struct world){.workers = 1};
    for (int i = 0; i < 400; i++) {
        snprintf(names[i], sizeof names[i], "k%d", i);
        plan(i * MONO_US, names[i], i % 2 ? 60 : 4);
    }
    struct gain g = play(GAIN_FIFO);
    ck_assert_double_eq_tol(ratio_of(&g), 1, 0.05);
    ck_assert_uint_eq(g.n_kinds, GAIN_MOST_KINDS);
    gain_fini(&g);
}
END_TEST

START_TEST(priorities_hold_in_both_orders)
{
    plan_mix(8, 1.2, 10, 300);
    for (size_t i = 0; i < world.n_jobs; i++)
        world.jobs[i].rank = world.jobs[i].kind[0] == 's';
    check_verdict(GAIN_FIFO, GAIN_SMALL, "would change the mean latency by less than 5 %");
}
END_TEST

START_TEST(the_verdict_names_the_gain_and_who_pays)
{
    plan_mix(9, 1.2, 10, 300);
    check_verdict(GAIN_FIFO, GAIN_BETTER, "p/long would pay the most");
    check_verdict(GAIN_HARBINGER, GAIN_BETTER, "Ordering has cut the mean latency by");
}
END_TEST

START_TEST(the_notes_tell_of_a_longer_tail_whatever_the_mean_does)
{
    char verdict[GAIN_VERDICT_BYTES];
    for (struct gain g = {.finding = GAIN_ALIKE}; g.finding <= GAIN_WORSE; g.finding++) {
        g.by[GAIN_FIFO] = (struct gain_figures){.mean_ms = 100, .p99_ms = 1000};
        g.by[GAIN_HARBINGER] = (struct gain_figures){.mean_ms = 98, .p99_ms = 1200};
        gain_notes(&g, verdict);
        ck_assert_ptr_null(strstr(verdict, "p99"));
        g.by[GAIN_HARBINGER].p99_ms = 3090;
        gain_notes(&g, verdict);
        ck_assert_ptr_nonnull(strstr(verdict, "The p99 latency would rise from 1.0 s to 3.1 s."));
    }
}
END_TEST

START_TEST(the_verdict_compares_in_one_unit_and_names_no_missing_producer)
{
    static const struct {
        double from_ms, to_ms;
        const char *words;
    } cases[] = {
        {999, 0.52, "from 999 ms to 0.5 ms."},      {1000, 940, "from 1.0 s to 0.94 s."},
        {130e3, 118e3, "from 130.0 s to 118.0 s."}, {9e6, 4, "from 9000 s to 0.0040 s."},
        {144e3, 126e3, "from 2.4 min to 2.1 min."}, {9e6, 6e5, "from 150 min to 10.0 min."},
        {18e6, 9e6, "from 5.0 h to 2.5 h."}};
    char verdict[GAIN_VERDICT_BYTES];
    struct gain_kind kind = {.key = {6, "-\037long"}, .by = {{.mean_ms = 1}, {.mean_ms = 2}}};
    struct gain g = {.finding = GAIN_BETTER, .kinds = &kind, .n_kinds = 1};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        g.by[GAIN_FIFO].mean_ms = cases[i].from_ms;
        g.by[GAIN_HARBINGER].mean_ms = cases[i].to_ms;
        gain_verdict(&g, verdict);
        ck_assert_msg(strstr(verdict, cases[i].words) != NULL, "%s", verdict);
    }
    ck_assert_ptr_nonnull(strstr(verdict, " long would pay"));
}
END_TEST

START_TEST(a_verdict_has_at_most_two_sentences)
{
    char verdict[GAIN_VERDICT_BYTES];
    plan_mix(9, 1.2, 10, 300);
    struct gain g = play(GAIN_HARBINGER);
    g.is_sidecar = g.has_two_priorities = true;
    for (g.finding = GAIN_TOO_FEW; g.finding <= GAIN_WORSE; g.finding++) {
        for (g.doubt = GAIN_NO_DOUBT; g.doubt <= GAIN_CALLERS_WAIT; g.doubt++) {
            gain_verdict(&g, verdict);
            const char *second = strstr(verdict, ". ");
            ck_assert_msg(second == NULL || strstr(second + 1, ". ") == NULL, "%s", verdict);
        }
    }
    gain_fini(&g);
}
END_TEST

START_TEST(the_verdict_doubts_itself_under_a_rate_limit)
{
    world = (struct world){.workers = 1, .gap = 490 * MONO_MS};
    for (mono_t i = 0; i < 40; i++)
        plan(i * MONO_MS, "short", 10);
    char verdict[GAIN_VERDICT_BYTES];
    struct gain limited = play(GAIN_HARBINGER);
    gain_verdict(&limited, verdict);
    ck_assert_ptr_nonnull(strstr(verdict, "as under a rate limit"));
    gain_fini(&limited);

    plan_mix(9, 1.2, 10, 300);
    world.gap = 20 * MONO_MS;
    struct gain g = play(GAIN_HARBINGER);
    ck_assert(g.doubt == GAIN_NO_DOUBT);
    gain_fini(&g);
}
END_TEST

/* One worker has served a burst of one kind: every second job first, and then the others. */
static bool seems_limited_out_of_order(unsigned high_per_normal, bool is_split, mono_t gap)
{
    enum { JOBS = 100 };
    struct recorded_job jobs[JOBS];
    struct recorded_key key = {1, "-"};
    for (int i = 0; i < JOBS; i++)
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN,
                                        .ended_at = BEGIN + (1 + i / 2 + i % 2 * JOBS / 2) *
                                                                (10 * MONO_MS + gap),
                                        .duration_ms = 10,
                                        .value_hash = is_split ? 1 + (uint32_t)i % 2 : 0,
                                        .state = RECORDED_FINISHED};
    struct waits_record record = {jobs, JOBS, &key, 1, .taken_at = jobs[JOBS - 1].ended_at};
    struct gain_options o = options_for(GAIN_HARBINGER);
    o.high_per_normal = high_per_normal;
    struct gain g;
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    bool seems_limited = g.doubt == GAIN_RATE_LIMITED;
    gain_fini(&g);
    return seems_limited;
}

START_TEST(reordering_within_a_kind_is_no_rate_limit)
{
    ck_assert(!seems_limited_out_of_order(2, false, 0));
    ck_assert(!seems_limited_out_of_order(0, true, 0));
    ck_assert(seems_limited_out_of_order(2, false, 490 * MONO_MS));
    ck_assert(seems_limited_out_of_order(0, true, 490 * MONO_MS));
}
END_TEST

START_TEST(the_verdict_says_why_there_is_no_gain)
{
    plan_mix(10, 0.1, 10, 300);
    check_verdict(GAIN_FIFO, GAIN_NO_WAITS, "Nothing waits here");
    check_verdict(GAIN_HARBINGER, GAIN_NO_WAITS, "Nothing waits here");
    plan_mix(11, 1.2, 50, 50);
    check_verdict(GAIN_FIFO, GAIN_ALIKE, "These kinds do not differ");
    check_verdict(GAIN_FIFO, GAIN_ALIKE, "name each job's kind in the property 'type'");
    world.has_no_durations = true;
    check_verdict(GAIN_FIFO, GAIN_NO_DURATIONS, "without a known duration");
    plan_mix(12, 1.2, 10, 300);
    world.report_one_in = 10;
    check_verdict(GAIN_FIFO, GAIN_NO_DURATIONS, "send reports");
    world.report_one_in = 0;
    world.is_bypassed = true;
    check_verdict(GAIN_FIFO, GAIN_BYPASSED, "connect every worker to the proxy");
    world.is_bypassed = false;
    world.n_jobs = GAIN_LEAST_JOBS - 1;
    check_verdict(GAIN_FIFO, GAIN_TOO_FEW, "needs 20 finished jobs, and has 19");
}
END_TEST

/* One worker runs 40 quick reports before the 10 slow ones that had come first. Then 6 jobs fail, and 7 get no report. */
START_TEST(the_slow_part_of_a_split_kind_pays_and_the_left_out_jobs_are_counted)
{
    struct recorded_job jobs[63];
    struct recorded_key key = {8, "-\037report"};
    for (mono_t i = 0; i < 63; i++) {
        mono_t end_ms = i < 10 ? 20000 + 2000 * (i + 1) : i < 50 ? 500 * (i - 9) : 40000 + i;
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN + (i < 50 ? i : 40000 * MONO_MS),
                                        .ended_at = BEGIN + end_ms * MONO_MS + 100,
                                        .duration_ms = i < 10   ? 2000
                                                       : i < 50 ? 500
                                                                : 1,
                                        .value_hash = i < 10 ? 1 : 2,
                                        .state = i < 50   ? RECORDED_FINISHED
                                                 : i < 56 ? RECORDED_FAILED
                                                          : RECORDED_OPEN};
    }
    struct waits_record record = {jobs, ARRAY_SIZE(jobs), &key, 1, .taken_at = BEGIN + 50 * MONO_S};
    struct gain_options o = options_for(GAIN_HARBINGER);
    struct gain g;
    char said[GAIN_VERDICT_BYTES];
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    ck_assert_uint_eq(g.kinds->slow.n_jobs, 10);
    ck_assert_double_eq_tol(g.kinds->slow.by[GAIN_FIFO].mean_ms, 11000, 100);
    ck_assert_double_eq_tol(g.kinds->slow.by[GAIN_HARBINGER].mean_ms, 31000, 100);
    gain_verdict(&g, said);
    ck_assert_msg(strstr(said, "The slow part of report has paid the most") != NULL, "%s", said);
    gain_notes(&g, said);
    ck_assert_msg(strstr(said, "6 jobs that have failed") != NULL &&
                      strstr(said, "7 jobs that have no report") != NULL,
                  "%s", said);
    gain_fini(&g);
}
END_TEST

START_TEST(a_split_kind_has_no_slow_part_while_only_quick_values_have_come)
{
    struct recorded_job jobs[50];
    struct recorded_key key = {8, "-\037report"};
    mono_t now = BEGIN;
    for (unsigned i = 0; i < ARRAY_SIZE(jobs); i++) {
        unsigned ms = 260 + 40 * (i % 2);
        now += ms * MONO_MS;
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN + i,
                                        .ended_at = now + 100,
                                        .duration_ms = (float)ms,
                                        .value_hash = 1 + i % 2,
                                        .state = RECORDED_FINISHED};
    }
    struct waits_record record = {jobs, ARRAY_SIZE(jobs), &key, 1, .taken_at = now + MONO_S};
    struct gain_options o = options_for(GAIN_HARBINGER);
    struct gain g;
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    ck_assert(g.n_kinds == 1 && g.kinds->slow.n_jobs == 0);
    gain_fini(&g);
}
END_TEST

/* One worker serves a burst of one kind in its order, and every fifth job is slow. The jobs before `first_valued` have no value. */
static struct gain split_burst(unsigned first_valued, unsigned n_ended)
{
    struct recorded_job jobs[200];
    struct recorded_key key = {8, "-\037report"};
    mono_t now = BEGIN;
    for (unsigned i = 0; i < ARRAY_SIZE(jobs); i++) {
        unsigned ms = i % 5 == 0 ? 2000 : 100;
        now += i < n_ended ? ms * MONO_MS : 0;
        jobs[i] = (struct recorded_job){.arrived_at = BEGIN,
                                        .ended_at = i < n_ended ? now : RECORDED_NEVER,
                                        .duration_ms = i < n_ended ? (float)ms : -1,
                                        .value_hash = i >= first_valued ? ms : 0,
                                        .state = i < n_ended ? RECORDED_FINISHED : RECORDED_OPEN};
    }
    struct waits_record record = {jobs, ARRAY_SIZE(jobs), &key,
                                  1,    .taken_at = now,  .has_backlog = true};
    struct gain_options o = options_for(GAIN_FIFO);
    struct gain g;
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    return g;
}

START_TEST(a_split_kind_is_foretold_by_value_for_early_and_for_waiting_jobs)
{
    struct gain all = split_burst(0, 200), late = split_burst(150, 200),
                midway = split_burst(0, 100);
    ck_assert_double_lt(ratio_of(&all), 0.6);
    ck_assert_double_eq_tol(ratio_of(&late), ratio_of(&all), 0.02);
    ck_assert_uint_eq(midway.kinds->slow.n_jobs, 40);
    gain_fini(&all);
    gain_fini(&late);
    gain_fini(&midway);
}
END_TEST

/* Of 16 jobs, 5 are told to have expired, and 5 more have left without a report after their deadline. */
START_TEST(expired_jobs_are_counted_even_without_figures)
{
    struct recorded_job jobs[16];
    for (unsigned i = 0; i < ARRAY_SIZE(jobs); i++)
        jobs[i] =
            (struct recorded_job){.arrived_at = BEGIN,
                                  .ended_at = i < 6 ? BEGIN + (i + 1) * MONO_S : RECORDED_NEVER,
                                  .duration_ms = i < 6 ? 1000 : -1,
                                  .life_ms = 5500,
                                  .left_after_ms = 6000,
                                  .kind = KINDS_NONE,
                                  .has_expired = i >= 11,
                                  .state = i < 6    ? RECORDED_FINISHED
                                           : i < 11 ? RECORDED_OPEN
                                                    : RECORDED_DROPPED};
    struct waits_record record = {jobs, ARRAY_SIZE(jobs), .taken_at = BEGIN + 10 * MONO_S};
    struct gain_options o = options_for(GAIN_HARBINGER);
    struct gain g;
    char notes[GAIN_VERDICT_BYTES];
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    gain_notes(&g, notes);
    ck_assert_str_eq(notes, "10 jobs have expired.");
    gain_fini(&g);
}
END_TEST

/* Whatever the times and states are, the replay ends and its figures are in order. */
START_TEST(any_record_gives_sound_figures)
{
    static struct recorded_job jobs[200];
    struct recorded_key keys[] = {{3, "p\037a"}, {6, "p\037a\037s9"}, {1, "-"}};
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct rng rng = {seed};
        double scale = pow(10, 12 * rng_unit(&rng));
        for (struct recorded_job *j = jobs; j < jobs + ARRAY_SIZE(jobs); j++) {
            uint64_t bits = rng_next(&rng);
            *j = (struct recorded_job){.arrived_at = BEGIN + (mono_t)(scale * rng_unit(&rng)),
                                       .duration_ms = (float)(scale / 1e6 * (rng_unit(&rng) - 0.2)),
                                       .kind = bits % 4 < 3 ? bits % 4 : KINDS_NONE,
                                       .rank = (bits >> 4) % 2,
                                       .state =
                                           (bits >> 8) % 2 ? RECORDED_FINISHED : (bits >> 9) % 4,
                                       .is_scheduled = (bits >> 16) % 8 == 0};
            j->ended_at = j->arrived_at + (mono_t)(scale * rng_unit(&rng));
            if (seed % 3 == 0)
                j->lineage =
                    (struct lineage){(bits >> 20) % 256, (bits >> 28) % 256, (bits >> 36) % 64};
        }
        struct waits_record record = {jobs,
                                      ARRAY_SIZE(jobs),
                                      keys,
                                      ARRAY_SIZE(keys),
                                      .taken_at = BEGIN + (mono_t)(2 * scale),
                                      seed % 4 < 2};
        struct gain_options o = options_for(seed % 2 ? GAIN_FIFO : GAIN_HARBINGER);
        struct gain g;
        o.is_sidecar = seed % 5 < 2;
        slot_history_note(&record.slot_history, (uint32_t)seed % 7, 0, BEGIN);
        ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
        ck_assert(gain_has_figures(&g) && g.workers >= 1);
        for (const struct gain_figures *f = g.by; f < g.by + GAIN_ORDERS; f++)
            ck_assert(f->mean_wait_ms >= 0 && f->mean_wait_ms <= f->mean_ms + 1e-6 &&
                      f->median_ms >= 0 && f->median_ms <= f->p99_ms);
        gain_fini(&g);
    }
}
END_TEST

/* One worker has served 40 jobs of 10 ms and 40 of 400 ms from two queues. All of them arrived at once. */
static struct gain compare_two_queues(enum gain_order measured, mono_t whole_since)
{
    enum { JOBS = 40 };
    struct waits_record records[2];
    for (int is_long = 0; is_long <= 1; is_long++) {
        struct waits_record *r = &records[is_long];
        *r = (struct waits_record){.jobs = calloc(JOBS, sizeof *r->jobs),
                                   .keys = calloc(1, sizeof *r->keys),
                                   .n_keys = 1,
                                   .n_queues = 1,
                                   .whole_since = is_long ? whole_since : 0};
        ck_assert(r->jobs != NULL && r->keys != NULL);
        *r->keys =
            is_long ? (struct recorded_key){3, "p\037l"} : (struct recorded_key){3, "p\037s"};
        for (int i = 0; i < JOBS; i++) {
            mono_t in_turn = 410 * i + (is_long ? 410 : 10),
                   short_first = is_long ? 400 * (i + 2) : 10 * (i + 1);
            r->jobs[r->n_jobs++] = (struct recorded_job){
                .arrived_at = BEGIN,
                .ended_at = BEGIN + (measured == GAIN_FIFO ? in_turn : short_first) * MONO_MS,
                .duration_ms = is_long ? 400 : 10,
                .state = RECORDED_FINISHED};
        }
    }
    struct gain_options o = options_for(measured);
    struct gain g;
    ck_assert_int_eq(waits_record_add(&records[0], &records[1]), 0);
    ck_assert_int_eq(gain_compute(&records[0], &o, &g), 0);
    waits_record_fini(&records[0]);
    waits_record_fini(&records[1]);
    return g;
}

/* In turn, the mean latency is 8,205 ms. With equal shares, one long job goes before 39 of the short ones, which gives about 4,600. */
START_TEST(queues_with_the_same_workers_are_compared_together)
{
    struct gain foretold = compare_two_queues(GAIN_FIFO, 0),
                told = compare_two_queues(GAIN_HARBINGER, 0);
    ck_assert(foretold.n_queues == 2 && foretold.n_jobs == 80 && foretold.n_kinds == 2);
    ck_assert(foretold.workers == 1 && foretold.finding == GAIN_BETTER);
    ck_assert_double_eq_tol(foretold.by[GAIN_FIFO].mean_ms, 8205, 1e-3);
    ck_assert_double_eq_tol(foretold.by[GAIN_HARBINGER].mean_ms, 4600, 10);
    ck_assert_double_eq_tol(told.by[GAIN_FIFO].mean_ms, 8205, 11); /* one short job */
    gain_fini(&foretold);
    gain_fini(&told);
}
END_TEST

/* One worker has served a flood of 10 ms jobs in turn with a job of 100 ms that came every 110 ms. With equal shares, the last
 * long job would wait for 9 s. */
START_TEST(a_flood_starves_no_other_queue_in_the_replay)
{
    enum { LONG_JOBS = 100, SHORT_JOBS = 1000 };
    struct waits_record records[2];
    for (int is_long = 0; is_long <= 1; is_long++) {
        struct waits_record *r = &records[is_long];
        *r = (struct waits_record){.jobs = calloc(SHORT_JOBS, sizeof *r->jobs),
                                   .keys = calloc(1, sizeof *r->keys),
                                   .n_keys = 1,
                                   .n_queues = 1};
        ck_assert(r->jobs != NULL && r->keys != NULL);
        *r->keys =
            is_long ? (struct recorded_key){3, "p\037l"} : (struct recorded_key){3, "p\037s"};
        for (mono_t i = 0; i < (is_long ? LONG_JOBS : SHORT_JOBS); i++)
            r->jobs[r->n_jobs++] = (struct recorded_job){
                .arrived_at = BEGIN + (is_long ? 110 * i : 0) * MONO_MS,
                .ended_at =
                    BEGIN + (10 * (i + 1) + 100 * mono_min(i + is_long, LONG_JOBS)) * MONO_MS,
                .duration_ms = is_long ? 100 : 10,
                .state = RECORDED_FINISHED};
    }
    struct gain_options o = options_for(GAIN_FIFO);
    struct gain g;
    ck_assert_int_eq(waits_record_add(&records[0], &records[1]), 0);
    ck_assert_int_eq(gain_compute(&records[0], &o, &g), 0);
    ck_assert_uint_eq(g.n_kinds, 2);
    const struct gain_kind *slow = &g.kinds[g.kinds[1].n_jobs == LONG_JOBS];
    ck_assert_double_lt(slow->by[GAIN_HARBINGER].longest_wait_ms, 1000);
    gain_fini(&g);
    waits_record_fini(&records[0]);
    waits_record_fini(&records[1]);
}
END_TEST

START_TEST(only_the_time_that_each_queues_record_covers_is_compared)
{
    struct gain g = compare_two_queues(GAIN_FIFO, BEGIN + 1);
    ck_assert(g.finding == GAIN_TOO_FEW && g.n_jobs == 0);
    gain_fini(&g);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        the_measured_figures_are_exact,
        each_order_tells_the_other,
        passed_jobs_and_counts_foretell_too,
        passed_jobs_do_not_count_as_harbingers_order,
        held_jobs_still_wait_after_a_passed_one_has_overtaken_them,
        the_time_between_two_jobs_is_found,
        uneven_times_between_jobs_are_found,
        failed_attempts_move_with_their_jobs,
        a_changing_number_of_workers_is_followed,
        workers_that_sat_idle_count_against_harbinger,
        a_long_slot_history_keeps_its_idle_time_and_never_adds_slots,
        a_busy_slot_history_remembers_its_slots_and_recent_idle_time,
        the_reserve_is_foretold_and_its_idle_slots_count,
        a_reserve_without_short_jobs_changes_nothing,
        a_time_without_workers_is_kept,
        jobs_that_still_wait_count_in_both_orders,
        a_burst_at_a_cold_start_is_foretold_for_known_kinds,
        the_replay_serves_two_priorities_as_rabbitmq_does,
        two_priorities_do_no_harm_to_a_burst_of_mostly_short_jobs,
        a_verdict_on_two_priorities_says_what_gains_more,
        kinds_with_one_job_each_get_no_hindsight,
        the_forecast_knows_what_a_quorum_work_queue_can_do,
        priorities_hold_in_both_orders,
        the_verdict_names_the_gain_and_who_pays,
        the_verdict_compares_in_one_unit_and_names_no_missing_producer,
        a_verdict_has_at_most_two_sentences,
        the_verdict_doubts_itself_under_a_rate_limit,
        reordering_within_a_kind_is_no_rate_limit,
        the_notes_tell_of_a_longer_tail_whatever_the_mean_does,
        the_verdict_says_why_there_is_no_gain,
        a_split_kind_is_foretold_by_value_for_early_and_for_waiting_jobs,
        expired_jobs_are_counted_even_without_figures,
        any_record_gives_sound_figures,
        the_slow_part_of_a_split_kind_pays_and_the_left_out_jobs_are_counted,
        a_split_kind_has_no_slow_part_while_only_quick_values_have_come,
        queues_with_the_same_workers_are_compared_together,
        a_flood_starves_no_other_queue_in_the_replay,
        only_the_time_that_each_queues_record_covers_is_compared,
        NULL};
    return suite_of("gain", tests);
}
