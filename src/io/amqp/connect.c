/* From the broker's name to a connected socket: the name's addresses, then one after the other. */
#include "base/mono.h"
#include "io/amqp/conn_internal.h"
#include "io/net/resolver.h"

#include <event2/bufferevent.h>
#include <event2/dns.h>
#include <event2/util.h>

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

/* May come from inside the call that asked, and the resolver is still on the stack: the turn goes
 * on with it. */
static void on_resolved(int error, struct evutil_addrinfo *addresses, void *arg)
{
    struct conn_query *query = arg;
    struct conn *c = query->conn;
    free(query);
    if (c == NULL) {
        if (addresses != NULL)
            evutil_freeaddrinfo(addresses);
        return;
    }
    c->query = NULL;
    c->resolved = true;
    c->resolve_error = error;
    c->addresses = c->address = addresses;
    conn_wake(c);
}

void conn_connect(struct conn *c)
{
    char port[8];
    struct evutil_addrinfo hints = {
        .ai_family = AF_UNSPEC,
        .ai_socktype = SOCK_STREAM,
        .ai_protocol = IPPROTO_TCP,
        .ai_flags = EVUTIL_AI_NUMERICHOST | EVUTIL_AI_NUMERICSERV,
    };
    snprintf(port, sizeof port, "%u", c->uri.port);
    sm_move(&c->sm, CONN_RESOLVING);
    if (evutil_getaddrinfo(c->uri.host, port, &hints, &c->addresses) == 0) {
        c->address = c->addresses;
        conn_resolved(c);
        return;
    }
    hints.ai_flags = EVUTIL_AI_NUMERICSERV;
    c->dns = resolver_new(c->base); /* for each connection: a container's nameservers may change */
    c->query = malloc(sizeof *c->query);
    if (c->dns == NULL || c->query == NULL) {
        free(c->query);
        c->query = NULL;
        conn_fail(c, LOSS_NOMEM, "no resolver");
        return;
    }
    c->query->conn = c;
    (void)evdns_getaddrinfo(c->dns, c->uri.host, port, &hints, on_resolved, c->query);
}

void conn_resolved(struct conn *c)
{
    if (c->resolve_error != 0) {
        conn_fail(c, LOSS_CONNECT, "%s: %s", c->uri.host, evutil_gai_strerror(c->resolve_error));
        return;
    }
    sm_move(&c->sm, CONN_CONNECTING);
    c->connect_error = ENOENT;
    conn_try_next(c);
}

/* An address where nobody answers leaves each of the others, and the handshake, as much time. */
static void limit_attempt(struct conn *c)
{
    int parts = 1;
    for (const struct evutil_addrinfo *a = c->addresses; a != NULL; a = a->ai_next)
        parts++;
    struct timeval tv = mono_timeval(c->timeout_for / parts);
    bufferevent_set_timeouts(c->bev, NULL, &tv);
}

/* Tries the next address; each attempt has a bufferevent of its own. */
void conn_try_next(struct conn *c)
{
    if (c->bev != NULL)
        bufferevent_free(c->bev);
    c->bev = NULL;
    while (c->address != NULL) {
        struct evutil_addrinfo *a = c->address;
        c->address = a->ai_next;
        struct bufferevent *bev = bufferevent_socket_new(c->base, -1, BEV_OPT_CLOSE_ON_FREE);
        if (bev == NULL)
            break;
        conn_use(c, bev);
        if (c->address != NULL)
            limit_attempt(c);
        if (bufferevent_socket_connect(c->bev, a->ai_addr, (int)a->ai_addrlen) == 0)
            return;
        c->connect_error = EVUTIL_SOCKET_ERROR();
        bufferevent_free(c->bev);
        c->bev = NULL;
    }
    conn_fail(c, LOSS_CONNECT, "%s port %u: %s", c->uri.host, c->uri.port,
              evutil_socket_error_to_string(c->connect_error));
}

void conn_stop_connecting(struct conn *c)
{
    if (c->query != NULL)
        c->query->conn = NULL;
    c->query = NULL;
    if (c->addresses != NULL)
        evutil_freeaddrinfo(c->addresses);
    c->addresses = c->address = NULL;
    /* Fails what is asked; the answer comes from the loop later and does not touch the base. (That
     * of a cancelled question would: libevent locks the base that it asked.) */
    if (c->dns != NULL)
        evdns_base_free(c->dns, 1);
    c->dns = NULL;
}
