/*
 * Counts one consumer's slots, for the reserve (core/policy/reserve.h) and for the slot history (core/waits/slot_history.h). The
 * module is pure and allocates nothing.
 *
 * The window's belief will not do for that. It can be too high, and it falls while the worker has little to do. The positions of
 * the acks never overshoot (core/window/concurrency.h), so the *known* slots are the highest position that the consumer has
 * shown. They fall only when a job has to wait for one of them.
 *
 * But a reserve that trusted this lower bound would never deliver enough jobs to raise it. So the consumer has one more,
 * *unproven* slot, until its window or a job shows otherwise. The next short job that gets this slot either overtakes all
 * others and proves it, or has to wait and shows the limit.
 *
 * The reserve counts these slots, and not the jobs in flight. Those would include prefetched jobs, and the reserve itself lowers
 * their number.
 */
#ifndef HARBINGER_CORE_SLOTS_SLOTS_H
#define HARBINGER_CORE_SLOTS_SLOTS_H

#include "base/mono.h"

#include <stdint.h>

/* All zero is a new consumer. */
struct slots {
    uint32_t proved;
    uint64_t punctual_kinds; /* a bit for each kind that has met its estimate here */
    bool is_limit;           /* a job beyond the proved slots has had to wait */
};

struct slots_ack {
    uint32_t proved; /* the highest position lately, this ack's included */
    uint32_t ahead;  /* the unacked jobs at the job's delivery */
    uint64_t kind;   /* a hash of its key */
    mono_t estimate; /* of its duration; 0 or less if there is none */
    mono_t took;     /* from its delivery to its ack */
};

void slots_acked(struct slots *s, struct slots_ack ack);

/* At least 1. */
uint32_t slots_known(const struct slots *s);
/* 1 if a consumer that may get `window` jobs at once could have another slot, and else 0. */
uint32_t slots_unproven(const struct slots *s, uint32_t window);

#endif
