/*
 * An inventory of one queue's jobs at one moment: what waits, by kind, and what runs. It is taken when someone asks, so jobs
 * cost nothing meanwhile. Everyone who has jobs adds them, and tally.h and forecast.h then sum them up.
 *
 * Keys and names are borrowed, so an inventory is valid only until the next event. Its size is fixed. The module is pure.
 */
#ifndef HARBINGER_CORE_INVENTORY_INVENTORY_H
#define HARBINGER_CORE_INVENTORY_INVENTORY_H

#include "base/text.h"
#include "core/inventory/figure.h"
#include "core/replica/demand.h"
#include "core/waits/waits.h"

enum { INVENTORY_KINDS = 512, INVENTORY_RUNNING = 100, INVENTORY_LANES = 64 };
/* The work queue and the short queue, indexed by a recorded job's is_in_short_queue. */
enum { INVENTORY_QUEUES = 2 };

#define INVENTORY_NO_LIMIT UINT32_MAX
/* By then most reports of the jobs that ran at a moment have come. */
#define INVENTORY_REPORTS_LAG (2 * MONO_S)
/* This share of a backlog changes none of its figures. */
#define INVENTORY_FEW 0.05

/* What is shown of some waiting jobs. */
struct inventory_figures {
    struct figure waiting, oldest_ms, work_ms, done_in_ms;
};

struct inventory_kind {
    struct hb_key key;
    double waiting; /* a fraction if it is an estimate */
    uint32_t running;
    uint32_t n_unreported; /* forwarded jobs, whether or not they still wait */
    uint32_t n_possible;   /* those of them that may wait */
    uint32_t n_expired;    /* of those, which RabbitMQ may have dropped */
    uint32_t n_sure;       /* the jobs that have surely not begun */
    mono_t oldest_at;      /* of the waiting jobs, or MONO_NEVER */
    mono_t sure_since;     /* the same of those that surely wait */
    double least, most;    /* the limits of `waiting`, which tally_waiting sets */
    double own_ms;         /* the mean duration; negative if it is not known */
    /* The mean over n_weighed of the waiting jobs, of which n_valued have a value key with a duration of its own. */
    double estimate_ms;
    uint32_t n_weighed, n_valued;
    double longest_value_ms; /* of those n_valued */
    double n_samples,
        spread;     /* of its durations: their standard deviation is about `spread` times own_ms */
    double tail_ms; /* nearly all of them are shorter */
    /* These stand in while its duration is not known. */
    double least_ms; /* the age of its oldest running job */
    mono_t
        unreported_since; /* the arrival of its oldest forwarded job without a report, or MONO_NEVER */
    uint32_t n_may_run; /* waiting jobs that workers have had for a while */
    double overdue_ms;  /* a job is far over its estimate after this; infinite without evidence */

    /* The caller may set these before the forecast. Kinds with the same group share one limit. */
    uint32_t limit;
    const void *limit_group;

    /* The work of its last waiting job and of all before that; negative unless inventory_line_up knows their order. */
    double in_line_ms;
    int last_place;    /* of that job */
    mono_t expires_at; /* the first of its waiting jobs that can, or MONO_NEVER */

    double work_ms; /* by which forecast_rank_kinds ranks it */
    struct inventory_figures figures;
};

/* Where jobs wait whose kinds are not known. */
enum inventory_place {
    INVENTORY_HERE, /* in the daemon, but on their way or beyond the limits of the inventory */
    INVENTORY_INTAKE,
    INVENTORY_SPILLED,
    INVENTORY_WORK_QUEUE,
    INVENTORY_REPLICAS,
    INVENTORY_PLACES
};

struct inventory_pile {
    struct demand demand;
    double n_unseen;  /* of its jobs; they count as mean ones */
    mono_t oldest_at; /* MONO_NEVER if it is not known */
    bool is_sifted;   /* its short jobs have gone first, so it is unlike those that have run */
    bool may_expire;  /* its jobs */
    double n_dead;    /* so many of them may be dead letters, which no worker runs */
    struct inventory_figures figures;
};

struct inventory_running {
    const struct inventory_kind *kind; /* NULL if there was no room for it */
    struct hb_key key;
    const char *worker;
    struct text name;
    mono_t started_at;
    double estimate_ms; /* negative if it is not known */
    bool is_overdue;
};

/* How a work queue serves its jobs. */
struct inventory_order {
    uint8_t priorities
        [HB_LEVELS_MAX]; /* by level; higher ones go first, and equal ones in their order of arrival */
    bool takes_turns;    /* a lower priority gets some deliveries too */
    mono_t counted_at; /* its ready jobs */
};

/* The jobs of one place. The work queue and the short queue each serve their own in their order, but neither waits for the other. The
 * work is summed over both, because a job goes where it will start first. Only inventory.c uses it. */
struct inventory_lane {
    int place;
    mono_t ended_at[INVENTORY_QUEUES];   /* the first end that a walk has met, or MONO_NEVER */
    uint32_t n_queued[INVENTORY_QUEUES]; /* the jobs that it has met, and that may still be there */
    double work_ms;                      /* of the waiting jobs that it has met */
};

/* The forwarded jobs without a report that have not been added as running. */
struct inventory_unreported {
    double n_left;        /* of them, which are known to have left the work queue */
    double n_passed;      /* of those, by a job from behind them that has ended */
    double n_long_passed; /* of those, so long ago that they would be listed if they ran */
    double n_begun;  /* of the others, which inventory_line_up cannot tell from the waiting ones */
    double begun_ms; /* the work of those */
    double n_ended_since; /* other jobs, whose reports have come since the count */
};

struct inventory {
    const struct hb_predictor *predictor;
    const struct waits *waits;
    struct hash_seed seed;
    mono_t now;
    bool knows_durations;            /* otherwise `mean_job` is a guess */
    bool has_learned_from_leftovers; /* as in struct health_check; the caller sets it */
    struct demand_cost mean_job;     /* it stands for each job without an estimate */

    struct inventory_kind kinds[INVENTORY_KINDS];
    size_t n_kinds;
    size_t n_value_lookups;
    uint16_t places[2 * INVENTORY_KINDS]; /* by the key's hash: an index into `kinds` + 1, or 0 */
    struct inventory_pile piles[INVENTORY_PLACES];
    mono_t oldest_at;     /* of the jobs that were added one by one, or MONO_NEVER */
    mono_t sure_since;    /* the same of those that surely wait */
    uint64_t n_scheduled; /* jobs that are meant to run later; they count nowhere else */

    /* The overdue jobs first, and then those that have run longest. */
    struct inventory_running running[INVENTORY_RUNNING];
    size_t n_listed;
    uint64_t n_running, n_overdue;
    double overdue_for_ms;             /* the longest that one of them has been overdue */
    uint8_t runs[WAITS_MOST_JOBS / 8]; /* a bit for each running job that the record has as open */
    uint32_t n_open_running;           /* the number of those bits */

    struct inventory_unreported unreported;
    bool has_expired; /* jobs that RabbitMQ may or may not have dropped yet; they have no age */
    struct inventory_lane
        lanes[INVENTORY_LANES]; /* the last one also takes the jobs for which there is no room */
    size_t n_lanes;
    bool has_more_lanes;
    struct inventory_figures figures; /* of the whole queue */
    struct figure of_other_kinds;     /* the waiting jobs that are in no kind and no pile */
};

struct inventory_job {
    uint64_t number; /* as in core/waits/waits.h */
    struct hb_key key;
    mono_t since;        /* its arrival, or its start if it runs */
    mono_t delivered_at; /* of a waiting job that its worker may have started; or else 0 */
    struct text name;    /* the id that its producer has given it; may be absent */
};

void inventory_init(struct inventory *inv, const struct hb_predictor *predictor,
                    const struct waits *waits, struct hash_seed seed, mono_t now);

void inventory_add_waiting(struct inventory *inv, const struct inventory_job *job);
/* Without `is_exact`, the job may have started later or ended already, so it is never called overdue. */
void inventory_add_running(struct inventory *inv, const struct inventory_job *job,
                           const char *worker, bool is_exact);
void inventory_add_pile(struct inventory *inv, enum inventory_place place, struct demand demand);
/* Adds so many mean jobs, and returns their demand. */
struct demand inventory_add_unseen(struct inventory *inv, enum inventory_place place,
                                   double n_jobs);

/* For jobs that were forwarded to a work queue: adds those without a report as waiting, unless they have been added as running.
 * It replaces n_running by what the reports prove, which is the figure that replicas can add up. See demand_of_work_queue. */
void inventory_add_unreported(struct inventory *inv, const struct inventory_order *order);

struct inventory_line {
    double n_waiting; /* of the unreported jobs */
    double n_fewer;   /* so many of those may have begun too */
    /* Whether those that have left the work queue may wait inside a worker, and whether they may although a later job has ended. */
    bool trusts_left, trusts_passed;
};

/* Call it after inventory_add_unreported. It corrects the kinds, and empties INVENTORY_HERE. The jobs that have begun are among the
 * first of their lanes, but nothing tells of which lanes. */
void inventory_line_up(struct inventory *inv, const struct inventory_order *order,
                       struct inventory_line line);

/* The arrival of the oldest waiting job, as far as that is known, or MONO_NEVER. */
mono_t inventory_oldest_at(const struct inventory *inv);
/* The waiting jobs that are in no kind. A few that are on their way into the daemon do not count. */
double inventory_n_piled(const struct inventory *inv, struct demand total);
/* The jobs that have failed since the latest one arrived. Their dead letters may be in the intake, if the daemon takes nothing there. */
double inventory_n_failed_since_arrival(const struct inventory *inv);
/* The mean estimate of the latest jobs that have come out of the present backlog. It is negative if those are too few. */
double inventory_sample_ms(struct inventory *inv);

/* The most jobs that are seen to have run at once in the last minutes. It shows the slots of workers whose acks do not. */
uint32_t inventory_recent_concurrency(const struct inventory *inv);

#endif
