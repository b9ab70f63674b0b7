/*
 * Steers a queue's intake. With `backend: harbinger` it gathers the facts for core/hold (steering_facts.c), carries out the
 * decision (steering.c), and tells the operator about it (steering_report.c). It decides nothing itself.
 * `backend: rabbitmq` holds no jobs and sizes its own intake.
 */
#ifndef HARBINGER_DAEMON_STEERING_H
#define HARBINGER_DAEMON_STEERING_H

#include "base/compiler.h"
#include "core/hold/hold.h"
#include "io/proxy/server.h"

struct event;
struct queue;
struct queue_depth;

/* Only the files steering*.c change the fields. */
struct steering {
    struct hold hold;
    struct event *timer;
    struct event *postponed; /* for a step that would have followed the previous one too closely */
    struct queue_depth *depth; /* asks for the intake's messages and consumers */
    bool has_new_answer;
    uint64_t n_arrived;           /* as of the latest answer */
    struct proxy_workers workers; /* at the latest step */
    bool has_drained_intake;

    /* The sidecar, at the latest step. */
    bool held_back, had_intake_workers;

    /* steering_report.c */
    bool sleeps;
    uint64_t n_given_back;     /* to other replicas */
    char reason[640];          /* why no jobs are held, as a sentence, or "" */
    mono_t out_of_reach_since; /* spilling would have helped since then; else 0 */
};

/* Returns 0 or ERR_NOMEM. Call steering_fini in either case, before the links are freed. */
int steering_init(struct queue *q) MUST_CHECK;
void steering_fini(struct queue *q);

/* Applies the latest facts. Do not call it from a callback of the broker. */
void steering_review(struct queue *q);
/* The jobs that have reached the queue since the start, including those that are still in RabbitMQ. */
uint64_t steering_arrivals(const struct queue *q);
/* The same at the end of this turn of the event loop. It may be called from anywhere. `ctx` is the queue. */
void steering_review_soon(void *ctx);
/* Workers have pulled or settled. `ctx` is the queue. */
void steering_used(void *ctx);

#define STEERING_OUT_OF_REACH \
    "the queue does not answer through this RabbitMQ node; check the network and the cluster"

/* Whether the obstacle is one that an operator should hear of. */
bool steering_is_unordered(const struct steering *s);

/* ---- between the files steering*.c ---- */

struct steering_input {
    struct hold_options options;
    struct hold_facts facts;
    struct replica_load loads[REPLICA_MAX_PEERS];
    struct replica_stance stances[REPLICA_MAX_PEERS];
};

/* Facts that count "since the last step" are told only once. */
void steering_gather(struct queue *q, struct steering_input *out);
void steering_report(struct queue *q, const struct hold_decision *before, size_t n_given_back,
                     mono_t now);

#endif
