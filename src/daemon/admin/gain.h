/* The pages /gain and /waits (docs/reference/gain.md). The functions return NULL if memory is short. */
#ifndef HARBINGER_DAEMON_ADMIN_GAIN_H
#define HARBINGER_DAEMON_ADMIN_GAIN_H

#include "daemon/daemon_internal.h"

#include <jansson.h>

/* The latest comparison of one queue, or of all if `only` is NULL. It starts new ones where they are older than
 * `max_age`, and marks those queues as pending. */
json_t *gain_page(struct daemon *d, struct member *only, mono_t max_age);

json_t *waits_page(const struct member *m);

/* Creates the daemon's replays at their first use. Returns NULL if memory or descriptors are short. */
struct replays *gain_replays(struct daemon *d);

#endif
