/*
 * The rules that the work queue of `backend: sidecar` takes over from the intake. work_gaps.h compares an existing work
 * queue with them. Pure.
 *
 * With `amqp.topology: declare`, a missing work queue is created as soon as the intake is available. It copies only
 * what Harbinger can see at that moment (check/check_facts.h), and no later change.
 *
 *   the intake has                    the work queue gets
 *   a dead-letter exchange or none    the way back to the intake (sidecar/way_back.c), or the same exchange, key and strategy
 *   x-message-ttl                     the same; a policy's TTL is given to each job instead (sidecar/rules.h)
 *   max-length, max-length-bytes      the same, always with reject-publish, because drop-head would drop the short jobs
 *   priorities                        a band for each (work_priority.h)
 *   a single active consumer          the same, and the jobs keep their order
 *   a consumer timeout                the same, except for a classic work queue from RabbitMQ 4.3 on
 *   a delivery limit, delayed retry   the same, if the work queue is a quorum queue
 *
 * Other settings, such as x-expires, are not copied. Workers cannot know these arguments, so they declare the queue
 * only passively.
 *
 * The way back is the usual choice for dead jobs. In three cases the work queue gets the intake's own dead-letter
 * exchange instead, or none if the intake has none:
 *   - The exchange is an argument of the intake, as is a quorum queue's delivery limit if it has one, and Harbinger may
 *     write to the exchange. An argument cannot change, and this way is shorter.
 *   - The intake has a length limit, and its arguments are visible. A full intake would drop the returning job, or
 *     another one. Harbinger's user needs write permission on the exchange.
 *   - Harbinger may not create harbinger.back.QUEUE, or bind the intake to it. If it cannot see the intake's arguments
 *     either, the work queue gets no exchange and no delivery limit, and `harbinger check` says what is at risk.
 *
 * `work.type` chooses the type. By default it is the intake's type, and classic if that cannot be seen.
 *
 *                             classic                            quorum
 *   the jobs are              on one node, lost with its disk    replicated
 *   x-delivery-count          is absent                          counts the workers' returns from 0
 *   a job that always fails   is delivered for ever              ends at the intake's delivery limit, if there is one
 *   a worker that hangs       keeps its jobs from 4.3 on         loses them at the consumer timeout
 *   levels that stay apart    all                                none on RabbitMQ 3, two on 4.0 to 4.2, all from 4.3 on
 *   a global prefetch         works                              is refused
 *
 * Behind a classic intake, a classic work queue is created on the intake's node (queue/placement.h).
 *
 * A max-length on a classic work queue limits the jobs that are at risk on its node, but also the gain.
 */
#ifndef HARBINGER_CONFIG_WORK_QUEUE_H
#define HARBINGER_CONFIG_WORK_QUEUE_H

#include "config/work_priority.h"
#include "io/amqp/shape.h"

enum { WORK_NO_LIMIT = -1 };

/* A queue's delivery limit as an argument, or WORK_NO_LIMIT. A negative limit stands for none on every version, so that no work
 * queue inherits its harm. */
int64_t work_delivery_limit(const struct queue_facts *q, struct server_version v);

/* Whether the work queue's delivery limit is known to end a job earlier than the intake would. */
bool work_has_lower_limit(const struct work_view *v);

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

/* Whether the detour can ever be a keeper (io/amqp/reroute.h), and whether it is one now, because the intake keeps a dead letter that
 * its target refuses. */
bool work_may_have_keeper(const struct work_view *v);
bool work_needs_keeper(const struct work_view *v);

/* Whether the detour would end every dead job as the intake does. `has_workers` is about the work queue. */
bool work_suits_detour(const struct work_view *v, bool has_workers);

/* Adds the arguments of a queue that passes each job on at once to where the intake sends its dead letters. */
void work_detour_shape(const struct work_view *v, struct shape *shape);

#endif
