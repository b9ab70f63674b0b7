/*
 * Collects facts without blocking. A check run changes nothing at RabbitMQ.
 *
 * It first looks at the topology, because the other questions depend on what exists. Then it sends the probes
 * over AMQP and the questions to the management API side by side, each kind one at a time.
 */
#ifndef HARBINGER_CHECK_CHECK_RUN_H
#define HARBINGER_CHECK_CHECK_RUN_H

#include "check/check_facts.h"

struct check_run;

#define CHECK_RUN_ALL_NEEDS ((UINT64_C(1) << N_NEEDS) - 1)

/* All of it is borrowed. Facts that the job leaves out stay as they are. */
struct check_run_job {
    struct link *link;
    struct management *management; /* NULL if the API has no address */
    struct check_facts *check_facts;
    bool topology;
    uint64_t needs;        /* the bit 1 << need for each probe to send */
    bool own_queues;       /* as in check_facts_next_question */
    bool is_poll;          /* ask only for what check_facts_forget_queues forgets */
    bool skips_statistics; /* as in struct check_facts */
    /* `lost`: the topology could not be asked, so nothing else was. It may free the check run. */
    void (*done)(void *ctx, bool lost);
    void *ctx;
};

/* Starts a check run. `done` is called once, from the loop. Returns 0 or ERR_NOMEM. */
int check_run_start(const struct check_run_job *job, struct check_run **out) MUST_CHECK;
/* Cancels the check run if it has not ended. NULL does nothing. */
void check_run_free(struct check_run *i);

#endif
