#include "lab/sim/backlog.h"

#include "base/num.h"
#include "core/broker/owner.h"
#include "core/spill/crowds.h"

#define JUDGE_EVERY MONO_S

/* routed_job.held_from of a job that a worker has got. */
enum { RELEASED = SPILL_NOWHERE + 1 };

void backlog_init(struct sim_backlog *b, struct router *router)
{
    *b = (struct sim_backlog){.limits = &router->options->intake, .router = router};
    list_init(&b->window.jobs);
    for (unsigned i = 0; i < SPILL_QUEUES; i++)
        list_init(&b->lanes[i].head.jobs);
}

void backlog_add(struct sim_backlog *b, struct routed_job *job)
{
    line_push(&b->intake, job);
}

/* ---- jobs in the scheduler ---- */

static uint64_t bytes_of(const struct sim_backlog *b, const struct routed_job *job)
{
    uint64_t bytes = b->limits->body_bytes;
    if (bytes == 0 && job->job.size != SIM_NO_SIZE)
        bytes = job->job.size;
    return minimum(bytes, UINT32_MAX);
}

static struct backlog_held *held_from(struct sim_backlog *b, unsigned from)
{
    return from == SPILL_NOWHERE ? &b->window : &b->lanes[from].head;
}

/* The job that passes the byte limit is still taken, so that no size of job can idle a worker. */
static bool has_room(const struct backlog_held *held, uint64_t most, uint64_t most_bytes)
{
    return held->n < most && held->bytes < most_bytes;
}

static int hold(struct sim_backlog *b, struct routed_job *job, unsigned from, mono_t now)
{
    int outcome = router_submit(b->router, job, now - job->received_at, now);
    if (outcome != HB_BROKER_OK)
        return outcome;
    struct backlog_held *held = held_from(b, from);
    list_push_back(&held->jobs, &job->held);
    held->n++;
    held->bytes += bytes_of(b, job);
    job->held_from = (uint8_t)from;
    if (job->kept_as != SPILL_NOWHERE)
        b->lanes[job->kept_as].n_kept++;
    return HB_BROKER_OK;
}

void backlog_release(struct sim_backlog *b, struct routed_job *job)
{
    if (job->held_from == RELEASED) /* this is another attempt */
        return;
    struct backlog_held *held = held_from(b, job->held_from);
    list_remove(&job->held);
    held->n--;
    held->bytes -= bytes_of(b, job);
    if (job->kept_as != SPILL_NOWHERE)
        b->lanes[job->kept_as].n_kept--;
    job->held_from = RELEASED;
}

/* ---- crowds: the facts for core/spill/crowds.h ---- */

/* The job at hand counts as waiting. */
static bool window_is_filling(const struct sim_backlog *b)
{
    return spill_is_filling(b->window.n + 1, b->limits->window);
}

static bool is_crowded_by_bytes(const struct sim_backlog *b)
{
    return b->window.n > 0 && b->window.bytes >= b->limits->bytes / 2;
}

static const struct hb_broker *broker_of(const struct sim_backlog *b)
{
    return scheduler_broker(b->router->scheduler);
}

static void view_lanes(const struct sim_backlog *b, struct crowds_view *view)
{
    for (unsigned i = 0; i < SPILL_QUEUES; i++) {
        uint64_t n_queued = b->lanes[i].queue.n;
        crowds_add_lane(
            view, i,
            (struct crowd_lane){b->lanes[i].owner, n_queued + b->lanes[i].head.n, n_queued > 0});
    }
}

/* Whether the run has fair share or a limit for a kind. */
static bool has_crowds(const struct sim_backlog *b)
{
    return b->router->options->fair || b->router->options->n_limits > 0;
}

/* `from` is the job's lane, or SPILL_NOWHERE for the intake. */
static struct crowd_job crowd_job_of(const struct sim_backlog *b, const struct sim_job *job,
                                     unsigned from)
{
    const struct sim_source *source = b->router->source;
    struct crowd_job out = {.from = from};
    struct kind_usage usage;
    char scratch[JOB_SCRATCH_BYTES];
    if (!has_crowds(b))
        return out;
    out.blocks_lane = from != SPILL_NOWHERE && b->lanes[from].queue.n > 0;
    if (broker_limit_of(broker_of(b), source->key(source->ctx, job->key), &usage)) {
        out.kind = (uint64_t)job->key + 1;
        out.n_gated = usage.n_gated;
    }
    if (b->router->options->fair) {
        const struct tenant *t =
            tenants_find(broker_tenants(broker_of(b)), router_tenant(job, scratch));
        out.tenant = (uint64_t)job->tenant + 1;
        out.n_of_tenant = t != NULL ? t->n_jobs - t->n_running : 0;
    }
    return out;
}

static unsigned choose_by_crowd(const struct sim_backlog *b, const struct crowd_job *job)
{
    if (!has_crowds(b))
        return SPILL_BY_SIZE;
    struct hb_broker_stats jobs;
    hb_broker_stats(broker_of(b), &jobs);
    struct crowds_view view = {
        .is_filling = window_is_filling(b),
        .is_full = b->view.is_crowded,
        .n_waiting = jobs.waiting,
        .n_tenants = broker_tenants(broker_of(b))->n,
    };
    view_lanes(b, &view);
    return crowds_choose(&view, job);
}

/* Remembers who owns the lane, before the job enters it. */
static void claim_lane(struct sim_backlog *b, unsigned lane, const struct crowd_job *job)
{
    if (job->kind == 0 && job->tenant == 0)
        return;
    struct crowds_view view = {0};
    view_lanes(b, &view);
    b->lanes[crowds_group_of(lane)].owner = crowds_next_owner(&view, lane, job);
}

/* ---- lanes ---- */

/* The job at hand counts as waiting. A window that is crowded by bytes has no room for the quota. */
static void look(struct sim_backlog *b)
{
    bool by_bytes = is_crowded_by_bytes(b);
    b->view.is_crowded = by_bytes || b->window.n + 1 >= b->limits->window;
    for (unsigned i = 0; i < SPILL_LANES; i++) {
        b->view.lanes[i].n_kept = by_bytes ? SPILL_QUOTA : b->lanes[i].n_kept;
        b->view.lanes[i].has_backlog = b->lanes[i].queue.n > 0;
    }
}

/* Returns the lane that the job moves to. One that stays in a filling window counts against the quota of its size. */
static unsigned choose(struct sim_backlog *b, struct routed_job *job, unsigned from, mono_t now)
{
    look(b);
    bool is_filling = window_is_filling(b);
    if (!b->view.is_crowded && !is_filling && b->n_in_lanes == 0)
        return SPILL_NOWHERE;
    struct crowd_job crowd = crowd_job_of(b, &job->job, from);
    unsigned to = choose_by_crowd(b, &crowd);
    /* A flood leaves the last quarter of the window to the other tenants. */
    b->view.is_crowded =
        b->view.is_crowded || (is_filling && crowd.tenant != 0 && from == SPILL_NOWHERE);
    if (to == SPILL_BY_SIZE) {
        struct spill_job judged = {.estimate_ms = router_own_estimate(b->router, job, now),
                                   .arrived_at = job->received_at,
                                   .from = from};
        to = spill_choose(&b->view, &judged);
        if (to == SPILL_NOWHERE && from == SPILL_NOWHERE && is_filling)
            job->kept_as = (uint8_t)spill_lane_of(judged.estimate_ms);
    }
    if (to != SPILL_NOWHERE || crowd.blocks_lane)
        claim_lane(b, to != SPILL_NOWHERE ? to : from, &crowd);
    return to;
}

static void spill(struct sim_backlog *b, struct routed_job *job, unsigned to)
{
    line_push(&b->lanes[to].queue, job);
    b->n_in_lanes++;
    if (to < SPILL_LANES && job->received_at > b->view.lanes[to].newest_at)
        b->view.lanes[to].newest_at = job->received_at;
}

/* A job has come from the intake or from a lane. It goes to the scheduler or to another lane. */
static int place(struct sim_backlog *b, struct routed_job *job, unsigned from, mono_t now)
{
    job->kept_as = SPILL_NOWHERE;
    unsigned to = b->limits->spills ? choose(b, job, from, now) : SPILL_NOWHERE;
    if (to == SPILL_NOWHERE)
        return hold(b, job, from, now);
    b->n_spilled += from == SPILL_NOWHERE;
    if (from == SPILL_NOWHERE)
        router_note_arrival(b->router, job, now);
    spill(b, job, to);
    return HB_BROKER_OK;
}

static bool head_has_room(const struct sim_backlog *b, const struct backlog_lane *lane)
{
    return lane->queue.n > 0 && has_room(&lane->head, b->limits->lane_window, b->limits->bytes / 8);
}

/* A job that is judged on its way to one head can land in a lane that has been visited, so the search starts over. */
static int fill_heads(struct sim_backlog *b, mono_t now)
{
    for (unsigned i = 0; b->n_in_lanes > 0 && i < SPILL_QUEUES;) {
        struct backlog_lane *lane = &b->lanes[i];
        if (!head_has_room(b, lane)) {
            i++;
            continue;
        }
        struct routed_job *job = line_pop(&lane->queue);
        b->n_in_lanes--;
        int outcome = place(b, job, i, now);
        if (outcome != HB_BROKER_OK)
            return outcome;
        i = 0;
    }
    return HB_BROKER_OK;
}

/* The estimate of a kind may have changed since its jobs came back from a lane. */
static void judge_head(struct sim_backlog *b, unsigned from, mono_t now)
{
    struct list *jobs = &b->lanes[from].head.jobs;
    for (struct list *at = jobs->next, *next; at != jobs; at = next) {
        struct routed_job *job = LIST_ENTRY(at, struct routed_job, held);
        next = at->next;
        unsigned to = choose(b, job, from, now);
        if (to == SPILL_NOWHERE)
            continue;
        router_withdraw(b->router, job);
        backlog_release(b, job);
        spill(b, job, to);
    }
}

static void judge_heads(struct sim_backlog *b, mono_t now)
{
    if (b->n_in_lanes == 0 || now < b->judges_at)
        return;
    b->judges_at = mono_add(now, JUDGE_EVERY);
    for (unsigned i = 0; i < SPILL_QUEUES; i++)
        if (b->lanes[i].queue.n > 0)
            judge_head(b, i, now);
}

/* ---- all of it ---- */

static bool window_has_room(const struct sim_backlog *b)
{
    if (b->intake.n == 0)
        return false;
    if (b->limits->spills &&
        has_crowds(b)) /* the jobs of small tenants stay, so the window can fill up */
        return has_room(&b->window, b->limits->window + spill_quotas(b->limits->window),
                        b->limits->bytes);
    if (b->limits->spills)
        return true; /* in a full window the job only passes through, or takes a place of its quota */
    return has_room(&b->window, b->limits->window, b->limits->bytes / 4 * 3);
}

/* Like the daemon, the simulator knows only how many jobs each queue has. */
static void tell_scheduler(struct sim_backlog *b)
{
    if (backlog_size(b) == 0 && !b->told_of_waiting)
        return;
    uint64_t n_unknown = b->intake.n;
    double work_ms = 0;
    for (unsigned i = 0; b->n_in_lanes > 0 && i < SPILL_FIRST_LIMITED; i++) {
        if (i < SPILL_SIZED_LANES)
            work_ms += (double)b->lanes[i].queue.n * spill_lane_typical_ms(i);
        else
            n_unknown += b->lanes[i].queue.n;
    }
    scheduler_set_backlog_elsewhere(b->router->scheduler, n_unknown, work_ms);
    b->told_of_waiting = backlog_size(b) > 0;
}

int backlog_advance(struct sim_backlog *b, mono_t now)
{
    judge_heads(b, now);
    int outcome = fill_heads(b, now);
    while (outcome == HB_BROKER_OK && window_has_room(b)) {
        struct routed_job *job = line_pop(&b->intake);
        job->received_at = now;
        outcome = place(b, job, SPILL_NOWHERE, now);
        if (outcome == HB_BROKER_OK)
            outcome = fill_heads(b, now);
    }
    b->most_in_intake = maximum(b->most_in_intake, b->intake.n);
    tell_scheduler(b);
    return outcome;
}
