/*
 * Key admission records the keys of arriving jobs, whether or not any duration is known. It has two uses:
 * `harbinger keys` lists it, and it keeps ids from becoming keys.
 *
 * A body field or a routing key may hold a new value in every job. A workload has few kinds of job, so new
 * keys from such sources are rationed: KEY_ADMISSION_BURST at once, then one per KEY_ADMISSION_REFILL. When the ration is
 * used up, a key is admitted only with its KEY_ADMISSION_PROOF-th job. An id never gets that far, and a busy kind
 * does at once. The jobs of a key that is not admitted are learned without their label.
 *
 * The table has a fixed size. A new key replaces the least used one of the few in its set, so one-off keys
 * mostly replace each other.
 */
#ifndef HARBINGER_CORE_PIPELINE_KEY_ADMISSION_H
#define HARBINGER_CORE_PIPELINE_KEY_ADMISSION_H

#include "base/hash.h"
#include "base/mono.h"
#include "core/pipeline/key.h"

#define KEY_ADMISSION_KEYS         2048
#define KEY_ADMISSION_BURST        256
#define KEY_ADMISSION_REFILL       (10 * MONO_S)
#define KEY_ADMISSION_PROOF        8
#define KEY_ADMISSION_SOURCE_BYTES 64 /* a longer description of a source is cut */

/* What key admission makes of one job. Finding it out changes nothing, because a backend may still refuse the job. */
struct key_admission_visit {
    uint64_t hash;            /* of the key */
    struct key_source source; /* of the label */
    bool rationed;            /* the label may be an id */
    bool refused;             /* the key is not admitted */
};

struct key_admission_entry {
    struct key key;
    char source
        [KEY_ADMISSION_SOURCE_BYTES]; /* of the label, such as "json:pattern"; "" without a label */
    uint64_t jobs;
    mono_t last_at;
};

/* The jobs whose keys were not admitted. */
struct key_admission_refusals {
    uint64_t jobs;
    char source[KEY_ADMISSION_SOURCE_BYTES]; /* of the latest one's label */
};

struct key_admission;

/* Returns NULL if memory is short. */
struct key_admission *key_admission_new(const struct hash_seed *seed);
void key_admission_free(struct key_admission *c);

struct key_admission_visit key_admission_check(const struct key_admission *c, const struct key *key,
                                               const struct key_part *label, mono_t now);

/* Counts a job. `key` is the key that the job got: without its label if the visit was refused. */
void key_admission_count(struct key_admission *c, const struct key_admission_visit *visit,
                         const struct key *key, mono_t now);

/* Returns the entry of an admitted key, or NULL. Entries are valid until the next key_admission_count. */
const struct key_admission_entry *key_admission_find(const struct key_admission *c,
                                                     struct text key);

/* Walks the admitted keys, starting with *at = 0. Returns NULL at the end. */
const struct key_admission_entry *key_admission_next(const struct key_admission *c, size_t *at);

const struct key_admission_refusals *key_admission_refusals(const struct key_admission *c);

#endif
