/*
 * Lets RabbitMQ judge a consumer before it becomes a local one (local.h). The *trial* is a real subscription on the client's
 * own channel, so it runs with the client's credentials, and a refusal reaches the client in RabbitMQ's words.
 *
 * The trial has a tag of its own, a prefetch of 1 and the lowest priority. So it gets a job only if the service's
 * subscription is full or not there yet, and then only one. That job goes to the client as any passed one does. The
 * service's jobs follow when cancel-ok has come, because until then such a job may be on its way. A client may count on being
 * served from its consume-ok on, so that answer is held back until RabbitMQ says anything else on the channel.
 *
 * The proxy cancels the trial as soon as that does no harm. RabbitMQ deletes an auto-delete queue with its last consumer, so
 * another subscription must be there first. A quorum queue marks a delivery that crosses a cancel, so there the trial must
 * have its job, or have been quiet for a moment. Where a cancel could strand that job (linger.h), the trial stays until
 * the client settles it. It is full, so the service's jobs need not wait for its end.
 *
 * broker.max_attempts does not count the attempt of a trial's job. After the trial the proxy restores the channel's prefetch. If the
 * worker has set none, that overrides RabbitMQ's default_consumer_prefetch.
 */
#ifndef HARBINGER_IO_PROXY_TRIAL_H
#define HARBINGER_IO_PROXY_TRIAL_H

#include "io/proxy/chan.h"

/* Starts a registered consumer. Returns SWALLOW, or negative as a handler. */
int trial_begin(struct proxy_consumer *c, bool unasked) MUST_CHECK;
/* Tries a consumer again if it is local: at once if `now` is set and it can, else later. 0 or ERR_NOMEM. */
int trial_repeat(struct proxy_consumer *c, bool now) MUST_CHECK;
/* Does what is due for the channel's trials. Returns when to call it again, or MONO_NEVER. */
mono_t trial_step(struct chan *ch);

/* The client cancels the consumer. Returns SWALLOW if the trial's end will answer it, else FORWARD or ERR_NOMEM. */
int trial_client_cancels(struct proxy_consumer *c) MUST_CHECK;

/* Sends the consume-ok that is held back, if there is one. Call it before the client gets another method. 0 or ERR_NOMEM. */
int trial_announce(struct chan *ch) MUST_CHECK;

/* The consumer whose trial has this tag, or NULL. */
struct proxy_consumer *trial_find(struct chan *ch, struct text tag);

/* What RabbitMQ says to a trial: consume-ok, basic.cancel and cancel-ok. They return SWALLOW or ERR_NOMEM, and the last one
 * may free the consumer. */
int trial_accepted(struct proxy_consumer *c, bool unasked) MUST_CHECK;
int trial_revoked(struct proxy_consumer *c) MUST_CHECK;
int trial_ended(struct proxy_consumer *c) MUST_CHECK;
/* A job has come with RabbitMQ's delivery tag `id`. 0 or ERR_NOMEM. */
int trial_delivered(struct proxy_consumer *c, uint64_t id) MUST_CHECK;
/* RabbitMQ is about to hear that the trial's job is settled, or that all jobs of the channel are requeued. 0 or ERR_NOMEM. */
int trial_job_ends(struct proxy_consumer *c) MUST_CHECK;
int trial_jobs_end(struct chan *ch) MUST_CHECK;

#endif
