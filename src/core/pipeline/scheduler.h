/*
 * The scheduler joins a pipeline and a broker. The pipeline estimates each submitted job, the broker orders
 * the waiting jobs, and the pipeline learns the duration of each job that a worker acknowledges.
 *
 * If the pipeline has tiers, as in a simulation of the sidecar, they divide each rank and take the place of tenants.
 *
 * It does not know where a job comes from, so several intakes can feed one scheduler. The module is pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_SCHEDULER_H
#define HARBINGER_CORE_PIPELINE_SCHEDULER_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/mono.h"
#include "base/notifier.h"
#include "core/pipeline/pipeline.h"
#include "core/policy/limits.h"

#include <harbinger/broker.h>

#include <stdint.h>

struct scheduler;

struct scheduler_options {
    struct pipeline *pipeline;       /* borrowed; it must have as many levels as the broker */
    struct hb_broker_options broker; /* its `workload` is ignored: the pipeline's is used */
    unsigned first_level;            /* the pipeline's levels before this one are served like it */

    /* A message with an owner has left the broker (struct hb_broker_events). May be NULL. */
    void (*ended)(void *ctx, void *owner, const struct hb_end *end, int64_t now);
    void *ctx;
};

/* Returns NULL with `err` set if memory is short or an option is out of range. */
struct scheduler *scheduler_new(const struct scheduler_options *o, struct err *err) MUST_CHECK;
void scheduler_free(struct scheduler *s);

/* Workers pull from this broker and settle at it. Submit only through scheduler_submit. */
struct hb_broker *scheduler_broker(struct scheduler *s);
struct pipeline *scheduler_pipeline(struct scheduler *s);

/* Whether a job can overtake others because of its kind or its tenant, or soon will. */
bool scheduler_reorders(const struct scheduler *s);

/* Notifies when a job becomes available to pull. A subscriber must not call the broker from its callback. */
struct notifier *scheduler_available(struct scheduler *s);

struct scheduler_message {
    const struct job *job;
    struct hb_bytes payload, headers; /* copied */
    void *owner;                      /* NULL if only the broker has the message */
    int64_t ttl_ns;                   /* HB_TTL_DEFAULT, 0 for no limit, or the limit */
    mono_t waited_for; /* how long ago it first arrived, if it has waited elsewhere since */
    uint8_t rank;      /* higher ranks are served first */

    /* scheduler_submit writes the rest. */
    uint64_t id;                /* never 0 */
    struct hb_message *message; /* the handle of a message that has an owner */
    unsigned level;
    const char *reason; /* static text */
    double estimate_ms; /* negative if there is none */
};

/* Returns HB_BROKER_OK, FULL or NOMEM. Where the producer's priority p applies, the job gets the level
 * levels - 1 - p, or 0 if that is negative. */
int scheduler_submit(struct scheduler *s, struct scheduler_message *m, mono_t now) MUST_CHECK;

/* Gives a waiting job with an owner the key that it would get now. Returns its handle, which may be a new one. */
struct hb_message *scheduler_change_key(struct scheduler *s, struct hb_message *m,
                                        const struct job *job, mono_t now) MUST_CHECK;

/* Like hb_broker_ack, for a duration that the worker has not stated: it is the time until the ack. The worker may have skipped
 * the job, so the pipeline does not learn every such duration (core/predict/instant_acks.h). */
int scheduler_ack_timed(struct scheduler *s, const struct hb_settlement *ack,
                        mono_t now) MUST_CHECK;

/* A *passed* job goes from RabbitMQ to a worker without waiting here. The pipeline counts it and learns from it as from
 * a submitted one, and its id is from the same sequence. */
struct scheduler_passed {
    uint64_t id;
    struct decision decision;
    struct hb_lesson lesson; /* points into `decision` */
};

/* `waited_for` is as in struct scheduler_message. */
void scheduler_pass(struct scheduler *s, const struct job *job, mono_t waited_for, mono_t now,
                    struct scheduler_passed *out);
/* The lesson's duration is timed as for scheduler_ack_timed, or negative if it is not known. */
void scheduler_end_passed(struct scheduler *s, uint64_t id, enum job_listener_outcome outcome,
                          const struct hb_lesson *lesson, mono_t now);

/* Tells the scheduler about the jobs that wait in RabbitMQ: how many have no estimate, and the sum of the others'
 * estimates. A job without an estimate counts as a mean job. The values hold until the next call. */
void scheduler_set_backlog_elsewhere(struct scheduler *s, uint64_t n_unknown, double known_work_ms);
enum { SCHEDULER_RESERVE_AUTO = -1 };

/* Sets the option sept.reserve, and how many jobs the workers can run at once (0 if that is not known). A pull can then find
 * no job although some wait. Pull again after a job has arrived or ended, and after calling hb_broker_tick at the time that it
 * has asked for. scheduler_available notifies of all three. */
void scheduler_set_reserve(struct scheduler *s, int wanted, uint32_t slots);
/* A job's kind is the label in its key. */
struct text scheduler_kind_of(struct hb_key key);
/* Replaces the limits on running jobs, which name each kind once. A pull can then find no job although some wait, until a job
 * ends. Returns 0, or ERR_NOMEM if nothing has changed. */
int scheduler_set_limits(struct scheduler *s, const struct kind_limit *limits, size_t n) MUST_CHECK;
bool scheduler_has_limits(const struct scheduler *s);
/* Whether fair share or a limit can make it pass over any number of waiting jobs. */
bool scheduler_has_tenants_or_limits(const struct scheduler *s);

/* While it is paused, no worker gets a job. */
void scheduler_pause(struct scheduler *s, bool is_paused);

#endif
