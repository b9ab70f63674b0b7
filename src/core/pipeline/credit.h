/*
 * Rations the high priority of a quorum queue of RabbitMQ 4.0 to 4.2. Such a queue gives it only two deliveries in three,
 * so nothing overtakes if most jobs have it. Each job earns one credit and the high priority costs two, so that in the long
 * run at most half of the jobs get it.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_CREDIT_H
#define HARBINGER_CORE_PIPELINE_CREDIT_H

#include <stdbool.h>

/* A zeroed struct has the most credit. */
struct credit {
    unsigned spent;
};

/* Call it once for each job. Returns whether the job gets the high priority. */
bool credit_admit(struct credit *c, bool is_short);

#endif
