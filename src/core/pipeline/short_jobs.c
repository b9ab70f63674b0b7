#include "core/pipeline/short_jobs.h"

#include "base/num.h"
#include "core/pipeline/deadlines.h"

#include <math.h>

#define MOST_MS           60000.0
#define MOST_TYPICAL_JOBS 2

#define BLOCKED_PART      20 /* of the typical job */
#define BLOCKED_ESTIMATES 4
#define LEAST_BLOCKED_MS  2000.0 /* reports come in batches */

/* ---- the choice ---- */

static double short_slots(const struct short_jobs *j)
{
    return fmax(j->facts.short_slots, 1);
}

static bool is_full(const struct short_jobs *j)
{
    return j->n_open[SHORT_IN_SHORT_QUEUE] >= short_slots(j);
}

static bool is_blocked(const struct short_jobs *j, double estimate_ms, mono_t now)
{
    double patience_ms =
        fmax(j->facts.limit.typical_ms / BLOCKED_PART, BLOCKED_ESTIMATES * estimate_ms);
    return is_full(j) && mono_to_ms(now - j->moved_at) > fmax(patience_ms, LEAST_BLOCKED_MS);
}

/* The ready jobs that are not followed here are taken to be like the new one. */
static double wait_in_short_queue_ms(const struct short_jobs *j, double estimate_ms)
{
    uint64_t n_others = without(j->facts.short_ready, j->n_open[SHORT_IN_SHORT_QUEUE]);
    double own_ms = is_full(j) ? j->open_ms[SHORT_IN_SHORT_QUEUE] : 0;
    return (own_ms + (double)n_others * estimate_ms) / short_slots(j);
}

static double wait_in_work_queue_ms(const struct short_jobs *j)
{
    const struct short_jobs_facts *f = &j->facts;
    double slots = fmax(f->other_slots, 1);
    double busy = f->work_ready > j->n_open[SHORT_IN_WORK_QUEUE]
                      ? 1
                      : fmin(fmax(j->n_open[SHORT_IS_LONG], f->other_slow) / slots, 1);
    return busy * f->limit.typical_ms + j->open_ms[SHORT_IN_WORK_QUEUE] / slots;
}

static bool outlives(const struct short_jobs *j, mono_t lives_for, double wait_ms)
{
    return lives_for == MONO_NEVER ||
           (lives_for >= SHORT_JOBS_LEAST_LIFE &&
            mono_to_ms(lives_for) >= DEADLINES_PARTS * (wait_ms + j->facts.limit.typical_ms));
}

bool short_jobs_is_short(const struct short_jobs *j, double estimate_ms)
{
    return estimate_ms >= 0 && estimate_ms < j->facts.limit.below_ms;
}

bool short_jobs_lives_long_enough(const struct short_jobs *j, mono_t lives_for)
{
    return outlives(j, lives_for, 0);
}

enum short_place short_jobs_choose(const struct short_jobs *j, double estimate_ms, mono_t lives_for,
                                   mono_t now)
{
    if (!short_jobs_is_short(j, estimate_ms))
        return SHORT_IS_LONG;
    double wait_ms = wait_in_short_queue_ms(j, estimate_ms);
    double most_ms = fmax(MOST_MS, MOST_TYPICAL_JOBS * j->facts.limit.typical_ms);
    bool fits = j->facts.is_usable && !is_blocked(j, estimate_ms, now) &&
                wait_ms <= fmin(wait_in_work_queue_ms(j), most_ms) &&
                outlives(j, lives_for, wait_ms);
    return fits ? SHORT_IN_SHORT_QUEUE : SHORT_IN_WORK_QUEUE;
}

/* ---- following the jobs ---- */

static void close_job(struct short_jobs *j, uint64_t number)
{
    size_t at = number % SHORT_JOBS_FOLLOWED;
    enum short_place place = j->places[at];
    if (place == SHORT_NOWHERE)
        return;
    j->places[at] = SHORT_NOWHERE;
    j->open_ms[place] =
        --j->n_open[place] > 0 ? fmax(j->open_ms[place] - (double)j->estimates_ms[at], 0) : 0;
}

static uint64_t oldest_followed(uint64_t newest)
{
    return without(newest, SHORT_JOBS_FOLLOWED) + 1;
}

void short_jobs_published(struct short_jobs *j, uint64_t number, enum short_place place,
                          double estimate_ms, mono_t now)
{
    for (uint64_t n = maximum(j->newest + 1, oldest_followed(number)); n <= number; n++)
        close_job(j, n);
    j->newest = number;
    if (place == SHORT_NOWHERE)
        return;
    if (place == SHORT_IN_SHORT_QUEUE && !is_full(j))
        j->moved_at = now;
    size_t at = number % SHORT_JOBS_FOLLOWED;
    j->places[at] = place;
    j->estimates_ms[at] = (float)fmax(estimate_ms, 0);
    j->open_ms[place] += (double)j->estimates_ms[at];
    j->n_open[place]++;
}

void short_jobs_ended(struct short_jobs *j, uint64_t number, mono_t now)
{
    if (number > j->newest || number < oldest_followed(j->newest))
        return;
    if (j->places[number % SHORT_JOBS_FOLLOWED] == SHORT_IN_SHORT_QUEUE)
        j->moved_at = mono_max(j->moved_at, now);
    close_job(j, number);
}

void short_jobs_forget(struct short_jobs *j, enum short_place place, uint64_t up_to)
{
    uint64_t oldest = oldest_followed(j->newest);
    for (uint64_t n = minimum(up_to, j->newest); n >= oldest && j->n_open[place] > 0; n--)
        if (j->places[n % SHORT_JOBS_FOLLOWED] == place)
            close_job(j, n);
}
