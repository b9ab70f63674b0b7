/*
 * `backend: harbinger`. The deliveries stay unacked in the daemon, a scheduler orders them, and workers get
 * them through the listeners. A delivery is settled at its intake only when its job has ended:
 *
 *   a worker acks it                      ack
 *   a worker rejects it                   nack without requeue, as the worker would have done
 *   its attempts or broker.ttl run out    parked, and acked when RabbitMQ has confirmed that
 *   its own `expiration` passes           requeued; RabbitMQ still knows the deadline, and expires it
 *   the daemon stops                      requeued, unless a worker has it and settles it in time
 *
 * So a crash loses no job from the intake: RabbitMQ still has every one that has not ended. The scheduler
 * stores no payload for these jobs. Their owner is the struct delivery, which has the message.
 */
#ifndef HARBINGER_DAEMON_BACKEND_EMBEDDED_H
#define HARBINGER_DAEMON_BACKEND_EMBEDDED_H

#include "core/pipeline/scheduler.h"
#include "daemon/backend.h"

/* Returns 0, or a negative code with `err` set. */
int embedded_new(const struct backend_context *context, struct backend **out,
                 struct err *err) MUST_CHECK;

#endif
