/* Where servers listen and who calls them: "127.0.0.1:9690", "[::1]:0". */
#ifndef HARBINGER_IO_NET_ADDRESS_H
#define HARBINGER_IO_NET_ADDRESS_H

#include "base/compiler.h"
#include "base/err.h"
#include "io/net/ports.h"

#include <event2/listener.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

union address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

enum { ADDRESS_BYTES = 64 };

/* In numbers only, as resolving a name would block; "localhost" is 127.0.0.1. 0, or ERR_INVALID with the reason in *e. */
int address_parse(const char *text, union address *out, struct err *e) MUST_CHECK;

/* As accept() gives it, in n bytes. */
union address address_of(const struct sockaddr *from, size_t n);
/* Where a listener is, with the port that the system has chosen for port 0. */
union address address_of_listener(struct evconnlistener *l);

void address_print(const union address *a, char out[ADDRESS_BYTES]);
uint16_t address_port(const union address *a);
bool address_is_loopback(const union address *a);

/* Listens there, on an inherited socket if there is one. 0; ERR_INVALID or ERR_SYSTEM with the reason in *e. Free with port_close. */
int address_listen(const char *where, const struct port_events *events, struct evconnlistener **out,
                   struct err *e) MUST_CHECK;

#endif
