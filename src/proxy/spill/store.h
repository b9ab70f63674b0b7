/*
 * The spill queues as RabbitMQ has them: it creates them, finds those of an earlier run, counts their ready messages
 * and purges them. It uses one channel of a link that does not publish, and sends one request at a time.
 */
#ifndef HARBINGER_PROXY_SPILL_STORE_H
#define HARBINGER_PROXY_SPILL_STORE_H

#include "base/log.h"
#include "config/spill.h"
#include "core/spill/lanes.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"

struct store_lane {
    char name[CONF_QUEUE_NAME_BYTES];
    bool exists;
    /* RabbitMQ's latest count. The owner adds what it publishes and subtracts what it receives. */
    int64_t ready;
    uint32_t consumers; /* at that count */
    mono_t not_before;  /* RabbitMQ has refused a request */
    bool differs;       /* it cannot be declared, so it is only asked for */
    bool must_purge;
};

struct store {
    /* The owner sets these before the first store_ask; all are borrowed. */
    const struct conf *conf;
    const struct queue_facts *facts; /* of the intake */
    struct link *link;
    void (*before_count)(void *ctx); /* a lane's `ready` is about to be replaced */
    void (*on_counted)(void *ctx);   /* a round of requests has ended */
    void *ctx;

    struct store_lane lanes[SPILL_QUEUES];
    bool has_counted;
    bool
        has_crowds; /* the lanes from SPILL_FIRST_TENANT on are needed; the owner keeps it current */
    bool lacks_crowd_lanes; /* they are not needed, and the first of them is missing */
    bool is_absent;         /* spilling is off, and no earlier run has left spill queues */
    /* The owner keeps both current. The first so many lanes of paused kinds may exist, whatever is_absent says. Bit 0 of
     * `paused` says that the first of them has a kind now, and so on. */
    unsigned n_pause_lanes, paused;
    char problem[400]; /* why a spill queue is missing, or "" */

    struct channel *channel;
    struct event *next;
    unsigned asking; /* the lane of the request in flight, or SPILL_QUEUES */
    enum { STORE_DECLARES, STORE_COUNTS, STORE_PURGES } request;
    bool is_waiting;
};

static inline bool store_has_no_lanes(const struct store *s)
{
    return s->is_absent && s->n_pause_lanes == 0;
}

/* Returns 0 or ERR_NOMEM. */
int store_init(struct store *s) MUST_CHECK;
void store_fini(struct store *s);

/* Starts a round of requests, one for each lane, unless a round is under way. */
void store_ask(struct store *s);
/* Purges all lanes in the next round. If the link fails first, they are not purged. */
void store_purge(struct store *s);
bool store_is_purging(const struct store *s);

#endif
