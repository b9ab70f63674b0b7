/*
 * What the predictor knows about keys: the pages /keys and /why. Both functions return NULL if memory is short.
 *
 * `key` is the encoded key and `name` the readable one. `source` is the label's source and `jobs` counts the arrivals since the start,
 * both for up to 2,048 keys. `ignored_labels` counts the jobs whose labels were taken for ids. A kind's waits are the median and p99 of
 * its latest 1,000 to 2,000 jobs, to within 13 %. `mean_ms` is exact, but `median_ms` and `tail_ms` are guesses inside a wide bin, so the
 * page and the commands show the bins' ends, `median_below_ms` and `tail_below_ms`.
 *
 * /why has `short_workers`, which is null without one. Its `is_short` says whether the key's estimate is its own and less than `below_ms`.
 * Its `blocker` is empty, or names the reason why the short workers run all jobs now.
 *
 * The page and the commands show a kind without a producer as `export`, where JSON, the metrics and the log have `-/export`. So
 * /why reads `a/b` as a kind with a slash in it, unless it has seen the kind `b` of the producer `a`.
 */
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
