/*
 * What a forwarded job's headers say about its origin, as far as no producer can have written them. Pure.
 *
 * RabbitMQ checks a job's exchange and user_id, so workers may rely on them. But whoever may write to the default exchange can
 * publish straight to the work queue, with any headers. Only the exchange of a delivery shows that the sidecar has written them:
 *
 *   the delivery came through                             address   user_id
 *   harbinger.to.WORK                                     yes       yes
 *   harbinger.back.QUEUE, without an x-death (a pass)     yes       yes
 *   harbinger.back.QUEUE, and x-death names the former    yes       no
 *   a wake's exchange (deaths.h), without an x-death      yes       yes
 *   anything else                                         no        no
 *
 * RabbitMQ 3 continues an x-death that a producer has written, so the third row is not proof enough for a user_id.
 *
 * The worker packages follow the same rule (deploy/clients/CONTRACT.md, rule 4).
 */
#ifndef HARBINGER_IO_AMQP_VOUCHED_H
#define HARBINGER_IO_AMQP_VOUCHED_H

#include "io/amqp/message.h"

/* Each borrows its header from `m`. The result is absent if the header is, or if a producer could have written it. */
struct text vouched_exchange(const struct message *m);
struct text vouched_routing_key(const struct message *m);
struct text vouched_user_id(const struct message *m);

#endif
