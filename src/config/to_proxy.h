/* The RabbitMQ nodes that the proxy connects its clients to. */
#ifndef HARBINGER_CONFIG_TO_PROXY_H
#define HARBINGER_CONFIG_TO_PROXY_H

#include "base/compiler.h"
#include "base/err.h"
#include "config/conf.h"
#include "io/amqp/uri.h"
#include "io/proxy/server.h"

/* Parses a value of proxy.upstream, such as "host:5672". Returns 0, or ERR_CONFIG with `err` set. */
int conf_parse_upstream(const char *text, struct uri *out, struct err *err) MUST_CHECK;

/* Writes proxy.upstream, or else the entries of amqp.uri. The results may contain passwords, which the
 * caller must wipe. Returns 0, or a negative code with `err` set. */
int conf_proxy_upstreams(const struct conf *c, struct uri out[PROXY_UPSTREAMS_MAX], size_t *n,
                         struct err *err) MUST_CHECK;

#endif
