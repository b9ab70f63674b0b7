/*
 * Message ids that carry what was predicted: `instance-sequence-level-estimate`, hexadecimal, the
 * estimate in microseconds or `x` for none (docs/protocol.md, "Headers"). Any replica,
 * also after a restart, reads from a report's id what was predicted at ingress, without remembering
 * anything.
 */
#ifndef HARBINGER_CORE_PIPELINE_ID_H
#define HARBINGER_CORE_PIPELINE_ID_H

#include "base/compiler.h"
#include "base/text.h"

#include <stdint.h>

#define ID_PRINT_BYTES 64 /* with the terminating NUL */
#define ID_NO_ESTIMATE (-1)

struct id {
    uint64_t instance;   /* drawn at random at each start */
    uint64_t sequence;   /* counts up from 1 in an instance */
    unsigned level;      /* the predicted one, 0..255 */
    int64_t estimate_us; /* ID_NO_ESTIMATE: not predicted */
};

/* Replaces the upper half of a random instance by a hash of the queue's name, which is the same in all replicas. */
uint64_t id_instance_for(uint64_t random, struct text queue);
uint32_t id_queue_hash(uint64_t instance);
bool id_same_queue(uint64_t instance, uint64_t other);

/* Returns the length. */
size_t id_print(const struct id *id, char out[ID_PRINT_BYTES]);

/* 0, or ERR_INVALID when the text is not exactly an id in printed form. */
int id_parse(struct text printed, struct id *out) MUST_CHECK;

/* Messages in the work queue have their printed key behind the id: ID/KEY. Cuts it off and returns it;
 * {NULL, 0}: there is none. */
struct text id_cut_key(struct text *id);

#endif
