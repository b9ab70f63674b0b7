/*
 * Tells what `key.fields` does for a table of jobs, by simulating the daemon without and with it. Nothing here prints.
 *
 * The jobs are cut into thirds. The first third only teaches. The other two are measured apart, because a queue near saturation
 * amplifies small changes of order: a change is advised only if it wins by the margin on both. In every simulation a job is ordered
 * before its duration is learned.
 */
#ifndef HARBINGER_LAB_ADVISE_ADVISE_H
#define HARBINGER_LAB_ADVISE_ADVISE_H

#include "config/conf.h"
#include "lab/recording/table.h"
#include "lab/sim/sim.h"

#define ADVISE_MARGIN 0.05

enum { ADVISE_LEAST_JOBS = 600, ADVISE_MAX_LOADS = 8 };

/* The configured keys without fields, and the same with fields in place of key.size. */
enum advise_keys { ADVISE_WITHOUT, ADVISE_WITH, ADVISE_N_KEYS };

/* The mean latency of the second and of the last third, as a multiple of FIFO's, averaged over the loads. */
struct advise_trial {
    double ranking, held_out;
};

enum advise_verdict {
    ADVISE_CHANGE,
    ADVISE_NOTHING_WAITS,
    ADVISE_NO_CANDIDATE,
    ADVISE_NO_GAIN,
    ADVISE_NOT_CONFIRMED,
};

struct advise {
    /* Set by the caller. */
    const struct job_table *table; /* arranged, with at least ADVISE_LEAST_JOBS jobs */
    const struct conf *conf;
    int size; /* the column of key.size, or JOB_TABLE_NONE */
    unsigned n_threads;

    /* Set by the caller, or zero: advise_run then fills them in. */
    uint32_t workers;
    double loads[ADVISE_MAX_LOADS]; /* 0 leaves the arrivals as they are */
    unsigned n_loads;

    /* The result. */
    struct advise_trial trials[ADVISE_N_KEYS];
    enum advise_keys now, advised; /* the same unless the verdict is ADVISE_CHANGE */
    enum advise_verdict verdict;
    struct sim_choices choices; /* after the last job; the caller frees `v` in any case */
};

/* Returns 0, or a negative code with `e` set. */
int advise_run(struct advise *a, struct err *e) MUST_CHECK;

#endif
