#include "cli/ops/marker.h"

#include "config/bypass.h"

enum { MAX_ATTEMPTS = 20 };

/* Declares the marker `source`, and binds `destination` to it. Until it has that binding, another reader's question
 * deletes the marker, and so can the end of another queue's bypass. */
static bool declare_bound(struct rabbit *r, const char *source, const char *destination)
{
    amqp_exchange_declare_t declare = {.exchange = lib_bytes(text_of(source)),
                                       .type = lib_bytes(text_of("fanout")),
                                       .durable = true,
                                       .auto_delete = source != destination,
                                       .internal = true};
    amqp_exchange_bind_t bind = {.source = declare.exchange,
                                 .destination = lib_bytes(text_of(destination))};
    for (unsigned attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        if (rabbit_call(r, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL) &&
            rabbit_call(r, AMQP_EXCHANGE_BIND_METHOD, &bind, NULL, NULL))
            return true;
        if (r->refused_with != AMQP_NOT_FOUND)
            break;
    }
    return false;
}

static bool delete_exchange(struct rabbit *r, const char *name, bool if_unused)
{
    amqp_exchange_delete_t request = {.exchange = lib_bytes(text_of(name)), .if_unused = if_unused};
    return rabbit_call(r, AMQP_EXCHANGE_DELETE_METHOD, &request, NULL, NULL);
}

/* The vhost's marker is tried first, so that a user who lacks the permissions for it leaves no bypass that only some
 * replicas would find. Removing a binding that does not exist changes nothing, and needs the same permissions as adding it. */
bool marker_set(struct rabbit *r, const char *queue)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_bypass_marker_name(queue, name);
    amqp_exchange_unbind_t trial = {.source = lib_bytes(text_of(CONF_BYPASS_MARKER)),
                                    .destination = lib_bytes(text_of(name)),
                                    .routing_key = lib_bytes(text_of("trial"))};
    return rabbit_call(r, AMQP_EXCHANGE_UNBIND_METHOD, &trial, NULL, NULL) &&
           (delete_exchange(r, CONF_BYPASS_MARKER, true) ||
            r->refused_with == AMQP_PRECONDITION_FAILED) &&
           declare_bound(r, name, name) && declare_bound(r, CONF_BYPASS_MARKER, name);
}

bool marker_remove(struct rabbit *r, const char *queue)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_bypass_marker_name(queue, name);
    return delete_exchange(r, name, false);
}

bool marker_read(struct rabbit *r, const char *queue, bool *is_set)
{
    char name[CONF_MARKER_NAME_BYTES] = CONF_BYPASS_MARKER;
    if (queue != NULL)
        conf_bypass_marker_name(queue, name);
    if (r->conf->amqp.topology == CONF_TOPOLOGY_DECLARE) {
        *is_set = !delete_exchange(r, name, true);
        if (r->refused_with != AMQP_ACCESS_REFUSED)
            return !*is_set || r->refused_with == AMQP_PRECONDITION_FAILED;
    }
    amqp_exchange_declare_t declare = {.exchange = lib_bytes(text_of(name)),
                                       .type = lib_bytes(text_of("fanout")),
                                       .passive = true};
    *is_set = rabbit_call(r, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL);
    return *is_set || r->refused_with == AMQP_NOT_FOUND;
}
