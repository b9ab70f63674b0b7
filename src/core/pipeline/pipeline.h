/*
 * The pipeline decides how urgent a job is, and learns from the durations of finished jobs. The daemon, the
 * simulator and the tests share it.
 *
 *   job ─► key ─► prediction ─► decision        pipeline_decide, then pipeline_commit
 *   duration ─► predictor                       pipeline_report for a worker's report, pipeline_learn for an ack
 *
 * The mode changes only the level of a job, never what is delivered or learned (paper 3.4, 3.9):
 *   static      the level that the user's map gives to the job's label, or else the default level
 *   shadow      the default level (under SEPT the last one); the prediction is still made and scored
 *   predictive  the predicted level, or else the default level
 *
 * The module is pure. The caller passes a monotonic time, and the seeds are options.
 */
#ifndef HARBINGER_CORE_PIPELINE_PIPELINE_H
#define HARBINGER_CORE_PIPELINE_PIPELINE_H

#include "base/buf.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/mono.h"
#include "core/pipeline/id.h"
#include "core/pipeline/job.h"
#include "core/pipeline/key.h"
#include "core/pipeline/report.h"

#include <harbinger/broker.h>
#include <harbinger/predictor.h>

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum pipeline_mode { PIPELINE_STATIC, PIPELINE_SHADOW, PIPELINE_PREDICTIVE };

/* Whether the priority that a producer set itself stands. `nonzero`: Celery sends 0 where its user
 * set none. */
enum pipeline_respect { PIPELINE_RESPECT_NEVER, PIPELINE_RESPECT_NONZERO, PIPELINE_RESPECT_ALWAYS };

/* What may change while running. Everything is borrowed and must outlive the pipeline, or its
 * replacement by pipeline_set_rules. */
struct pipeline_rules {
    enum pipeline_mode mode;
    enum pipeline_respect respect_priority;
    struct key_rules key;
    double max_duration_ms; /* longer reports are refused (they are the work of another clock) */

    /* The level for a label in static mode; negative: none. NULL: no map. */
    int (*static_level)(const void *ctx, struct text label);
    const void *static_ctx;
};

/* What the pipeline has decided about one job. */
struct decision {
    unsigned level;     /* 0 is served first */
    const char *reason; /* why the job has this level; static text */
    double estimate_ms; /* the duration to order the job by; negative if there is none */
    bool keep_priority; /* the producer's priority applies instead of `level` */
    uint8_t priority;   /* the producer's priority; larger is served first */
    struct hb_prediction prediction; /* what the predictor said, whatever the mode made of it */
    struct key key;
};

/* Is called for each committed decision and each learned duration. The journal uses it. Either all of the
 * functions are set, or none. */
struct pipeline_observer {
    void (*decided)(void *ctx, const struct decision *t, mono_t now);
    void (*learned)(void *ctx, const struct hb_lesson *lesson, mono_t now);
    void (*timed_out)(void *ctx, struct hb_key key, struct hb_key parent, double at_least_ms,
                      mono_t now);
    void *ctx;
};

struct pipeline_options {
    struct pipeline_rules rules;
    struct hb_predictor_options predictor; /* levels and default_level are the pipeline's too */
    size_t remembered_ids;                 /* 0..2^27 */
    uint64_t instance;                     /* random; differs between replicas and restarts */
    struct hash_seed seed;                 /* random */
    struct pipeline_observer observer;
};

/* What became of a report. All but the first teach no duration; by the rule SEPT, an error and a
 * timeout may. */
#define PIPELINE_REPORT_MAP(X)                                                                \
    X(PIPELINE_LEARNED, "learned")                                                            \
    X(PIPELINE_ERROR, "error")         /* the job failed */                                   \
    X(PIPELINE_TIMEOUT, "timeout")     /* the job was given up: its key is marked censored */ \
    X(PIPELINE_DUPLICATE, "duplicate") /* this id was learned already */                      \
    X(PIPELINE_MALFORMED,                                                                     \
      "malformed") /* no JSON, wrong types, no duration, an id of another form */             \
    X(PIPELINE_NEGATIVE, "negative") /* duration below zero */                                \
    X(PIPELINE_TOO_LONG, "too_long") /* duration above max_duration_ms */                     \
    X(PIPELINE_NO_KEY, "no_key")     /* no key, or one that is not in printed form */

enum pipeline_report_result {
#define PIPELINE_REPORT_ENUM(name, word) name,
    PIPELINE_REPORT_MAP(PIPELINE_REPORT_ENUM)
#undef PIPELINE_REPORT_ENUM
        PIPELINE_N_RESULTS
};

/* The word of the list above; never NULL. */
const char *pipeline_report_result_name(enum pipeline_report_result r);

/* Why a message has its level: the predictor's reasons, and three of the pipeline's own. */
#define PIPELINE_REASON_STATIC   "static"
#define PIPELINE_REASON_SHADOW   "shadow"
#define PIPELINE_REASON_PRODUCER "producer_priority"

/* What the durations are counted by: upper edges in ms; one more count is for what is longer. */
#define PIPELINE_N_DURATION_BOUNDS 13
extern const double pipeline_duration_bounds_ms[PIPELINE_N_DURATION_BOUNDS];

struct pipeline_stats {
    uint64_t jobs;                    /* decided */
    uint64_t by_level[HB_LEVELS_MAX]; /* ... with this level */
    uint64_t kept_priority;           /* ... whose producer's priority stands (not in by_level) */
    uint64_t
        by_predicted[HB_LEVELS_MAX]; /* jobs by the level that predictive mode would give them */
    uint64_t durations[PIPELINE_N_DURATION_BOUNDS + 1]; /* learned */
    double duration_ms;                                 /* their sum */
    uint64_t reports[PIPELINE_N_RESULTS]; /* elements of reports, by what became of them */
    uint64_t no_id;        /* learned without an id, so that a duplicate cannot be told */
    uint64_t settled;      /* learned by pipeline_learn */
    uint64_t overrun;      /* marked by pipeline_censor */
    size_t remembered_ids; /* now */
};

struct pipeline;

/* NULL with `err` set when memory is short or an option is out of range. Free with pipeline_free. */
struct pipeline *pipeline_new(const struct pipeline_options *o, struct err *err) MUST_CHECK;
void pipeline_free(struct pipeline *pl);

/* New rules from now on; what was learned stays. */
void pipeline_set_rules(struct pipeline *pl, const struct pipeline_rules *rules);

/* The predictor, for its stats, its keys and its snapshot. Belongs to the pipeline. */
struct hb_predictor *pipeline_predictor(struct pipeline *pl);
const struct pipeline_stats *pipeline_stats(struct pipeline *pl);

/* Decides about a job. The job is not counted yet, because a full backend may refuse it. */
void pipeline_decide(struct pipeline *pl, const struct job *job, mono_t now, struct decision *out);

/* Writes the id under which a worker reports the job, and returns its length. Call it before the commit. */
size_t pipeline_print_id(const struct pipeline *pl, const struct decision *decision,
                         char out[ID_PRINT_BYTES]);

/* Records that a backend has taken the job. */
void pipeline_commit(struct pipeline *pl, const struct decision *decision, mono_t now);

/* Sets decision->level and decision->reason from a prediction, according to the mode. */
void pipeline_choose_level(const struct pipeline *pl, const struct hb_prediction *p,
                           struct text label, struct decision *decision);

/* What the pipeline would let a message of this key be ordered by now, in ms; negative: nothing, as in all
 * modes but the predictive one. Changes nothing. */
double pipeline_estimate(struct pipeline *pl, struct hb_key key, struct hb_key parent);

/* Learns from one report body (one object or a list), or from one report that came as fields (NULL:
 * it was none). */
void pipeline_report_body(struct pipeline *pl, const char *body, size_t n, mono_t now);
void pipeline_report(struct pipeline *pl, const struct report *report, mono_t now);

/* Learns the duration of a settled attempt, and scores what was predicted for it. One above
 * max_duration_ms counts as a report that is too long. */
void pipeline_learn(struct pipeline *pl, const struct hb_lesson *lesson, mono_t now);

/*
 * An attempt failed after lesson->duration_ms. By the rule SEPT that is learned when it is longer
 * than what is expected of the key: in an outage short jobs hang until they give up, and others wait
 * for their workers. A quick failure would make a long job look short. The paper learns from none.
 */
void pipeline_learn_failure(struct pipeline *pl, const struct hb_lesson *lesson, mono_t now);

/* Learns from a job of a log, done before this pipeline was there, as if it had been submitted at `at` and its
 * duration were known by then. Counts and observer do not hear of it. */
void pipeline_learn_history(struct pipeline *pl, const struct job *job, double duration_ms,
                            mono_t at);

/* An attempt ran out of its lease: its key is marked. */
void pipeline_censor(struct pipeline *pl, struct hb_key key, struct hb_key parent, double lease_ms,
                     mono_t now);

/* Signs that the sidecar is of no use as it is set up, looked at over the latest whole period of 60
 * s. */
struct pipeline_advice {
    bool no_reports; /* messages pipeline (at least 20) and not one report came */
    bool one_key;    /* all of at least 100 messages had the same key */
};

/* Call it at least once per second; fills *out and returns true when a period has just ended. */
bool pipeline_advise(struct pipeline *pl, mono_t now, struct pipeline_advice *out);

#endif
