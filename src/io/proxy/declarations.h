/*
 * Tells a service with which arguments its clients declare the intake (proxy_service.declared). Only RabbitMQ's answer
 * shows that the queue has these arguments, so each declaration is kept until then. RabbitMQ answers a channel's
 * declarations in order.
 */
#ifndef HARBINGER_IO_PROXY_DECLARATIONS_H
#define HARBINGER_IO_PROXY_DECLARATIONS_H

#include "io/proxy/chan.h"

/* For each queue.declare, whose name has been read. Returns FORWARD or ERR_NOMEM. */
int declarations_note(struct call *c, struct named_queue named) MUST_CHECK;
/* For each queue.declare-ok. Returns SWALLOW if the client has not asked for it, and otherwise FORWARD. */
int declarations_accept(struct chan *ch) MUST_CHECK;
void declarations_fini(struct chan *ch);

#endif
