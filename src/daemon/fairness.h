/*
 * A queue's limits for kinds of jobs: those of max_running, and what `harbinger pause` and `resume` have put in their place until
 * the daemon ends. This module also tells the operator when they or fair share do not hold.
 */
#ifndef HARBINGER_DAEMON_FAIRNESS_H
#define HARBINGER_DAEMON_FAIRNESS_H

#include "core/replica/roll_call.h"

struct queue;

enum { FAIRNESS_MAX_OVERRIDES = 64 };

struct kind_override {
    char kind[ROLL_KIND_BYTES];
    bool is_paused; /* or else it has no limit, although max_running pauses it */
};

struct fairness {
    struct kind_override *overrides;
    size_t n_overrides;
    uint64_t n_jobs_at_review; /* of the names in max_running and static; 0 after a reload */
    bool is_stale;             /* memory was too short to give the scheduler its limits */
    bool
        is_lifted; /* the scheduler has no limits, because limited jobs would clog a queue that passes */
    bool is_suspended;  /* workers get their jobs from RabbitMQ, so neither applies */
    const char *advice; /* static text, or NULL */
};

/* Call it at the start and after a reload. */
void fairness_apply(struct queue *q);
/* Call it after each step of the hold. */
void fairness_follow_hold(struct queue *q);
/* Call it once a second. */
void fairness_tick(struct queue *q);
/* Carries out the order of a roll call, and fills in the answer's part about the kind. */
void fairness_obey(struct queue *q, const struct roll_call *call, struct roll_answer *answer);
void fairness_fini(struct fairness *f);

#endif
