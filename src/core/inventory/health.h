/*
 * The verdict on a queue's health. The page, `top`, /status, the metric and the alerts all show this one verdict.
 *
 * A problem is something that an operator should act on, so each rule waits out what ends by itself: an autoscaler that
 * starts workers, a burst, a few failures, or a slow job. The module is pure.
 */
#ifndef HARBINGER_CORE_INVENTORY_HEALTH_H
#define HARBINGER_CORE_INVENTORY_HEALTH_H

#include "core/waits/kinds.h"

/* The most urgent comes first. */
enum health_problem {
    HEALTH_NODE_DOWN,
    HEALTH_NO_WORKERS,
    HEALTH_FAILING,
    HEALTH_GROWING,
    HEALTH_UNORDERED,
    HEALTH_HUNG,
    HEALTH_PROBLEMS
};

struct health_facts {
    /* The jobs that only lack a worker. Paused, scheduled and limited ones are left out. It is 0 if it is not known. */
    double waiting;
    double workers;            /* any sign of one counts, here or elsewhere */
    uint64_t n_ended;          /* jobs; it counts up */
    double overdue_for_ms;     /* the longest that a running job has been overdue */
    const struct kinds *kinds; /* may be NULL */
    bool is_unordered;         /* and the operator has not asked for that */
    bool is_node_down;         /* of the intake, or of a work queue that is in use */
};

/* Zero it before the first use. */
struct health {
    bool has[HEALTH_PROBLEMS];

    mono_t served_at;        /* the latest time at which no job lacked a worker */
    double unserved;         /* the waiting jobs just after that */
    uint64_t n_ended;        /* at the latest call */
    mono_t period_ends_at;   /* the rest describes periods of a few minutes */
    double low, earlier_low; /* the smallest backlog of this period, and of the one before */
    unsigned n_rises;        /* periods in a row whose low was above the one before */
    uint32_t unordered;      /* a bit for each period, the latest one lowest */
    mono_t unordered_at;     /* the latest call that found it so */
};

/* Call it every few seconds. It updates h->has, and returns the kind that fails most, or NULL if none is failing. */
const struct kind *health_judge(struct health *h, const struct health_facts *f, mono_t now);

#endif
