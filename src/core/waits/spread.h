/*
 * A small histogram of times, for quantiles. It has four bins per doubling from 64 us to 38 hours, so a quantile is
 * off by 12 % at most. When it is full, all counts are halved, and old times fade.
 */
#ifndef HARBINGER_CORE_WAITS_SPREAD_H
#define HARBINGER_CORE_WAITS_SPREAD_H

#include "base/mono.h"

#include <stdint.h>

enum { SPREAD_BINS = 128, SPREAD_MOST = UINT16_MAX };

/* A zeroed one is empty. */
struct spread {
    uint16_t counts[SPREAD_BINS];
    uint16_t n;
};

/* `memory` is the count at which the histogram is full, from 2 * SPREAD_BINS to SPREAD_MOST. */
void spread_add(struct spread *s, mono_t time, unsigned memory);

/* The quantile by nearest rank, in ms. It is negative if the histogram is empty. */
double spread_quantile_ms(const struct spread *s, double p);

#endif
