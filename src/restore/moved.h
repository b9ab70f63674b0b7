/*
 * A job that a pass (core/forward/pass.c) moves from the work queue to the intake.
 *
 * A worker may get such a job before the daemon does, and it must then look as its producer sent it. So the job keeps the headers
 * that it was forwarded with, gets its producer's priority back, and takes a way on which the worker packages know what to undo:
 *
 *   the job                                            its way
 *   came through the default exchange                  the default exchange
 *   has an address, a user_id or a CC in our headers   harbinger.back.QUEUE, from which the packages of 0.6.0 on restore these
 *   has one of those, and an x-death                   none, because a package would reject it there as a dead job
 *   has one of those, and bypassed harbinger.to.WORK   none, because the way back would vouch for a producer's headers
 *   has an expiration, and no x-harbinger-deadline     none, because that would start again
 *   has lost a property, or our headers                none
 *
 * A wake uses harbinger.back.amq.amq.wake.QUEUE instead, which the packages treat in the same way.
 *
 * A job with a deadline gets the rest of its time as its `expiration`, and x-harbinger-ttl keeps the producer's (io/amqp/ttl.h).
 *
 * The header x-harbinger-arrived shows that the job was moved. Its value only serves to measure waits: it is the time of arrival in
 * microseconds of Unix time, or 0 if that is unknown.
 *
 * The module is pure.
 */
#ifndef HARBINGER_RESTORE_MOVED_H
#define HARBINGER_RESTORE_MOVED_H

#include "base/compiler.h"
#include "config/conf.h"
#include "io/amqp/message.h"
#include "io/amqp/queue_facts.h"

enum moved_way { MOVED_DIRECTLY, MOVED_BY_WAY_BACK, MOVED_NEVER, MOVED_N_WAYS };

/* The arguments describe the job in the work queue. */
enum moved_way moved_way_of(const struct conf *conf, const struct props *props,
                            struct message_address address);

/* Whether a job with so much time left, as ttl_left_ms gives it, loses none of it to the TTL of either queue. A job that seems to have
 * expired is not moved either, because this machine's clock may be fast. */
bool moved_keeps_life(uint64_t left_ms, const struct queue_facts *intake,
                      const struct queue_facts *work);

struct move {
    const char *way_back; /* the name of that exchange, or NULL for MOVED_DIRECTLY */
    int64_t arrived_us;
    uint64_t left_ms; /* as ttl_left_ms gives it */
};

/* Returns the message to publish to its own address, or NULL if memory is short. */
struct message *moved_message(const struct conf *conf, const struct message *m,
                              struct move move) MUST_CHECK;

/* Returns a result of moved_message that has only `left_ms` to live by now, or NULL if memory is short. */
struct message *moved_aged(const struct message *m, uint64_t left_ms) MUST_CHECK;

/* The time of arrival of a delivery from the intake, or 0 if no pass has moved it. */
int64_t moved_arrival_us(const struct message *m);

#endif
