/*
 * Finds which jobs of a timeline were sent by others, so that a replay can send each when its sender would have.
 *
 * Celery's headers name a task, the task that has sent it, and its group. A job follows the latest attempt of the same task, or
 * else its sender, by the time that was measured from that job's start. A chord's callback names only the member that ended
 * last, and follows the ends of all members.
 *
 * A job that another task has sent is a *step*, and the jobs that are linked to a step are a *workflow*. It lasts from its first arrival
 * to its last end.
 *
 * A task that is retried is compared once, from the arrival of its first attempt to the end of its last. The time of a retry with a
 * countdown says nothing about the order, so the comparison then ends with the attempt before it. The record gives the attempts of any
 * other job a common name too, if that comes back with its id (struct lineage).
 *
 * A step is *unplaced* if its sender has run where this daemon cannot see it: on other workers, behind another replica, or behind a chord
 * that Celery has to poll. So is each task of Airflow, whose scheduler sends the next one when the previous ones have ended. A replay of
 * such steps overstates the gain. Other producers do not say what a job has waited for, so the
 * replay keeps its time of arrival, unless doubt.h sees from the times that this is wrong.
 */
#ifndef HARBINGER_CORE_GAIN_WORKFLOWS_H
#define HARBINGER_CORE_GAIN_WORKFLOWS_H

#include "core/gain/timeline.h"

/* The job `to` arrives no sooner than `delay` after the start of the job `from`. Both are indexes into the timeline. */
struct job_link {
    uint32_t from, to;
    mono_t delay;
};

struct workflows {
    struct job_link *links; /* by `from` */
    size_t n_links;
    size_t n_sent;     /* the steps */
    size_t n_unplaced; /* jobs whose arrival may depend on the order in a way that no link shows */
};

/* Sets the members of each job that refer to this header, and counts each retried task once.
 * Returns 0 or ERR_NOMEM. Call workflows_fini in either case. */
int workflows_find(struct workflows *w, struct timeline *t,
                   const struct waits_record *record) MUST_CHECK;
void workflows_fini(struct workflows *w);

/* Sums up the workflows of the replayed timeline, which must still be in the order of arrival. Returns 0 or ERR_NOMEM. */
int workflows_sum_up(const struct workflows *w, const struct timeline *t,
                     struct gain_workflows *out) MUST_CHECK;

#endif
