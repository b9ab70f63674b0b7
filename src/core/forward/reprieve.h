/*
 * Gives a job a second set of deliveries if it may have spent the first on waiting for its turn. Pure.
 *
 * A worker package sets a requeued job aside until the older jobs have run that it has overtaken. Because of the consumer timeout it
 * must return the job every 30 s, and a quorum queue of RabbitMQ 4.0 to 4.2 counts each return. So a long backlog uses up the job's
 * deliveries, although plain RabbitMQ would not yet have delivered it.
 *
 * A wait is *long* once it has lasted for half of those holds. A job that has overtaken, and reaches the limit a long time after it was
 * forwarded into a long backlog, is *reprieved*: it is forwarded once more, at the last level. There it follows younger jobs, which may wait
 * for it and reach the limit in turn. So the jobs that were forwarded by then are reprieved too, which restores their order. Another
 * replica's reprieves are unknown, and are assumed. An inherited backlog counts as long, and so does the wait of a job of unknown age.
 *
 * A job that always fails looks the same, and gets twice its deliveries during a long backlog. A work queue without the way back
 * (config/work_queue.h) ends its jobs itself, so none of them can be reprieved. There jobs overtake only in a backlog that is far shorter
 * than their holds (core/pipeline/deadlines.h).
 */
#ifndef HARBINGER_CORE_FORWARD_REPRIEVE_H
#define HARBINGER_CORE_FORWARD_REPRIEVE_H

#include "base/mono.h"

#include <stdint.h>

/* It starts zeroed. */
struct reprieve {
    bool was_empty;     /* the work queue, at some count */
    mono_t empty_at;    /* the latest such count */
    mono_t backlog_for; /* the duration of the longest recent backlog */
    mono_t forgets_at;  /* shortly after its end */
    mono_t granted_at;  /* the latest reprieve during that backlog; 0 for none */
};

struct reprieve_job {
    uint64_t n_deliveries; /* that the work queue has allowed it */
    bool has_overtaken;
    bool has_replicas; /* the daemon has */
    mono_t age;        /* since it was forwarded; MONO_NEVER if that is not known */
};

/* How long a job with so many deliveries can be set aside. It is positive. */
mono_t reprieve_patience(uint64_t n_deliveries);

/* Takes each count of the work queue. */
void reprieve_counted(struct reprieve *r, uint64_t n_waiting, mono_t now);

/* Judges an ordered job that has reached the work queue's delivery limit for the first time. Asking twice does no harm. */
bool reprieve_grant(struct reprieve *r, struct reprieve_job job, mono_t now);

#endif
