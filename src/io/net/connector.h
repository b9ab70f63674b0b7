/* A TCP connection to one of several hosts: names are resolved and every address is tried, in order,
 * each for a limited time, until one takes it. */
#ifndef HARBINGER_IO_NET_CONNECTOR_H
#define HARBINGER_IO_NET_CONNECTOR_H

#include "base/compiler.h"
#include "base/mono.h"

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

/* The step at which the last attempt failed. */
enum connector_failure {
    CONNECTOR_NO_RESOLVER, /* the host is a name, and there is no resolver or no memory to ask it */
    CONNECTOR_UNRESOLVED,  /* the lookup of the name failed */
    CONNECTOR_UNREACHABLE, /* no address accepted the connection */
};

struct connector_result {
    int fd; /* a connected, non-blocking socket that the callback owns; -1 if all hosts failed */
    size_t host;                    /* index of the host that accepted, or of the last one tried */
    enum connector_failure failure; /* only if fd is -1 */
    const char *error;              /* only if fd is -1: the reason, without the host's name */
};

/* All callbacks run from the event loop, never inside connector_new or a resolver's callback. Only
 * `done` may free the connector's owner. */
struct connector_options {
    struct event_base *base;
    const struct connector_host *hosts;
    size_t n_hosts; /* 1 or more */
    size_t first;   /* the one to begin with; after the last one comes the first */
    mono_t timeout; /* of each address, unless share_timeout is set */

    /* For an owner that enforces `timeout` itself, over connecting and its own handshake. Of a host's
     * n addresses, each gets timeout / (n + 1), so a silent one leaves time for the others and for
     * the handshake. The last address has no limit: it runs until the owner gives up. */
    bool share_timeout;

    /* Returns the resolver to borrow, or NULL. Called only for a host that is not an IP address. */
    struct evdns_base *(*resolver)(void *ctx);
    /* Optional. Called when a host's addresses are known, before the first one is tried. */
    void (*resolved)(void *ctx);
    /* Called once, with the outcome. The connector has already been freed. */
    void (*done)(void *ctx, const struct connector_result *result);
    void *ctx;
};

/* `hosts` is borrowed. NULL when memory is short. */
struct connector *connector_new(const struct connector_options *o) MUST_CHECK;
/* The host that is being tried. Those from the first one to it have failed. */
size_t connector_host(const struct connector *c);
/* Gives it up without a call. NULL does nothing. */
void connector_free(struct connector *c);

#endif
