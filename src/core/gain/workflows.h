/*
 * Finds which jobs of a timeline were sent by others, so that a replay can send each when its sender would have.
 *
 * Celery's headers name a task, the task that has sent it, and its group. A job follows the latest attempt of the same task, or
 * else its sender, by the time that was measured from that job's start. A chord's callback names only the member that ended
 * last, and follows the ends of all members.
 *
 * Jobs that are linked in this way are a *workflow*. It lasts from its first arrival to its last end.
 *
 * The replay cannot place a step whose sender has run where this daemon cannot see it: on other workers, behind another replica, or
 * behind a chord that Celery has to poll. If a fifth of the jobs are such steps, or many workflows are unfinished, the verdict says not
 * to rely on the comparison.
 *
 * Other producers do not say what a job has waited for, so the replay keeps its time of arrival. The gain is then too high if a producer
 * sends its next job only when the previous one has ended. In one run with Airflow, which does that with the tasks of a DAG, the
 * comparison claimed 35 % where a plain queue beside it showed 13 %.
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
    size_t n_sent;     /* the jobs that links lead to, without further attempts */
    size_t n_unplaced; /* jobs whose arrival may depend on the order in a way that no link shows */
};

/* Sets each job's `first_link`, `n_senders` and `workflow`. Returns 0 or ERR_NOMEM. Call workflows_fini in either case. */
int workflows_find(struct workflows *w, struct timeline *t,
                   const struct waits_record *record) MUST_CHECK;
void workflows_fini(struct workflows *w);

/* Sums up the workflows of the replayed timeline, which must still be in the order of arrival. Returns 0 or ERR_NOMEM. */
int workflows_sum_up(const struct timeline *t, struct gain_workflows *out) MUST_CHECK;

#endif
