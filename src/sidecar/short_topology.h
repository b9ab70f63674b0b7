/*
 * Creates the short queue with its exchange, and the marker. What exists already is left as it is.
 *
 * The short queue gets the arguments that the work queue has, and not those that a new work queue would get. The intake's rules may have
 * changed since, and the two queues could then never be alike.
 */
#ifndef HARBINGER_SIDECAR_SHORT_TOPOLOGY_H
#define HARBINGER_SIDECAR_SHORT_TOPOLOGY_H

#include "config/short_queue.h"
#include "queue/queue_check.h"

struct short_topology;

/* The pointers are borrowed until `done`. */
struct short_topology_job {
    struct link *link;
    struct management *management; /* may be NULL */
    const struct queue_check *check;
    const struct short_names *names;
    struct queue_facts *facts; /* gets what AMQP shows of the short queue */
    /* Called once, from the loop; it must free the run. `problem` is "" after a success, and NULL if the link was lost. */
    void (*done)(void *ctx, const char *problem);
    void *ctx;
};

/* Copies the job. Returns 0, ERR_NOMEM, or ERR_INVALID while the work queue's arguments are unknown. */
int short_topology_run(const struct short_topology_job *job,
                       struct short_topology **out) MUST_CHECK;
/* NULL does nothing. */
void short_topology_free(struct short_topology *t);

#endif
