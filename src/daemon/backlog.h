/* Keeps a queue's `struct backlog` up to date: how many jobs wait in RabbitMQ, and how deep the window may grow. */
#ifndef HARBINGER_DAEMON_BACKLOG_H
#define HARBINGER_DAEMON_BACKLOG_H

#include "base/mono.h"

#include <stdbool.h>

struct queue;

/* Call it once a second, before the intake is sized. It asks RabbitMQ for the intake's messages and consumers. */
void backlog_tick(struct queue *q, mono_t now);
/* Call it when the intake wakes. The window may grow only once RabbitMQ has shown that the queue has no other consumers,
 * so this asks at once. */
void backlog_wake(struct queue *q);
/* Call it for each answer about the intake's depth. Returns true if the window may grow now. */
bool backlog_take_answer(struct queue *q);
/* Call it before each sizing of the intake. */
void backlog_update(struct queue *q);

#endif
