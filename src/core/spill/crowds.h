/*
 * Decides which jobs leave the window while there is fair share or a limit for a kind. A lane is in order of arrival, so a job
 * must not enter it behind jobs that the scheduler would pass over. A *crowd* therefore gets a lane of its own:
 *
 *   a limited kind   whose jobs pile up behind its limit gets one of the limited lanes.
 *   a tenant         with far more than its share of the window gets all the lanes of lanes.h if they are free, so that its
 *                    jobs stay ordered by size, and otherwise one of the tenant lanes.
 *
 * The jobs of other tenants stay in the window. If there are more crowds than lanes, a new crowd joins the shortest lane.
 * A job moves on from one lane to another only to get into a limited lane, so it cannot circle. The module is pure.
 *
 * There are four lanes of each sort, tenant1 to tenant4 and limited1 to limited4. So a sixth flood or a fifth limited kind shares a
 * lane and waits behind its jobs, even if their limit is 0. A replica without fair.tenant or max_running looks for these lanes only
 * when it starts, which is why all replicas need the same options.
 */
#ifndef HARBINGER_CORE_SPILL_CROWDS_H
#define HARBINGER_CORE_SPILL_CROWDS_H

#include "core/spill/lanes.h"

struct crowd_lane {
    uint64_t owner;  /* a hash of the tenant or kind that has used it last, or 0 */
    uint64_t n_jobs; /* that have not started */
    bool has_backlog;
};

struct crowds_view {
    bool is_filling, is_full;              /* the intake's window */
    uint64_t n_waiting, n_tenants;         /* in the scheduler */
    struct crowd_lane lanes[SPILL_QUEUES]; /* indexed by crowds_group_of */
};

struct crowd_job {
    unsigned from;        /* a lane, or SPILL_NOWHERE for the intake */
    bool blocks_lane;     /* that lane has a backlog */
    uint64_t tenant;      /* a hash; 0 without fair share */
    uint64_t n_of_tenant; /* its tenant's jobs in the scheduler */
    uint64_t kind;        /* a hash; 0 unless it is limited */
    uint64_t n_gated;     /* its kind's jobs that wait for the limit */
};

enum { SPILL_BY_SIZE = SPILL_NOWHERE + 1 };

/* The lanes of lanes.h have one owner together, so the last of them stands for all. Any other lane stands for itself. */
static inline unsigned crowds_group_of(unsigned lane)
{
    return lane < SPILL_LANES ? SPILL_LANES - 1 : lane;
}

/* Adds a lane to its group. Only the owner of the lane that stands for the group counts. */
void crowds_add_lane(struct crowds_view *view, unsigned index, struct crowd_lane lane);

/* Returns the job's lane, SPILL_NOWHERE if it stays in the scheduler, or SPILL_BY_SIZE if spill_choose decides. */
unsigned crowds_choose(const struct crowds_view *view, const struct crowd_job *job);
/* The same for a job without a tenant or a limit, which needs no view. */
unsigned crowds_choose_plain(unsigned from);

/* Returns the owner of the lane's group once the job has entered the lane. A crowd that joins another one's lane does not take
 * it over. */
uint64_t crowds_next_owner(const struct crowds_view *view, unsigned lane,
                           const struct crowd_job *job);

#endif
