/* Removes the ids from a routing key, so that `order.1234.paid` and `order.98.paid` are one kind of job. */
#ifndef HARBINGER_CORE_PIPELINE_ROUTING_KEY_H
#define HARBINGER_CORE_PIPELINE_ROUTING_KEY_H

#include "base/text.h"

/*
 * Writes the routing key to `out` with a '*' in place of each id, and returns the result. An id is a UUID, or
 * a run of letters and digits that is one of these:
 *   - a number
 *   - at least 8 hexadecimal digits, one of them a decimal digit
 *   - at least 16 characters with digits in three or more places, such as a ULID
 * Returns {NULL, 0} if the routing key has only ids and punctuation, or if the result has more than `size` bytes.
 */
struct text routing_key_without_ids(struct text key, char *out, size_t size);

#endif
