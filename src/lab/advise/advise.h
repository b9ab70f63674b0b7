/*
 * Searches a table of jobs for the fields that make the best keys, by simulating the daemon with each. Nothing here prints.
 *
 * The jobs are cut into thirds. The first third only teaches, and the second one ranks the candidates. The search starts
 * at the current keys and changes one part at a time, as long as that lowers the mean latency by the margin. The best of
 * many candidates is partly the luckiest, so a change is advised only if it also wins by the margin on the last third,
 * which the search has not seen. In every simulation a job is ordered before its duration is learned.
 */
#ifndef HARBINGER_LAB_ADVISE_ADVISE_H
#define HARBINGER_LAB_ADVISE_ADVISE_H

#include "config/conf.h"
#include "lab/advise/screen.h"

#define ADVISE_MARGIN 0.05

enum { ADVISE_LEAST_JOBS = 600, ADVISE_MAX_LOADS = 8, ADVISE_STEPS = 3 };
enum { ADVISE_MAX_TRIALS = 1 + ADVISE_STEPS * 3 * (JOB_TABLE_MAX_COLUMNS + 1) };
enum { ADVISE_AS_PRODUCER = 1, ADVISE_AS_KIND = 2, ADVISE_AS_SIZE = 4, ADVISE_AS_ANY = 7 };

/* Columns of the table. A job that lacks the field for its producer or kind keeps the recorded one. */
struct advise_keys {
    int producer, kind, size; /* producer and size may be JOB_TABLE_NONE */
    bool chain;
};

struct advise_trial {
    struct advise_keys keys;
    /* The mean latency as a multiple of FIFO's, averaged over the loads. `held_out` is NaN if it was not simulated. */
    double ranking, held_out;
};

struct advise_field {
    unsigned roles; /* where the configuration accepts it */
    struct field_shape shape;
    bool was_tried;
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
    struct advise_keys current;
    unsigned n_threads, n_shown;          /* the best n_shown trials also run on the last third */
    void (*progress)(size_t n_simulated); /* may be NULL */

    /* Set by the caller, or zero: advise_run then fills them in. */
    uint32_t workers;
    double loads[ADVISE_MAX_LOADS]; /* 0 leaves the arrivals as they are */
    unsigned n_loads;

    /* The result. */
    struct advise_field fields[JOB_TABLE_MAX_COLUMNS];
    struct advise_trial trials[ADVISE_MAX_TRIALS]; /* the best ranking first */
    size_t n_trials;
    const struct advise_trial *now, *advised; /* the same unless the verdict is ADVISE_CHANGE */
    enum advise_verdict verdict;
};

/* Returns 0, or a negative code with `e` set. */
int advise_run(struct advise *a, struct err *e) MUST_CHECK;

/* Returns a column's source as the configuration spells it, or "as recorded" for the daemon's producer and kind. */
const char *advise_column_name(const struct job_table *t, int column);

#endif
