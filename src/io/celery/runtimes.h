/*
 * Durations from Celery's own events. A worker that sends events (`celery worker -E`) publishes
 * task-succeeded, with the task's id and its `runtime`; here that is joined to the delivery. It is the
 * better number: it is right also for workers that acknowledge before the work, and for those that prefetch.
 *
 * The proxy sees the events pass, and the sidecar reads them from RabbitMQ (sidecar/celery_events.h).
 *
 * The events also tell which tasks run. Nothing else does, because Celery acks a task when it starts it. For tenants
 * and limits, an acked task can be *followed* to its end. The ack and the events come over different connections and
 * in any order, and any event can be missing. So a task is followed only until a deadline, which each sign of life
 * moves on, and is *lost* after that.
 *
 * Events are read only in JSON, the default of Celery's event_serializer. Only events or reports give the duration of a task
 * with an ETA, which its worker keeps until it is due. A failed attempt teaches only if it took longer than expected, so a
 * task that hangs until its time limit loses its priority. A retry without an exception is a poll, as in a chord, and counts
 * as neither a failure nor a success. A task that runs out of retries has failed.
 *
 * Tasks are remembered in a table of fixed size. A newer task replaces the oldest one of a few slots that does not
 * run, and the duration of the loser is not learned. So with a backlog of more than a few thousand tasks, Harbinger
 * learns from a sample.
 */
#ifndef HARBINGER_IO_CELERY_RUNTIMES_H
#define HARBINGER_IO_CELERY_RUNTIMES_H

#include "base/hash.h"
#include "base/list.h"
#include "base/mono.h"
#include "base/text.h"

#include <stdint.h>

enum {
    RUNTIMES_EVENT_BYTES = 256 << 10, /* larger ones are not read */
    RUNTIMES_LESSON_MAX = 512,
};

/* The routing key of a list of task events. */
#define RUNTIMES_KEY_BATCH "task.multi"

#define RUNTIMES_BELIEVED_FOR (60 * MONO_S) /* after an event that told of a delivery */

struct runtimes_entry;

/* A job that a worker has got. */
struct runtimes_delivery {
    uint64_t id;
    mono_t expected;    /* its duration; 0 if there is no estimate */
    struct text props;  /* raw, as in a content header */
    struct text lesson; /* what its owner needs to learn the duration when the message is gone */
};

/* A task that runs. Its texts are valid until the next event. */
struct runtimes_task {
    const char *worker;
    struct text lesson;
    mono_t since;
    void *sender; /* of the event that it has started */
};

typedef void runtimes_task_fn(void *ctx, const struct runtimes_task *task);

/* Zeroed but for the seed: empty. */
struct runtimes {
    struct hash_seed seed;
    struct runtimes_entry *v; /* NULL until a task is remembered */
    struct list running;      /* the tasks that have started or are followed; set with `v` */
    uint64_t n_remembered;
    /* Is called once for each followed task, unless its owner is forgotten. `doubted` is the task's receiver if the
     * task is lost and the receiver is still there, or else NULL. The function must not use the table. */
    void (*ended)(void *owner, uint64_t job, void *doubted);
};

void runtimes_fini(struct runtimes *r);

/* Returns the task's number, or 0 if the delivery lacks a task's id or a lesson. `owner` is given back with the lesson. */
uint64_t runtimes_remember(struct runtimes *r, const struct runtimes_delivery *d, void *owner);
void runtimes_forget(struct runtimes *r, const void *owner);

/* The same for a task id and a lesson of at most RUNTIMES_LESSON_MAX bytes, which is copied. */
bool runtimes_put(struct runtimes *r, struct text task_id, struct text lesson);
bool runtimes_has(const struct runtimes *r, struct text task_id);

/* Whether a message that is published there may hold events of tasks. The exchange may have any name,
 * because Celery's setting event_exchange renames it. An event counts only if it names a remembered task. */
bool runtimes_are_events(struct text exchange, struct text routing_key);

/* What a worker's latest heartbeat has shown. Zero it at first. */
struct runtimes_pulse {
    mono_t at;
    size_t excess; /* tasks that counted as running beyond the worker's own count */
};

/* Who has published an event. */
struct runtimes_sender {
    void *ctx;
    void (*learn)(void *ctx, void *owner, struct text lesson, double duration_ms);
    /* Whether the sender may speak of this owner's tasks. If it is NULL, it may, but its tasks are not listed as running. Otherwise
     * call runtimes_forget_sender in the end. */
    bool (*may_tell)(void *ctx, void *owner);
    mono_t now;
    struct runtimes_pulse *pulse; /* may be NULL */
    /* An attempt of a remembered task has failed. Unless that is final, Celery retries it. The duration is negative if the
     * attempt's start was not told. May be NULL. */
    void (*failed)(void *ctx, void *owner, struct text lesson, bool is_final, double duration_ms);
    /* It has asked for a retry without an exception, which is no failure. May be NULL. */
    void (*polled)(void *ctx, void *owner, struct text lesson);

    /* For a reader of the events of all workers. `worker` stands for the sender in place of `ctx`, and its tasks are listed without
     * may_tell. `started` hears of each start, and whether that is of an attempt that was put here. */
    void *worker;
    void (*started)(void *ctx, bool is_known);
    /* A worker has dropped a remembered task, because its `expires` had passed. May be NULL. */
    void (*expired)(void *ctx, struct text lesson);
};

/* Parses one event or a list of events. Calls `learn` for each remembered task that has succeeded, forgets that
 * task, and returns the number of such tasks. */
unsigned runtimes_match(struct runtimes *r, struct text json, const struct runtimes_sender *from);

/* `receiver` has acked the delivery `job`, for which runtimes_remember has returned `task`. Follows the task and returns true,
 * unless it has ended or is forgotten. Call runtimes_forget_sender for the receiver in the end. */
bool runtimes_follow(struct runtimes *r, uint64_t task, uint64_t job, void *receiver, mono_t now);
/* Call it once a second. It gives up the followed tasks that are lost. */
void runtimes_review(struct runtimes *r, mono_t now);

/* The sender is gone or an event of it was missed, so its tasks no longer count as running. */
void runtimes_forget_sender(struct runtimes *r, const void *ctx);

/* `task` is a result of runtimes_remember. */
bool runtimes_is_running(const struct runtimes *r, uint64_t task);
void runtimes_each_running(const struct runtimes *r, const void *owner, runtimes_task_fn *each,
                           void *ctx);

#endif
