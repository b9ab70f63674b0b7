/*
 * The JSON of /overview, which the web page polls: one short row for each queue, the warnings, and the jobs and
 * workers of one queue. web/types.d.ts describes it. It changes with the page and is not a public interface.
 *
 * A job counts as short if it runs less than the recent mean. With the sidecar, the panels of running jobs and workers appear once a
 * worker sends Celery's events or a status.
 */
#ifndef HARBINGER_DAEMON_ADMIN_OVERVIEW_H
#define HARBINGER_DAEMON_ADMIN_OVERVIEW_H

#include "daemon/daemon_internal.h"

#include <jansson.h>

/* `chosen` may be NULL. Returns NULL if memory is short. */
json_t *overview_json(const struct daemon *d, const struct member *chosen);

#endif
