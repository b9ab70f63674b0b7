/*
 * The simulator: a trace of jobs served by a number of workers, under a virtual clock. What decides
 * is the very pipeline, predictor, order of service and delivery core that the daemon runs (paper,
 * Section 4; the rules are those of the reference's simulator).
 *
 *   - A worker has one job at a time and finishes it, unless that takes longer than the broker's lease:
 *     then it stops there, and the job is tried again, as often as the broker allows. Nothing else fails.
 *   - Events come in the order of their times; at the same time completions first (those that began
 *     earlier first), then arrivals in their order, then the aging pass. After each event jobs are
 *     handed out until no worker is idle or nothing waits. The worker that is idle for longest gets
 *     the next job.
 *   - With a prefetch above 1, jobs are handed to the workers that have room, in turn, and wait there.
 *   - A completion teaches the predictor before anything is handed out. Aging passes come one interval
 *     after the one before; whenever nothing waits after an event, after that event.
 *   - The trace has two parts: a history, which only teaches (at its own times, before the clock
 *     starts), and the evaluation, which is simulated from time 0 = its first arrival.
 *   - With a load, arrivals are compressed by C = load x workers x span / work of the evaluation, so
 *     that the workers are busy for that share of the time; durations stay as they are.
 *
 * Pure: the trace comes from a callback, seeds are options; equal input gives equal results.
 */
#ifndef HARBINGER_LAB_SIM_SIM_H
#define HARBINGER_LAB_SIM_SIM_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/mono.h"
#include "base/text.h"

#include <harbinger/broker.h>
#include <harbinger/predictor.h>

#include <stddef.h>
#include <stdint.h>

/* ---- the trace ---- */

#define SIM_NO_SIZE     UINT64_MAX
#define SIM_NO_PRODUCER UINT32_MAX
#define SIM_NO_TENANT   0
#define SIM_MAX_US      INT64_C(3153600000000000) /* 100 years */

struct sim_job {
    int64_t arrival_us, duration_us; /* 0..SIM_MAX_US; arrivals never decrease */
    uint64_t size;                   /* SIM_NO_SIZE: not known */
    uint32_t key, producer;          /* producer: SIM_NO_PRODUCER for none */
    uint32_t tenant;                 /* numbered from 1 without large gaps, or SIM_NO_TENANT */
    uint32_t fields;                 /* what the source knows its fields by; 0 for none */
};

/* A trace that can be read again. Keys and producers are numbered from 0 without large gaps. */
struct sim_source {
    void *ctx;
    /* 1 with *out, 0 at the end, or negative with *e set. */
    int (*next)(void *ctx, struct sim_job *out, struct err *e);
    int (*rewind)(void *ctx, struct err *e); /* to the first job; 0 or negative */
    /* Texts of 1..128 bytes without control characters, of jobs that next has returned. `producer` may be
     * NULL when no job has one. */
    struct text (*key)(void *ctx, uint32_t i);
    struct text (*producer)(void *ctx, uint32_t i);
    /* A job's fields: each name and each value is followed by a tab, and an empty value is missing. The text is valid until the
     * next job is read. May be NULL when no job has any. */
    struct text (*fields)(void *ctx, uint32_t fields);
};

/* ---- what is known of it before a run ---- */

enum sim_by { SIM_BY_ROWS, SIM_BY_TIME };

enum { SIM_CLASSES = 3, SIM_WINDOWS_MAX = 1000, SIM_TOP_TENANTS = 5 };

struct sim_split {
    double history;         /* 0..0.9: share of the trace that only teaches */
    enum sim_by by;         /* share of its rows, or of its span */
    unsigned windows;       /* 1..SIM_WINDOWS_MAX parts of the evaluation */
    enum sim_by windows_by; /* with equally many rows, or equally long */
};

struct sim_plan;

/*
 * Reads the source, which is at its first job, twice. NULL with `e` set: the source's own error, no job in the evaluation, jobs
 * not in order (the error names the row), a bad option, no memory. Needs 8 bytes per job while it
 * runs. Free with sim_plan_free. Many runs, also of several threads, can share one.
 *
 * The reference durations are those of the history; without a history, of the whole trace.
 */
struct sim_plan *sim_plan_new(const struct sim_source *s, const struct sim_split *split,
                              struct err *e) MUST_CHECK;
void sim_plan_free(struct sim_plan *p);

struct sim_plan_info {
    uint64_t n_history, n_evaluation;
    uint32_t n_keys;
    uint64_t n_with_fields;
    int64_t span_us;                       /* of the evaluation: last - first arrival */
    double work_us;                        /* ... sum of durations */
    int64_t class_us[SIM_CLASSES - 1];     /* terciles of the reference durations (nearest rank) */
    uint32_t n_tenants;                    /* of the whole trace */
    uint32_t top_tenants[SIM_TOP_TENANTS]; /* by their work in the evaluation, the most first */
    unsigned n_top_tenants;
};

void sim_plan_info(const struct sim_plan *p, struct sim_plan_info *out);

/* ---- one run ---- */

/* Who says which level a job gets. All but the pipeline decide without an estimate. */
#define SIM_ROUTER_MAP(X)                                                                        \
    X(SIM_FLOW, "predictive") /* the pipeline with its predictor */                              \
    X(SIM_SHADOW, "shadow")   /* the pipeline in shadow mode: all at the default level */        \
    X(SIM_FIFO, "fifo")       /* all at level 0, in the order of arrival */                      \
    X(SIM_MAP, "map")         /* the caller's map from keys; the default level if not in it */   \
    X(SIM_HISTORY, "history") /* the key's median reference duration, against their quantiles */ \
    X(SIM_RANDOM, "random")   /* a level per key, drawn from the seed and the key's text */      \
    X(SIM_ORACLE, "oracle")   /* the true duration, against the reference quantiles */           \
    X(SIM_QUEUES, "queues")   /* a level per key, equal shares of worker time, no aging */       \
    X(SIM_SPLIT, "split")     /* a FIFO queue for short keys, one for the rest (split.h) */

enum sim_router {
#define SIM_ROUTER_ENUM(name, word) name,
    SIM_ROUTER_MAP(SIM_ROUTER_ENUM)
#undef SIM_ROUTER_ENUM
};

/* What became of one job, told when it starts. */
struct sim_decision {
    mono_t decided_at;  /* its arrival, ns of simulated time */
    uint64_t job;       /* row of the evaluation, from 0 */
    unsigned level;     /* at ingress */
    double estimate_ms; /* negative: none */
    const char *reason; /* static text: the router's name or the predictor's reason */
    mono_t started_at;
    unsigned served_level; /* it was taken from */
    uint32_t worker;
};

/* What the predictor knows after a restart: all that a snapshot keeps, or nothing. */
#define SIM_RESTART_MAP(X)      \
    X(SIM_RESTART_NONE, "none") \
    X(SIM_RESTART_KEPT, "kept") \
    X(SIM_RESTART_LOST, "lost")

enum sim_restart {
#define SIM_RESTART_ENUM(name, word) name,
    SIM_RESTART_MAP(SIM_RESTART_ENUM)
#undef SIM_RESTART_ENUM
};

enum sim_fields { SIM_FIELDS_AUTO, SIM_FIELDS_OFF };

enum sim_queue_type { SIM_CLASSIC, SIM_QUORUM };

/* What `backend: proxy` holds of a backlog (backlog.h). Jobs at workers do not count. */
struct sim_intake {
    uint64_t window; /* waiting jobs from the intake; 0 = all, and the rest is ignored */
    uint64_t bytes;  /* intake.window_bytes */
    uint32_t
        per_worker; /* the window is at most this times the jobs that workers take; 0 = no limit */
    bool spills;    /* spill.enabled */
    uint32_t lane_window;           /* spill.window */
    uint64_t body_bytes;            /* of every job; 0 = its size in the trace, if it has one */
    enum sim_queue_type queue_type; /* for the caller, who derives `window` from it */
};

enum { SIM_GROUPS = 16, SIM_PREFETCH_MAX = 65535, SIM_RESERVE_AUTO = -1 };

struct sim_options {
    uint32_t workers; /* 1..1000000 */
    double load;      /* 0 = times as they are; else (0, 10] */
    enum sim_router router;
    uint32_t workers_later;   /* from the middle of the evaluation's arrivals on; 0 = as before */
    enum sim_restart restart; /* then */
    uint64_t
        window; /* so many are decided about and ordered at a time, those at workers included; the
                        others wait before it as they came; 0 = all */
    struct sim_intake intake; /* ignored if `window` is set */
    uint32_t prefetch;        /* jobs that a worker takes at a time; it runs them one by one */
    bool warm;                /* the history teaches the predictor */
    bool size_bins;           /* keys of the pipeline carry the size's bin */
    enum sim_fields fields;   /* the option key.fields */
    bool chain;               /* the option key.chain */
    bool fair;                /* share the workers between tenants; only with SIM_FLOW */
    bool by_priorities;       /* do that as the sidecar does, with tiers */
    uint64_t seed;            /* of SIM_RANDOM */
    int reserve;              /* slots or SIM_RESERVE_AUTO; only the order by keys has one */
    uint32_t split_workers;   /* SIM_SPLIT: the workers of the short keys; 0 = by their load */
    mono_t split_below;       /* SIM_SPLIT: a key's median that is not short; 0 = by the trace */
    struct hb_predictor_options predictor; /* its levels and default level are everybody's */
    struct hb_broker_options
        broker; /* lease_ns: 0 = none; levels: those of the predictor, whatever stands here;
                                        max_messages bounds what waits */

    /* Level for SIM_MAP; negative: none. */
    int (*map)(void *ctx, struct text key);
    /* The option max_running, only with SIM_FLOW: returns limit i of n_limits, and sets its kind. A limit of 0 is ignored,
     * because the run would never end. */
    uint32_t (*limit)(void *ctx, size_t i, struct text *kind);
    size_t n_limits;
    /* A group, below SIM_GROUPS, that the key's jobs are also summed up in. NULL: all are in group 0. */
    unsigned (*group)(void *ctx, struct text key);
    /* Called in the order of starts. NULL: nobody asks. */
    void (*decided)(void *ctx, const struct sim_decision *d);
    /* Called now and then with the jobs completed so far; false stops the run. NULL: nobody asks. */
    bool (*progress)(void *ctx, uint64_t n_done);
    void *ctx;
};

/* The defaults: 64 workers with a prefetch of 1, as it is, the pipeline's router and warm, the predictor's defaults, aging of
 * 5 s / 500 ms, no weights (8, 3, 1 if they are switched on), at most 5 million waiting. */
void sim_options_init(struct sim_options *o);

/* Only the order by keys has a reserve. */
static inline bool sim_can_reserve(const struct sim_options *o)
{
    return o->broker.order == HB_ORDER_SEPT && o->router == SIM_FLOW;
}

/* Of a set of jobs, in ms. Latency is completion - arrival, wait is start - arrival, slowdown is
 * latency / max(duration, 1 ms). Quantiles are nearest rank, of whole microseconds. */
struct sim_figures {
    uint64_t n; /* all others are 0 when this is */
    double mean_ms, p50_ms, p95_ms, p99_ms;
    double mean_wait_ms, max_wait_ms;
    double mean_slowdown;
};

/* Of a set of jobs, from arrival to start. */
struct sim_waits {
    uint64_t n;
    double mean_ms, p99_ms;
};

struct sim_window {
    struct sim_figures all, by_class[SIM_CLASSES];
};

/* The kinds that are split by a field at the end of a run, those that it explains best first. */
struct sim_choices {
    struct sim_choice {
        char kind[3 * HB_KEY_MAX + 1]; /* as people read it */
        char column[128 + 1];
        char name[128 + 16]; /* of the column and the view, such as "size of width" */
        double explains;
    } * v;
    size_t n;
};

struct sim_result {
    struct sim_figures all;
    struct sim_figures by_class[SIM_CLASSES]; /* short, medium, long: the true duration against the
                                                 terciles of the reference durations */
    struct sim_figures by_group[SIM_GROUPS];
    struct sim_waits
        by_tenant[SIM_TOP_TENANTS + 1]; /* the plan's top tenants; the last is all other jobs */
    struct sim_window *windows;         /* plan's number of them; a job is in that of its arrival */
    unsigned n_windows;

    double compress;            /* C; 1 = times as they are */
    mono_t ended_at;            /* the last completion */
    double utilisation;         /* work / (workers x ended_at) */
    uint64_t max_waiting;       /* the most that waited at once */
    uint64_t max_beyond_window; /* ... of them in front of the window */
    uint64_t intake_window;     /* as it applied to these workers */
    uint64_t spilled;           /* jobs that went through a spill queue */
    uint32_t split_workers;     /* SIM_SPLIT: both as they applied */
    mono_t split_below;
    uint64_t promotions;
    uint64_t died;    /* of the jobs: their last attempt was cut off by its lease, too */
    unsigned n_tiers; /* 1 without the sidecar's fair share */
    bool is_fair;     /* fair share applied */
    bool learns;      /* the predictor had a part in it */
    struct hb_predictor_stats predictor;
    struct sim_choices choices;
};

/* 0 with *out, to be freed with sim_result_fini; SIM_STOPPED; or negative with `e` set: a bad option
 * (named), the source's error, more waiting than max_messages, no memory. `s` is rewound and read once. */
enum { SIM_STOPPED = 1 };
int sim_run(const struct sim_plan *plan, const struct sim_source *s, const struct sim_options *o,
            struct sim_result *out, struct err *e) MUST_CHECK;
void sim_result_fini(struct sim_result *r);

#endif
