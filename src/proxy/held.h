/*
 * The jobs that the proxy holds. Their deliveries stay unacked in the daemon, a scheduler orders them, and workers get
 * them through the listeners. A delivery is settled at its intake only when its job has ended:
 *
 *   a worker acks it                      ack
 *   a worker rejects it                   nack without requeue, as the worker would have done
 *   its attempts or broker.ttl run out    parked, and acked when RabbitMQ has confirmed that
 *   its own `expiration` passes           requeued; RabbitMQ still knows the deadline, and expires it
 *   the daemon stops                      requeued, unless a worker has it and settles it in time
 *
 * So a crash loses no job from the intake: RabbitMQ still has every one that has not ended. The scheduler
 * stores no payload for these jobs. Their owner is the struct delivery, which has the message.
 *
 * A rejected job is rejected at the intake, and a purged one is acked. A job that exceeds
 * rpc.max_connection_bytes is parked if there is no proxy.listen, because no worker could get it.
 *
 * A length limit counts only ready jobs, so the proxy holds at most that limit, plus the jobs that its workers can have at once.
 *
 * With the default work.respect_priority: auto, and always in shadow mode, priorities are ordered as the intake orders them:
 * strictly up to x-max-priority on a classic queue, and by RabbitMQ's version on a quorum queue. From 4.3 on that means 32
 * priorities, and a job without one has 4.
 */
#ifndef HARBINGER_PROXY_HELD_H
#define HARBINGER_PROXY_HELD_H

#include "core/pipeline/scheduler.h"
#include "proxy/retries.h"
#include "queue/intake/intake.h"

struct inventory;
struct proxy;

struct held_jobs {
    struct event *tick, *room;
    struct list all; /* struct delivery: in the scheduler, except those that `retries` has */
    struct retries retries;
    struct list dead_letters; /* struct dead_letter */
    bool draining;
    bool refused;       /* the scheduler has refused a job, so the intakes wait for room */
    bool succeeded;     /* a job has, since the retries were last reviewed */
    bool owes_notice;   /* workers had to wait for a job that was there, so they are told again */
    mono_t may_warn_at; /* about a job that keeps coming back */
    uint64_t n_expired;
    size_t n_deliveries; /* in the scheduler */
    /* The pass that renews the waiting jobs' keys: its pipeline_keys_version, and its next job's id, or 0 after its end. */
    uint64_t keys_version, next_to_renew;
};

/* The broker that is linked into the daemon. It is valid until the next event. */
struct broker_stats {
    bool present;
    const char *order; /* what waiting jobs are sorted by: "keys", "levels" or "fifo" */
    struct hb_broker_stats totals;
    struct broker_reserve reserve;
    const struct hb_broker *broker; /* for its levels, budget, tenants and limits */
    uint64_t expired;               /* discarded because their own expiration passed */
    size_t deliveries;              /* its jobs that came from RabbitMQ */
};

/* held.c takes deliveries into the scheduler. */

extern const struct backend_ops held_ops;

/* Creates the scheduler and the parking. Returns 0, or a negative code with `err` set. */
int held_open(struct proxy *p, struct err *err) MUST_CHECK;
/* Requeues the deliveries that are left, so the intake must still exist. It does nothing unless held_open has created the
 * scheduler. */
void held_close(struct proxy *p);
/* The daemon stops, so the proxy takes nothing more. */
void held_drain(struct proxy *p);

void held_start_ticking(struct proxy *p);
/* Withdraws the waiting jobs and ends them. Returns their number. */
size_t held_end_waiting(struct proxy *p, enum delivery_reason why);
/* Returns at most n waiting jobs to RabbitMQ, and their number. They are the oldest ones, or with `for_replicas` an even
 * spread. */
size_t held_give_back(struct proxy *p, size_t n, bool for_replicas);

struct broker_stats held_stats(const struct proxy *p);
/* Adds the jobs that wait for a worker. */
void held_estimate_backlog(const struct proxy *p, struct inventory *inv);

/* held_end.c retries, parks and settles jobs. Each `ctx` is the proxy. */

struct retry_rules held_retry_rules(const struct proxy *p);
struct broker_retry held_judge(void *ctx, void *owner, bool failed);
void held_reject(struct proxy *p, struct delivery *d);
void held_on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now);
/* These three are `park`, `retries_here` and `pass_on` of struct job_source. */
void held_park_passed(void *ctx, const struct message *m);
bool held_retries_here(void *ctx, const struct delivery *d);
void held_pass_on(void *ctx, struct delivery *d, bool by_nack);
/* Carries out what the broker's callbacks could only decide. Call it after workers have used the broker. */
void held_review_retries(struct proxy *p);
int held_start_parking(struct proxy *p) MUST_CHECK;
/* Requeues the jobs that were not parked yet. */
void held_stop_parking(struct proxy *p);
/* Returns false if memory is short. */
bool held_park(struct proxy *p, struct delivery *d, const char *why,
               enum delivery_reason once_parked) MUST_CHECK;

#endif
