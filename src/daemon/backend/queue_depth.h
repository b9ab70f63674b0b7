/*
 * How many jobs wait in the work queue, and for how many consumers. Only RabbitMQ knows: it is asked once a second
 * by a passive declaration, on a channel of its own and one question at a time, so that nothing waits for an answer.
 * (To a queue that expires unused, a question is a use.)
 */
#ifndef HARBINGER_DAEMON_BACKEND_QUEUE_DEPTH_H
#define HARBINGER_DAEMON_BACKEND_QUEUE_DEPTH_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stdbool.h>
#include <stdint.h>

struct queue_depth;
struct link;

/* What RabbitMQ said last. */
struct queue_depth_value {
    uint32_t waiting; /* ready messages: not those that consumers have */
    uint32_t consumers;
};

/* 0 or ERR_NOMEM. Borrows both; the link should be one that publishes nothing, for RabbitMQ does not read from those
 * that do during an alarm. */
int queue_depth_new(struct link *l, const char *queue, struct queue_depth **out) MUST_CHECK;
/* Before the link. NULL does nothing. */
void queue_depth_free(struct queue_depth *b);

/* Asks if it is time to. */
void queue_depth_look(struct queue_depth *b, mono_t now);

/* False while it is not known: no connection, no such queue, or no answer for 10 s. */
bool queue_depth_value(const struct queue_depth *b, struct queue_depth_value *out);

#endif
