#include "config/validate.h"

#include "base/err.h"
#include "config/queues.h"
#include "config/to_proxy.h"
#include "config/to_tls.h"
#include "io/amqp/uri.h"
#include "io/net/address.h"
#include "io/os/secret.h"

#include <stdio.h>
#include <string.h>

/* Reports `e` at the option `key` if `r`, the result of a check, is an error. */
static int refuse_if(int r, const struct conf *c, const char *key, const struct err *e,
                     struct conf_errors *errors)
{
    char text[sizeof e->msg + 64];
    snprintf(text, sizeof text, "%s: %s", key, e->msg);
    return r < 0 ? conf_refuse(c, key, text, errors) : 0;
}

static int check_uris(const struct conf *c, struct conf_errors *errors)
{
    int r = 0;
    for (size_t i = 0; i < c->amqp.uri.n; i++) {
        struct err e = {0};
        struct uri ignored;
        char text[sizeof e.msg + 64], which[48] = "";
        if (uri_parse(c->amqp.uri.v[i], &ignored, &e) == 0)
            continue;
        if (c->amqp.uri.n > 1)
            snprintf(which, sizeof which, "entry %zu of the list: ", i + 1);
        snprintf(text, sizeof text, "amqp.uri: %s%s", which, e.msg);
        r = conf_refuse(c, "amqp.uri", text, errors);
    }
    return r;
}

static int check_upstream(const struct conf *c, struct conf_errors *errors)
{
    struct err e = {0};
    struct uri ignored;
    if (c->proxy.upstream[0] == '\0')
        return 0;
    int r = conf_parse_upstream(c->proxy.upstream, &ignored, &e);
    return refuse_if(r, c, "proxy.upstream", &e, errors);
}

/* Where we listen ourselves; "" = nowhere. */
static int check_listens(const struct conf *c, struct conf_errors *errors)
{
    const struct {
        const char *key, *where;
    } options[] = {{"http.listen", c->http.listen},
                   {"proxy.listen", c->proxy.listen},
                   {"rpc.listen", c->rpc.listen}};
    int r = 0;
    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        struct err e = {0};
        union address ignored;
        char text[sizeof e.msg + 96];
        if (options[i].where[0] == '\0' || address_parse(options[i].where, &ignored, &e) == 0)
            continue;
        snprintf(text, sizeof text, "%s: %s; use 0.0.0.0 for all interfaces", options[i].key,
                 e.msg);
        r = conf_refuse(c, options[i].key, text, errors);
    }
    return r;
}

/* Of two checks that were both made: all errors are told at once. */
static int both(int one, int other)
{
    return one < 0 ? one : other;
}

int checks_addresses(const struct conf *c, struct conf_errors *errors)
{
    int r = check_uris(c, errors);
    r = both(r, check_upstream(c, errors));
    return both(r, check_listens(c, errors));
}

/* A file whose first line is a password or a token; "" = none. */
static int check_secret(const struct conf *c, const char *key, const char *path,
                        struct conf_errors *errors)
{
    struct buf secret = {0};
    struct err e = {0};
    if (path[0] == '\0')
        return 0;
    int r = secret_read(path, &secret, &e);
    buf_wipe(&secret);
    return refuse_if(r, c, key, &e, errors);
}

static int check_trust(const struct conf *c, const struct tls_trust *trust, const char *key,
                       struct conf_errors *errors)
{
    struct tls_caller caller = {.trust = *trust};
    struct err e = {0};
    int r = tls_caller_read(&caller, &e);
    tls_caller_fini(&caller);
    return refuse_if(r, c, key, &e, errors);
}

static int check_tls_files(const struct conf *c, struct conf_errors *errors)
{
    struct tls_trust theirs = trust_of(c), ours = theirs;
    if (!conf_has_tls(c) && !c->proxy.upstream_tls)
        return 0;
    theirs.certificate = NULL;
    ours.ca_file = NULL;
    int r = check_trust(c, &theirs, "amqp.ca_file", errors);
    return both(r, check_trust(c, &ours, "amqp.certificate", errors));
}

int checks_connection(const struct conf *c, struct conf_errors *errors)
{
    int r = checks_addresses(c, errors);
    r = both(r, check_secret(c, "amqp.password_file", c->amqp.password_file, errors));
    return both(r, check_tls_files(c, errors));
}

/* What whoever connects to us is shown; "" = nothing, it is in the clear. */
static int check_shown(const struct conf *c, const char *option, const char *certificate,
                       const char *key, struct conf_errors *errors)
{
    SSL_CTX *ctx = NULL;
    struct err e = {0};
    int r = tls_listener(certificate, key, &ctx, &e);
    SSL_CTX_free(ctx);
    return refuse_if(r, c, option, &e, errors);
}

/* What the proxy backend reads before anybody may connect to it. */
static int check_entrances(const struct conf *c, struct conf_errors *errors)
{
    int r = 0;
    if (c->proxy.listen[0] == '\0' && c->rpc.listen[0] == '\0')
        return conf_refuse(c, "backend",
                           "backend: no worker could reach the proxy; set proxy.listen for AMQP "
                           "workers, such as 127.0.0.1:5673, or rpc.listen for gRPC workers",
                           errors);
    if (c->proxy.listen[0] != '\0')
        r = check_shown(c, "proxy.certificate", c->proxy.certificate, c->proxy.key, errors);
    if (c->rpc.listen[0] == '\0')
        return r;
    r = both(r, check_shown(c, "rpc.certificate", c->rpc.certificate, c->rpc.key, errors));
    r = both(r, check_secret(c, "rpc.token_file", c->rpc.token_file, errors));
    return both(r, check_secret(c, "admin.token_file", c->admin.token_file, errors));
}

static int check_http_files(const struct conf *c, struct conf_errors *errors)
{
    if (c->http.listen[0] == '\0')
        return 0;
    int r = check_shown(c, "http.certificate", c->http.certificate, c->http.key, errors);
    return both(r, check_secret(c, "http.token_file", c->http.token_file, errors));
}

int checks_all(const struct conf *c, struct conf_errors *errors)
{
    int r = checks_connection(c, errors);
    r = both(r, check_http_files(c, errors));
    return conf_uses_backend(c, CONF_BACKEND_PROXY) ? both(r, check_entrances(c, errors)) : r;
}
