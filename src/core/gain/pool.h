/*
 * Infers the workers from the times at which the recorded jobs ran. This needs no help from them, and it also counts
 * the threads or processes behind one connection.
 *
 * While jobs queue, every worker is busy, so the number of running jobs is the number of workers. The timeline is cut
 * into periods, and a period in which jobs queued throughout gets its own number. That follows autoscaling, outages, and
 * jobs from before the record. The other periods get the usual number.
 *
 * A worker also loses time between two jobs, for example for the round trip of an ack. Near full load that gap decides
 * how long the queue gets. It is therefore fitted: starting the jobs in their measured order must give the measured
 * total wait. In Harbinger's order that fit is too low if the gaps vary: short jobs start as they arrive, so the fitted
 * workers can fall behind the measured ones but never get ahead. The gap is then at least the observed idle time per job.
 *
 * Harbinger's order can leave workers idle while jobs wait, which FIFO would not. The times alone would show that as fewer
 * workers or a longer gap, and so blame FIFO for it too. The slot history tells the two apart. This also covers
 * the slots that a reserve keeps for short jobs.
 *
 * The sidecar's slot history has no idle time, but it can show that each slot rests after a job (slots.h). Its workers also prefetch: a job can wait behind a running one while other workers idle. So in its
 * order, jobs count as queueing only while they outnumber the running ones, and the gap is the one observed in those periods.
 */
#ifndef HARBINGER_CORE_GAIN_POOL_H
#define HARBINGER_CORE_GAIN_POOL_H

#include "core/gain/timeline.h"

enum { POOL_PERIODS = 256 };

struct pool {
    mono_t begins_at, period;
    int32_t workers[POOL_PERIODS]; /* negative for the usual number */
    unsigned usual;                /* at least 1 */
    mono_t transit;                /* the time from a job's arrival to an idle worker */
    mono_t gap;
    double idle_share; /* see struct gain */
    bool
        is_reordered; /* on this pool, the measured order and that of arrival give different waits */
};

/* The timeline must have a job that has started. The gap includes `rest`. Returns 0 or ERR_NOMEM. */
int pool_infer(struct pool *p, const struct timeline *t, const struct slot_history *slot_history,
               bool is_sidecar, mono_t rest) MUST_CHECK;

/* Lets each worker stay for so much longer than the times have shown. */
void pool_linger(struct pool *p, mono_t by);

/* The number of workers at a time. *until is the next time at which it may change, or MONO_NEVER. */
unsigned pool_workers_at(const struct pool *p, mono_t at, mono_t *until);

#endif
