/*
 * Compares what `harbinger gain` says about short workers with what they really do. The seed is played three times: as it is, with
 * ordinary workers in their place, and in shadow mode. Each run's figures are held against the latencies of the others.
 *
 * Each function does nothing in a story without a short worker, or if no single process sees all jobs in one mode.
 */
#ifndef HARBINGER_TESTS_SIM_SIDECAR_SHORT_GAIN_H
#define HARBINGER_TESTS_SIM_SIDECAR_SHORT_GAIN_H

#include "sim/sidecar/site.h"

/* Call it when the story is complete. */
void short_gain_begin(struct world *w);
void short_gain_tick(struct world *w, struct replica *r);
/* Call it when the last job has ended. */
void short_gain_ask(struct world *w);
void check_short_gain(struct world *w);

#endif
