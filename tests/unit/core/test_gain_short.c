/* Serves mails and exports with and without a short worker, and holds what `gain` says of each run against the others. */
#include "core/gain/gain.h"

#include "base/num.h"
#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/pipeline/scheduler.h"
#include "lib/testmain.h"

#include <stdlib.h>
#include <string.h>

enum { MOST_JOBS = 1000, MOST_SLOTS = 16, MAIL_MS = 50, EXPORT_MS = 5000 };

#define BEGIN     (1000 * MONO_S)
#define PERIOD_MS INT64_C(30000)

/* Mails overtake exports in all but the first. In the last, they have a slot of their own. */
enum service { IN_ORDER, ORDERED, SPLIT };

struct planned {
    mono_t at, takes, ended_at; /* the last is 0 until it has started */
    bool is_mail;
};

static struct {
    struct planned jobs[MOST_JOBS];
    size_t n_jobs;
    unsigned n_slots;
    float life_ms;
    bool hides_slots, moves_jobs_on;
    struct gain_options options;
} world;

static int by_arrival(const void *a, const void *b)
{
    const struct planned *x = a, *y = b;
    return (x->at > y->at) - (x->at < y->at);
}

static void plan(struct rng *rng, mono_t at, bool is_mail)
{
    double ms = (is_mail ? MAIL_MS : EXPORT_MS) * (0.8 + 0.4 * rng_unit(rng));
    world.jobs[world.n_jobs++] =
        (struct planned){BEGIN + at, (mono_t)(ms * (double)MONO_MS), .is_mail = is_mail};
}

/* Mails trickle in, and each slot gets so many exports in each of four bursts. */
static void begin(unsigned n_slots, double exports_per_slot)
{
    struct rng rng = {n_slots};
    memset(&world, 0, sizeof world);
    world.n_slots = n_slots;
    world.options = (struct gain_options){.is_sidecar = true, .short_workers.are_allowed = true};
    hb_broker_options_init(&world.options.broker);
    hb_predictor_options_init(&world.options.predictor);
    hb_predictor_options_sept(&world.options.predictor);
    world.options.predictor.work_ratio = 1.5;
    world.options.predictor.min_dial = 0.5;
    for (mono_t ms = 0; ms < 4 * PERIOD_MS; ms += 1 + (mono_t)(rng_next(&rng) % 700))
        plan(&rng, ms * MONO_MS, true);
    for (mono_t burst = 0; burst < 4; burst++)
        for (unsigned i = 0; i < exports_per_slot * n_slots; i++)
            plan(&rng, (2000 + burst * PERIOD_MS + i) * MONO_MS, false);
    qsort(world.jobs, world.n_jobs, sizeof *world.jobs, by_arrival);
}

/* ---- the truth ---- */

static bool may_take(enum service service, unsigned slot, const struct planned *j)
{
    return j->ended_at == 0 && (service != SPLIT || j->is_mail == (slot == 0));
}

/* Returns NULL if no job is left for the slot. */
static struct planned *next_job(enum service service, unsigned slot, mono_t free_at)
{
    struct planned *next = NULL;
    for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++)
        if (may_take(service, slot, j) && (next == NULL || (service == ORDERED && j->is_mail &&
                                                            !next->is_mail && j->at <= free_at)))
            next = j;
    return next;
}

static void serve(enum service service)
{
    mono_t free_at[MOST_SLOTS] = {0};
    for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++)
        j->ended_at = 0;
    for (size_t n_started = 0; n_started < world.n_jobs;) {
        unsigned slot = 0;
        for (unsigned i = 1; i < world.n_slots; i++)
            slot = free_at[i] < free_at[slot] ? i : slot;
        struct planned *j = next_job(service, slot, free_at[slot]);
        free_at[slot] = j != NULL ? mono_max(free_at[slot], j->at) + j->takes : MONO_NEVER;
        if (j != NULL)
            j->ended_at = free_at[slot];
        n_started += j != NULL;
    }
}

struct means {
    double all_ms, mail_ms, export_ms;
};

static struct means truth_of(enum service service)
{
    double sums[2] = {0}, n[2] = {0};
    serve(service);
    for (const struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++) {
        sums[j->is_mail] += mono_to_ms(j->ended_at - j->at);
        n[j->is_mail]++;
    }
    return (struct means){(sums[0] + sums[1]) / (n[0] + n[1]), sums[1] / n[1], sums[0] / n[0]};
}

/* ---- what gain says ---- */

static struct pipeline *taught_pipeline(void)
{
    struct err err = {0};
    struct pipeline_rules rules = {
        .mode = PIPELINE_SHADOW,
        .key = {.label = {{KEY_TYPE, NULL}}, .n_label = 1, .families = true},
        .max_duration_ms = 1e9};
    struct pipeline *pl = pipeline_new(
        &(struct pipeline_options){.rules = rules, .predictor = world.options.predictor}, &err);
    struct scheduler *s = scheduler_new(
        &(struct scheduler_options){.pipeline = pl, .broker = world.options.broker}, &err);
    ck_assert_msg(s != NULL, "%s", err.msg);
    for (struct planned *j = world.jobs; j < world.jobs + world.n_jobs; j++) {
        struct job job = {.type = text_of(j->is_mail ? "mail" : "export")};
        struct scheduler_message m = {.job = &job, .owner = j};
        struct hb_delivery d;
        ck_assert_int_eq(scheduler_submit(s, &m, j->at), HB_BROKER_OK);
        ck_assert_int_eq(hb_broker_pull_unleased(scheduler_broker(s), 0, j->at, &d), HB_BROKER_OK);
        struct hb_settlement ack = {
            .id = d.id, .token = d.token, .duration_ms = mono_to_ms(j->takes)};
        ck_assert_int_eq(hb_broker_ack(scheduler_broker(s), &ack, j->at), HB_BROKER_OK);
    }
    scheduler_free(s);
    return pl;
}

static void record_jobs(struct waits *w, enum service service, mono_t until)
{
    for (const struct planned *j = world.jobs; j < world.jobs + world.n_jobs && j->at < until;
         j++) {
        const char *key = j->is_mail ? "-\037mail" : "-\037export";
        struct waits_arrival a = {.key = {key, strlen(key)},
                                  .at = j->at,
                                  .life_ms = world.life_ms,
                                  .is_in_short_queue = service == SPLIT && j->is_mail};
        waits_arrived(w, &a, j->at);
        if (j->ended_at < until)
            waits_finished(w, waits_last(w), mono_to_ms(j->takes), j->ended_at);
    }
    waits_staffed(w, world.hides_slots ? 0 : world.n_slots, 0, BEGIN);
    waits_keep_slots(w, service == SPLIT, BEGIN);
}

/* The result has no kinds. */
static struct gain ask(enum service service)
{
    struct gain_options o = world.options;
    struct pipeline *pl = taught_pipeline();
    struct waits *w = waits_new(pipeline_predictor(pl), (struct hash_seed){1, 2});
    mono_t now = BEGIN + 5 * PERIOD_MS * MONO_MS;
    struct waits_record record;
    struct gain g;
    o.measured = service == IN_ORDER ? GAIN_FIFO : GAIN_HARBINGER;
    o.short_workers.slots += service == SPLIT;
    serve(service);
    record_jobs(w, service, now);
    if (world.moves_jobs_on)
        waits_moved_on(w, BEGIN + 3 * PERIOD_MS * MONO_MS);
    ck_assert_int_eq(waits_copy_record(w, now, &record), 0);
    ck_assert_int_eq(gain_update_snapshot(&record, &o, pipeline_predictor(pl)), 0);
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    struct gain said = g;
    said.kinds = NULL;
    said.n_kinds = 0;
    gain_fini(&g);
    waits_record_fini(&record);
    waits_free(w);
    pipeline_free(pl);
    return said;
}

static void check_ratio(double said, double truth)
{
    ck_assert_double_eq_tol(said, truth, 0.05);
}

static void check_reserve(const struct gain *g)
{
    const struct gain_reserve *r = &g->reserve;
    struct means without = truth_of(ORDERED), with = truth_of(SPLIT);
    ck_assert_int_eq(g->doubt, GAIN_NO_DOUBT);
    ck_assert(r->is_possible && r->setting == 1 && gain_reserve_helps(r));
    check_ratio(r->short_jobs.with.mean_ms / r->short_jobs.without.mean_ms,
                with.mail_ms / without.mail_ms);
    check_ratio(r->long_jobs.with.mean_ms / r->long_jobs.without.mean_ms,
                with.export_ms / without.export_ms);
}

static void check_against_fifo(const struct gain *g)
{
    ck_assert_int_eq(g->doubt, GAIN_NO_DOUBT);
    ck_assert(g->has_short_workers);
    ck_assert_uint_eq(g->workers, world.n_slots);
    check_ratio(1 + gain_change(g->by), truth_of(SPLIT).all_ms / truth_of(IN_ORDER).all_ms);
}

static const unsigned sizes[] = {3, 4, 16};

START_TEST(a_short_worker_is_forecast_in_both_modes)
{
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        begin(sizes[i], 3);
        for (enum service service = IN_ORDER; service <= ORDERED; service++) {
            struct gain g = ask(service);
            check_reserve(&g);
            ck_assert(!g.reserve.is_on && !g.has_short_workers);
        }
    }
}
END_TEST

START_TEST(a_short_worker_that_would_not_help_is_not_advised)
{
    begin(4, 0.5);
    struct gain g = ask(IN_ORDER);
    ck_assert(!gain_reserve_helps(&g.reserve));
}
END_TEST

START_TEST(there_is_no_forecast_where_the_daemon_or_the_replay_cannot_use_one)
{
    for (unsigned reason = 0; reason < 5; reason++) {
        begin(reason == 0 ? 2 : 4, 3);
        world.options.short_workers.are_allowed = reason != 1;
        world.options.short_workers.are_shared = reason == 2;
        world.options.has_other_queues = reason == 3;
        world.life_ms = reason == 4 ? 50000 : 0;
        struct gain g = ask(IN_ORDER);
        ck_assert_msg(!g.reserve.is_possible && gain_has_figures(&g) && !gain_is_doubted(&g),
                      "reason %u", reason);
    }
    world.life_ms = 900000;
    ck_assert(ask(IN_ORDER).reserve.is_possible);
}
END_TEST

START_TEST(fifo_gets_the_slot_that_a_short_worker_has_kept)
{
    for (size_t i = 0; i < 2 * ARRAY_SIZE(sizes); i++) {
        begin(sizes[i / 2], 3);
        world.hides_slots = i % 2 == 1;
        struct gain g = ask(SPLIT);
        check_against_fifo(&g);
        check_reserve(&g);
        ck_assert(g.reserve.is_on);
    }
}
END_TEST

/* Nothing would wait in FIFO, which must not hide that an export now does. */
START_TEST(a_short_worker_that_only_costs_is_named)
{
    char verdict[GAIN_VERDICT_BYTES];
    begin(2, 1);
    size_t n = 0;
    for (size_t i = 0; i < world.n_jobs; i++)
        if (!world.jobs[i].is_mail || (world.jobs[i].at - BEGIN) / MONO_MS % PERIOD_MS > 15000)
            world.jobs[n++] = world.jobs[i];
    world.n_jobs = n;
    struct gain g = ask(SPLIT);
    check_against_fifo(&g);
    gain_verdict(&g, verdict);
    ck_assert_msg(strstr(verdict, "unset HARBINGER_WORKER_ONLY") != NULL, "%s", verdict);
}
END_TEST

START_TEST(a_forecast_in_shadow_mode_includes_the_short_workers)
{
    for (unsigned n_slots = 2; n_slots <= 4; n_slots += 2) {
        begin(n_slots, 2);
        world.options.short_workers.slots = 1;
        struct gain g = ask(IN_ORDER);
        check_against_fifo(&g);
    }
}
END_TEST

START_TEST(short_workers_that_the_replay_cannot_follow_are_a_doubt)
{
    begin(4, 3);
    world.moves_jobs_on = true;
    ck_assert_int_eq(ask(SPLIT).doubt, GAIN_MISSED_BACKLOG);
    world.moves_jobs_on = false;
    world.options.short_workers.are_shared = true;
    ck_assert_int_eq(ask(SPLIT).doubt, GAIN_SHORT_WORKERS_SHARED);
    world.options.short_workers.slots = 1;
    ck_assert_int_eq(ask(IN_ORDER).doubt, GAIN_SHORT_WORKERS_SHARED);
    world.options.short_workers.are_shared = false;
    world.life_ms = 50000;
    ck_assert_int_eq(ask(IN_ORDER).doubt, GAIN_SHORT_WORKERS_HINDERED);
}
END_TEST

/* The short queue's jobs pass those of their kind that have overflowed into the work queue. */
START_TEST(a_job_in_the_work_queue_still_waits_when_a_newer_one_has_left_the_short_queue)
{
    struct recorded_job jobs[] = {
        {.arrived_at = BEGIN, .ended_at = RECORDED_NEVER, .duration_ms = -1, .kind = 0},
        {.arrived_at = BEGIN, .ended_at = BEGIN + MONO_S, .state = RECORDED_FINISHED}};
    struct waits_record record = {.jobs = jobs,
                                  .n_jobs = ARRAY_SIZE(jobs),
                                  .keys = &(struct recorded_key){0},
                                  .n_keys = 1,
                                  .n_queues = 1,
                                  .taken_at = BEGIN + MONO_S,
                                  .has_backlog = true};
    for (unsigned is_short = 0; is_short < 2; is_short++) {
        struct gain g;
        jobs[1].is_in_short_queue = is_short;
        ck_assert_int_eq(gain_compute(&record, &(struct gain_options){.is_sidecar = true}, &g), 0);
        ck_assert_uint_eq(g.n_lost, !is_short);
        gain_fini(&g);
    }
}
END_TEST

START_TEST(the_history_has_the_kept_slots)
{
    struct slot_history s = {0};
    for (unsigned i = 0; i < 3; i++) {
        slot_history_note(&s, 4 + i / 2, 0, BEGIN + i * MONO_S);
        slot_history_note_kept(&s, i != 1, BEGIN + i * MONO_S);
    }
    struct slot_history others = slot_history_without_kept(&s);
    ck_assert_uint_eq(s.n, 3);
    ck_assert_uint_eq(slot_history_kept(&s, 0, 1), 1);
    ck_assert_uint_eq(slot_history_kept(&s, BEGIN + MONO_S, BEGIN + MONO_S), 0);
    ck_assert_uint_eq(slot_history_kept(&s, BEGIN + MONO_S, MONO_NEVER), 1);
    ck_assert_uint_eq(slot_history_slots(&others, BEGIN, BEGIN), 3);
    ck_assert_uint_eq(slot_history_slots(&others, BEGIN + MONO_S, MONO_NEVER), 4);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_short_worker_is_forecast_in_both_modes,
        a_short_worker_that_would_not_help_is_not_advised,
        there_is_no_forecast_where_the_daemon_or_the_replay_cannot_use_one,
        fifo_gets_the_slot_that_a_short_worker_has_kept,
        a_short_worker_that_only_costs_is_named,
        a_forecast_in_shadow_mode_includes_the_short_workers,
        short_workers_that_the_replay_cannot_follow_are_a_doubt,
        a_job_in_the_work_queue_still_waits_when_a_newer_one_has_left_the_short_queue,
        the_history_has_the_kept_slots,
        NULL};
    return suite_of("gain_short", tests);
}
