/*
 * Tries a permission, or counts a queue's messages, on a throw-away channel. A probe changes nothing: it
 * takes no message and leaves no consumer.
 *
 * Only RabbitMQ knows what an LDAP or OAuth backend grants, so each permission is tried over AMQP.
 *
 * AMQP cannot ask for a permission. But RabbitMQ checks permissions before anything else, so a request that
 * is invalid for another reason is refused with 403 without the permission, and for that other reason with
 * it. Either way RabbitMQ logs one channel error.
 *
 * A *quiet* probe first removes a binding that does not exist, which needs write permission on one name and read permission
 * on another, and is no error. Only if that is refused does the usual probe follow. The binding is between exchanges, so a
 * backend that grants by kind and not only by name can make a quiet probe miss a lack.
 */
#ifndef HARBINGER_IO_AMQP_PROBE_H
#define HARBINGER_IO_AMQP_PROBE_H

#include "base/compiler.h"
#include "io/amqp/loss.h"

#include <stdint.h>

struct link;
struct probe_call;

enum probe_kind {
    PROBE_READ_QUEUE,         /* basic.consume with a string as x-priority */
    PROBE_WRITE_EXCHANGE,     /* exchange.unbind from the default exchange, which has no bindings */
    PROBE_CONFIGURE_QUEUE,    /* queue.declare with a string as x-expires */
    PROBE_CONFIGURE_EXCHANGE, /* exchange.declare with a number as alternate-exchange */
    PROBE_BIND,               /* queue.unbind of a binding that does not exist */
    PROBE_COUNT,              /* a passive queue.declare */
};

enum probe_result {
    PROBE_UNANSWERED,
    PROBE_GRANTED,
    PROBE_DENIED,
    PROBE_MISSING, /* granted, and the queue does not exist */
};

struct probe {
    enum probe_kind kind;
    char name[256];     /* of the queue or exchange; "" is the default exchange */
    char exchange[256]; /* PROBE_BIND only */

    enum probe_result result;
    uint32_t n_ready, n_consumers; /* PROBE_COUNT only, if it was granted */
};

/* Sends the probe, and writes its result before it calls `done` from the loop. `p` is borrowed until then.
 * `readable` is NULL, or it makes the probe quiet: it is a name that the user should be able to read.
 * `done` may free the call. Returns 0, or a negative code if nothing was sent. */
int probe_send(struct link *l, struct probe *p, const char *readable, void (*done)(void *ctx),
               void *ctx, struct probe_call **out) MUST_CHECK;
/* NULL does nothing. */
void probe_call_free(struct probe_call *c);

#endif
