#include "core/spill/lanes.h"

#define FIRST_BOUND_MS 8.0
#define LANE_FACTOR    4.0

/* Arrival times are stored in whole milliseconds, and pass through two clocks. */
#define SAME_TIME (5 * MONO_MS)

unsigned spill_lane_of(double estimate_ms)
{
    if (!(estimate_ms >= 0))
        return SPILL_UNKNOWN;
    unsigned lane = 0;
    double bound = FIRST_BOUND_MS;
    for (; lane < SPILL_SIZED_LANES - 1 && estimate_ms >= bound; lane++)
        bound *= LANE_FACTOR;
    return lane;
}

double spill_lane_typical_ms(unsigned lane)
{
    double ms = FIRST_BOUND_MS / 2;
    if (lane >= SPILL_SIZED_LANES)
        return -1;
    while (lane-- > 0)
        ms *= LANE_FACTOR;
    return ms;
}

const char *spill_lane_name(unsigned lane)
{
    static const char *const names[SPILL_QUEUES] = {
        "8ms",     "32ms",    "128ms",    "512ms",    "2s",       "8s",       "33s",
        "131s",    "524s",    "longer",   "unknown",  "late",     "tenant1",  "tenant2",
        "tenant3", "tenant4", "limited1", "limited2", "limited3", "limited4", "paused1",
        "paused2", "paused3", "paused4",  "paused5",  "paused6",  "paused7",  "paused8"};
    return names[lane];
}

/* A redelivered job was held ahead of its lane's backlog, in the window or in a quota, and gets such a place again. A copy
 * could store only the time of the redelivery, so the job would wait behind that whole backlog. */
static bool leaves_intake(const struct spill_view *view, const struct spill_lane *own,
                          const struct spill_job *job)
{
    return (own->has_backlog && !job->is_redelivered) ||
           (view->is_crowded && own->n_kept >= SPILL_QUOTA);
}

/* A job that turns out to be longer would keep the shorter jobs behind it out of reach. */
static bool leaves_lane(const struct spill_view *view, unsigned from, unsigned own)
{
    if (from == SPILL_LATE || own == SPILL_UNKNOWN || !view->lanes[from].has_backlog)
        return false;
    return from == SPILL_UNKNOWN || own >= from + 2;
}

unsigned spill_choose(const struct spill_view *view, const struct spill_job *job)
{
    unsigned own = spill_lane_of(job->estimate_ms);
    const struct spill_lane *lane = &view->lanes[own];
    bool from_intake = job->from == SPILL_NOWHERE;
    if (from_intake ? !leaves_intake(view, lane, job) : !leaves_lane(view, job->from, own))
        return SPILL_NOWHERE;
    if (!lane->has_backlog || job->arrived_at + SAME_TIME >= lane->newest_at)
        return own;
    return from_intake && !view->is_crowded ? SPILL_NOWHERE : SPILL_LATE;
}
