/*
 * Gives a job's x-death header the counts that it would have without Harbinger. Pure.
 *
 * RabbitMQ 4 forgets a message's dead-letter history when a client publishes the message, and overwrites
 * x-death at the next dead-lettering. A job in a retry loop is published by Harbinger in every round, so
 * its counts would stay at 1. The job therefore carries the history in a second header, and the deaths of
 * each round are added to it.
 *
 * A job can also return with the x-death that Harbinger wrote, for example when a worker publishes it
 * again. That must not be counted twice, and two rounds within a second look alike. So the first entry of
 * a history from Harbinger has an additional field, DEATHS_MARK.
 *
 * On every version, workers look for the deaths of their own queue. So those in the work queue are credited to the intake,
 * and their `original-expiration` becomes the producer's (ttl.h). A death in the short queue counts as one in the work queue.
 *
 * A history has at most DEATHS_MAX entries, and travels in x-harbinger-deaths. A death that took the way back is
 * counted only once. RabbitMQ 3 would take a second expiry under the intake's name for a cycle, and drop the job. So on
 * that version, expiries stay under the work queue's name, and also count as rejections by the intake. The detour of
 * sidecar/way_back.c stands in for that rejection, so its entry becomes one.
 */
#ifndef HARBINGER_IO_AMQP_DEATHS_H
#define HARBINGER_IO_AMQP_DEATHS_H

#include "base/buf.h"
#include "base/compiler.h"
#include "io/amqp/props.h"

#define X_DEATH     "x-death"
#define DEATHS_MARK "x-harbinger-carried"
/* Of the detour's relay or keeper (reroute.h). RabbitMQ reserves "amq.", so this is no other intake's way back. */
#define BACK_RELAY_PREFIX "harbinger.back.amq."
/* Of the exchange through which a wake moves jobs (restore/moved.h). The worker packages treat it like the way back. The second
 * "amq." keeps it apart from the relay of another intake. */
#define WAKE_EXCHANGE_PREFIX BACK_RELAY_PREFIX "amq.wake."
/* Of the detour's fork (reroute.h). Its alternate exchange is the wake's, which always leads to the intake. */
#define FORK_EXCHANGE_PREFIX BACK_RELAY_PREFIX "amq.fork."

enum { DEATHS_MAX = 32 }; /* entries of a history */

/* The headers that dead-lettering adds, even to headers that fill a frame. */
extern const struct text deaths_headers[7];

struct deaths_view {
    struct text intake, work_queue; /* with an empty work_queue, no entry changes its queue */
    bool sends_back;                /* the intake has counted each death in the work queue too */
    bool is_continued;              /* RabbitMQ 3 goes on counting in a published x-death */
};

/* Replaces the content of `out` by the job's whole history, as the content of an AMQP array. `out` is left
 * empty if the job has no x-death, one that is malformed or too long, or one that RabbitMQ continues and that needs no
 * change. Returns 0 or ERR_NOMEM. */
int deaths_of(const struct props *props, const struct deaths_view *v, struct buf *out) MUST_CHECK;

struct latest_death {
    struct text queue, reason;
    uint64_t count;         /* with the carried history, and with the queue's short queue */
    struct text expiration; /* that dead-lettering has removed; absent if there was none */
};

/* Whether a delivery limit or a length limit has caused a death with this reason. Such a limit of the work queue ends no job. */
bool deaths_is_by_limit(struct text reason);

/* Returns false if the job has no usable x-death. */
bool deaths_latest(const struct props *props, struct latest_death *out);

/* Whether x-death has a death in a queue that the job had entered through an exchange for forwarded jobs. */
bool deaths_show_forwarding(const struct props *props);

/* How often the job has been dead-lettered according to its x-death. */
uint64_t deaths_count(const struct props *props);

/* The same as deaths_of for a job whose earlier history is in the header `earlier` and not in x-death. The result has no mark,
 * and is empty unless both headers are usable. */
int deaths_joined(const struct props *props, const char *earlier, struct buf *out) MUST_CHECK;

#endif
