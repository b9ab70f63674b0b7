/*
 * Keeps a subscription until the worker has finished its jobs. When a node is lost, a quorum queue before RabbitMQ 4.3
 * requeues only the jobs of consumers that are not cancelled. The others stay unacked for as long as the node is down.
 *
 * So a consumer that moves to the proxy with jobs (move.h) becomes local at once, but its subscription *lingers*. The proxy
 * withholds the acks of its jobs, because each would make room for another one. With the last job it sends the cancel, and
 * then the acks. A failure meanwhile repeats less than one prefetch of finished jobs. A nack or reject is never withheld.
 *
 * The subscription is cancelled earlier where waiting would do harm:
 *
 *   - The consumer or its channel ends, or the client sends basic.recover.
 *   - A withheld ack has used half of the consumer timeout.
 *   - An ack belongs to a transaction, and so must precede the client's commit.
 *   - The subscription has room, and some jobs must not start.
 *   - The daemon is stopping. It cuts the connections at its timeout, which would lose the acks.
 *
 * A trial (trial.h) has only one job, so it lingers without withholding anything.
 *
 * The proxy also cancels a subscription with unfinished jobs if the worker renews its credentials while it has the job of a trial,
 * if the consumer is exclusive or the queue has a single active consumer, and when the daemon has just stopped holding, lowered its
 * own prefetch or requeued all waiting jobs. If jobs wait on such a subscription and the daemon has had no worker for 5 s, it gives
 * its waiting jobs back, whatever intake.idle_after is.
 *
 * A lingering subscription can use up its spare prefetch once. Those jobs are not ordered, and come on top of the proxy's.
 *
 * On RabbitMQ 4.2.5, subscribing again under the cancelled tag also prevents stranded jobs. But that must be repeated at each ack,
 * and a refusal would close the worker's channel.
 */
#ifndef HARBINGER_IO_PROXY_LINGER_H
#define HARBINGER_IO_PROXY_LINGER_H

#include "io/proxy/chan.h"

/* Call it instead of cancelling the consumer's subscription. Returns false if that must be cancelled after all. */
bool linger_begin(struct proxy_consumer *c) MUST_CHECK;
/* RabbitMQ has delivered a job to a consumer. */
void linger_delivered(const struct tag *tag);
/* Call it before RabbitMQ is told how one of its deliveries has ended. Returns FORWARD, SWALLOW if the ack is withheld,
 * or ERR_NOMEM. */
int linger_settles(const struct tag *tag, enum proxy_outcome outcome) MUST_CHECK;
/* Cancels the subscription if it must linger no longer. If memory is short, the next call does. */
void linger_review(struct proxy_consumer *c);
/* RabbitMQ has answered that cancel. The consumer may be freed. */
void linger_cancelled(struct proxy_consumer *c);

/* The following return 0 or ERR_NOMEM. */

/* The consumer moves back to RabbitMQ: sends the acks, and leaves it its subscription. */
int linger_resume(struct proxy_consumer *c) MUST_CHECK;
/* Sends the cancel and the acks, if the subscription lingers. */
int linger_end(struct proxy_consumer *c) MUST_CHECK;
int linger_end_all(struct chan *ch) MUST_CHECK;

#endif
