/* An object of the topology in the words of AMQP. */
#ifndef HARBINGER_IO_AMQP_DECLARE_H
#define HARBINGER_IO_AMQP_DECLARE_H

#include "io/amqp/channel.h"
#include "io/amqp/topology.h"

struct declaration {
    const struct topology_object *object;
    size_t n_args;             /* so many of its arguments, at most DECLARE_ARGS */
    const struct shape *shape; /* what it has turned out to be besides */
    enum queue_probe probe;    /* arguments added to find out the type of a queue */
    bool must_not_create;      /* the queue exists, but someone may be deleting it */
    bool passive;              /* only asks whether a queue or an exchange is there */
};

enum { DECLARE_ARGS = 8 };

/* As channel_call. */
int declare_object(struct channel *ch, const struct declaration *d,
                   void (*answered)(void *ctx, const amqp_method_t *reply)) MUST_CHECK;

#endif
