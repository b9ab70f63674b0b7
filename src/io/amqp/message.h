/* A message as RabbitMQ delivered it: where from, properties (see props.h), body. */
#ifndef HARBINGER_IO_AMQP_MESSAGE_H
#define HARBINGER_IO_AMQP_MESSAGE_H

#include "base/compiler.h"
#include "base/text.h"
#include "io/amqp/props.h"

#include <stddef.h>
#include <stdint.h>

/* Heap, one block: free with message_free. Small, since thousands may be held: where the texts lie
 * follows from their lengths. */
struct message {
    uint32_t n_body, n_props; /* AMQP's messages are smaller than 4 GiB: 512 MiB in RabbitMQ */
    uint8_t room;             /* bytes before it that are its taker's */
    uint8_t n_exchange, n_routing_key;
    bool opaque : 1;   /* its properties are not well formed (props.h) */
    bool body_cut : 1; /* the body was over the consumer's limit and was not kept: it is empty */
    char bytes[];      /* exchange, routing key, properties, body */
};

/* Views; where it was published to. */
static inline struct text message_exchange(const struct message *m)
{
    return (struct text){m->bytes, m->n_exchange};
}

static inline struct text message_routing_key(const struct message *m)
{
    return (struct text){m->bytes + m->n_exchange, m->n_routing_key};
}

/* As received. */
static inline struct props message_props(const struct message *m)
{
    return (struct props){m->bytes + m->n_exchange + m->n_routing_key, m->n_props, m->opaque};
}

static inline struct text message_body(const struct message *m)
{
    return (struct text){m->bytes + m->n_exchange + m->n_routing_key + m->n_props, m->n_body};
}

struct message_address {
    struct text exchange, routing_key; /* AMQP's short strings, of at most 255 bytes */
};

/* A message with space for the body, to be filled through message_body_at; all arguments are copied.
 * `room`: so many bytes (at most 255) before it are its taker's: a struct whose last member is the message
 * costs no memory of its own. Returns NULL when there is no memory. Properties that cannot be indexed make
 * it opaque, never a failure. */
struct message *message_new(size_t room, const struct message_address *address, struct text props,
                            size_t body_bytes);
/* The same with a copy of a whole body. */
struct message *message_with_body(size_t room, const struct message_address *address,
                                  struct text props, struct text body);
/* With the room before it. */
void message_free(struct message *m);
/* Where byte `at` of the body is written while it arrives. */
char *message_body_at(struct message *m, size_t at);
/* The bytes that a message occupies: what a window in bytes counts. */
size_t message_bytes(const struct message *m);

#endif
