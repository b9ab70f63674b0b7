/*
 * Gathers the facts for the verdict on a queue's health (core/inventory/health.h), and puts the verdict into words.
 *
 * The verdict is renewed every 5 s, together with the age of the oldest job.
 *
 *   no_workers   Jobs have waited for 45 s without a worker. Tasks with a future ETA do not count once the daemon has seen them.
 *   failing      In about five minutes, a kind had five or more failed attempts, and at least one for every five jobs. A Celery task
 *                that polls with self.retry() and no exception has not failed, unless it runs out of retries.
 *   growing      The backlog's minimum has risen in three periods of three minutes in a row.
 *   unordered    Jobs were not reordered for a quarter of the last hour. Shadow mode, idle time, single_active and a lost
 *                connection do not count. It ends with its cause, or nine minutes after the last of three or more spells.
 *   hung         A running job has been overdue for 45 s.
 */
#ifndef HARBINGER_QUEUE_HEALTH_CHECK_H
#define HARBINGER_QUEUE_HEALTH_CHECK_H

#include "core/inventory/figure.h"
#include "core/inventory/health.h"
#include "core/pipeline/key.h"
#include "queue/problems.h"

struct hb_predictor;
struct queue;
struct backlog_estimate;

struct health_check {
    struct health health;
    char failing[KEY_PRINT_BYTES + 96]; /* what is wrong with HEALTH_FAILING */
    char unordered[512];                /* the same for HEALTH_UNORDERED, or "" */
    mono_t due_at;
    struct figure oldest_ms; /* at `taken_at` */
    mono_t taken_at;

    /* What estimating the backlog must know of the past. */
    mono_t unwatched_until; /* see struct tally_doubts */
    mono_t staffed_at;      /* when the number of workers last changed */
    uint32_t n_workers;
    uint64_t n_ended_then;    /* jobs, at the later of those two times */
    bool has_missed_jobs;     /* workers may have run some whose end the record lacks */
    bool is_rid_of_inherited; /* no job that an earlier process has forwarded waits any more */
    bool began_untaught;      /* no snapshot has told a duration */
    /* It has then learned from such jobs, which are the longer ones. Their backlog still lasts, or few jobs have followed. */
    bool has_learned_from_leftovers;
};

/* The predictor has what it begins with. */
void health_check_init(struct health_check *c, const struct hb_predictor *predictor);
/* Renews the verdict from the backlog estimate of this moment. */
void health_check_judge(struct queue *q, const struct backlog_estimate *s, mono_t now);
/* Call it once a second. It estimates the backlog and judges the queue when that is due. */
void health_check_tick(struct queue *q, mono_t now);

/* The age of the oldest job, without estimating the backlog. `backlog` is the queue's present one. */
struct figure health_check_oldest_ms(const struct health_check *c, struct figure backlog,
                                     mono_t now);

void health_check_add_problems(const struct health_check *c, struct problems *out);
/* The name of the verdict's most urgent problem, or NULL. */
const char *health_check_most_urgent(const struct health_check *c);
enum problem_id health_check_problem_id(enum health_problem problem);

#endif
