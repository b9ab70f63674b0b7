#include "io/proxy/hosts.h"

#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>

#define PASSED_OVER_FOR (30 * MONO_S)

/* ---- what is known of them ---- */

/* For PASSED_OVER_FOR, new clients try this host first. After that they begin at the first host again. */
static void begin_at(struct proxy_server *s, size_t host)
{
    s->first_host = host % s->context.options.n_upstreams;
    s->first_until = s->context.now + PASSED_OVER_FOR;
}

void hosts_pass_over(struct proxy_server *s, size_t host)
{
    begin_at(s, host + 1);
}

/* The hosts before this one have failed, so the next clients need not wait for them too. */
static void came_to(const struct proxy_conn *c, size_t host)
{
    if (host != c->host)
        begin_at(c->server, host);
}

static void failed(struct proxy_conn *c, size_t host, const char *error)
{
    const struct connector_host *h = &c->server->hosts[host];
    c->server->context.stats.upstream_failed++;
    hosts_pass_over(c->server, host);
    PROXY_LOG(c, LOG_WARN, "proxy.upstream", "peer=%s host=%s port=%u reason=" LOG_Q, c->peer,
              h->host, h->port, error);
    session_end(&c->session, PROXY_PUT_BACK);
}

/* A host may accept connections although its RabbitMQ does not work. It then closes them without a word, or stays
 * silent for the connect timeout. A client that leaves sooner says nothing about the host. */
void hosts_judge(struct proxy_conn *c, enum side ended)
{
    const struct proxy_context *w = &c->server->context;
    enum session_state state = session_state(&c->session);
    char why[TLS_WHY] = "takes connections, but does not speak AMQP";
    if (c->asked_at == 0 || (state != SESSION_HANDSHAKE && state != SESSION_TUNNEL))
        return;
    if (ended == SIDE_CLIENT && w->now - c->asked_at < w->options.connect_timeout)
        return;
    /* Under TLS 1.3 RabbitMQ says only after the handshake that it wants a certificate. */
    if (ended == SIDE_UPSTREAM && c->stream[SIDE_UPSTREAM].wire.ssl != NULL)
        tls_explain(&c->upstream, ERR_peek_last_error(), why);
    failed(c, c->host, why);
}

/* ---- the way there ---- */

static struct evdns_base *current_resolver(void *ctx)
{
    const struct proxy_conn *c = ctx;
    return c->server->dns;
}

static void on_connected(void *ctx, const struct connector_result *result)
{
    int fd = result->fd;
    size_t host = result->host;
    struct proxy_conn *c = ctx;
    struct proxy_server *s = c->server;
    SSL *ssl = NULL;
    c->connector = NULL;
    proxy_conn_touch(c);
    if (fd < 0) {
        failed(c, host, result->error);
        return;
    }
    came_to(c, host);
    c->host = host;
    c->asked_at = s->context.now;
    if (s->hosts[host].tls &&
        (ssl = tls_connect(&s->upstream, s->hosts[host].host, &c->upstream)) == NULL) {
        evutil_closesocket(fd);
        failed(c, host, strerror(ENOMEM));
        return;
    }
    if (proxy_conn_join(c, fd, ssl) < 0)
        failed(c, host, strerror(ENOMEM));
    else if (ssl != NULL)
        (void)event_add(c->stream[SIDE_UPSTREAM].write, NULL); /* the client speaks first */
}

void hosts_connect(struct proxy_conn *c)
{
    struct proxy_server *s = c->server;
    c->host = s->context.now < s->first_until ? s->first_host : 0;
    proxy_server_renew_resolver(s);
    struct connector_options o = {.base = s->base,
                                  .hosts = s->hosts,
                                  .n_hosts = s->context.options.n_upstreams,
                                  .first = c->host,
                                  .timeout = s->context.options.connect_timeout,
                                  .resolver = current_resolver,
                                  .done = on_connected,
                                  .ctx = c};
    c->connector = connector_new(&o);
    if (c->connector == NULL)
        session_end(&c->session, PROXY_PUT_BACK);
}

void hosts_give_up(struct proxy_conn *c)
{
    if (c->connector != NULL)
        came_to(c, connector_host(c->connector));
    connector_free(c->connector);
    c->connector = NULL;
}

/* ---- whether a client could get there ---- */

#define CHECK_EVERY (5 * MONO_S)

static struct evdns_base *resolver_of_check(void *ctx)
{
    const struct proxy_server *s = ctx;
    return s->dns;
}

static void on_checked(void *ctx, const struct connector_result *result)
{
    struct proxy_server *s = ctx;
    const struct connector_host *h = &s->hosts[result->host];
    s->check = NULL;
    s->unreachable[0] = '\0';
    if (result->fd >= 0)
        evutil_closesocket(result->fd);
    else
        snprintf(s->unreachable, sizeof s->unreachable,
                 "the proxy cannot reach RabbitMQ at %s:%u: %.80s", h->host, h->port,
                 result->error);
}

void hosts_check(struct proxy_server *s)
{
    if (s->check != NULL || s->context.now < s->check_at)
        return;
    s->check_at = s->context.now + CHECK_EVERY;
    proxy_server_renew_resolver(s);
    s->check =
        connector_new(&(struct connector_options){.base = s->base,
                                                  .hosts = s->hosts,
                                                  .n_hosts = s->context.options.n_upstreams,
                                                  .timeout = s->context.options.connect_timeout,
                                                  .resolver = resolver_of_check,
                                                  .done = on_checked,
                                                  .ctx = s});
}
