#include "lab/sim/crowding.h"

#include "core/broker/owner.h"

static const struct hb_broker *broker_of(const struct backlog *b)
{
    return scheduler_broker(b->router->scheduler);
}

static void view_lanes(const struct backlog *b, struct crowds_view *view)
{
    for (unsigned i = 0; i < SPILL_QUEUES; i++) {
        uint64_t n_queued = b->lanes[i].queue.n;
        crowds_add_lane(
            view, i,
            (struct crowd_lane){b->lanes[i].owner, n_queued + b->lanes[i].head.n, n_queued > 0});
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
    view_lanes(b, &view);
    return crowds_choose(&view, job);
}

void sim_crowd_claim(struct backlog *b, unsigned lane, const struct crowd_job *job)
{
    if (job->kind == 0 && job->tenant == 0)
        return;
    struct crowds_view view = {0};
    view_lanes(b, &view);
    b->lanes[crowds_group_of(lane)].owner = crowds_next_owner(&view, lane, job);
}
