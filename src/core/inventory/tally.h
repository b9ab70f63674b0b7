/* Gives an inventory's counts and ages as figures. forecast.h gives the work and the finish. The module is pure. */
#ifndef HARBINGER_CORE_INVENTORY_TALLY_H
#define HARBINGER_CORE_INVENTORY_TALLY_H

#include "core/inventory/inventory.h"

struct tally_doubts {
    mono_t unwatched_until; /* a job that seems to have arrived by then may be older */
    double n_prefetched;    /* jobs that may wait inside the workers, and are not counted */
    /* The workers tell what they run only once a second. So many of the jobs that count as waiting may have begun, and so many of the
     * unreported ones that do not may wait. */
    double n_fewer, n_more;
    double n_swapped; /* so many that seem to run may have been requeued, and others run instead */
    bool has_leavers; /* the jobs that they are listed with may wait again */
    bool may_hide_older; /* those may be older than the others */
    bool is_sorting;     /* jobs are on their way to the intake and back */
    bool is_uncounted;   /* RabbitMQ may have more */
};

/* Sets `waiting` and `oldest_ms` in the figures of the inventory, its kinds and its piles, and `of_other_kinds`. */
void tally_waiting(struct inventory *inv, struct demand total, struct tally_doubts doubts);

#endif
