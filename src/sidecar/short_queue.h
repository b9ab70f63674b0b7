/*
 * The sidecar's state for the short queue. It exists only once a status has named a short worker, or the queue may be left from an
 * earlier daemon. Each function does nothing, or returns zeros, without it.
 *
 *   short_queue.c      counts the queue, and carries out the decisions of core/forward/short_marker.h
 *   short_facts.c      gathers the facts for them, and for core/pipeline/short_jobs.h
 *   short_topology.c   creates the queues, and marker.c consumes the marker
 *
 * send.c publishes to the short queue on a channel of its own. A job that does not get in goes to the work queue, so no fault of the short
 * queue stops the forwarding.
 */
#ifndef HARBINGER_SIDECAR_SHORT_QUEUE_H
#define HARBINGER_SIDECAR_SHORT_QUEUE_H

#include "config/short_queue.h"
#include "core/forward/short_marker.h"
#include "core/inventory/worker_registry.h"
#include "queue/intake/delivery.h"
#include "queue/problems.h"
#include "sidecar/marker.h"
#include "sidecar/stats.h"

struct decision;
struct sidecar;

struct short_queue {
    struct short_names names;
    struct worker_registry_roles roles; /* at the latest tick */
    struct short_marker state;
    struct short_decision decision;

    /* Its `missing` stops the counting. The rest is what AMQP showed when the queue was last declared. */
    struct queue_facts facts;
    struct headroom *headroom;
    bool has_new_count, was_there; /* the latter at the latest answer */
    uint64_t asked_after;          /* the pipeline's latest job when the count was asked for */

    struct short_topology *declaring; /* NULL unless that is under way */
    bool is_declared;
    char refusal[320]; /* RabbitMQ's latest, or "" */
    mono_t declares_at;
    /* At the latest tick. */
    bool knows_rules;
    struct short_difference difference;

    struct marker marker;
    /* Both are NULL until the queue is wanted. */
    struct publisher *publisher;
    struct short_jobs *jobs;
    bool has_met_short_life; /* since the latest step */
    uint64_t n_confirmed;

    struct restore *run; /* NULL unless jobs are being moved on */
    bool move_has_failed;
    uint64_t n_moved;
};

/* short_queue.c */

/* Call it after each topology check. It looks for a short queue that an earlier daemon has left. */
void short_queue_seek(struct sidecar *s);
/* Call it once a second, before the review. */
void short_queue_tick(struct sidecar *s, mono_t now);
/* Call it just before the work queue is counted. */
void short_queue_count(struct sidecar *s);
/* Call it after each step of core/forward, with its facts. */
void short_queue_step(struct sidecar *s, const struct forward_facts *f);
/* RabbitMQ has refused something. The marker closes until the queues have been declared again. */
void short_queue_refused(struct sidecar *s, const char *why);
/* Call it before the pending jobs are freed. */
void short_queue_close(struct sidecar *s);

/* short_facts.c; these need the state. */

struct short_facts short_queue_gather_facts(const struct sidecar *s, mono_t now);
void short_queue_compare_rules(struct sidecar *s);
/* Call it at each tick, and after each count. */
void short_queue_follow_workers(struct sidecar *s);
/* Call them before and after each job's decision. */
void short_queue_offer(struct sidecar *s, const struct delivery *d);
void short_queue_note_life(struct sidecar *s, const struct decision *decision);

/* These work without it. */

/* The mover is no consumer here. */
struct queue_depth_value short_queue_depth(const struct sidecar *s);
struct short_stats short_queue_stats(const struct sidecar *s);
/* Returns false if there is none. */
bool short_queue_problem(const struct sidecar *s, struct problem *out);

#endif
