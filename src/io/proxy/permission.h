/*
 * Whether a client may read the intake. Only RabbitMQ knows, and it tells by accepting a basic.consume (trial.h) or a
 * basic.get on the client's own channel.
 *
 * RabbitMQ checks each such request, unless the channel remembers an earlier verdict. A channel forgets its verdicts when
 * it has been idle for a second or more, and once a minute if the credentials can expire. The proxy remembers them no longer
 * than that. RabbitMQ never checks a running consumer again, except after connection.update-secret.
 */
#ifndef HARBINGER_IO_PROXY_PERMISSION_H
#define HARBINGER_IO_PROXY_PERMISSION_H

#include "io/amqp/codec.h"
#include "io/proxy/chan.h"

/* RabbitMQ has accepted a request for this queue. */
void permission_granted(struct chan *ch, const struct proxy_queue *q);
/* RabbitMQ has answered a basic.get with a job from behind those that wait in the service. The next basic.get is answered by
 * the service in any case, or a slow worker would never get to them. */
void permission_owe_get(struct chan *ch, const struct proxy_queue *q);

/* Whether the proxy may answer this request without asking RabbitMQ. */
bool permission_covers_consume(const struct chan *ch, const struct queue_use *use);
bool permission_covers_get(const struct chan *ch, struct queue_use *use);

/* The handlers of connection.start and connection.update-secret. */
int permission_on_start(struct proxy_call *c);
int permission_on_update_secret(struct proxy_call *c);

#endif
