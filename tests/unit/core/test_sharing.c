/* Simulated workers on several queues. Plain RabbitMQ, which fills each consumer's prefetch, is the control. */
#include "core/window/sharing.h"

#include "base/rng.h"
#include "lib/queues_model.h"
#include "lib/testmain.h"

#define MIXED       .short_ms = 5, .long_ms = 200, .long_share = 0.25, .wish = WISH_NARROW
#define EQUAL(ms)   .short_ms = (ms), .wish = WISH_NARROW
#define UNIFORM(ms) .short_ms = (ms), .wish = WISH_ANY
#define SHADOW      .short_ms = 5, .long_ms = 200, .long_share = 0.25, .wish = WISH_WIDE
#define SLOW        .short_ms = 500, .long_ms = 15000, .long_share = 0.25, .wish = WISH_NARROW

/* Workers whose queues share handlers. */
static const struct queues_worker sharing[] = {
    {"one thread", {1}, {{MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 250},
    {"one thread, two channels",
     {1},
     {{MIXED}, {.channel = 1, MIXED}},
     .sigma = 0.05,
     .prefetch = 250},
    {"one thread, four queues",
     {1},
     {{MIXED}, {MIXED}, {MIXED}, {MIXED}},
     .sigma = 0.05,
     .prefetch = 250,
     .seconds = 120},
    {"one thread, noisy", {1}, {{MIXED}, {MIXED}}, .sigma = 0.5, .prefetch = 250},
    {"one thread, prefetch 1", {1}, {{MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 1},
    {"one thread, slow jobs",
     {1},
     {{SLOW}, {SLOW}},
     .sigma = 0.05,
     .prefetch = 20,
     .seconds = 4000},
    {"one thread, a short and a long queue",
     {1},
     {{EQUAL(5)}, {EQUAL(200)}},
     .sigma = 0.05,
     .prefetch = 250},
    {"one thread, one uniform queue", {1}, {{MIXED}, {UNIFORM(20)}}, .sigma = 0.05, .prefetch = 50},
    {"one thread, a queue that comes late",
     {1},
     {{MIXED}, {MIXED, .from = 0.3}},
     .sigma = 0.05,
     .prefetch = 250},
    {"one thread, a queue that ends",
     {1},
     {{MIXED}, {MIXED, .until = 0.5}},
     .sigma = 0.05,
     .prefetch = 250},
    {"pool of 2", {2}, {{MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 100},
    {"pool of 4", {4}, {{MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 100},
    {"pool of 4, three queues", {4}, {{MIXED}, {MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 100},
    {"pool of 4, a queue that ends",
     {4},
     {{MIXED}, {MIXED, .until = 0.5}},
     .sigma = 0.05,
     .prefetch = 100},
    {"pool of 4, a queue that comes late",
     {4},
     {{MIXED}, {MIXED, .from = 0.3}},
     .sigma = 0.05,
     .prefetch = 100},
    {"pool of 4, one uniform queue", {4}, {{MIXED}, {UNIFORM(20)}}, .sigma = 0.05, .prefetch = 100},
    {"pool of 8, a short and a long queue",
     {8},
     {{EQUAL(5)}, {EQUAL(200)}},
     .sigma = 0.05,
     .prefetch = 100},
    {"pool of 16, noisy", {16}, {{MIXED}, {.channel = 1, MIXED}}, .sigma = 0.5, .prefetch = 100},
    {"Celery, late acks",
     {4},
     {{MIXED}, {MIXED}},
     .sigma = 0.05,
     .prefetch = 16,
     .looks_like_celery = true},
    {"a thread for each channel",
     {1, 1},
     {{MIXED}, {MIXED}, {.pool = 1, .channel = 1, MIXED}, {.pool = 1, .channel = 1, MIXED}},
     .sigma = 0.05,
     .prefetch = 250},
};

/* Workers with handlers for each queue. */
static const struct queues_worker separate[] = {
    {"8 and 2", {8, 2}, {{MIXED}, {.pool = 1, MIXED}}, .sigma = 0.05, .prefetch = 100},
    {"8 and 2, noisy", {8, 2}, {{MIXED}, {.pool = 1, MIXED}}, .sigma = 0.5, .prefetch = 100},
    {"8 and 2, two channels",
     {8, 2},
     {{MIXED}, {.pool = 1, .channel = 1, MIXED}},
     .sigma = 0.05,
     .prefetch = 100},
    {"1 and 1", {1, 1}, {{MIXED}, {.pool = 1, MIXED}}, .sigma = 0.05, .prefetch = 250},
    {"1 and 1, prefetch 1", {1, 1}, {{MIXED}, {.pool = 1, MIXED}}, .sigma = 0.05, .prefetch = 1},
    {"four threads",
     {1, 1, 1, 1},
     {{MIXED},
      {.pool = 1, .channel = 1, MIXED},
      {.pool = 2, .channel = 2, MIXED},
      {.pool = 3, .channel = 3, MIXED}},
     .sigma = 0.05,
     .prefetch = 250},
    {"8 and 2, one uniform queue",
     {8, 2},
     {{MIXED}, {.pool = 1, UNIFORM(20)}},
     .sigma = 0.05,
     .prefetch = 100},
    {"8 and 8, a queue that comes late",
     {8, 8},
     {{MIXED}, {.pool = 1, MIXED, .from = 0.3}},
     .sigma = 0.05,
     .prefetch = 100},
    {"8 and 2, one after the other",
     {8, 2},
     {{MIXED, .until = 0.5}, {.pool = 1, MIXED, .from = 0.5}},
     .sigma = 0.05,
     .prefetch = 100},
};

/* Workers that must not be slowed, whatever is inferred about them. */
static const struct queues_worker awkward[] = {
    {"8 and 2, equal",
     {8, 2},
     {{EQUAL(50)}, {.pool = 1, EQUAL(50)}},
     .sigma = 0.01,
     .prefetch = 100},
    {"8 and 2, nearly equal",
     {8, 2},
     {{EQUAL(50)}, {.pool = 1, EQUAL(50)}},
     .sigma = 0.15,
     .prefetch = 100},
    {"1 and 1, equal",
     {1, 1},
     {{EQUAL(50)}, {.pool = 1, EQUAL(50)}},
     .sigma = 0.01,
     .prefetch = 100},
    {"4 and 4, equal",
     {4, 4},
     {{EQUAL(50)}, {.pool = 1, EQUAL(50)}},
     .sigma = 0.01,
     .prefetch = 100},
    {"8 and 1, long and short",
     {8, 1},
     {{EQUAL(2000)}, {.pool = 1, EQUAL(5)}},
     .sigma = 0.05,
     .prefetch = 100},
    {"1 and 8, long and short",
     {1, 8},
     {{EQUAL(20000)}, {.pool = 1, EQUAL(20)}},
     .sigma = 0.05,
     .prefetch = 100},
    {"25 and 25, a minute each",
     {25, 25},
     {{EQUAL(60000)}, {.pool = 1, EQUAL(60000)}},
     .sigma = 0.001,
     .prefetch = 100,
     .seconds = 600},
    {"25 and 25, one comes late",
     {25, 25},
     {{EQUAL(10000)}, {.pool = 1, EQUAL(10000), .from = 0.5}},
     .sigma = 0.1,
     .prefetch = 100,
     .seconds = 600},
    {"pool of 50, a minute each",
     {50},
     {{EQUAL(60000)}, {EQUAL(60000)}},
     .sigma = 0.001,
     .prefetch = 100,
     .seconds = 600},
    {"pool of 8, equal", {8}, {{EQUAL(50)}, {EQUAL(50)}}, .sigma = 0.01, .prefetch = 100},
    {"one thread, under 1 ms",
     {1},
     {{EQUAL(0.2)}, {EQUAL(0.5)}},
     .sigma = 0.1,
     .prefetch = 250,
     .seconds = 5},
    {"one queue gathers",
     {1, 1},
     {{MIXED}, {.pool = 1, EQUAL(5), .gathers = 20}},
     .sigma = 0.05,
     .prefetch = 100},
    {"both gather together",
     {1},
     {{EQUAL(5), .gathers = 20}, {EQUAL(5), .gathers = 20}},
     .sigma = 0.05,
     .prefetch = 100,
     .seconds = 300},
    {"8 and 2, shadow", {8, 2}, {{SHADOW}, {.pool = 1, SHADOW}}, .sigma = 0.05, .prefetch = 100},
    {"1 and 1, shadow", {1, 1}, {{SHADOW}, {.pool = 1, SHADOW}}, .sigma = 0.05, .prefetch = 100},
    {"2 and 2, a minute each",
     {2, 2},
     {{EQUAL(60000)}, {.pool = 1, EQUAL(60000)}},
     .sigma = 0.001,
     .prefetch = 100,
     .seconds = 6000},
    {"two share, one does not",
     {1, 4},
     {{MIXED}, {MIXED}, {.pool = 1, MIXED}},
     .sigma = 0.05,
     .prefetch = 100},
    {"two share, one comes late",
     {1, 8},
     {{MIXED}, {MIXED}, {.pool = 1, EQUAL(500), .from = 0.3}},
     .sigma = 0.05,
     .prefetch = 100},
    {"one thread, shadow", {1}, {{MIXED}, {SHADOW}}, .sigma = 0.05, .prefetch = 50},
    {"pool of 4, shadow", {4}, {{SHADOW}, {SHADOW}}, .sigma = 0.05, .prefetch = 50},
    {"Celery",
     {4},
     {{MIXED}, {MIXED}},
     .sigma = 0.05,
     .prefetch = 16,
     .acks_early = true,
     .looks_like_celery = true},
    {"Celery, a rate limit on the short queue",
     {4},
     {{EQUAL(5), .token_ms = 100}, {EQUAL(200)}},
     .sigma = 0.05,
     .prefetch = 16,
     .acks_early = true,
     .looks_like_celery = true},
    {"late acks, a rate limit on the short queue",
     {4},
     {{EQUAL(5), .token_ms = 100}, {EQUAL(200)}},
     .sigma = 0.05,
     .prefetch = 16},
    {"one thread, prefetch 1, jobs of two round trips",
     {1},
     {{EQUAL(0.6)}, {EQUAL(20)}},
     .sigma = 0.05,
     .prefetch = 1,
     .seconds = 10},
    {"2 and 8, short and long",
     {2, 8},
     {{EQUAL(5)}, {.pool = 1, EQUAL(200)}},
     .sigma = 0.05,
     .prefetch = 100},
    {"4 and 4, the long queue comes late",
     {4, 4},
     {{UNIFORM(5)}, {.pool = 1, UNIFORM(200), .from = 0.3}},
     .sigma = 0.05,
     .prefetch = 100},
    {"1 and 1, short and long",
     {1, 1},
     {{UNIFORM(5)}, {.pool = 1, UNIFORM(200)}},
     .sigma = 0.05,
     .prefetch = 1},
    {"early acks, 8 and 2",
     {8, 2},
     {{MIXED}, {.pool = 1, MIXED}},
     .sigma = 0.05,
     .prefetch = 100,
     .acks_early = true},
};

enum { RUNS = 4, DRAWN_WORKERS = 50 };

static struct queues_result run(const struct queues_worker *m, enum model_control control, size_t i)
{
    return queues_run(m, control, i % 2 == 1, 1 + i % RUNS / 2);
}

static double work_of(const struct queues_worker *m, const struct queues_result *r, unsigned pool)
{
    double ms = 0;
    for (unsigned q = 0; q < r->n_queues; q++)
        ms += m->queues[q].pool == pool ? r->queues[q].work_ms : 0;
    return ms;
}

static void expect_throughput(const struct queues_worker *workers, size_t n, double least)
{
    for (size_t i = 0; i < n * RUNS; i++) {
        const struct queues_worker *m = &workers[i / RUNS];
        struct queues_result plain = run(m, MODEL_PLAIN, i), grouped = run(m, MODEL_GROUPS, i);
        for (unsigned pool = 0; pool < MODEL_QUEUES; pool++)
            ck_assert_msg(work_of(m, &grouped, pool) >= least * work_of(m, &plain, pool),
                          "%s, pool %u: %.0f ms of work instead of %.0f", m->name, pool,
                          work_of(m, &grouped, pool), work_of(m, &plain, pool));
    }
}

START_TEST(shared_handlers_keep_their_throughput)
{
    expect_throughput(sharing, ARRAY_SIZE(sharing), 0.97);
}
END_TEST

START_TEST(separate_handlers_keep_their_throughput)
{
    expect_throughput(separate, ARRAY_SIZE(separate), 0.96);
}
END_TEST

START_TEST(awkward_workers_keep_their_throughput)
{
    expect_throughput(awkward, ARRAY_SIZE(awkward), 0.93);
}
END_TEST

static void expect_durations(const struct queues_worker *workers, size_t n)
{
    for (size_t i = 0; i < n * RUNS; i++) {
        const struct queues_worker *m = &workers[i / RUNS];
        struct queues_result r = run(m, MODEL_GROUPS, i);
        for (const struct queue_result *q = r.queues; q < r.queues + r.n_queues; q++)
            ck_assert_msg(q->reported > 0.3 && q->accurate > 0.93,
                          "%s: %.2f reported, %.2f of them right", m->name, q->reported,
                          q->accurate);
    }
}

START_TEST(durations_are_true)
{
    expect_durations(sharing, ARRAY_SIZE(sharing));
    expect_durations(separate, ARRAY_SIZE(separate));
}
END_TEST

/* This shows that the model has the fault that the groups prevent. */
START_TEST(windows_without_a_group_outbid_each_other)
{
    const struct queues_worker m = {
        "pool of 4", {4}, {{MIXED}, {MIXED}}, .sigma = 0.05, .prefetch = 100};
    double waiting = 0, accurate = 0;
    for (size_t i = 0; i < RUNS; i++) {
        struct queues_result r = run(&m, MODEL_ALONE, i);
        waiting += r.queues[0].waiting / RUNS;
        accurate += r.queues[0].accurate / RUNS;
    }
    ck_assert(waiting > 10 && accurate < 0.7);
}
END_TEST

/* A queue that comes late gets its whole prefetch once, as any new consumer does whose first ack takes long. */
START_TEST(few_jobs_wait_inside_a_worker)
{
    for (size_t i = 0; i < ARRAY_SIZE(sharing) * RUNS; i++) {
        const struct queues_worker *m = &sharing[i / RUNS];
        struct queues_result r = run(m, MODEL_GROUPS, i);
        for (unsigned q = 0; q < r.n_queues; q++)
            ck_assert_msg(r.queues[q].waiting <= 1 + m->handlers[0] / 2.0 ||
                              m->queues[q].from > 0 || m->queues[q].wish == WISH_ANY,
                          "%s: %.1f wait", m->name, r.queues[q].waiting);
    }
}
END_TEST

static void expect_equal_time(const struct queues_worker *workers, size_t n)
{
    for (size_t i = 0; i < n * RUNS; i++) {
        const struct queues_worker *m = &workers[i / RUNS];
        if (m->queues[1].from > 0 || m->queues[1].until > 0)
            continue;
        struct queues_result r = run(m, MODEL_GROUPS, i);
        double a = r.queues[0].work_ms, b = r.queues[1].work_ms;
        ck_assert_msg(a < 2 * b && b < 2 * a, "%s: %.0f and %.0f ms of work", m->name, a, b);
    }
}

START_TEST(backlogged_queues_get_about_as_much_worker_time)
{
    expect_equal_time(sharing, ARRAY_SIZE(sharing));
}
END_TEST

/* Plain RabbitMQ gives the short queue of each of these a fortieth of the time. */
START_TEST(queues_of_one_kind_each_share_the_time_too)
{
    const struct queues_worker workers[] = {
        {"one thread", {1}, {{UNIFORM(5)}, {UNIFORM(200)}}, .sigma = 0.05, .prefetch = 1},
        {"two channels",
         {1},
         {{UNIFORM(5)}, {.channel = 1, UNIFORM(200)}},
         .sigma = 0.05,
         .prefetch = 10},
        {"pool of 4", {4}, {{UNIFORM(5)}, {UNIFORM(200)}}, .sigma = 0.3, .prefetch = 16},
        {"Celery",
         {4},
         {{UNIFORM(5)}, {UNIFORM(200)}, {UNIFORM(400)}},
         .sigma = 0.05,
         .prefetch = 16,
         .acks_early = true,
         .looks_like_celery = true},
    };
    expect_equal_time(workers, ARRAY_SIZE(workers));
    expect_throughput(workers, ARRAY_SIZE(workers), 0.96);
}
END_TEST

static unsigned one_of(struct rng *rng, unsigned a, unsigned b, unsigned c)
{
    return (unsigned[]){a, b, c}[rng_next(rng) % 3];
}

static double mean_ms(const struct model_queue *q)
{
    return q->short_ms + q->long_share * (q->long_ms - q->short_ms);
}

/* Two to four queues on one pool. The first has an endless backlog or a high rate. The others get rates around the one that
 * plain RabbitMQ's turns give a flood. */
static struct queues_worker draw_worker(uint64_t seed)
{
    struct rng rng = {seed};
    struct queues_worker m = {.name = "drawn", .handlers = {one_of(&rng, 1, 2, 8)}};
    m.prefetch = m.handlers[0] * one_of(&rng, 1, 4, 10);
    m.sigma = one_of(&rng, 3, 20, 60) / 100.0;
    m.acks_early = m.looks_like_celery = one_of(&rng, 0, 0, 1);
    unsigned n = one_of(&rng, 2, 3, 4), n_channels = one_of(&rng, 1, 1, n);
    double round_ms = 0;
    for (unsigned i = 0; i < n; i++) {
        struct model_queue *q = &m.queues[i];
        q->channel = i % n_channels;
        q->short_ms = one_of(&rng, 5, 20, 80);
        q->short_ms *= one_of(&rng, 1, 2, 3);
        q->long_ms = 10 * q->short_ms;
        q->long_share = one_of(&rng, 0, 0, 10) / 100.0;
        q->wish = q->long_share > 0 ? WISH_NARROW : WISH_ANY;
        round_ms += mean_ms(q);
    }
    m.seconds = 3000 * round_ms / 1000 / m.handlers[0];
    m.queues[0].per_s = one_of(&rng, 0, 300, 700) * m.handlers[0] / mean_ms(&m.queues[0]);
    for (unsigned i = 1; i < n; i++)
        m.queues[i].per_s = (double)(500 + rng_next(&rng) % 700) * m.handlers[0] / round_ms;
    return m;
}

/* A queue that gets 2 % less than it needs has a mean latency of a hundredth of the run. Returns the number of queues that are
 * far below that on plain RabbitMQ. */
static unsigned expect_to_keep_up(const struct queues_worker *m, unsigned seed)
{
    struct queues_result plain = queues_run(m, MODEL_PLAIN, false, seed),
                         grouped = queues_run(m, MODEL_GROUPS, false, seed);
    double run_ms = 1000 * m->seconds;
    unsigned n = 0;
    for (unsigned q = 0; q < plain.n_queues; q++) {
        if (m->queues[q].per_s <= 0 || plain.queues[q].latency_ms > run_ms / 250)
            continue;
        ck_assert_msg(grouped.queues[q].latency_ms < run_ms / 100,
                      "%s, seed %u, queue %u: %.0f ms instead of %.0f", m->name, seed, q,
                      grouped.queues[q].latency_ms, plain.queues[q].latency_ms);
        n++;
    }
    return n;
}

START_TEST(a_queue_that_keeps_up_on_plain_rabbitmq_keeps_up)
{
    unsigned n = 0;
    for (unsigned seed = 1; seed <= DRAWN_WORKERS; seed++) {
        struct queues_worker m = draw_worker(seed);
        n += expect_to_keep_up(&m, seed);
    }
    ck_assert_uint_ge(n, DRAWN_WORKERS);
}
END_TEST

/* The second queue of each needs more than an equal share of the time, or more than one turn in a round. */
START_TEST(a_queue_gets_as_many_turns_as_its_prefetch_would_give_it)
{
    const struct queues_worker workers[] = {
        {"a flood",
         {1},
         {{UNIFORM(50)}, {UNIFORM(500), .per_s = 1.5}},
         .sigma = 0.05,
         .prefetch = 1,
         .seconds = 2000},
        {"short jobs within their share",
         {4},
         {{UNIFORM(50), .per_s = 32}, {UNIFORM(500), .per_s = 6}},
         .sigma = 0.05,
         .prefetch = 16,
         .seconds = 1000},
        {"a larger prefetch",
         {1},
         {{UNIFORM(50)}, {UNIFORM(150), .per_s = 5.5, .prefetch = 40}},
         .sigma = 0.05,
         .prefetch = 4,
         .seconds = 1000},
        {"a prefetch of one for each handler",
         {2},
         {{UNIFORM(60), .per_s = 27}, {UNIFORM(20), .per_s = 27}},
         .sigma = 0.2,
         .prefetch = 2,
         .seconds = 400},
    };
    for (size_t i = 0; i < ARRAY_SIZE(workers); i++)
        ck_assert_uint_eq(expect_to_keep_up(&workers[i], 1), 1);
}
END_TEST

/* The long jobs alone are a load of 0.7, 1.4 and 2.8, and the short ones add 0.2. */
START_TEST(short_jobs_still_pass_the_long_ones_of_another_queue)
{
    for (unsigned factor = 1; factor <= 4; factor *= 2) {
        const struct queues_worker m = {
            "mail and reports",
            {1},
            {{UNIFORM(10), .per_s = 20}, {UNIFORM(500), .per_s = 1.4 * factor}},
            .sigma = 0.05,
            .prefetch = 1,
            .seconds = 600};
        double plain = run(&m, MODEL_PLAIN, 0).queues[0].latency_ms,
               grouped = run(&m, MODEL_GROUPS, 0).queues[0].latency_ms;
        ck_assert_msg(grouped < plain / (factor == 1 ? 2 : 100), "factor %u: %.0f ms against %.0f",
                      factor, grouped, plain);
    }
}
END_TEST

START_TEST(a_queue_in_shadow_mode_crowds_out_no_other)
{
    const struct queues_worker m = {
        "shadow", {1}, {{MIXED}, {SHADOW}}, .sigma = 0.05, .prefetch = 50};
    struct queues_result r = run(&m, MODEL_GROUPS, 0);
    ck_assert(r.queues[1].waiting > 40 && r.queues[0].n_done > 0.8 * r.queues[1].n_done);
    ck_assert(r.queues[0].accurate > 0.95 && r.queues[1].accurate > 0.95);
}
END_TEST

START_TEST(early_acks_get_a_narrow_window_and_give_no_durations)
{
    const struct queues_worker m = {"Celery",
                                    {4},
                                    {{MIXED}, {MIXED}},
                                    .sigma = 0.05,
                                    .prefetch = 16,
                                    .acks_early = true,
                                    .looks_like_celery = true};
    struct queues_result r = run(&m, MODEL_GROUPS, 0);
    for (unsigned q = 0; q < r.n_queues; q++)
        ck_assert(r.queues[q].waiting < 1 && r.queues[q].reported <= 0);
}
END_TEST

START_TEST(groups_change_nothing_for_a_single_consumer)
{
    const struct queues_worker m = {"single", {4}, {{MIXED}}, .sigma = 0.3, .prefetch = 100};
    struct queue_result alone = run(&m, MODEL_ALONE, 0).queues[0],
                        grouped = run(&m, MODEL_GROUPS, 0).queues[0];
    ck_assert_uint_eq(alone.n_done, grouped.n_done);
    ck_assert(alone.waiting == grouped.waiting && alone.reported == grouped.reported);
}
END_TEST

START_TEST(idle_time_pays_off_the_lead_of_a_job_that_hung)
{
    for (mono_t idle_s = 1; idle_s <= 1000; idle_s *= 1000) {
        struct sharing group, mail, reports;
        struct sharing_job hung = {.expected = 10 * MONO_MS}, report = {.expected = MONO_S};
        mono_t now = (601 + idle_s) * MONO_S;
        sharing_init(&group, 1, 0);
        sharing_init(&mail, 1, 0);
        sharing_init(&reports, 1, 0);
        sharing_join(&mail, &group);
        sharing_join(&reports, &group);
        sharing_delivered(&mail, &hung, MONO_S);
        sharing_acked(&mail, &hung, (struct window_bounds){0}, 601 * MONO_S);
        sharing_delivered(&reports, &report, now);
        sharing_acked(&reports, &report, (struct window_bounds){0}, now + MONO_S);
        ck_assert_int_eq(sharing_yields(&mail, &reports, true, now + MONO_S), idle_s == 1);
    }
}
END_TEST

START_TEST(a_group_adopts_the_jobs_of_a_new_member)
{
    struct sharing group, a, b;
    struct sharing_job first = {0}, second = {0};
    struct window_bounds bounds = {0};
    sharing_init(&group, 1, 0);
    sharing_init(&a, 1, 0);
    sharing_init(&b, 1, 0);
    sharing_delivered(&a, &first, 0);
    sharing_join(&a, &group);
    sharing_join(&b, &group);
    sharing_delivered(&b, &second, MONO_MS);
    ck_assert_int_eq(sharing_acked(&a, &first, bounds, 200 * MONO_MS), 200 * MONO_MS);
    ck_assert_int_eq(sharing_acked(&b, &second, bounds, 205 * MONO_MS), DURATION_UNKNOWN);
    sharing_leave(&a);
    sharing_leave(&b);
    sharing_leave(&group);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {shared_handlers_keep_their_throughput,
                                  separate_handlers_keep_their_throughput,
                                  awkward_workers_keep_their_throughput,
                                  durations_are_true,
                                  windows_without_a_group_outbid_each_other,
                                  few_jobs_wait_inside_a_worker,
                                  backlogged_queues_get_about_as_much_worker_time,
                                  queues_of_one_kind_each_share_the_time_too,
                                  a_queue_that_keeps_up_on_plain_rabbitmq_keeps_up,
                                  a_queue_gets_as_many_turns_as_its_prefetch_would_give_it,
                                  short_jobs_still_pass_the_long_ones_of_another_queue,
                                  a_queue_in_shadow_mode_crowds_out_no_other,
                                  early_acks_get_a_narrow_window_and_give_no_durations,
                                  groups_change_nothing_for_a_single_consumer,
                                  idle_time_pays_off_the_lead_of_a_job_that_hung,
                                  a_group_adopts_the_jobs_of_a_new_member,
                                  NULL};
    return suite_of("sharing", tests);
}
