/* Sums an inventory up: the demand for slots, and when the waiting jobs will be done if no others arrive. The module is pure. */
#ifndef HARBINGER_CORE_INVENTORY_FORECAST_H
#define HARBINGER_CORE_INVENTORY_FORECAST_H

#include "core/inventory/inventory.h"

/* The demand of the jobs that this daemon has: the kinds, the running jobs and INVENTORY_HERE. Paused jobs call for nothing,
 * and limited ones for no more than their limit. */
struct demand forecast_own_demand(const struct inventory *inv);

#define FORECAST_NO_PACE (-1.0)

/*
 * The share of these slots' time that the queue's jobs have lately had. It is 1 unless that is well below the whole, as when the workers
 * also serve other queues, and then errs low. Only the time after `staffed_at` counts, in which the workers have stayed the same.
 *
 * `is_shared` says that they have lately run other jobs. Their share then depends on those, so unless it is whole, the result is
 * FORECAST_NO_PACE.
 */
double forecast_pace(const struct inventory *inv, struct demand total, double slots,
                     mono_t staffed_at, bool is_shared);

struct forecast_facts {
    double own_slots, all_slots; /* of this daemon's workers, and of those of all replicas */
    double pace;                 /* as forecast_pace gives it */
    double n_prefetched;         /* jobs inside the workers, which nothing overtakes */
    double n_uncounted;          /* further ones that may be there */
    double n_unlisted;           /* running jobs that are too young to be listed */
    /* At that time the workers may have taken so many jobs from the intake, which the inventory lacks. */
    mono_t bypassed_at;
    double n_bypassed;
    bool hides_running; /* some workers do not tell what they run */
    bool
        favours_short; /* without a known order; the shortest kind is then done long before the last */
    bool may_sort;     /* once more is known of the kinds */
    bool is_learning;   /* no estimate is trusted yet */
    bool will_sort;     /* the kinds' places in the line may change */
    bool guesses_slots; /* nothing has shown how many some workers have */
    bool has_leavers;   /* some of the slots may be gone */
};

/* Sets `work_ms` and `done_in_ms` in the figures of the inventory and its kinds, and `work_ms` in those of its piles. */
void forecast_finish(struct inventory *inv, struct demand total, struct forecast_facts facts);

/* Lists the kinds that have jobs, those with the most waiting work first, and returns their number. */
size_t forecast_rank_kinds(struct inventory *inv,
                           const struct inventory_kind *out[INVENTORY_KINDS]);

#endif
