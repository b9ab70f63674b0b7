/* Keeps a queue's `struct backlog` up to date: how many jobs wait in RabbitMQ, and how deep the window may grow. */
#ifndef HARBINGER_DAEMON_BACKLOG_H
#define HARBINGER_DAEMON_BACKLOG_H

#include "base/mono.h"

struct queue;

/* Call it once a second, before the intake is sized. It asks RabbitMQ for the intake's messages and consumers. */
void backlog_tick(struct queue *q, mono_t now);
/* Call it before each sizing of the intake. */
void backlog_update(struct queue *q);

#endif
