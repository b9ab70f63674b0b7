/*
 * The markers with which `harbinger bypass` records a bypass in RabbitMQ, where every replica finds it after a restart.
 * They are durable exchanges, because those count against no queue limit, and no message ever reaches them.
 *
 *   harbinger.bypass ──► harbinger.bypass.QUEUE ──► itself
 *
 * The first exists while any queue of the vhost is bypassed or has the markers of pause.h: it is auto-delete, so it goes with its last binding. A daemon
 * therefore asks one question for a vhost without a bypass, however many queues it has.
 *
 * AMQP asks for an exchange with a passive declare, and RabbitMQ logs an error if it is missing. `exchange.delete` with
 * if-unused is the opposite: it is silent about a missing exchange, and is refused for one that has a binding. That is
 * why each marker is the source of a binding. Whoever asks picks the method that is silent for the expected answer.
 *
 * The format has version 2, which stands nowhere in the markers. Those of version 1 are internal, and are read alike. A marker
 * with a binding must not be internal: RabbitMQ exports such an exchange's bindings without it, and cannot import the result.
 */
#ifndef HARBINGER_CONFIG_BYPASS_H
#define HARBINGER_CONFIG_BYPASS_H

#define CONF_BYPASS_MARKER "harbinger.bypass"

enum { CONF_MARKER_NAME_BYTES = 256 };

/* Writes the name of a queue's marker. If the queue's name is too long for that, its end is replaced by a hash. */
void conf_bypass_marker_name(const char *queue, char out[CONF_MARKER_NAME_BYTES]);

#endif
