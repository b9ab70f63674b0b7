/* One run: the virtual clock, the workers, and the order of events. */
#include "base/num.h"
#include "core/predict/snapshot.h"
#include "lab/sim/backlog.h"
#include "lab/sim/completions.h"
#include "lab/sim/idle.h"
#include "lab/sim/measure.h"
#include "lab/sim/pool.h"
#include "lab/sim/router.h"
#include "lab/sim/split.h"
#include "lab/sim/tenant_waits.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

static_assert((int)SIM_RESERVE_AUTO == (int)SCHEDULER_RESERVE_AUTO, "it is passed on as it is");

#define PROGRESS_EVERY (1 << 14)

/* 73 years, as the predictor has it. */
#define LAST_MOMENT (INT64_C(1) << 61)

/* A worker, and what it is at. */
struct sim_worker {
    struct routed_job *job; /* of an attempt that overruns: maybe gone */
    bool overruns;          /* its lease ends before it does */
    uint32_t n_jobs;        /* the one that runs, and those behind it */
    struct sim_line prefetched;
};

struct sim_run {
    const struct sim_plan *plan;
    struct sim_options o;
    double compress;
    struct plan_reader reader;
    struct router router;
    struct hb_broker *broker;
    mono_t now;

    struct sim_job next; /* to arrive */
    mono_t next_at;      /* MONO_NEVER: none */
    uint64_t n_arrived;

    struct completions running;
    struct sim_worker *workers;
    uint32_t n_workers; /* now */
    struct idle idle;
    mono_t changes_at; /* number of workers, restart; MONO_NEVER: done */
    uint64_t n_started, n_done, n_died, n_waiting, max_waiting;

    uint64_t n_prefetched; /* jobs that wait at workers */

    struct sim_line outside; /* before the option `window` */
    uint64_t most_outside;
    struct sim_backlog backlog;    /* with the option `intake` */
    struct sim_split_queues split; /* with SIM_SPLIT */

    struct sim_pool jobs; /* that are here */
    struct measure measure;
    struct tenant_waits tenant_waits;
};

/* ---- arrivals ---- */

/* Work of centuries on few workers spreads arrivals further than a mono_t reaches: such a time is
 * one behind the last moment, which ends the run. */
static mono_t time_of(const struct sim_run *r, int64_t arrival_us)
{
    const double limit = 2 * (double)LAST_MOMENT;
    double at = (double)(arrival_us - r->plan->first_us) * (double)MONO_US / r->compress;
    return (mono_t)fmax(-limit, fmin(at, limit));
}

/* Reads on to the next job that arrives. */
static int look_ahead(struct sim_run *r, struct err *e)
{
    int got = plan_read(&r->reader, &r->next, e);
    r->next_at = MONO_NEVER;
    if (got <= 0)
        return got;
    if (r->n_arrived == r->plan->info.n_evaluation || r->next.key >= r->plan->info.n_keys)
        return err_set(e, ERR_INVALID, "the trace has changed since it was planned");
    r->next_at = time_of(r, r->next.arrival_us);
    return 0;
}

static int refused(const struct sim_run *r, int outcome, struct err *e)
{
    if (outcome == HB_BROKER_FULL)
        return err_set(e, ERR_INVALID,
                       "more than %llu jobs wait after %g s: the workers are overloaded",
                       (unsigned long long)r->o.broker.max_messages, (double)r->now / 1e9);
    return err_set(e, ERR_NOMEM, "no memory for another waiting job");
}

static bool is_full(const struct sim_run *r)
{
    return r->o.window > 0 && r->n_waiting + r->n_prefetched + r->running.n >= r->o.window;
}

/* The job is decided about, and comes to wait. */
static int enter(struct sim_run *r, struct routed_job *job, struct err *e)
{
    int outcome = router_submit(&r->router, job, 0, r->now);
    if (outcome != HB_BROKER_OK)
        return refused(r, outcome, e);
    r->n_waiting++;
    return 0;
}

static bool has_intake(const struct sim_run *r)
{
    return r->o.intake.window > 0;
}

static bool is_split(const struct sim_run *r)
{
    return r->o.router == SIM_SPLIT;
}

/* What leaves the backlog waits in the scheduler, and the other way round. */
static int advance_backlog(struct sim_run *r, struct err *e)
{
    uint64_t all = r->n_waiting + backlog_size(&r->backlog);
    int outcome = backlog_advance(&r->backlog, r->now);
    r->n_waiting = all - backlog_size(&r->backlog);
    if (outcome == HB_BROKER_OK && r->o.broker.max_messages > 0 && all > r->o.broker.max_messages)
        outcome = HB_BROKER_FULL;
    return outcome == HB_BROKER_OK ? 0 : refused(r, outcome, e);
}

/* There may be room again. */
static int let_in(struct sim_run *r, struct err *e)
{
    struct routed_job *job;
    while (is_split(r) && (job = split_take(&r->split, r->n_workers)) != NULL)
        if (enter(r, job, e) < 0)
            return e->code;
    if (r->o.broker.max_messages > 0 && split_size(&r->split) > r->o.broker.max_messages)
        return refused(r, HB_BROKER_FULL, e);
    while (r->outside.n > 0 && !is_full(r))
        if (enter(r, line_pop(&r->outside), e) < 0)
            return e->code;
    r->most_outside = maximum(r->most_outside, r->outside.n);
    return has_intake(r) ? advance_backlog(r, e) : 0;
}

static int arrive(struct sim_run *r, struct err *e)
{
    struct routed_job *job = pool_get(&r->jobs);
    if (job == NULL)
        return refused(r, HB_BROKER_NOMEM, e);
    uint64_t row = r->n_arrived++;
    job->next = NULL;
    job->job = r->next;
    job->arrived_at = r->now;
    job->duration = r->next.duration_us * MONO_US;
    job->row = row;
    job->window = (uint16_t)plan_window(r->plan, row, r->next.arrival_us);
    if (is_split(r))
        split_add(&r->split, job);
    else if (has_intake(r))
        backlog_add(&r->backlog, job);
    else
        line_push(&r->outside, job);
    uint64_t all = r->n_waiting + r->n_prefetched + r->outside.n + backlog_size(&r->backlog) +
                   split_size(&r->split);
    r->max_waiting = maximum(r->max_waiting, all);
    return look_ahead(r, e);
}

/* ---- workers ---- */

static void tell(const struct sim_run *r, const struct routed_job *job, uint32_t worker)
{
    if (r->o.decided == NULL)
        return;
    r->o.decided(r->o.ctx, &(struct sim_decision){
                               .decided_at = job->arrived_at,
                               .job = job->row,
                               .level = job->level,
                               .estimate_ms = job->estimate_ms,
                               .reason = job->reason,
                               .started_at = job->started_at,
                               .served_level = job->served_level,
                               .worker = worker,
                           });
}

/* Attempts whose lease is over come to wait again, or die, in any call of the core. */
static void count_waiting(struct sim_run *r)
{
    struct hb_broker_stats s;
    if (r->o.broker.lease_ns == 0)
        return;
    hb_broker_stats(r->broker, &s);
    r->n_waiting = s.waiting;
}

static int start(struct sim_run *r, uint32_t worker, struct routed_job *job, struct err *e)
{
    struct sim_worker *w = &r->workers[worker];
    mono_t lease = r->o.broker.lease_ns;
    bool overruns = lease > 0 && job->duration >= lease;
    mono_t ends_at = mono_add(r->now, overruns ? lease : job->duration);
    if (ends_at > LAST_MOMENT)
        return err_set(e, ERR_INVALID, "the simulated time passes 73 years");
    job->started_at = r->now;
    w->job = job;
    w->overruns = overruns;
    completions_push(&r->running, (struct completion){ends_at, r->n_started++, worker});
    tell(r, job, worker);
    return 0;
}

/* Workers with room take turns, as RabbitMQ's consumers do, even if another one is idle. */
static int hand_out(struct sim_run *r, const struct hb_delivery *d, struct err *e)
{
    struct routed_job *job = d->owner;
    uint32_t worker = idle_first(&r->idle);
    struct sim_worker *w = &r->workers[worker];
    job->id = d->id;
    job->token = d->token;
    job->served_level = (uint8_t)d->level;
    r->n_waiting--;
    idle_pop(&r->idle);
    if (++w->n_jobs < r->o.prefetch)
        idle_push(&r->idle, worker);
    if (has_intake(r))
        backlog_release(&r->backlog, job);
    if (w->n_jobs == 1)
        return start(r, worker, job, e);
    line_push(&w->prefetched, job);
    r->n_prefetched++;
    return 0;
}

/* Hands out until no worker is idle, nothing waits, or the reserve and the limits hold back the rest. */
static int dispatch(struct sim_run *r, struct err *e)
{
    struct hb_delivery d;
    while (r->idle.n > 0 && r->n_waiting > 0) {
        int outcome = hb_broker_pull(r->broker, idle_first(&r->idle), r->now, &d);
        if (outcome == HB_BROKER_EMPTY) {
            count_waiting(r);
            break;
        }
        if (outcome != HB_BROKER_OK)
            return refused(r, outcome, e);
        if (hand_out(r, &d, e) < 0)
            return e->code;
        count_waiting(r);
        if (has_intake(r) && advance_backlog(r, e) < 0)
            return e->code;
    }
    return 0;
}

static void leaves(struct sim_run *r, struct routed_job *job, mono_t took)
{
    measure_add(&r->measure, &(struct measured_job){
                                 .row = job->row,
                                 .window = job->window,
                                 .group = job->group,
                                 .class = job->class,
                                 .wait = job->started_at - job->arrived_at,
                                 .latency = job->started_at - job->arrived_at + took,
                                 .duration = took,
                             });
    tenant_waits_add(&r->tenant_waits, job->job.tenant, job->started_at - job->arrived_at);
    if (is_split(r))
        split_ended(&r->split, job);
    pool_put(&r->jobs, job);
    r->n_done++;
}

/* Its last attempt ran out of its lease, too. */
static void died(void *ctx, struct routed_job *job)
{
    struct sim_run *r = ctx;
    r->n_died++;
    leaves(r, job, r->o.broker.lease_ns);
}

static int acknowledge(struct sim_run *r, const struct completion *c, struct err *e)
{
    struct sim_worker *w = &r->workers[c->worker];
    struct hb_settlement s = {
        c->worker, w->job->id, w->job->token, mono_to_ms(w->job->duration), {NULL, 0}};
    if (hb_broker_ack(r->broker, &s, r->now) != HB_BROKER_OK)
        return err_set(e, ERR_PROTOCOL, "the core does not know job %llu",
                       (unsigned long long)w->job->row);
    leaves(r, w->job, w->job->duration);
    return 0;
}

static int complete(struct sim_run *r, struct err *e)
{
    struct completion c = completions_pop(&r->running);
    struct sim_worker *w = &r->workers[c.worker];
    if (w->overruns)
        (void)hb_broker_tick(r->broker, r->now);
    else if (acknowledge(r, &c, e) < 0)
        return e->code;
    count_waiting(r);
    if (w->n_jobs-- == r->o.prefetch && c.worker < r->n_workers)
        idle_push(&r->idle, c.worker);
    if (w->prefetched.n > 0) {
        r->n_prefetched--;
        if (start(r, c.worker, line_pop(&w->prefetched), e) < 0)
            return e->code;
    }
    return r->n_done % PROGRESS_EVERY == 0 && r->o.progress != NULL &&
                   !r->o.progress(r->o.ctx, r->n_done)
               ? SIM_STOPPED
               : 0;
}

/* ---- what changes in the middle ---- */

/* Through the bytes of a snapshot: the predictor's own, or those of one that knows nothing. */
static int restart(struct sim_run *r, struct err *e)
{
    struct hb_predictor *p = pipeline_predictor(r->router.pipeline);
    struct hb_predictor *other =
        r->o.restart == SIM_RESTART_LOST ? hb_predictor_new(&r->o.predictor) : p;
    struct snapshot_loaded loaded;
    struct buf bytes = {0};
    int done = other != NULL ? snapshot_encode(other, "", r->now, &bytes) : ERR_NOMEM;
    if (done < 0)
        err_plain(e, done);
    else
        done = snapshot_decode(p, "", r->now, bytes.p, bytes.n, &loaded, e);
    buf_fini(&bytes);
    if (other != p)
        hb_predictor_free(other);
    return done;
}

static int change(struct sim_run *r, struct err *e)
{
    r->changes_at = MONO_NEVER;
    if (r->o.workers_later > 0) {
        idle_change(&r->idle, r->n_workers, r->o.workers_later);
        r->n_workers = r->o.workers_later;
        scheduler_set_reserve(r->router.scheduler, r->o.reserve, r->n_workers);
    }
    return r->o.restart != SIM_RESTART_NONE ? restart(r, e) : 0;
}

/* ---- the clock ---- */

/* Makes the aging passes that are due before t, the next event. They find no idle worker. */
static void age_until(struct sim_run *r, mono_t t)
{
    if (r->n_waiting == 0 || r->o.broker.aging_threshold_ns == 0)
        return;
    while (r->now < t) {
        mono_t due_at = hb_broker_tick(r->broker, r->now);
        if (due_at >= t)
            return;
        r->now = mono_max(r->now, due_at);
    }
}

/* When to pull again for a job that waits although a worker is idle. Only the reserve needs that: a limited kind waits for a
 * completion. */
static mono_t next_look(struct sim_run *r)
{
    if (r->o.reserve == 0 || r->idle.n == 0 || r->n_waiting == 0)
        return MONO_NEVER;
    return hb_broker_tick(r->broker, r->now);
}

static int step(struct sim_run *r, struct err *e)
{
    mono_t completes_at = completions_next_at(&r->running);
    mono_t t = mono_min(completes_at, r->next_at);
    mono_t looks_at = next_look(r);
    if (looks_at < t) {
        r->now = looks_at;
        return dispatch(r, e);
    }
    if (t > LAST_MOMENT)
        return err_set(e, ERR_INVALID, "the simulated time passes 73 years");
    age_until(r, t);
    r->now = t;
    int done = r->now >= r->changes_at ? change(r, e) : 0;
    if (done == 0)
        done = completes_at <= r->next_at ? complete(r, e) : arrive(r, e);
    if (done == 0)
        done = let_in(r, e);
    return done != 0 ? done : dispatch(r, e);
}

static int serve(struct sim_run *r, struct err *e)
{
    int done = 0;
    while (done == 0 && (r->next_at != MONO_NEVER || r->running.n > 0))
        done = step(r, e);
    return done;
}

/* The history, up to the first job of the evaluation. */
static int teach(struct sim_run *r, struct err *e)
{
    struct sim_job job;
    for (uint64_t i = 0; i < r->plan->info.n_history; i++) {
        int got = plan_read(&r->reader, &job, e);
        if (got < 0)
            return got;
        if (got == 0 || job.key >= r->plan->info.n_keys)
            return err_set(e, ERR_INVALID, "the trace has changed since it was planned");
        router_teach(&r->router, &job, time_of(r, job.arrival_us));
    }
    return look_ahead(r, e);
}

/* ---- options, results ---- */

void sim_options_init(struct sim_options *o)
{
    static const uint16_t weights[] = {8, 3, 1}; /* paper 3.7 */
    *o = (struct sim_options){.workers = 64, .prefetch = 1, .router = SIM_FLOW, .warm = true};
    hb_predictor_options_init(&o->predictor);
    hb_broker_options_init(&o->broker);
    o->broker.aging_threshold_ns = 5 * MONO_S;
    o->broker.lease_ns = 0;
    o->broker.max_messages = 5000000;
    /* Nothing fails, no settlement is repeated. */
    o->broker.history_entries = 1;
    o->broker.history_ns = 0;
    o->broker.max_dead = 0;
    o->broker.batch = 1 << 20;
    for (unsigned i = 0; i < HB_LEVELS_MAX; i++)
        o->broker.weights[i] = i < ARRAY_SIZE(weights) ? weights[i] : 1;
}

static int find_compress(struct sim_run *r, struct err *e)
{
    const struct sim_plan_info *info = &r->plan->info;
    double load = r->o.load;
    r->compress = 1;
    if (load == 0)
        return 0;
    if (!(load > 0 && load <= 10))
        return err_set(e, ERR_INVALID, "load must be above 0 and at most 10");
    if (info->span_us == 0 || info->work_us == 0)
        return err_set(e, ERR_INVALID, "no load can be set: the jobs %s",
                       info->span_us == 0 ? "all arrive at once" : "take no time");
    r->compress = load * r->o.workers * (double)info->span_us / info->work_us;
    return 0;
}

static int check_options(struct sim_run *r, struct err *e)
{
    if (r->o.workers < 1 || r->o.workers > 1000000 || r->o.workers_later > 1000000)
        return err_set(e, ERR_INVALID, "workers must be 1..1000000");
    if (r->o.prefetch < 1 || r->o.prefetch > SIM_PREFETCH_MAX)
        return err_set(e, ERR_INVALID, "prefetch must be 1..%d", SIM_PREFETCH_MAX);
    if (r->o.prefetch > 1 && r->o.broker.lease_ns > 0)
        return err_set(e, ERR_INVALID, "broker.lease can be simulated only with a prefetch of 1");
    if (is_split(r)) {
        r->o.prefetch = 1;
        r->o.window = r->o.intake.window = 0;
    }
    if (r->o.window > 0)
        r->o.intake.window = 0;
    uint64_t for_workers = (uint64_t)r->o.intake.per_worker * r->o.workers * r->o.prefetch;
    if (for_workers > 0 && for_workers < r->o.intake.window)
        r->o.intake.window = for_workers;
    if (find_compress(r, e) < 0 || router_adjust(r->plan, &r->o, e) < 0)
        return e->code;
    if (!sim_can_reserve(&r->o))
        r->o.reserve = 0;
    if (r->o.reserve != 0 && r->o.prefetch > 1)
        return err_set(e, ERR_INVALID, "sept.reserve can be simulated only with a prefetch of 1");
    return is_split(r) ? split_init(&r->split, r->plan, &r->o, r->compress, e) : 0;
}

static bool get_memory(struct sim_run *r)
{
    uint32_t n = maximum(r->o.workers, r->o.workers_later);
    r->n_workers = r->o.workers;
    r->workers = calloc(n, sizeof r->workers[0]);
    return r->workers != NULL && idle_init(&r->idle, n, r->n_workers) &&
           completions_init(&r->running, n) &&
           tenant_waits_init(&r->tenant_waits, &r->plan->info) &&
           measure_init(&r->measure, r->plan->info.n_evaluation, r->plan->split.windows);
}

static int set_up(struct sim_run *r, const struct sim_source *s, struct err *e)
{
    int done = check_options(r, e);
    r->router.died = died;
    r->router.ctx = r;
    if (done == 0)
        done = router_init(&r->router, r->plan, s, &r->o, e);
    if (done < 0)
        return done;
    if (!get_memory(r))
        return err_set(e, ERR_NOMEM, "no memory for %llu jobs and %lu workers",
                       (unsigned long long)r->plan->info.n_evaluation, (unsigned long)r->o.workers);
    r->broker = scheduler_broker(r->router.scheduler);
    scheduler_set_reserve(r->router.scheduler, r->o.reserve, r->n_workers);
    backlog_init(&r->backlog, &r->router);
    bool changes = r->o.workers_later > 0 || r->o.restart != SIM_RESTART_NONE;
    int64_t middle_us = r->plan->first_us + r->plan->info.span_us / 2;
    r->changes_at = changes ? time_of(r, middle_us) : MONO_NEVER;
    r->reader = (struct plan_reader){.source = s};
    return s->rewind(s->ctx, e);
}

static void tear_down(struct sim_run *r)
{
    router_fini(&r->router);
    completions_fini(&r->running);
    measure_fini(&r->measure);
    tenant_waits_fini(&r->tenant_waits);
    idle_fini(&r->idle);
    pool_fini(&r->jobs);
    free(r->workers);
}

static uint64_t count_promotions(const struct sim_run *r)
{
    struct hb_level_stats s;
    uint64_t n = 0;
    for (unsigned i = 0; i < r->o.broker.levels; i++) {
        hb_broker_level_stats(r->broker, i, r->now, &s);
        n += s.promotions;
    }
    return n;
}

static int report(struct sim_run *r, struct sim_result *out, struct err *e)
{
    if (r->n_done != r->plan->info.n_evaluation)
        return err_set(e, ERR_INVALID, "the trace has changed since it was planned");
    out->n_windows = r->plan->split.windows;
    out->windows = calloc(out->n_windows, sizeof out->windows[0]);
    if (out->windows == NULL || router_list_choices(&r->router, &out->choices) < 0) {
        sim_result_fini(out);
        return err_set(e, ERR_NOMEM, "no memory for the results");
    }
    measure_finish(&r->measure, out);
    tenant_waits_finish(&r->tenant_waits, out->by_tenant);
    out->is_fair = r->o.fair;
    out->n_tiers = pipeline_tiers(r->router.pipeline) != NULL ? N_TIERS : 1;
    out->compress = r->compress;
    out->ended_at = r->now;
    if (r->now > 0)
        out->utilisation =
            r->plan->info.work_us * (double)MONO_US / ((double)r->now * r->o.workers);
    out->died = r->n_died;
    out->max_waiting = r->max_waiting;
    out->max_beyond_window = has_intake(r) ? r->backlog.most_in_intake : r->most_outside;
    out->intake_window = r->o.intake.window;
    out->spilled = r->backlog.n_spilled;
    out->split_workers = r->split.short_workers;
    out->split_below = r->split.below_us * MONO_US;
    out->promotions = count_promotions(r);
    out->learns = r->o.router == SIM_FLOW || r->o.router == SIM_SHADOW;
    hb_predictor_stats(pipeline_predictor(r->router.pipeline), &out->predictor);
    return 0;
}

int sim_run(const struct sim_plan *plan, const struct sim_source *s, const struct sim_options *o,
            struct sim_result *out, struct err *e)
{
    struct sim_run r = {.plan = plan, .o = *o, .next_at = MONO_NEVER};
    struct err ignored = {0};
    e = e != NULL ? e : &ignored;
    *out = (struct sim_result){0};
    int done = set_up(&r, s, e);
    if (done == 0)
        done = teach(&r, e);
    if (done == 0)
        done = serve(&r, e);
    if (done == 0)
        done = report(&r, out, e);
    tear_down(&r);
    return done;
}

void sim_result_fini(struct sim_result *r)
{
    free(r->windows);
    free(r->choices.v);
    *r = (struct sim_result){0};
}
