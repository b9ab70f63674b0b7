#include "config/to_proxy.h"

#include "base/num.h"

#include <stdio.h>
#include <string.h>

int conf_parse_upstream(const char *text, struct uri *out, struct err *err)
{
    char uri[300];
    const char *at = strrchr(text, '@'); /* a whole URI may have a password before it */
    if (strpbrk(text, "/@?#") != NULL || strlen(text) > 260)
        return err_set(err, ERR_CONFIG, "'%s%.260s' is not HOST:PORT; example: rabbit.example:5672",
                       at != NULL ? "***" : "", at != NULL ? at : text);
    snprintf(uri, sizeof uri, "amqp://%s", text);
    return uri_parse(uri, out, err);
}

int conf_proxy_upstreams(const struct conf *c, struct uri out[PROXY_UPSTREAMS_MAX], size_t *n,
                         struct err *err)
{
    *n = 1;
    if (c->proxy.upstream[0] != '\0') {
        int parsed = conf_parse_upstream(c->proxy.upstream, &out[0], err);
        out[0].tls = c->proxy.upstream_tls;
        return parsed;
    }
    *n = minimum(c->amqp.uri.n, PROXY_UPSTREAMS_MAX);
    int r = 0;
    for (size_t i = 0; i < *n && r == 0; i++)
        r = uri_parse(c->amqp.uri.v[i], &out[i], err);
    return r;
}
