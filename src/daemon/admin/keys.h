/* What the predictor knows about keys: the pages /keys and /why. Both functions return NULL if memory is short. */
#ifndef HARBINGER_DAEMON_ADMIN_KEYS_H
#define HARBINGER_DAEMON_ADMIN_KEYS_H

#include "base/text.h"
#include "daemon/roster.h"

#include <jansson.h>

/* Describes the busiest keys, and after them those without a duration: at most `limit` and HB_BUSY_LOOKED
 * keys. Deliveries wait meanwhile, for about 8 microseconds per key. */
json_t *keys_list(const struct member *m, size_t limit);

/* Explains how the next job with this key would be ordered. The key is a name (key_name.h) or encoded. */
json_t *keys_explain(const struct member *m, struct text typed);

#endif
