/*
 * A worker that comes to an idle service waits until the service has taken the intake's jobs. Otherwise the request by which
 * RabbitMQ judges the worker (permission.h) would take the first job, which the service could then neither order nor count.
 *
 * The worker wakes the service although its permission is not known yet. It gets nothing by that.
 *
 * The wait lasts for at most 2 s. Any user that can log in can wake a queue this way.
 */
#ifndef HARBINGER_IO_PROXY_ARRIVAL_H
#define HARBINGER_IO_PROXY_ARRIVAL_H

#include "io/proxy/chan.h"

/* Call it for a basic.consume or basic.get that RabbitMQ is to judge, before the frame is changed. Returns FORWARD if the
 * request can go on, SWALLOW if it is deferred, or ERR_NOMEM. */
int arrival_wait(struct proxy_call *c, struct proxy_queue *q) MUST_CHECK;
/* Ends the wait if it is due. Returns when to call it again, or MONO_NEVER. */
mono_t arrival_step(struct chan *ch);
/* Ends the wait, if there is one. */
void arrival_end(struct chan *ch);

#endif
