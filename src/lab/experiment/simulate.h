/* Many simulations of one trace, in threads: each arm at each load. Nothing here prints. */
#ifndef HARBINGER_LAB_EXPERIMENT_SIMULATE_H
#define HARBINGER_LAB_EXPERIMENT_SIMULATE_H

#include "base/err.h"
#include "lab/experiment/daemon.h"
#include "lab/sim/sim.h"
#include "lab/trace/set.h"

#include <stdatomic.h>

/* ---- the trace ---- */

/* Where jobs come from: a file, that each source reads for itself, or jobs in memory. */
struct simulate_input {
    const char *path; /* NULL: in memory */
    const char *name; /* for people */
    struct trace_set set;
    bool has_history;      /* whether, unless the user says, a part of it only teaches */
    bool file_has_tenants; /* the trace at `path` */
    bool is_worker_log;    /* see struct rows */
    uint32_t most_running; /* the most jobs that ran at once in a log; 0: unknown */
};

void simulate_input_fini(struct simulate_input *in);

/* One reader of the input; those of several threads have nothing to do with each other. */
struct simulate_source {
    struct sim_source source;
    const struct simulate_input *in;
    struct trace_reader *reader;
    size_t at; /* in the set */
};

/* 0, or negative with `e` set; then there is nothing to close. */
int simulate_source_open(struct simulate_source *s, const struct simulate_input *in,
                         struct err *e) MUST_CHECK;
void simulate_source_close(struct simulate_source *s);
/* The name of a tenant whose job the source has returned. */
struct text simulate_source_tenant(const struct simulate_source *s, uint32_t tenant);

/* ---- keys with a meaning ---- */

enum { SIMULATE_GROUP_BYTES = 32 };

/* The level of each key, for the arm static; the group that each is in. */
struct simulate_keys {
    struct names mapped, grouped;
    uint8_t *levels, *groups;                           /* by index in the tables */
    char group_names[SIM_GROUPS][SIMULATE_GROUP_BYTES]; /* from 1 on */
    unsigned n_groups;
};

void simulate_keys_init(struct simulate_keys *k);
/* Maps the keys of a file with lines KEY: LEVEL. 0, or negative with `e` naming file and line. */
int simulate_keys_load(struct simulate_keys *k, const char *path, struct err *e) MUST_CHECK;
/* A key's level; a key's group, which is new when there is none of that name. 0, or ERR_INVALID (no
 * key, too many groups), ERR_NOMEM. */
int simulate_keys_map(struct simulate_keys *k, struct text key, uint8_t level) MUST_CHECK;
int simulate_keys_group(struct simulate_keys *k, const char *name, struct text key) MUST_CHECK;
void simulate_keys_fini(struct simulate_keys *k);

/* ---- runs ---- */

enum { SIMULATE_RUNS_MAX = 4000, SIMULATE_LIST_MAX = 256 };

struct simulate_run {
    const char *arm;
    struct sim_options o;
    struct conf *conf;        /* of the arm `daemon`, else NULL */
    struct sim_result result; /* when code is 0 */
    int code;                 /* of sim_run */
    struct err err;
    atomic_ullong n_done;
    const struct simulate *all;
};

/* How far all runs are. */
struct simulate_progress {
    unsigned n_ended, n_runs;
    double share;   /* of all jobs */
    double spent_s; /* since the first run began */
};

enum simulate_workers {
    SIMULATE_WORKERS_GIVEN,
    SIMULATE_WORKERS_FITTED,
    SIMULATE_WORKERS_ASSUMED,
    SIMULATE_WORKERS_OBSERVED
};

#define SIMULATE_FITTED_LOAD 0.8

struct simulate {
    const struct conf *conf; /* for the arm `daemon`; NULL: the daemon's defaults */
    const char *settings;    /* ... as daemon_arm_apply takes them */
    bool applies_limits;     /* the trace's keys are the kinds that max_running names */
    enum simulate_workers workers_from;
    struct simulate_input input;
    const struct simulate_keys *keys;
    struct sim_plan *plan;
    struct sim_plan_info info;
    char top_tenant_names[SIM_TOP_TENANTS][TRACE_NAME_BYTES + 1];
    struct sim_split split;
    const char *arms[SIMULATE_LIST_MAX]; /* as they were written */
    double loads[SIMULATE_LIST_MAX];     /* 0: as it is */
    unsigned n_arms, n_loads;
    struct simulate_run *runs; /* all arms at the first load, at the second, ... */
    unsigned n_runs, n_threads;
    /* Each decision, of any run, in its thread. NULL: nobody asks. */
    void (*decided)(void *log, const struct sim_decision *d);
    void *log;
    /* Called several times a second, in the caller's thread. NULL: nobody asks. */
    void (*progress)(const struct simulate_progress *p);
};

/* One run per arm and load, of the options `base` with what the arm says, and the plan of the input;
 * arms, loads, keys, input and split are set. 0, or negative with `e` set. */
int simulate_make_runs(struct simulate *s, const struct sim_options *base,
                       struct err *e) MUST_CHECK;
int simulate_make_plan(struct simulate *s, struct err *e) MUST_CHECK;
/* For a user who has named no number of workers, once there is a plan. A log that shows when its jobs ran gets as
 * many as ran at once. Any other trace that is served as it is gets as many
 * as keep its load at SIMULATE_FITTED_LOAD. A trace says nothing about them if a load is set or it has no span. */
void simulate_guess_workers(struct simulate *s);
/* Frees runs and plan. */
void simulate_fini(struct simulate *s);

/* Makes all runs, n_threads at a time. The first one that fails ends all: negative, with `e` naming
 * its arm if there are others. */
int simulate_run_all(struct simulate *s, struct err *e) MUST_CHECK;

/* Means over the jobs, or over the windows of their relative changes, against the first arm named fifo at the same
 * load; NaN if there is no such arm. */
double simulate_change(const struct simulate *s, const struct simulate_run *r);
double simulate_window_change(const struct simulate *s, const struct simulate_run *r);

#endif
