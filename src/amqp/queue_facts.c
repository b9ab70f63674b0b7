#include "amqp/queue_facts.h"

enum topology_queue_type queue_type_named(struct text name)
{
    return text_equal(name, text_of("classic"))  ? TOPOLOGY_CLASSIC
           : text_equal(name, text_of("quorum")) ? TOPOLOGY_QUORUM
           : text_equal(name, text_of("stream")) ? TOPOLOGY_STREAM
                                                 : TOPOLOGY_UNKNOWN;
}

bool queue_probe_take(enum queue_probe *probe, const struct difference *d, struct shape *shape,
                      enum topology_queue_type *type)
{
    if (*probe == QUEUE_PROBE_TYPE && text_equal(d->arg, text_of("x-queue-type"))) {
        if (!shape_take(shape, d))
            return false;
        *type = queue_type_named(d->exists);
        *probe = text_equal(d->exists, text_of("none")) ? QUEUE_PROBE_UNTYPED : QUEUE_PROBE_NONE;
        return true;
    }
    bool quorum = text_equal(d->arg, text_of(QUEUE_PROBE_QUORUM_ARG));
    bool stream = text_equal(d->arg, text_of(QUEUE_PROBE_STREAM_ARG));
    if (*probe != QUEUE_PROBE_UNTYPED || (!quorum && !stream))
        return false;
    *type = quorum ? TOPOLOGY_QUORUM : TOPOLOGY_STREAM;
    *probe = QUEUE_PROBE_NONE;
    return true;
}

struct queue_facts queue_facts_of(enum topology_queue_type type, const struct shape *shape)
{
    const struct shape_extra *limit = shape_find(shape, "x-delivery-limit");
    const struct shape_extra *single = shape_find(shape, "x-single-active-consumer");
    bool limited = limit != NULL && limit->kind == SHAPE_NUMBER;
    return (struct queue_facts){
        .type = type,
        .auto_delete = shape->auto_delete,
        .single_active = single != NULL && single->number != 0,
        .has_delivery_limit = limited,
        .delivery_limit = limited ? limit->number : 0,
    };
}
