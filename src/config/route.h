/*
 * How the sidecar addresses a job to work.queue, so that a rejected job is dead-lettered as it would
 * be without Harbinger. Pure.
 *
 * RabbitMQ dead-letters a message with the routing keys that it was published with, and the default exchange
 * would replace the job's key by the queue's name. So jobs go through a fanout exchange that leads to
 * work.queue alone and ignores the key. It is auto-delete: it disappears with the queue, so that a publish
 * fails and the daemon notices.
 *
 * Dead-letter bindings written for release 0.1.0 match the queue's name, and AMQP cannot list bindings.
 * With `work.routing_key: both` a job therefore carries both keys, the second one in a BCC header. RabbitMQ
 * hides that header from consumers, routes a dead letter by both keys, and gives each queue one copy.
 *
 * Both keys can name a queue, when the original key is the intake's name. A retry loop that ends at the
 * default exchange would then deliver to the intake and to work.queue, and double the job in every round.
 * Such a job has the queue's name as its first key and the original as its second. The copy that returns to the
 * intake is then unmistakable, because nothing else gets there through the default exchange under another
 * queue's name, and the daemon drops it.
 *
 * The daemon does keep that copy if the work queue may have refused the other one (sidecar/headroom.h). So with `both`,
 * such a retry fares as follows:
 *
 *   the sidecar forwards                        The job runs once.
 *   the sidecar does not forward                The job runs twice.
 *   the work queue is full, at a known limit    The intake's copy is kept for a minute after the daemon's start, and after the
 *                                               queue was seen nearly full.
 *   the work queue is full, at a hidden limit   After a nack of a forwarded job, all replicas keep the intake's copies for up
 *                                               to two minutes. Before that nack, or after a restart of all replicas, the
 *                                               retry can be lost.
 *
 * `work.routing_key: original` has none of these cases and needs no header, so `harbinger init` writes it. `both` acts
 * like it if dead jobs return to the intake. `queue` uses the default exchange, and so does any setting while the
 * fanout exchange cannot be used, as with `amqp.topology: off`. The daemon then logs `work.routing_key`.
 *
 * If the exchange is deleted just as Harbinger binds it, RabbitMQ 4.2 can keep a binding that routes nothing. The
 * daemon then logs NO_ROUTE and leaves the jobs in the intake. Deleting the exchange again repairs it.
 */
#ifndef HARBINGER_CONFIG_ROUTE_H
#define HARBINGER_CONFIG_ROUTE_H

#include "base/text.h"
#include "config/conf.h"
#include "io/amqp/message.h"

#include <stdbool.h>

#define ROUTE_PREFIX "harbinger.to."

enum { ROUTE_NAME_BYTES = 256 };

/* For the daemon's warning and for `harbinger check`. */
#define ROUTE_EFFECT                                                                           \
    "a job that a worker rejects is dead-lettered with the name of work.queue as its routing " \
    "key, "                                                                                    \
    "not with its own"
#define ROUTE_FIX                                                                                \
    "grant the permissions in harbingerd(8), and set amqp.topology to declare or check; with "   \
    "check, also declare " ROUTE_PREFIX "WORK_QUEUE as a durable, auto-delete fanout exchange, " \
    "and bind work.queue to it; or set work.routing_key: queue if the key does not matter"

struct route {
    struct text exchange, routing_key;
    struct text second_key; /* for the BCC header; absent when there is none */
};

/* Whether the configuration asks for jobs to keep their keys in work.queue. */
bool route_is_wanted(const struct conf *c);

/* Writes the fanout exchange's name. False, with an empty name, when none is wanted or the name would be
 * too long for AMQP. */
bool route_exchange(const struct conf *c, char out[ROUTE_NAME_BYTES]);

/* What in the configuration rules out the exchange although it is wanted; "" when nothing does. */
const char *route_problem_in(const struct conf *c);

/* The address for a job with this original key. `fanout` is the exchange's name, or "" while it cannot be
 * used. The result borrows from all three. */
struct route route_of(const struct conf *c, const char *fanout, struct text key);

/* Whether RabbitMQ has delivered this message from the intake to work.queue as well. */
bool route_is_echo(const struct conf *c, const struct message *m);

#endif
