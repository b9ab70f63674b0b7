/*
 * Counts a queue's workers for proxy_queue_workers, and what RabbitMQ has of them.
 *
 * RabbitMQ counts a subscription from its basic.consume until its cancel-ok. A quorum queue goes on counting one that
 * has ended, and counts each basic.get, for as long as their deliveries are not settled.
 */
#ifndef HARBINGER_IO_PROXY_WORKERS_H
#define HARBINGER_IO_PROXY_WORKERS_H

#include "io/proxy/chan.h"

/* A client has sent basic.get for this queue. */
void workers_count_get(struct named_queue named);
/* A request begins and ceases to be awaited. Only a basic.get that is passed counts. */
void workers_get_begins(const struct proxy_awaited *a);
void workers_get_ends(const struct proxy_awaited *a);

/* RabbitMQ has ended the consumer's subscription, if it had one. */
void workers_unsubscribed(struct proxy_consumer *c);

/* For RabbitMQ's own deliveries. Only those from an intake count. */
void workers_delivered(struct chan *ch, const struct tag *tag, bool no_ack);
void workers_settled(struct chan *ch, const struct tag *tag);

/* The rest is for a stop, and concerns only served queues. */

/* Whether the consumer may be cancelled at RabbitMQ while it finishes its jobs. If it has the queue to itself, its
 * successor would overtake them. */
bool workers_may_retire(const struct proxy_consumer *c);
bool workers_any_passed_jobs(const struct proxy_context *w);
/* Whether the client has passed consumers or jobs. */
bool workers_has_passed(const struct session *s);
/* Whether it may have begun a passed job, may still get one, or has acks that RabbitMQ may not be done with. */
bool workers_is_busy(const struct session *s);

#endif
