/*
 * The ways in which an existing work queue can fall short of the intake's rules. Pure.
 *
 * Harbinger never changes or deletes an existing work queue. The sidecar logs `work.differs` for each gap, and /status
 * lists the gaps in `work.differences` and names the first loss in `work.loss`.
 *
 * Every gap counts as a loss, for which the sidecar leaves the jobs in the intake with the obstacle `work_queue_drops`,
 * unless work_gaps.c lists it as harmless:
 *
 *   rule                     counts as a loss
 *   dead-letter-exchange     always
 *   dead-letter-target       unless the work queue parks the dead letters that the intake would drop
 *   dead-letter-strategy     always
 *   dead-letter-room         always
 *   overflow, message-ttl    always
 *   max-length               always
 *   delivery-limit           if a job would end earlier, or never
 *   consumer-timeout         if the work queue can have a timeout
 *   delayed-retry            if the work queue is a quorum queue
 *   node, mirrors            always
 *   delivery-count           unless `work.type: classic` has asked for a work queue that is not replicated
 *   single-active-consumer   never, but it has the obstacle `single_active`
 *   type, levels, max-priority, priorities and tenants are never losses.
 *
 * The obstacle does not apply while some workers consume only the work queue, because they would get no jobs. Nor does
 * it apply to the first jobs that look for such workers (core/forward/consumers.c).
 *
 * A gap in a rule has two remedies. If it lies in the work queue's arguments, the queue must be replaced. If it lies in a
 * policy, one policy must match both queues: RabbitMQ applies only one policy to a queue, so when the intake has its
 * own, a policy for all queues governs only the work queue. `harbinger init` predicts that case (check/policies.h).
 *
 * When a policy of the intake changes, the sidecar follows a new TTL. If dead jobs return to the intake, it also
 * follows a new dead-letter exchange or routing key, and a higher delivery limit. Any other change may open a gap. The
 * jobs that were already forwarded then end by the work queue's rules, which may be the earlier ones, or those of a
 * policy that governs only that queue.
 */
#ifndef HARBINGER_CONFIG_WORK_GAPS_H
#define HARBINGER_CONFIG_WORK_GAPS_H

#include "config/work_priority.h"
#include "io/amqp/short_names.h"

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
    WORK_GAP_NODE,
    WORK_GAP_MIRRORS,
    WORK_GAP_USER_ID,
    WORK_GAP_ADDRESS,
    WORK_GAP_LEVELS,
    WORK_GAP_RANKS,
    WORK_GAP_LISTED,
    WORK_GAP_TIERS,
    WORK_GAP_TENANTS,
    WORK_N_GAPS
};

#define WORK_ONE_POLICY                                                              \
    "let one policy match both queues, which for the usual names takes the pattern " \
    "^(harbinger\\.work\\.)?QUEUE" SHORT_QUEUE_PATTERN "$"

#define GAP(name) (1U << WORK_GAP_##name)

struct work_gap_words {
    const char *rule; /* a short name, for /status */
    const char *effect, *fix;
};

/* Whether levels are merged only because a quorum queue has two priorities on RabbitMQ 4.0 to 4.2. That is no gap, because no other
 * replicated queue would do better. */
bool work_has_only_two_priorities(const struct work_view *v);

/* Returns the bit 1 << gap for each gap. `all_ranks` says that producers use more than the usual ranks. */
unsigned work_queue_gaps(const struct work_view *v, bool all_ranks);

/* The first gap through which a job can be lost, or end elsewhere than the intake would send it. WORK_N_GAPS if there is none. */
enum work_gap work_queue_loss(const struct work_view *v);

/* The texts are static. The fix depends on whether the work queue's arguments or its policy cause the gap. */
struct work_gap_words work_gap_words(const struct work_view *v, enum work_gap gap);

#endif
