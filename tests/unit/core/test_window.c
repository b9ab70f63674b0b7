/* The inferred window against simulated workers. Plain RabbitMQ, which fills the prefetch, is the control. */
#include "core/window/window.h"

#include "base/rng.h"
#include "lib/testmain.h"
#include "lib/worker_model.h"

#include <stdio.h>

#define MIXED     .short_ms = 5, .long_ms = 200, .long_share = 0.25
#define EQUAL(ms) .short_ms = (ms), .long_ms = (ms)

enum { SEEDS = 3, DRAWN_WORKERS = 400, MOST_SLOWED = 8 };

/* Workers that start jobs in order and ack each one after the work. */
static const struct model_worker ordinary[] = {
    {"sequential", 1, 250, MIXED, .sigma = 0.02},
    {"sequential, slow first job", 1, 250, MIXED, .sigma = 0.05, .first_ms = 150, .rounds = 2000},
    {"sequential, no prefetch", 1, 0, MIXED, .sigma = 0.05},
    {"sequential, under 1 ms", 1, 5000, .short_ms = 0.05, .long_ms = 0.8, .long_share = 0.5,
     .sigma = 0.1, .rounds = 8000},
    {"sequential, far away", 1, 250, MIXED, .sigma = 0.05, .trip_ms = 20},
    {"pool of 4", 4, 16, MIXED, .sigma = 0.02},
    {"pool of 8, noisy", 8, 100, MIXED, .sigma = 0.5},
    {"Celery, late acks", 4, 16, MIXED, .sigma = 0.05, .looks_like_celery = true},
    {"Celery, late acks, multiplier 1", 16, 16, MIXED, .sigma = 0.05, .looks_like_celery = true},
};

/* Workers that must not be slowed, whatever is inferred about them. */
static const struct model_worker awkward[] = {
    {"sequential, noisy", 1, 250, MIXED, .sigma = 0.3},
    {"sequential, very noisy", 1, 250, MIXED, .sigma = 1.2, .rounds = 2000},
    {"sequential, shadow", 1, 250, MIXED, .sigma = 0.05, .first_ms = 300, .least = 250},
    {"pool of 8, shadow", 8, 100, MIXED, .sigma = 0.1, .least = 100},
    {"pool of 8, equal", 8, 32, EQUAL(50), .sigma = 0.01},
    {"pool of 7, nearly equal", 7, 32, EQUAL(50), .sigma = 0.15},
    {"pool of 2, nearly equal", 2, 32, EQUAL(50), .sigma = 0.15},
    {"pool of 50, nearly equal", 50, 50, EQUAL(50), .sigma = 0.3, .rounds = 200},
    {"pool of 50, a minute each", 50, 250, EQUAL(60000), .rounds = 6},
    {"pool of 50, about a minute", 50, 250, EQUAL(60000), .sigma = 0.3, .rounds = 6},
    {"pool of 50, three seconds", 50, 50, EQUAL(3000), .sigma = 0.001, .rounds = 4},
    {"pool that grows", 2, 64, MIXED, .sigma = 0.05, .later = 16, .rounds = 2000},
    {"equal pool that grows", 2, 64, EQUAL(50), .sigma = 0.01, .later = 16, .rounds = 2000},
    {"pool that shrinks", 16, 64, MIXED, .sigma = 0.05, .later = 2, .rounds = 200},
    {"equal pool that shrinks", 32, 256, EQUAL(50), .sigma = 0.03, .later = 9, .rounds = 200},
    {"event loop", 1, 0, MIXED, .sigma = 0.05, .acks = ACKS_AFTER_READ},
    {"early acks", 1, 250, MIXED, .sigma = 0.05, .acks = ACKS_AT_START},
    {"early acks, pool", 8, 32, MIXED, .sigma = 0.05, .acks = ACKS_AT_START},
    {"Celery", 4, 16, MIXED, .sigma = 0.05, .acks = ACKS_AT_START, .looks_like_celery = true},
    {"acks in order", 8, 64, MIXED, .sigma = 0.3, .acks = ACKS_IN_ORDER},
    {"acks in order, small pool", 3, 24, MIXED, .sigma = 0.3, .acks = ACKS_IN_ORDER},
    {"acks multiple", 1, 250, MIXED, .sigma = 0.05, .acks = ACKS_MULTIPLE, .batch = 50},
    {"acks multiple, no prefetch", 1, 0, EQUAL(2), .acks = ACKS_MULTIPLE, .batch = 600,
     .rounds = 12000},
    {"acks together", 1, 250, EQUAL(5), .sigma = 0.05, .acks = ACKS_TOGETHER, .batch = 100,
     .rounds = 6000},
    {"acks together, timeout", 1, 250, EQUAL(1), .sigma = 0.05, .acks = ACKS_TOGETHER, .batch = 100,
     .flush_ms = 200, .rounds = 20000},
    {"acks together, short timeout", 1, 250, EQUAL(0.1), .sigma = 0.05, .acks = ACKS_TOGETHER,
     .batch = 100, .flush_ms = 50, .rounds = 100000},
    {"gathers", 1, 250, EQUAL(5), .sigma = 0.05, .gathers = true, .batch = 10, .rounds = 6000},
    {"gathers many", 1, 250, EQUAL(5), .sigma = 0.05, .gathers = true, .batch = 100,
     .rounds = 12000},
    {"holds some jobs", 2, 100, MIXED, .sigma = 0.05, .hold_share = 0.03, .rounds = 1000},
    {"pool of 50, contention", 50, 50, EQUAL(50), .sigma = 0.02, .contention = 0.01, .rounds = 600},
    {"pool of 300, no prefetch", 300, 0, MIXED, .sigma = 0.3, .rounds = 300},
};

/* Workers that wait in a narrow window. Even the narrowest, that of a baseline, must not stop them time and again. */
static const struct model_worker batching[] = {
    {"gathers two", 1, 250, EQUAL(5), .sigma = 0.3, .gathers = true, .batch = 2, .rounds = 6000},
    {"gathers two, mixed", 1, 250, MIXED, .sigma = 0.03, .gathers = true, .batch = 2,
     .rounds = 2000},
    {"gathers three, under 1 ms", 1, 250, EQUAL(0.5), .sigma = 0.03, .gathers = true, .batch = 3,
     .rounds = 6000},
    {"pool that gathers", 4, 250, MIXED, .sigma = 0.3, .gathers = true, .batch = 10,
     .rounds = 1500},
    {"acks five together", 1, 250, EQUAL(5), .sigma = 0.03, .acks = ACKS_TOGETHER, .batch = 5,
     .rounds = 6000},
    {"acks five together, timeout", 1, 250, EQUAL(5), .sigma = 0.03, .acks = ACKS_TOGETHER,
     .batch = 5, .flush_ms = 500, .rounds = 6000},
    {"acks 50 together, under 1 ms", 1, 250, EQUAL(0.5), .sigma = 0.03, .acks = ACKS_TOGETHER,
     .batch = 50, .rounds = 6000},
    {"acks 200 together", 1, 250, EQUAL(5), .sigma = 0.3, .acks = ACKS_TOGETHER, .batch = 200,
     .rounds = 6000},
    {"acks two with multiple", 1, 250, MIXED, .sigma = 0.3, .acks = ACKS_MULTIPLE, .batch = 2},
};

#define NAPS(ms) .sigma = 0.05, .nap_ms = (ms), .rounds = 6000
#define LIMITED(n, every, ms) \
    .sigma = 0.05, .limited = (n), .limited_every = (every), .token_ms = (ms), .rounds = 2000
#define CELERY .acks = ACKS_AT_START, .looks_like_celery = true

/* Workers that sleep when they find no job, as Laravel's does. */
static const struct model_worker napping[] = {
    {"naps", 1, 1000, MIXED, NAPS(3000)},
    {"naps, small prefetch", 1, 10, MIXED, NAPS(3000)},
    {"naps, delayed deliveries", 1, 1000, MIXED, NAPS(3000), .hiccup_ms = 30},
    {"naps, learned estimates", 1, 1000, MIXED, NAPS(3000), .learns = true},
    {"naps, but half of its jobs arrive in time", 1, 1000, MIXED, NAPS(3000), .lucky = 0.5},
    {"naps, but most jobs arrive in time", 1, 1000, MIXED, NAPS(3000), .lucky = 0.9},
    {"naps briefly, but most jobs arrive in time", 1, 1000, MIXED, NAPS(400), .lucky = 0.9,
     .learns = true},
    {"naps briefly", 1, 1000, MIXED, NAPS(400)},
    {"naps very briefly", 1, 100, MIXED, NAPS(50)},
    {"naps, equal jobs", 1, 100, EQUAL(50), NAPS(3000)},
    {"naps, far away", 1, 1000, MIXED, NAPS(1000), .trip_ms = 20},
};

/* Workers that keep some jobs waiting for a rate limit, and run others meanwhile. */
static const struct model_worker limited[] = {
    {"limits every tenth job", 4, 16, MIXED, LIMITED(1, 10, 100)},
    {"limits 10 in a row", 4, 16, MIXED, LIMITED(10, 1000, 1000)},
    {"limits 10 in a row, learned estimates", 4, 16, MIXED, LIMITED(10, 1000, 1000),
     .learns = true},
    {"limits 50 in a row", 4, 100, MIXED, LIMITED(50, 1000, 200)},
    {"large pool, limits 100 in a row", 16, 250, MIXED, LIMITED(100, 4000, 100)},
    {"Celery, limits 10 in a row", 4, 16, MIXED, LIMITED(10, 1000, 1000), CELERY},
    {"Celery, limits 50 in a row", 4, 100, MIXED, LIMITED(50, 1000, 200), CELERY},
};

/* Pools that meet a burst after a quiet time. Most add a handler for each job that they cannot start, as Celery's --autoscale does. */
#define BURST(n_rounds) .sigma = 0.02, .lone = 6, .rounds = (n_rounds)
static const struct model_worker autoscaled[] = {
    {"autoscaled", 16, 64, EQUAL(6000), BURST(1), .fork_ms = 50},
    {"autoscaled, ten minutes each", 16, 0, EQUAL(600000), BURST(1), .fork_ms = 50},
    {"autoscaled, long burst", 16, 64, EQUAL(6000), BURST(40), .fork_ms = 50},
    {"autoscaled, mixed", 16, 64, MIXED, BURST(400), .fork_ms = 50},
    {"autoscaled Celery", 64, 256, EQUAL(6000), BURST(1), .fork_ms = 50, .looks_like_celery = true},
    {"autoscaled Celery, early acks", 16, 64, EQUAL(6000), BURST(3), .fork_ms = 50, CELERY},
    {"pool that was never full", 12, 100, EQUAL(6000), BURST(3)},
};

static void expect_throughput(const struct model_worker *m, double start_up_ms)
{
    for (unsigned run = 0; run < 2 * SEEDS; run++) {
        bool sorted = run % 2 == 1;
        struct model_result plain = model_run(m, false, sorted, 1 + run / 2);
        struct model_result windowed = model_run(m, true, sorted, 1 + run / 2);
        ck_assert_msg(plain.total_ms >= 0.95 * (windowed.total_ms - start_up_ms),
                      "%s, run %u: %.0f ms instead of %.0f", m->name, run, windowed.total_ms,
                      plain.total_ms);
    }
}

START_TEST(ordinary_workers_keep_their_throughput)
{
    for (size_t i = 0; i < ARRAY_SIZE(ordinary); i++)
        expect_throughput(&ordinary[i], 0);
}
END_TEST

/* Recognising such a worker can cost it up to two seconds, once. */
START_TEST(awkward_workers_keep_their_throughput)
{
    for (size_t i = 0; i < ARRAY_SIZE(awkward); i++)
        expect_throughput(&awkward[i], 2000);
}
END_TEST

START_TEST(workers_that_need_a_batch_keep_their_throughput)
{
    for (size_t i = 0; i < ARRAY_SIZE(batching); i++)
        expect_throughput(&batching[i], 2000);
}
END_TEST

START_TEST(workers_that_pause_keep_their_throughput)
{
    for (size_t i = 0; i < ARRAY_SIZE(napping); i++)
        expect_throughput(&napping[i], 0);
    for (size_t i = 0; i < ARRAY_SIZE(limited); i++)
        expect_throughput(&limited[i], 0);
}
END_TEST

START_TEST(an_autoscaled_pool_gets_enough_to_grow_within_a_second)
{
    for (size_t i = 0; i < ARRAY_SIZE(autoscaled); i++)
        expect_throughput(&autoscaled[i], 1000);
}
END_TEST

/* A retest that halves the window would idle handlers for minutes. It may also begin among short jobs, and then meet long ones. */
START_TEST(no_handler_idles_for_long_beside_jobs_of_minutes)
{
    const struct model_worker workers[] = {
        {"pool of 3", 3, 12, EQUAL(180000), .sigma = 0.02, .rounds = 30},
        {"pool of 4", 4, 16, EQUAL(50000), .sigma = 0.1, .rounds = 60},
        {"pool of 8", 8, 32, EQUAL(120000), .sigma = 0.0001, .rounds = 30},
        {"Celery, late acks", 4, 16, EQUAL(50000), BURST(60), .looks_like_celery = true},
        {"short and long jobs", 8, 32, .short_ms = 100, .long_ms = 50000, .long_share = 0.5,
         .sigma = 0.02, .rounds = 60},
    };
    for (size_t i = 0; i < ARRAY_SIZE(workers) * SEEDS; i++) {
        const struct model_worker *m = &workers[i / SEEDS];
        double idle_ms = model_run(m, true, true, 1 + i % SEEDS).idle_ms / m->handlers;
        ck_assert_msg(idle_ms < 2000, "%s: each handler idles for %.0f ms", m->name, idle_ms);
    }
}
END_TEST

START_TEST(the_belief_follows_a_pool_that_shrinks_during_long_jobs)
{
    const struct model_worker m = {"shrinks",
                                   8,
                                   64,
                                   .short_ms = 400,
                                   .long_ms = 12000,
                                   .long_share = 0.5,
                                   .sigma = 0.05,
                                   .later = 2,
                                   .rounds = 400};
    for (unsigned seed = 1; seed <= SEEDS; seed++)
        ck_assert_uint_eq(model_run(&m, true, false, seed).slots, 2);
}
END_TEST

START_TEST(the_window_hides_a_round_trip_as_a_prefetch_of_ten_does)
{
    const struct model_worker workers[] = {
        {"2 ms", 1, 10, EQUAL(2), .sigma = 0.1},
        {"20 ms", 1, 10, EQUAL(20), .sigma = 0.02},
        {"20 ms, noisy", 1, 10, EQUAL(20), .sigma = 0.8},
        {"45 ms", 1, 10, EQUAL(45), .sigma = 0.02},
        {"mixed", 1, 10, MIXED, .sigma = 0.1},
        {"pool of 4", 4, 10, EQUAL(20), .sigma = 0.02},
        {"Celery", 4, 10, EQUAL(20), .sigma = 0.1, CELERY},
    };
    for (size_t i = 0; i < ARRAY_SIZE(workers); i++) {
        for (unsigned trip_ms = 1; trip_ms <= 5; trip_ms++) {
            struct model_worker m = workers[i];
            m.trip_ms = trip_ms;
            m.rounds = 1500;
            double ratio =
                model_run(&m, false, false, 1).total_ms / model_run(&m, true, false, 1).total_ms;
            ck_assert_msg(ratio >= 0.97, "%s, round trip of %u ms: %.3f", m.name, trip_ms, ratio);
        }
    }
}
END_TEST

START_TEST(a_worker_that_cannot_grow_gets_few_extra_jobs_and_only_once)
{
    const struct model_worker m = {"sequential", 1, 250, EQUAL(6000), BURST(200)};
    const struct model_worker celery = {"Celery", 4, 16, EQUAL(6000), BURST(50), CELERY};
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct model_result r = model_run(&m, true, false, seed);
        ck_assert_msg(r.most_waiting < 16 && r.waiting < 1, "%u wait at most, and later %.1f",
                      r.most_waiting, r.waiting);
        ck_assert_uint_le(model_run(&celery, true, false, seed).most_waiting, 4);
    }
}
END_TEST

/* It needs only its next job, so short jobs can still overtake. */
START_TEST(a_napping_worker_keeps_a_narrow_window)
{
    const struct model_worker m = {"naps", 1, 1000, MIXED, NAPS(400)};
    for (unsigned run = 0; run < 2 * SEEDS; run++) {
        struct model_result r = model_run(&m, true, run % 2 == 1, 1 + run / 2);
        ck_assert_msg(r.slots == 1 && r.waiting < 5 && r.accurate > 0.95,
                      "%u slots, %.1f wait, %.2f right", r.slots, r.waiting, r.accurate);
    }
}
END_TEST

static unsigned one_of(struct rng *rng, unsigned a, unsigned b, unsigned c)
{
    return (unsigned[]){a, b, c}[rng_next(rng) % 3];
}

/* Each trait is drawn by itself, so a worker may nap, have a rate limit and ack early all at once. */
static struct model_worker draw_worker(uint64_t seed)
{
    struct rng rng = {seed};
    struct model_worker m = {.name = "drawn", .handlers = one_of(&rng, 1, 1, 4)};
    m.handlers *= one_of(&rng, 1, 1, 3);
    m.prefetch = m.handlers * one_of(&rng, 4, 20, 100);
    m.short_ms = one_of(&rng, 2, 5, 30);
    m.long_ms = one_of(&rng, 50, 200, 500);
    m.long_share = one_of(&rng, 10, 25, 50) / 100.0;
    m.sigma = one_of(&rng, 3, 20, 50) / 100.0;
    m.trip_ms = one_of(&rng, 3, 10, 50) / 10.0;
    m.hiccup_ms = one_of(&rng, 0, 0, 20);
    m.first_ms = one_of(&rng, 0, 0, 1000);
    m.rounds = 4000;
    double mean_ms = m.short_ms + m.long_share * (m.long_ms - m.short_ms);
    m.nap_ms = one_of(&rng, 0, 2, 20) * (m.handlers == 1 ? mean_ms : 0);
    m.acks = one_of(&rng, ACKS_AFTER_WORK, ACKS_AFTER_WORK, ACKS_AT_START);
    m.looks_like_celery = m.acks == ACKS_AT_START;
    switch (rng_next(&rng) % 6) {
    case 0:
    case 1:
        m.limited = m.prefetch / one_of(&rng, 2, 3, 4);
        m.limited_every = m.limited * one_of(&rng, 10, 30, 100);
        m.token_ms = 0.7 * mean_ms * m.limited_every / m.limited / m.handlers;
        break;
    case 2:
        m.acks = one_of(&rng, ACKS_MULTIPLE, ACKS_TOGETHER, ACKS_TOGETHER);
        m.looks_like_celery = false;
        m.batch = m.prefetch / 2;
        break;
    case 3:
        m.gathers = true;
        m.batch = m.prefetch / 2;
        break;
    default: break;
    }
    m.learns = !m.looks_like_celery && rng_next(&rng) % 3 > 0;
    return m;
}

/* Some of the drawn workers are beyond the limits in harbingerd(8), or finish too soon to make up for the time that
 * it takes to recognise them. */
START_TEST(nearly_all_drawn_workers_keep_their_throughput)
{
    unsigned n_slowed = 0;
    double sum = 0;
    for (unsigned seed = 1; seed <= DRAWN_WORKERS; seed++) {
        struct model_worker m = draw_worker(seed);
        double ratio = model_run(&m, false, seed % 2 == 1, seed).total_ms /
                       model_run(&m, true, seed % 2 == 1, seed).total_ms;
        ck_assert_msg(ratio > 0.6, "seed %u: %.2f of the throughput", seed, ratio);
        n_slowed += ratio < 0.95;
        sum += ratio;
    }
    printf("# %u of %d drawn workers are below 0.95, and the mean is %.3f\n", n_slowed,
           DRAWN_WORKERS, sum / DRAWN_WORKERS);
    ck_assert_uint_le(n_slowed, MOST_SLOWED);
    ck_assert_double_ge(sum / DRAWN_WORKERS, 0.985);
}
END_TEST

/* Its late acks are no fault of the window, and a floor does not help. */
START_TEST(a_worker_with_slow_outliers_does_not_keep_its_prefetch)
{
    const struct model_worker m = {
        "outliers",    1, 250, MIXED, .sigma = 0.1, .slow_share = 0.15, .learns = true,
        .rounds = 6000};
    double waiting = 0;
    for (unsigned run = 0; run < 2 * SEEDS; run++)
        waiting += model_run(&m, true, run % 2 == 1, 1 + run / 2).waiting / (2 * SEEDS);
    ck_assert_double_lt(waiting, m.prefetch / 10.0);
}
END_TEST

START_TEST(concurrency_and_durations_are_found)
{
    for (size_t i = 0; i < ARRAY_SIZE(ordinary) * SEEDS; i++) {
        const struct model_worker *m = &ordinary[i / SEEDS];
        struct model_result r = model_run(m, true, false, 1 + i % SEEDS);
        ck_assert_msg(r.slots == m->handlers, "%s: %u slots", m->name, r.slots);
        ck_assert_msg(r.reported > 0.75 && r.accurate > 0.9,
                      "%s: %.2f reported, %.2f of them right", m->name, r.reported, r.accurate);
        ck_assert(!r.acks_early);
    }
}
END_TEST

/* Very short jobs are sent ahead, up to 2 ms of work. */
START_TEST(few_jobs_wait_inside_a_worker)
{
    for (size_t i = 0; i < ARRAY_SIZE(ordinary) * SEEDS; i++) {
        const struct model_worker *m = &ordinary[i / SEEDS];
        struct model_result r = model_run(m, true, true, 1 + i % SEEDS);
        double most = m->long_ms < 1 ? 8 : 2 + m->handlers / 2.0;
        ck_assert_msg(r.waiting <= most, "%s: %.1f wait", m->name, r.waiting);
    }
}
END_TEST

/* Its acks come in clumps, but more jobs do not make it faster. */
START_TEST(an_event_loop_with_blocking_handlers_is_sequential)
{
    const struct model_worker m = {"event loop",           1, 0, MIXED, .sigma = 0.05,
                                   .acks = ACKS_AFTER_READ};
    for (unsigned run = 0; run < 2 * SEEDS; run++) {
        struct model_result r = model_run(&m, true, run % 2 == 1, 1 + run / 2);
        ck_assert_uint_eq(r.slots, 1);
        ck_assert(r.waiting < 10 && r.reported > 0.15 && r.accurate > 0.9);
    }
}
END_TEST

/* Short jobs in a clump save the time to wake the worker, which must not count as a second handler. */
START_TEST(an_event_loop_that_wakes_slowly_is_sequential)
{
    const struct model_worker m = {
        "event loop", 1, 0, MIXED, .sigma = 0.05, .acks = ACKS_AFTER_READ, .wake_ms = 2};
    for (unsigned run = 0; run < 2 * SEEDS; run++)
        ck_assert_uint_eq(model_run(&m, true, run % 2 == 1, 1 + run / 2).slots, 1);
}
END_TEST

/* The delays are several times as long as a short job, so short jobs run much faster in clumps. */
START_TEST(an_event_loop_that_is_starved_of_cpu_is_sequential)
{
    const struct model_worker m = {"event loop",
                                   1,
                                   250,
                                   .short_ms = 1,
                                   .long_ms = 200,
                                   .long_share = 0.33,
                                   .sigma = 0.01,
                                   .acks = ACKS_AFTER_READ,
                                   .starved_ms = 3};
    for (unsigned seed = 1; seed <= 100; seed++)
        ck_assert_msg(model_run(&m, true, seed % 2 == 1, seed).slots == 1, "seed %u", seed);
}
END_TEST

/* Acks jobs `from` to `to` at the same time. */
static void ack_together(struct concurrency *c, struct flight *jobs, int from, int to, mono_t now)
{
    for (int i = from; i < to; i++) {
        (void)concurrency_acked(c, &jobs[i], 1, now);
        concurrency_removed(c, &jobs[i], now);
    }
}

/* Jobs take 50 ms. The first runs alone, the next 30 in one read, and the last in another. */
START_TEST(a_clump_that_arrives_in_two_parts_shows_no_second_handler)
{
    for (int split = 3; split < 31; split++) {
        struct concurrency c;
        struct flight jobs[32] = {0};
        concurrency_init(&c, 1, 0);
        concurrency_delivered(&c, &jobs[0], false, 0);
        ack_together(&c, jobs, 0, 1, 50 * MONO_MS);
        for (int i = 1; i < 32; i++)
            concurrency_delivered(&c, &jobs[i], false, 50 * MONO_MS);
        ack_together(&c, jobs, 1, split, 1550 * MONO_MS);
        ack_together(&c, jobs, split, 31, 1553 * MONO_MS);
        ack_together(&c, jobs, 31, 32, 1603 * MONO_MS);
        ck_assert_msg(c.slots == 1, "%u slots after a split before job %d", c.slots, split);
    }
}
END_TEST

struct scripted_job {
    int sent_ms, acked_ms, is_long;
};

/* The slots that are inferred from these jobs, which are acked in order. */
static uint32_t slots_after(const struct scripted_job *script, size_t n)
{
    struct concurrency c;
    struct flight jobs[8];
    ck_assert_uint_le(n, ARRAY_SIZE(jobs));
    concurrency_init(&c, 1, 0);
    for (size_t sent = 0, acked = 0; acked < n;) {
        if (sent < n && script[sent].sent_ms < script[acked].acked_ms) {
            jobs[sent] = (struct flight){.kind = (uint64_t)script[sent].is_long};
            concurrency_delivered(&c, &jobs[sent], false, script[sent].sent_ms * MONO_MS);
            sent++;
        } else {
            ack_together(&c, &jobs[acked], 0, 1, script[acked].acked_ms * MONO_MS);
            acked++;
        }
    }
    return c.slots;
}

/* An event loop runs a short and a long job alone, and then jobs of 50, 50 and 300 ms in turn. It acks the short ones together,
 * but the machine is so busy that the first two acks arrive 2 ms apart. */
START_TEST(unnoticed_clumps_show_no_second_handler)
{
    static const struct scripted_job script[] = {{0, 70, 0},    {70, 375, 1},  {300, 480, 0},
                                                 {300, 482, 0}, {375, 785, 1}, {480, 890, 0},
                                                 {482, 890, 0}, {785, 1190, 1}};
    ck_assert_uint_eq(slots_after(script, ARRAY_SIZE(script)), 1);
}
END_TEST

/* A JVM with one handler needs 170 ms for its first long job, and 55 ms for later ones. Two short jobs between them are acked in
 * one read, which does not show that they ran in parallel. */
START_TEST(a_slow_first_job_shows_no_second_handler)
{
    static const struct scripted_job script[] = {{0, 170, 1},   {88, 183, 0},  {88, 183, 0},
                                                 {170, 239, 1}, {183, 240, 0}, {183, 248, 0},
                                                 {239, 299, 1}};
    ck_assert_uint_eq(slots_after(script, ARRAY_SIZE(script)), 1);
}
END_TEST

START_TEST(a_wide_window_still_gives_durations)
{
    const struct model_worker m = {"shadow", 8, 100, MIXED, .sigma = 0.1, .least = 100};
    struct model_result r = model_run(&m, true, false, 1);
    ck_assert_uint_eq(r.slots, 8);
    ck_assert(r.waiting > 80 && r.reported > 0.9 && r.accurate > 0.95);
}
END_TEST

START_TEST(equal_jobs_show_the_concurrency_by_their_timing)
{
    const struct model_worker m = {"equal", 8, 32, EQUAL(50), .sigma = 0.01};
    struct model_result r = model_run(&m, true, false, 1);
    ck_assert(r.slots >= 8 && r.slots <= 10);
    ck_assert(r.accurate > 0.9);
}
END_TEST

START_TEST(the_belief_follows_a_pool_that_changes)
{
    const struct model_worker grows = {"grows",       2, 64, MIXED, .sigma = 0.05, .later = 16,
                                       .rounds = 2000};
    const struct model_worker shrinks = {"shrinks",     16,         64,           MIXED,
                                         .sigma = 0.05, .later = 2, .rounds = 800};
    ck_assert_uint_eq(model_run(&grows, true, false, 1).slots, 16);
    ck_assert_uint_eq(model_run(&shrinks, true, false, 1).slots, 2);
}
END_TEST

/* Returns how many jobs a Celery worker gets while it is busy. It has been idle so far, and has acked each job of that kind at once. */
static uint32_t sent_to_busy_celery(mono_t estimate)
{
    enum { PREFETCH = 16 };
    struct window w;
    struct flight jobs[PREFETCH];
    struct window_bounds bounds = {.prefetch = PREFETCH};
    mono_t now = 0;
    window_init(&w, 1, 100 * MONO_US);
    window_assume_early_acks(&w);
    for (int i = 0; i < 3; i++, now += MONO_S) {
        jobs[0] = (struct flight){.kind = 1, .estimate = estimate};
        window_delivered(&w, &jobs[0], now);
        (void)window_acked(&w, &jobs[0], bounds, now + 100 * MONO_US);
    }
    uint32_t n = 0;
    for (; window_has_room(&w, bounds); n++) {
        jobs[n] = (struct flight){.kind = 1, .estimate = estimate};
        window_delivered(&w, &jobs[n], now);
    }
    return n;
}

START_TEST(an_early_ack_does_not_make_a_long_job_short)
{
    ck_assert_uint_le(sent_to_busy_celery(500 * MONO_MS), 3);
    ck_assert_uint_eq(sent_to_busy_celery(100 * MONO_US), 16);
}
END_TEST

START_TEST(acks_that_say_nothing_give_no_durations)
{
    const struct model_worker celery = {
        "Celery", 4, 16, MIXED, .acks = ACKS_AT_START, .looks_like_celery = true};
    const struct model_worker multiple = {"multiple", 1, 250, MIXED, .acks = ACKS_MULTIPLE,
                                          .batch = 50};
    const struct model_worker together = {
        "together", 1, 250, EQUAL(5), .acks = ACKS_TOGETHER, .batch = 100, .rounds = 6000};
    struct model_result r = model_run(&celery, true, false, 1);
    ck_assert(r.acks_early && r.reported <= 0 && r.waiting < 3);
    ck_assert(model_run(&multiple, true, false, 1).reported <= 0);
    ck_assert(model_run(&together, true, false, 1).reported < 0.02);
}
END_TEST

/* Two handlers: the third job starts when the second is acked. */
START_TEST(a_job_starts_when_it_comes_among_the_oldest)
{
    struct concurrency c;
    struct flight jobs[3] = {{.kind = 1}, {.kind = 2}, {.kind = 2}};
    concurrency_init(&c, 1, 0);
    for (int i = 0; i < 3; i++)
        concurrency_delivered(&c, &jobs[i], false, 0);
    ck_assert_int_eq(concurrency_acked(&c, &jobs[1], 1, 5 * MONO_MS), VERDICT_MORE);
    ck_assert_uint_eq(c.slots, 2);
    ck_assert_int_eq(concurrency_duration(&c, &jobs[1], 5 * MONO_MS), 5 * MONO_MS);
    concurrency_removed(&c, &jobs[1], 5 * MONO_MS);
    ck_assert_uint_eq(concurrency_position(&c, &jobs[2]), 2);
    ck_assert_int_eq(concurrency_duration(&c, &jobs[2], 11 * MONO_MS), DURATION_UNKNOWN);
    c.confirmed = true;
    ck_assert_int_eq(concurrency_duration(&c, &jobs[2], 11 * MONO_MS), 6 * MONO_MS);
}
END_TEST

/* A silent worker gets its whole prefetch within half a second, and never more. */
START_TEST(a_full_window_widens_by_the_clock)
{
    static struct flight jobs[200];
    struct window w;
    struct window_bounds bounds = {.prefetch = 100};
    unsigned sent = 0;
    window_init(&w, 1, 0);
    for (mono_t now = MONO_S; now <= 1500 * MONO_MS; now += WINDOW_TICK) {
        window_tick(&w, bounds, now);
        while (window_has_room(&w, bounds) && sent < ARRAY_SIZE(jobs)) {
            jobs[sent].estimate = DURATION_UNKNOWN;
            window_delivered(&w, &jobs[sent++], now);
        }
        if (now == MONO_S)
            ck_assert_uint_eq(sent, 1);
    }
    ck_assert_uint_eq(sent, 100);
}
END_TEST

/* Runs jobs of 200 ms on a sequential worker, until a probe has failed and the next one has begun. */
static mono_t run_until_a_routine_probe(struct window *w, struct window_bounds bounds)
{
    struct flight jobs[8];
    unsigned sent = 0, acked = 0;
    mono_t now = MONO_S;
    window_init(w, 1, MONO_MS);
    for (bool found = false; !found || acked < sent; acked++) {
        while (!found && window_has_room(w, bounds)) {
            struct flight *job = &jobs[sent++ % ARRAY_SIZE(jobs)];
            *job = (struct flight){.estimate = 200 * MONO_MS};
            window_delivered(w, job, now);
        }
        now += 200 * MONO_MS;
        (void)window_acked(w, &jobs[acked % ARRAY_SIZE(jobs)], bounds, now);
        found = found || (w->phase == WINDOW_PROBING && w->probe_pause > 0);
        ck_assert_uint_lt(acked, 100);
    }
    return now;
}

START_TEST(a_probe_leaves_the_start_of_a_burst_to_the_scheduler)
{
    struct window w;
    struct window_bounds bounds = {.prefetch = 100};
    struct flight first = {.estimate = 200 * MONO_MS};
    mono_t now = run_until_a_routine_probe(&w, bounds) + MONO_S;
    window_delivered(&w, &first, now);
    window_tick(&w, bounds, now + 80 * MONO_MS);
    ck_assert(!window_has_room(&w, bounds));
    window_tick(&w, bounds, now + 120 * MONO_MS);
    ck_assert(window_has_room(&w, bounds));
}
END_TEST

/* Runs at least `n` jobs of 200 ms on an event loop, which acks all jobs of a read together. Its first probe is 24. */
static mono_t run_in_clumps(struct window *w, struct window_bounds bounds, unsigned n)
{
    static struct flight jobs[300];
    mono_t now = MONO_S;
    window_init(w, 24, MONO_MS);
    for (unsigned sent = 0, acked = 0; acked < n;) {
        while (window_has_room(w, bounds)) {
            ck_assert_uint_lt(sent, ARRAY_SIZE(jobs));
            jobs[sent].estimate = 200 * MONO_MS;
            window_delivered(w, &jobs[sent++], now);
        }
        now += (mono_t)(sent - acked) * 200 * MONO_MS;
        while (acked < sent)
            (void)window_acked(w, &jobs[acked++], bounds, now);
    }
    return now;
}

START_TEST(a_wide_probe_of_an_event_loop_shrinks_quickly)
{
    struct window w;
    struct window_bounds bounds = {0};
    (void)run_in_clumps(&w, bounds, 160);
    ck_assert_uint_le(window_size(&w, bounds), 4);
}
END_TEST

START_TEST(a_shrinking_probe_leaves_the_start_of_a_burst_to_the_scheduler)
{
    struct window w;
    struct window_bounds bounds = {0};
    struct flight first = {.estimate = 200 * MONO_MS};
    mono_t now = run_in_clumps(&w, bounds, 90) + MONO_S;
    ck_assert(w.phase == WINDOW_PROBING && w.probe_pause == 0 && !w.slow_start);
    window_delivered(&w, &first, now);
    ck_assert(!window_has_room(&w, bounds));
}
END_TEST

/* Delivers jobs of two minutes to a silent worker during this time. Returns how many it has then. */
static uint32_t fill(struct window *w, uint32_t share, mono_t from, mono_t until)
{
    static struct flight jobs[250];
    struct window_bounds bounds = {.prefetch = ARRAY_SIZE(jobs), .share = share};
    for (mono_t now = from; now < until; now += WINDOW_TICK) {
        window_tick(w, bounds, now);
        while (window_has_room(w, bounds)) {
            jobs[w->worker.n_unacked].estimate = 120 * MONO_S;
            window_delivered(w, &jobs[w->worker.n_unacked], now);
        }
    }
    return w->worker.n_unacked;
}

START_TEST(a_new_worker_gets_only_its_share_while_estimates_explain_its_silence)
{
    struct window w;
    window_init(&w, 1, MONO_MS);
    ck_assert_uint_eq(fill(&w, 1, MONO_S, 5 * MONO_S), 1);
    ck_assert_uint_eq(fill(&w, 7, 5 * MONO_S, 6 * MONO_S), 7); /* a backlog has come */
    ck_assert_uint_eq(fill(&w, 7, 6 * MONO_S, 240 * MONO_S), 7);
    ck_assert_uint_eq(fill(&w, 7, 240 * MONO_S, 250 * MONO_S), 250);
}
END_TEST

/* The worker has run two short jobs, one at a time. */
static void start_quietly(struct window *w)
{
    window_init(w, 1, MONO_MS);
    for (mono_t now = 0; now < 40 * MONO_MS; now += 20 * MONO_MS) {
        struct flight job = {.kind = 1, .estimate = 10 * MONO_MS};
        window_delivered(w, &job, now);
        (void)window_acked(w, &job, (struct window_bounds){0}, now + job.estimate);
    }
}

START_TEST(a_worker_that_was_never_full_gets_more_long_jobs_up_to_its_share)
{
    struct window w;
    start_quietly(&w);
    ck_assert_uint_eq(fill(&w, 9, MONO_S, 1400 * MONO_MS), 3);
    ck_assert_uint_eq(fill(&w, 9, 1400 * MONO_MS, 2 * MONO_S), 9);
    ck_assert_uint_eq(fill(&w, 0, 2 * MONO_S, 50 * MONO_S), 16);
}
END_TEST

START_TEST(an_overdue_short_job_shows_that_more_jobs_would_only_wait)
{
    struct window w;
    struct flight jobs[] = {{.estimate = 120 * MONO_S}, {.kind = 1, .estimate = 10 * MONO_MS}};
    start_quietly(&w);
    window_delivered(&w, &jobs[0], MONO_S);
    window_delivered(&w, &jobs[1], MONO_S);
    ck_assert_uint_eq(fill(&w, 0, MONO_S, 50 * MONO_S), 3);
}
END_TEST

START_TEST(a_wide_probe_takes_only_an_equal_share_of_the_backlog)
{
    struct window w;
    window_init(&w, 13, MONO_MS);
    ck_assert_uint_eq(window_size(&w, (struct window_bounds){0}), 13);
    ck_assert_uint_eq(window_size(&w, (struct window_bounds){.equal_share = 9}), 9);
    ck_assert_uint_eq(window_size(&w, (struct window_bounds){.equal_share = 1}), 4);
}
END_TEST

/* A worker like Celery's, with late acks: its main process acks a revoked job on arrival, even if all handlers are busy.
 * The revocation comes a moment after the burst, so the first revoked jobs wait inside until a handler is free. */
enum { POOL = 4, POOL_PREFETCH = 32 };
#define POOL_JOB  (400 * MONO_MS)
#define POOL_TRIP (2 * MONO_MS)

/* Serves `n_real` jobs and then `n_revoked` of the same kind, after a pause. Returns the most that were unacked at once. */
static uint32_t serve_burst(struct window *w, unsigned n_real, unsigned n_revoked, mono_t *now)
{
    struct window_bounds bounds = {.prefetch = POOL_PREFETCH};
    struct flight jobs[POOL_PREFETCH];
    mono_t ack_at[POOL_PREFETCH] = {0}, free_at[POOL] = {0};
    uint32_t sent = 0, most = 0;
    mono_t revoked_at = *now + MONO_S + 3 * POOL_JOB / 4;
    for (*now += MONO_S; sent < n_real + n_revoked || w->worker.n_unacked > 0; *now += MONO_MS) {
        for (size_t i = 0; i < POOL_PREFETCH; i++) {
            if (ack_at[i] == *now)
                (void)window_acked(w, &jobs[i], bounds, *now);
            if (ack_at[i] > *now || sent == n_real + n_revoked || !window_has_room(w, bounds))
                continue;
            jobs[i] = (struct flight){.kind = 1, .estimate = POOL_JOB};
            window_delivered(w, &jobs[i], *now);
            ack_at[i] = *now + POOL_TRIP;
            if (sent < n_real) {
                ack_at[i] =
                    mono_max(ack_at[i], free_at[sent % POOL]) + POOL_JOB + sent * 7 % 11 * MONO_MS;
                free_at[sent % POOL] = ack_at[i];
            } else if (*now < revoked_at) {
                ack_at[i] = mono_max(ack_at[i], free_at[n_real % POOL] - sent % 4 * MONO_MS);
            }
            sent++;
        }
        most = w->worker.n_unacked > most ? w->worker.n_unacked : most;
        if (!window_has_room(w, bounds))
            window_tick(w, bounds, *now);
    }
    return most;
}

START_TEST(revoked_jobs_leave_the_window_narrow_for_the_next_backlog)
{
    for (unsigned n_before = 0; n_before <= 2 * POOL; n_before++) {
        struct window w;
        mono_t now = 0;
        window_init(&w, 1, POOL_TRIP);
        (void)serve_burst(&w, 200, 0, &now);
        uint32_t usual = serve_burst(&w, 200, 0, &now);
        ck_assert_uint_le(usual, 2 * (uintmax_t)POOL);
        for (unsigned i = 0; i < 8; i++) {
            (void)serve_burst(&w, n_before, 100, &now);
            ck_assert_uint_le(w.worker.slots, POOL);
            ck_assert_uint_le(serve_burst(&w, 40 + i, 0, &now), usual);
        }
    }
}
END_TEST

START_TEST(a_long_series_of_revoked_jobs_does_not_wait_for_the_network)
{
    struct window w;
    mono_t now = 0;
    window_init(&w, 1, POOL_TRIP);
    (void)serve_burst(&w, 200, 0, &now);
    ck_assert_uint_eq(serve_burst(&w, 0, 1000, &now), POOL_PREFETCH);
}
END_TEST

START_TEST(cache_hits_between_real_runs_do_not_count_as_skipped)
{
    struct window w;
    mono_t now = 0;
    window_init(&w, 1, POOL_TRIP);
    (void)serve_burst(&w, 200, 0, &now);
    for (unsigned i = 0; i < 8; i++)
        (void)serve_burst(&w, 1, 20, &now);
    ck_assert_int_lt(concurrency_fastest(&w.worker, &(struct flight){.kind = 1}), POOL_JOB);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_wide_probe_takes_only_an_equal_share_of_the_backlog,
        ordinary_workers_keep_their_throughput,
        awkward_workers_keep_their_throughput,
        workers_that_need_a_batch_keep_their_throughput,
        workers_that_pause_keep_their_throughput,
        an_autoscaled_pool_gets_enough_to_grow_within_a_second,
        no_handler_idles_for_long_beside_jobs_of_minutes,
        the_belief_follows_a_pool_that_shrinks_during_long_jobs,
        the_window_hides_a_round_trip_as_a_prefetch_of_ten_does,
        a_worker_that_cannot_grow_gets_few_extra_jobs_and_only_once,
        a_worker_that_was_never_full_gets_more_long_jobs_up_to_its_share,
        an_overdue_short_job_shows_that_more_jobs_would_only_wait,
        a_napping_worker_keeps_a_narrow_window,
        revoked_jobs_leave_the_window_narrow_for_the_next_backlog,
        a_long_series_of_revoked_jobs_does_not_wait_for_the_network,
        cache_hits_between_real_runs_do_not_count_as_skipped,
        nearly_all_drawn_workers_keep_their_throughput,
        a_worker_with_slow_outliers_does_not_keep_its_prefetch,
        concurrency_and_durations_are_found,
        few_jobs_wait_inside_a_worker,
        an_event_loop_with_blocking_handlers_is_sequential,
        an_event_loop_that_wakes_slowly_is_sequential,
        an_event_loop_that_is_starved_of_cpu_is_sequential,
        a_clump_that_arrives_in_two_parts_shows_no_second_handler,
        unnoticed_clumps_show_no_second_handler,
        a_slow_first_job_shows_no_second_handler,
        a_wide_window_still_gives_durations,
        equal_jobs_show_the_concurrency_by_their_timing,
        the_belief_follows_a_pool_that_changes,
        an_early_ack_does_not_make_a_long_job_short,
        acks_that_say_nothing_give_no_durations,
        a_job_starts_when_it_comes_among_the_oldest,
        a_full_window_widens_by_the_clock,
        a_probe_leaves_the_start_of_a_burst_to_the_scheduler,
        a_wide_probe_of_an_event_loop_shrinks_quickly,
        a_shrinking_probe_leaves_the_start_of_a_burst_to_the_scheduler,
        a_new_worker_gets_only_its_share_while_estimates_explain_its_silence,
        NULL};
    return suite_of("window", tests);
}
