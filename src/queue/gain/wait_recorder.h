/*
 * The wait recorder of one queue. It listens to the pipeline's jobs, measures their waits, and keeps the latest comparison of
 * the two orders (core/gain/gain.h).
 */
#ifndef HARBINGER_QUEUE_GAIN_WAIT_RECORDER_H
#define HARBINGER_QUEUE_GAIN_WAIT_RECORDER_H

#include "config/conf.h"
#include "core/pipeline/pipeline.h"
#include "queue/gain/replays.h"
#include "io/amqp/queue_facts.h"

/* Fills in how the backend orders jobs, for the replay of that order. */
typedef void wait_recorder_order_fn(const struct conf *conf, struct gain_options *out);

/* Jobs that were waiting at some time. */
struct wait_recorder_gap {
    uint64_t n_jobs;
    mono_t at;
};

/* Only wait_recorder.c changes the fields. */
struct wait_recorder {
    const struct conf *conf; /* borrowed; always current */
    struct pipeline *pipeline;
    wait_recorder_order_fn *describe_order;
    struct waits *waits;
    struct hash_seed seed;
    enum conf_mode mode; /* in which the recorded jobs were served */
    struct queue_priorities priorities;
    struct replay_order order;
    bool is_bypassed, is_fifo, has_two_priorities, has_tiers, shares_time;
    unsigned first_level;
    double held_per_slot;
    bool hides_prefetch, may_own_slots, has_pools;
    struct gain_short_workers short_workers;
    uint64_t backlog;                    /* at the latest count */
    uint32_t slots;                      /* as in struct wait_recorder_facts */
    struct wait_recorder_gap unrecorded; /* see struct gain_options */
    uint64_t n_unserved;                 /* the jobs that wait in the intake for a worker to come */
    /* The latest ticks at which jobs could expire unseen, and at which the workers had jobs of other queues. They are 0 without one. */
    mono_t exposed_at, shared_at;
    mono_t bypassed_from, bypassed_until; /* the latest time in which is_bypassed held */
    uint64_t n_moved_on;
    mono_t ticked_at;
    struct list node, *all; /* the daemon's wait recorders, from its first tick on */
    uint64_t fleet;
};

/* What the queue tells once a second. */
struct wait_recorder_facts {
    uint64_t backlog, n_upstream;       /* see waits_tick */
    struct queue_priorities priorities; /* of the intake */
    size_t n_queues;                    /* they share the memory for records */
    struct list *all; /* the same list for all of them, which their wait recorders join */
    uint64_t fleet;   /* unless it is 0, queues with the same number share their workers */
    bool shares_time, hides_prefetch, may_own_slots,
        has_pools; /* see struct gain_options for these five */
    double held_per_slot;
    struct waits_sight sight;
    bool is_shared;        /* the workers have lately run the jobs of other queues */
    uint64_t n_inherited;  /* waiting jobs that an earlier process has forwarded */
    uint64_t n_moved_on;   /* from the short queue; it counts up */
    uint32_t n_dead_slots; /* their workers have died while they had a job */
    struct waits_running running[WAITS_MOST_RUNNING];
    size_t n_running;
    struct gain_short_workers short_workers;
    uint32_t slots, idle_slots, kept_slots;      /* see slot_history.h */
    bool is_bypassed;                            /* some workers do not come through Harbinger */
    bool is_fifo, has_two_priorities, has_tiers; /* the priorities of a work queue */
    unsigned first_level;                        /* as in struct gain_options */
};

/* The wait recorder must not move, and the pipeline must not have had a job. Returns 0 or ERR_NOMEM. */
int wait_recorder_init(struct wait_recorder *m, const struct conf *conf, struct pipeline *pipeline,
                       wait_recorder_order_fn *describe_order) MUST_CHECK;
/* A zeroed wait recorder needs nothing. */
void wait_recorder_fini(struct wait_recorder *m);

void wait_recorder_tick(struct wait_recorder *m, const struct wait_recorder_facts *facts,
                        mono_t now);
/* RabbitMQ has answered that `ready` jobs wait in the intake, whose workers are passed to it. If it has
 * other consumers, give only the share of this daemon's workers. */
void wait_recorder_counted(struct wait_recorder *m, uint64_t ready, mono_t now);
/* Call it after a reload. A new mode starts a new record, which keeps the jobs that shadow mode has left waiting. */
void wait_recorder_reload(struct wait_recorder *m);

/* The order that is in force. */
enum gain_order wait_recorder_measured(const struct wait_recorder *m);

/* The latest comparison, or NULL unless it has figures that are not in doubt. */
const struct gain *wait_recorder_gain(const struct wait_recorder *m);

/* Asks for a new comparison unless the latest one is current, or younger than `max_age`. Returns whether one is under
 * way. */
bool wait_recorder_refresh(struct wait_recorder *m, struct replays *replays, mono_t max_age,
                           mono_t now);

#endif
