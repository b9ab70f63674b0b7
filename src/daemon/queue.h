/*
 * A queue is one RabbitMQ queue that Harbinger reorders, with everything that belongs to it:
 *
 *   intake ─► backend ─► workers
 *                │ ▲
 *                ▼ │
 *             pipeline ─► journal, snapshots
 *
 *   starting   No check has confirmed yet that the queues and exchanges exist.
 *   running    The intake consumes.
 *   stopping   The daemon stops. Jobs that are under way can still finish.
 */
#ifndef HARBINGER_DAEMON_QUEUE_H
#define HARBINGER_DAEMON_QUEUE_H

#include "base/log.h"
#include "base/sm.h"
#include "config/conf.h"
#include "config/to_topology.h"
#include "core/pipeline/pipeline.h"
#include "daemon/advice.h"
#include "daemon/backend.h"
#include "daemon/backend/stats.h"
#include "daemon/gain/meter.h"
#include "daemon/intake/intake.h"
#include "daemon/learn/celery_events.h"
#include "daemon/learn/journal.h"
#include "daemon/learn/recorder.h"
#include "daemon/learn/snapshots.h"
#include "daemon/parked_depth.h"
#include "daemon/replicas/replicas.h"
#include "daemon/standing.h"
#include "daemon/survey.h"
#include "daemon/learn/reports.h"
#include "daemon/spill/spill.h"

enum queue_state { QUEUE_STARTING, QUEUE_RUNNING, QUEUE_STOPPING };

/* All of it is borrowed. */
struct queue_options {
    const struct conf *conf;
    const struct log_sink *log;
    struct link *consume, *publish;
    struct listeners *listeners;
    struct replicas *replicas;
    struct recorder *recorder;     /* NULL without recorder.path */
    struct management *management; /* NULL without management.uri */
    bool is_matched;               /* a glob has taken it on */
    /* The first attempt to start has ended. `result` is 0 if the queue runs, or else a negative code. A queue of a
     * list keeps trying. */
    void (*on_started)(void *ctx, int result);
    /* The intake is drained and has no unacked delivery left. This is called from inside a settlement. */
    void (*on_idle)(void *ctx);
    void *ctx;
};

/* Only the queue's own files and backlog.c change the fields. The statistics read them. */
struct queue {
    struct queue_options options;
    struct sm sm;
    struct topology_of topology; /* what must exist at RabbitMQ, and what is known about it */
    struct survey survey;
    struct queue_check *check;
    struct standing standing;
    struct standing_history history;
    bool was_missing; /* the intake, when the log last said so */
    bool was_present; /* at some time since the start */
    struct pipeline *pipeline;
    struct meter meter;
    struct backend *backend;
    struct intake *intake; /* NULL while starting */
    struct spill *spill;   /* NULL while starting */
    struct backlog backlog;
    struct journal *journal; /* NULL without journal.path */
    struct recorded_queue recorded;
    struct snapshots *snapshots;
    struct replica_queue *replicas;
    struct reports *reports;             /* NULL while starting */
    struct celery_events *celery_events; /* NULL unless events are read from RabbitMQ */
    struct advice advice;
    struct parked_depth parked_depth;
    char limited[720];     /* why the intake takes less than it could, or "" */
    bool intake_stopped;   /* by queue_stop_intake */
    bool has_tried;        /* on_started has been called */
    bool is_unfit;         /* it is a kind of queue that is never taken on */
    bool is_leaving;       /* by queue_leave */
    uint64_t window_bytes; /* its share of the memory */

    /* Only for a backend that keeps its deliveries. */
    mono_t renew_after;        /* the age at which deliveries are renewed; 0 for never */
    struct queue_depth *depth; /* counts the intake's consumers */
    int own_consumers; /* how many of them were ours when RabbitMQ was asked; -1 if unknown */
    mono_t counted_at; /* when RabbitMQ was last asked */
    uint64_t received_at_count; /* intake_stats.received at that time */
    mono_t shared_until;        /* the intake counts as having other consumers until then */
    bool has_counted;           /* RabbitMQ has answered that question */
    unsigned n_early_counts;    /* see backlog_wake */
    int own_at_early_count;
    mono_t holds_asleep_since; /* the sleeping intake has held jobs since then; else 0 */
    unsigned n_counts_asleep;  /* the questions about consumers that were asked meanwhile */
    mono_t out_of_reach_since; /* spilling would have helped since then; else 0 */
    uint64_t stand_in_losses;  /* proxy_stats.work_queue_losses at the latest tick */
    mono_t stand_in_lost_at;
};

/* Loads the snapshot and creates the backend. Returns 0, or a negative code with `err` set. */
int queue_new(const struct queue_options *o, struct queue **out, struct err *err) MUST_CHECK;
/* Call it when no worker has any of its jobs or after listeners_fini, and before the links are freed. NULL does nothing. */
void queue_free(struct queue *q);

/* Call it whenever the consuming link has come up. It checks the topology, and the first check starts the intake. */
void queue_connected(struct queue *q);
/* Call it when the intake's facts have changed. */
void queue_facts_changed(struct queue *q);

/* Call it once a second. */
void queue_tick(struct queue *q, mono_t now);
/* Call it once a second too. The daemon's `n_queues` queues share the memory for their records of jobs. */
void queue_tick_meter(struct queue *q, size_t n_queues, mono_t now);
/* Limits the bytes of jobs that it holds to less than intake.window_bytes. */
void queue_set_window_bytes(struct queue *q, uint64_t bytes);
/* Applies the options that can change while the daemon runs. */
void queue_reload(struct queue *q);

/* Takes no new jobs until the next start. Workers still get the jobs that are already here. */
void queue_stop_intake(struct queue *q);
/* Takes no new jobs and returns the waiting ones. If the intake has started, on_idle follows. */
void queue_drain(struct queue *q);
/* Drains it while the daemon goes on. The proxy passes its workers to RabbitMQ. */
void queue_leave(struct queue *q);

/* Why jobs do not flow, or "" if they do. The text is valid until the next event. */
const char *queue_not_ready(const struct queue *q);
/* The waiting jobs: held, in the intake, in the work queue and spilled. */
uint64_t queue_backlog(const struct queue *q);
size_t queue_unacked(const struct queue *q);
/* The bytes of its jobs that count against its share of the memory. */
uint64_t queue_counted_bytes(const struct queue *q);
/* Stores the number of jobs in parked.queue, as parked_depth_ask does. */
bool queue_count_parked(struct queue *q, mono_t now, uint32_t *out);
void queue_backend_stats(const struct queue *q, struct backend_stats *out);

#endif
