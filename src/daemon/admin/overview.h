/* The JSON of /overview, which the web page polls: one short row for each queue, the warnings, and the jobs and
 * workers of one queue. web/types.d.ts describes it. It changes with the page and is not a public interface. */
#ifndef HARBINGER_DAEMON_ADMIN_OVERVIEW_H
#define HARBINGER_DAEMON_ADMIN_OVERVIEW_H

#include "daemon/daemon_internal.h"

#include <jansson.h>

/* `chosen` may be NULL. Returns NULL if memory is short. */
json_t *overview_json(const struct daemon *d, const struct member *chosen);

#endif
