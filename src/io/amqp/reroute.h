/*
 * Points a fanout exchange either at a queue, or at a *detour*: a queue of Harbinger's own, with the exchange's name.
 * The detour can lead through a *relay*, which is a second such queue behind an exchange of its own name.
 *
 * A detour that must keep refused messages is the *keeper*, a quorum queue. AMQP does not show what that still keeps, so it is only
 * unbound, and never deleted or replaced.
 *
 * No message may reach both queues or neither, so a single binding must decide. That is the detour's binding to the *fork*, an exchange
 * that exists only for as long as the detour. RabbitMQ gives a queue one copy of a message, however many ways lead there.
 *
 *   the exchange ─► the fork ─► the detour, if it is bound
 *                      └─► its alternate exchange, which stays ─► the queue
 *
 * A detour that exists with other arguments is replaced. If RabbitMQ refuses the detour, the exchange leads to the queue.
 * A user who may not configure the exchange gets only that binding.
 */
#ifndef HARBINGER_IO_AMQP_REROUTE_H
#define HARBINGER_IO_AMQP_REROUTE_H

#include "base/compiler.h"
#include "io/amqp/link.h"
#include "io/amqp/loss.h"
#include "io/amqp/shape.h"

struct reroute;

struct reroute_job {
    const char *exchange, *queue;   /* borrowed until `done` */
    char fork[256], alternate[256]; /* "" if there never is a detour */
    char relay[256];                /* "" for none */
    char keeper[256];               /* "" if there never is one */
    bool takes_detour, takes_keeper;
    struct shape detour; /* the arguments of its last queue */
    /* Called once, from the loop; it may free the reroute. `why` is NULL after a success. */
    void (*done)(void *ctx, const struct loss *why);
    void *ctx;
};

/* Copies the job. Returns 0, or a negative code if it cannot begin. */
int reroute_run(struct link *l, const struct reroute_job *job, struct reroute **out) MUST_CHECK;
/* NULL does nothing. */
void reroute_free(struct reroute *r);

#endif
