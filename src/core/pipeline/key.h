/*
 * The key under which a message's duration is learned: `producer`, or `producer 0x1F label`, and
 * with size bins one more part `0x1F s<n>`, n = floor(log2(size)) (paper 3.4 and 3.8). A job whose
 * key would exceed KEY_MAX_BYTES is not predicted. By default the producer is `user_id` if there is
 * one, because RabbitMQ validates that property.
 *
 * The producer is the first configured source that gives a usable text, else "-". The label
 * likewise, else a longer text that is shortened, else none. A usable text is 1..128 bytes without
 * control characters: so no producer can write the separator and borrow another's history. A binned
 * key always has three parts, the middle one empty without a label; its parent is the key without the bin.
 *
 * With `families` a key of two parts has a parent as well, `producer 0x1F`: all labels of the producer
 * together, a key that no message has.
 *
 * Printed, the parts are percent-encoded and joined by '/': what stands behind the id in the header
 * x-harbinger-id, and in reports (docs/protocol.md, "Keys").
 */
#ifndef HARBINGER_CORE_PIPELINE_KEY_H
#define HARBINGER_CORE_PIPELINE_KEY_H

#include "base/compiler.h"
#include "base/text.h"
#include "core/pipeline/job.h"
#include "core/pipeline/key_source.h"

#include <stddef.h>

#define KEY_MAX_BYTES   256
#define KEY_MAX_SOURCES 8
#define KEY_SEPARATOR   '\x1f'                  /* between the parts, not printed */
#define KEY_PRINT_BYTES (3 * KEY_MAX_BYTES + 1) /* with the terminating NUL */

struct key_rules {
    struct key_source producer[KEY_MAX_SOURCES], label[KEY_MAX_SOURCES];
    size_t n_producer, n_label;
    struct key_source size; /* KEY_NONE: keys have no size bin */
    bool families;          /* a key without a bin has a parent too */
    bool fields; /* the pipeline may split a kind by a field (fields.h); not with `size` */
    bool chain;  /* each part's estimate leans on the part before it (core/predict/chain.h) */
};

struct key {
    size_t n;        /* bytes used; 0 = no valid key */
    size_t n_parent; /* the parent is raw[0..n_parent); 0 = it has none */
    char raw[KEY_MAX_BYTES];
};

/* The message's key, and its label with the source that gave it. `label` borrows from the job
 * or `scratch`. */
void key_of(const struct key_rules *rules, const struct job *job, struct key *out,
            struct key_part *label, char scratch[JOB_SCRATCH_BYTES]);

static inline struct text key_parent(const struct key *k)
{
    return (struct text){k->n_parent > 0 ? k->raw : NULL, k->n_parent};
}

/* Cuts the next part off a raw key and returns it; {NULL, 0} when there is none. */
struct text key_cut_part(struct text *key);

/* Printed form, terminated; returns its length. An invalid key prints as "". */
size_t key_print(const struct key *k, char out[KEY_PRINT_BYTES]);

/* Reads a printed key, as rules with or without `families` make it. 0, or ERR_INVALID when it is none
 * (empty, too long, bad escape, over three parts). */
int key_parse(struct text printed, bool families, struct key *out) MUST_CHECK;

#endif
