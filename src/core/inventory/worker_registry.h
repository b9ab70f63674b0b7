/*
 * The worker registry of a sidecar's queue: the workers that have told of themselves, by a status or by Celery's events.
 *
 * A status replaces all that was known of its worker. Events add only the tasks that are too young to be in it, so a task whose end
 * no event tells does not stay listed. For a worker without a status, the events are all there is.
 *
 * The module is pure. If memory is short or the registry is full, a worker is not listed, and counts like one that tells nothing.
 */
#ifndef HARBINGER_CORE_INVENTORY_WORKER_REGISTRY_H
#define HARBINGER_CORE_INVENTORY_WORKER_REGISTRY_H

#include "core/inventory/inventory.h"
#include "core/inventory/worker_status.h"

enum { WORKER_REGISTRY_MOST_WORKERS = 1024 };

#define WORKER_REGISTRY_SILENT_AFTER (15 * MONO_S)

struct registered_worker {
    char name[WORKER_NAME_BYTES];
    uint32_t pid; /* tells Celery's workers of one name apart; otherwise 0 */
    bool serves;  /* the queue; otherwise it is not listed */
    mono_t silent_at;
    struct worker_counts counts;

    bool has_status;
    bool is_leaving; /* its status has no consumer, or is the first without the queue */
    mono_t status_at;
    mono_t shared_until; /* it has lately run the jobs of other queues */
    struct worker_job *jobs;
    size_t n_jobs;

    /* The reader of Celery's events keeps these. */
    bool has_tasks; /* it has started some that this daemon has forwarded for this queue */
    bool has_other_tasks;
    mono_t pulse_at;
    size_t pulse_excess;

    uint32_t n_running; /* at the latest count */
};

struct worker_registry {
    struct worker_queue queue;
    struct registered_worker **v; /* by name */
    size_t n, cap;
    bool has_had_workers;
    /* The latest of the forgotten workers. A new one begins with it, as it may be one of those after an outage, or their successor. */
    mono_t shared_until;
    /* The worker is about to be freed. May be NULL. */
    void (*on_forget)(void *ctx, const struct registered_worker *w);
    void *ctx;
};

/* Borrows the names. Returns NULL if memory is short. */
struct worker_registry *worker_registry_new(struct worker_queue queue) MUST_CHECK;
void worker_registry_free(struct worker_registry *c);

/* ---- news ---- */

enum worker_registry_source { WORKER_REGISTRY_FROM_WORKER, WORKER_REGISTRY_FROM_REPLICA };

/* Takes a status, which may be any bytes. Returns whether it concerned this queue. */
bool worker_registry_hear(struct worker_registry *c, struct text json,
                          enum worker_registry_source source, mono_t now);

/* Finds the worker, or adds it as one that does not serve. Returns NULL if there is no room. */
struct registered_worker *worker_registry_enter(struct worker_registry *c, const char *name,
                                                uint32_t pid);
void worker_registry_take_status(struct registered_worker *w, const struct worker_status *status,
                                 mono_t now);
void worker_registry_forget(struct worker_registry *c, struct registered_worker *w);

/* Call it once a second. It forgets the silent workers. */
void worker_registry_tick(struct worker_registry *c, mono_t now);
/* RabbitMQ has just counted the consumers of the work queue and the short queue. A worker that rests is silent, so only this shows that it has gone. */
void worker_registry_take_count(struct worker_registry *c, uint32_t consumers, mono_t now);

/* A number that is the same for queues with the same workers. A registry without workers keeps `previous`, as its jobs are still on record. */
uint64_t worker_registry_fleet(const struct worker_registry *c, uint64_t previous);
/* Whether all of them are Celery's, whose queues share the slots. A registry without workers keeps `previous`. */
bool worker_registry_is_celery(const struct worker_registry *c, bool previous);
/* Whether all of them give their queues equal time, and not equal turns. A registry without workers keeps `previous`. */
bool worker_registry_shares_time(const struct worker_registry *c, bool previous);
/* The jobs that can wait inside the workers, divided by all their slots. A worker that does not tell its prefetch and its slots is taken
 * to hold none. One that consumes the short queue is left out, because no job overtakes another there anyway. A registry without workers
 * keeps `previous`. */
double worker_registry_held_per_slot(const struct worker_registry *c, double previous);

/* ---- counting ---- */

/* The workers of one sort. Each has at least one consumer and one slot. */
struct worker_registry_group {
    uint32_t workers, consumers, slots;
    uint32_t n_slow; /* jobs that had run for a second at their worker's latest status */
};

struct worker_registry_roles {
    struct worker_registry_group only_short; /* the short workers */
    struct worker_registry_group is_short;   /* those of them that consume the short queue now */
    struct worker_registry_group others;     /* the ordinary workers */
};

struct worker_registry_roles worker_registry_roles(const struct worker_registry *c);

struct worker_registry_totals {
    uint32_t workers;
    uint32_t consumers, slots; /* at least one of each for a worker */
    uint32_t packaged;         /* the consumers of those that have sent a status */
    uint32_t running;
    uint32_t hidden_slots; /* of which their workers do not tell whether they are busy */
    bool may_have_more;    /* slots, because a worker has not told its own */
    bool hides_prefetch;   /* a worker has not told it */
    bool has_leavers;      /* RabbitMQ may still count their consumers */
    bool has_freed_slots;  /* since the status of a worker that tells no starts */

    /* The slots that run none of the queue's jobs while their workers run those of other queues, and the part of them that is known to
     * be in one pool for all queues, as Celery's are. */
    uint32_t elsewhere, pooled;
    bool guesses_slots,
        guesses_pool; /* a worker infers its slots from its acks and takes more jobs; it has shown several */
    bool is_shared; /* a worker has lately run such jobs */
    /* The jobs that the workers take beyond their slots, and the part of the workers whose slots are all busy. */
    uint32_t prefetch, prefetch_of_busy;
};

/* A count adds the running jobs to an inventory, which then borrows from the registry. */
struct worker_registry_count {
    struct worker_registry *registry;
    struct inventory *inventory;
    uint64_t instance; /* of the ids whose jobs are in the inventory's record */
    bool has_peers;    /* the events of their tasks are not counted here */
};

/* Call these in their order, the second for each task that runs according to the events. */
void worker_registry_count_begin(const struct worker_registry_count *count);
void worker_registry_count_task(const struct worker_registry_count *count,
                                struct registered_worker *w, struct id id,
                                struct inventory_job task);
struct worker_registry_totals worker_registry_count_end(const struct worker_registry_count *count);

/* The running jobs are those of the latest count. */
struct worker_registry_totals worker_registry_totals(const struct worker_registry *c);

#endif
