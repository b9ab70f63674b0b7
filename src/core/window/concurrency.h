/*
 * Infers how many jobs a worker runs at once, and how long each job takes, from deliveries and acks alone.
 * The module is pure and allocates nothing.
 *
 * The model is a worker with `slots` handlers that starts jobs in the order of delivery and acks each one
 * after the work. A job then starts when it becomes one of the `slots` oldest unacked jobs, and its duration
 * is the time from then until its ack. There are two kinds of evidence for `slots`:
 *
 *   Position.  The position of an ack is that of its job among the unacked ones. A worker with c handlers
 *              never acks a position above c, so each position is a lower bound. This works when durations vary.
 *
 *   Timing.    Jobs of equal length finish in order, whatever the concurrency. But a job that was delivered
 *              to a free slot has not waited, so its time is a baseline for its kind. If the worker has more
 *              handlers than `slots`, jobs delivered beyond the slots start earlier than the model says, and
 *              appear shorter than their baseline by the ratio of the two numbers (Little's law). A verdict
 *              compares the two after about `slots` such jobs.
 *
 * The duration of a job that was delivered beyond the slots is reported only after a verdict has confirmed
 * the slots.
 */
#ifndef HARBINGER_CORE_WINDOW_CONCURRENCY_H
#define HARBINGER_CORE_WINDOW_CONCURRENCY_H

#include "base/list.h"
#include "base/mono.h"

#include <stdint.h>

enum { CONCURRENCY_KINDS = 16, CONCURRENCY_POSITION_SCAN = 1024 };

#define DURATION_UNKNOWN ((mono_t)-1)

/* An unacked job. The caller owns the memory, and sets the first two fields. */
struct flight {
    uint64_t kind;   /* a hash of its key */
    mono_t estimate; /* the predictor's estimate, or DURATION_UNKNOWN */

    struct list link;
    mono_t sent_at;
    /* Its start by the model. It is DURATION_UNKNOWN while the job waits, and also if the job had to wait and
     * a change of `slots` has since made its start uncertain. */
    mono_t started_at;
    mono_t cost;    /* how long it is expected to occupy a slot, or DURATION_UNKNOWN */
    uint32_t ahead; /* the unacked jobs at its delivery */
    bool running;
    bool in_burst; /* it was delivered together with another job */

    bool is_short;       /* this and the rest are for window.h */
    mono_t overtaken_at; /* the first time that a younger job was acked while this was the oldest */
    uint32_t n_overtaken;
};

/* The running mean of the logarithm of a duration. */
struct baseline {
    double log_ns;
    uint32_t n;
};

struct kind_times {
    uint64_t kind;
    struct baseline baseline;
    double lowest_log_ns; /* of its baseline, or HUGE_VAL */
    mono_t cost;          /* a running mean of its durations by the model, or DURATION_UNKNOWN */
    mono_t longest;       /* a slowly decaying maximum of them */
    mono_t longest_fed; /* the same over jobs that waited inside the worker; 0 if there was none */
    mono_t fastest;     /* the least time from a delivery to its ack */
};

/* What the jobs that were delivered beyond the slots have shown since the latest verdict. */
struct concurrency_evidence {
    uint32_t n;
    double weight, sum;    /* of log(baseline / duration), weighted by its precision */
    double slower;         /* the same sum of squares, over the jobs that took longer than that */
    double baseline_error; /* the sum of weight / samples of the baseline */
    double expected, observed; /* the sums of the baselines and of the durations */
    double unexplained;        /* the durations of jobs without a baseline */
};

/* How close together a worker's acks have come. Each value implies the ones before it. An ack is *clumped* if it
 * follows the previous one in no time, although its kind of job is never that fast. */
enum ack_spacing {
    SPACING_APART,
    SPACING_SOME_CLUMPED, /* an ack has been clumped, so the worker can hold acks back */
    SPACING_MANY_CLUMPED, /* many recent acks were; only this value is ever taken back */
};

struct concurrency {
    uint32_t slots;
    bool confirmed;    /* the latest verdict found no more handlers than `slots` */
    mono_t round_trip; /* from a delivery to its ack, for a job that takes no time */

    struct list jobs;          /* struct flight, oldest first */
    struct list *first_queued; /* the oldest job that is not running; &jobs if there is none */
    uint32_t n_unacked, n_running;
    uint64_t n_settled; /* the jobs that were acked or otherwise removed */
    mono_t queued_cost; /* the sum over the jobs that are not running */

    uint32_t top_position[2]; /* the highest of this period and of the previous one */
    uint32_t n_positions;
    mono_t positions_until; /* the period does not end before this */

    struct kind_times kinds[CONCURRENCY_KINDS];
    unsigned n_kinds, next_kind;
    struct baseline any_kind;
    double noise, spread; /* the deviation of log durations within a kind, and over all kinds */
    mono_t mean_cost, longest; /* as in struct kind_times, over all kinds */

    bool overtakes; /* an ack has had a position above 1 */
    /* A job has been acked in no time after another. A kind without a baseline does not count, because it may be that short. */
    bool ends_together;
    enum ack_spacing spacing;
    mono_t acked_at;
    double clumped;  /* the share of recent acks that were clumped */
    uint32_t n_gaps; /* the acks that this share is made of, up to 16 */

    struct concurrency_evidence evidence;
};

enum concurrency_verdict {
    VERDICT_NONE,
    VERDICT_MORE,        /* `slots` has been raised */
    VERDICT_CONFIRMED,   /* jobs beyond the slots have waited */
    VERDICT_NO_BASELINE, /* their acks came in clumps, and too many of them have no baseline */
};

void concurrency_init(struct concurrency *c, uint32_t slots, mono_t round_trip);

/* Replaces the belief, and forgets the evidence. */
void concurrency_set_slots(struct concurrency *c, uint32_t slots);
/* Forgets the baselines too, because they were measured under the old belief. */
void concurrency_start_over(struct concurrency *c, uint32_t slots);

/* Lowers the belief, and withdraws the proof of more slots. */
void concurrency_take_back(struct concurrency *c, uint32_t slots);

/* `acks_early` says that the worker acks a job when it starts it. */
void concurrency_delivered(struct concurrency *c, struct flight *job, bool acks_early, mono_t now);

/* The job's position among the unacked ones, from 1. It counts no further than 1,025. */
uint32_t concurrency_position(const struct concurrency *c, const struct flight *job);

/* Learns from the ack of a job, before concurrency_removed. A baseline counts as evidence only if it has
 * `min_samples`; 0 collects no evidence. */
enum concurrency_verdict concurrency_acked(struct concurrency *c, const struct flight *job,
                                           uint32_t min_samples, mono_t now);

/* How long the job has run until now, or DURATION_UNKNOWN. */
mono_t concurrency_duration(const struct concurrency *c, const struct flight *job, mono_t now);

/* The job is settled in any way, and its slot is free. */
void concurrency_removed(struct concurrency *c, struct flight *job, mono_t now);

/* The longest estimate of a running job, or 0. */
mono_t concurrency_longest_estimate(const struct concurrency *c);
/* The longest time until the next ack that the running jobs explain. */
mono_t concurrency_longest_running(const struct concurrency *c);

/* The longest time before this job's ack that its work explains, or MONO_NEVER if that is not known. */
mono_t concurrency_longest_gap(const struct concurrency *c, const struct flight *job);

/* The least time from a delivery to its ack for the kind of this job, or MONO_NEVER. */
mono_t concurrency_fastest(const struct concurrency *c, const struct flight *job);

/* Whether the worker may have run the jobs that were delivered with this one before it wrote the ack. */
bool concurrency_may_lead_clump(const struct concurrency *c, const struct flight *job);

/* Whether its acks come in order and in clumps. */
bool concurrency_clumps(const struct concurrency *c);

/* Whether the worker holds acks back and sends them in order. It may work in parallel or in batches, and its
 * acks tell neither its concurrency nor durations. */
bool concurrency_is_hidden(const struct concurrency *c);

/* Whether its jobs differ so much in length that parallel ones would overtake each other. */
bool concurrency_jobs_vary(const struct concurrency *c);

/* Whether its jobs differ so much in length that positions alone show the concurrency. */
bool concurrency_positions_suffice(const struct concurrency *c);

/* Whether jobs seem to wait for slots that the worker does not have: the positions are far below the slots, and jobs take far
 * longer than they once did. */
bool concurrency_seems_too_high(const struct concurrency *c);
/* The jobs have really become slower, so their earlier times no longer count. */
void concurrency_accept_times(struct concurrency *c);

/* The highest position among the recent acks. */
uint32_t concurrency_proved(const struct concurrency *c);

#endif
