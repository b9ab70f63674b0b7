/* The member `warnings` of /status and of `harbinger check --json`. Pure. */
#ifndef HARBINGER_CHECK_WARNINGS_H
#define HARBINGER_CHECK_WARNINGS_H

#include "check/evidence.h"
#include "config/conf.h"

#include <jansson.h>

/* Returns a new array with an object (where, what, fix) for each exposure of config/exposure.h, or NULL if
 * memory is short. */
json_t *warnings_json(const struct conf *c);

/* The same, for the permissions that the sidecar lacks to restore jobs from the work queue to the intake. */
json_t *warnings_of_restore(const struct evidence *e);

/* The same, for a delivery limit of the intake that Harbinger works with, but that is below the recommended one. */
json_t *warnings_of_delivery_limit(const struct evidence *e);

#endif
