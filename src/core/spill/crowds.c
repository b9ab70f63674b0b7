#include "core/spill/crowds.h"

void crowds_add_lane(struct crowds_view *view, unsigned index, struct crowd_lane lane)
{
    struct crowd_lane *group = &view->lanes[crowds_group_of(index)];
    if (index == crowds_group_of(index))
        group->owner = lane.owner;
    group->n_jobs += lane.n_jobs;
    group->has_backlog = group->has_backlog || lane.has_backlog;
}

/* Returns the owner's lane among those from `first` up to `end`, or else the shortest. */
static unsigned lane_for(const struct crowds_view *view, uint64_t owner, unsigned first,
                         unsigned end)
{
    unsigned shortest = first;
    for (unsigned k = first; k < end; k++) {
        if (view->lanes[k].owner == owner)
            return k;
        if (view->lanes[k].n_jobs < view->lanes[shortest].n_jobs)
            shortest = k;
    }
    return shortest;
}

static bool must_make_room(const struct crowds_view *view, uint64_t owner, unsigned lane,
                           bool is_crowd)
{
    const struct crowd_lane *l = &view->lanes[lane];
    return (l->owner == owner && l->has_backlog) ||
           (is_crowd && (view->is_filling || view->is_full));
}

unsigned crowds_choose_plain(unsigned from)
{
    return from == SPILL_NOWHERE || from < SPILL_LANES ? SPILL_BY_SIZE : SPILL_NOWHERE;
}

unsigned crowds_choose(const struct crowds_view *view, const struct crowd_job *job)
{
    bool from_intake = job->from == SPILL_NOWHERE;
    /* Many tenants of middling size can fill the window together. */
    uint64_t least = view->is_full ? 2 : SPILL_QUOTA;
    if (!from_intake && job->from >= SPILL_FIRST_LIMITED)
        return SPILL_NOWHERE;
    if (job->kind != 0) {
        unsigned lane = lane_for(view, job->kind, SPILL_FIRST_LIMITED, SPILL_FIRST_PAUSED);
        bool is_crowd = job->n_gated >= least;
        if (from_intake ? must_make_room(view, job->kind, lane, is_crowd)
                        : job->blocks_lane && job->n_gated > 0)
            return lane;
    }
    if (!from_intake || job->tenant == 0)
        return crowds_choose_plain(job->from);
    unsigned lane = lane_for(view, job->tenant, crowds_group_of(0), SPILL_FIRST_LIMITED);
    bool is_crowd =
        job->n_of_tenant >= least && 2 * job->n_of_tenant * view->n_tenants >= view->n_waiting;
    if (!must_make_room(view, job->tenant, lane, is_crowd))
        return SPILL_NOWHERE;
    return lane < SPILL_LANES ? SPILL_BY_SIZE : lane;
}

uint64_t crowds_next_owner(const struct crowds_view *view, unsigned lane,
                           const struct crowd_job *job)
{
    const struct crowd_lane *group = &view->lanes[crowds_group_of(lane)];
    uint64_t claimant = lane >= SPILL_FIRST_LIMITED ? job->kind : job->tenant;
    return claimant != 0 && (group->owner == 0 || group->n_jobs == 0) ? claimant : group->owner;
}
