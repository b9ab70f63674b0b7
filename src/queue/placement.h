/*
 * Creates a classic queue on a given node of a cluster, through the management API. Over AMQP, RabbitMQ creates it on the node that
 * the client is connected to, or on the one with the fewest queues.
 *
 * The caller declares the queue over AMQP afterwards, whatever has happened here. That creates it on a single node, and wherever the
 * API has failed. config/work_gaps.h then notices a wrong node.
 */
#ifndef HARBINGER_QUEUE_PLACEMENT_H
#define HARBINGER_QUEUE_PLACEMENT_H

#include "check/management.h"
#include "io/amqp/server_version.h"
#include "io/amqp/shape.h"

struct placement;

struct placement_job {
    struct management *management;
    const char *queue; /* borrowed until `done` */
    const char *node;
    struct server_version version;
    /* The queue's arguments, borrowed until `done`. In a cluster, it gets one more, which overrides the nodes' own choice. */
    struct shape *shape;
    /* Called once, from the loop; it must free the placement. The code of `why` is 0 unless the API has failed. */
    void (*done)(void *ctx, const struct err *why);
    void *ctx;
};

/* Copies the job. Returns 0 or ERR_NOMEM. */
int placement_run(const struct placement_job *job, struct placement **out) MUST_CHECK;
/* NULL does nothing. */
void placement_free(struct placement *p);

#endif
