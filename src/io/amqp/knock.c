#include "io/amqp/knock.h"

#include "io/amqp/conn_internal.h"

#include <event2/bufferevent.h>

#include <netdb.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define ANSWER_WITHIN (1 * MONO_S)

struct knock {
    struct connector_host peer;
    struct connector *connector;
    void (*done)(void *ctx, bool accepted);
    void *ctx;
};

/* The URI's host will not do, because a name can stand for several nodes. */
static bool find_peer(const struct conn *c, struct connector_host *out)
{
    struct sockaddr_storage address;
    socklen_t n = sizeof address;
    out->port = c->uri.port;
    return getpeername(bufferevent_getfd(c->bev), (struct sockaddr *)&address, &n) == 0 &&
           getnameinfo((struct sockaddr *)&address, n, out->host, sizeof out->host, NULL, 0,
                       NI_NUMERICHOST) == 0;
}

static struct evdns_base *no_resolver(void *ctx)
{
    return NULL;
}

static void on_done(void *ctx, const struct connector_result *result)
{
    struct knock k = *(struct knock *)ctx;
    free(ctx);
    if (result->fd >= 0)
        close(result->fd);
    k.done(k.ctx, result->fd >= 0);
}

struct knock *knock_new(const struct link *l, void (*done)(void *ctx, bool accepted), void *ctx)
{
    const struct conn *c = link_conn(l);
    struct knock *k = c != NULL && c->bev != NULL ? malloc(sizeof *k) : NULL;
    if (k == NULL)
        return NULL;
    *k = (struct knock){.done = done, .ctx = ctx};
    struct connector_options o = {.base = link_base(l),
                                  .hosts = &k->peer,
                                  .n_hosts = 1,
                                  .timeout = ANSWER_WITHIN,
                                  .resolver = no_resolver,
                                  .done = on_done,
                                  .ctx = k};
    if (find_peer(c, &k->peer))
        k->connector = connector_new(&o);
    if (k->connector != NULL)
        return k;
    free(k);
    return NULL;
}

void knock_free(struct knock *k)
{
    if (k == NULL)
        return;
    connector_free(k->connector);
    free(k);
}
