#include "io/amqp/message.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static char *put(char *at, struct text t)
{
    if (t.n > 0)
        memcpy(at, t.p, t.n);
    return at + t.n;
}

struct message *message_new(size_t room, const struct message_address *address, struct text props,
                            size_t body_bytes)
{
    const struct text *exchange = &address->exchange, *key = &address->routing_key;
    assert(room <= UINT8_MAX && exchange->n <= UINT8_MAX && key->n <= UINT8_MAX);
    if (props.n > UINT32_MAX || body_bytes > UINT32_MAX)
        return NULL;
    char *block = malloc(room + offsetof(struct message, bytes) + exchange->n + key->n + props.n +
                         body_bytes);
    if (block == NULL)
        return NULL;
    struct message *m = (void *)(block + room);
    *m = (struct message){
        .n_body = (uint32_t)body_bytes,
        .n_props = (uint32_t)props.n,
        .room = (uint8_t)room,
        .n_exchange = (uint8_t)exchange->n,
        .n_routing_key = (uint8_t)key->n,
    };
    put(put(put(m->bytes, *exchange), *key), props);
    struct props parsed = message_props(m);
    props_parse(&parsed, props_raw(&parsed));
    m->opaque = parsed.opaque;
    return (void *)(block + room);
}

struct message *message_with_body(size_t room, const struct message_address *address,
                                  struct text props, struct text body)
{
    struct message *m = message_new(room, address, props, body.n);
    if (m != NULL)
        put(message_body_at(m, 0), body);
    return m;
}

void message_free(struct message *m)
{
    if (m != NULL)
        free((char *)m - m->room);
}

char *message_body_at(struct message *m, size_t at)
{
    return m->bytes + m->n_exchange + m->n_routing_key + m->n_props + at;
}

size_t message_bytes(const struct message *m)
{
    return m->room + offsetof(struct message, bytes) + m->n_exchange + m->n_routing_key +
           m->n_props + m->n_body;
}
