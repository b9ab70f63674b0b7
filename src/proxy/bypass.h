/*
 * Knows which queues of a vhost `harbinger bypass` has switched off. The truth is a marker in RabbitMQ (config/bypass.h).
 * It is read after each connect, on SIGHUP, when a peer query (core/replica/peer_query.h) expects something else than the
 * daemon believes, and every few seconds while it exists. This module also answers the peer queries.
 *
 * A queue's pauses (config/pause.h) are read just before its bypass marker, except when that is only confirmed. So a queue
 * that waits for the marker also knows its pauses before it holds a job.
 *
 * The markers are read once more whenever the replicas' mailbox opens. A command sets the marker before it calls, so
 * either that reading sees the marker or the call arrives.
 *
 * A peer query has limits. A replica with its own reports.queue needs the command to be run with its configuration too, and the
 * command misses a frozen daemon that does not consume that queue. A reconnecting daemon can take jobs for a moment before it sees
 * the bypass.
 */
#ifndef HARBINGER_PROXY_BYPASS_H
#define HARBINGER_PROXY_BYPASS_H

#include "base/list.h"
#include "config/conf.h"
#include "config/pause.h"
#include "core/replica/peer_query.h"
#include "queue/replicas/replicas.h"
#include "io/amqp/link.h"

struct bypasses; /* one per vhost */

/* One queue. Its owner sets the first group of fields and calls bypass_join. Only bypass.c changes the others. */
struct bypass {
    const char *queue;
    const struct conf *conf;
    const struct log_sink *log;
    void (*on_change)(void *ctx); /* of is_known or is_on; called from the loop */
    /* The pauses have been read. `record` is valid in the call, and NULL if RabbitMQ has refused. */
    void (*on_pauses)(void *ctx, const struct pause_record *record);
    /* Carries out the call's order, and fills in how the queue is served. */
    void (*describe)(void *ctx, const struct peer_query *call, struct peer_answer *answer);
    void *ctx;

    bool is_known; /* the marker was read on this connection; until then, hold and create nothing */
    bool is_on;

    struct bypasses *all;
    struct list node;
    bool must_read, expects_marker;
    bool is_blind; /* RabbitMQ has refused the latest reading, which counts as no bypass */
    mono_t read_at;
    unsigned n_places;             /* of its pauses, at the latest reading */
    struct pause_cleanup *cleanup; /* NULL unless that reading has found only ended pauses */
};

/* Everything is borrowed. `conf` is the daemon's. Returns 0 or ERR_NOMEM. */
int bypasses_new(struct link *consume, struct replicas *replicas, const struct conf *conf,
                 struct bypasses **out) MUST_CHECK;
/* Call it after all queues have left, and before the replicas and the link are freed. NULL does nothing. */
void bypasses_free(struct bypasses *all);
void bypasses_read_again(struct bypasses *all);

/* b->is_known may be true at once, without a call of on_change. */
void bypass_join(struct bypass *b, struct bypasses *all);
/* Does nothing if it has not joined. */
void bypass_leave(struct bypass *b);

#endif
