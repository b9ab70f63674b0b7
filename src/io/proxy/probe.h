/*
 * Asks RabbitMQ whether a client may consume the intake, without taking a message or leaving a consumer.
 *
 * The probe is a basic.consume with an invalid argument, on a spare channel of the client's own connection. So it
 * runs with the client's credentials, whatever the authentication backend is. RabbitMQ checks the read permission,
 * that the queue exists, and that it is not another connection's, before it looks at the arguments. A refusal of the
 * argument therefore means yes. After any other answer the client's own request goes to RabbitMQ, which refuses it
 * in its own words.
 */
#ifndef HARBINGER_IO_PROXY_PROBE_H
#define HARBINGER_IO_PROXY_PROBE_H

#include "io/proxy/chan.h"

enum { PROBE_ALLOWED = SWALLOW + 1 };

/* Call it from the handler of a basic.consume or basic.get, before the frame is changed. Returns PROBE_ALLOWED;
 * FORWARD if RabbitMQ must get the request; SWALLOW if the request is deferred until the answer; or ERR_NOMEM. */
int probe_request(struct call *c, struct queue_use *use) MUST_CHECK;

/* Whether a frame from RabbitMQ belongs to the probe. */
bool probe_owns(const struct session *s, const struct frame *f);
/* SWALLOW or ERR_NOMEM. */
int probe_answered(struct session *s, struct frame *f) MUST_CHECK;

#endif
