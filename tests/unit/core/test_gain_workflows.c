/* Plays workflows, whose tasks send further tasks, in both orders, and holds what `gain` says of each run against the other. */
#include "core/gain/gain.h"

#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/pipeline/scheduler.h"
#include "lib/testmain.h"

#include <math.h>
#include <string.h>

enum { MOST_TASKS = 4000, N_WORKERS = 4, N_FLOWS = 120, SHORT_MS = 20, LONG_MS = 400 };

struct task {
    const char *kind;
    unsigned ms, flow;
    unsigned at_ms;        /* of a task that the producer sends */
    unsigned after, n_all; /* it is sent when so many tasks, from this index on, have ended */
    uint32_t group;
    bool is_retried; /* it fails, and the next task is its retry */
    bool is_scheduled;

    /* of the current run */
    unsigned n_awaited, sent_ms, parent;
    uint64_t number;
};

struct worker {
    struct hb_delivery delivery;
    unsigned ends_ms; /* 0 without a task */
};

static struct world {
    struct task tasks[MOST_TASKS];
    unsigned n_tasks, n_flows, at_ms;
    struct rng rng;
    unsigned stop_ms;   /* 0 plays all tasks */
    bool hides_parents; /* they have run behind another daemon */
    bool hides_lineage; /* the producer is not Celery */
    bool acks_first;    /* so each report has a duration of nearly 0, at the task's start */
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    struct waits *waits;
    unsigned now_ms, n_ended;
} world;

static mono_t now(void)
{
    return MONO_S + world.now_ms * MONO_MS;
}

/* ---- shapes ---- */

/* Returns the task's index. */
static unsigned add(bool is_long, unsigned after, unsigned n_all)
{
    double ms = (is_long ? LONG_MS : SHORT_MS) * (0.8 + 0.4 * rng_unit(&world.rng));
    world.tasks[world.n_tasks] = (struct task){.kind = is_long ? "long" : "short",
                                               .ms = (unsigned)ms,
                                               .flow = world.n_flows,
                                               .at_ms = world.at_ms,
                                               .after = after,
                                               .n_all = n_all};
    return world.n_tasks++;
}

static void chain(void)
{
    add(false, add(true, add(false, 0, 0), 1), 1);
}

static void chord(bool has_long_member)
{
    unsigned first = world.n_tasks;
    for (unsigned i = 0; i < 4; i++)
        world.tasks[add(has_long_member && i == 0, 0, 0)].group = 1 + first;
    add(!has_long_member, first, 4);
}

static void chord_with_long_member(void)
{
    chord(true);
}

static void chord_with_long_callback(void)
{
    chord(false);
}

static void fan_out(void)
{
    unsigned first = add(false, 0, 0);
    for (unsigned i = 0; i < 5; i++)
        add(i == 0, first, 1);
}

static void independent(void)
{
    for (unsigned i = 0; i < 5; i++)
        add(i == 0, 0, 0);
}

/* The last poll is taken to come just as the last member ends. */
static void polled_chord(void)
{
    unsigned first = world.n_tasks;
    for (unsigned i = 0; i < 20; i++)
        world.tasks[add(i == 0, 0, 0)].group = 1 + first;
    unsigned poll = add(false, first, 20);
    world.tasks[poll].kind = "celery.chord_unlock";
    world.tasks[poll].is_scheduled = true;
    world.tasks[add(false, poll, 1)].kind = "callback";
}

static void retried(void)
{
    add(false, 0, 0);
    unsigned first = add(world.n_flows % 2, 0, 0);
    world.tasks[first].is_retried = true;
    add(world.n_flows % 2, first, 1);
}

static void (*const shapes[])(void) = {chain, chord_with_long_member, chord_with_long_callback,
                                       fan_out};

/* The workflows come about 1.5 times as fast as the workers can run them. */
static void plan(void (*shape)(void), uint64_t seed)
{
    world = (struct world){.rng = {seed}};
    for (; world.n_flows < N_FLOWS; world.n_flows++) {
        world.at_ms += (unsigned)(-80 * log(1 - rng_unit(&world.rng)));
        shape();
    }
}

/* ---- the run ---- */

static void on_arrived(void *ctx, struct job_listener_id id, const struct job *job,
                       const struct decision *d, mono_t at)
{
    struct task *t = &world.tasks[(const struct task *)job->message - world.tasks];
    uint32_t parent = t->n_all == 0 ? 0 : 1 + t->parent + (world.hides_parents ? MOST_TASKS : 0);
    struct waits_arrival a = {
        .key = {d->key.raw, d->key.n},
        .at = at,
        .level = d->level,
        .is_sent_by_root = t->n_all > 0 && world.tasks[t->parent].n_all == 0,
        .lineage = {.task = 1 + (uint32_t)(t - world.tasks), .parent = parent, .group = t->group}};
    a.is_scheduled = t->is_scheduled;
    a.due_in_ms = t->is_scheduled;
    if (t->n_all > 0 && world.tasks[t->parent].is_retried)
        a.lineage = (struct lineage){.task = parent};
    if (strcmp(t->kind, "celery.chord_unlock") == 0)
        a.lineage.parent = 0;
    if (world.hides_lineage)
        a.lineage = (struct lineage){0};
    if (t->n_all > 0 && world.tasks[t->parent].is_retried)
        a.earlier = world.tasks[t->parent].number;
    waits_arrived(world.waits, &a, at);
    t->number = waits_last(world.waits);
}

static void send(struct task *t)
{
    struct job job = {.type = text_of(t->kind), .message = t};
    t->sent_ms = world.now_ms;
    ck_assert_int_eq(scheduler_submit(world.scheduler,
                                      &(struct scheduler_message){.job = &job, .owner = t}, now()),
                     HB_BROKER_OK);
}

static void report(const struct worker *w, double ms)
{
    struct hb_settlement ack = {
        .id = w->delivery.id, .token = w->delivery.token, .duration_ms = ms};
    ck_assert_int_eq(hb_broker_ack(scheduler_broker(world.scheduler), &ack, now()), HB_BROKER_OK);
    const struct task *t = w->delivery.owner;
    (t->is_retried ? waits_failed : waits_finished)(world.waits, t->number, ms, now());
}

static void end(struct worker *w)
{
    const struct task *ended = w->delivery.owner;
    unsigned index = (unsigned)(ended - world.tasks);
    if (!world.acks_first)
        report(w, ended->ms);
    for (struct task *t = world.tasks + index;
         t < world.tasks + world.n_tasks && t->flow == ended->flow; t++) {
        if (index < t->after || index >= t->after + t->n_all || --t->n_awaited > 0)
            continue;
        t->parent = index;
        send(t);
    }
    world.n_ended++;
    w->ends_ms = 0;
}

static void work(struct worker *w)
{
    if (w->ends_ms != 0 && w->ends_ms <= world.now_ms)
        end(w);
    if (w->ends_ms != 0 || hb_broker_pull_unleased(scheduler_broker(world.scheduler), 0, now(),
                                                   &w->delivery) != HB_BROKER_OK)
        return;
    w->ends_ms = world.now_ms + ((const struct task *)w->delivery.owner)->ms;
    if (world.acks_first)
        report(w, 0.1);
}

static void serve(void)
{
    struct worker workers[N_WORKERS] = {0};
    for (struct task *t = world.tasks; t < world.tasks + world.n_tasks; t++)
        t->n_awaited = t->n_all;
    world.n_ended = world.now_ms = 0;
    for (struct task *next = world.tasks;
         world.n_ended < world.n_tasks && (world.stop_ms == 0 || world.now_ms < world.stop_ms);
         world.now_ms++) {
        for (; next < world.tasks + world.n_tasks && next->at_ms <= world.now_ms; next++)
            if (next->n_all == 0)
                send(next);
        for (struct worker *w = workers; w < workers + N_WORKERS; w++)
            work(w);
    }
    waits_tick(world.waits, world.n_tasks - world.n_ended, 0, now());
}

static void teach(const char *key, double ms)
{
    for (int i = 0; i < 30 && !world.acks_first; i++)
        ck_assert(hb_predictor_observe(pipeline_predictor(world.pipeline),
                                       (struct hb_key){key, strlen(key)}, (struct hb_key){"-", 1},
                                       ms, MONO_S));
}

/* The result has no kinds. */
static struct gain play(enum gain_order order)
{
    struct gain_options o = {.measured = order, .is_sidecar = true};
    struct err err = {0};
    hb_broker_options_init(&o.broker);
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    struct pipeline_rules rules = {
        .mode = order == GAIN_FIFO ? PIPELINE_SHADOW : PIPELINE_PREDICTIVE,
        .key = {.label = {{KEY_TYPE, NULL}}, .n_label = 1, .families = true},
        .max_duration_ms = 1e9};
    world.pipeline =
        pipeline_new(&(struct pipeline_options){.rules = rules, .predictor = o.predictor}, &err);
    world.scheduler = scheduler_new(
        &(struct scheduler_options){.pipeline = world.pipeline, .broker = o.broker}, &err);
    ck_assert_msg(world.scheduler != NULL, "%s", err.msg);
    world.waits = waits_new(pipeline_predictor(world.pipeline), (struct hash_seed){1, 2});
    pipeline_set_wait_recorder(world.pipeline, &(struct job_listener){.arrived = on_arrived});
    teach("-\037short", SHORT_MS);
    teach("-\037long", LONG_MS);
    serve();

    struct waits_record record;
    struct gain g;
    ck_assert_int_eq(waits_copy_record(world.waits, now(), &record), 0);
    ck_assert_int_eq(gain_compute(&record, &o, &g), 0);
    struct gain result = g;
    result.kinds = NULL;
    result.n_kinds = 0;
    gain_fini(&g);
    waits_record_fini(&record);
    waits_free(world.waits);
    scheduler_free(world.scheduler);
    pipeline_free(world.pipeline);
    return result;
}

static double change(const struct gain_figures *fifo, const struct gain_figures *ordered)
{
    return 100 * (ordered[GAIN_HARBINGER].mean_ms / fifo[GAIN_FIFO].mean_ms - 1);
}

static void check_verdict(const struct gain *g, const char *words)
{
    char verdict[GAIN_VERDICT_BYTES];
    gain_verdict(g, verdict);
    ck_assert_msg(strstr(verdict, words) != NULL, "%s", verdict);
}

START_TEST(each_order_tells_the_other_for_tasks_and_workflows)
{
    for (size_t i = 0; i < 3 * ARRAY_SIZE(shapes); i++) {
        plan(shapes[i / 3], 1 + i % 3);
        const struct gain runs[] = {play(GAIN_FIFO), play(GAIN_HARBINGER)};
        for (const struct gain *g = runs; g < runs + 2; g++) {
            ck_assert(g->doubt == GAIN_NO_DOUBT && g->workflows.n == N_FLOWS);
            ck_assert_double_eq_tol(change(g->by, g->by), change(runs[0].by, runs[1].by), 5);
            ck_assert_double_eq_tol(change(g->workflows.by, g->workflows.by),
                                    change(runs[0].workflows.by, runs[1].workflows.by), 5);
        }
    }
}
END_TEST

START_TEST(the_verdict_says_that_whole_workflows_lose)
{
    plan(fan_out, 1);
    struct gain g = play(GAIN_HARBINGER);
    check_verdict(&g, "Ordering has cut the mean latency");
    check_verdict(&g, "Whole workflows have taken");
}
END_TEST

START_TEST(a_doubt_does_not_hide_a_large_prefetch)
{
    struct gain g = {.finding = GAIN_SMALL, .doubt = GAIN_MISSED_BACKLOG, .held_per_slot = 19};
    check_verdict(&g, "Do not rely on this comparison");
    check_verdict(&g, "large prefetch, so set HARBINGER_WORKER_PREFETCH");
}
END_TEST

START_TEST(steps_that_ran_elsewhere_are_a_doubt_unless_they_were_the_first)
{
    plan(chain, 1);
    world.hides_parents = true;
    struct gain g = play(GAIN_HARBINGER);
    check_verdict(&g, "Do not rely on this comparison: many jobs are steps of workflows");
    plan(fan_out, 1);
    world.hides_parents = true;
    g = play(GAIN_HARBINGER);
    ck_assert(g.doubt == GAIN_NO_DOUBT && g.workflows.n == 0);
}
END_TEST

START_TEST(in_the_middle_of_a_backlog_it_is_near_or_in_doubt)
{
    unsigned n_near = 0, n_doubted = 0;
    for (size_t i = 0; i < 6 * ARRAY_SIZE(shapes); i++) {
        plan(shapes[i / 6], 1);
        world.stop_ms = 3000 + 2000 * (unsigned)(i % 6);
        const struct gain runs[] = {play(GAIN_FIFO), play(GAIN_HARBINGER)};
        for (const struct gain *g = runs; g < runs + 2; g++) {
            n_doubted += g->doubt == GAIN_UNFINISHED;
            n_near += g->doubt == GAIN_NO_DOUBT;
            if (g->doubt == GAIN_NO_DOUBT)
                ck_assert_double_eq_tol(change(g->by, g->by), change(runs[0].by, runs[1].by), 15);
        }
    }
    ck_assert(n_near > 0 && n_doubted > 0);
}
END_TEST

START_TEST(workers_that_ack_first_get_no_claim_of_a_cut)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        plan(independent, seed);
        world.acks_first = true;
        struct gain g = play(GAIN_HARBINGER);
        ck_assert_double_ge(change(g.by, g.by), 0);
        ck_assert_int_ne(g.finding, GAIN_BETTER);
    }
}
END_TEST

START_TEST(a_chord_that_celery_polls_has_no_time_and_its_callback_no_row)
{
    char notes[GAIN_VERDICT_BYTES];
    plan(polled_chord, 1);
    struct gain g = play(GAIN_FIFO);
    gain_notes(&g, notes);
    ck_assert(g.doubt == GAIN_NO_DOUBT && g.workflows.n == 0 && g.n_unlisted == 1);
    ck_assert_msg(strstr(notes, "whole workflows are unknown") != NULL, "%s", notes);
}
END_TEST

START_TEST(a_retried_task_is_one_job_and_no_workflow)
{
    for (int has_countdown = 0; has_countdown <= 1; has_countdown++) {
        plan(retried, 1);
        for (unsigned i = 1; i < world.n_tasks; i++)
            world.tasks[i].is_scheduled = has_countdown && world.tasks[i - 1].is_retried;
        const struct gain runs[] = {play(GAIN_FIFO), play(GAIN_HARBINGER)};
        for (const struct gain *g = runs; g < runs + 2; g++) {
            ck_assert_uint_eq(g->n_jobs, (size_t)2 * N_FLOWS);
            ck_assert(g->n_failed == 0 && g->workflows.n == 0 && g->doubt == GAIN_NO_DOUBT);
            ck_assert_double_eq_tol(change(g->by, g->by), change(runs[0].by, runs[1].by), 5);
        }
    }
}
END_TEST

START_TEST(so_is_a_job_that_comes_back_from_a_retry_loop)
{
    plan(retried, 1);
    world.hides_lineage = true;
    const struct gain runs[] = {play(GAIN_FIFO), play(GAIN_HARBINGER)};
    for (const struct gain *g = runs; g < runs + 2; g++) {
        ck_assert(g->n_failed == 0 && g->workflows.n == 0 && g->doubt == GAIN_NO_DOUBT);
        ck_assert_double_eq_tol(change(g->by, g->by), change(runs[0].by, runs[1].by), 5);
    }
}
END_TEST

/* The backlog grows and shrinks, so its size does not show that the arrivals depend on the order. */
START_TEST(steps_that_do_not_name_their_senders_are_a_doubt)
{
    for (unsigned order = 0; order < GAIN_ORDERS; order++) {
        plan(chain, 1);
        world.hides_lineage = true;
        struct gain g = play(order);
        check_verdict(&g, "new jobs come as others end");
    }
    plan(independent, 1);
    for (unsigned i = 0; i < world.n_tasks; i++)
        world.tasks[i].kind = "airflow.executors.celery_executor.execute_command";
    struct gain g = play(GAIN_FIFO);
    check_verdict(&g, "many jobs are steps of workflows");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_order_tells_the_other_for_tasks_and_workflows,
                                  the_verdict_says_that_whole_workflows_lose,
                                  a_doubt_does_not_hide_a_large_prefetch,
                                  steps_that_ran_elsewhere_are_a_doubt_unless_they_were_the_first,
                                  in_the_middle_of_a_backlog_it_is_near_or_in_doubt,
                                  workers_that_ack_first_get_no_claim_of_a_cut,
                                  a_chord_that_celery_polls_has_no_time_and_its_callback_no_row,
                                  a_retried_task_is_one_job_and_no_workflow,
                                  so_is_a_job_that_comes_back_from_a_retry_loop,
                                  steps_that_do_not_name_their_senders_are_a_doubt,
                                  NULL};
    return suite_of("gain_workflows", tests);
}
