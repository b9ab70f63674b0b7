/* Connects to the broker with the shared connector, and turns its failures into losses. */
#include "io/amqp/conn_internal.h"
#include "io/net/resolver.h"

#include <event2/dns.h>

#include <stdio.h>

/* Each connection has its own resolver, because a container's nameservers may change. */
static struct evdns_base *make_resolver(void *ctx)
{
    struct conn *c = ctx;
    c->dns = resolver_new(c->base);
    return c->dns;
}

static void on_resolved(void *ctx)
{
    struct conn *c = ctx;
    sm_move(&c->sm, CONN_CONNECTING);
}

static void report_failure(struct conn *c, const struct connector_result *result)
{
    if (c->abort_pending) /* the owner gave up first, so its reason is the one to report */
        conn_finish(c, &c->abort_why);
    else if (result->failure == CONNECTOR_NO_RESOLVER)
        conn_fail(c, LOSS_NOMEM, "%s", result->error);
    else if (result->failure == CONNECTOR_UNRESOLVED)
        conn_fail(c, LOSS_CONNECT, "%s: %s", c->uri.host, result->error);
    else
        conn_fail(c, LOSS_CONNECT, "%s port %u: %s", c->uri.host, c->uri.port, result->error);
}

static void on_done(void *ctx, const struct connector_result *result)
{
    struct conn *c = ctx;
    c->connector = NULL;
    life_enter(&c->life);
    if (result->fd >= 0)
        conn_adopt_socket(c, result->fd);
    else
        report_failure(c, result);
    conn_leave(c);
}

void conn_connect(struct conn *c)
{
    struct connector_options o = {
        .base = c->base,
        .hosts = &c->host,
        .n_hosts = 1,
        .timeout = c->timeout_for,
        .share_timeout = true, /* c->deadline covers connecting and the handshake */
        .resolver = make_resolver,
        .resolved = on_resolved,
        .done = on_done,
        .ctx = c,
    };
    snprintf(c->host.host, sizeof c->host.host, "%s", c->uri.host);
    c->host.port = c->uri.port;
    sm_move(&c->sm, CONN_RESOLVING);
    c->connector = connector_new(&o);
    if (c->connector == NULL)
        conn_fail(c, LOSS_NOMEM, "no memory to connect");
}

void conn_stop_connecting(struct conn *c)
{
    connector_free(c->connector);
    c->connector = NULL;
    /* Fails what is asked; the answer comes from the loop later and does not touch the base. (That
     * of a cancelled question would: libevent locks the base that it asked.) */
    if (c->dns != NULL)
        evdns_base_free(c->dns, 1);
    c->dns = NULL;
}
