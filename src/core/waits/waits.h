/*
 * Measures how long the jobs of one queue wait, and keeps a record of the latest ones for `harbinger gain`.
 *
 * A job's *latency* lasts from its arrival to its end, and its *wait* is the latency without the duration. The wait
 * therefore includes the time in a worker's prefetch buffer and any failed attempts, and it needs no worker's clock.
 *
 * Jobs are numbered from 1 in the order in which the pipeline commits them. The record is a ring over these numbers.
 * Twice per round it saves what the predictor knows, so that a replay can start from that.
 *
 * The module is pure. It allocates with the first job, and if memory is short it measures less. The functions that
 * report an outcome accept any number.
 */
#ifndef HARBINGER_CORE_WAITS_WAITS_H
#define HARBINGER_CORE_WAITS_WAITS_H

#include "base/buf.h"
#include "base/compiler.h"
#include "core/waits/kinds.h"
#include "core/waits/series.h"
#include "core/waits/slot_history.h"

enum {
    WAITS_LEAST_JOBS = 512,
    WAITS_MOST_JOBS = 65536,
    WAITS_MOST_QUEUES = 16,
    WAITS_MOST_RUNNING = 128
};

/* See waits_counted. */
#define WAITS_COUNTS_LAST_FOR (3 * MONO_S)

struct waits;

/* Returns NULL if memory is short. The predictor is borrowed. */
struct waits *waits_new(const struct hb_predictor *predictor, struct hash_seed seed) MUST_CHECK;
void waits_free(struct waits *w);

/* Limits the record to about this many jobs, within the bounds above. */
void waits_set_limit(struct waits *w, size_t n_jobs);
/* The order of service has changed, so a replay must not include earlier jobs. */
void waits_start_over(struct waits *w);
/* Call it right afterwards if the order was that of arrival. The new record then begins with the jobs that still wait, because the
 * new order decides how long they do. It also has those that they have waited for, as passed ones. */
void waits_keep_waiting(struct waits *w, mono_t now);

/* ---- events ---- */

/* Hashes of Celery's names for a task, for the task that has sent it, and for its group. A missing name is 0. Any other job gets a name
 * for its task when it comes back, as from a retry loop. */
struct lineage {
    uint32_t task, parent, group;
};

struct waits_arrival {
    struct hb_key key;
    mono_t at; /* in the past if the job has waited in a spill queue */
    unsigned level;
    uint16_t tenant;        /* a hash of its name; only a forecast needs it */
    uint8_t tier;           /* within a rank, higher tiers go first (core/pipeline/tiers.h) */
    uint8_t rank;           /* its producer's priority; higher ranks go first in any order */
    float due_in_ms;        /* after `at`, if it is scheduled */
    float life_ms;          /* it expires if it waits for longer; 0 if it cannot */
    bool is_scheduled;      /* it is meant to run later, so its time until then is no wait */
    bool is_passed;         /* RabbitMQ has served it, in its own order */
    bool continues_loop;    /* see core/pipeline/loops.h */
    bool is_in_short_queue; /* see core/pipeline/short_jobs.h */
    bool is_sent_by_root;   /* no task has sent its parent */
    struct lineage lineage;
    uint64_t earlier; /* the job whose id it carries; 0 for none */
};

void waits_arrived(struct waits *w, const struct waits_arrival *a, mono_t now);

/* The job has succeeded. `duration_ms` is negative if it is not known. A worker's event can tell the duration in a
 * second call, before or after the ack. */
void waits_finished(struct waits *w, uint64_t job, double duration_ms, mono_t now);
/* An attempt has failed. Its duration counts as load in a replay, whether or not another attempt succeeds. */
void waits_failed(struct waits *w, uint64_t job, double duration_ms, mono_t now);
/* An attempt that has counted as finished has only asked to be run again. `job` may be any attempt of that task. */
void waits_polled(struct waits *w, uint64_t job);
/* The job has left without success. If a worker has run it, that attempt was its last, and otherwise it has expired. */
void waits_dropped(struct waits *w, uint64_t job);
/* The job has gone back to RabbitMQ. The call does nothing if a worker has run it. */
void waits_withdrawn(struct waits *w, uint64_t job);
/* The same for all jobs. The outcome of one that was running still counts. */
void waits_withdraw_all(struct waits *w);
/* A job may arrive before its kind has a field. A forecast replays it with the key that it would get now. */
void waits_set_value(struct waits *w, uint64_t job, uint32_t value_hash);

/* Call it once a second. `backlog` is the number of all waiting jobs. `n_upstream` of them are still in RabbitMQ and
 * will arrive in their order; their waits then count from the time at which the queue grew to include them. */
void waits_tick(struct waits *w, uint64_t backlog, uint64_t n_upstream, mono_t now);

/* A count has found the work queue empty, so all but the latest `n_left` jobs have left it, with or without a report. */
void waits_drained(struct waits *w, uint64_t n_left, mono_t now);

/* What the daemon knows of the queue at a tick. */
struct waits_sight {
    bool is_uncounted; /* RabbitMQ does not tell the backlog */
    bool is_missing;   /* the queue does not exist */
    bool is_deserted;  /* by all workers */
    bool
        is_stranded; /* they have left jobs in the work queue, or its jobs are being moved back to the intake */
    uint64_t n_upstream; /* jobs that the daemon has not taken */
};

/* Call it once a second, and it returns whether the daemon follows the queue. A job is *missed* if its arrival may be recorded too late.
 * That holds for those that the first count finds in RabbitMQ, for stranded ones, and for all that reach RabbitMQ while the daemon
 * does not follow. A job that is open in such a time is *cut off*: its report may be lost. */
bool waits_follow(struct waits *w, struct waits_sight sight);

/* So many slots spend time on work that the record lacks, such as an attempt whose worker has died. The jobs that are open, or arrive
 * before the backlog is gone, are *delayed*. */
void waits_lose_slots(struct waits *w, uint32_t n);

/* Jobs have been moved on from the short queue since that time, because its worker has stalled or gone. Nothing tells which, or when
 * FIFO would have served them. So all that may have been there are *missed* (waits_follow). */
void waits_moved_on(struct waits *w, mono_t since);

struct waits_running {
    uint64_t job; /* 0 if an earlier daemon has forwarded it */
    mono_t since;
};

/* These jobs run now, as far as the workers have told. Only the first WAITS_MOST_RUNNING count. The slots of those from before the
 * record are lost. */
void waits_set_running(struct waits *w, const struct waits_running *jobs, size_t n);

/* Call it once a second. See slot_history.h. */
void waits_staffed(struct waits *w, uint32_t slots, uint32_t idle, mono_t now);
/* Call it right afterwards, with the slots that short workers keep. */
void waits_keep_slots(struct waits *w, uint32_t kept, mono_t now);

/* While jobs are passed, they arrive only when a worker gets them. Call it with each count of those that wait in RabbitMQ,
 * at least once a second. It then takes the place of `n_upstream`. */
void waits_counted(struct waits *w, uint64_t n_upstream, mono_t now);
/* The same if no delivery can be on its way, so that the jobs which are missing have gone. */
void waits_counted_exactly(struct waits *w, uint64_t n_upstream, mono_t now);
/* Call it before a count. Other consumers may have taken so many of the jobs that the previous one has found, and new jobs can hide that.
 * Returns whether there were any. The jobs that remain may then be older than they seem. */
bool waits_taken_upstream(struct waits *w, uint64_t n_jobs);
/* So many jobs have gone back from the work queue to the empty intake, and will arrive again. None is younger than the latest one.
 * That dates them only if the next count finds no others. */
void waits_moved_upstream(struct waits *w, uint64_t n_jobs, mono_t now);

/* ---- what was measured ---- */

/* Jobs are counted by their duration: below 100 ms, 1 s and 10 s, longer, and unknown. */
enum { WAITS_SIZES = 5, WAITS_SIZE_UNKNOWN = WAITS_SIZES - 1, WAITS_BOUNDS = 14 };
extern const char *const waits_size_names[WAITS_SIZES];
extern const double waits_bounds_s[WAITS_BOUNDS];

struct waits_histogram {
    uint64_t counts[WAITS_BOUNDS + 1], n;
    double sum_s;
};

struct waits_totals {
    struct waits_histogram waits[WAITS_SIZES], latencies[WAITS_SIZES];
    uint64_t n_ended; /* jobs whose first attempt has ended, with or without success */
};

/* The results are valid until the next event. The last three are NULL if there is nothing to tell. */
const struct waits_totals *waits_totals(const struct waits *w);
const struct kind *waits_of_kind(const struct waits *w, struct hb_key key);
const struct kinds *waits_kinds(const struct waits *w);
const struct series *waits_series(const struct waits *w);

/* Lists at most `most` kinds with known waits, those with the most recorded jobs first. Returns their number. */
size_t waits_commonest(const struct waits *w, const struct kind **out, size_t most);

/* When the oldest job that is still in RabbitMQ got there, or MONO_NEVER if that is not known. */
mono_t waits_oldest_upstream(const struct waits *w);
/* The latest tick with a backlog, or 0. */
mono_t waits_backlog_at(const struct waits *w);
/* The latest tick without one, or else the first. */
mono_t waits_emptied_at(const struct waits *w);

/* In the series, a job is short if it takes less than this: the mean of the recent durations. */
double waits_short_below_ms(const struct waits *w);

/* ---- the record ---- */

enum recorded_state { RECORDED_OPEN, RECORDED_FINISHED, RECORDED_FAILED, RECORDED_DROPPED };

/* A time is RECORDED_NEVER if it is not known. */
#define RECORDED_NEVER MONO_NEVER

struct recorded_job {
    mono_t arrived_at, ended_at;
    float duration_ms;   /* negative if it is not known */
    float failed_ms;     /* the durations of the attempts before the latest one */
    float due_in_ms;     /* after its arrival; 0 unless it is scheduled and that is known */
    float life_ms;       /* as in struct waits_arrival */
    float paused_ms;     /* the time between its attempts */
    float left_after_ms; /* its arrival, at the latest; 0 unless waits_drained has told of it */
    uint32_t value_hash; /* of a value key, whose kind is `kind`; else 0 */
    struct lineage lineage;
    uint16_t kind; /* or KINDS_NONE */
    uint16_t tenant;
    uint8_t level, rank;
    unsigned tier : 2;
    unsigned state : 2; /* enum recorded_state */
    unsigned queue : 8; /* in a record of several queues: below its n_queues */
    bool is_scheduled : 1, is_passed : 1, is_sent_by_root : 1, continues_loop : 1;
    bool has_expired : 1, is_in_short_queue : 1;
    bool is_counted : 1;    /* it is in the histograms */
    bool is_missed : 1;     /* see waits_follow */
    bool is_delayed : 1;    /* see waits_lose_slots */
    bool is_running : 1;    /* only in a copy, where `duration_ms` then tells for how long */
    bool is_cut_off : 1;    /* see waits_follow */
    bool has_come_back : 1; /* a later job has carried its id */
};

/* A priority queue serves lower places first, and the jobs of one place in their order. It is at least 1. */
static inline int recorded_place(const struct recorded_job *j)
{
    return 1 + ((UINT8_MAX - j->rank) << 16 | (UINT8_MAX - j->tier) << 8 | j->level);
}

/* The number of the latest job. */
uint64_t waits_last(const struct waits *w);
/* How many of the jobs that have arrived since that time have not ended. */
uint64_t waits_n_open_since(const struct waits *w, mono_t since);
/* Returns NULL if the record does not have the job. Both results are valid until the next event. */
const struct recorded_job *waits_job(const struct waits *w, uint64_t job);
/* When the job arrived. That is only a guess if the record does not have it. */
mono_t waits_arrived_at(const struct waits *w, uint64_t job, mono_t now);
/* The job must have a kind. */
struct hb_key waits_key(const struct waits *w, const struct recorded_job *j);

struct recorded_key {
    uint16_t n;
    char raw[HB_KEY_MAX];
};

/* A copy of the record, which another thread may use. */
struct waits_record {
    struct recorded_job *jobs; /* in the order of their numbers */
    size_t n_jobs;
    struct recorded_key *keys; /* by kind */
    size_t n_keys, n_queues;
    mono_t whole_since; /* older jobs may have been forgotten; 0 if none was */
    /* Of each queue's predictor before the first job, with the context "". They may be empty. */
    struct buf snapshots[WAITS_MOST_QUEUES];
    mono_t taken_at;
    bool has_backlog; /* jobs were waiting at the latest tick, or may have been */
    struct slot_history slot_history;
    uint32_t n_lost_slots; /* the most at once; see waits_lose_slots */
};

struct waits_fill {
    size_t n_jobs, limit;
};

struct waits_fill waits_fill(const struct waits *w);

/* A number that changes whenever a copy would. */
uint64_t waits_version(const struct waits *w);
/* Returns 0 or ERR_NOMEM. Call waits_record_fini in either case. */
int waits_copy_record(const struct waits *w, mono_t now, struct waits_record *out) MUST_CHECK;
/* Adds the record of a further queue, which has the same workers. Only the time that all records cover remains. Returns 0 or
 * ERR_NOMEM. */
int waits_record_add(struct waits_record *r, const struct waits_record *other) MUST_CHECK;
void waits_record_fini(struct waits_record *r);

#endif
