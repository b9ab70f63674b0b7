/*
 * Finds the listening ports that other machines can reach and that lack a token or TLS (docs/operating.md, "Security"), and a
 * proxy that must refuse those machines. The daemon's log, /status and `harbinger check` all report this one list. Pure.
 */
#ifndef HARBINGER_CONFIG_EXPOSURE_H
#define HARBINGER_CONFIG_EXPOSURE_H

#include "config/conf.h"

enum { EXPOSURE_MAX = 6 };

/* One missing protection of one port. `address` is borrowed from the configuration, and the other texts are
 * static. */
struct exposure {
    const char *option; /* the option that opens the port, such as "http.listen" */
    const char *address;
    const char *risk, *fix;
};

/* Returns how many elements of `out` it has written. */
size_t exposure_find(const struct conf *c, struct exposure out[EXPOSURE_MAX]);

#endif
