/*
 * Asks the replicas about the configuration's queue with a peer query (core/replica/peer_query.h). The answers arrive in an
 * auto-delete queue, which goes with the command's connection.
 */
#ifndef HARBINGER_CLI_OPS_CALLER_H
#define HARBINGER_CLI_OPS_CALLER_H

#include "cli/common/rabbit.h"
#include "config/replicas.h"
#include "core/replica/peer_query.h"
#include "io/amqp/inbox.h"

struct caller {
    struct rabbit *rabbit;
    struct peer_query call;      /* the owner may set its order and kind */
    struct peer_answers answers; /* the latest round */
    /* Why no replica can be called, with the fix, or "". A round then only counts the daemons. */
    char problem[640];

    uint64_t id;
    char exchange[CONF_REPLICAS_EXCHANGE_BYTES], key[17];
    struct inbox inbox;
    bool is_done; /* with what the loop is running for */
};

/* Borrows `r`, which is open. `daemon_conf` is the whole configuration, not the queue's. Returns NULL if memory is short. */
struct caller *caller_new(struct rabbit *r, const struct conf *daemon_conf);
/* Connects `r` with the queue's configuration `own`, and makes a caller. Returns CLI_OK, or an exit code after printing the
 * reason. Call rabbit_close in any case. */
int caller_open(struct rabbit *r, const struct conf *daemon_conf, const struct conf *own,
                struct caller **out) MUST_CHECK;

/* NULL does nothing. */
void caller_free(struct caller *c);

/* Begins a round by counting the daemons. Returns false if RabbitMQ has refused or not answered; the rabbit says why. */
bool caller_count(struct caller *c) MUST_CHECK;
/* Calls, and waits until all who are known have answered, or for a short while. Returns false if the connection is lost. */
bool caller_call(struct caller *c, enum peer_query_expectation expects) MUST_CHECK;
/* A whole round that waits for no state: caller_count, and then caller_call. */
bool caller_round(struct caller *c) MUST_CHECK;

/* Tells the replicas that have answered the latest round to purge or drain, in a new round; with `only` other than 0, just
 * that one. The addressees are in c->call. One that has not obeyed by the return never will. Returns as caller_count. */
bool caller_order(struct caller *c, enum peer_query_order order, uint64_t only) MUST_CHECK;

#endif
