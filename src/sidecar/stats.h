/* What the sidecar reports about itself. Texts are valid until the next event. */
#ifndef HARBINGER_SIDECAR_STATS_H
#define HARBINGER_SIDECAR_STATS_H

#include "core/forward/forward.h"
#include "queue/queue_depth.h"

#include <stddef.h>

/* The short queue. */
struct short_stats {
    bool present; /* there is a short worker, or the queue has been in use */
    const char *queue;
    bool is_open;        /* this daemon consumes the marker */
    const char *blocker; /* why it does not: the name of its short_blocker, or "" */
    uint32_t workers;
    struct queue_depth_value depth;
    uint64_t confirmed, moved; /* jobs that have entered it, and those that were moved on */
};

/* Publishing into work.queue. The jobs and the consumers include the short queue's. */
struct work_stats {
    bool present;
    const char *queue;
    const char *state;       /* "flowing", "paused" or "trial" */
    const char *reason;      /* why publishing fails, or "" */
    bool failing;            /* there is such a reason */
    bool is_away;            /* the work queue's node is down */
    bool full;               /* the work queue is at its length limit, so jobs wait for room */
    uint64_t limit;          /* that limit in jobs, as far as it is known; else UINT64_MAX */
    const char *held_back;   /* `why` if the obstacle lies with the workers, or "" */
    bool holds_back;         /* there is such a reason */
    const char *differences; /* the intake's rules that the work queue does not keep, or "" */
    const char *loss;        /* the first of them that can lose or misroute a job, or "" */
    uint64_t published;      /* including repeats */
    uint64_t confirmed, returned, nacked, lost;
    uint64_t without_headers; /* sent without Harbinger's headers, which did not fit the frame */
    uint64_t expired;         /* after the sidecar had taken them, and before a worker ran them */
    uint64_t pauses;
    size_t n_resend;   /* wait to be published again */
    size_t n_suspects; /* wait to be published one by one, or to be parked */
    uint32_t unconfirmed;
    bool is_fifo, has_two_priorities; /* a quorum queue of RabbitMQ 3, or of 4.0 to 4.2 */
    bool has_tiers;                   /* for fair.tenant; shadow mode does not use them */
    bool is_learning;                 /* see pipeline_is_learning */
    bool depth_known;
    struct queue_depth_value depth;
    struct short_stats short_queue;

    /* The decision of core/forward. */
    enum forward_obstacle obstacle;
    const char *why, *fix;   /* the obstacle in words; either may be "" */
    bool is_unordered;       /* the operator should hear of the obstacle */
    uint32_t intake_workers; /* the intake's consumers besides the replicas */
    bool is_restoring;
    uint64_t restored;       /* jobs that the daemon has moved back to the intake */
    bool is_sorting;         /* some replica makes a pass */
    const char *unsorted;    /* why no pass is made although it would pay, or "" */
    const char *in_order;    /* why deadlines keep new jobs from overtaking, or "" */
    uint64_t passes, sorted; /* of this replica, and the jobs that they have moved */
};

/* Jobs that a proxy has left in the spill queues. */
struct leftover_stats {
    bool present; /* there are such queues */
    uint64_t ready, paused;
    uint64_t moved; /* to the intake; it counts up */
};

#endif
