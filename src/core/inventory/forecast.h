/* Sums an inventory up: the demand for slots, and when the waiting jobs will be done if no others arrive. The module is pure. */
#ifndef HARBINGER_CORE_INVENTORY_FORECAST_H
#define HARBINGER_CORE_INVENTORY_FORECAST_H

#include "core/inventory/inventory.h"

/* The demand of the jobs that this daemon has: the kinds, the running jobs and INVENTORY_HERE. Paused jobs call for nothing,
 * and limited ones for no more than their limit. */
struct demand forecast_own_demand(const struct inventory *inv);

struct forecast_workers {
    double own_slots, all_slots; /* of this daemon's workers, and of those of all replicas */
    bool shortest_first;
};

/* Whether the jobs of the present backlog have kept these slots busy. A forecast would be too early otherwise, as when the
 * workers also serve other queues. */
bool forecast_has_slots(const struct inventory *inv, struct demand total, double slots);

/* Sets the kinds' done_in_ms. Returns the time until all of `total` is done. It is negative if that cannot be told,
 * because no duration is known or no worker is there. */
double forecast_finish(struct inventory *inv, struct demand total, struct forecast_workers workers);

/* Sets the kinds' work_ms. Lists the kinds that have jobs, those with the most waiting work first, and returns their number. */
size_t forecast_rank_kinds(struct inventory *inv,
                           const struct inventory_kind *out[INVENTORY_KINDS]);

#endif
