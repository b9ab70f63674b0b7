/*
 * Parses the header of HAProxy's PROXY protocol, versions 1 and 2. A load balancer sends it before any other
 * byte, also before TLS, to report the client's address.
 *
 * The parser is pure and incremental. It never consumes a byte beyond the header, and it skips the
 * extensions (TLVs) of version 2 without storing them.
 *
 * With proxy.proxy_protocol, every connection must start with the header (`send-proxy` in HAProxy), which is not passed on to
 * RabbitMQ. It decides which address /status and the log show, and whether `guest` may log in:
 *
 *   a TCP address               that address          if it and the load balancer's are both loopback addresses
 *   LOCAL (a health check)      the load balancer's   if that is a loopback address
 *   UNKNOWN, or another family  the load balancer's   never
 */
#ifndef HARBINGER_IO_PROXY_PREAMBLE_H
#define HARBINGER_IO_PROXY_PREAMBLE_H

#include "base/compiler.h"
#include "base/text.h"
#include "io/net/address.h"

#include <stddef.h>

enum {
    PREAMBLE_MORE = 1,
    PREAMBLE_LINE_MAX = 107, /* the longest header of version 1, with its CRLF */
};

enum preamble_origin {
    PREAMBLE_CLIENT,   /* `source` is the client's address */
    PREAMBLE_BALANCER, /* the load balancer's own connection, such as a health check */
    PREAMBLE_UNKNOWN,  /* a client that has no TCP address */
};

/* A zeroed struct is ready for the first byte. */
struct preamble {
    char head[PREAMBLE_LINE_MAX]; /* the first bytes of the header */
    size_t n;                     /* bytes consumed so far */

    enum preamble_origin origin; /* set when the header is complete */
    union address source;
    const char *error; /* after ERR_PROTOCOL: a static text that says what is wrong */
};

/* Consumes bytes of `data` and sets *used to their number. Returns 0 if the header is complete, PREAMBLE_MORE
 * if it needs more bytes, or ERR_PROTOCOL. Call it again only after PREAMBLE_MORE. */
int preamble_feed(struct preamble *p, struct text data, size_t *used) MUST_CHECK;

/* Whether `data` starts with the signature of either version. */
bool preamble_has_signature(struct text data);

#endif
