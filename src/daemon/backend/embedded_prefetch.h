/*
 * Computes how many messages the embedded backend takes from the intake queue: `per_worker`
 * messages for each job that its workers can have at a time, and none if it has no workers.
 * Replicas that hear each other lower this limit to their share (core/replica/share.h). The module is
 * pure.
 */
#ifndef HARBINGER_DAEMON_BACKEND_EMBEDDED_PREFETCH_H
#define HARBINGER_DAEMON_BACKEND_EMBEDDED_PREFETCH_H

#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

struct prefetch_sizing {
    uint64_t slots;  /* jobs at workers, plus jobs that workers would take now */
    uint32_t window; /* the largest allowed limit */
    uint32_t limit;  /* the current limit; 0 while the intake sleeps */
    /* A job that may be finished awaits redelivery, so the intake must not sleep. */
    bool awaiting;
    mono_t worked_at; /* the last time that there were slots, or 0; keep it between calls */

    uint32_t per_worker;
    mono_t idle_after; /* 0 means that the limit is always the whole window */
};

/* Returns the new limit. It rises at once, but falls only when half of it would be enough, so that
 * it does not change with every pull. It becomes 0 when there have been no slots for idle_after. */
uint32_t prefetch_sizing_limit(struct prefetch_sizing *s, mono_t now);

/* Returns the limit for times when a backlog is not safe here: only the jobs that workers can start
 * at once. Without slots the limit stays at 1 for idle_after, because a worker may be between two
 * jobs. */
uint32_t prefetch_sizing_lean_limit(struct prefetch_sizing *s, mono_t now);

#endif
