/*
 * A queue is one RabbitMQ queue that Harbinger reorders, with everything that belongs to it:
 *
 *   intake ─► backend ─► workers
 *                │ ▲
 *                ▼ │
 *             pipeline ─► journal, snapshots
 *
 *   starting   No check has confirmed yet that the queues and exchanges exist.
 *   running    The intake consumes as much as the steering allows.
 *   stopping   The daemon stops. Jobs that are under way can still finish.
 */
#ifndef HARBINGER_DAEMON_QUEUE_H
#define HARBINGER_DAEMON_QUEUE_H

#include "base/log.h"
#include "base/sm.h"
#include "config/conf.h"
#include "config/step_aside.h"
#include "config/to_topology.h"
#include "core/inventory/crew.h"
#include "core/pipeline/pipeline.h"
#include "daemon/advice.h"
#include "daemon/backend.h"
#include "daemon/backend/stats.h"
#include "daemon/bypass.h"
#include "daemon/checkup.h"
#include "daemon/fairness.h"
#include "daemon/gain/meter.h"
#include "daemon/intake/intake.h"
#include "daemon/learn/celery_events.h"
#include "daemon/learn/journal.h"
#include "daemon/learn/recorder.h"
#include "daemon/learn/snapshots.h"
#include "daemon/losses.h"
#include "daemon/parked_depth.h"
#include "daemon/replicas/replicas.h"
#include "daemon/steering.h"
#include "daemon/survey.h"
#include "io/amqp/removal.h"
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
    struct bypasses *bypasses;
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

/* Only the queue's own files and its steering change the fields. The statistics read them. */
/* What queue_own.c keeps. */
struct own_queues {
    struct topology *creation; /* of the reports queue; NULL unless it is under way */
    struct removal *removal;   /* the same */
    mono_t awaited_since;      /* when a worker began to wait for the reports consumer, or 0 */
    uint64_t earlier_reports;  /* messages from reports queues that have been removed */
    bool has_tidied;           /* since the intake went missing */
    bool has_left;             /* the removal for queue_leave has been started */
};

struct queue {
    struct queue_options options;
    struct sm sm;
    struct topology_of topology; /* what must exist at RabbitMQ, and what is known about it */
    struct survey survey;
    struct queue_check *check;
    struct steering steering;
    struct bypass bypass;
    bool owes_survey; /* the link has come up, and the survey waits for the marker */
    struct losses losses;
    char aside[STEP_ASIDE_BYTES]; /* the rule that Harbinger cannot keep, or "" */
    bool was_missing;             /* the intake, when the log last said so */
    bool was_present;             /* at some time since the start */
    char login[256];              /* as whom copies are published */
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
    mono_t tells_demand_at;  /* see stock_tell_replicas */
    struct reports *reports; /* NULL until it is needed */
    struct own_queues own;
    struct celery_events *celery_events; /* NULL unless events are read from RabbitMQ */
    struct crew *crew;                   /* stays empty with the proxy */
    struct advice advice;
    struct checkup checkup;
    struct fairness fairness;
    struct parked_depth parked_depth;
    char limited[720];     /* why the intake takes less than it could, or "" */
    bool intake_stopped;   /* by queue_stop_intake */
    bool has_tried;        /* on_started has been called */
    bool is_unfit;         /* it is a kind of queue that is never taken on */
    bool is_leaving;       /* by queue_leave */
    bool has_successor;    /* by queue_drain */
    mono_t stopping_since; /* the same */
    uint64_t window_bytes; /* its share of the memory */

    /* Only for a backend that keeps its deliveries. */
    mono_t renew_after;       /* the age at which deliveries are renewed; 0 for never */
    mono_t consumer_timeout;  /* RabbitMQ's; 0 unless it is known for certain */
    uint64_t n_received;      /* by the intake, at the latest tick */
    uint64_t stand_in_losses; /* proxy_stats.work_queue_losses at the latest tick */
    mono_t stand_in_lost_at;
};

/* Loads the snapshot and creates the backend. Returns 0, or a negative code with `err` set. */
int queue_new(const struct queue_options *o, struct queue **out, struct err *err) MUST_CHECK;
/* Call it when no worker has any of its jobs or after listeners_fini, and before the links are freed. NULL does nothing. */
void queue_free(struct queue *q);

/* Call it whenever the consuming link has come up. It checks the topology, and the first check starts the intake. */
void queue_connected(struct queue *q);

/* Call it once a second. */
void queue_tick(struct queue *q, mono_t now);
/* Call it once a second too. The daemon's `n_queues` queues share the memory for their records of jobs, and their meters
 * find each other in `meters`. */
void queue_tick_meter(struct queue *q, size_t n_queues, struct list *meters, mono_t now);
/* Limits the bytes of jobs that it holds to less than intake.window_bytes. */
void queue_set_window_bytes(struct queue *q, uint64_t bytes);
/* Applies the options that can change while the daemon runs. */
void queue_reload(struct queue *q);

/* Takes no new jobs until the next start. Workers get some time for the jobs that are already here. */
void queue_stop_intake(struct queue *q);
/* Takes no new jobs and returns the waiting ones. If the intake has started, on_idle follows. Spilled jobs
 * stay where they are for a successor, which is a process that has taken this one's place. */
void queue_drain(struct queue *q, bool has_successor);
/* Drains it while the daemon goes on. The proxy passes its workers to RabbitMQ. */
void queue_leave(struct queue *q);
/* Removes the own queues that a listed queue no longer needs, because it has left or its intake is gone. Returns false
 * while that is under way; a queue that has left calls on_idle at the end. */
bool queue_tidy(struct queue *q);

/* Whether its backend holds jobs at all, and whether it does so now. */
static inline bool queue_can_hold(const struct queue *q)
{
    return backend_keeps_deliveries(q->backend);
}

static inline bool queue_holds(const struct queue *q)
{
    return q->steering.hold.decision.state == HOLD_HOLDING;
}

/* Whether the proxy's workers get their jobs from RabbitMQ, although the daemon itself cannot consume the queue. */
bool queue_is_a_wire(const struct queue *q);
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
