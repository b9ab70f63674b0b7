/*
 * A run on a broker: producers and workers as processes of their own, whose times come together in the ledger, and
 * what is made of them.
 */
#ifndef HARBINGER_LAB_LOADGEN_RUN_H
#define HARBINGER_LAB_LOADGEN_RUN_H

#include "lab/loadgen/face.h"
#include "lab/loadgen/jobs.h"
#include "lab/loadgen/ledger.h"

#include <stdio.h>

enum { LIVE_WORKERS_MAX = 1024 };

struct live_options {
    unsigned workers;
    double drain_s;               /* after the last arrival, until a run is given up */
    struct face_options to, from; /* producers', workers' */
    const char *table;            /* file for one line per message, */
    unsigned every;               /* or for each so many-th; 0: as 1 */
    bool when_due;   /* messages count as submitted when they were due, not when they were sent */
    bool only_sleep; /* jobs do, so that workers can share a process where there are channels */
};

struct live {
    struct live_options o;
    struct live_jobs jobs;
    struct ledger *ledger;
    double workers_cpu_s, producers_cpu_s;
};

/* Sends the jobs of one service as they are due. 0, or negative with *e. */
int live_produce(const struct live *l, const char *service, struct err *e) MUST_CHECK;

/* Starts all processes and waits until all is done, with a line of JSON on `out` each second. 0; negative
 * with *e when something ended before, or time was up. Leaves no process behind. */
int live_run(struct live *l, FILE *out, struct err *e) MUST_CHECK;

/* ---- results ---- */

/* Workers' time that the arrivals of one part of the run asked for, as a share of what there was. */
double live_utilisation(const struct live *l, unsigned part);
/* One line per message, as the reference's messages.tsv. 0, or negative with *e. */
int live_write_table(const struct live *l, const char *path, struct err *e) MUST_CHECK;
/* One line of JSON. 0, or ERR_NOMEM. */
int live_print(const struct live *l, FILE *out) MUST_CHECK;

#endif
