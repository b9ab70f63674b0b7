#include "core/window/stall.h"

#include "base/num.h"
#include "core/window/sizes.h"

#include <stdlib.h>

#define STEP          (80 * MONO_MS) /* the shortest silence that widens a window */
#define MOST_PATIENCE (60 * MONO_S)
#define OVERHEAD      (25 * MONO_MS) /* an ack may take this much longer than its job */

/* Only a wait of this length shows that a worker is full, because a pool needs a moment to add a handler. Jobs that take
 * longer than this cannot tell in time whether they run. */
#define LONG_WAIT (500 * MONO_MS)

/* A delivery can be delayed by this much beyond the round trip. */
#define LEAST_DELAY (5 * MONO_MS)

/* This many late acks in a row raise the floor, and one more after each time that this was in vain. Jobs that have all
 * become slower look the same until their estimate has caught up, so such a run doubles the window only up to a limit. */
enum { LATE_RUN = 2, MOST_FAILED = 6, MOST_BLAMED = 128 };

/* The silences of a timer differ by less than one part in TIMER_TOLERANCE. A pool acks more often than one handler, so
 * the margin over the fastest job shrinks with its size. */
enum { TIMER_TOLERANCE = 4, TIMER_MARGIN = 4 };

/* Factors of the window per step. It grows fast if the worker is new or may have idle handlers. */
enum { SLOW_GROWTH = 2, FAST_GROWTH = 4 };

/* A floor has PROBATION_SILENCES to prove useful, and then lasts for a multiple of the lost time, up to a limit. A pool
 * acks so often that a few of its silences are too short a probation. */
enum { PROBATION_SILENCES = 4, POOL_PROBATION_SILENCES = 64, FLOOR_LOSSES = 100, DOUBT = 8 };
#define MOST_FLOOR_TIME (600 * MONO_S)

/* The work that waits inside a worker with a floor: one part in this many of its pause, up to a limit. */
enum { LEAD_SHARE = 20 };
#define MOST_LEAD (50 * MONO_MS)

/* ---- stalls ---- */

/* Whether a job beyond the slots would have been acked by now if it had started at once. */
static bool has_overdue_job(const struct concurrency *c, mono_t now)
{
    for (struct list *node = c->first_queued; node != &c->jobs; node = node->next) {
        const struct flight *job = LIST_ENTRY(node, struct flight, link);
        mono_t fastest = concurrency_fastest(c, job);
        mono_t expected = fastest < MONO_NEVER ? fastest : job->estimate;
        if (expected >= 0 && now - job->sent_at > 2 * expected)
            return true;
    }
    return false;
}

/* A worker at long jobs is silent whether or not it could run more of them. A short job settles the question, because it is
 * either acked or overdue. Without one, the worker gets the benefit of the doubt. */
static bool may_have_idle_handlers(const struct stall *s, const struct concurrency *c,
                                   uint32_t most_handlers, mono_t now)
{
    return c->n_unacked < most_handlers &&
           (c->n_settled == 0 || (now - s->progress_at >= LONG_WAIT && !has_overdue_job(c, now)));
}

/* How long the worker's jobs let it be silent. */
static mono_t patience(const struct stall *s, const struct concurrency *c)
{
    mono_t explained = concurrency_longest_running(c);
    /* A worker that has the jobs that it needs may still be in a pause like its previous one. */
    if (c->n_unacked >= s->floor)
        explained = mono_max(explained, s->silence);
    /* A batch that waited through a lull looks like a very long job, so the wait has a limit. */
    mono_t most = MOST_PATIENCE;
    /* But a new worker's window grows so fast that it would get the whole backlog in the middle of a long first job. */
    if (c->n_settled == 0)
        most = mono_max(most, 2 * concurrency_longest_estimate(c));
    return STEP + mono_min(2 * explained, most);
}

bool stall_is_due(struct stall *s, const struct concurrency *c, uint32_t most_handlers, mono_t now)
{
    if (now - s->progress_at < STEP || now < s->widen_at)
        return false;
    if (may_have_idle_handlers(s, c, most_handlers, now))
        return true;
    if (now >= s->patient_until)
        s->patient_until = s->progress_at + patience(s, c);
    return now >= s->patient_until;
}

void stall_widen(struct stall *s, const struct concurrency *c, uint32_t most_handlers, mono_t now)
{
    bool may_idle = may_have_idle_handlers(s, c, most_handlers, now);
    bool is_fast = may_idle || c->n_settled == 0;
    if (s->size == 0)
        s->began_with = c->n_unacked;
    s->size = times(c->n_unacked, is_fast && s->size > 0 ? FAST_GROWTH : SLOW_GROWTH);
    s->size = maximum(s->size, s->floor);
    if (may_idle && concurrency_longest_running(c) > 0)
        s->size = minimum(s->size, most_handlers);
    s->widen_at = now + (is_fast ? STEP : patience(s, c) / 2);
}

/* ---- floors ---- */

/* A first floor may be chance, so it is shorter. From a stall it is shorter still, because one slow job looks just like a
 * wait for a batch. */
static void raise_floor(struct stall *s, const struct concurrency *c, uint32_t narrow, mono_t now)
{
    bool is_doubtful = s->size > 0 && narrow > s->began_with && s->position_needed == 0;
    mono_t silence = mono_min(now - s->progress_at, MOST_PATIENCE);
    mono_t lost = s->floor > 0 ? silence : silence / (is_doubtful ? DOUBT : 2);
    s->floor = maximum(s->floor, times(narrow, 2));
    s->silence = mono_max(s->silence, silence);
    s->lost = (s->has_floor ? s->lost : 0) + lost;
    mono_t probation = (c->overtakes ? POOL_PROBATION_SILENCES : PROBATION_SILENCES) * silence;
    s->floor_until = mono_max(s->floor_until, now + probation);
}

static void keep_floor(struct stall *s, mono_t now)
{
    s->floor_until = mono_min(s->floor_until + FLOOR_LOSSES * s->lost, now + MOST_FLOOR_TIME);
    s->lost = 0;
    if (s->position_needed > 0)
        s->n_failed = s->position_needed = 0;
}

uint32_t stall_floor(const struct stall *s)
{
    return s->has_floor ? s->floor : 0;
}

mono_t stall_lead(const struct stall *s)
{
    return s->has_floor ? mono_min(s->silence / LEAD_SHARE, MOST_LEAD) : 0;
}

/* ---- acks ---- */

/* Waits for a rate limit become part of a kind's estimate. But a timer gives them away: they are all equally long, and
 * far longer than the kind's fastest job. */
static bool follows_timer(const struct stall *s, const struct concurrency *c,
                          const struct flight *job, mono_t silence)
{
    mono_t per_job = (silence - LEAST_DELAY) * (mono_t)minimum(c->n_running, TIMER_MARGIN);
    return llabs(silence - s->last_silence) < silence / TIMER_TOLERANCE &&
           per_job / TIMER_MARGIN > concurrency_fastest(c, job);
}

static bool is_late(const struct stall *s, const struct concurrency *c, struct stall_ack ack,
                    mono_t now)
{
    mono_t silence = now - s->progress_at;
    bool is_long = silence - OVERHEAD > concurrency_longest_gap(c, ack.job);
    return (is_long || follows_timer(s, c, ack.job, silence)) &&
           (!ack.is_early || now > s->busy_until);
}

/* Whether the job may have arrived after the worker had finished all others. */
static bool found_it_idle(const struct stall *s, const struct concurrency *c,
                          const struct flight *job)
{
    return !concurrency_may_lead_clump(c, job) &&
           (job->ahead == 0 || s->progress_at - job->sent_at < c->round_trip + LEAST_DELAY);
}

/* By how much the silence before this ack has exceeded what the job explains. */
static mono_t delay_of(const struct stall *s, const struct concurrency *c, const struct flight *job,
                       mono_t now)
{
    return now - s->progress_at - concurrency_longest_gap(c, job);
}

/* Returns the number of jobs that were too few, or 0. Any job can be slow by chance, so a late ack needs a second sign:
 * the worker has never been on time with so few jobs, or has needed a floor before, or has never been nearly this late
 * while it had jobs. The last sign finds a polling worker whose next job usually arrives just in time.
 *
 * A worker that had run out of jobs lacked only the next one, however far the window has grown during its pause. */
static uint32_t too_few(const struct stall *s, const struct concurrency *c,
                        const struct flight *job, mono_t now)
{
    uint32_t enough = s->enough > 0 ? s->enough : MOST_WINDOW, had = job->ahead + 1;
    bool has_grown = s->size > 0 && c->n_unacked > s->began_with;
    bool needed_floor = s->floor > 0 && s->position_needed == 0;
    if (found_it_idle(s, c, job) && (!has_grown || s->began_with <= had) &&
        (had < enough || needed_floor || s->n_late > 1 ||
         delay_of(s, c, job, now) / 2 > s->own_delay))
        return had;
    if (has_grown)
        return s->began_with < enough ? c->n_unacked : 0;
    return needed_floor && c->n_unacked < minimum(enough, 2 * c->slots + 1) ? c->n_unacked : 0;
}

/* Without such a sign, a run of late acks means that the jobs are slow, or that the worker keeps them back. Only in the
 * second case does a job from beyond the window overtake them, so the floor must show that. */
static bool blame(struct stall *s, const struct concurrency *c, const struct flight *job,
                  mono_t now)
{
    uint32_t narrow = too_few(s, c, job, now), run = LATE_RUN + s->n_failed;
    if (narrow > 0)
        s->position_needed = 0;
    else if (s->n_late < run)
        return false;
    else if (s->n_late == run)
        s->position_needed = c->n_unacked + 1;
    raise_floor(s, c, narrow > 0 ? narrow : minimum(c->n_unacked, MOST_BLAMED), now);
    return true;
}

static void restart_peak(struct stall *s, mono_t now)
{
    s->peak = 0;
    s->peak_since = now;
}

/* A job may have been part of a batch. So it shows only that the most jobs that were ever unacked beside it suffice. */
static void note_on_time(struct stall *s, const struct concurrency *c, const struct flight *job,
                         mono_t now)
{
    if (s->has_floor && s->lost > 0 && now - s->progress_at < s->silence / 2 &&
        concurrency_position(c, job) >= s->position_needed)
        keep_floor(s, now);
    s->peak = maximum(s->peak, c->n_unacked);
    if (job->sent_at < s->peak_since)
        return;
    s->enough = s->enough > 0 ? minimum(s->enough, s->peak) : s->peak;
    restart_peak(s, now);
}

bool stall_acked(struct stall *s, const struct concurrency *c, struct stall_ack ack, mono_t now)
{
    bool late = is_late(s, c, ack, now), is_stalled = s->size > 0;
    s->last_silence = now - s->progress_at;
    if (c->confirmed && ack.job->started_at - ack.job->sent_at >= LONG_WAIT)
        s->full_at = c->slots;
    if (late && !found_it_idle(s, c, ack.job))
        s->own_delay = mono_max(s->own_delay, delay_of(s, c, ack.job, now));
    if (ack.is_early)
        s->busy_until = mono_max(s->busy_until, now + ack.job->estimate);
    s->n_late = late && (ack.was_full || is_stalled) && c->n_settled > 0 ? s->n_late + 1 : 0;
    if (late || is_stalled)
        restart_peak(s, now);
    else
        note_on_time(s, c, ack.job, now);
    return s->n_late > 0 && blame(s, c, ack.job, now);
}

uint32_t stall_end(struct stall *s, const struct concurrency *c, mono_t now)
{
    uint32_t n = s->size > 0 ? c->n_unacked : 0;
    s->progress_at = now;
    s->widen_at = s->patient_until = 0;
    s->size = 0;
    s->has_floor = now < s->floor_until;
    if (!s->has_floor && s->position_needed > 0) {
        s->n_failed += s->n_failed < MOST_FAILED;
        s->floor = s->position_needed = 0;
        s->silence = 0;
    }
    return n;
}
