/*
 * Moves jobs from a crowded window into spill queues, and feeds them back to the backend.
 *
 *   intake ──► backend ◄── an intake for each lane ◄── spill queues
 *      └──────────── a copier for each lane ──────────────▲
 *
 * core/spill decides which job goes where. A job is acked only after RabbitMQ has confirmed its copy. Whenever
 * a copy cannot be published, the job stays in the window, as it would without spilling. Spill queues that exist are
 * drained whether or not spilling is on. Workers at RabbitMQ cannot see them, so when no daemon holds the queue, their jobs
 * are *restored*: copied back into the intake.
 *
 * The jobs of a paused kind go to a lane of their own, whether or not spilling is on. That lane is neither read nor restored
 * until the pause ends.
 *
 * A lane is the queue harbinger.spill.QUEUE.SUFFIX. It is durable, and is a quorum queue unless the intake is classic. The daemon
 * needs configure and read permission on it, and write permission on amq.default. It holds the oldest spill.window jobs of each
 * lane, within an eighth of intake.window_bytes. A crash can duplicate about spill.unconfirmed jobs.
 *
 * Unless the intake is classic, spilled and paused jobs are stored as persistent messages, so that an existing classic spill queue
 * keeps them through a restart. Workers see the producer's delivery_mode.
 *
 * A spilled job keeps its time of arrival, so the bound on its wait still applies. A worker gets it as a first delivery, with its
 * original route, properties and headers. If it is rejected or requeued, or expires, it returns to the intake, whose rules then
 * apply.
 *
 * Only jobs of the default priority are spilled, and none in shadow or static mode, during an alarm, or while the workers are
 * passed. Spilling stops when the held and spilled jobs reach the intake's length limit. After a crash, it resumes only when a
 * quorum intake's returned jobs have run.
 *
 * queue.declare and queue.purge at the proxy cover the spilled jobs. Deleting the intake drops them, unless the daemon is down or
 * the queue is declared again at once. When the daemon stops holding, it restores them, unless another daemon holds the queue or
 * takes over.
 */
#ifndef HARBINGER_PROXY_SPILL_SPILL_H
#define HARBINGER_PROXY_SPILL_SPILL_H

#include "base/log.h"
#include "config/conf.h"
#include "core/pipeline/scheduler.h"
#include "core/spill/lanes.h"
#include "queue/intake/intake.h"

struct inventory;
struct spill;

/* The jobs that wait in RabbitMQ, beyond the scheduler's sight. */
struct spill_backlog {
    uint64_t spilled;     /* jobs in spill queues that the backend does not have */
    uint64_t n_unsized;   /* those, and the ready jobs in the intake, that have no estimate */
    double sized_work_ms; /* the sum of the others' estimates */
};

struct spill_pauses {
    unsigned n_lanes;                      /* so many lanes from SPILL_FIRST_PAUSED on may exist */
    const char *kinds[SPILL_PAUSED_LANES]; /* the kind that waits in each, or NULL */
};

/* All of it is borrowed. */
struct spill_options {
    const struct conf *conf;
    const struct log_sink *log;
    struct link *consume;
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    const struct queue_facts *facts;   /* of the intake; always current */
    const struct spill_pauses *pauses; /* always current; spill_steer follows a change */
    struct spill_backlog *backlog;     /* its field `spilled` is kept current */
    bool has_no_queues; /* none are left from an earlier run, so RabbitMQ need not be asked */
    /* The options of the queue's intake. The lanes' intakes take its backend, its copier's options and on_idle. */
    struct intake_options intake;
};

struct spill_stats {
    bool present;        /* spilling is on, or spill queues exist */
    uint64_t jobs;       /* in the spill queues, including those that Harbinger holds */
    uint64_t ready;      /* those that it does not hold */
    uint64_t held_bytes; /* of those that it holds, as they count against the window */
    uint64_t paused;     /* jobs in the lanes of paused kinds; the other figures leave them out */
    uint64_t put_aside;  /* jobs that have left for those lanes; it counts up */
    uint64_t unconfirmed, published, received;
    const char *problem; /* why no job is spilled although spilling is on, or "" */
    bool has_problem;
    uint64_t in_hand; /* its jobs at workers */
    /* Its jobs that have left a spill queue for the intake or the backend, and are not there yet. */
    uint64_t moving;
    /* Its jobs within reach that the backend does not have. While they are restored, that is at least 1 until RabbitMQ has
     * been asked. */
    uint64_t left;
    uint64_t limited;    /* those of them that wait for their kind's limit */
    bool cannot_restore; /* the intake does not take their copies */
};

/* Returns 0 or ERR_NOMEM. `intake` must outlive the result. */
int spill_new(const struct spill_options *o, struct intake *intake, struct spill **out) MUST_CHECK;
/* Call it after the backend is freed. NULL does nothing, here and in the functions below. */
void spill_free(struct spill *s);

/* The `divert` of the queue's intake. */
enum intake_turn spill_divert(struct spill *s, struct delivery *d, const struct job *job,
                              mono_t now);

/* Call it once a second. `window_bytes` is the queue's share of the memory. */
void spill_tick(struct spill *s, uint64_t window_bytes, mono_t now);
enum spill_mode {
    SPILL_RESTS, /* the spill queues are left alone */
    SPILL_FEEDS, /* jobs are spilled, and come back to the backend */
    SPILL_RESTORES,
    /* The same, except for a spill queue that has another consumer. That is a replica which this one cannot hear. */
    SPILL_RESTORES_UNREAD,
};

/* Call it whenever the queue's intake has been steered, with the same order. */
void spill_steer(struct spill *s, enum spill_mode mode, const struct intake_order *order);
/* Drops the spilled jobs that the backend does not have, and returns their number. */
uint64_t spill_purge(struct spill *s);

/* As intake_drain and the `is_idle` of an intake's view. */
void spill_drain(struct spill *s);
bool spill_is_idle(const struct spill *s);
size_t spill_unacked(const struct spill *s);

/* Adds the spilled jobs to the backlog's n_unsized and sized_work_ms, except those of limited kinds. */
void spill_add_work(const struct spill *s, struct spill_backlog *backlog);
/* Adds the jobs that wait in the spill queues. */
void spill_estimate_backlog(const struct spill *s, struct inventory *inv);
struct spill_stats spill_stats(const struct spill *s);

#endif
