/*
 * Decides which jobs leave the window for a spill queue, and for which one. The daemon and the simulator share this
 * module. It is pure.
 *
 * A lane is one spill queue. Each lane keeps its jobs in their order of arrival, and its oldest jobs are back in the
 * scheduler. So the scheduler always sees the oldest job of all, and the oldest jobs of each size.
 *
 *   sized lanes   Jobs whose estimates lie within a factor of 4.
 *   unknown       Jobs of a kind that had no estimate yet.
 *   late          Jobs that belong in a sized lane, but are older than the jobs at its end.
 *
 * A job is judged whenever it arrives, and again while it waits in the scheduler if it came from a lane. It moves from
 * the intake to a lane, from the unknown lane to another, or from a sized lane to a much longer one. It never moves
 * back, so it cannot circle.
 *
 * The suffixes of the sized lanes are 8ms, 32ms, 128ms, 512ms, 2s, 8s, 33s, 131s and 524s, for the jobs that are expected to take
 * less than that, and `longer`.
 */
#ifndef HARBINGER_CORE_SPILL_LANES_H
#define HARBINGER_CORE_SPILL_LANES_H

#include "base/mono.h"

#include <stdint.h>

enum {
    SPILL_SIZED_LANES = 10, /* lanes 0 to 9, the shortest jobs first */
    SPILL_UNKNOWN = SPILL_SIZED_LANES,
    SPILL_LATE,
    SPILL_LANES,
    SPILL_FIRST_TENANT = SPILL_LANES, /* the lanes of crowds.h follow */
    SPILL_FIRST_LIMITED = SPILL_FIRST_TENANT + 4,
    SPILL_FIRST_PAUSED = SPILL_FIRST_LIMITED + 4, /* each has the jobs of one paused kind */
    SPILL_PAUSED_LANES = 8,
    SPILL_QUEUES = SPILL_FIRST_PAUSED + SPILL_PAUSED_LANES,
    SPILL_NOWHERE = SPILL_QUEUES, /* in place of a lane: the intake, or the window */
};

/* A crowded window still takes this many jobs of each size, so that rare short jobs cross RabbitMQ only once. */
enum { SPILL_QUOTA = 32 };

struct spill_lane {
    bool has_backlog; /* some of its jobs are not in the scheduler */
    mono_t newest_at; /* the arrival time of the latest job that was put into it */
    uint32_t n_kept;  /* jobs of its size that came from the intake and wait in the scheduler */
};

struct spill_view {
    bool is_crowded; /* the intake's window is full of waiting jobs */
    struct spill_lane lanes[SPILL_LANES];
};

struct spill_job {
    double estimate_ms; /* negative if its kind has none of its own */
    mono_t arrived_at;  /* when Harbinger first received it */
    unsigned from;      /* a lane, or SPILL_NOWHERE for the intake */
    bool is_redelivered;
};

/* The lane whose queue exists if this lane's does. A missing queue is an error in RabbitMQ's log, so that one is asked for first. */
static inline unsigned spill_first_of(unsigned lane)
{
    return lane >= SPILL_FIRST_PAUSED  ? SPILL_FIRST_PAUSED
           : lane > SPILL_FIRST_TENANT ? SPILL_FIRST_TENANT
                                       : 0;
}

/* The lane's bit in a set of the lanes of paused kinds. It is 0 for any other lane. */
static inline unsigned spill_pause_bit(unsigned lane)
{
    return lane >= SPILL_FIRST_PAUSED ? 1U << (lane - SPILL_FIRST_PAUSED) : 0;
}

/* The lane for jobs of this size: a sized lane or SPILL_UNKNOWN. */
unsigned spill_lane_of(double estimate_ms);
/* A typical duration of the jobs in a sized lane, and a negative number for the other lanes. */
double spill_lane_typical_ms(unsigned lane);
/* The end of the lane's queue name, such as "512ms" for estimates below that. */
const char *spill_lane_name(unsigned lane);

/* Returns the lane that the job moves to, or SPILL_NOWHERE if it stays in the scheduler. */
unsigned spill_choose(const struct spill_view *view, const struct spill_job *job);

/* From this point on, the jobs that stay in the window count against their quotas. */
static inline bool spill_is_filling(uint64_t waiting, uint64_t window)
{
    return waiting >= window - window / 4;
}

/* What the quotas can add to a full window. */
static inline uint32_t spill_quotas(uint64_t window)
{
    uint32_t all = SPILL_LANES * SPILL_QUOTA;
    return all < window ? all : (uint32_t)window;
}

#endif
