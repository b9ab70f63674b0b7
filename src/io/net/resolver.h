/* Who asks for the addresses of a name without blocking the loop. */
#ifndef HARBINGER_IO_NET_RESOLVER_H
#define HARBINGER_IO_NET_RESOLVER_H

#include "base/compiler.h"

struct event_base;
struct evdns_base;

/* As /etc/resolv.conf and /etc/hosts are now: they are read once. Without nameservers the latter
 * still answers. Free with evdns_base_free. NULL when it could not be made. */
struct evdns_base *resolver_new(struct event_base *base) MUST_CHECK;

#endif
