#include "config/management_uri.h"

#include "io/amqp/uri.h"

#include <stdio.h>
#include <string.h>

bool management_is_guessed(const struct conf *c)
{
    return strcmp(c->management.uri, "auto") == 0;
}

static bool guess_from(const char *address, struct management_uri *out)
{
    struct uri u;
    bool is_usual = uri_parse(address, &u, &(struct err){0}) == 0 && u.mechanism == URI_PLAIN &&
                    u.port == (u.tls ? 5671 : 5672);
    if (is_usual) {
        bool is_ipv6 = strchr(u.host, ':') != NULL;
        (void)snprintf(out->guess, sizeof out->guess, "%s://%s%s%s:%d", u.tls ? "https" : "http",
                       is_ipv6 ? "[" : "", u.host, is_ipv6 ? "]" : "", u.tls ? 15671 : 15672);
    }
    explicit_bzero(&u, sizeof u);
    return is_usual;
}

const char *management_uri_of(const struct conf *c, size_t from, struct management_uri *out)
{
    out->node = 0;
    if (!management_is_guessed(c))
        return c->management.uri[0] != '\0' ? c->management.uri : NULL;
    for (size_t i = 0; i < c->amqp.uri.n; i++) {
        out->node = (from + i) % c->amqp.uri.n;
        if (guess_from(c->amqp.uri.v[out->node], out))
            return out->guess;
    }
    return NULL;
}

bool management_has_uri(const struct conf *c)
{
    return management_uri_of(c, 0, &(struct management_uri){0}) != NULL;
}
