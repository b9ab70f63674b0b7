/*
 * Finds out how much of each change is chance. Pure.
 *
 * In a short record, or near full load, a moment's delay can change whom a job passes. So the jobs are replayed up to 16 more times. In
 * these *draws* the slots become free a little earlier or later, and queues that share Celery's common prefetch take random turns.
 * In every third draw, a slow time slows the jobs down that run in it (tempo.h).
 */
#ifndef HARBINGER_CORE_GAIN_LUCK_H
#define HARBINGER_CORE_GAIN_LUCK_H

#include "core/gain/replay.h"

/* Widens each `luck` in `out`, which has been summed up. It overwrites the starts of the replayed order. Returns as replay_in_order. */
int luck_try(const struct replay_input *in, struct gain_options o, struct gain *out) MUST_CHECK;

#endif
