/*
 * Chooses a worker's prefetch from its latest jobs. Copy this file into your worker.
 *
 * A prefetched job cannot be overtaken, but a prefetch of 1 idles the worker for a round trip after
 * each job. So the prefetch is 1 unless that pause matters. It follows the last 256 jobs, and is 2
 * while their mean is below 50 round trips. It is 16 while the mean is below 2 round trips and no
 * job takes 50 ms. It narrows at once, and widens at most once a second.
 *
 *     static struct harbinger_prefetch prefetch = {.count = 1};
 *     harbinger_prefetch_trip(&prefetch, ms);                      after a few synchronous calls
 *     if (harbinger_prefetch_job(&prefetch, duration_ms, now_ms))  after each job
 *         ... apply prefetch.count, which takes a new consumer ...
 *
 * worker.c is a complete worker.
 */
#ifndef HARBINGER_PREFETCH_H
#define HARBINGER_PREFETCH_H

#include <stdbool.h>
#include <stdint.h>

enum { HARBINGER_PREFETCH_JOBS = 256, HARBINGER_PREFETCH_WIDE = 16 };

struct harbinger_prefetch {
    uint16_t count; /* for each job that the worker runs at a time */
    double trip_ms, changed_at_ms;
    double durations_ms[HARBINGER_PREFETCH_JOBS];
    uint64_t n_jobs;
};

/* Notes how long a synchronous call such as basic.qos has taken. The shortest one counts. */
static inline void harbinger_prefetch_trip(struct harbinger_prefetch *p, double ms)
{
    if (p->trip_ms == 0 || ms < p->trip_ms)
        p->trip_ms = ms;
}

/* Each limit is laxer once it is met, so that jobs near it do not change the consumer again and again. */
static inline uint16_t harbinger_prefetch_wanted(const struct harbinger_prefetch *p)
{
    uint64_t n = p->n_jobs < HARBINGER_PREFETCH_JOBS ? p->n_jobs : HARBINGER_PREFETCH_JOBS;
    if (n < 16)
        return 1;
    double sum_ms = 0;
    bool are_all_short = n >= 64;
    for (uint64_t i = 0; i < n; i++) {
        sum_ms += p->durations_ms[i];
        are_all_short = are_all_short && p->durations_ms[i] < 50;
    }
    /* A delivery takes about 0.5 ms longer than a call, which does not reach the queue. */
    double trips_per_job = sum_ms / (double)n / (p->trip_ms + 0.5);
    if (are_all_short && trips_per_job < (p->count == HARBINGER_PREFETCH_WIDE ? 4 : 2))
        return HARBINGER_PREFETCH_WIDE;
    return trips_per_job < (p->count > 1 ? 64 : 50) ? 2 : 1;
}

/* Notes a job, and returns whether `count` has changed. It grows at most once a second. */
static inline bool harbinger_prefetch_job(struct harbinger_prefetch *p, double duration_ms,
                                          double now_ms)
{
    p->durations_ms[p->n_jobs++ % HARBINGER_PREFETCH_JOBS] = duration_ms;
    uint16_t wanted = harbinger_prefetch_wanted(p);
    if (wanted == p->count || (wanted > p->count && now_ms < p->changed_at_ms + 1000))
        return false;
    p->count = wanted;
    p->changed_at_ms = now_ms;
    return true;
}

#endif
