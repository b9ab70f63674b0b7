/*
 * Splits a queue's kinds of job by the field that tells their durations (key.fields). field_kind.h has the rule for
 * one kind. This module keeps the kinds, remembers sampled jobs until they end, and hashes a job's value for its key.
 *
 * No value is stored. A plain hash of a customer's number could be reversed by trying all numbers, so the hash in a key takes
 * a secret. Replicas and restarts share that secret, or the same value would get different keys. The hash is all that the journal,
 * the snapshot, other replicas and the header x-harbinger-id get.
 *
 * A new replica starts with the others' fields, and then chooses for itself. The options max_running and static, and pauses, name a
 * kind whether or not it is split. A producer can send values that look short, but the overtake budget still protects the other jobs.
 *
 * Pure. If memory is short, it learns less. A kind is given by its key.
 */
#ifndef HARBINGER_CORE_PIPELINE_FIELDS_H
#define HARBINGER_CORE_PIPELINE_FIELDS_H

#include "base/buf.h"
#include "base/hash.h"
#include "base/mono.h"
#include "core/pipeline/field_walk.h"
#include "core/pipeline/key.h"

/* The kinds, the values and the unfinished samples take at most 17 MiB. The queues of a daemon share them, but each may use a
 * sixteenth. */
enum { FIELDS_KINDS = 1024, FIELDS_CELLS = 65536, FIELDS_SAMPLES = 4096 };

struct fields_secret {
    struct hash_seed seed;
    uint64_t made_ms; /* Unix time; of two secrets, the older one wins */
};

struct field_info {
    struct key kind;
    char name[FIELD_PATH_BYTES +
              16];   /* such as "json:1.customer" or "length of body"; "" for no field */
    double explains; /* the share of the variance of the durations' logarithms, up to 1 */
    double shortest_ms, longest_ms; /* the typical durations of its values */
};

struct fields_options {
    struct hash_seed seed; /* random */
    struct fields_secret secret;
    /* A kind has chosen a field, or has dropped it. May be NULL. */
    void (*changed)(void *ctx, const struct field_info *choice);
    void *ctx;
};

struct fields_stats {
    uint32_t n_split; /* kinds that have a field */
    uint64_t version; /* changes whenever a waiting job might get another key */
};

struct fields;

/* Returns NULL if memory is short. */
struct fields *fields_new(const struct fields_options *o) MUST_CHECK;
void fields_free(struct fields *f);
void fields_share_memory(struct fields *f, size_t n_queues);

/* Returns the hash for the job's key (core/predict/value_key.h), or 0 if its kind has no field. */
uint32_t fields_hash_value(const struct fields *f, struct text kind, const struct job *job);

/* Jobs are numbered in the order of their arrival. At most 200 a second are sampled, after a first 1,000. */
void fields_arrived(struct fields *f, uint64_t number, struct text kind, const struct job *job,
                    mono_t now);
/* The job has ended. If `duration_ms` is negative, a second call may bring it. Returns the hash that the job's key would get
 * now, or 0 if its kind has no field or it was not sampled. */
uint32_t fields_ended(struct fields *f, uint64_t number, double duration_ms);
/* Both at once, for a job of a log. */
void fields_teach(struct fields *f, struct text kind, const struct job *job, double duration_ms);

/* Calls `each` for every sampled job of the kind that has not ended, if its value of the chosen field has a duration. */
void fields_each_waiting_value(const struct fields *f, struct text kind,
                               void (*each)(void *ctx, uint32_t hash, double typical_ms),
                               void *ctx);

struct fields_stats fields_stats(const struct fields *f);
/* Returns false if the kind has no field. */
bool fields_choice(const struct fields *f, struct text kind, struct field_info *out);
/* Walks the kinds that have a field, starting with *at = 0. Returns false at the end. */
bool fields_next_choice(const struct fields *f, size_t *at, struct field_info *out);
/* Lists the candidates that explain anything, the best first, and returns their number. */
size_t fields_best(const struct fields *f, struct text kind, struct field_info *out, size_t most);

/*
 * The secret and the choices as bytes, for snapshots and replicas. Numbers are little-endian, and f64 is IEEE 754:
 *
 *   u64 and u64 secret  u64 its time
 *   for each kind with a field: u16 length and bytes of its key  u8 view  u8 length and bytes of the path
 *     f64 jobs, error, saving, low and high, as in struct field_candidate
 *
 * fields_encode appends to `out`, and returns 0 or ERR_NOMEM.
 */
int fields_encode(const struct fields *f, bool with_choices, struct buf *out) MUST_CHECK;
/* Takes an older secret, and the choices of kinds that have none. Returns false if the bytes are damaged; what came before the
 * damage is taken. */
bool fields_merge(struct fields *f, struct text bytes);

#endif
