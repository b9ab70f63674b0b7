/*
 * Keeps a flood of short jobs from starving the later levels of a priority queue. While a level is *flooded*, its new jobs get the last
 * level, and so do those of the levels after it.
 *
 * The budget of overdue.h cannot do that alone. It watches only the last level's jobs that this process has published, and it grows
 * with the backlog, which a flood lengthens. This rule needs to know no waiting job, so it also protects a job of a middle level, of
 * another replica or of an earlier process. It looks only at what the workers report, for the jobs of all replicas.
 *
 * A level has a *stretch* for as long as that level and the earlier ones have had more than 70 % of the reported work, and the queue
 * has not been empty. The level is flooded for the rest of its stretch once both of these hold:
 *
 *   the stretch has lasted for twice a long job's estimate plus 2 s, and its jobs have taken at least as long
 *   this process's jobs in the stretch have taken twice the work of its waiting long jobs
 *
 * A *long job* is one that belongs in the last level. The second limit is fixed after the stretch's first 0.5 s, in which a burst can
 * arrive, so it does not grow as a flood goes on. The later levels therefore get 30 % of the work in every stretch that has ended, and the
 * current stretch admits new jobs for a limited time. The earlier levels stay open, so a few very short jobs still pass a flood of
 * longer ones.
 *
 * A demoted job counts for the level that it was due. That is all that another replica's id shows. It also keeps a flood that has the
 * queue to itself in its order of arrival.
 *
 * The rule learns of a flood from reports. So a burst that is forwarded before its stretch has lasted long enough goes ahead as a whole.
 *
 * Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_FLOODS_H
#define HARBINGER_CORE_PIPELINE_FLOODS_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stdint.h>

enum { FLOODS_JOBS = 1 << 16 }; /* the levels of so many of the latest jobs are remembered */

/* An attempt that has ended. */
struct floods_report {
    uint64_t number;    /* 0 for another process's job */
    unsigned level;     /* the predicted one, which counts unless the job is remembered */
    double duration_ms; /* negative if it is not known */
};

struct floods;

/* Returns NULL if memory is short. Release it with free(). */
struct floods *floods_new(unsigned n_levels) MUST_CHECK;

/* Jobs are numbered from 1 without gaps. `level` is the one that the job was due, and `estimate_ms` is negative if there is none. */
void floods_published(struct floods *f, uint64_t number, unsigned level, double estimate_ms);
void floods_reported(struct floods *f, struct floods_report report, mono_t now);
/* Ends every stretch. Call it when the waiting jobs get new levels. */
void floods_start_over(struct floods *f);
/* The queue has been empty. At most the latest `n_left` jobs have entered it since. */
void floods_drained(struct floods *f, uint64_t n_left);

/* Whether a new job of this level, which is not the last, must take the last level instead. */
bool floods_bar(const struct floods *f, unsigned level);

#endif
