/* Sums up the latencies that a timeline has in each order: for all jobs, for each kind, and on both sides of a reserve. Pure. */
#ifndef HARBINGER_CORE_GAIN_SUMMARY_H
#define HARBINGER_CORE_GAIN_SUMMARY_H

#include "core/gain/replay.h"

/* Sets the figures and the kinds in `out`, which must have no kinds yet. Returns 0 or ERR_NOMEM. */
int summary_sum_up(const struct replay_input *in, const struct gain_options *o,
                   struct gain *out) MUST_CHECK;

/* Gives the mean latency of all compared jobs in one order. Returns 0 or ERR_NOMEM. */
int summary_mean_ms(const struct replay_input *in, const struct gain_options *o,
                    enum gain_order order, double *out) MUST_CHECK;

#endif
