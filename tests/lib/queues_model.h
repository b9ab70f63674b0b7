/* A simulated worker that consumes several queues (core/window/sharing.h), under a virtual clock. */
#ifndef HARBINGER_TESTS_QUEUES_MODEL_H
#define HARBINGER_TESTS_QUEUES_MODEL_H

#include "core/window/sharing.h"

enum { MODEL_QUEUES = 4 };

/* A queue and its consumer. Times are in milliseconds. */
struct model_queue {
    unsigned pool, channel; /* consumers with the same number share it */
    double short_ms, long_ms, long_share;
    double from, until; /* it has jobs only in this part of the run; `until` 0 means to the end */
    enum sharing_wish
        wish;          /* any other wish than WISH_NARROW gives its own window the whole prefetch */
    unsigned gathers;  /* its pool starts no job until this many have arrived */
    double token_ms;   /* a rate limit: the worker lets one job in so much time into its pool */
    double per_s;      /* jobs arrive at random at this rate; 0 means an endless backlog */
    unsigned prefetch; /* 0 means the worker's */
};

struct queues_worker {
    const char *name;
    unsigned handlers[MODEL_QUEUES];         /* of each pool */
    struct model_queue queues[MODEL_QUEUES]; /* until one has no short_ms */
    double sigma;                            /* of the logarithm of each duration */
    unsigned prefetch;                       /* of each consumer */
    bool acks_early, looks_like_celery;
    double seconds; /* of the run; 0 means 60 */
};

struct queue_result {
    double work_ms;    /* the time that handlers have spent on its jobs */
    unsigned n_done;   /* its acks */
    double latency_ms; /* the mean time from arrival to ack, if it has a rate */
    unsigned n_left;   /* the jobs that are unacked or not delivered at the end, if it has a rate */
    double
        waiting; /* the mean number of its jobs that wait inside the worker at a delivery, after a quarter of the run */
    double reported; /* the share of its jobs with a duration */
    double accurate; /* the share of those within 10 % and a round trip of the truth */
};

struct queues_result {
    unsigned n_queues;
    struct queue_result queues[MODEL_QUEUES];
};

enum model_control {
    MODEL_PLAIN,  /* each consumer gets its prefetch */
    MODEL_ALONE,  /* each has a window that knows nothing of the others */
    MODEL_GROUPS, /* the consumers are in groups by channel and connection */
};

/* Jobs come in runs of one kind if `sorted`, as a scheduler hands them out. */
struct queues_result queues_run(const struct queues_worker *m, enum model_control control,
                                bool sorted, uint64_t seed);

#endif
