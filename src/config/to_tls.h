/* TLS to RabbitMQ, as the configuration has it. */
#ifndef HARBINGER_CONFIG_TO_TLS_H
#define HARBINGER_CONFIG_TO_TLS_H

#include "base/compiler.h"
#include "base/err.h"
#include "config/conf.h"
#include "io/net/tls.h"

/* Whom the connections trust, and who they are. Borrows texts of `c`, which must outlive it. */
struct tls_trust trust_of(const struct conf *c);

/* The same with its files read, where an address in amqp.uri has TLS. 0, or a negative code with words
 * that name the file. Finish it in any case. */
int trust_read(const struct conf *c, struct tls_caller *out, struct err *e) MUST_CHECK;

#endif
