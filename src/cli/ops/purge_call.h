/* Tells all replicas, with a roll call, to drop the jobs that they hold from one queue. */
#ifndef HARBINGER_CLI_OPS_PURGE_CALL_H
#define HARBINGER_CLI_OPS_PURGE_CALL_H

#include "cli/ops/caller.h"

/* It begins as zero. */
struct purge_call {
    struct rabbit
        rabbit; /* a connection of its own, because a resource alarm blocks one that publishes */
    struct caller *caller;
    uint64_t n_dropped;
    size_t n_obeyed; /* the most replicas that have obeyed one order */
    int code;        /* CLI_OK, unless a daemon may still hold jobs */
    char why[800];   /* the first reason for that, with the fix */
};

/* Connects, and asks who serves the queue. Both configurations are borrowed; `all` is the daemon's. */
void purge_call_init(struct purge_call *p, const struct conf *all, const struct conf *own);
void purge_call_fini(struct purge_call *p);

/* Has the replicas that answered the previous call drop their jobs. It may be repeated. */
void purge_call_order(struct purge_call *p);

#endif
