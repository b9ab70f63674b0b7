#include "config/short_queue.h"

#include "config/work_gaps.h"
#include "io/amqp/short_names.h"

#include <stdio.h>

#define REPLACE "delete the short queue while it is empty, and Harbinger creates it again"

static bool name(const char *prefix, const struct conf *c, const char *suffix,
                 char out[ROUTE_NAME_BYTES])
{
    return snprintf(out, ROUTE_NAME_BYTES, "%s%s%s", prefix, c->work.queue, suffix) <
           ROUTE_NAME_BYTES;
}

bool short_names_of(const struct conf *c, struct short_names *out)
{
    bool fit = c->backend == CONF_BACKEND_SIDECAR && name("", c, SHORT_QUEUE_SUFFIX, out->queue) &&
               name("", c, SHORT_MARKER_SUFFIX, out->marker) &&
               name(ROUTE_PREFIX, c, SHORT_QUEUE_SUFFIX, out->exchange);
    if (!fit)
        *out = (struct short_names){0};
    return fit;
}

/* A quorum queue's node is only its leader. */
static bool are_on_different_nodes(const struct queue_facts *a, const struct queue_facts *b)
{
    return a->type == TOPOLOGY_CLASSIC && b->type == TOPOLOGY_CLASSIC && a->node_digest != 0 &&
           b->node_digest != 0 && a->node_digest != b->node_digest;
}

struct short_difference short_queue_difference(const struct queue_facts *work,
                                               const struct queue_facts *short_queue)
{
    if (work->policy_digest != short_queue->policy_digest)
        return (struct short_difference){"the short queue has another policy than the work queue",
                                         WORK_ONE_POLICY};
    if (are_on_different_nodes(work, short_queue))
        return (struct short_difference){"the short queue is on another node than the work queue",
                                         REPLACE};
    /* Every other fact counts, so that a rule which Harbinger learns to see later is compared too. */
    struct queue_facts alike = *short_queue;
    alike.node_digest = work->node_digest;
    alike.policy_sight = work->policy_sight;
    if (!queue_facts_equal(work, &alike))
        return (struct short_difference){"the short queue has other arguments than the work queue",
                                         REPLACE};
    return (struct short_difference){0};
}
