/*
 * The priority that a job gets in the work queue of `backend: sidecar`. Pure.
 *
 * A job has a level, and a rank if the intake is a priority queue (queue_priority_rank). The work queue
 * has a number of slots, which are the priorities that it keeps apart. Each rank gets a band of adjacent
 * slots, and the level picks a slot within the band. So the producer's priority decides first.
 *
 * The bands follow only from the two queues and the number of levels. They depend neither on the jobs nor on
 * the mode, so they are the same for all replicas and after a restart, and never move under waiting jobs.
 *
 * If there are too few slots for every rank and level, only the usual ranks get a band for their levels: that
 * of a job without a priority, and rank 0, which frameworks such as Celery and Spring send by default. Every
 * other rank gets one slot. A band that is too narrow merges the levels of the shortest work. If the slots
 * still run out, neighbouring ranks share one, but a lower rank never gets a higher slot.
 *
 * With `fair.tenant`, a band has the levels once for each tier (core/pipeline/tiers.h). There are tiers only if
 * every rank that would have a band without them gets all three.
 *
 * The numbers in `work.priorities` are sent as they are, because other publishers or queues may rely on them.
 * Ranks then get bands only while levels play no role: in shadow mode, and with a single active consumer.
 *
 * Examples. If the intake has no priorities, level l gets the priority `levels - 1 - l`. With x-max-priority 10 and
 * three levels, the producer's 0 becomes 0 to 2, and 10 becomes 30 to 32. A quorum queue of RabbitMQ 4.3 has 32
 * priorities, which are too few for all bands of three levels:
 *
 *   the producer's priority   0        1 to 3   4 or none   5 to 26   27 and more
 *   in the work queue         0 to 2   3 to 5   6 to 8      9 to 30   31
 *
 * The daemon reports the gap `max-priority` when it sees a job whose rank has no band. A classic work queue serves a
 * quorum intake's two priorities strictly, and not 2:1. In a quorum work queue on 4.0 to 4.2, or a very small work
 * queue behind a quorum intake, urgent jobs share their priority with short ones.
 *
 * In a quorum work queue on 4.0 to 4.2, the longest level gets priority 0 and all others get 5.
 * RabbitMQ prefers priority 5 in two deliveries of three, and gives the third to the
 * oldest job. Little would overtake if most jobs had priority 5, so it is rationed while long jobs wait
 * (core/pipeline/credit.h). Jobs of one kind can change their order during that time. The rationing helps in a lasting
 * overload, but little in a single burst of mostly short jobs.
 */
#ifndef HARBINGER_CONFIG_WORK_PRIORITY_H
#define HARBINGER_CONFIG_WORK_PRIORITY_H

#include "config/conf.h"
#include "core/pipeline/credit.h"
#include "core/pipeline/tiers.h"
#include "io/amqp/queue_facts.h"
#include "io/amqp/props.h"

#include <stdint.h>

/* What the rules of the work queue follow from. All of it is borrowed. */
struct work_view {
    const struct conf *conf;
    const struct queue_facts *intake;
    const struct queue_facts *work; /* all zero if it cannot be seen */
    struct server_version version;
    const char *way_back;     /* as topology_way_back */
    bool saw_foreign_user_id; /* a job has had the user_id of another user than Harbinger's */
    /* A job has come through a named exchange while harbinger.to.WORK was unusable. */
    bool saw_unroutable_address;
};

/* How the intake ranks jobs, as far as `work.respect_priority: auto` applies. */
struct queue_priorities work_intake_priorities(const struct work_view *v);

/* The number of priorities that keep the configured levels apart. */
unsigned work_level_slots(const struct conf *c);

/* False in shadow mode and with a single active consumer, where jobs keep the intake's order. */
bool work_orders_levels(const struct work_view *v);

/* Whether fair.tenant is set and would apply in a work queue with enough priorities. `v->work` is not used. */
bool work_wants_tiers(const struct work_view *v);
/* Whether the work queue also has those priorities. The mode plays no role. */
bool work_has_tiers(const struct work_view *v);

/* Whether a producer's priority has one of the usual ranks. `producer` is negative if there is none. */
bool work_is_usual(const struct work_view *v, int64_t producer);

/* Whether the work queue is too small for the usual ranks, or, with `all_ranks`, for any rank. */
bool work_lacks_bands(const struct work_view *v, bool all_ranks);

/* The number of priorities that the work queue keeps apart. If that is unknown, it is assumed to have
 * the configured ones. */
unsigned work_slots(const struct work_view *v);

/* The x-max-priority for a new classic work queue; 0 if it needs none. `v->work` is not used. */
unsigned work_new_max_priority(const struct work_view *v);

/* The job's priority in the work queue. `producer` is the producer's priority, or negative if there is none. */
uint8_t work_priority(const struct work_view *v, unsigned level, int64_t producer);
/* The same for a job in any tier, and not only in the bottom one. A work queue without tiers ignores `tier`. */
uint8_t work_priority_in(const struct work_view *v, enum tier tier, unsigned level,
                         int64_t producer);

/* The last level that the work queue serves like the first, for a job without a priority. It is 0 unless levels are merged. */
unsigned work_last_merged_level(const struct work_view *v);

/* The level with which a new job is published: the last one if the work queue has two priorities and the job cannot pay for
 * the high one. Priorities that come from the producer or from `work.priorities` are not rationed. */
unsigned work_rationed_level(const struct work_view *v, struct credit *credit, unsigned level,
                             int64_t producer);

/* The priority that a job's producer has set, or -1. A job that returns through a retry loop or from the parked queue has
 * the priority that Harbinger gave it, and the header "PRODUCER/GIVEN". If its priority is another one, someone has set it on
 * purpose. */
int64_t work_producer_priority(const struct props *props);

#endif
