/*
 * Estimates the backlog of a queue: its jobs here, in RabbitMQ and at other replicas, and the slots that they call for.
 *
 *   wanted slots = running jobs + the waiting jobs' expected seconds / 60
 *
 * No job counts for more than 60 s, and the figure is at least 1 while a job can start. It leaves out paused jobs and tasks with a
 * future ETA, and a limited kind counts up to its limit. Jobs that are still in RabbitMQ count as mean jobs, or as one second each while
 * no duration is known, so a paused job counts until the daemon has taken it. An idle queue is counted every 15 s.
 *
 * In doubt, the figure errs upwards:
 *   - A job of a kind without durations counts for at least as long as the kind's oldest running job has run. Inside a worker that acks
 *     late, it counts as a whole slot after a second.
 *   - While the proxy tests the size of a pool, up to twice as many of its jobs count as running.
 *   - With the sidecar, a job that has left the work queue counts until its report arrives. If that is lost, it counts for a minute plus
 *     ten times its estimate, or for an hour without one.
 *
 * It misses the running jobs of workers that ack before the work and send no events. A worker usually consumes both the intake and the
 * work queue, so a sidecar's number of workers is the larger of the two counts.
 */
#ifndef HARBINGER_QUEUE_BACKLOG_ESTIMATE_H
#define HARBINGER_QUEUE_BACKLOG_ESTIMATE_H

#include "core/inventory/worker_registry.h"
#include "core/inventory/forecast.h"
#include "core/inventory/tally.h"

struct queue;

/* What is shown of the workers. The inventory has the figures of the waiting jobs. */
struct backlog_estimate_figures {
    struct figure running, slots;
    struct figure busy; /* slots, with the jobs of any queue */
};

/* It is valid until the next event. */
struct backlog_estimate {
    struct inventory inventory; /* the kinds are those of this daemon's jobs */
    struct demand own, total;
    struct backlog_estimate_figures figures;
    bool is_known;      /* RabbitMQ has counted its jobs, so `total` is whole */
    bool is_unanswered; /* see queue_is_unanswered */
    bool is_ordered;    /* short jobs go first, also among those that wait already */
    bool sees_workers; /* they come through the daemon; otherwise the kinds' counts are estimates */
    bool lists_running;      /* otherwise nothing tells which jobs run */
    double slots;            /* the workers have at least this many */
    double own_slots;        /* the same without the jobs that run elsewhere */
    double n_busy_elsewhere; /* slots that run the jobs of other queues */
    size_t n_peers;
    bool misses_order;     /* and the operator has not asked for that */
    bool is_work_away;     /* the node of a work queue that is in use */
    mono_t worker_seen_at; /* any worker, even one without slots; 0 for never */
    mono_t staffed_at;     /* see struct health_check */
    bool has_no_consumer;  /* RabbitMQ has counted none, whatever the workers say */
    bool has_inherited;    /* jobs wait that an earlier process has forwarded */
    double n_limited;      /* jobs in no kind of the inventory that wait for their kind's limit */
    struct worker_registry_totals registry; /* the workers that tell of themselves */
    uint32_t unlisted_consumers;            /* beyond those of the registry */

    /* The backend sets what only it knows. */
    struct tally_doubts doubts;
    struct forecast_facts forecast;
};

/* It sets all figures except those of backlog_estimate_forecast. */
void backlog_estimate_take(struct backlog_estimate *out, const struct queue *q, mono_t now);
/* Sets the figures that forecast_finish does. It walks the whole record of jobs, so call it only to show them. */
void backlog_estimate_forecast(struct backlog_estimate *s);
struct figure backlog_estimate_wanted_slots(const struct backlog_estimate *s);

/* For a backend's estimate_backlog. Sets `own` and `total` to the jobs of this daemon and the other replicas, and returns theirs. */
struct demand backlog_estimate_add_daemons(struct backlog_estimate *s, const struct queue *q);

/* Call it once a second. It tells the other replicas of this one's demand. */
void backlog_estimate_tell_replicas(struct queue *q, mono_t now);

#endif
