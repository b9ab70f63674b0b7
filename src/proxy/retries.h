/*
 * Counts the attempts of jobs that Harbinger retries itself: those of gRPC workers, and all if broker.max_attempts is set.
 * RabbitMQ judges the others (intake/returns.c). The module is pure.
 *
 * Without that option, a job gets the attempts that the queue's delivery limit allows, or else a few. But when the workers'
 * database is down, every job fails, and none of them is to blame. So a failure counts only if it says something about
 * the job:
 *
 *   - The jobs that have failed since the latest success are the *streak*.
 *   - Before a job of the streak gets its last attempt, it is *deferred*: the other waiting jobs go first.
 *   - A streak of OUTAGE_JOBS jobs is an outage. Its failures are forgiven, and further ones do not count. Each
 *     failed job is deferred, so all jobs are tried in turn.
 *   - A failure always counts if another job has succeeded since this job's previous failure. So any number of
 *     poison jobs is parked in the end, as long as some jobs succeed.
 *
 * So an outage with fewer than OUTAGE_JOBS jobs parks them, and a window that holds only poison jobs is retried for ever. A delivery
 * limit and broker.max_attempts apply in an outage too.
 *
 * The attempts end in one of three ways. The counts are in memory, and start over when the daemon restarts.
 *
 *   - With broker.max_attempts, the job is parked after that many failures (at most 65,535), whatever the delivery limit is.
 *   - Under the intake's delivery limit, it is rejected at the first failure over the limit, so its x-death says `rejected`. If
 *     Harbinger sees no dead-letter exchange, it parks a copy first.
 *   - Otherwise it is parked after 3 failures, except during an outage and in shadow mode.
 */
#ifndef HARBINGER_PROXY_RETRIES_H
#define HARBINGER_PROXY_RETRIES_H

#include "config/conf.h"
#include "core/broker/owner.h"
#include "queue/intake/delivery.h"
#include "io/amqp/queue_facts.h"

enum { OUTAGE_JOBS = 5 };

struct retry_rules {
    uint32_t max_attempts; /* 0: no limit */
    bool spares_outages;
    bool
        is_delivery_limit; /* max_attempts comes from the queue, whose dead letters then get the job */
    bool in_order;         /* a job keeps its place */
};

struct retries {
    /* struct delivery, by its `link`: the jobs of the streak, and the deferred ones */
    struct list streak;
    uint32_t n_failing; /* the length of the streak, with the jobs that have ended since */
    bool has_deferred;  /* `streak` may have such jobs */
    bool may_release;   /* a job has succeeded, so the deferred ones need not wait any longer */
};

struct retry_rules retry_rules_of(const struct conf *c, const struct queue_facts *facts,
                                  struct server_version v);

void retries_init(struct retries *r);
bool retries_is_outage(const struct retries *r);

/* Updates the job's counts, and may move it from its list to r->streak. */
struct broker_retry retries_judge(struct retries *r, const struct retry_rules *rules,
                                  struct delivery *d, bool failed);

/* Ends the streak. Its jobs move to `to`, except those that are deferred. */
void retries_note_success(struct retries *r, struct list *to);
/* Call it after releasing the deferred jobs and clearing their marks. */
void retries_released(struct retries *r, struct list *to);

/* The job leaves the backend. */
void retries_forget(struct delivery *d);

#endif
