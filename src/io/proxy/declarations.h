/*
 * Tells a service with which arguments its clients declare the intake (proxy_service.declared). Only RabbitMQ's answer
 * shows that the queue has these arguments, so each declaration is kept until then. RabbitMQ answers a channel's
 * declarations in order.
 *
 * A worker declares its queue before it consumes, and only that may start a service. So a record without a service keeps
 * the latest arguments for it.
 */
#ifndef HARBINGER_IO_PROXY_DECLARATIONS_H
#define HARBINGER_IO_PROXY_DECLARATIONS_H

#include "io/proxy/chan.h"

/* Whether a queue.declare is not passive and has arguments. `a` is what follows its name. */
bool declarations_has_arguments(struct proxy_args a);
/* Tells a new service what its record has kept. */
void declarations_catch_up(struct proxy_queue *q);

/* For each queue.declare, whose name has been read. Returns FORWARD or ERR_NOMEM. */
int declarations_note(struct proxy_call *c, struct named_queue named) MUST_CHECK;
/* For each queue.declare-ok. Returns SWALLOW if the client has not asked for it, and otherwise FORWARD. */
int declarations_accept(struct chan *ch) MUST_CHECK;
void declarations_fini(struct chan *ch);

#endif
