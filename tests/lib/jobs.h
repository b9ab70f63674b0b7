/* A trace in memory, for tests and benchmarks of the simulator. Keys are called k0, k1, ... */
#ifndef HARBINGER_TESTS_JOBS_H
#define HARBINGER_TESTS_JOBS_H

#include "lab/sim/sim.h"

enum { JOBS_KEYS = 500 };

/* A job of the given key, arrival and duration in ms. */
#define JOB(key_, at_ms, for_ms)                                                       \
    {                                                                                  \
        .arrival_us = (at_ms)*1000, .duration_us = (for_ms)*1000, .size = SIM_NO_SIZE, \
        .key = (key_), .producer = SIM_NO_PRODUCER                                     \
    }

struct jobs {
    struct sim_job *at; /* the caller's */
    size_t n, next;
    char names[JOBS_KEYS][8]; /* k0, k1, ... */
};

/* The source borrows the jobs, whose keys are below JOBS_KEYS. */
struct sim_source jobs_source(struct jobs *j);

#endif
