/*
 * The short workers in a replay: their slots and their queue. The pipeline chooses each job's queue as it does in the daemon
 * (core/pipeline/short_jobs.h), and this module supplies the facts for that.
 *
 * The slots are taken from the pool, not added to it. They run all jobs while the predictor learns or no other worker is left, and a
 * slot that is busy then turns short when its job has ended.
 *
 * The daemon also gives the slots back while deadlines are tight. The replay does not follow that, and only notes that it would happen.
 */
#ifndef HARBINGER_CORE_GAIN_SHORT_SLOTS_H
#define HARBINGER_CORE_GAIN_SHORT_SLOTS_H

#include "core/pipeline/pipeline.h"

/* All zero stands for no short worker. Only short_slots.c changes the fields. */
struct short_slots {
    struct pipeline *pipeline;
    struct short_jobs *jobs;
    uint32_t *queue; /* the jobs' numbers; `n_waiting` of them wait from `first` on */
    size_t first, n_waiting;
    unsigned n_slots, n_kept, n_busy;
    mono_t reviews_at;
    bool is_open;
    bool has_met_deadline; /* for which the daemon would have given the slots back */
};

/* What the other workers and their queue do at one moment. */
struct short_slots_others {
    unsigned n_busy;
    unsigned n_slow; /* of those, with a job of at least SHORT_SLOTS_SLOW */
    size_t n_ready;  /* jobs that no worker has taken */
};

#define SHORT_SLOTS_SLOW (1 * MONO_S) /* a worker's status lists such a job */

/* It borrows the pipeline. Returns 0 or ERR_NOMEM. Call short_slots_fini in either case, after the pipeline's last use. */
int short_slots_init(struct short_slots *s, struct pipeline *pipeline, unsigned n_slots,
                     size_t n_jobs) MUST_CHECK;
void short_slots_fini(struct short_slots *s);

/* Call it whenever jobs have ended or the pool has changed. Returns how many of the `workers` are left for the work queue. */
unsigned short_slots_divide(struct short_slots *s, unsigned workers,
                            struct short_slots_others others, mono_t now);
/* Whether a new job goes to the short queue. Call it just before the job is submitted. */
bool short_slots_want(struct short_slots *s, const struct job *job,
                      struct short_slots_others others, const struct deadlines *deadlines,
                      mono_t now);
/* Each job may be added once. */
void short_slots_add(struct short_slots *s, uint32_t number);
/* Returns false unless a job waits and a slot is free. */
bool short_slots_start(struct short_slots *s, uint32_t *number);
void short_slots_end(struct short_slots *s);

/* A job with a lower estimate is short now. It is 0 without short workers. */
double short_slots_below_ms(const struct short_slots *s);

#endif
