/*
 * The rules that the work queue of `backend: rabbitmq` takes over from the intake (docs/reference/work-queue.md),
 * and the ways in which an existing work queue can fall short of them. Pure.
 */
#ifndef HARBINGER_CONFIG_WORK_QUEUE_H
#define HARBINGER_CONFIG_WORK_QUEUE_H

#include "config/work_priority.h"
#include "io/amqp/shape.h"

/* Adds the arguments of a new work queue to `shape`. `v->work` is not used. */
void work_queue_shape(const struct work_view *v, struct shape *shape);

/* A gap is a way in which workers of the work queue fare differently from workers of the intake. */
enum work_gap {
    WORK_GAP_TYPE,
    WORK_GAP_DEAD_LETTERS,
    WORK_GAP_BOUND,
    WORK_GAP_TTL,
    WORK_GAP_SINGLE_ACTIVE,
    WORK_GAP_DELIVERY_COUNT,
    WORK_GAP_DELIVERY_LIMIT,
    WORK_GAP_RETRY_DELAY,
    WORK_GAP_LEVELS,
    WORK_GAP_RANKS,
    WORK_GAP_LISTED,
    WORK_N_GAPS
};

struct work_gap_words {
    const char *rule; /* a short name, for /status */
    const char *effect, *fix;
};

/* Returns the bit 1 << gap for each gap. `n_ranks_seen` is work_ranks.n, or 0 if no job has been seen. */
unsigned work_queue_gaps(const struct work_view *v, unsigned n_ranks_seen);

const struct work_gap_words *work_gap_words(enum work_gap gap);

#endif
