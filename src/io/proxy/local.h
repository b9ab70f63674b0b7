/*
 * A *local* consumer is a consumer of the intake that exists only in the proxy. A real one would compete with
 * Harbinger for the queue's messages, and one on another queue would depend on that queue's permissions and node.
 *
 * RabbitMQ judges it first, in a trial (trial.h). While that verdict lasts (permission.h), the proxy sends RabbitMQ only a
 * *sync* in place of the client's basic.consume or basic.get.
 * The sync cancels a consumer tag that does not exist. RabbitMQ answers it in order with the channel's other requests,
 * and the proxy turns that answer into the client's. The client's own basic.cancel can simply be forwarded.
 *
 * While the service passes the intake through, its consumers are real ones. move.h moves them from one form to the
 * other.
 *
 * The proxy applies x-priority and the exclusive flag among its local consumers. As on RabbitMQ, a quorum queue ignores that flag.
 */
#ifndef HARBINGER_IO_PROXY_LOCAL_H
#define HARBINGER_IO_PROXY_LOCAL_H

#include "io/proxy/chan.h"
#include "io/proxy/frames.h"

/* Whether the proxy can keep a consumer with these arguments. RabbitMQ is left to judge the others. */
bool local_accepts(const struct proxy_queue *q, struct text arguments);

/* Makes a new consumer of the intake movable. 0 or ERR_NOMEM. */
int local_register(struct proxy_consumer *c, const struct frames_consume *request) MUST_CHECK;
/* Whether RabbitMQ would refuse a new consumer because of an exclusive consumer. */
bool local_is_excluded(const struct proxy_queue *q, bool wants_all);
/* Gives the consumer a tag, unless the client has chosen one. */
void local_name(struct proxy_consumer *c);
/* Starts a registered consumer as a local one, or a basic.get. SWALLOW, or negative as a handler. */
int local_consume(struct proxy_consumer *c, bool unasked) MUST_CHECK;
int local_get(struct chan *ch, struct proxy_queue *q, bool no_ack) MUST_CHECK;
bool local_is_sync(struct text consumer_tag);
/* Sets `local`, and keeps the queue's counts of local and exclusive consumers. */
void local_set(struct proxy_consumer *c, bool local);
/* Either side has closed the channel, so its consumers no longer count or exclude others. */
void local_channel_ends(struct chan *ch);

/* Cancels all local consumers, as RabbitMQ does when their queue is deleted. */
void local_cancel_all(struct proxy_queue *q);
/* Begins to move consumers to the form that the service wants, and sends the cancels that had to wait. */
void local_review(struct proxy_queue *q);

/* Cancels a local consumer that has kept a delivery for too long. That delivery must still be unsettled. */
void local_time_out(struct proxy_consumer *c);
/* Whether a consumer with this tag was cancelled in that way, and still has deliveries. */
bool local_has_timed_out(const struct chan *ch, struct text tag);

#endif
