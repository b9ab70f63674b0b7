/*
 * The accounts of the policy SEPT: how many jobs arrive in each size class, and what they turn out to cost. The cap and the
 * boundaries between the levels follow from them. They belong to the predictor and not to the policy, so that the snapshot has
 * everything that was learned. The policy keeps only the delay budget.
 *
 * Estimates fall into 64 *classes*, each 1.5 times as long as the one before. For each class, the accounts count the arrivals and keep
 * a running mean of the real durations, with a gain of at least 1/50. The counts fade by a fifth every 2,048 jobs. A job whose
 * estimate is only a guess is not counted on arrival (but see hindsight.h).
 *
 * The *cap* is the highest class that, together with the classes above it, holds 1 / work_ratio of all work. Jobs at or above the cap
 * keep their order of arrival, because sorting them would gain little and lengthen their waits a lot. The default ratio is 2 with the
 * proxy. It is 1.5 with the sidecar, whose budget is looser (core/pipeline/overdue.h).
 *
 * If that cap would cover most jobs, half of the share is enough. Without this exception, the sidecar would not reorder two kinds that
 * hold 47 % and 53 % of the work. A ratio below 1.5 raises the cap only until most jobs are below it, so it does not lengthen the tail.
 *
 * The constants come from simulations of the production flow and of real job logs.
 */
#ifndef HARBINGER_CORE_PREDICT_ACCOUNTING_H
#define HARBINGER_CORE_PREDICT_ACCOUNTING_H

#include "harbinger/predictor.h"
#include "harbinger/workload.h"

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
 * begins at the cap, or a tenth below it if a gap in the sizes follows. Those before it share the classes below the cap
 * in about equal parts, larger classes counting for more. With HB_SIZE_CLASSES levels or more, each class below the cap is a level.
 */
void accounting_boundaries(const struct accounting *a, unsigned levels, double *at);

/* NULL, or words for the first broken invariant. */
const char *accounting_check(const struct accounting *a);

#endif
