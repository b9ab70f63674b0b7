#include "core/pipeline/backlog_sample.h"

#include "base/num.h"
#include "base/rng.h"

#include <stdlib.h>
#include <string.h>

static bool is_drawn(const struct backlog_sample *m, uint64_t number)
{
    struct rng rng = {number};
    return rng_next(&rng) % (UINT64_C(1) << m->doublings) == 0;
}

/* Removes the jobs that have no key any more. */
static void close_gaps(struct backlog_sample *m)
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->n; i++)
        if (m->jobs[i].key != NULL)
            m->jobs[n++] = m->jobs[i];
    m->n = n;
}

static void drop(struct backlog_sample_job *job)
{
    free(job->key);
    job->key = NULL;
}

static void thin_out(struct backlog_sample *m)
{
    m->doublings++;
    for (struct backlog_sample_job *job = m->jobs; job < m->jobs + m->n; job++) {
        job->doublings = (uint8_t)maximum(job->doublings, m->doublings);
        if (!is_drawn(m, job->number))
            drop(job);
    }
    close_gaps(m);
}

void backlog_sample_published(struct backlog_sample *m, struct backlog_sample_job job,
                              struct hb_key key)
{
    while (m->n == BACKLOG_SAMPLE_JOBS)
        thin_out(m);
    if (!is_drawn(m, job.number) || (job.key = malloc(key.n + 1)) == NULL)
        return;
    memcpy(job.key, key.p, key.n);
    job.n_key = (uint16_t)key.n;
    job.doublings = (uint8_t)m->doublings;
    m->jobs[m->n++] = job;
}

void backlog_sample_ended(struct backlog_sample *m, uint64_t number)
{
    struct backlog_sample_job *ended = m->jobs;
    while (ended < m->jobs + m->n && ended->number < number)
        ended++;
    if (ended == m->jobs + m->n || ended->number != number)
        return;
    for (struct backlog_sample_job *job = m->jobs; job <= ended; job++)
        if (job->rank == ended->rank && job->level == ended->level)
            drop(job);
    close_gaps(m);
    m->doublings -= m->doublings > 0 && m->n < BACKLOG_SAMPLE_JOBS / 4;
}

void backlog_sample_drained(struct backlog_sample *m, uint64_t number)
{
    for (struct backlog_sample_job *job = m->jobs; job < m->jobs + m->n && job->number <= number;
         job++)
        drop(job);
    close_gaps(m);
    m->doublings = 0;
}

/* ---- the forecast ---- */

static int by_place(const void *a, const void *b)
{
    const struct backlog_sample_group *x = a, *y = b;
    return (x->place > y->place) - (x->place < y->place);
}

static uint64_t place_of(uint8_t rank, uint8_t level, size_t index)
{
    return (uint64_t)(UINT8_MAX - rank) << 40 | (uint64_t)level << 32 | index;
}

/* Returns the sum of the times at which the jobs end. */
static double serve(struct backlog_sample_group *groups, size_t n)
{
    double before_ms = 0, sum_ms = 0;
    qsort(groups, n, sizeof *groups, by_place);
    for (const struct backlog_sample_group *g = groups; g < groups + n; g++) {
        sum_ms += g->n_jobs * (before_ms + g->each_ms * (g->n_jobs + 1) / 2);
        before_ms += g->n_jobs * g->each_ms;
    }
    return sum_ms;
}

/* Jobs that get the same new level keep their present order. */
struct backlog_sample_forecast backlog_sample_forecast(struct backlog_sample_group *groups,
                                                       size_t n)
{
    struct backlog_sample_forecast f = {0};
    for (size_t i = 0; i < n; i++) {
        groups[i].place = place_of(groups[i].rank, groups[i].level, i);
        f.n_jobs += groups[i].n_jobs;
    }
    if (f.n_jobs == 0)
        return f;
    f.now_ms = serve(groups, n) / f.n_jobs;
    for (size_t i = 0; i < n; i++)
        groups[i].place = place_of(groups[i].rank, groups[i].new_level, i);
    f.sorted_ms = serve(groups, n) / f.n_jobs;
    return f;
}
