#include "config/exposure.h"

#include "config/queues.h"
#include "config/to_proxy.h"
#include "io/net/address.h"

#include <stdio.h>
#include <string.h>

/* An address that does not parse, such as "", opens no port. */
static bool is_public(const char *listen)
{
    union address address;
    struct err ignored = {0};
    return address_parse(listen, &address, &ignored) == 0 && !address_is_loopback(&address);
}

/* Of the host names, only "localhost" counts, because resolving others would block. */
static bool is_loopback_host(const char *host)
{
    char text[ADDRESS_BYTES];
    union address address;
    struct err ignored = {0};
    snprintf(text, sizeof text, strchr(host, ':') != NULL ? "[%.50s]:0" : "%.50s:0", host);
    return address_parse(text, &address, &ignored) == 0 && address_is_loopback(&address);
}

static bool has_loopback_upstream(const struct conf *c)
{
    struct uri upstreams[PROXY_UPSTREAMS_MAX];
    struct err ignored = {0};
    size_t n = 0;
    bool has_one = false;
    if (conf_proxy_upstreams(c, upstreams, &n, &ignored) == 0)
        for (size_t i = 0; i < n; i++)
            has_one = has_one || is_loopback_host(upstreams[i].host);
    explicit_bzero(upstreams, sizeof upstreams);
    return has_one;
}

size_t exposure_find(const struct conf *c, struct exposure out[EXPOSURE_MAX])
{
    /* Only the proxy backend opens the gRPC port. The AMQP port needs no token, because RabbitMQ checks each
     * worker's login. */
    bool has_grpc = c->proxy.listen[0] != '\0' || conf_uses_backend(c, CONF_BACKEND_PROXY);
    const char *grpc = has_grpc ? c->rpc.listen : "";
    const struct {
        const char *protection;
        struct exposure without;
    } rules[EXPOSURE_MAX - 1] = {
        {c->http.token_file,
         {"http.listen", c->http.listen,
          "anyone who can reach this port can read the names of queues, jobs and users",
          "set http.token_file, or listen on 127.0.0.1"}},
        {c->http.certificate,
         {"http.listen", c->http.listen, "statistics and any token cross the network unencrypted",
          "set http.certificate and http.key, or listen on 127.0.0.1"}},
        {c->rpc.token_file,
         {"rpc.listen", grpc, "anyone who can reach this port can take, read and submit jobs",
          "set rpc.token_file, or set rpc.listen to an empty string to turn gRPC off"}},
        {c->rpc.certificate,
         {"rpc.listen", grpc, "jobs and any token cross the network unencrypted",
          "set rpc.certificate and rpc.key, or listen on 127.0.0.1"}},
        {c->proxy.certificate,
         {"proxy.listen", c->proxy.listen,
          "jobs and the workers' RabbitMQ passwords cross the network unencrypted",
          "set proxy.certificate and proxy.key, or listen on 127.0.0.1"}},
    };
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
        if (rules[i].protection[0] == '\0' && is_public(rules[i].without.address))
            out[n++] = rules[i].without;
    if (is_public(c->proxy.listen) && !c->proxy.allow_guest && has_loopback_upstream(c))
        out[n++] = (struct exposure){
            "proxy.listen", c->proxy.listen,
            "workers may come from other machines, which the proxy refuses while it reaches "
            "RabbitMQ over loopback",
            "set proxy.upstream to RabbitMQ's network address, or listen on 127.0.0.1"};
    return n;
}
