/* Consumes a queue that has no messages, so that others can see this daemon in its count of consumers. */
#ifndef HARBINGER_SIDECAR_MARKER_H
#define HARBINGER_SIDECAR_MARKER_H

#include "io/amqp/link.h"

/* Set the first four, and zero the rest. */
struct marker {
    struct link *link;
    const char *queue; /* borrowed */
    /* It has opened, or was lost. `refusal` is NULL unless RabbitMQ has ended it while the link is up. */
    void (*on_change)(void *ctx, const char *refusal);
    void *ctx;

    struct channel *channel; /* NULL while it is closed */
    bool is_open;            /* RabbitMQ has confirmed the consumer */
};

/* Opens or closes it. It is idempotent and calls no callback. If it cannot begin to open, the next call tries again. */
void marker_set(struct marker *m, bool opens);

#endif
