/* A TCP connection to one of several hosts: names are resolved and every address is tried, in order,
 * each for a limited time, until one takes it. */
#ifndef HARBINGER_IO_NET_CONNECTOR_H
#define HARBINGER_IO_NET_CONNECTOR_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct connector;
struct event_base;
struct evdns_base;

struct connector_host {
    char host[256];
    uint16_t port;
    bool tls; /* for who uses the connection */
};

struct connector_options {
    struct event_base *base;
    struct evdns_base *const *dns; /* borrowed: the one to ask at the moment, or NULL */
    const struct connector_host *hosts;
    size_t n_hosts; /* 1 or more */
    size_t first;   /* the one to begin with; after the last one comes the first */
    mono_t timeout; /* of each address */

    /* The end, from the loop: a connected descriptor, the callee's, and whose it is; or -1 and why
     * the last one failed. The connector is gone when it returns. */
    void (*done)(void *ctx, int fd, size_t host, const char *error);
    void *ctx;
};

/* `hosts` is borrowed. NULL when memory is short. */
struct connector *connector_new(const struct connector_options *o) MUST_CHECK;
/* The host that is being tried. Those from the first one to it have failed. */
size_t connector_host(const struct connector *c);
/* Gives it up without a call. NULL does nothing. */
void connector_free(struct connector *c);

#endif
