#include "io/amqp/declare.h"

#include <string.h>

enum { MAX_ARGS = DECLARE_ARGS + SHAPE_EXTRAS + 2 /* probes */ };

static void fill_arg(amqp_table_entry_t *e, const struct topology_arg *a)
{
    e->key = lib_string(a->name);
    if (a->text != NULL) {
        e->value.kind = AMQP_FIELD_KIND_UTF8;
        e->value.value.bytes = lib_string(a->text);
    } else {
        e->value.kind = AMQP_FIELD_KIND_I64;
        e->value.value.i64 = a->number;
    }
}

/* Returns the number of entries written. queue_facts.h explains the probes. */
static int fill_probe(amqp_table_entry_t *e, enum queue_probe probe)
{
    switch (probe) {
    case QUEUE_PROBE_TYPE:
        fill_arg(e, &(struct topology_arg){.name = "x-queue-type", .text = "classic"});
        e->value.kind = AMQP_FIELD_KIND_BYTES;
        return 1;
    case QUEUE_PROBE_UNTYPED:
        fill_arg(&e[0], &(struct topology_arg){.name = QUEUE_PROBE_QUORUM_ARG, .text = "probe"});
        fill_arg(&e[1], &(struct topology_arg){.name = QUEUE_PROBE_STREAM_ARG, .text = "probe"});
        return 2;
    case QUEUE_PROBE_NONE: break;
    }
    return 0;
}

/* What is configured, and what has turned out to be there besides. */
static amqp_table_t arguments(const struct declaration *d, amqp_table_entry_t entries[MAX_ARGS])
{
    int n = 0;
    for (size_t i = 0; i < d->n_args && n < DECLARE_ARGS; i++)
        fill_arg(&entries[n++], &d->object->args[i]);
    for (size_t i = 0; i < d->shape->n_extra; i++) {
        const struct shape_extra *x = &d->shape->extra[i];
        struct topology_arg a = {x->name, x->kind == SHAPE_TEXT ? shape_text(d->shape, x) : NULL,
                                 x->number};
        fill_arg(&entries[n], &a);
        if (x->kind == SHAPE_BOOL) {
            entries[n].value.kind = AMQP_FIELD_KIND_BOOLEAN;
            entries[n].value.value.boolean = x->number != 0;
        }
        if (d->must_not_create && strcmp(x->name, "x-queue-type") == 0 &&
            strcmp(shape_text(d->shape, x), "quorum") == 0)
            entries[n].value.kind = AMQP_FIELD_KIND_BYTES; /* other types still send their probe */
        n++;
    }
    n += fill_probe(&entries[n], d->probe);
    return (amqp_table_t){n, entries};
}

static int declare_queue(struct channel *ch, const struct declaration *d,
                         void (*answered)(void *ctx, const amqp_method_t *reply))
{
    amqp_table_entry_t entries[MAX_ARGS];
    amqp_queue_declare_t declare = {
        .queue = lib_string(d->object->name),
        .passive = d->passive,
        .durable = !d->object->transient && !d->shape->transient,
        .auto_delete = d->shape->auto_delete,
    };
    if (!d->passive)
        declare.arguments = arguments(d, entries);
    return channel_call(ch, AMQP_QUEUE_DECLARE_METHOD, &declare, answered);
}

static int declare_exchange(struct channel *ch, const struct declaration *d,
                            void (*answered)(void *ctx, const amqp_method_t *reply))
{
    const char *type = d->object->type != NULL ? d->object->type : d->shape->type;
    amqp_table_entry_t entries[MAX_ARGS];
    amqp_exchange_declare_t declare = {
        .exchange = lib_string(d->object->name),
        .type = lib_string(type),
        .passive = d->passive,
        .durable = !d->object->transient && !d->shape->transient,
        .auto_delete = d->object->auto_delete || d->shape->auto_delete,
        .internal = d->shape->internal,
    };
    if (!d->passive)
        declare.arguments = arguments(d, entries);
    return channel_call(ch, AMQP_EXCHANGE_DECLARE_METHOD, &declare, answered);
}

static int bind_queue(struct channel *ch, const struct topology_object *o,
                      void (*answered)(void *ctx, const amqp_method_t *reply))
{
    amqp_queue_bind_t bind = {
        .queue = lib_string(o->name),
        .exchange = lib_string(o->type),
        .routing_key = lib_string(""),
    };
    return channel_call(ch, AMQP_QUEUE_BIND_METHOD, &bind, answered);
}

/* AMQP cannot ask for a permission. Removing a binding that does not exist needs the same permissions as
 * creating it, and changes nothing. */
#define NO_SUCH_BINDING "harbinger.permission-probe"

static int probe_exchange(struct channel *ch, const struct topology_object *o,
                          void (*answered)(void *ctx, const amqp_method_t *reply))
{
    amqp_exchange_unbind_t unbind = {
        .destination = lib_string(o->name),
        .source = lib_string(o->name),
        .routing_key = lib_string(NO_SUCH_BINDING),
    };
    return channel_call(ch, AMQP_EXCHANGE_UNBIND_METHOD, &unbind, answered);
}

static int probe_queue(struct channel *ch, const struct topology_object *o,
                       void (*answered)(void *ctx, const amqp_method_t *reply))
{
    amqp_queue_unbind_t unbind = {
        .queue = lib_string(o->name),
        .exchange = lib_string(o->type),
        .routing_key = lib_string(NO_SUCH_BINDING),
    };
    return channel_call(ch, AMQP_QUEUE_UNBIND_METHOD, &unbind, answered);
}

int declare_object(struct channel *ch, const struct declaration *d,
                   void (*answered)(void *ctx, const amqp_method_t *reply))
{
    switch (d->object->kind) {
    case TOPOLOGY_QUEUE: return declare_queue(ch, d, answered);
    case TOPOLOGY_EXCHANGE: return declare_exchange(ch, d, answered);
    case TOPOLOGY_EXCHANGE_ACCESS: return probe_exchange(ch, d->object, answered);
    case TOPOLOGY_QUEUE_ACCESS: return probe_queue(ch, d->object, answered);
    default: return bind_queue(ch, d->object, answered);
    }
}
