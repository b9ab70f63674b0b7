#include "core/window/window.h"

/* A job counts as short if waiting for the network after it would cost more than about 2 % of its time. */
#define SHORT_JOB (25 * MONO_MS)
enum { SHORT_ROUND_TRIPS = 40, AHEAD_ROUND_TRIPS = 8 };
#define LEAST_AHEAD (2 * MONO_MS) /* a process can be off the processor for this long */

#define STALL_STEP (80 * MONO_MS)

#define LEAST_PAUSE (125 * MONO_MS)
#define MOST_PAUSE  (60 * MONO_S)

/* Celery can reorder the early acks of jobs that start together, but only by a moment. */
#define OVERTAKEN_LONG (20 * MONO_MS)
enum { LATE_SIGNS = 3 };

enum { HIDDEN_PROBE = 16 };
enum { FIRST_RETEST = 4 }; /* rounds of the slots */

enum { MOST_WINDOW = 1 << 20 };

static uint32_t larger(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

static uint32_t times(uint32_t n, uint32_t factor)
{
    return n < MOST_WINDOW / factor ? n * factor : MOST_WINDOW;
}

void window_init(struct window *w, uint32_t start, mono_t round_trip)
{
    *w = (struct window){.phase = start > 1 ? WINDOW_PROBING : WINDOW_BASELINE,
                         .baseline_left = 2,
                         .probe = larger(start, 3),
                         .slow_start = true,
                         .retest_after = FIRST_RETEST};
    concurrency_init(&w->worker, 1, round_trip);
}

void window_assume_early_acks(struct window *w)
{
    w->acks_early = w->n_late_signs < LATE_SIGNS;
}

/* ---- the size ---- */

static uint32_t steady_size(const struct window *w)
{
    return w->worker.slots + (w->worker.slots + 1) / 4;
}

static uint32_t inferred_size(const struct window *w)
{
    switch (w->phase) {
    case WINDOW_BASELINE: return w->worker.slots;
    case WINDOW_PROBING: return larger(w->probe, w->worker.slots + 1);
    case WINDOW_STEADY: break;
    }
    return steady_size(w);
}

static uint32_t least_size(const struct window *w, struct window_bounds bounds)
{
    uint32_t least = larger(bounds.least, w->n_acks < w->floor_until ? w->floor : 0);
    if (w->n_acks < w->batches_until || (concurrency_is_hidden(&w->worker) && !w->retesting))
        return larger(least,
                      bounds.prefetch > 0 ? bounds.prefetch : larger(WINDOW_WIDE, w->last_stall));
    return least;
}

uint32_t window_size(const struct window *w, struct window_bounds bounds)
{
    uint32_t size = larger(larger(inferred_size(w), w->stall), least_size(w, bounds));
    return bounds.prefetch > 0 && bounds.prefetch < size ? bounds.prefetch : size;
}

/* Such a window cannot pause for fresh baselines. */
static bool is_kept_wide(const struct window *w, struct window_bounds bounds)
{
    return least_size(w, bounds) > w->worker.slots;
}

static bool is_short(const struct window *w, const struct flight *job)
{
    if (concurrency_clumps(
            &w->worker)) /* it would hold this job's ack until the next job is done */
        return job->cost >= 0 && job->cost < LEAST_AHEAD;
    return job->cost >= 0 &&
           job->cost < mono_max(SHORT_JOB, SHORT_ROUND_TRIPS * w->worker.round_trip);
}

/* Each short job lets one more job follow it. That job may be a long one, which is then committed too early by
 * no more than the short job's time. */
static bool may_send_ahead(const struct window *w)
{
    const struct concurrency *c = &w->worker;
    mono_t budget = mono_max(LEAST_AHEAD, AHEAD_ROUND_TRIPS * c->round_trip);
    return w->phase != WINDOW_BASELINE && c->n_unacked - c->n_running < w->n_short &&
           c->queued_cost / c->slots < budget;
}

bool window_has_room(const struct window *w, struct window_bounds bounds)
{
    uint32_t n = w->worker.n_unacked;
    if (bounds.prefetch > 0 && n >= bounds.prefetch)
        return false;
    return n < window_size(w, bounds) || may_send_ahead(w);
}

/* ---- probes ---- */

static void start_probing(struct window *w, uint32_t size)
{
    w->probe = w->phase == WINDOW_STEADY ? size : larger(w->probe, size);
    w->phase = WINDOW_PROBING;
}

static void probe_succeeded(struct window *w)
{
    start_probing(w, times(w->worker.slots, w->slow_start ? 4 : 2));
    w->probe_pause = 0;
    w->retesting = false;
    w->retest_acks = w->n_acks;
}

/* A verdict can be wrong, so a wide probe shrinks by a quarter at a time. The pause after it doubles up to 16
 * jobs' time, so a pool that grows is noticed after that many rounds. */
static void probe_failed(struct window *w, mono_t now)
{
    w->slow_start = false;
    if (w->worker.slots < w->retest_slots)
        w->retest_after = FIRST_RETEST;
    w->retest_slots = 0;
    w->probe = (w->probe < w->worker.n_unacked ? w->probe : w->worker.n_unacked) * 3 / 4;
    if (w->phase != WINDOW_PROBING || w->probe > steady_size(w) + 1)
        return;
    mono_t most = mono_min(mono_max(16 * w->worker.mean_cost, 4 * LEAST_PAUSE), MOST_PAUSE);
    if (concurrency_clumps(&w->worker)) /* its probes are larger, and an event loop does not grow */
        most *= 8;
    w->probe_pause = mono_min(mono_max(2 * w->probe_pause, most / 4), most);
    w->probe_at = now + mono_max(w->probe_pause, 200 * w->worker.round_trip);
    w->phase = WINDOW_STEADY;
}

static void start_baseline(struct window *w, uint32_t probe, mono_t now)
{
    uint32_t slots = w->worker.slots;
    w->phase = WINDOW_BASELINE;
    w->probe = probe;
    w->baseline_left = slots < 4 ? 4 : 8;
    w->baseline_since = now;
}

static void end_baseline(struct window *w, mono_t now)
{
    if (w->retesting)
        w->retest_at = now + 50 * (now - w->baseline_since);
    w->retesting = false;
    w->phase = WINDOW_PROBING;
    w->worker.evidence = (struct evidence){0};
}

static bool retest_is_due(const struct window *w, mono_t now)
{
    const struct concurrency *c = &w->worker;
    uint32_t round = concurrency_is_hidden(c) ? 4 * larger(c->n_unacked, HIDDEN_PROBE) : c->slots;
    return (c->slots > concurrency_proved(c) || concurrency_is_hidden(c)) && now >= w->retest_at &&
           w->n_acks - w->retest_acks >= w->retest_after * round;
}

static void start_retest(struct window *w, mono_t now)
{
    uint32_t slots = w->worker.slots, size = concurrency_is_hidden(&w->worker)
                                                 ? HIDDEN_PROBE
                                                 : larger(inferred_size(w), slots + slots / 2);
    w->retesting = true;
    w->retest_slots = slots;
    w->retest_acks = w->n_acks;
    w->retest_after = w->retest_after < 64 ? 4 * w->retest_after : 64;
    concurrency_start_over(
        &w->worker, w->worker.overtakes ? larger(concurrency_proved(&w->worker), slots / 2) : 1);
    start_baseline(w, size, now);
}

static void advance(struct window *w, struct window_bounds bounds, mono_t now)
{
    const struct concurrency *c = &w->worker;
    if (w->phase == WINDOW_BASELINE) {
        if (is_kept_wide(w, bounds))
            end_baseline(w, now);
    } else if (w->stall == 0 && retest_is_due(w, now) &&
               (c->n_unacked == 0 ||
                (bounds.least <= larger(c->slots / 2, 1) && w->n_acks >= w->floor_until))) {
        start_retest(w, now);
    } else if (w->phase == WINDOW_STEADY && now >= w->probe_at) {
        start_baseline(w, c->slots + larger(c->slots / 2, concurrency_clumps(c) ? 3 : 1), now);
    }
}

/* ---- stalls ---- */

/* How long the worker may be silent. Before its first ack, it may have any number of idle handlers. */
static mono_t patience(const struct window *w)
{
    if (w->n_acks == 0)
        return STALL_STEP;
    /* A batch that waited through a lull looks like a very long job, so the wait has a limit. */
    return STALL_STEP + mono_min(2 * concurrency_longest_running(&w->worker), MOST_PAUSE);
}

static bool repeats_last_stall(const struct window *w)
{
    return w->n_acks < w->repeats_until;
}

void window_tick(struct window *w, struct window_bounds bounds, mono_t now)
{
    const struct concurrency *c = &w->worker;
    advance(w, bounds, now);
    if (now - w->progress_at < STALL_STEP || now < w->widen_at || window_has_room(w, bounds))
        return;
    mono_t wait = patience(w);
    if (w->stall == 0 && now - w->progress_at < wait) {
        w->widen_at = w->progress_at + wait;
        return;
    }
    if (w->phase == WINDOW_BASELINE) { /* the worker keeps jobs until it gets more */
        if (w->retesting)
            concurrency_set_slots(&w->worker, w->retest_slots);
        end_baseline(w, now);
        if (window_has_room(w, bounds))
            return;
    }
    if (w->stall == 0) {
        w->stall_repeats = repeats_last_stall(w) && c->n_unacked <= w->last_stall * 3 / 4;
        w->stall_steps = 0;
    }
    bool is_fast = w->n_acks == 0 || w->stall_repeats;
    w->stall = times(c->n_unacked, is_fast && w->stall_steps++ > 0 ? 4 : 2);
    if (w->stall_repeats)
        w->stall = larger(w->stall, w->floor);
    w->widen_at = now + (is_fast ? STALL_STEP : wait / 2);
}

/* A job that runs unusually long ends its stall at any window. A worker that needs a batch stalls again before it
 * has finished a job in a narrow window, and at about the same window. */
static void end_stall(struct window *w, mono_t now)
{
    uint32_t n = w->worker.n_unacked;
    bool repeated = w->stall_repeats && n >= w->last_stall / 2;
    if (repeated) {
        w->floor_lasts = w->floor == 0 ? 4 : w->floor_lasts < 4096 ? 8 * w->floor_lasts : 4096;
        w->floor_until = w->n_acks + w->floor_lasts * n;
    }
    w->floor = repeated ? n : 0;
    w->repeats_until = (repeated ? w->floor_until : w->n_acks) + 2 * (uint64_t)n + 8;
    w->last_stall = n;
    w->stall_ended_at = now;
    w->stall = 0;
    start_probing(w, n);
}

/* ---- events ---- */

void window_delivered(struct window *w, struct flight *job, mono_t now)
{
    if (w->worker.n_unacked == 0) {
        w->baseline_since += now - mono_max(w->progress_at, w->baseline_since); /* idling is free */
        w->progress_at = now;
    }
    concurrency_delivered(&w->worker, job, now);
    job->is_short = is_short(w, job);
    w->n_short += job->is_short;
    if (w->phase == WINDOW_BASELINE && w->worker.slots > 1 && --w->baseline_left == 0)
        end_baseline(w, now);
}

mono_t window_removed(struct window *w, struct flight *job, mono_t now)
{
    mono_t ran = w->acks_early ? DURATION_UNKNOWN : concurrency_duration(&w->worker, job, now);
    if (w->stall > 0)
        end_stall(w, now);
    w->progress_at = now;
    w->n_acks++;
    w->n_short -= job->is_short;
    w->widen_at = 0;
    concurrency_removed(&w->worker, job, now);
    /* With one slot, the probe waits until the last job of the baseline has run alone. */
    if (w->phase == WINDOW_BASELINE && w->worker.slots == 1 && job->ahead == 0 &&
        --w->baseline_left == 0)
        end_baseline(w, now);
    return ran;
}

static void look_for_late_acks(struct window *w, const struct flight *job, mono_t now)
{
    struct flight *oldest = LIST_ENTRY(w->worker.jobs.next, struct flight, link);
    if (job != oldest && oldest->n_overtaken++ == 0)
        oldest->overtaken_at = now;
    if (job->n_overtaken >= 2 && now - job->overtaken_at >= OVERTAKEN_LONG)
        w->acks_early = ++w->n_late_signs < LATE_SIGNS;
}

/* A wide window gets fresh baselines only by chance, so it does not trust a single sample. */
static uint32_t samples_needed(const struct window *w, struct window_bounds bounds)
{
    return is_kept_wide(w, bounds) ? 3 : w->phase == WINDOW_PROBING;
}

mono_t window_acked(struct window *w, struct flight *job, struct window_bounds bounds, mono_t now)
{
    if (w->stall > 0)
        end_stall(w, now);
    if (job->sent_at > w->stall_ended_at && job->ahead <= w->worker.slots &&
        w->n_acks >= w->floor_until && w->worker.n_unacked < w->last_stall / 2)
        w->repeats_until = 0;
    if (w->acks_early)
        look_for_late_acks(w, job, now);
    switch (concurrency_acked(&w->worker, job, samples_needed(w, bounds), now)) {
    case VERDICT_MORE: probe_succeeded(w); break;
    case VERDICT_CONFIRMED: probe_failed(w, now); break;
    case VERDICT_NONE: break;
    }
    mono_t ran = window_removed(w, job, now);
    advance(w, bounds, now);
    return ran;
}

bool window_hides_durations(const struct window *w)
{
    return w->n_acks < w->batches_until || concurrency_is_hidden(&w->worker);
}

void window_acked_batch(struct window *w, uint32_t n)
{
    w->floor = larger(w->n_acks < w->floor_until ? w->floor : 0, times(n, 2));
    w->floor_until = w->batches_until = w->n_acks + 1024 * (uint64_t)n;
}
