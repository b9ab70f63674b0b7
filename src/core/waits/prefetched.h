/*
 * Judges the jobs that wait inside the sidecar's workers, where nothing can overtake them. The workers' statuses say how many those can
 * be, and `held_per_slot` is that number divided by the workers' slots.
 *
 * The number alone proves nothing. A package widens its prefetch while jobs are tiny or its link is slow, and it learns the size
 * of a pool only from a backlog. So a prefetch is *large* only after the workers have kept it for a whole period, in which it stood
 * for seconds of work and the jobs did wait. It then stays large until the workers lower it or leave. The module is pure.
 *
 * In numbers: the workers have held more than 15 jobs for each slot, or more than four if all are Celery's, those stood for 5 s of work
 * or more, and the mean wait was at least 1 s. A period lasts until 10 s have passed and 20 jobs have ended, and at least four for each
 * slot. So Celery's defaults are never large, nor is a pool whose prefetch is its size, or `auto` while the jobs are tiny or it keeps
 * to 16. A large prefetch is the problem `large_prefetch`, and a warning of `harbinger check`.
 */
#ifndef HARBINGER_CORE_WAITS_PREFETCHED_H
#define HARBINGER_CORE_WAITS_PREFETCHED_H

#include "core/waits/waits.h"

/* What Celery holds with its defaults, and its package never takes more than the application would. */
#define PREFETCHED_USUAL_PER_SLOT 4.0

#define PREFETCHED_FIX                                                                            \
    "set HARBINGER_WORKER_PREFETCH to the number of jobs that a worker runs at once, or to auto " \
    "if that is one (Celery: leave worker_prefetch_multiplier at its default, and set "           \
    "task_acks_late if the tasks are idempotent)"

/* Of the jobs that have ended with a known duration. */
struct prefetched_sums {
    uint64_t n_jobs;
    double wait_s, work_s;
};

struct prefetched_facts {
    double held_per_slot; /* 0 without workers */
    uint32_t slots;
    bool is_celery;               /* every worker */
    struct prefetched_sums ended; /* they count up */
};

/* Zero it before the first use. */
struct prefetched {
    bool is_large;

    bool is_watching; /* more than the usual jobs have been held since the period began */
    mono_t began_at;  /* the period */
    struct prefetched_sums then; /* at that time */
};

struct prefetched_sums prefetched_sums_of(const struct waits_totals *totals);

/* Call it once a second. It updates p->is_large. */
void prefetched_judge(struct prefetched *p, const struct prefetched_facts *f, mono_t now);

#endif
