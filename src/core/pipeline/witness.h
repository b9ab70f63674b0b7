/*
 * A witness follows single jobs through a pipeline: it is told of each arrival, with the whole message, and of each
 * outcome, under the same id. The pipeline's observer, in contrast, sees only keys. The recorder is a witness.
 */
#ifndef HARBINGER_CORE_PIPELINE_WITNESS_H
#define HARBINGER_CORE_PIPELINE_WITNESS_H

#include "base/mono.h"
#include "core/pipeline/job.h"

#include <stdint.h>

struct decision;

/* Unique among replicas and restarts. A report can bring the outcome of a job that another process has taken. */
struct witness_id {
    uint64_t instance, number;
};

enum witness_outcome {
    WITNESS_OK,
    WITNESS_ERROR,     /* an attempt has failed; another one may follow */
    WITNESS_TIMEOUT,   /* an attempt was given up; another one may follow */
    WITNESS_DEAD,      /* the job was rejected, has expired, or has no attempt left */
    WITNESS_WITHDRAWN, /* the job went back to RabbitMQ, and gets a new id when it returns */
};

struct witness {
    /* `at` is the job's first arrival, which is in the past if the job has waited in a spill queue. */
    void (*arrived)(void *ctx, struct witness_id id, const struct job *job,
                    const struct decision *decision, mono_t at);
    /* `duration_ms` is negative if it is not known. It may then follow with a second WITNESS_OK. `now` is in
     * the past if the report has waited for a batch. */
    void (*ended)(void *ctx, struct witness_id id, enum witness_outcome outcome, double duration_ms,
                  mono_t now);
    void *ctx;
    /* The job has ended, and its key would now have this hash (core/predict/value_key.h). May be NULL. */
    void (*valued)(void *ctx, struct witness_id id, uint32_t value_hash);
    /* An attempt that was told as WITNESS_OK has only asked to be run again. May be NULL. */
    void (*polled)(void *ctx, struct witness_id id);
};

#endif
