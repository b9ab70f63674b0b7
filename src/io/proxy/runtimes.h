/*
 * Durations from Celery's own events. A worker that sends events (`celery worker -E`) publishes
 * task-succeeded, with the task's id and its `runtime`, through the proxy; here that is joined to
 * the delivery. It is the better number: it is right also for workers that acknowledge before the
 * work, and for those that prefetch.
 *
 * With `backend: rabbitmq`, daemon/learn/celery_events.c reads the same events from RabbitMQ.
 *
 * Tasks are remembered in a table of fixed size. A newer task replaces the one in its slot, whose
 * duration is then not learned.
 */
#ifndef HARBINGER_IO_PROXY_RUNTIMES_H
#define HARBINGER_IO_PROXY_RUNTIMES_H

#include "base/hash.h"
#include "base/mono.h"
#include "base/text.h"
#include "io/proxy/service.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    RUNTIMES_EVENT_BYTES = 256 << 10, /* larger ones are not read */
};

/* The routing keys of a single task-succeeded event, and of a list of task events. */
#define RUNTIMES_KEY_SINGLE "task.succeeded"
#define RUNTIMES_KEY_BATCH  "task.multi"

#define RUNTIMES_BELIEVED_FOR (60 * MONO_S) /* after an event that told of a delivery */

struct runtimes_entry;

/* Zeroed but for the seed: empty. */
struct runtimes {
    struct hash_seed seed;
    struct runtimes_entry *v; /* NULL until a task is remembered */
};

void runtimes_fini(struct runtimes *r);

/* True when the delivery has a task's id and a lesson, and is remembered. `owner` is given back with the lesson. */
bool runtimes_remember(struct runtimes *r, const struct proxy_delivery *d, void *owner);
void runtimes_forget(struct runtimes *r, const void *owner);

/* The same for a task id and a lesson of at most PROXY_LESSON_MAX bytes, which is copied. */
bool runtimes_put(struct runtimes *r, struct text task_id, struct text lesson);

/* Whether a message that is published there may hold events of finished tasks. The exchange may have any name,
 * because Celery's setting event_exchange renames it. An event counts only if it names a remembered task. */
bool runtimes_are_events(struct text exchange, struct text routing_key);

/* Returns false if the event must not count, and the task is then still remembered. */
typedef bool runtimes_learn_fn(void *ctx, void *owner, struct text lesson, double duration_ms);

/* Parses one event or a list of events. Calls `learn` for each remembered task that has succeeded, forgets that
 * task, and returns the number of events that have counted. */
unsigned runtimes_match(struct runtimes *r, struct text json, runtimes_learn_fn *learn, void *ctx);

#endif
