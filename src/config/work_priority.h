/*
 * The priority that a job gets in the work queue of `backend: rabbitmq`. Pure.
 *
 * A job has a level, and a rank if the intake is a priority queue (queue_priority_rank). The work queue
 * has a number of slots, which are the priorities that it keeps apart. Each rank gets a band of adjacent
 * slots, and the level picks a slot within the band. So the producer's priority decides first.
 *
 * If there are too few slots for every rank and level, only the ranks that jobs have had so far get bands.
 * Most applications use two or three of their priorities, and every quorum queue of RabbitMQ 4 has ranks
 * although few producers set one. While all jobs have one rank, the levels therefore have the whole queue.
 * A band that is too narrow merges the levels of the shortest work, as RabbitMQ does with priorities
 * above a queue's highest.
 *
 * The numbers in `work.priorities` are sent as they are, because other publishers or queues may rely on them.
 * Ranks then get bands only while levels play no role.
 */
#ifndef HARBINGER_CONFIG_WORK_PRIORITY_H
#define HARBINGER_CONFIG_WORK_PRIORITY_H

#include "config/conf.h"
#include "io/amqp/queue_facts.h"
#include "io/amqp/props.h"

#include <stdbool.h>
#include <stdint.h>

/* What the rules of the work queue follow from. All of it is borrowed. */
struct work_view {
    const struct conf *conf;
    const struct queue_facts *intake;
    const struct queue_facts *work; /* all zero if it cannot be seen, as behind work.exchange */
    struct server_version version;
};

/* The ranks that jobs have had. It starts zeroed. */
struct work_ranks {
    bool seen[UINT8_MAX + 1];
    unsigned n;
};

/* How the intake ranks jobs, as far as `work.respect_priority: auto` applies. */
struct queue_priorities work_intake_priorities(const struct work_view *v);

/* The number of priorities that keep the configured levels apart. */
unsigned work_level_slots(const struct conf *c);

/* False in shadow mode and with a single active consumer, where jobs keep the intake's order. */
bool work_orders_levels(const struct work_view *v);

/* Whether producers are known to use the intake's priorities. `n_ranks_seen` is work_ranks.n. */
bool work_has_ranks(const struct work_view *v, unsigned n_ranks_seen);

/* The number of priorities that the work queue keeps apart. If that is unknown, it is assumed to have
 * the configured ones. */
unsigned work_slots(const struct work_view *v);

/* The x-max-priority for a new classic work queue; 0 if it needs none. `v->work` is not used. */
unsigned work_new_max_priority(const struct work_view *v);

/* Returns the job's priority in the work queue, and adds its rank to `ranks`. `producer` is the
 * producer's priority, or negative if there is none. */
uint8_t work_priority(const struct work_view *v, struct work_ranks *ranks, unsigned level,
                      int64_t producer);

/* The priority that a job's producer has set, or -1. A job that returns through a retry loop or from the parked queue has
 * the priority that Harbinger gave it, and the header "PRODUCER/GIVEN". If its priority is another one, someone has set it on
 * purpose. */
int64_t work_producer_priority(const struct props *props);

#endif
