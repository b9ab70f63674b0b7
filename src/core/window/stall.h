/*
 * Widens a consumer's window while it is full and no ack comes in the expected time. The module is pure and
 * allocates nothing.
 *
 * A silent worker may have idle handlers beside long jobs, or it may wait for a batch. Both need more jobs, so the
 * window grows with the clock until the next ack. A worker that needs a batch stalls again as soon as its window
 * is narrow. If stalls repeat like that, twice the window that ended them becomes a floor. The floor expires, because
 * the worker may have changed, and it lasts longer each time that it is needed again.
 *
 * Lifetimes are counted in the consumer's acks, so that an idle time does not use them up. A floor also lasts
 * for a multiple of the silence that set it, so that a worker with very short jobs loses little time to stalls.
 */
#ifndef HARBINGER_CORE_WINDOW_STALL_H
#define HARBINGER_CORE_WINDOW_STALL_H

#include "core/window/concurrency.h"

/* All zero is the initial state. */
struct stall {
    mono_t progress_at; /* the latest ack, or the first delivery after an idle time */
    mono_t widen_at;    /* the window does not grow before this */

    uint32_t size;    /* the window during a stall; else 0 */
    uint32_t n_steps; /* how often this stall has widened the window */
    bool repeats;     /* this stall looks like the previous one */

    uint32_t narrow;    /* the least window at which this stall and those that it repeats began */
    mono_t wide_at;     /* the latest time at which more jobs than that were unacked */
    uint32_t last_size; /* the unacked jobs at the end of the previous stall */
    uint64_t repeats_until; /* a stall that begins before this ack can repeat the previous one */

    uint32_t floor; /* applies until the ack `floor_until` */
    uint64_t floor_until;
    mono_t floor_held_until; /* `floor_until` moves along with the acks until this time */
    uint32_t floor_rounds;   /* its lifetime, in multiples of its size */
};

/* Whether the worker has been silent for longer than its jobs explain. Ask only while the window is full. */
bool stall_is_due(struct stall *s, const struct concurrency *c, mono_t now);
/* Begins a stall, or takes its next step. */
void stall_widen(struct stall *s, const struct concurrency *c, mono_t now);

/* A job is about to be settled. If that ends a stall, it returns the number of unacked jobs, and otherwise 0. */
uint32_t stall_end(struct stall *s, const struct concurrency *c, mono_t now);
/* The worker has acked this job by itself. Call it after stall_end. */
void stall_acked(struct stall *s, const struct concurrency *c, const struct flight *job);

/* The floor that applies now, or 0. */
uint32_t stall_floor(const struct stall *s, const struct concurrency *c);
/* Makes the floor at least `size`, until the ack `until`. */
void stall_raise_floor(struct stall *s, const struct concurrency *c, uint32_t size, uint64_t until);

#endif
