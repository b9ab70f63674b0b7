/* A simulated worker behind a window (core/window), under a virtual clock. */
#ifndef HARBINGER_TESTS_WORKER_MODEL_H
#define HARBINGER_TESTS_WORKER_MODEL_H

#include <stdint.h>

enum model_acks {
    ACKS_AFTER_WORK,
    ACKS_AT_START,
    ACKS_IN_ORDER,   /* after the work, but not before all older jobs are acked */
    ACKS_MULTIPLE,   /* one ack for every `batch` finished jobs */
    ACKS_TOGETHER,   /* single acks, sent together for every `batch` finished jobs */
    ACKS_AFTER_READ, /* single acks, sent when all jobs that had arrived together are finished */
};

/* Times are in milliseconds. */
struct model_worker {
    const char *name;
    unsigned handlers, prefetch; /* prefetch 0: no limit */
    double short_ms, long_ms, long_share;
    double sigma; /* of the logarithm of each duration */

    enum model_acks acks;
    unsigned batch;
    bool gathers;    /* it starts no job until `batch` have arrived */
    double flush_ms; /* an incomplete batch is flushed after this time; 0: only at the end */
    unsigned later;  /* the number of handlers after a third of the jobs; 0: no change */
    double
        fork_ms; /* it has one handler at first, and takes this long to add one for a waiting job */
    unsigned lone;     /* this many more jobs come first, one at a time; total_ms leaves them out */
    double starved_ms; /* the mean of a random delay whenever it wakes, ends a job or acks */
    double first_ms;   /* added to the first job */
    double wake_ms;    /* added to a job that finds the worker without work */
    double contention; /* each other running job adds this share to a duration */
    double hold_share; /* these jobs stay unacked for 50 long jobs' time without using a handler */
    double nap_ms;     /* it sleeps for this long whenever it finds no job */
    double lucky; /* after this share of its jobs, it looks for the next one a round trip later */
    double token_ms; /* a rate limit: jobs of a third kind start at least this far apart */
    unsigned limited,
        limited_every; /* that many jobs in a row are of this kind, in every so many */
    double trip_ms;    /* the round trip; 0 means 0.3 */
    double hiccup_ms;  /* about one delivery in a hundred takes this much longer */
    double slow_share; /* these jobs take 50 times as long as others of their kind */
    bool learns;       /* estimates are the mean of the window's durations, and not the truth */
    bool looks_like_celery;
    unsigned least;  /* window_bounds.least */
    unsigned rounds; /* jobs per handler; 0 means 400 */
};

struct model_result {
    double total_ms;
    double
        idle_ms; /* the sum of the times for which handlers had no job although the queue had some */
    double
        waiting; /* the mean number of jobs that wait inside the worker when a job is delivered */
    double reported;       /* the share of jobs for which the window gave a duration */
    double accurate;       /* the share of those within 10 % and a round trip of the truth */
    unsigned most_waiting; /* the most jobs that have waited inside the worker */
    unsigned slots;        /* inferred at the end */
    bool acks_early;
};

/* Runs a backlog through the worker: with a window, or else with its whole prefetch. Jobs come in runs of one
 * kind if `sorted`, as a scheduler hands them out. */
struct model_result model_run(const struct model_worker *m, bool windowed, bool sorted,
                              uint64_t seed);

#endif
