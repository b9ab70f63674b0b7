/*
 * A *value key* is the key of a kind with one more part: '~' and eight hexadecimal digits, a keyed hash of the value that a job
 * has in the kind's chosen field (core/pipeline/fields.h). Its parent is the kind's key. A kind without a label has an empty
 * middle part, so a value key always has three parts.
 *
 * Value keys count against predictor.max_keys, but never evict a kind.
 */
#ifndef HARBINGER_CORE_PREDICT_VALUE_KEY_H
#define HARBINGER_CORE_PREDICT_VALUE_KEY_H

#include <harbinger/predictor.h>

/* Returns the hash in a value key, which is never 0, or 0 for any other key. */
uint32_t value_key_hash(struct hb_key key);

/* Returns the kind's key, which is a prefix of a value key. Any other key is returned as it is. */
struct hb_key value_key_kind(struct hb_key key);

/* Turns the kind's key in key[0..n) into a value key, and returns the new length. The key stays as it is if the hash is 0, or if
 * there is no room. */
size_t value_key_append(char key[HB_KEY_MAX], size_t n, uint32_t hash);

/* The number of value keys that the predictor has. They give way to all other keys, and its lists of busy keys omit them. */
uint32_t value_key_count(const struct hb_predictor *p);

#endif
