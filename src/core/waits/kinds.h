/*
 * The keys of the recorded jobs, each with a number, its recent waits and its failures. A kind stays as long as a recorded job
 * refers to it, and after that until its place is needed.
 */
#ifndef HARBINGER_CORE_WAITS_KINDS_H
#define HARBINGER_CORE_WAITS_KINDS_H

#include "base/hash.h"
#include "core/waits/spread.h"

#include <harbinger/predictor.h>

enum { KINDS_NONE = UINT16_MAX, KINDS_BUCKETS = 1024 };

struct kind {
    struct spread waits, latencies;
    uint64_t n_failures, n_retries;      /* failed attempts, and those that were not a job's last */
    uint64_t n_ended, n_failed;          /* jobs with an outcome, and those with a failure */
    double recent_jobs, recent_failures; /* ended jobs and failed attempts; both fade in minutes */
    mono_t failed_at;                    /* the latest attempt that has failed */
    uint32_t n_recorded;                 /* the recorded jobs that refer to it */
    uint16_t next;                       /* in its bucket */
    uint16_t bucket;
    uint16_t n_key;
    char key[];
};

struct kinds {
    struct hash_seed seed;
    struct kind **v;
    size_t room;
    uint16_t n;
    uint16_t next_victim;
    uint16_t buckets[KINDS_BUCKETS];
};

void kinds_init(struct kinds *k, struct hash_seed seed);
void kinds_fini(struct kinds *k);

/* Returns the key's number, or KINDS_NONE. */
uint16_t kinds_find(const struct kinds *k, struct hb_key key);
/* The same, but it adds the key. It returns KINDS_NONE if `limit` kinds are in use, or if memory is short. */
uint16_t kinds_add(struct kinds *k, struct hb_key key, uint16_t limit);

#endif
