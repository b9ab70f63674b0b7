/*
 * The jobs that wait in RabbitMQ in front of the scheduler, as with `backend: proxy`: the intake, and the spill
 * queues (core/spill/lanes.h and crowds.h). Moving a job between them takes no simulated time.
 *
 *   arrival ─► intake ─► window ─────────────────────► scheduler
 *                          └─► lane ─► the lane's head ─┘
 */
#ifndef HARBINGER_LAB_SIM_BACKLOG_H
#define HARBINGER_LAB_SIM_BACKLOG_H

#include "core/spill/lanes.h"
#include "lab/sim/line.h"
#include "lab/sim/router.h"

/* Jobs that wait in the scheduler. */
struct backlog_held {
    struct list jobs;
    uint64_t n, bytes;
};

struct backlog_lane {
    struct sim_line queue; /* its jobs that are not in the scheduler */
    struct backlog_held head;
    uint32_t n_kept; /* jobs of its size that a crowded window has kept */
    uint64_t owner;  /* see struct crowd_lane */
};

struct sim_backlog {
    const struct sim_intake *limits;
    struct router *router;
    struct sim_line intake;
    struct backlog_held window;
    struct backlog_lane lanes[SPILL_QUEUES];
    struct spill_view view;
    uint64_t n_in_lanes;     /* in all of their queues */
    mono_t judges_at;        /* the heads of the lanes, next */
    uint64_t n_spilled;      /* jobs that have been in a lane */
    uint64_t most_in_intake; /* jobs that were out of reach at once */
    bool told_of_waiting;    /* the scheduler believes that jobs wait here */
};

/* Borrows the router and its options. There is nothing to free. */
void backlog_init(struct sim_backlog *b, struct router *router);

/* Appends an arriving job to the intake. */
void backlog_add(struct sim_backlog *b, struct routed_job *job);

/* Moves jobs as far as the limits allow. Returns the outcome of the first submission that fails, or HB_BROKER_OK. */
int backlog_advance(struct sim_backlog *b, mono_t now) MUST_CHECK;

/* A worker has got the job, so it no longer counts against a limit. */
void backlog_release(struct sim_backlog *b, struct routed_job *job);

/* The jobs that are not in the scheduler. */
static inline uint64_t backlog_size(const struct sim_backlog *b)
{
    return b->intake.n + b->n_in_lanes;
}

#endif
