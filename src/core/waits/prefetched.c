#include "core/waits/prefetched.h"

#include "base/num.h"

/* A period is long enough for a package to see that its jobs have become longer, to narrow its prefetch, and to say so. */
#define LEAST_PERIOD (10 * MONO_S)
enum { LEAST_JOBS = 20, LEAST_JOBS_PER_SLOT = 4 };

/* Behind a slow link, a few tiny jobs among long ones make the automatic prefetch this wide. */
#define AUTOMATIC_PER_SLOT 15.0

#define LEAST_HELD_S 5.0
#define LEAST_WAIT_S 1.0

struct prefetched_sums prefetched_sums_of(const struct waits_totals *totals)
{
    struct prefetched_sums sums = {0};
    for (size_t size = 0; size < WAITS_SIZE_UNKNOWN; size++) {
        sums.n_jobs += totals->waits[size].n;
        sums.wait_s += totals->waits[size].sum_s;
        sums.work_s += totals->latencies[size].sum_s - totals->waits[size].sum_s;
    }
    return sums;
}

static bool has_period_ended(const struct prefetched *p, const struct prefetched_facts *f,
                             mono_t now)
{
    return now - p->began_at >= LEAST_PERIOD &&
           f->ended.n_jobs - p->then.n_jobs >=
               maximum(LEAST_JOBS, (uint64_t)LEAST_JOBS_PER_SLOT * f->slots);
}

static bool has_held_jobs_up(const struct prefetched *p, const struct prefetched_facts *f)
{
    double n = (double)(f->ended.n_jobs - p->then.n_jobs);
    return f->held_per_slot * (f->ended.work_s - p->then.work_s) >= LEAST_HELD_S * n &&
           f->ended.wait_s - p->then.wait_s >= LEAST_WAIT_S * n;
}

void prefetched_judge(struct prefetched *p, const struct prefetched_facts *f, mono_t now)
{
    if (f->held_per_slot <= (f->is_celery ? PREFETCHED_USUAL_PER_SLOT : AUTOMATIC_PER_SLOT))
        *p = (struct prefetched){0};
    else if (!p->is_watching || has_period_ended(p, f, now))
        *p = (struct prefetched){.is_large =
                                     p->is_large || (p->is_watching && has_held_jobs_up(p, f)),
                                 .is_watching = true,
                                 .began_at = now,
                                 .then = f->ended};
}
