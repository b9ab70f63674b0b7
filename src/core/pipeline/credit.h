/*
 * Rations the high priority of a quorum queue of RabbitMQ 4.0 to 4.2. Such a queue gives it only two deliveries in three,
 * so nothing overtakes if most jobs have it. Each job earns one credit and the high priority costs two, so that in the long
 * run at most half of the jobs get it.
 *
 * That reorders the short jobs, so it is done only while a long job may wait. The normal priority is served in order, so the
 * report of the newest long job, or of the newest job with that priority, shows that none does.
 *
 * Credit is saved up to 32, and a short job that cannot pay gets the last level. It lapses when no long job waits, because savings from a
 * calm would give the high priority to most of the next burst. Jobs whose priority comes from their producer or from work.priorities
 * are exempt.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_CREDIT_H
#define HARBINGER_CORE_PIPELINE_CREDIT_H

#include <stdint.h>

/* It starts zeroed. */
struct credit {
    unsigned saved;
    uint64_t n_published; /* the owner counts them; the next job's number is one more */
    uint64_t newest_long; /* 0 if no long job waits */
    uint64_t newest_normal;
};

/* Call it once for each job, before it is published. Returns whether the job gets the high priority. */
bool credit_admit(struct credit *c, bool is_short);
void credit_reported(struct credit *c, uint64_t number);

#endif
