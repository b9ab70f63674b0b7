/*
 * The census records the keys of arriving jobs, whether or not any duration is known. It has two uses:
 * `harbinger keys` lists it, and it keeps ids from becoming keys.
 *
 * A body field or a routing key may hold a new value in every job. A workload has few kinds of job, so new
 * keys from such sources are rationed: CENSUS_BURST at once, then one per CENSUS_REFILL. When the ration is
 * used up, a key is admitted only with its CENSUS_PROOF-th job. An id never gets that far, and a busy kind
 * does at once. The jobs of a key that is not admitted are learned without their label.
 *
 * The table has a fixed size. A new key replaces the least used one of the few in its set, so one-off keys
 * mostly replace each other.
 */
#ifndef HARBINGER_CORE_PIPELINE_CENSUS_H
#define HARBINGER_CORE_PIPELINE_CENSUS_H

#include "base/hash.h"
#include "base/mono.h"
#include "core/pipeline/key.h"

#define CENSUS_KEYS         2048
#define CENSUS_BURST        256
#define CENSUS_REFILL       (10 * MONO_S)
#define CENSUS_PROOF        8
#define CENSUS_SOURCE_BYTES 64 /* a longer description of a source is cut */

/* What the census makes of one job. Finding it out changes nothing, because a backend may still refuse the job. */
struct census_visit {
    uint64_t hash;            /* of the key */
    struct key_source source; /* of the label */
    bool rationed;            /* the label may be an id */
    bool refused;             /* the key is not admitted */
};

struct census_entry {
    struct key key;
    char source[CENSUS_SOURCE_BYTES]; /* of the label, such as "json:pattern"; "" without a label */
    uint64_t jobs;
    mono_t last_at;
};

/* The jobs whose keys were not admitted. */
struct census_refusals {
    uint64_t jobs;
    char source[CENSUS_SOURCE_BYTES]; /* of the latest one's label */
};

struct census;

/* Returns NULL if memory is short. */
struct census *census_new(const struct hash_seed *seed);
void census_free(struct census *c);

struct census_visit census_check(const struct census *c, const struct key *key,
                                 const struct key_part *label, mono_t now);

/* Counts a job. `key` is the key that the job got: without its label if the visit was refused. */
void census_count(struct census *c, const struct census_visit *visit, const struct key *key,
                  mono_t now);

/* Returns the entry of an admitted key, or NULL. Entries are valid until the next census_count. */
const struct census_entry *census_find(const struct census *c, struct text key);

/* Walks the admitted keys, starting with *at = 0. Returns NULL at the end. */
const struct census_entry *census_next(const struct census *c, size_t *at);

const struct census_refusals *census_refusals(const struct census *c);

#endif
