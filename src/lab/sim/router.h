/* Who says which level a job gets, and hands it to the delivery core. */
#ifndef HARBINGER_LAB_SIM_ROUTER_H
#define HARBINGER_LAB_SIM_ROUTER_H

#include "base/compiler.h"
#include "base/list.h"
#include "core/pipeline/scheduler.h"
#include "lab/sim/plan.h"

struct routed_job;

struct router {
    const struct sim_plan *plan;
    const struct sim_source *source;
    const struct sim_options *options; /* as they are used: router_adjust */
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    void (*died)(void *ctx,
                 struct routed_job *job); /* after its last attempt; set before router_init */
    void *ctx;
    mono_t counts_at;            /* when the tiers next learn the queue's length */
    const struct sim_job *shown; /* the job of the latest view for the pipeline */
    uint16_t *by_key;            /* what is known of it; ROUTER_NEW at first */
};

/* A job from its arrival to its completion; the router writes the decision. */
struct routed_job {
    struct routed_job *next; /* among the free ones, or in a line (line.h) */
    struct sim_job job;
    mono_t arrived_at, duration, started_at;
    uint64_t row;
    double estimate_ms; /* negative: none */
    const char *reason;
    uint16_t window;
    uint8_t level, class, group;
    struct hb_message *message; /* while it is in the broker */

    /* Between the handout and the start. */
    uint64_t id, token;
    uint8_t served_level;

    /* backlog.c */
    uint8_t held_from, kept_as; /* the lane that it came from; the quota that it counts against */
    mono_t received_at;         /* it left the intake */
    struct list held;
};

/* The options with what the kind of router demands of the core. 0, or negative with `e` set: a bad
 * option. */
int router_adjust(const struct sim_plan *plan, struct sim_options *o, struct err *e) MUST_CHECK;

/* Borrows all; `o` has been adjusted. 0, or negative with `e` set. Call router_fini in either case. */
int router_init(struct router *r, const struct sim_plan *plan, const struct sim_source *source,
                const struct sim_options *o, struct err *e) MUST_CHECK;
void router_fini(struct router *r);

/* Returns 0 or ERR_NOMEM. */
int router_list_choices(struct router *r, struct sim_choices *out) MUST_CHECK;

/* The duration of a job of the history. */
void router_teach(struct router *r, const struct sim_job *job, mono_t at);

/* An outcome of scheduler_submit. `to`, whose job is set, is its owner in the core; decision, class and
 * group are written. */
int router_submit(struct router *r, struct routed_job *to, mono_t waited_for,
                  mono_t now) MUST_CHECK;

/* The name by which the scheduler knows the job's tenant. Jobs without one share a name. */
struct text router_tenant(const struct sim_job *job, char scratch[JOB_SCRATCH_BYTES]);

/* Takes a waiting job out of the core again. */
void router_withdraw(struct router *r, struct routed_job *job);

/* See pipeline_note_arrival. */
void router_note_arrival(struct router *r, const struct routed_job *job, mono_t now);

/* The estimate in ms by which the job is spilled: negative if its kind has only a guess. The job is not counted. */
double router_own_estimate(struct router *r, const struct routed_job *job, mono_t now);

#endif
