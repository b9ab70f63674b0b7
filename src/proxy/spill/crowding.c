/* Gathers the facts for core/spill/crowds.h, and remembers whose each lane is. */
#include "core/broker/owner.h"
#include "proxy/spill/spill_internal.h"

static const struct hb_broker *broker_of(const struct spill *s)
{
    return scheduler_broker(s->o.scheduler);
}

static uint64_t owner_of(const struct spill *s, struct text name)
{
    return hash_bytes(&broker_tenants(broker_of(s))->seed, name.p, name.n) | 1;
}

static void view_lanes(const struct spill *s, struct crowds_view *view)
{
    for (unsigned k = 0; k < SPILL_QUEUES; k++) {
        const struct lane *l = &s->lanes[k];
        crowds_add_lane(view, k,
                        (struct crowd_lane){l->owner, lane_length(l), lane_has_backlog(l)});
    }
}

bool spill_has_crowds(const struct spill *s)
{
    return scheduler_has_tenants_or_limits(s->o.scheduler);
}

struct crowd_job crowding_judge(const struct spill *s, const struct job *job,
                                const struct decision *decision, unsigned from)
{
    struct crowd_job out = {.from = from};
    char scratch[JOB_SCRATCH_BYTES];
    struct kind_usage usage;
    if (!spill_has_crowds(s))
        return out;
    out.blocks_lane = from != SPILL_NOWHERE && lane_has_backlog(&s->lanes[from]);
    struct text kind = scheduler_kind_of((struct hb_key){decision->key.raw, decision->key.n});
    if (broker_limit_of(broker_of(s), kind, &usage)) {
        out.kind = owner_of(s, kind);
        out.n_gated = usage.n_gated;
    }
    struct text name = pipeline_tenant(s->o.pipeline, job, scratch);
    if (name.n > 0) {
        const struct tenant *t = tenants_find(broker_tenants(broker_of(s)), name);
        out.tenant = owner_of(s, name);
        out.n_of_tenant = t != NULL ? t->n_jobs - t->n_running : 0;
    }
    return out;
}

unsigned crowding_choose(const struct spill *s, const struct crowd_job *job)
{
    if (job->kind == 0 && job->tenant == 0)
        return crowds_choose_plain(job->from);
    struct hb_broker_stats jobs;
    hb_broker_stats(broker_of(s), &jobs);
    struct crowds_view view = {
        .is_filling = intake_is_filling(s->intake),
        .is_full = intake_is_crowded(s->intake) || intake_is_crowded_by_bytes(s->intake),
        .n_waiting = jobs.waiting,
        .n_tenants = broker_tenants(broker_of(s))->n,
    };
    view_lanes(s, &view);
    return crowds_choose(&view, job);
}

void crowding_claim(struct spill *s, unsigned lane, const struct crowd_job *job)
{
    if (job->kind == 0 && job->tenant == 0)
        return;
    struct crowds_view view = {0};
    view_lanes(s, &view);
    s->lanes[crowds_group_of(lane)].owner = crowds_next_owner(&view, lane, job);
}
