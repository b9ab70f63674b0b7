/*
 * Tells how many of a quorum queue's consumers are this daemon's own that have died with their node. RabbitMQ counts them until
 * that node is back. See `a_dead_nodes_consumers_count_until_it_is_back` in the suite `peer` (RabbitMQ 4.2).
 *
 * A count cannot tell such *stale consumers* from foreign workers, whom the intake would starve. So they are deducted only if
 * all of this is true:
 *
 * - The last count before the link broke showed no foreign consumer, and the link has had to move to another node.
 * - Too few workers are missing from the proxy to explain the excess. They might have failed over to RabbitMQ.
 * - The excess is exactly what was lost. A lower one means that the node is back. A higher one is a foreign consumer, which
 *   could pass for a stale consumer after the node's return. Either ends the deduction for good.
 *
 * Cancelled consumers are the exception, because they count only while they have jobs. RabbitMQ 4.3 takes those back after
 * `consumer-disconnected-timeout`, and then forgets the consumers. So the excess may fall by their number, but not rise again.
 *
 * The move to another node shows only if amqp.uri lists the nodes. Behind one address, such as a load balancer's, the
 * daemon cannot tell that a node has failed.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_STALE_CONSUMERS_STALE_CONSUMERS_H
#define HARBINGER_CORE_STALE_CONSUMERS_STALE_CONSUMERS_H

#include "base/mono.h"

#include <stdint.h>

struct stale_consumers_facts {
    bool link_is_up;
    uint64_t n_failovers; /* it counts up */
    uint32_t own;         /* the live consumers that RabbitMQ counts for this daemon */
    uint32_t cancelled;   /* those of them that it counts only for their unacked jobs */
    uint32_t workers;     /* consumers at the proxy, whoever serves them; 0 for the sidecar */
};

/* Zero it before the first use. Only stale_consumers.c changes the fields. A time of 0 means never, or not now. */
struct stale_consumers {
    struct stale_consumers_facts facts; /* the latest */
    uint32_t n;
    uint32_t n_cancelled; /* the part of `n` that RabbitMQ may forget */
    bool are_plausible;   /* enough workers have come back */
    bool are_confirmed;   /* by a count */
    bool is_interrupted;  /* the link has been down since the latest count */
    mono_t expires_at, differs_since;

    /* From the latest count that was as expected. */
    uint64_t n_failovers;
    uint32_t at_stake;  /* this daemon's consumers */
    uint32_t survivors; /* the fewest that it has had since */
    uint32_t workers;   /* the most of the seconds before */
    mono_t workers_at;
    uint32_t cancelled_at_stake, cancelled_survivors;
};

/* Call it whenever a fact may have changed, and before stale_consumers_deduct. */
void stale_consumers_note(struct stale_consumers *c, const struct stale_consumers_facts *f,
                          mono_t now);
/* Takes RabbitMQ's count of the consumers and the number of known ones. Returns the count without the stale consumers. */
uint32_t stale_consumers_deduct(struct stale_consumers *c, uint32_t consumers, uint32_t known,
                                mono_t now);

/* How many the other replicas should deduct. */
static inline uint32_t stale_consumers_claimed(const struct stale_consumers *c)
{
    return c->are_plausible ? c->n : 0;
}

/* Whether the next count should come soon. Other replicas rely on this one to notice in time what RabbitMQ has forgotten. */
static inline bool stale_consumers_are_in_doubt(const struct stale_consumers *c)
{
    return c->n_cancelled > 0 || (c->n > 0 && c->differs_since != 0);
}

#endif
