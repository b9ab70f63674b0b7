#include "io/net/connector.h"

#include <errno.h>
#include <event2/dns.h>
#include <event2/event.h>
#include <event2/util.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* A question to the resolver outlives who asked it. */
struct question {
    struct connector *connector; /* NULL: given up */
};

struct connector {
    struct connector_options o;
    size_t host; /* the one that is tried */
    struct evutil_addrinfo *addresses, *address;
    struct question *question;
    int fd;
    struct event *event; /* connected, too late, or time to begin */
    const char *error;
};

static void try_host(struct connector *c);

static void drop_event(struct connector *c)
{
    if (c->event != NULL)
        event_free(c->event);
    c->event = NULL;
}

static void drop_addresses(struct connector *c)
{
    if (c->addresses != NULL)
        evutil_freeaddrinfo(c->addresses);
    c->addresses = c->address = NULL;
}

size_t connector_host(const struct connector *c)
{
    return c->host;
}

void connector_free(struct connector *c)
{
    if (c == NULL)
        return;
    if (c->question != NULL)
        c->question->connector = NULL;
    drop_event(c);
    drop_addresses(c);
    if (c->fd >= 0)
        close(c->fd);
    free(c);
}

static void end(struct connector *c, int fd)
{
    struct connector_options o = c->o;
    size_t host = c->host;
    const char *error = c->error;
    c->fd = -1;
    connector_free(c);
    o.done(o.ctx, fd, host, error);
}

static void try_address(struct connector *c);

/* ---- one address ---- */

static void leave_address(struct connector *c)
{
    if (c->fd >= 0)
        close(c->fd);
    c->fd = -1;
    drop_event(c);
    c->address = c->address->ai_next;
}

static void on_connected(evutil_socket_t fd, short what, void *ctx)
{
    struct connector *c = ctx;
    int error = ETIMEDOUT;
    socklen_t n = sizeof error;
    if ((what & EV_TIMEOUT) == 0 && getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0)
        error = errno;
    if (error == 0) {
        end(c, c->fd);
        return;
    }
    c->error = strerror(error);
    leave_address(c);
    try_address(c);
}

/* False when it failed at once. */
static bool begin_connect(struct connector *c)
{
    const struct evutil_addrinfo *a = c->address;
    struct timeval limit = mono_timeval(c->o.timeout);
    c->fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0 ||
        (connect(c->fd, a->ai_addr, (socklen_t)a->ai_addrlen) != 0 && errno != EINPROGRESS)) {
        c->error = strerror(errno);
        return false;
    }
    c->event = event_new(c->o.base, c->fd, EV_WRITE, on_connected, c);
    if (c->event == NULL || event_add(c->event, &limit) < 0) {
        c->error = strerror(ENOMEM);
        return false;
    }
    return true;
}

static void next_host(struct connector *c)
{
    size_t next = (c->host + 1) % c->o.n_hosts;
    drop_addresses(c);
    if (next == c->o.first) {
        end(c, -1);
        return;
    }
    c->host = next;
    try_host(c);
}

static void try_address(struct connector *c)
{
    while (c->address != NULL && !begin_connect(c))
        leave_address(c);
    if (c->address == NULL)
        next_host(c);
}

/* ---- one host ---- */

static void on_resolved(int r, struct evutil_addrinfo *addresses, void *ctx)
{
    struct question *q = ctx;
    struct connector *c = q->connector;
    free(q);
    if (c == NULL) {
        if (addresses != NULL)
            evutil_freeaddrinfo(addresses);
        return;
    }
    c->question = NULL;
    if (r != 0)
        c->error = evutil_gai_strerror(r);
    c->addresses = c->address = r == 0 ? addresses : NULL;
    try_address(c);
}

static void try_host(struct connector *c)
{
    const struct connector_host *h = &c->o.hosts[c->host];
    char port[8];
    struct evutil_addrinfo hints = {.ai_family = AF_UNSPEC,
                                    .ai_socktype = SOCK_STREAM,
                                    .ai_protocol = IPPROTO_TCP,
                                    .ai_flags = EVUTIL_AI_NUMERICHOST | EVUTIL_AI_NUMERICSERV};
    snprintf(port, sizeof port, "%u", h->port);
    if (evutil_getaddrinfo(h->host, port, &hints, &c->addresses) == 0) {
        c->address = c->addresses;
        try_address(c);
        return;
    }
    c->addresses = NULL;
    hints.ai_flags = EVUTIL_AI_NUMERICSERV;
    struct question *q = malloc(sizeof *q);
    if (q == NULL || *c->o.dns == NULL) {
        free(q);
        c->error = "no resolver";
        next_host(c);
        return;
    }
    q->connector = c;
    c->question = q;
    (void)evdns_getaddrinfo(*c->o.dns, h->host, port, &hints, on_resolved, q);
}

/* From the loop: what fails at once must not be told before connector_new has returned. */
static void on_begin(evutil_socket_t fd, short what, void *ctx)
{
    struct connector *c = ctx;
    drop_event(c);
    try_host(c);
}

struct connector *connector_new(const struct connector_options *o)
{
    struct connector *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->o = *o;
    c->host = o->first;
    c->fd = -1;
    c->error = "no address";
    c->event = event_new(o->base, -1, EV_TIMEOUT, on_begin, c);
    if (c->event == NULL) {
        connector_free(c);
        return NULL;
    }
    event_active(c->event, EV_TIMEOUT, 0);
    return c;
}
