/*
 * Holds the slots that the sidecar's workers have told against the jobs that have run. While jobs wait, each slot should have one. The
 * times alone would show a slot without a job as a worker that has left, which is wrong in two cases:
 *
 *   - Each slot *rests* after each job, as when Celery replaces its process. That time moves with the job, so short jobs are not
 *     as short as they seem. The replay includes it.
 *   - The slots run jobs that the record lacks: those of other queues, or of an earlier daemon. Nothing tells when those would have run
 *     in another order.
 *
 * Both results are 0 where the slots are not known, or if many jobs have no report.
 */
#ifndef HARBINGER_CORE_GAIN_SLOTS_H
#define HARBINGER_CORE_GAIN_SLOTS_H

#include "core/gain/timeline.h"

#define SLOTS_LEAST_PAUSE (50 * MONO_MS) /* longer than a round trip */

struct slots {
    mono_t rest; /* 0, or at least SLOTS_LEAST_PAUSE */
    double
        unseen_share; /* of the measured latency: the wait for slots that neither ran a recorded job nor rested */
};

/* `held_per_slot` is as in struct gain_options. Returns 0 or ERR_NOMEM. */
int slots_study(struct slots *out, const struct timeline *t,
                const struct slot_history *slot_history, double held_per_slot) MUST_CHECK;

/* Whether the jobs have waited for slots that none of them had. */
bool slots_seem_shared(const struct slots *s);

#endif
