/*
 * Finds the queues that a report or a worker's status concerns, among all that a daemon serves behind one exchange. The work
 * for a message does not grow with the number of queues.
 *
 * Queues are found by hashes, so one may get a message of another, which it then ignores. The module is pure.
 */
#ifndef HARBINGER_CORE_INVENTORY_AUDIENCE_H
#define HARBINGER_CORE_INVENTORY_AUDIENCE_H

#include "base/list.h"
#include "base/multimap.h"
#include "core/inventory/worker_status.h"
#include "core/pipeline/report.h"
#include "core/pipeline/seen.h"

/* A queue embeds it. Only audience.c changes the fields. */
struct listener {
    struct list node;
    uint64_t round; /* the latest in which it was called */
};

struct audience {
    struct list all;         /* struct listener */
    struct multimap by_name; /* of the intake and of the work queue */
    struct seen
        *rosters; /* a worker's name together with those of its queues; NULL until it is needed */
    uint64_t round;
};

typedef void listener_fn(void *ctx, struct listener *l);

void audience_init(struct audience *a);
void audience_fini(struct audience *a);

/* Returns 0 or ERR_NOMEM. `queue.work` may be NULL. */
int audience_add(struct audience *a, struct listener *l, struct worker_queue queue) MUST_CHECK;
void audience_remove(struct audience *a, struct listener *l);

/* Each function below calls `each` for some listeners, which must not change the audience meanwhile. */

/* A report that is NULL or has neither an id nor a queue concerns all. */
void audience_of_report(struct audience *a, const struct report *r, listener_fn *each, void *ctx);

/* Begins a round, in which the following functions call no listener twice. */
void audience_begin(struct audience *a);
void audience_call(struct audience *a, struct listener *l, listener_fn *each, void *ctx);
/* The queues that a status names. */
void audience_named_by(struct audience *a, struct text status, listener_fn *each, void *ctx);
/* The same, for a caller that does not know which queues the worker may have left. All of them get the first status in which a
 * worker names these queues, and every one that names none. */
void audience_of_status(struct audience *a, struct text status, listener_fn *each, void *ctx);

#endif
