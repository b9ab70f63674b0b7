/*
 * What a predictor has learned, as bytes (paper 3.9).
 *
 * All numbers are little-endian; f64 is IEEE 754. In this order:
 *
 *   "HBPREDIC"  u32 version  u32 CRC-32C of everything that follows
 *   u32 length and bytes of the context
 *   u32 bins  f64 min_ms  f64 max_ms  u32 levels
 *   u64 boundary sequence (0 = none published)  u32 count  f64 each
 *   the pooled histogram
 *   u32 number of keys, then each, the most recently active first:
 *     u16 length and bytes of the key  i64 age (ns since its last activity)
 *     i64 ns since its wall-clock fading  u8 remembered level (255 = none)  its histogram
 *
 * and, learned by the rule SEPT, what that knows besides:
 *   "SEPT"  f64 mean log2 of the durations  u64 their number
 *   for each key above, in the same order: u8 number and u16 each of its latest durations
 *   u64 arrivals, and per size class f64 arrivals  f64 cost  u32 costs learned
 *   for the dial by ingress, and the early one: u64 messages and u64 pairs that it has seen
 *     f64 right  f64 weight  u16 entries, and for each f64 estimate  f64 duration, the oldest first
 *
 * A histogram is f64 scale, total, sum, censored, u64 n, u16 number of bins that weigh anything,
 * and for each u16 bin and f64 weight, rising. Counters and the drift window are not in it.
 *
 * The context is text in which the caller names everything that gives a key its meaning (policy
 * version, key options). Times are ages, so that a snapshot outlives the process and its clock; the
 * time between saving and loading does not count.
 *
 * A load into a smaller table keeps the most recently active keys, which corrects a fault of the reference implementation.
 */
#ifndef HARBINGER_CORE_PREDICT_SNAPSHOT_H
#define HARBINGER_CORE_PREDICT_SNAPSHOT_H

#include "base/buf.h"
#include "base/err.h"
#include "base/mono.h"
#include "harbinger/predictor.h"

/* Every release from 0.1.0 on reads this version. core/pipeline/saved.h wraps it in version 2. */
#define SNAPSHOT_VERSION 1

/* Appends to *out. Returns 0, or ERR_NOMEM with *out as it was. */
int snapshot_encode(const struct hb_predictor *p, const char *context, mono_t now,
                    struct buf *out) MUST_CHECK;

/* Like snapshot_encode, but leaves out the least recently active keys until the snapshot fits into
 * max_bytes. Returns ERR_INVALID if it does not fit even without keys. */
int snapshot_encode_within(const struct hb_predictor *p, const char *context, size_t max_bytes,
                           mono_t now, struct buf *out) MUST_CHECK;

struct snapshot_loaded {
    uint32_t keys;    /* restored */
    uint32_t dropped; /* least recently active ones that max_keys left no room for */
};

/*
 * Replaces what `p` has learned by what the n bytes say; its counters and options stay. The bytes
 * may be anything. Unless it returns 0, `p` is unchanged and *err says why:
 *   ERR_CORRUPT   they are no snapshot, or a damaged one
 *   ERR_MISMATCH  a snapshot of another version, context, rule, histogram layout or number of levels
 *   ERR_NOMEM
 */
int snapshot_decode(struct hb_predictor *p, const char *context, mono_t now, const void *bytes,
                    size_t n, struct snapshot_loaded *loaded, struct err *err) MUST_CHECK;

#endif
