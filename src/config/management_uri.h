/*
 * Where RabbitMQ's management API is. Pure.
 *
 * With `management.uri: auto`, Harbinger guesses it from an address of amqp.uri: the same host, and port 15672 for AMQP on 5672, or
 * https on 15671 for AMQP over TLS on 5671. The API gets that address's login, so the password goes to no other host and never
 * loses its TLS. There is no guess behind another port, where the usual one of the API probably belongs to another RabbitMQ, nor
 * for a login by certificate, which has no password.
 */
#ifndef HARBINGER_CONFIG_MANAGEMENT_URI_H
#define HARBINGER_CONFIG_MANAGEMENT_URI_H

#include "config/conf.h"

struct management_uri {
    size_t node; /* the index of the address in amqp.uri whose login and vhost it takes */
    char guess[300];
};

bool management_is_guessed(const struct conf *c);

/* Returns the URI, which `c` or `out` owns, or NULL if there is none. A guess comes from the first address that allows one,
 * beginning with the index `from` and wrapping around. */
const char *management_uri_of(const struct conf *c, size_t from, struct management_uri *out);

bool management_has_uri(const struct conf *c);

#endif
