/*
 * Finds the steps of a *loop*: Celery tasks of one kind, each of which sends the next, as in a backfill.
 *
 * A step that overtakes only brings the next one sooner, so the loop is one long job. The first two steps are not recognised,
 * because only tasks that have a parent are remembered.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_LOOPS_H
#define HARBINGER_CORE_PIPELINE_LOOPS_H

#include "base/hash.h"
#include "core/pipeline/job.h"
#include "core/pipeline/seen.h"

/* It starts zeroed. */
struct loops {
    struct seen *steps; /* NULL until the first one, or if memory is short */
};

struct loop_step {
    uint64_t name; /* a hash of its task and its kind; 0 unless a task has sent it */
    bool continues;
};

struct loop_step loops_judge(const struct loops *l, const struct hash_seed *seed,
                             const struct job *job, struct text kind);
void loops_note(struct loops *l, struct loop_step step);
void loops_fini(struct loops *l);

#endif
