#include "lab/sim/backlog.h"

#define JUDGE_EVERY MONO_S

/* routed_job.held_from of a job that a worker has got. */
enum { RELEASED = SPILL_NOWHERE + 1 };

void backlog_init(struct backlog *b, struct router *router)
{
    *b = (struct backlog){.limits = &router->options->intake, .router = router};
    list_init(&b->window.jobs);
    for (unsigned i = 0; i < SPILL_LANES; i++)
        list_init(&b->lanes[i].head.jobs);
}

void backlog_add(struct backlog *b, struct routed_job *job)
{
    line_push(&b->intake, job);
}

/* ---- jobs in the scheduler ---- */

static uint64_t bytes_of(const struct backlog *b, const struct routed_job *job)
{
    uint64_t bytes = b->limits->body_bytes;
    if (bytes == 0 && job->job.size != SIM_NO_SIZE)
        bytes = job->job.size;
    return bytes < UINT32_MAX ? bytes : UINT32_MAX;
}

static struct backlog_held *held_from(struct backlog *b, unsigned from)
{
    return from == SPILL_NOWHERE ? &b->window : &b->lanes[from].head;
}

/* A job of any size is taken while nothing is held, because a worker could otherwise idle. */
static bool has_room(const struct backlog *b, const struct backlog_held *held,
                     const struct routed_job *job, uint64_t most, uint64_t most_bytes)
{
    return held->n == 0 || (held->n < most && held->bytes + bytes_of(b, job) <= most_bytes);
}

static int hold(struct backlog *b, struct routed_job *job, unsigned from, mono_t now)
{
    int outcome = router_submit(b->router, job, now - job->received_at, now);
    if (outcome != HB_BROKER_OK)
        return outcome;
    struct backlog_held *held = held_from(b, from);
    list_push_back(&held->jobs, &job->held);
    held->n++;
    held->bytes += bytes_of(b, job);
    job->held_from = (uint8_t)from;
    if (from == SPILL_NOWHERE)
        b->view.lanes[job->kept_as].n_kept++;
    return HB_BROKER_OK;
}

void backlog_release(struct backlog *b, struct routed_job *job)
{
    if (job->held_from == RELEASED) /* this is another attempt */
        return;
    struct backlog_held *held = held_from(b, job->held_from);
    list_remove(&job->held);
    held->n--;
    held->bytes -= bytes_of(b, job);
    if (job->held_from == SPILL_NOWHERE)
        b->view.lanes[job->kept_as].n_kept--;
    job->held_from = RELEASED;
}

/* ---- lanes ---- */

static unsigned choose(struct backlog *b, const struct routed_job *job, double estimate_ms,
                       unsigned from)
{
    b->view.is_crowded =
        spill_crowds(b->window.n, b->limits->window) || b->window.bytes >= b->limits->bytes / 2;
    return spill_choose(&b->view, &(struct spill_job){estimate_ms, job->received_at, from});
}

static void spill(struct backlog *b, struct routed_job *job, unsigned to)
{
    struct spill_lane *seen = &b->view.lanes[to];
    line_push(&b->lanes[to].queue, job);
    b->n_in_lanes++;
    seen->has_backlog = true;
    if (job->received_at > seen->newest_at)
        seen->newest_at = job->received_at;
}

/* A job has come from the intake or from a lane. It goes to the scheduler or to another lane. */
static int place(struct backlog *b, struct routed_job *job, unsigned from, mono_t now)
{
    double estimate_ms = b->limits->spills ? router_own_estimate(b->router, job, now) : -1;
    unsigned to = b->limits->spills ? choose(b, job, estimate_ms, from) : SPILL_NOWHERE;
    job->kept_as = (uint8_t)spill_lane_of(estimate_ms);
    if (to == SPILL_NOWHERE)
        return hold(b, job, from, now);
    b->n_spilled += from == SPILL_NOWHERE;
    spill(b, job, to);
    return HB_BROKER_OK;
}

static bool head_has_room(const struct backlog *b, const struct backlog_lane *lane)
{
    return lane->queue.n > 0 && has_room(b, &lane->head, lane->queue.first, b->limits->lane_window,
                                         b->limits->bytes / 8);
}

/* A job that is judged on its way to one head can land in a lane that has been visited, so the search starts over. */
static int fill_heads(struct backlog *b, mono_t now)
{
    for (unsigned i = 0; b->n_in_lanes > 0 && i < SPILL_LANES;) {
        struct backlog_lane *lane = &b->lanes[i];
        if (!head_has_room(b, lane)) {
            i++;
            continue;
        }
        struct routed_job *job = line_pop(&lane->queue);
        b->n_in_lanes--;
        b->view.lanes[i].has_backlog = lane->queue.n > 0;
        int outcome = place(b, job, i, now);
        if (outcome != HB_BROKER_OK)
            return outcome;
        i = 0;
    }
    return HB_BROKER_OK;
}

/* The estimate of a kind may have changed since its jobs came back from a lane. */
static void judge_head(struct backlog *b, unsigned from, mono_t now)
{
    struct list *jobs = &b->lanes[from].head.jobs;
    for (struct list *at = jobs->next, *next; at != jobs; at = next) {
        struct routed_job *job = LIST_ENTRY(at, struct routed_job, held);
        next = at->next;
        unsigned to = choose(b, job, router_own_estimate(b->router, job, now), from);
        if (to == SPILL_NOWHERE)
            continue;
        router_withdraw(b->router, job);
        backlog_release(b, job);
        spill(b, job, to);
    }
}

static void judge_heads(struct backlog *b, mono_t now)
{
    if (b->n_in_lanes == 0 || now < b->judges_at)
        return;
    b->judges_at = mono_add(now, JUDGE_EVERY);
    for (unsigned i = 0; i < SPILL_LANES; i++)
        if (b->view.lanes[i].has_backlog)
            judge_head(b, i, now);
}

/* ---- all of it ---- */

static bool window_has_room(const struct backlog *b)
{
    return b->intake.n > 0 &&
           has_room(b, &b->window, b->intake.first, b->limits->window, b->limits->bytes / 4 * 3);
}

/* Like the daemon, the simulator knows only how many jobs each queue has. */
static void tell_scheduler(struct backlog *b)
{
    if (backlog_size(b) == 0 && !b->told_of_waiting)
        return;
    uint64_t n_unknown = b->intake.n;
    double work_ms = 0;
    for (unsigned i = 0; b->n_in_lanes > 0 && i < SPILL_LANES; i++) {
        if (i < SPILL_SIZED_LANES)
            work_ms += (double)b->lanes[i].queue.n * spill_lane_typical_ms(i);
        else
            n_unknown += b->lanes[i].queue.n;
    }
    scheduler_set_backlog_elsewhere(b->router->scheduler, n_unknown, work_ms);
    b->told_of_waiting = backlog_size(b) > 0;
}

int backlog_advance(struct backlog *b, mono_t now)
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
    if (b->intake.n > b->most_in_intake)
        b->most_in_intake = b->intake.n;
    tell_scheduler(b);
    return outcome;
}
