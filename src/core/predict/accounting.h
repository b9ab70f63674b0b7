/*
 * The accounts of SEPT with an overtake budget: how many messages come per size class of their
 * estimate, and what they turn out to cost. From both follows the cap, the class from which on the
 * messages hold 1/R of all work, and boundaries between levels that leave that work in the last one.
 *
 * Constants are those of the simulations that the policy was found by (docs/contributing/sept.md).
 */
#ifndef HARBINGER_CORE_PREDICT_ACCOUNTING_H
#define HARBINGER_CORE_PREDICT_ACCOUNTING_H

#include "harbinger/predictor.h"
#include "harbinger/workload.h"

#include <stdbool.h>
#include <stdint.h>

struct accounting {
    double work_ratio; /* R: the capped classes hold at least 1/R of the work */
    double cost_ms[HB_SIZE_CLASSES];
    uint32_t n_costs[HB_SIZE_CLASSES]; /* durations learned per class, as far as they matter */
    double arrivals[HB_SIZE_CLASSES];  /* fading */
    uint64_t n_open[HB_SIZE_CLASSES];  /* arrivals that accounting_ended has not seen; not saved */
    uint64_t n_arrivals;
    unsigned cap;
};

void accounting_init(struct accounting *a, double work_ratio);

/* A message with this estimate came. True when the cap was reviewed, and the levels should be too. */
bool accounting_arrived(struct accounting *a, double estimate_ms);

/* Moves an ended message from the class of the estimate that it arrived with (negative: none) to that of `estimate_ms`. If
 * no such arrival was counted here, the message counts as a new one. Returns true if the levels should be looked at. */
bool accounting_ended(struct accounting *a, double arrived_ms, double estimate_ms);

/* The cap as the accounts have it. */
void accounting_find_cap(struct accounting *a);

/* A message that was estimated so at ingress took so long. */
void accounting_learned(struct accounting *a, double estimate_ms, double duration_ms);

/*
 * Boundaries for `levels` levels, levels - 1 of them, strictly rising and above 0: the last level
 * begins at the cap, those before it share what comes below the cap in equal parts, larger classes
 * counting for more. With HB_SIZE_CLASSES levels or more, each class below the cap is a level.
 */
void accounting_boundaries(const struct accounting *a, unsigned levels, double *at);

/* NULL, or words for the first broken invariant. */
const char *accounting_check(const struct accounting *a);

#endif
