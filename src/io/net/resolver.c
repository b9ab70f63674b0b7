#include "io/net/resolver.h"

#include <event2/dns.h>

#include <stddef.h>

struct evdns_base *resolver_new(struct event_base *base)
{
    struct evdns_base *dns =
        evdns_base_new(base, EVDNS_BASE_INITIALIZE_NAMESERVERS | EVDNS_BASE_DISABLE_WHEN_INACTIVE);
    if (dns == NULL && (dns = evdns_base_new(base, EVDNS_BASE_DISABLE_WHEN_INACTIVE)) != NULL)
        evdns_base_load_hosts(dns, "/etc/hosts");
    return dns;
}
