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
    "grant the permissions in harbingerd(8); unless amqp.topology is declare, also declare the " \
    "exchange as docs/reference/backends.md shows; or set work.routing_key: queue if the key "   \
    "does not "                                                                                  \
    "matter"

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
