/* What the parts of the daemon would refuse in a configuration, for conf_from.check: told before
 * anything starts, with the place where it was written. */
#ifndef HARBINGER_CONFIG_VALIDATE_H
#define HARBINGER_CONFIG_VALIDATE_H

#include "base/compiler.h"
#include "config/conf.h"

/* The addresses. */
int checks_addresses(const struct conf *c, struct conf_errors *errors) MUST_CHECK;

/* The addresses, and the files that are read at every connect. */
int checks_connection(const struct conf *c, struct conf_errors *errors) MUST_CHECK;

/* The same, and the files that are read before workers and clients may connect: all that a start needs. */
int checks_all(const struct conf *c, struct conf_errors *errors) MUST_CHECK;

#endif
