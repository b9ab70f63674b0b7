/*
 * A backend takes deliveries from an intake, gets them to workers in a better order, and settles each one
 * at its intake when that is safe. There are two:
 *
 *   sidecar/sidecar.c     `backend: rabbitmq`. It publishes into a priority queue, which workers consume.
 *   backend/embedded.c    `backend: harbinger`. It keeps the deliveries and serves workers itself.
 *
 * The rest of the daemon knows them only through this interface. An implementation embeds a struct backend,
 * and queue.c creates it.
 */
#ifndef HARBINGER_DAEMON_BACKEND_H
#define HARBINGER_DAEMON_BACKEND_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/mono.h"
#include "base/notifier.h"
#include "core/forward/forward.h"
#include "core/pipeline/job.h"

#include <stdbool.h>

struct backend;
struct backend_stats;
struct conf;
struct delivery;
struct hold_decision;
struct intake;
struct inventory;
struct job_source;
struct link;
struct listeners;
struct log_sink;
struct message;
struct pipeline;
struct queue_facts;
struct topology_report;

/* The queue's jobs that wait in RabbitMQ. */
struct backlog {
    uint64_t in_intake;   /* ready messages, at the latest count */
    uint64_t spilled;     /* jobs in spill queues that the backend does not have */
    uint64_t n_unsized;   /* those of both without an estimate */
    double sized_work_ms; /* the sum of the others' estimates */
};

/* What a queue lends to its backend. All of it outlives the backend. When the daemon stops, the listeners
 * are closed first. */
struct backend_context {
    const struct conf *conf;
    const struct log_sink *log;
    struct link *consume, *publish;
    struct pipeline *pipeline;
    const struct queue_facts *facts; /* of the intake; always current */
    struct listeners *listeners;     /* may be NULL if no workers are to be served */

    /* These are always current. */
    struct intake *const *intake;     /* NULL until it has started */
    const struct hold_decision *hold; /* only for a backend that keeps its deliveries */
    const char *hold_reason;          /* for that decision; may be NULL */
    const mono_t *consumer_timeout;   /* RabbitMQ's; 0 unless it is known for certain */

    const struct backlog *backlog;        /* always current; may be NULL */
    const struct queue_facts *work_facts; /* of work.queue; all zero if it is not checked */

    /* Called before a job is published for workers at RabbitMQ, with its header x-harbinger-id. May be NULL. */
    void (*on_forward)(void *ctx, const struct message *m, struct text report_id);
    /* A client has deleted the intake through the proxy. May be NULL. */
    void (*on_deleted)(void *ctx);
    /* A client has purged the queue. Drops the spilled jobs and returns their number. May be NULL. */
    uint64_t (*on_purge)(void *ctx);
    /* RabbitMQ has accepted a declaration of the intake through the proxy. May be NULL. */
    void (*on_declared)(void *ctx, struct text arguments);
    /* Workers have pulled or settled. May be NULL. */
    void (*on_used)(void *ctx);
    /* As in struct proxy_service. May be NULL. */
    bool (*confirms_timeout)(void *ctx, mono_t overdue_at);
    /* What the other sidecars of this queue have announced. May be NULL. */
    struct forward_replicas (*other_replicas)(void *ctx);
    /* The sidecar has been drained, and has now ended its restore. May be NULL. */
    void (*on_idle)(void *ctx);
    void *ctx;
};

enum { BACKEND_FULL = 1 };

struct backend_ops {
    const char *name; /* the value of the option `backend` */

    /* Returns 0 if the backend has taken the delivery. It must then call delivery_end exactly once.
     * After BACKEND_FULL or an error, the intake offers the delivery again when `room` notifies. The
     * delivery may belong to any intake. */
    int (*submit)(struct backend *b, struct delivery *d, const struct job *job, mono_t now);

    /* The daemon stops. The backend takes nothing more. One that has deliveries only briefly returns those that are
     * not under way. */
    void (*drain)(struct backend *b);
    void (*stats)(const struct backend *b, struct backend_stats *out); /* `out` is zeroed */
    /* Adds the jobs that wait for a worker. */
    void (*take_stock)(const struct backend *b, struct inventory *inv);
    /* Requeues the deliveries that are left. The intake must still exist. */
    void (*free)(struct backend *b);

    /* ---- optional ---- */

    void (*tick)(struct backend *b, mono_t now); /* once a second */
    /* Why the backend cannot pass jobs on, or "" if it can. */
    const char *(*not_ready)(const struct backend *b);
    /* The queues and exchanges at RabbitMQ have been checked. */
    void (*topology_checked)(struct backend *b, const struct topology_report *report);
    /* The intake queue is gone, and its jobs with it. */
    void (*queue_gone)(struct backend *b);
    /* The predictor has learned from another replica, so waiting jobs may need another order. */
    void (*estimates_changed)(struct backend *b);

    /* ---- for a backend that has deliveries only briefly ---- */

    /* Sets how much the queue's intake takes. It is called when the intake has started, whenever its state changes, and once
     * a second, until the backend is drained. */
    void (*size_intake)(struct backend *b, struct intake *intake);
    /* The intake has lost a channel, whose messages RabbitMQ delivers again. The backend forgets them. */
    void (*drop_stale)(struct backend *b);
    /* What the other replicas need to know. */
    struct forward_announcement (*announce)(struct backend *b);

    /* ---- for a backend that keeps its deliveries ----
     *
     * core/hold decides how many it gets. When a channel is lost, the intake matches each redelivery to the delivery that the
     * backend still has. */

    /* Returns at most n waiting jobs to RabbitMQ, and their number. They are the oldest ones, or with `for_replicas` an even
     * spread. */
    size_t (*give_back)(struct backend *b, size_t n, bool for_replicas);
    /* Whether no worker has started the job. */
    bool (*is_waiting)(struct backend *b, const struct delivery *d);
    /* Hands a waiting job back to the intake. Returns false if a worker has started it. */
    bool (*withdraw)(struct backend *b, struct delivery *d);
    /* No worker may start a waiting job between `suspend` and `resume`. */
    void (*suspend)(struct backend *b, struct delivery *d);
    void (*resume)(struct backend *b, struct delivery *d);
};

struct backend {
    const struct backend_ops *ops;
    struct notifier room;      /* the backend accepts deliveries again */
    struct job_source *source; /* NULL unless the listeners hand out its jobs */
};

static inline void backend_init(struct backend *b, const struct backend_ops *ops)
{
    b->ops = ops;
    notifier_init(&b->room);
}

static inline void backend_free(struct backend *b)
{
    if (b == NULL)
        return;
    notifier_fini(&b->room);
    b->ops->free(b);
}

static inline bool backend_keeps_deliveries(const struct backend *b)
{
    return b->ops->withdraw != NULL;
}

#endif
