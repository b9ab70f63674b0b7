/*
 * The ways in which an existing work queue can fall short of the intake's rules (docs/reference/work-queue.md). Pure.
 *
 * Every gap counts as a loss, for which the sidecar leaves the jobs in the intake, unless work_gaps.c lists it as harmless.
 */
#ifndef HARBINGER_CONFIG_WORK_GAPS_H
#define HARBINGER_CONFIG_WORK_GAPS_H

#include "config/work_priority.h"

/* A gap is a way in which workers of the work queue fare differently from workers of the intake. */
enum work_gap {
    WORK_GAP_TYPE,
    WORK_GAP_DEAD_LETTERS,
    WORK_GAP_TARGET,
    WORK_GAP_WAY_BACK,
    WORK_GAP_STRATEGY,
    WORK_GAP_BOUND,
    WORK_GAP_DROP_HEAD,
    WORK_GAP_TTL,
    WORK_GAP_SINGLE_ACTIVE,
    WORK_GAP_DELIVERY_COUNT,
    WORK_GAP_DELIVERY_LIMIT,
    WORK_GAP_NO_TIMEOUT,
    WORK_GAP_TIMEOUT,
    WORK_GAP_RETRY_DELAY,
    WORK_GAP_LEVELS,
    WORK_GAP_RANKS,
    WORK_GAP_LISTED,
    WORK_GAP_TIERS,
    WORK_GAP_TENANTS,
    WORK_N_GAPS
};

#define GAP(name) (1U << WORK_GAP_##name)

struct work_gap_words {
    const char *rule; /* a short name, for /status */
    const char *effect, *fix;
};

/* Returns the bit 1 << gap for each gap. `all_ranks` says that producers use more than the usual ranks. */
unsigned work_queue_gaps(const struct work_view *v, bool all_ranks);

/* The bits of the gaps that a policy may close without Harbinger seeing it. */
unsigned work_queue_doubts(const struct work_view *v);

/* The first gap through which a job can be lost, or end elsewhere than the intake would send it. WORK_N_GAPS if there is none. */
enum work_gap work_queue_loss(const struct work_view *v);

/* The texts are static. The fix depends on whether the work queue's arguments or its policy cause the gap. */
struct work_gap_words work_gap_words(const struct work_view *v, enum work_gap gap);

#endif
