/*
 * The rules that the work queue of `backend: sidecar` takes over from the intake (docs/reference/work-queue.md),
 * and the ways in which an existing work queue can fall short of them. Pure.
 */
#ifndef HARBINGER_CONFIG_WORK_QUEUE_H
#define HARBINGER_CONFIG_WORK_QUEUE_H

#include "config/work_priority.h"
#include "io/amqp/shape.h"

/* The type of a new work queue. `v->work` is not used. */
enum topology_queue_type work_queue_type(const struct work_view *v);

/* Adds the arguments of a new work queue to `shape`. `n_refused` counts the earlier shapes that RabbitMQ
 * has refused for lack of a permission; from 2 on, the shape has no dead-letter exchange. `v->work` is not
 * used. */
void work_queue_shape(const struct work_view *v, unsigned n_refused, struct shape *shape);

/* Whether a job that dies in the work queue returns to the intake (queue/intake/dead_jobs.h). */
bool work_queue_sends_back(const struct work_view *v);

/* A gap is a way in which workers of the work queue fare differently from workers of the intake. */
enum work_gap {
    WORK_GAP_TYPE,
    WORK_GAP_DEAD_LETTERS,
    WORK_GAP_TARGET,
    WORK_GAP_WAY_BACK,
    WORK_GAP_BOUND,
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

struct work_gap_words {
    const char *rule; /* a short name, for /status */
    const char *effect, *fix;
};

/* Returns the bit 1 << gap for each gap. `all_ranks` says that producers use more than the usual ranks. */
unsigned work_queue_gaps(const struct work_view *v, bool all_ranks);

/* The gap through which the work queue drops jobs that the intake would keep, or WORK_N_GAPS if there is none. */
enum work_gap work_queue_loss(const struct work_view *v);

const struct work_gap_words *work_gap_words(enum work_gap gap);

#endif
