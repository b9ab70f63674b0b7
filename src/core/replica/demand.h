/*
 * How many workers' slots a queue's jobs call for. Replicas add their demands up, so each of them can answer for the queue.
 *
 * A running job needs its slot. The waiting jobs need as many slots as would start all of them within DEMAND_HORIZON_MS. No job
 * can use more than one slot, so a longer one counts only up to the horizon.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_REPLICA_DEMAND_H
#define HARBINGER_CORE_REPLICA_DEMAND_H

#include <stdint.h>

#define DEMAND_HORIZON_MS 60000.0

/* All zero is no demand. */
struct demand {
    double running, waiting; /* jobs */
    double work_ms;          /* of the waiting jobs that may start */
    double slots;            /* that those jobs call for */
};

/* What one waiting job adds. */
struct demand_cost {
    double work_ms, slots;
};

struct demand_cost demand_cost_of(double estimate_ms);
struct demand demand_of_waiting(double n_jobs, struct demand_cost each);
void demand_add(struct demand *sum, struct demand more);

/* The result is at least 1 while a job may start, or a queue of very short jobs would never get its first worker. */
double demand_wanted_slots(struct demand d);

/* What is known of a work queue. */
struct demand_work_queue {
    uint32_t waiting, consumers; /* as RabbitMQ counts them */
    uint32_t proved;             /* the most jobs that reports have lately shown to run at once */
    double unknown;              /* the unreported jobs whose kinds have no estimate */

    /* What workers have told. `consumers` then counts only the slots of which they have not. */
    uint32_t told_slots, told_running;
    uint32_t left_out; /* of the unreported jobs, because they are among those that run */
};

/*
 * The consumers without those that only add prefetch, of which a worker's module has up to two while its jobs are short. Behind a
 * backlog of such jobs every worker is busy and reports often, so extra consumers show as a multiple of the jobs that run at once.
 */
uint32_t demand_distinct_consumers(struct demand_work_queue counted, struct demand_cost mean_job);

/*
 * The demand of a queue whose jobs go to the workers through a work queue. Of `unreported`, `waiting` counts the jobs without a
 * report, although workers have some of them and others may have expired. `running` is what the latest reports have proved.
 *
 * RabbitMQ's count decides how many jobs wait, and the unreported ones only give their mix. The workers have the others.
 */
struct demand demand_of_work_queue(struct demand unreported, struct demand_work_queue counted,
                                   struct demand_cost mean_job);
/* The share of the unreported jobs that wait. */
double demand_share_waiting(struct demand unreported, struct demand_work_queue counted);

#endif
