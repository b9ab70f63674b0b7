/*
 * A job listener follows single jobs through a pipeline: it is told of each arrival, with the whole message, and of each
 * outcome, under the same id. The pipeline's observer, in contrast, sees only keys. The recorder is a job listener.
 */
#ifndef HARBINGER_CORE_PIPELINE_JOB_LISTENER_H
#define HARBINGER_CORE_PIPELINE_JOB_LISTENER_H

#include "base/mono.h"
#include "core/pipeline/job.h"

#include <stdint.h>

struct decision;

/* Unique among replicas and restarts. A report can bring the outcome of a job that another process has taken. */
struct job_listener_id {
    uint64_t instance, number;
};

enum job_listener_outcome {
    JOB_LISTENER_OK,
    JOB_LISTENER_ERROR,     /* an attempt has failed; another one may follow */
    JOB_LISTENER_TIMEOUT,   /* an attempt was given up; another one may follow */
    JOB_LISTENER_DEAD,      /* the job was rejected, has expired, or has no attempt left */
    JOB_LISTENER_WITHDRAWN, /* the job went back to RabbitMQ, and gets a new id when it returns */
};

struct job_listener {
    /* `at` is the job's first arrival, which is in the past if the job has waited in a spill queue. */
    void (*arrived)(void *ctx, struct job_listener_id id, const struct job *job,
                    const struct decision *decision, mono_t at);
    /* `duration_ms` is negative if it is not known. It may then follow with a second JOB_LISTENER_OK. `now` is in
     * the past if the report has waited for a batch. */
    void (*ended)(void *ctx, struct job_listener_id id, enum job_listener_outcome outcome,
                  double duration_ms, mono_t now);
    void *ctx;
    /* The job has ended, and its key would now have this hash (core/predict/value_key.h). May be NULL. */
    void (*valued)(void *ctx, struct job_listener_id id, uint32_t value_hash);
    /* An attempt that was told as JOB_LISTENER_OK has only asked to be run again. May be NULL. */
    void (*polled)(void *ctx, struct job_listener_id id);
};

#endif
