#include "config/route.h"

#include <stdio.h>

bool route_is_wanted(const struct conf *c)
{
    return c->backend == CONF_BACKEND_SIDECAR && c->work.exchange[0] == '\0' &&
           c->work.routing_key != CONF_KEY_QUEUE;
}

bool route_exchange(const struct conf *c, char out[ROUTE_NAME_BYTES])
{
    int n = snprintf(out, ROUTE_NAME_BYTES, ROUTE_PREFIX "%s", c->work.queue);
    if (n >= ROUTE_NAME_BYTES || !route_is_wanted(c))
        out[0] = '\0';
    return out[0] != '\0';
}

const char *route_problem_in(const struct conf *c)
{
    char name[ROUTE_NAME_BYTES];
    if (c->amqp.topology == CONF_TOPOLOGY_OFF)
        return "amqp.topology is off";
    return route_exchange(c, name)
               ? ""
               : "the name of work.queue is too long to name an exchange after it";
}

struct route route_of(const struct conf *c, const char *fanout, struct text key)
{
    struct text queue = text_of(c->work.queue);
    if (c->work.exchange[0] != '\0')
        return (struct route){.exchange = text_of(c->work.exchange), .routing_key = key};
    if (fanout[0] == '\0')
        return (struct route){.exchange = text_of(""), .routing_key = queue};
    if (c->work.routing_key != CONF_KEY_BOTH)
        return (struct route){.exchange = text_of(fanout), .routing_key = key};
    /* A job that has been through a retry loop comes back with only its first key. */
    struct text intake = text_of(c->intake.queue);
    if (text_equal(key, intake) || text_equal(key, queue))
        return (struct route){
            .exchange = text_of(fanout), .routing_key = queue, .second_key = intake};
    return (struct route){.exchange = text_of(fanout), .routing_key = key, .second_key = queue};
}

bool route_is_echo(const struct conf *c, const struct message *m)
{
    if (message_exchange(m).n > 0 || !text_is(message_routing_key(m), c->work.queue))
        return false;
    struct props props = message_props(m);
    struct header h;
    return c->work.exchange[0] == '\0' && props_header(&props, text_of("x-death"), &h);
}
