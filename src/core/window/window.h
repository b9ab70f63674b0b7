/*
 * Decides how many jobs one consumer gets. A job that waits inside a worker cannot be overtaken, so the window
 * should be no larger than what the worker can start. A window that is too small idles the worker, which is
 * worse, so every doubt widens it. The module is pure and allocates nothing.
 *
 * The window is the inferred concurrency (concurrency.h) plus a quarter from three slots on, and more in these cases:
 *
 *   Probe.        At first, and then now and again, the consumer gets more jobs, to see whether it starts
 *                 them. Each success widens the probe, so a large or growing pool is found in a few rounds.
 *   Stall.        While the window is full and no ack comes in the expected time, it grows with the clock
 *                 (stall.h). That serves large or autoscaled pools with long jobs, and workers that gather a batch.
 *   Floor.        A window at which the acks come late is not used again for some time (stall.h).
 *   Send-ahead.   Behind a short job the next one is delivered early, and very short jobs up to a few round
 *                 trips of work, so that the worker does not wait for the network.
 *   Skips.        A series of jobs that the worker acks without running them is sent ahead too (skips.h).
 *   Batch acks.   A consumer that acks several jobs at once, or holds acks back, gets its whole prefetch.
 *
 * A belief that positions do not support is tested again from time to time. The belief is lowered, and the window
 * narrows to it until a few jobs have given fresh baselines. A probe at least as wide as the old window follows, or a
 * small one if the worker holds its acks back. These pauses take about 2 % of the time at most. If the belief was right, they idle
 * handlers. So unless jobs seem to wait inside the worker, only short jobs are used for this, and for two seconds at most.
 *
 * The concurrency is inferred instead of configured, because a wrong fixed limit would idle workers unnoticed. A job counts as short
 * for send-ahead if it takes less than 25 ms. A stall begins after twice the expected time, and without a prefetch only
 * intake.worker_bytes limits it. A floor lasts for up to ten minutes. While the kinds do not differ in duration, consumers get their
 * whole prefetch, or 250 jobs if they have none.
 *
 * A new consumer's first window is limited by what other consumers of its queue have shown, or a worker that starts with a long job
 * would collect the backlog. Other queues do not count, because different workers often share a user, client and prefetch.
 *
 * The inference has limits. harbingerd(8) names the workers that it never recognises reliably. Besides those:
 *
 *   - While a worker that gathers batches, acks in order or sleeps is being recognised, it can lose about ten seconds of work, or a
 *     few batches or pauses. Of 400 simulated workers with random mixes of these habits, at most 8 fall below 0.95 of their
 *     throughput (tests/unit/core/test_window.c).
 *   - A queue's first sequential worker gets its whole prefetch once if its first job takes longer than half a second.
 *   - Acks cannot show in time whether long jobs run or wait. So if a worker's first backlog has only long jobs, it gets up to 16 of
 *     them, or four rounds, and later jobs cannot overtake those. A pool of more than 16 that is not Celery needs a second round to
 *     reach its size.
 *   - If all jobs are long and about equal, a pool's size can be misjudged. Some handlers then idle for a few jobs' time while it is
 *     measured again.
 *   - If a worker acks before the work, a job's time may be attributed to the next job.
 *
 * proxy.max_window replaces the inference, and the worker's acks then show as `unknown`. A worker that waits for a batch of more
 * jobs than that, or of more than 250 without a prefetch, stalls.
 */
#ifndef HARBINGER_CORE_WINDOW_WINDOW_H
#define HARBINGER_CORE_WINDOW_WINDOW_H

#include "core/window/concurrency.h"
#include "core/window/skips.h"
#include "core/window/stall.h"

/* The wide window of a consumer without a prefetch. Probes and stalls can go beyond it. */
enum { WINDOW_WIDE = 250 };

/* What the consumer and its circumstances allow now. */
struct window_bounds {
    uint32_t prefetch; /* 0 for no limit */
    uint32_t least;    /* the window is not narrower than this, unless the prefetch is */
    /* The most that it gets while estimates explain its silence, until it has been seen full; 0 for no limit. */
    uint32_t share;
    uint32_t
        equal_share; /* the queue's unfinished jobs for each of its consumers; 0 if it has only this one */
};

enum window_phase {
    WINDOW_STEADY,
    WINDOW_BASELINE, /* a few jobs go only to free slots, to give fresh baselines */
    WINDOW_PROBING,
};

struct window {
    struct concurrency worker;
    uint32_t n_short; /* unacked jobs that are short enough for send-ahead */

    enum window_phase phase;
    uint32_t probe;  /* the window while probing */
    bool slow_start; /* no probe has failed yet */
    mono_t probe_at, probe_pause;
    mono_t probe_held_until; /* the probe does not widen the window before this; 0 if it does */

    uint32_t baseline_left; /* deliveries until the probe begins */
    bool retesting;         /* the baseline is for a lower belief */
    bool retest_is_routine; /* nothing suggests that the old belief was wrong */
    uint32_t retest_slots;  /* the belief before the latest retest */
    uint32_t retest_after; /* the next retest is due this many rounds after the ack `retest_acks` */
    uint64_t retest_acks;
    mono_t baseline_since, retest_at;

    struct skips skips;
    uint32_t skip_lead; /* skips_lead at the latest delivery */

    struct stall stall;
    uint32_t batch;         /* the most jobs that one of its recent acks has covered */
    uint64_t batches_until; /* the consumer counts as acking in batches until this ack */

    bool acks_early;       /* it acks a job when it starts it */
    unsigned n_late_signs; /* of acks that follow the work after all */
};

/* `start` is the concurrency that similar consumers have shown, or 1. With 1, the first window is one job. Otherwise
 * the consumer begins with a probe of `start` jobs, but at least three. */
void window_init(struct window *w, uint32_t start, mono_t round_trip);

/* Tells that the consumer probably acks jobs when it starts them, as Celery does by default. Its acks then give
 * no durations. The window drops this assumption when acks overtake a job for long. */
void window_assume_early_acks(struct window *w);

/* Replaces the belief with `slots`. A baseline follows, and then probes that grow as those of a new consumer do. */
void window_start_over(struct window *w, uint32_t slots, mono_t now);

/* The window without send-ahead. */
uint32_t window_size(const struct window *w, struct window_bounds bounds);
bool window_has_room(const struct window *w, struct window_bounds bounds);

void window_delivered(struct window *w, struct flight *job, mono_t now);

/* The worker has acked the job by itself. Returns its duration, or DURATION_UNKNOWN. */
mono_t window_acked(struct window *w, struct flight *job, struct window_bounds bounds, mono_t now);
/* The job is settled otherwise. Returns how long it has run, or DURATION_UNKNOWN. */
mono_t window_removed(struct window *w, struct flight *job, mono_t now);
/* One ack has covered `n` jobs, and window_removed was called for each. */
void window_acked_batch(struct window *w, uint32_t n);

/* Whether the consumer acks in batches or holds its acks back. */
bool window_hides_durations(const struct window *w);

/* Call it about every WINDOW_TICK while the window has no room. */
#define WINDOW_TICK (20 * MONO_MS)
void window_tick(struct window *w, struct window_bounds bounds, mono_t now);

#endif
