/* What the files of a queue share. */
#ifndef HARBINGER_DAEMON_QUEUE_INTERNAL_H
#define HARBINGER_DAEMON_QUEUE_INTERNAL_H

#include "daemon/backend/queue_depth.h"
#include "daemon/queue.h"

static inline const char *name_of(const struct queue *q)
{
    return q->options.conf->intake.queue;
}

static inline const struct queue_facts *facts_of(const struct queue *q)
{
    return q->topology.intake_facts;
}

/* queue.c */

/* Calls on_idle if the queue is drained. */
void queue_tell_if_idle(struct queue *q);

/* queue_intake.c */

struct losses_view queue_losses_view(const struct queue *q);
void queue_describe_to_intake(struct queue *q);
/* For confirms_timeout in struct backend_context. */
bool queue_confirms_timeout(void *ctx, mono_t overdue_at);
/* Whether the intake holds jobs, or has had any since the last call. */
bool queue_has_had_jobs(struct queue *q);

/* queue_own.c */

/* Call it after each topology check. It consumes the reports queue if that exists. Returns 0 or a negative code. */
int queue_take_reports(struct queue *q) MUST_CHECK;
/* Call it after each step of core/hold. It creates the reports queue when a report could come. */
void queue_review_reports(struct queue *q, mono_t now);
/* Whether the queue must not begin to hold, because a roll call could not count this daemon yet. */
bool queue_awaits_reports(const struct queue *q);
bool queue_reports_are_late(const struct queue *q);
void queue_own_fini(struct queue *q);

/* queue_state.c */

/* The waiting jobs that are neither in a queue of RabbitMQ nor in the backend. */
uint64_t queue_in_transit(const struct queue *q);

/* Whether workers that name work.queue at the proxy have been turned away, and that queue is still not there. */
bool queue_lacks_stand_in(const struct queue *q);

/* queue_bypass.c */

void queue_join_bypasses(struct queue *q);
/* Calls survey_connected as soon as it is known whether the queue is bypassed. */
void queue_survey_when_known(struct queue *q);
bool queue_may_create_intake(const struct queue *q);
/* Whether the queue must not begin to hold, because it may be bypassed. */
bool queue_awaits_marker(const struct queue *q);

#endif
