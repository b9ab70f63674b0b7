/*
 * Finds out whether the replay may be far off. It keeps each job's duration and its time of arrival, and the workers' time. So a comparison
 * is in doubt if another order would change one of those, or would change which jobs run at all. The first of these reasons is given:
 *
 *   expiring         A twentieth of the jobs have expired, or would in one of the orders.
 *   missed backlog   A fortieth as many jobs are missed (waits_follow, waits_moved_on), have lost their reports in an outage, or have
 *                    waited through a return to shadow mode. Fewer are enough if they have a tenth of the latency. So are lost slots
 *                    (waits_lose_slots) that may explain as much, and the chance by which a job of a short backlog sits through an outage.
 *   durations unseen A fifth of the jobs still wait, and none of their like has finished.
 *   short workers    They also serve other queues or replicas. Or, in a forecast, deadlines would at times take their slots back.
 *   rate limited     Much of the wait is that of jobs which have started with pauses between them.
 *   unseen work      A third of the latency was spent waiting for slots that ran no recorded job (slots.h). If the workers tell of
 *                    other queues, a tenth is enough, and so is a pause after each job.
 *   senders unseen   A fifth of the jobs are steps of workflows that the replay cannot place (workflows.h).
 *   unfinished       A fifth of the jobs are steps of workflows, and a fifth have not finished.
 *   callers wait     The backlog has kept its size while all its jobs were replaced, or has stayed level for long or lately, or many
 *                    arrivals follow another job's end.
 */
#ifndef HARBINGER_CORE_GAIN_DOUBT_H
#define HARBINGER_CORE_GAIN_DOUBT_H

#include "core/gain/replay.h"

/* Whether `n` of `all` jobs are enough to make their figures unreliable. */
static inline bool doubt_is_many(size_t n, size_t all)
{
    return n * 5 >= all;
}

/* The same for jobs that expire, or may. Those have the longest waits, so fewer are enough. */
bool doubt_do_many_expire(size_t n, size_t all);

/* The measured latency of some jobs, and the part of it that an outage or lost slots may have caused. */
struct doubt_weight {
    double all, missed;
};

void doubt_weigh_missed(struct doubt_weight *w, const struct timeline *t,
                        const struct timeline_job *j);
bool doubt_is_heavy(struct doubt_weight w);

/* Sets g->doubt from both orders of the timeline. The caller sets those about short workers beforehand. Returns 0 or ERR_NOMEM. */
int doubt_find(const struct replay_input *in, const struct gain_options *o,
               struct gain *g) MUST_CHECK;

#endif
