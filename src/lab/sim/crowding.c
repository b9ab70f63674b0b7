#include "lab/sim/crowding.h"

#include "core/broker/owner.h"

static const struct hb_broker *broker_of(const struct backlog *b)
{
    return scheduler_broker(b->router->scheduler);
}

/* The lanes by size have one owner together. */
static unsigned group_of(unsigned lane)
{
    return lane < SPILL_LANES ? SPILL_BY_SIZE : lane;
}

static void view_lanes(const struct backlog *b, struct crowd_lane out[SPILL_QUEUES])
{
    for (unsigned i = 0; i < SPILL_QUEUES; i++) {
        struct crowd_lane *lane = &out[group_of(i)];
        lane->owner = b->lanes[group_of(i)].owner;
        lane->n_jobs += b->lanes[i].queue.n + b->lanes[i].head.n;
        lane->has_backlog = lane->has_backlog || b->lanes[i].queue.n > 0;
    }
}

bool sim_has_crowds(const struct backlog *b)
{
    return b->router->options->fair || b->router->options->n_limits > 0;
}

struct crowd_job sim_crowd_job(const struct backlog *b, const struct sim_job *job, unsigned from)
{
    const struct sim_source *source = b->router->source;
    struct crowd_job out = {.from = from};
    struct kind_usage usage;
    char scratch[JOB_SCRATCH_BYTES];
    if (!sim_has_crowds(b))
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

unsigned sim_crowd_choose(const struct backlog *b, const struct crowd_job *job)
{
    if (!sim_has_crowds(b))
        return SPILL_BY_SIZE;
    struct hb_broker_stats jobs;
    hb_broker_stats(broker_of(b), &jobs);
    struct crowds_view view = {
        .is_filling = backlog_is_filling(b),
        .is_full = b->view.is_crowded,
        .n_waiting = jobs.waiting,
        .n_tenants = broker_tenants(broker_of(b))->n,
    };
    view_lanes(b, view.lanes);
    return crowds_choose(&view, job);
}

void sim_crowd_claim(struct backlog *b, unsigned lane, const struct crowd_job *job)
{
    uint64_t claimant = lane >= SPILL_FIRST_LIMITED ? job->kind : job->tenant;
    uint64_t *owner = &b->lanes[group_of(lane)].owner;
    if (claimant == 0 || claimant == *owner)
        return;
    struct crowd_lane lanes[SPILL_QUEUES] = {0};
    view_lanes(b, lanes);
    if (*owner == 0 || lanes[group_of(lane)].n_jobs == 0)
        *owner = claimant;
}
