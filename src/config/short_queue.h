/*
 * The names and the rules of the *short queue*, a second work queue that only short workers consume. Pure.
 *
 * It is created with the work queue's arguments, and on its node. It is used only while its rules equal the work queue's, so whatever
 * work_gaps.h says about that queue holds for both.
 */
#ifndef HARBINGER_CONFIG_SHORT_QUEUE_H
#define HARBINGER_CONFIG_SHORT_QUEUE_H

#include "config/route.h"
#include "io/amqp/queue_facts.h"

struct short_names {
    char queue[ROUTE_NAME_BYTES], marker[ROUTE_NAME_BYTES];
    char exchange[ROUTE_NAME_BYTES]; /* as in route.h */
};

/* Returns false, with empty names, if the backend is not the sidecar or a name would be too long for AMQP. */
bool short_names_of(const struct conf *c, struct short_names *out);

/* The texts are static, and NULL if the queues are alike. */
struct short_difference {
    const char *what, *fix;
};

/* Both queues' arguments must be known. */
struct short_difference short_queue_difference(const struct queue_facts *work,
                                               const struct queue_facts *short_queue);

#endif
