/*
 * The settings that RabbitMQ applies to a queue, from its arguments and its policies. Pure.
 *
 * A setting is named as in a policy: max-length, not x-max-length. If an argument and a policy set the same thing, the
 * smaller of two numbers applies, as for the length limits, message-ttl, expires, consumer-timeout and the delays of
 * delayed retry. Of two texts the argument applies, as for the dead-letter exchange and routing key.
 *
 * There are three exceptions, all for quorum queues. The policy's overflow applies, and so does its delayed-retry-type.
 * From RabbitMQ 4.0 on, a negative delivery limit means unlimited and yields to the other value.
 */
#ifndef HARBINGER_CHECK_SETTINGS_H
#define HARBINGER_CHECK_SETTINGS_H

#include "io/amqp/queue_facts.h"

#include <jansson.h>

/* It holds a reference to each JSON value. All zero when nothing is known. */
struct settings {
    struct server_version version;
    enum topology_queue_type type;
    json_t *arguments; /* by their full names */
    json_t *policy;    /* what policies set; NULL if that is unknown */
    json_t *consumers; /* as the management API lists them; NULL if they are unknown */
    json_t *node;      /* a string; NULL if it is unknown */
    bool transient, auto_delete, exclusive;
};

struct setting {
    const json_t *value; /* borrowed; NULL if it is not set */
    char words[320];     /* "x-max-length 5", "max-length 5 by a policy" */
};

/* Reads the management API's answer about a queue. Returns false, with nothing known, if it is not one. */
bool settings_of_answer(const json_t *answer, struct server_version v, struct settings *out);
/* Takes what AMQP has shown. Returns false, with nothing known, if memory is short. */
bool settings_of_shape(enum topology_queue_type type, const struct shape *shape,
                       struct server_version v, struct settings *out);
void settings_fini(struct settings *s);

struct setting settings_get(const struct settings *s, const char *name);
/* The setting's text, or "" if it has none. */
const char *settings_text(const struct settings *s, const char *name);

struct queue_facts settings_facts(const struct settings *s);

#endif
