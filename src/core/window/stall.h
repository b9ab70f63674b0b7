/*
 * Finds out whether a consumer's window costs throughput, and widens it if so. The module is pure and allocates nothing.
 *
 * A worker whose window is full must not take longer for an ack than its jobs explain. If it does, it may be waiting
 * for more jobs: it gathers a batch, sleeps because it has found its buffer empty, or keeps jobs back for a rate limit.
 * The remedy is the same for all of them.
 *
 *   Stall.  While the worker is silent, the window grows with the clock until the next ack.
 *   Floor.  If a late ack is unlikely to be chance, twice the window becomes the floor, on probation. If the floor
 *           helps, it stays for 100 times the time that was lost. Trying the narrow window again thus costs about 1 % of
 *           the time. The next stall or floor begins at the old floor, because the worker's habits rarely change.
 *
 * Long jobs explain a long silence, but the worker may have idle handlers all the same, or add some for the jobs that it
 * receives. So a stall also begins after half a second, unless the worker has as many jobs as it may have handlers, or a
 * job is overdue inside it. If the extra jobs only wait, they show where the worker is full, and the mistake is not repeated.
 */
#ifndef HARBINGER_CORE_WINDOW_STALL_H
#define HARBINGER_CORE_WINDOW_STALL_H

#include "core/window/concurrency.h"

/* All zero is the initial state. */
struct stall {
    mono_t progress_at;   /* the latest ack, or the first delivery after an idle time */
    mono_t widen_at;      /* the window does not grow before this */
    mono_t patient_until; /* its jobs explain the silence until then; 0 until that is needed */
    uint32_t size;        /* the window during a stall; else 0 */
    uint32_t began_with;  /* the unacked jobs at the start of that stall */
    uint32_t full_at;     /* the slots when a job last had to wait long for one; 0 if none has */

    mono_t last_silence; /* before the latest ack */
    mono_t own_delay;    /* the most that an ack has been late although its job was already there */
    mono_t busy_until;   /* jobs that were acked at their start may run until then */
    uint32_t n_late;     /* the late acks in a row, while the window was full */
    uint32_t n_failed;   /* the floors in a row that such a run has set in vain */

    uint32_t enough; /* the fewest jobs with which the worker has been on time; 0 if unknown */
    uint32_t peak;   /* the most unacked jobs since `peak_since` */
    mono_t peak_since;

    uint32_t floor; /* it is remembered after its end, unless it has failed its probation */
    bool has_floor; /* it applies */
    mono_t floor_until;
    mono_t silence;           /* the longest one that was blamed on the window */
    mono_t lost;              /* the sum of such silences, until the floor has helped */
    uint32_t position_needed; /* only an ack at it shows that the floor helps; 0 for any */
};

/* Whether the worker has been silent for longer than its jobs explain. Ask only while the window is full. With fewer
 * than `most_handlers` jobs, it may have idle handlers. Its jobs then explain half a second at most, and nothing before its
 * first ack. */
bool stall_is_due(struct stall *s, const struct concurrency *c, uint32_t most_handlers, mono_t now);
/* Begins a stall, or takes its next step. */
void stall_widen(struct stall *s, const struct concurrency *c, uint32_t most_handlers, mono_t now);

struct stall_ack {
    const struct flight *job;
    bool is_early; /* the worker is only starting the job */
    bool was_full; /* the window, and not the prefetch, has kept more jobs from the worker */
};

/* The worker has acked a job by itself. Returns whether the ack is late because of the window. Call it before stall_end
 * and concurrency_acked. */
bool stall_acked(struct stall *s, const struct concurrency *c, struct stall_ack ack, mono_t now);
/* A job is about to be settled. If that ends a stall, it returns the number of unacked jobs, and otherwise 0. */
uint32_t stall_end(struct stall *s, const struct concurrency *c, mono_t now);

/* The floor that applies now, or 0. */
uint32_t stall_floor(const struct stall *s);
/* How much work should wait inside the worker, so that a delayed delivery does not make it pause. 0 without a floor. */
mono_t stall_lead(const struct stall *s);

#endif
