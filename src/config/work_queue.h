/*
 * The rules that the work queue of `backend: sidecar` takes over from the intake (docs/reference/work-queue.md).
 * work_gaps.h compares an existing work queue with them. Pure.
 */
#ifndef HARBINGER_CONFIG_WORK_QUEUE_H
#define HARBINGER_CONFIG_WORK_QUEUE_H

#include "config/work_priority.h"
#include "io/amqp/shape.h"

enum { WORK_NO_LIMIT = -1 };

/* A queue's delivery limit as an argument, or WORK_NO_LIMIT. A negative limit stands for none on every version, so that no work
 * queue inherits its harm. */
int64_t work_delivery_limit(const struct queue_facts *q, struct server_version v);

/* Whether the queue has a dead-letter exchange whose whole name is known. */
bool work_knows_exchange(const struct queue_facts *q);

/* The type of a new work queue. `v->work` is not used. */
enum topology_queue_type work_queue_type(const struct work_view *v);

/* Adds the arguments of a new work queue to `shape`. `n_refused` counts the earlier shapes that RabbitMQ
 * has refused for lack of a permission; from 2 on, the shape has no dead-letter exchange. `v->work` is not
 * used. */
void work_queue_shape(const struct work_view *v, unsigned n_refused, struct shape *shape);

/* Whether a job that dies in the work queue returns to the intake (queue/intake/dead_jobs.h). */
bool work_queue_sends_back(const struct work_view *v);

/* Whether dead jobs must avoid the intake, because it may be full (sidecar/way_back.c). A quorum work queue keeps a dead job until
 * the intake has room. */
bool work_needs_detour(const struct work_view *v);

/* Adds the arguments of a queue that passes each job on at once to where the intake sends its dead letters. */
void work_detour_shape(const struct work_view *v, struct shape *shape);

#endif
