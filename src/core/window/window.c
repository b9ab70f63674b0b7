/*
 * The window goes through three phases, because its two measurements exclude each other. A job gives a baseline only
 * if it has not waited, which needs a window of at most `slots`. But further handlers show only if jobs are
 * delivered beyond `slots`.
 *
 * So WINDOW_BASELINE keeps the window at the belief for a few jobs, and WINDOW_PROBING then widens it and compares.
 * A success multiplies the probe, so a pool of n handlers takes about log(n) verdicts. Failures shrink it until it
 * is no wider than needed, and WINDOW_STEADY rests there until the next baseline is due. The rests grow while
 * nothing changes, so a stable worker spends little time in the first two phases, where it either idles for a round
 * trip or has jobs that can no longer be overtaken.
 */
#include "core/window/window.h"

#include "base/num.h"
#include "core/window/sizes.h"

/* A job counts as short if waiting for the network after it would cost more than about 2 % of its time. */
#define SHORT_JOB (25 * MONO_MS)
enum { SHORT_ROUND_TRIPS = 40, AHEAD_ROUND_TRIPS = 8 };
#define LEAST_AHEAD (2 * MONO_MS) /* a process can be off the processor for this long */

/* The least first probe, and the factors by which a success widens a probe, before and after the first failure. */
enum { FIRST_PROBE = 3, SLOW_START_GROWTH = 4, PROBE_GROWTH = 2 };
/* The least number of extra jobs in a probe, and the probe itself, for workers whose acks come in clumps. */
enum { CLUMP_PROBE_EXTRA = 3, HIDDEN_PROBE = 16 };

/* A worker that has never been full may have this many handlers, however few it has shown. */
enum { UNSEEN_HANDLERS = 16 };

/* The longest pause between probes is the time of PAUSE_JOBS jobs, within these limits. */
#define PAUSE_AT_LEAST (500 * MONO_MS)
#define PAUSE_AT_MOST  (60 * MONO_S)
enum { PAUSE_JOBS = 16, CLUMP_PAUSE_FACTOR = 8, PAUSE_ROUND_TRIPS = 200 };

/* The jobs of a baseline: of a consumer's first one, and of later ones for small and for larger pools. */
enum { FIRST_BASELINE = 2, SMALL_BASELINE = 4, LARGE_BASELINE = 8 };

/* The distance between retests, in rounds of the slots. It grows while retests change nothing. */
enum { FIRST_RETEST = 4, RETEST_GROWTH = 4, LAST_RETEST = 64 };
enum { HIDDEN_ROUND = 4 }; /* a round of a worker that holds its acks back, in windows */
enum { HIDDEN_RETEST_SILENCES = 6 };
enum { RETEST_SHARE = 50 }; /* the pauses for retests take one part in this many of the time */

/* A routine retest may idle handlers for this long. It needs the time of about RETEST_JOBS jobs. */
#define ROUTINE_RETEST (2 * MONO_S)
enum { RETEST_JOBS = 4 };

enum { WIDE_SAMPLES = 3 };    /* a baseline needs these while the window is kept wide */
enum { BATCH_MEMORY = 1024 }; /* an ack for several jobs counts for this many such batches */

/* Celery can reorder the early acks of jobs that start together, but only by a moment. */
#define OVERTAKEN_LONG (20 * MONO_MS)
enum { LATE_OVERTAKES = 2, LATE_SIGNS = 3 };

void window_init(struct window *w, uint32_t start, mono_t round_trip)
{
    *w = (struct window){.phase = start > 1 ? WINDOW_PROBING : WINDOW_BASELINE,
                         .baseline_left = FIRST_BASELINE,
                         .probe = maximum(start, FIRST_PROBE),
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

/* A wide probe must not take more of a backlog than other consumers get, or they would run out of jobs first. It may still double
 * the belief, so that a large pool beside small ones is found. */
static uint32_t probe_size(const struct window *w, struct window_bounds bounds)
{
    uint32_t size = maximum(w->probe, w->worker.slots + 1);
    return bounds.equal_share > 0
               ? minimum(size, maximum(bounds.equal_share, times(w->worker.slots + 1, 2)))
               : size;
}

static uint32_t inferred_size(const struct window *w, struct window_bounds bounds)
{
    switch (w->phase) {
    case WINDOW_BASELINE: return w->worker.slots;
    case WINDOW_PROBING:
        if (w->probe_held_until == 0)
            return probe_size(w, bounds);
        break;
    case WINDOW_STEADY: break;
    }
    return steady_size(w);
}

static uint32_t least_size(const struct window *w, struct window_bounds bounds)
{
    uint32_t least = maximum(bounds.least, stall_floor(&w->stall));
    if (w->worker.n_settled < w->batches_until ||
        (concurrency_is_hidden(&w->worker) && !w->retesting))
        return maximum(least, bounds.prefetch > 0 ? bounds.prefetch
                                                  : maximum(WINDOW_WIDE, times(w->batch, 2)));
    return least;
}

uint32_t window_size(const struct window *w, struct window_bounds bounds)
{
    uint32_t size =
        maximum(maximum(inferred_size(w, bounds), w->stall.size), least_size(w, bounds));
    return bounds.prefetch > 0 && bounds.prefetch < size ? bounds.prefetch : size;
}

/* A window that must stay wider than the slots cannot pause for fresh baselines. */
static bool is_kept_wide(const struct window *w, struct window_bounds bounds)
{
    return least_size(w, bounds) > w->worker.slots;
}

static bool is_short(const struct window *w, const struct flight *job)
{
    /* A worker whose acks come in clumps would hold this job's ack until the next job is done. */
    if (concurrency_clumps(&w->worker))
        return job->cost >= 0 && job->cost < LEAST_AHEAD;
    return job->cost >= 0 &&
           job->cost < mono_max(SHORT_JOB, SHORT_ROUND_TRIPS * w->worker.round_trip);
}

/* Each short job lets one more job follow it. That job may be a long one, which is then committed too early by
 * no more than the short job's time. A worker that pauses without jobs gets its lead behind any job. */
static bool may_send_ahead(const struct window *w)
{
    const struct concurrency *c = &w->worker;
    mono_t budget = mono_max(LEAST_AHEAD, AHEAD_ROUND_TRIPS * c->round_trip);
    if (c->queued_cost / c->slots < stall_lead(&w->stall) && c->n_unacked < WINDOW_WIDE)
        return true;
    return w->phase != WINDOW_BASELINE && c->n_unacked - c->n_running < w->n_short &&
           c->queued_cost / c->slots < budget;
}

bool window_has_room(const struct window *w, struct window_bounds bounds)
{
    uint32_t n = w->worker.n_unacked;
    if (bounds.prefetch > 0 && n >= bounds.prefetch)
        return false;
    return n < (uint64_t)window_size(w, bounds) + w->skip_lead || may_send_ahead(w);
}

/* ---- probes ---- */

static void start_probing(struct window *w, uint32_t size)
{
    w->probe = w->phase == WINDOW_STEADY ? size : maximum(w->probe, size);
    w->phase = WINDOW_PROBING;
}

/* A retest of a worker that holds its acks back idles it for a few of its longest silences. That cost is known
 * beforehand, so even the first such retest waits until it is a small share of the time. */
static void probe_succeeded(struct window *w, mono_t now)
{
    if (concurrency_is_hidden(&w->worker)) {
        mono_t cost =
            mono_min(HIDDEN_RETEST_SILENCES * w->worker.longest, PAUSE_AT_MOST / RETEST_SHARE);
        w->retest_at = mono_max(w->retest_at, now + RETEST_SHARE * cost);
    }
    start_probing(w, times(w->worker.slots, w->slow_start ? SLOW_START_GROWTH : PROBE_GROWTH));
    w->probe_pause = 0;
    w->retesting = false;
    w->retest_acks = w->worker.n_settled;
}

/* The pause starts at a quarter of its limit and doubles, so a pool that grows is noticed within PAUSE_JOBS jobs' time,
 * or within a minute. A worker whose acks come in clumps needs larger probes, and an event loop does not grow, so its
 * limit is longer. A baseline idles a slot for a few round trips, so a distant worker is probed less often too. */
static void pause_probes(struct window *w, mono_t now)
{
    const struct concurrency *c = &w->worker;
    mono_t most = mono_min(mono_max(PAUSE_JOBS * c->mean_cost, PAUSE_AT_LEAST), PAUSE_AT_MOST);
    if (concurrency_clumps(c))
        most *= CLUMP_PAUSE_FACTOR;
    w->probe_pause = mono_min(mono_max(2 * w->probe_pause, most / 4), most);
    w->probe_at = now + mono_max(w->probe_pause, PAUSE_ROUND_TRIPS * c->round_trip);
    w->phase = WINDOW_STEADY;
}

/* A verdict can be wrong, so a wide probe shrinks by a quarter at a time. A verdict on clumps rests on four times
 * as many jobs, and halves it. Probing pauses once the probe is at most one job above the steady window. */
static void probe_failed(struct window *w, mono_t now)
{
    w->slow_start = false;
    if (w->worker.slots < w->retest_slots)
        w->retest_after = FIRST_RETEST;
    else if (w->retest_slots > 0)
        concurrency_accept_times(&w->worker);
    /* A retest that has at least halved the belief has idled no handler, and the next one may lower it further. */
    if (w->worker.slots <= w->retest_slots / 2 && concurrency_positions_suffice(&w->worker))
        w->retest_at = now;
    w->retest_slots = 0;
    uint32_t size = minimum(w->probe, w->worker.n_unacked);
    w->probe = concurrency_clumps(&w->worker) ? size / 2 : size * 3 / 4;
    if (w->phase == WINDOW_PROBING && w->probe <= steady_size(w) + 1)
        pause_probes(w, now);
}

/* After an idle time, the extra room of a probe would go to the first jobs of a burst, before the scheduler has a
 * choice. So a probe that follows a failed one waits for half of the first job's time, or for an ack. Its jobs still
 * overlap that job. */
static void hold_probe(struct window *w, const struct flight *first, mono_t now)
{
    bool follows_failure = w->probe_pause > 0 || w->worker.confirmed;
    if (w->phase == WINDOW_PROBING && follows_failure && first->cost > 0)
        w->probe_held_until = now + first->cost / 2;
}

static void start_baseline(struct window *w, uint32_t probe, mono_t now)
{
    w->phase = WINDOW_BASELINE;
    w->probe = probe;
    w->baseline_left = w->worker.slots < SMALL_BASELINE ? SMALL_BASELINE : LARGE_BASELINE;
    w->baseline_since = now;
}

static void end_baseline(struct window *w, mono_t now)
{
    if (w->retesting)
        w->retest_at = now + RETEST_SHARE * (now - w->baseline_since);
    w->retesting = false;
    w->phase = WINDOW_PROBING;
    w->worker.evidence = (struct concurrency_evidence){0};
}

static void give_up_baseline(struct window *w, mono_t now)
{
    if (w->retesting)
        concurrency_set_slots(&w->worker, maximum(w->worker.slots, w->retest_slots));
    end_baseline(w, now);
}

/* If the belief is right, a retest idles handlers for the time of several jobs. With long jobs, it therefore needs a reason. */
static bool retest_is_due(const struct window *w, mono_t now)
{
    const struct concurrency *c = &w->worker;
    uint32_t round =
        concurrency_is_hidden(c) ? HIDDEN_ROUND * maximum(c->n_unacked, HIDDEN_PROBE) : c->slots;
    return (c->slots > concurrency_proved(c) || concurrency_is_hidden(c)) && now >= w->retest_at &&
           w->worker.n_settled - w->retest_acks >= (uint64_t)w->retest_after * round &&
           (c->mean_cost < ROUTINE_RETEST / RETEST_JOBS || concurrency_seems_too_high(c));
}

static void start_retest(struct window *w, mono_t now)
{
    uint32_t slots = w->worker.slots,
             size = concurrency_is_hidden(&w->worker)
                        ? HIDDEN_PROBE
                        : maximum(inferred_size(w, (struct window_bounds){0}), slots + slots / 2);
    w->retesting = true;
    w->retest_is_routine = !concurrency_seems_too_high(&w->worker);
    w->retest_slots = slots;
    w->retest_acks = w->worker.n_settled;
    w->retest_after = minimum(RETEST_GROWTH * (uint64_t)w->retest_after, LAST_RETEST);
    concurrency_start_over(
        &w->worker, w->worker.overtakes ? maximum(concurrency_proved(&w->worker), slots / 2) : 1);
    start_baseline(w, size, now);
}

void window_start_over(struct window *w, uint32_t slots, mono_t now)
{
    w->slow_start = true;
    w->retesting = false;
    w->retest_slots = 0;
    w->retest_acks = w->worker.n_settled;
    w->probe_pause = w->probe_held_until = 0;
    concurrency_start_over(&w->worker, slots);
    start_baseline(w, maximum(times(slots, PROBE_GROWTH), FIRST_PROBE), now);
}

static void advance(struct window *w, struct window_bounds bounds, mono_t now)
{
    const struct concurrency *c = &w->worker;
    if (w->phase == WINDOW_BASELINE) {
        if (is_kept_wide(w, bounds))
            end_baseline(w, now);
        else if (w->retesting && w->retest_is_routine && c->n_unacked >= c->slots &&
                 now - w->baseline_since > ROUTINE_RETEST)
            give_up_baseline(w, now);
    } else if (w->stall.size == 0 && retest_is_due(w, now) &&
               (c->n_unacked == 0 ||
                (bounds.least <= maximum(c->slots / 2, 1) && stall_floor(&w->stall) == 0))) {
        start_retest(w, now);
    } else if (w->phase == WINDOW_STEADY && now >= w->probe_at) {
        start_baseline(
            w, c->slots + maximum(c->slots / 2, concurrency_clumps(c) ? CLUMP_PROBE_EXTRA : 1),
            now);
    }
}

/* ---- events ---- */

/* The most handlers that a silent worker is given jobs for. This bounds the jobs that are committed to it in vain. Celery derives
 * its prefetch from the largest size of its pool, so that prefetch is only a few rounds of jobs. */
static uint32_t most_handlers(const struct window *w, struct window_bounds bounds)
{
    uint32_t share = bounds.share > 0 ? bounds.share : MOST_WINDOW;
    if (w->worker.n_settled == 0)
        return share;
    if (w->stall.full_at > 0)
        return w->retesting ? 0 : w->stall.full_at;
    bool is_celery = w->acks_early || w->n_late_signs > 0;
    uint32_t guess = maximum(times(w->worker.slots, SLOW_START_GROWTH), UNSEEN_HANDLERS);
    return minimum(share, is_celery ? maximum(guess, bounds.prefetch) : guess);
}

void window_tick(struct window *w, struct window_bounds bounds, mono_t now)
{
    if (now >= w->probe_held_until)
        w->probe_held_until = 0;
    advance(w, bounds, now);
    uint32_t most = most_handlers(w, bounds);
    if (window_has_room(w, bounds) || !stall_is_due(&w->stall, &w->worker, most, now))
        return;
    /* The probe that follows a baseline may be enough to end the silence. It still counts as a stall, or a worker
     * that needs a batch would wait again at every baseline. */
    if (w->phase == WINDOW_BASELINE)
        give_up_baseline(w, now);
    stall_widen(&w->stall, &w->worker, most, now);
}

/* The window that has ended a stall stays as a probe, until verdicts narrow it. */
static void note_progress(struct window *w, mono_t now)
{
    w->probe_held_until = 0;
    uint32_t size = stall_end(&w->stall, &w->worker, now);
    if (size > 0)
        start_probing(w, size);
}

void window_delivered(struct window *w, struct flight *job, mono_t now)
{
    bool was_idle = w->worker.n_unacked == 0 && now - w->stall.progress_at > w->worker.round_trip;
    if (w->worker.n_unacked == 0) {
        /* An idle time is no cost of the baseline. */
        w->baseline_since += now - mono_max(w->stall.progress_at, w->baseline_since);
        w->stall.progress_at = now;
    }
    concurrency_delivered(&w->worker, job, w->acks_early, now);
    job->is_short = is_short(w, job);
    w->n_short += job->is_short;
    w->skip_lead = skips_lead(&w->skips, &w->worker, now);
    if (w->phase == WINDOW_BASELINE && w->worker.slots > 1 && --w->baseline_left == 0)
        end_baseline(w, now);
    if (was_idle)
        hold_probe(w, job, now);
}

mono_t window_removed(struct window *w, struct flight *job, mono_t now)
{
    mono_t ran = w->acks_early ? DURATION_UNKNOWN : concurrency_duration(&w->worker, job, now);
    note_progress(w, now);
    w->n_short -= job->is_short;
    concurrency_removed(&w->worker, job, now);
    /* With one slot, the probe waits until the last job of the baseline has run alone. */
    if (w->phase == WINDOW_BASELINE && w->worker.slots == 1 && job->ahead == 0 &&
        --w->baseline_left == 0)
        end_baseline(w, now);
    return ran;
}

/* A worker that acks each job when it starts it acks in the order of delivery. So a job that others have overtaken
 * for a while shows that the worker acks after the work. It takes LATE_SIGNS such jobs to change the assumption. */
static void detect_late_acks(struct window *w, const struct flight *job, mono_t now)
{
    struct flight *oldest = LIST_ENTRY(w->worker.jobs.next, struct flight, link);
    if (job != oldest && oldest->n_overtaken++ == 0)
        oldest->overtaken_at = now;
    if (job->n_overtaken >= LATE_OVERTAKES && now - job->overtaken_at >= OVERTAKEN_LONG)
        w->acks_early = ++w->n_late_signs < LATE_SIGNS;
}

/* A wide window gets fresh baselines only by chance, so it does not trust a single sample. */
static uint32_t samples_needed(const struct window *w, struct window_bounds bounds)
{
    return is_kept_wide(w, bounds) ? WIDE_SAMPLES : w->phase == WINDOW_PROBING;
}

static void remove_skipped(struct window *w, struct flight *job, mono_t now)
{
    (void)window_removed(w, job, now);
    /* The jobs just before this one may have been skipped too. */
    w->worker.evidence = (struct concurrency_evidence){0};
    uint32_t slots = skips_take_back(&w->skips);
    if (slots == 0)
        return;
    concurrency_take_back(&w->worker, slots);
    start_baseline(w, slots + maximum(slots / 2, 1), now);
}

mono_t window_acked(struct window *w, struct flight *job, struct window_bounds bounds, mono_t now)
{
    enum skip skip = w->acks_early ? SKIP_NONE : skips_acked(&w->skips, &w->worker, job, now);
    if (skip != SKIP_NONE) {
        remove_skipped(w, job, now);
        return skip == SKIP_INSTANT ? now - job->sent_at : DURATION_UNKNOWN;
    }
    uint32_t slots = w->worker.slots;
    bool was_full = w->worker.n_unacked != bounds.prefetch && !window_has_room(w, bounds);
    struct stall_ack ack = {.job = job, .is_early = w->acks_early, .was_full = was_full};
    bool has_paused = stall_acked(&w->stall, &w->worker, ack, now) && job->ahead == 0;
    note_progress(w, now);
    if (w->acks_early)
        detect_late_acks(w, job, now);
    switch (concurrency_acked(&w->worker, job, samples_needed(w, bounds), now)) {
    case VERDICT_MORE:
        skips_note_rise(&w->skips, slots, now);
        probe_succeeded(w, now);
        break;
    case VERDICT_CONFIRMED: probe_failed(w, now); break;
    case VERDICT_NO_BASELINE:
        if (w->phase == WINDOW_PROBING)
            start_baseline(w, minimum(w->probe, w->worker.n_unacked), now);
        break;
    case VERDICT_NONE: break;
    }
    mono_t ran = window_removed(w, job, now);
    /* The time of this job includes a pause, and so may the baselines. */
    if (has_paused)
        concurrency_start_over(&w->worker, w->worker.slots);
    advance(w, bounds, now);
    return has_paused ? DURATION_UNKNOWN : ran;
}

bool window_hides_durations(const struct window *w)
{
    return w->worker.n_settled < w->batches_until || concurrency_is_hidden(&w->worker);
}

void window_acked_batch(struct window *w, uint32_t n)
{
    w->batch = w->worker.n_settled < w->batches_until ? maximum(w->batch, n) : n;
    w->batches_until = w->worker.n_settled + BATCH_MEMORY * (uint64_t)n;
}
