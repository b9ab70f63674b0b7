/*
 * How fast the workers were at each time of a record, compared with the usual durations of the jobs that they ran.
 *
 * A replay lets each job keep its duration. But a job may have been slow because of its time, as when a burst overloads the database.
 * In another order, other jobs would then have been the slow ones. The record cannot tell the two apart, so some draws (replay.h) give
 * each job its usual duration, at the tempo of the time at which it runs there. The module is pure.
 */
#ifndef HARBINGER_CORE_GAIN_TEMPO_H
#define HARBINGER_CORE_GAIN_TEMPO_H

#include "core/gain/timeline.h"

enum { TEMPO_PERIODS = 256 };

struct tempo {
    mono_t begins_at, period;
    double speeds[TEMPO_PERIODS]; /* 1 is the usual one */
};

/* The timeline must have a job, and be in the order of arrival. */
void tempo_find(struct tempo *out, const struct timeline *t);

/* How long a job takes that starts at that time, and usually takes `typical`. */
mono_t tempo_duration(const struct tempo *tempo, mono_t at, mono_t typical);

#endif
