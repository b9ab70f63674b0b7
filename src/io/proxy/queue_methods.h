/*
 * The methods of class `queue`. RabbitMQ does not see the jobs that wait in Harbinger or the local consumers, so
 * the proxy adds them to its answers and decisions. Each function is a handler (chan.h).
 *
 * The counts of queue.declare include the held jobs and the proxy's workers, but not Harbinger's own consumers. The waiting jobs are
 * dropped once RabbitMQ has accepted a queue.purge. If-empty and if-unused of queue.delete count the held jobs and the proxy's
 * workers. However the queue is deleted, its workers are cancelled.
 *
 * While the daemon waits for a missing intake, clients can declare it through the proxy.
 */
#ifndef HARBINGER_IO_PROXY_QUEUE_METHODS_H
#define HARBINGER_IO_PROXY_QUEUE_METHODS_H

#include "io/proxy/chan.h"

int queue_on_declare(struct proxy_call *c);
int queue_on_declare_ok(struct proxy_call *c);
int queue_on_purge(struct proxy_call *c);
int queue_on_purge_ok(struct proxy_call *c);
int queue_on_delete(struct proxy_call *c);
int queue_on_delete_ok(struct proxy_call *c);

/* The channel ends, so the answer to its purge or delete will not be sent. */
void queue_abandon_request(struct chan *ch);

#endif
