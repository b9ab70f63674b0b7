/* Splits HOST:PORT and [HOST]:PORT. The client library uses this file, so it needs no libevent. */
#ifndef HARBINGER_IO_NET_HOSTPORT_H
#define HARBINGER_IO_NET_HOSTPORT_H

#include "base/compiler.h"
#include "base/text.h"

/* Both parts point into the string that was split, and either may be empty. */
struct hostport {
    struct text host; /* without its brackets; not NUL-terminated */
    const char *port; /* everything after the last colon */
    bool bracketed;   /* the host was written as [HOST] */
};

/* Splits `address` at its last colon. Returns false if it has none. The caller validates the parts,
 * because the rules differ: a listener takes port 0 but no host name, and a client takes names. */
bool hostport_split(const char *address, struct hostport *out) MUST_CHECK;

#endif
