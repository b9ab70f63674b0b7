/* Plays the same jobs through a model of the sidecar in both modes, and holds what `gain` says of each run against the other. */
#include "core/gain/gain.h"

#include "base/num.h"
#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/pipeline/scheduler.h"
#include "lib/testmain.h"

#include <math.h>
#include <string.h>

enum { MOST_JOBS = 8000, N_QUEUES = 2, N_WORKERS = 4, MOST_PREFETCH = 10 };

#define TICK (1 * MONO_MS) /* a worker also loses one between two jobs */

struct planned {
    unsigned at_ms, ms, queue;
    const char *kind, *tenant;
    unsigned fails_after_ms; /* its first attempt does, and it goes to the back of its priority */
    unsigned life_ms;        /* 0 for none; it does not expire in the model */
    uint64_t number;         /* in the record; 0 until it has arrived */
    bool has_failed;
};

struct work_queue {
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    struct waits *waits;
    struct deadlines deadlines;
};

struct worker {
    struct hb_delivery held[MOST_PREFETCH]; /* the first one runs */
    unsigned n_held;
    mono_t ends_at; /* 0 until that has started */
    mono_t rests_until;
    unsigned stalled_ms;
};

static struct world {
    struct planned jobs[MOST_JOBS];
    size_t n_jobs, n_done;
    unsigned prefetch, n_compared; /* gain sees only the first queues */
    unsigned
        n_callers; /* each waits for its job's end before it sends another; 0 if nobody waits */
    unsigned first_call; /* earlier jobs are not theirs */
    unsigned rest_ms;    /* a worker pauses for about so long after each job */
    unsigned delay_ms;   /* a report comes up to so much later */
    unsigned slow_ms;    /* for so long, the workers run at a quarter of their speed */
    bool tells_slots;
    const char *watched; /* a key */
    struct gain_options options;
    struct work_queue queues[N_QUEUES];
    struct worker workers[N_WORKERS];
    unsigned turn;
    struct rng *luck; /* makes the turns random; may be NULL */
    mono_t now;
} world;

static struct pipeline_rules rules_for(enum gain_order order)
{
    return (struct pipeline_rules){
        .mode = order == GAIN_FIFO ? PIPELINE_SHADOW : PIPELINE_PREDICTIVE,
        .key = {.label = {{KEY_TYPE, NULL}}, .n_label = 1, .families = true},
        .tenant = {{KEY_USER_ID, NULL}},
        .n_tenant = world.options.has_tiers,
        .max_duration_ms = 1e9};
}

static void on_arrived(void *ctx, struct job_listener_id id, const struct job *job,
                       const struct decision *d, mono_t at)
{
    struct planned *j = &world.jobs[(const struct planned *)job->message - world.jobs];
    struct work_queue *q = &world.queues[j->queue];
    struct waits_arrival a = {.key = {d->key.raw, d->key.n},
                              .at = at,
                              .level = d->level,
                              .life_ms = (float)j->life_ms,
                              .tier = d->fair.tier,
                              .tenant = (uint16_t)pipeline_tenant_hash(q->pipeline, job)};
    if (j->has_failed)
        return;
    waits_arrived(q->waits, &a, at);
    j->number = waits_last(q->waits);
}

static void begin(void)
{
    world = (struct world){.prefetch = 1,
                           .n_compared = 1,
                           .options.is_sidecar = true,
                           .now = MONO_S,
                           .watched = "-\037long"};
    struct gain_options *o = &world.options;
    struct err err = {0};
    hb_broker_options_init(&o->broker);
    hb_predictor_options_init(&o->predictor);
    hb_predictor_options_sept(&o->predictor);
    o->predictor.work_ratio = 1.5;
    o->predictor.min_dial = 0.5;
    for (struct work_queue *q = world.queues; q < world.queues + N_QUEUES; q++) {
        q->pipeline = pipeline_new(
            &(struct pipeline_options){.rules = rules_for(GAIN_FIFO), .predictor = o->predictor},
            &err);
        q->scheduler = scheduler_new(
            &(struct scheduler_options){.pipeline = q->pipeline, .broker = o->broker}, &err);
        ck_assert_msg(q->scheduler != NULL, "%s", err.msg);
        deadlines_init(&q->deadlines);
        pipeline_keep_deadlines(q->pipeline, &q->deadlines);
        q->waits = waits_new(pipeline_predictor(q->pipeline), (struct hash_seed){1, 2});
        pipeline_set_wait_recorder(q->pipeline, &(struct job_listener){.arrived = on_arrived});
    }
}

static void end(void)
{
    for (struct work_queue *q = world.queues; q < world.queues + N_QUEUES; q++) {
        waits_free(q->waits);
        scheduler_free(q->scheduler);
        pipeline_free(q->pipeline);
    }
}

static void publish(struct planned *j)
{
    struct job job = {.type = text_of(j->kind),
                      .user_id = text_of(j->tenant),
                      .message = j,
                      .lives_for = j->life_ms * MONO_MS};
    deadlines_follow(&world.queues[j->queue].deadlines,
                     &(struct deadlines_facts){N_WORKERS, MONO_NEVER}, world.now);
    struct scheduler_message m = {.job = &job, .owner = j};
    ck_assert_int_eq(scheduler_submit(world.queues[j->queue].scheduler, &m, world.now),
                     HB_BROKER_OK);
}

/* Other workers than Celery's have a consumer with its own prefetch for each queue. */
static void deliver_to_consumers(void)
{
    for (struct worker *w = world.workers; w < world.workers + N_WORKERS; w++)
        for (unsigned queue = 0; queue < N_QUEUES; queue++) {
            struct hb_broker *b = scheduler_broker(world.queues[queue].scheduler);
            unsigned n = 0;
            for (unsigned i = 0; i < w->n_held; i++)
                n += ((const struct planned *)w->held[i].owner)->queue == queue;
            if (n < world.prefetch)
                w->n_held +=
                    hb_broker_pull_unleased(b, 0, world.now, &w->held[w->n_held]) == HB_BROKER_OK;
        }
}

/* The queues take turns, and an idle worker comes before a busy one. */
static void deliver(void)
{
    if (world.options.may_own_slots) {
        deliver_to_consumers();
        return;
    }
    for (unsigned held = 0; held < world.prefetch; held++)
        for (struct worker *w = world.workers; w < world.workers + N_WORKERS; w++)
            for (unsigned i = 0; i < N_QUEUES && w->n_held == held && world.now >= w->rests_until;
                 i++) {
                world.turn += i == 0 && world.luck != NULL ? rng_next(world.luck) % N_QUEUES : 0;
                struct hb_broker *b =
                    scheduler_broker(world.queues[world.turn++ % N_QUEUES].scheduler);
                w->n_held +=
                    hb_broker_pull_unleased(b, 0, world.now, &w->held[held]) == HB_BROKER_OK;
            }
}

static void work(struct worker *w)
{
    struct planned *j = w->held->owner;
    struct work_queue *q = &world.queues[j->queue];
    bool fails = j->fails_after_ms > 0 && !j->has_failed;
    unsigned ms = fails ? j->fails_after_ms : j->ms;
    if (w->ends_at == 0)
        w->ends_at = world.now + ms * MONO_MS;
    if (world.now < w->ends_at + w->stalled_ms * MONO_MS)
        return;
    ms += w->stalled_ms;
    struct hb_settlement ack = {.id = w->held->id, .token = w->held->token, .duration_ms = ms};
    ck_assert_int_eq(hb_broker_ack(scheduler_broker(q->scheduler), &ack, world.now), HB_BROKER_OK);
    memmove(w->held, w->held + 1, --w->n_held * sizeof *w->held);
    w->ends_at = w->stalled_ms = 0;
    w->rests_until =
        world.now + (mono_t)(world.rest_ms * (60 + world.n_done * 37 % 100) / 100) * MONO_MS;
    j->has_failed = fails;
    if (fails) {
        waits_failed(q->waits, j->number, ms, world.now);
        publish(j);
    } else {
        waits_finished(q->waits, j->number, ms,
                       world.now + (mono_t)(j->number * 7 % (world.delay_ms + 1)) * MONO_MS);
        world.n_done++;
    }
}

static struct gain ask(void)
{
    struct waits_record records[N_QUEUES];
    struct gain g;
    for (unsigned i = 0; i < N_QUEUES; i++) {
        const struct work_queue *q = &world.queues[i];
        ck_assert_int_eq(waits_copy_record(q->waits, world.now, &records[i]), 0);
        ck_assert_int_eq(
            gain_update_snapshot(&records[i], &world.options, pipeline_predictor(q->pipeline)), 0);
        if (i > 0 && i < world.n_compared)
            ck_assert_int_eq(waits_record_add(records, &records[i]), 0);
    }
    ck_assert_int_eq(gain_compute(records, &world.options, &g), 0);
    for (unsigned i = 0; i < N_QUEUES; i++)
        waits_record_fini(&records[i]);
    return g;
}

/* The mean latency of all jobs and of the watched kind, by order. */
struct said {
    double all_ms[GAIN_ORDERS], watched_ms[GAIN_ORDERS];
    unsigned workers;
    bool seems_rate_limited, is_doubted;
    size_t n_queues, n_kinds;
    struct gain_luck watched_luck;
    enum gain_finding finding;
    char notes[GAIN_VERDICT_BYTES], verdict[GAIN_VERDICT_BYTES];
};

static struct said said_by(const struct gain *g)
{
    struct said s = {.workers = g->workers,
                     .seems_rate_limited = g->doubt == GAIN_RATE_LIMITED,
                     .is_doubted = gain_is_doubted(g),
                     .n_queues = g->n_queues,
                     .n_kinds = g->n_kinds,
                     .finding = g->finding};
    gain_verdict(g, s.verdict);
    gain_notes(g, s.notes);
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        s.all_ms[order] = g->by[order].mean_ms;
        for (const struct gain_kind *k = g->kinds; k < g->kinds + g->n_kinds; k++)
            if (text_is((struct text){k->key.raw, k->key.n}, world.watched)) {
                s.watched_ms[order] = k->by[order].mean_ms;
                s.watched_luck = k->luck;
            }
    }
    return s;
}

static struct said play(enum gain_order order)
{
    struct pipeline_rules rules = rules_for(order);
    world.options.measured = order;
    world.n_done = 0;
    for (struct work_queue *q = world.queues; q < world.queues + N_QUEUES; q++) {
        pipeline_set_rules(q->pipeline, &rules);
        ck_assert_int_eq(pipeline_allow_tiers(q->pipeline, true), 0);
        waits_start_over(q->waits);
        deadlines_drained(&q->deadlines, 0, world.now);
    }
    for (unsigned ms = 0, next = 0; world.n_done < world.n_jobs; ms++, world.now += TICK) {
        while (next < world.n_jobs && world.jobs[next].at_ms <= ms &&
               (world.n_callers == 0 || next < world.first_call ||
                next < world.n_done + world.n_callers))
            publish(&world.jobs[next++]);
        waits_staffed(world.queues->waits, world.tells_slots ? N_WORKERS : 0, 0, world.now);
        deliver();
        for (struct worker *w = world.workers; w < world.workers + N_WORKERS; w++) {
            w->stalled_ms += w->n_held > 0 && ms < world.slow_ms && ms % 4 != 0;
            if (w->n_held > 0)
                work(w);
        }
    }
    struct gain g = ask();
    struct said s = said_by(&g);
    gain_fini(&g);
    return s;
}

static double change(const double *fifo, const double *ordered)
{
    return 100 * (ordered[GAIN_HARBINGER] / fifo[GAIN_FIFO] - 1);
}

static void check_said(const struct said *s, const struct said *fifo, const struct said *ordered,
                       double points)
{
    ck_assert_msg(!s->is_doubted, "%s", s->verdict);
    ck_assert_double_eq_tol(change(s->watched_ms, s->watched_ms),
                            change(fifo->watched_ms, ordered->watched_ms), points);
    ck_assert_double_eq_tol(change(s->all_ms, s->all_ms), change(fifo->all_ms, ordered->all_ms),
                            points);
}

/* Returns what the watched kind has paid. */
static double check_both_modes(double points)
{
    struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
    check_said(&fifo, &fifo, &ordered, points);
    check_said(&ordered, &fifo, &ordered, points);
    return change(fifo.watched_ms, ordered.watched_ms);
}

static struct planned *plan(struct rng *rng, double at_ms, const char *kind, double ms)
{
    struct planned *j = &world.jobs[world.n_jobs++];
    *j = (struct planned){.at_ms = (unsigned)at_ms,
                          .ms = (unsigned)(ms * (0.8 + 0.4 * rng_unit(rng))),
                          .kind = kind,
                          .tenant = "noisy"};
    return j;
}

/* Each short job that overtakes a long one also gives the other queue a turn, so the long one loses far more than its duration. */
START_TEST(long_jobs_pay_for_the_turns_of_another_queue)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct rng rng = {seed};
        begin();
        for (unsigned i = 0; i < 300; i++) {
            bool is_long = rng_unit(&rng) < 0.2;
            plan(&rng, i, is_long ? "long" : "short", is_long ? 1000 : 10);
            plan(&rng, i, "other", 200)->queue = 1;
        }
        world.n_compared = 2;
        ck_assert_double_gt(check_both_modes(3), 25);
        ck_assert(!play(GAIN_HARBINGER).seems_rate_limited);
        end();
    }
}
END_TEST

/* The README's example. What the long kind pays differs by tens of points from one burst to the next. */
START_TEST(the_forecast_tells_what_random_turns_can_cost)
{
    struct rng rng = {1};
    begin();
    for (unsigned i = 0; i < 125; i++) {
        plan(&rng, i, i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 1000 : 10);
        plan(&rng, i, i % 5 == 2 ? "other" : "short", i % 5 == 2 ? 1500 : 20)->queue = 1;
    }
    world.n_compared = 2;
    struct said fifo = play(GAIN_FIFO);
    double most = 0;
    world.luck = &rng;
    for (unsigned i = 0; i < 16; i++) {
        struct said ordered = play(GAIN_HARBINGER);
        check_said(&ordered, &fifo, &ordered, 3);
        most = fmax(most, change(fifo.watched_ms, ordered.watched_ms));
    }
    ck_assert_double_gt(most, change(fifo.watched_ms, fifo.watched_ms) + 30);
    ck_assert_double_ge(100 * fifo.watched_luck.most, most);
    ck_assert_double_lt(100 * fifo.watched_luck.most, most + 20);
    ck_assert(gain_is_luck(fifo.watched_luck));
    ck_assert_ptr_nonnull(strstr(fifo.notes, "changes are ranges"));
    ck_assert_msg(strstr(fifo.verdict, "the most, with up to") != NULL, "%s", fifo.verdict);
    end();
}
END_TEST

START_TEST(the_forecast_lets_short_jobs_pass_another_queue_if_the_workers_share_their_time)
{
    for (int shares = 0; shares <= 1; shares++) {
        struct rng rng = {1};
        begin();
        for (unsigned i = 0; i < 200; i++) {
            plan(&rng, i, "short", 10);
            plan(&rng, i, "long", 300)->queue = 1;
        }
        world.n_compared = 2;
        world.options.shares_time = shares;
        struct said fifo = play(GAIN_FIFO);
        ck_assert_int_eq(change(fifo.all_ms, fifo.all_ms) < -30, shares);
        end();
    }
}
END_TEST

/* The workers seem to come and go, as they also do when another replica forwards half of the jobs. */
START_TEST(workers_that_also_run_unseen_jobs_give_the_replay_no_extra_time)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct rng rng = {seed};
        begin();
        for (unsigned i = 0; i < 500; i++) {
            unsigned queue = i % 2;
            bool is_long = (i / 2 + 2 * queue) % 5 == 0;
            plan(&rng, i, is_long ? "long" : "short", (is_long ? 1000 : 10) * (1 + 0.5 * queue))
                ->queue = queue;
        }
        struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
        check_said(&ordered, &fifo, &ordered, 3);
        ck_assert_double_ge(fifo.watched_ms[GAIN_HARBINGER], ordered.watched_ms[GAIN_HARBINGER]);
        end();
    }
}
END_TEST

/* The quiet tenant's jobs are as long as the noisy one's, so only fair share lets them overtake. */
START_TEST(the_forecast_knows_what_a_noisy_tenant_pays)
{
    struct rng rng = {1};
    begin();
    world.options.has_tiers = true;
    for (unsigned i = 0; i < 1000; i++)
        plan(&rng, i, i % 5 ? "short" : "long", i % 5 ? 10 : 300);
    for (unsigned i = 0; i < 150; i++)
        plan(&rng, 1000 + 200 * i, "other", 300)->tenant = "quiet";
    ck_assert_double_gt(check_both_modes(3), 50);
    end();
}
END_TEST

/* The load is 0.7, with a peak of 1.4 in the middle. */
static void plan_peak(uint64_t seed, double failing_share)
{
    struct rng rng = {seed};
    double mean_ms = 0.9 * 10 + 0.1 * (300 + failing_share * 1500) + 1;
    for (double at_ms = 0; world.n_jobs < MOST_JOBS;) {
        double load = world.n_jobs * 5 / MOST_JOBS == 2 ? 1.4 : 0.7;
        bool is_long = rng_unit(&rng) < 0.1;
        at_ms -= mean_ms / N_WORKERS / load * log(1 - rng_unit(&rng));
        struct planned *j = plan(&rng, at_ms, is_long ? "long" : "short", is_long ? 300 : 10);
        j->fails_after_ms = is_long && rng_unit(&rng) < failing_share ? 1500 : 0;
    }
}

static void check_peaks(unsigned prefetch, double failing_share)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        begin();
        plan_peak(seed, failing_share);
        struct said plain = play(GAIN_FIFO);
        world.prefetch = prefetch;
        struct said ordered = play(GAIN_HARBINGER);
        ck_assert_double_eq_tol(ordered.all_ms[GAIN_FIFO] / plain.all_ms[GAIN_FIFO], 1, 0.05);
        ck_assert_uint_eq(ordered.workers, N_WORKERS);
        end();
    }
}

START_TEST(fifo_does_not_inherit_the_waits_in_a_prefetch)
{
    check_peaks(2, 0);
}
END_TEST

START_TEST(a_late_retry_takes_no_worker_from_fifo)
{
    check_peaks(1, 0.05);
}
END_TEST

/* Long and short jobs alternate, so that every worker gets both. */
static void plan_burst(unsigned n_jobs, unsigned prefetch)
{
    struct rng rng = {1};
    for (unsigned i = 0; i < n_jobs; i++) {
        bool is_long = (i + i / N_WORKERS) % 2 == 0;
        plan(&rng, i, is_long ? "long" : "short", is_long ? 3000 : 200);
    }
    world.prefetch = prefetch;
    world.options.held_per_slot = prefetch - 1;
}

START_TEST(a_prefetch_that_holds_the_whole_backlog_is_named_in_place_of_a_cut)
{
    for (unsigned high_per_normal = 0; high_per_normal <= 2; high_per_normal += 2) {
        begin();
        plan_burst(40, 10);
        world.options.high_per_normal = high_per_normal;
        struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
        ck_assert_msg(fifo.finding == GAIN_PREFETCHED, "%s", fifo.verdict);
        ck_assert_ptr_nonnull(strstr(fifo.verdict, "the workers' prefetch"));
        ck_assert_ptr_nonnull(strstr(fifo.verdict, "if the tasks are idempotent)."));
        ck_assert_ptr_null(strstr(fifo.notes, "prefetch"));
        /* The replay of FIFO balances the workers, so the measured order is a little worse. A rise is never hidden. */
        ck_assert_int_eq(ordered.finding, GAIN_WORSE);
        ck_assert_ptr_nonnull(strstr(ordered.notes, "the workers' prefetch"));
        end();
    }
}
END_TEST

START_TEST(the_forecast_leaves_out_what_a_prefetch_takes_and_notes_a_large_one)
{
    static const unsigned prefetches[] = {1, 2, 5, 10};
    for (size_t i = 0; i < ARRAY_SIZE(prefetches); i++) {
        begin();
        plan_burst(100, prefetches[i]);
        struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
        ck_assert_double_eq_tol(change(fifo.all_ms, fifo.all_ms),
                                change(fifo.all_ms, ordered.all_ms), 3);
        ck_assert_int_eq(fifo.finding, GAIN_BETTER);
        ck_assert_int_eq(strstr(fifo.notes, "prefetch") != NULL, prefetches[i] == 10);
        end();
    }
}
END_TEST

START_TEST(a_prefetch_is_not_blamed_if_there_is_nothing_to_gain)
{
    begin();
    plan_burst(40, 10);
    for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++)
        j->ms = 500;
    ck_assert_int_eq(play(GAIN_FIFO).finding, GAIN_ALIKE);
    end();
}
END_TEST

START_TEST(a_prefetch_is_named_if_it_has_kept_the_order_of_arrival)
{
    begin();
    plan_burst(40, 10);
    for (unsigned i = 0; i < world.n_jobs; i++) { /* all workers get the same jobs */
        bool is_long = i / N_WORKERS % 2 == 0;
        world.jobs[i] =
            (struct planned){i, is_long ? 3000 : 200, 0, is_long ? "long" : "short", ""};
    }
    struct said ordered = play(GAIN_HARBINGER);
    ck_assert_msg(ordered.finding == GAIN_PREFETCHED, "%s", ordered.verdict);
    end();
}
END_TEST

START_TEST(no_cut_is_claimed_for_callers_that_wait_for_their_results)
{
    for (unsigned n_callers = 12; n_callers <= 48; n_callers *= 2) {
        struct rng rng = {n_callers};
        begin();
        world.n_callers = n_callers;
        for (unsigned i = 0; i < 600; i++)
            plan(&rng, 0, i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 400 : 30);
        for (unsigned order = 0; order < GAIN_ORDERS; order++) {
            struct said s = play(order);
            ck_assert_msg(s.is_doubted && strstr(s.verdict, "wait for") != NULL, "%s", s.verdict);
        }
        end();
    }
}
END_TEST

/* The backlog hardly shrinks while the stream takes most of the workers' time. */
START_TEST(a_calm_time_does_not_hide_callers_that_wait)
{
    struct rng rng = {1};
    begin();
    world.n_callers = 15;
    world.delay_ms = 30;
    for (unsigned i = 0; i < 460; i++)
        plan(&rng, 300 * minimum(i, 400), i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 1000 : 100);
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        struct said s = play(order);
        ck_assert_msg(strstr(s.verdict, "callers wait") != NULL, "%s", s.verdict);
    }
    end();
}
END_TEST

START_TEST(an_earlier_overload_does_not_hide_callers_that_have_just_begun)
{
    struct rng rng = {1};
    begin();
    world.n_callers = 15;
    world.first_call = 300;
    for (unsigned i = 0; i < 318; i++)
        plan(&rng, 55 * minimum(i, 300), i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 1000 : 100);
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        struct said s = play(order);
        ck_assert_msg(strstr(s.verdict, "callers wait") != NULL, "%s", s.verdict);
    }
    end();
}
END_TEST

START_TEST(the_forecast_for_one_large_burst_is_no_range)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct rng rng = {seed};
        begin();
        world.watched = "-\037short";
        for (unsigned i = 0; i < 250; i++) {
            bool is_long = rng_unit(&rng) < 0.2;
            plan(&rng, i, is_long ? "long" : "short", is_long ? 1250 : 20);
        }
        struct gain_luck luck = play(GAIN_FIFO).watched_luck;
        ck_assert_msg(!gain_is_luck(luck), "%.2f to %.2f", luck.least, luck.most);
        end();
    }
}
END_TEST

START_TEST(a_forecast_that_rests_on_two_jobs_is_a_range)
{
    struct rng rng = {1};
    begin();
    world.watched = "-\037rare";
    for (unsigned i = 0; i < 200; i++)
        plan(&rng, i, i % 100 == 90 ? "rare" : "long", i % 100 == 90 ? 10 : 500);
    struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
    double truth = change(fifo.watched_ms, ordered.watched_ms);
    ck_assert_double_gt(100 * fifo.watched_luck.most, truth + 30);
    ck_assert_double_le(100 * fifo.watched_luck.least, truth);
    ck_assert_double_gt(fifo.watched_luck.least, -1);
    ck_assert(!gain_is_luck(ordered.watched_luck));
    end();
}
END_TEST

static void check_range(const struct said *s, double truth)
{
    ck_assert_msg(!s->is_doubted, "%s", s->verdict);
    ck_assert_double_le(100 * s->watched_luck.least, truth + 5);
    ck_assert_double_ge(100 * s->watched_luck.most, truth - 5);
}

/* The short jobs have gone first, so they were the slow ones. In FIFO, the first jobs of both kinds would have been. */
START_TEST(a_slow_time_may_belong_to_other_jobs_in_the_other_order)
{
    struct rng rng = {1};
    begin();
    world.slow_ms = 30000;
    world.watched = "-\037short";
    for (unsigned i = 0; i < 200; i++)
        plan(&rng, i, i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 2000 : 250);
    struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
    check_range(&fifo, change(fifo.watched_ms, ordered.watched_ms));
    check_range(&ordered, change(fifo.watched_ms, ordered.watched_ms));
    end();
}
END_TEST

/* A worker with four slots and a prefetch of four has been replaced, and its successor has shown only one slot so far. */
START_TEST(a_new_worker_may_run_the_jobs_that_it_seems_to_hold)
{
    begin();
    world.tells_slots = world.options.may_own_slots = true;
    world.watched = "-\037short";
    plan_burst(40, 1);
    struct said fifo = play(GAIN_FIFO);
    world.options.held_per_slot = N_WORKERS - 1;
    waits_staffed(world.queues->waits, 1, 0, world.now);
    struct gain g = ask();
    struct said later = said_by(&g), ordered = play(GAIN_HARBINGER);
    gain_fini(&g);
    check_range(&later, change(fifo.watched_ms, ordered.watched_ms));
    end();
}
END_TEST

START_TEST(a_stream_that_passes_a_burst_is_not_taken_for_waiting_callers)
{
    struct rng rng = {1};
    begin();
    for (unsigned i = 0; i < 100; i++)
        plan(&rng, 0, "long", 3000);
    for (unsigned i = 0; i < 1500; i++)
        plan(&rng, 15 * i, "short", 50);
    check_both_modes(15);
    end();
}
END_TEST

START_TEST(a_rare_kind_that_passes_a_flood_has_its_own_figures)
{
    struct rng rng = {1};
    begin();
    world.watched = "-\037rare";
    for (unsigned i = 0; i < 603; i++)
        plan(&rng, i < 600 ? 0 : 500 * (i - 599), i < 600 ? "flood" : "rare", i < 600 ? 200 : 20);
    ck_assert_double_lt(check_both_modes(15), -90);
    end();
}
END_TEST

static void plan_mixed_burst(struct rng *rng, unsigned at_ms, unsigned n_jobs)
{
    for (unsigned i = 0; i < n_jobs; i++)
        plan(rng, at_ms + i, i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 1000 : 20);
}

/* Celery's max_tasks_per_child = 1 costs each job a second, so a short job is half as long as a long one. */
START_TEST(a_pause_after_each_job_moves_with_the_job)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct rng rng = {seed};
        begin();
        world.rest_ms = 1000;
        world.tells_slots = true;
        world.watched = "-\037short";
        plan_mixed_burst(&rng, 0, 40 * (unsigned)seed);
        check_both_modes(10);
        end();
    }
}
END_TEST

static void plan_two_queues(struct rng *rng)
{
    world.tells_slots = true;
    for (unsigned i = 0; i < 300; i++) {
        plan(rng, i, i % 5 == 2 ? "long" : "short", i % 5 == 2 ? 1000 : 10);
        plan(rng, i, i % 7 == 2 ? "other" : "short", i % 7 == 2 ? 2000 : 10)->queue = 1;
    }
}

START_TEST(a_queue_that_the_record_lacks_is_a_doubt_if_the_slots_are_known)
{
    begin();
    plan_two_queues(&(struct rng){1});
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        struct said s = play(order);
        ck_assert_msg(strstr(s.verdict, "other queues") != NULL, "%s", s.verdict);
    }
    end();
}
END_TEST

START_TEST(the_queues_of_any_worker_are_compared_together_once_they_have_competed)
{
    begin();
    plan_two_queues(&(struct rng){1});
    world.n_compared = 2;
    world.options.may_own_slots = true;
    strcpy(world.options.queues[0], "first");
    strcpy(world.options.queues[1], "second");
    check_both_modes(10);
    struct said s = play(GAIN_HARBINGER);
    ck_assert_msg(s.n_queues == 2 && strstr(s.verdict, " in the queue ") != NULL, "%s", s.verdict);
    for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++)
        j->queue = 0;
    ck_assert_uint_eq(play(GAIN_HARBINGER).n_queues, 1);
    end();
}
END_TEST

/* A short job waits inside the worker for the other queue's job, however early RabbitMQ delivers it. */
START_TEST(a_prefetch_for_each_queue_is_one_line_in_the_worker)
{
    struct rng rng = {1};
    begin();
    world.tells_slots = world.options.may_own_slots = true;
    world.n_compared = 2;
    world.watched = "-\037rare";
    for (unsigned i = 0; i < 100; i++)
        plan(&rng, i, "other", 1000)->queue = 1;
    for (unsigned i = 0; i < 60; i++)
        plan(&rng, 100 + 300 * i, i % 6 == 5 ? "rare" : "long", i % 6 == 5 ? 10 : 1000);
    ck_assert_double_lt(check_both_modes(10), -30);
    ck_assert(!gain_is_luck(play(GAIN_HARBINGER).watched_luck));
    end();
}
END_TEST

START_TEST(a_kind_that_ran_only_before_the_backlog_pays_nothing)
{
    struct rng rng = {1};
    begin();
    world.delay_ms = 30;
    world.watched = "-\037early";
    for (unsigned i = 0; i < 30; i++)
        plan(&rng, 200 * i, "early", 20);
    plan_mixed_burst(&rng, 10000, 200);
    ck_assert_double_eq_tol(check_both_modes(10), 0, 5);
    end();
}
END_TEST

/* The backlog takes 11 s. A life of 20 s is too short to let other jobs overtake, and one of an hour is not. */
START_TEST(the_forecast_knows_that_deadlines_hold_the_order_back)
{
    for (unsigned life_ms = 20000; life_ms <= 3600000; life_ms *= 180) {
        begin();
        plan_mixed_burst(&(struct rng){1}, 0, 200);
        for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++)
            j->life_ms = life_ms;
        check_both_modes(10);
        end();
    }
}
END_TEST

/* On a plain queue, these jobs would not have run at all. */
START_TEST(jobs_that_would_expire_in_one_order_have_no_figures)
{
    for (unsigned n_urgent = 3; n_urgent <= 30; n_urgent *= 10) {
        struct rng rng = {1};
        begin();
        plan_mixed_burst(&rng, 0, 400);
        for (unsigned i = 0; i < n_urgent; i++)
            plan(&rng, 500 + 37 * i, "urgent", 20)->life_ms = 10000;
        (void)play(GAIN_FIFO);
        struct said s = play(GAIN_HARBINGER);
        if (n_urgent == 3)
            ck_assert_msg(s.n_kinds == 2 && strstr(s.notes, "has no row") != NULL, "%s %s", s.notes,
                          s.verdict);
        else
            ck_assert_msg(strstr(s.verdict, "many jobs expire") != NULL, "%s", s.verdict);
        end();
    }
}
END_TEST

START_TEST(a_queue_of_tiny_jobs_is_better_off_without_the_sidecar)
{
    struct rng rng = {1};
    begin();
    world.delay_ms = 5;
    for (unsigned i = 0; i < 2000; i++)
        plan(&rng, floor(i / 2.0), i % 2 ? "long" : "short", i % 2 ? 5 : 3);
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        struct said s = play(order);
        ck_assert_msg(strstr(s.verdict, "remove the queue") != NULL, "%s", s.verdict);
    }
    world.options.shares_time = true;
    ck_assert_int_ne(play(GAIN_HARBINGER).finding, GAIN_TINY);
    end();
}
END_TEST

START_TEST(a_forecast_is_a_bound_if_a_worker_hides_its_prefetch)
{
    begin();
    plan_burst(100, 10);
    world.options.held_per_slot = 0;
    world.options.hides_prefetch = true;
    struct said fifo = play(GAIN_FIFO), ordered = play(GAIN_HARBINGER);
    ck_assert_msg(strstr(fifo.verdict, "by at most") != NULL, "%s", fifo.verdict);
    ck_assert_double_lt(change(fifo.all_ms, fifo.all_ms), change(fifo.all_ms, ordered.all_ms));
    ck_assert_ptr_null(strstr(ordered.verdict, "at most"));
    end();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        long_jobs_pay_for_the_turns_of_another_queue,
        the_forecast_tells_what_random_turns_can_cost,
        the_forecast_lets_short_jobs_pass_another_queue_if_the_workers_share_their_time,
        workers_that_also_run_unseen_jobs_give_the_replay_no_extra_time,
        the_forecast_knows_what_a_noisy_tenant_pays,
        fifo_does_not_inherit_the_waits_in_a_prefetch,
        a_late_retry_takes_no_worker_from_fifo,
        a_prefetch_that_holds_the_whole_backlog_is_named_in_place_of_a_cut,
        the_forecast_leaves_out_what_a_prefetch_takes_and_notes_a_large_one,
        a_prefetch_is_not_blamed_if_there_is_nothing_to_gain,
        a_prefetch_is_named_if_it_has_kept_the_order_of_arrival,
        no_cut_is_claimed_for_callers_that_wait_for_their_results,
        a_calm_time_does_not_hide_callers_that_wait,
        an_earlier_overload_does_not_hide_callers_that_have_just_begun,
        a_forecast_that_rests_on_two_jobs_is_a_range,
        the_forecast_for_one_large_burst_is_no_range,
        a_slow_time_may_belong_to_other_jobs_in_the_other_order,
        a_new_worker_may_run_the_jobs_that_it_seems_to_hold,
        a_stream_that_passes_a_burst_is_not_taken_for_waiting_callers,
        a_rare_kind_that_passes_a_flood_has_its_own_figures,
        a_pause_after_each_job_moves_with_the_job,
        a_queue_that_the_record_lacks_is_a_doubt_if_the_slots_are_known,
        the_queues_of_any_worker_are_compared_together_once_they_have_competed,
        a_prefetch_for_each_queue_is_one_line_in_the_worker,
        a_kind_that_ran_only_before_the_backlog_pays_nothing,
        the_forecast_knows_that_deadlines_hold_the_order_back,
        jobs_that_would_expire_in_one_order_have_no_figures,
        a_queue_of_tiny_jobs_is_better_off_without_the_sidecar,
        a_forecast_is_a_bound_if_a_worker_hides_its_prefetch,
        NULL};
    return suite_of("gain_sidecar", tests);
}
