/*
 * Chooses between the work queue and the *short queue*, which only short workers consume.
 *
 * A job that is not short (core/predict/short_limit.h) goes to the work queue. A short one goes where it is expected to start first:
 *
 *   in the short queue   it waits for the jobs before it
 *   in the work queue    it waits for the short jobs there, and for the typical job times the share of the slots that run long ones
 *
 * So a trickle goes to the short workers, and a flood spreads over all. The second wait is overstated on purpose, because a full worker
 * can reserve the job although another is free.
 *
 * A wrong estimate blocks a short worker and the jobs behind it. So the short queue gets at most 60 s of work for each slot, or two
 * typical jobs if those take longer. It gets nothing while its workers are full and have ended no job for a twentieth of the typical
 * job, or 2 s. And it gets a job with a deadline only if that could outlast such a block, or the loss of the short worker.
 *
 * The module follows the latest jobs from their publish to their report. RabbitMQ's counts and the workers' statuses correct that for
 * lost reports, for older jobs, and for those of other replicas.
 *
 * Pure. It allocates nothing.
 */
#ifndef HARBINGER_CORE_PIPELINE_SHORT_JOBS_H
#define HARBINGER_CORE_PIPELINE_SHORT_JOBS_H

#include "base/mono.h"
#include "core/pipeline/short_place.h"
#include "core/predict/short_limit.h"

#include <stdint.h>

enum { SHORT_JOBS_FOLLOWED = 4096 };

/* A sick worker's jobs have reached another worker by then. */
#define SHORT_JOBS_LEAST_LIFE (60 * MONO_S)

struct short_jobs_facts {
    bool is_usable; /* the short queue takes jobs now */
    struct short_limit limit;
    uint32_t short_slots, other_slots;
    uint32_t short_ready, work_ready; /* at the latest counts */
    uint32_t other_slow; /* the ordinary workers' slots that are known to run a long job */
};

/* It starts zeroed. The owner keeps `facts` up to date, and only short_jobs.c changes the rest. */
struct short_jobs {
    struct short_jobs_facts facts;
    uint64_t newest;
    /* Of the jobs without a report, by their place. */
    double open_ms[SHORT_N_PLACES];
    uint32_t n_open[SHORT_N_PLACES];
    mono_t moved_at; /* a short worker has last ended a job, or got one while it had a free slot */
    float estimates_ms[SHORT_JOBS_FOLLOWED];
    uint8_t places[SHORT_JOBS_FOLLOWED];
};

/* Whether the estimate, which must be the job's own, is below the limit. A negative one is none. */
bool short_jobs_is_short(const struct short_jobs *j, double estimate_ms);
/* Whether a job that expires after this time, or MONO_NEVER, may wait in an empty short queue. */
bool short_jobs_lives_long_enough(const struct short_jobs *j, mono_t lives_for);
/* Returns the place of a new job, which is never SHORT_NOWHERE. Pass a negative estimate for a job that must not count as short. */
enum short_place short_jobs_choose(const struct short_jobs *j, double estimate_ms, mono_t lives_for,
                                   mono_t now);

/* Jobs have rising numbers above 0. */
void short_jobs_published(struct short_jobs *j, uint64_t number, enum short_place place,
                          double estimate_ms, mono_t now);
/* An attempt has ended, or the job has left its queue in another way. */
void short_jobs_ended(struct short_jobs *j, uint64_t number, mono_t now);
/* No job of this place up to this number waits or runs. */
void short_jobs_forget(struct short_jobs *j, enum short_place place, uint64_t up_to);

#endif
