/*
 * What snapshot.c and snapshot_sept.c share: a decoding under way.
 */
#ifndef HARBINGER_CORE_PREDICT_SNAPSHOT_INTERNAL_H
#define HARBINGER_CORE_PREDICT_SNAPSHOT_INTERNAL_H

#include "base/bytes.h"
#include "base/compiler.h"
#include "core/predict/predictor_internal.h"
#include "core/predict/snapshot.h"

/* What a snapshot says, built aside: the predictor changes only when all of it is good. */
struct restored {
    struct keytable *table;
    struct histogram *pooled;
    struct boundaries boundaries;
    struct typical typical;
    struct hb_workload workload;
    struct snapshot_loaded counts;
};

/* One decoding: what it needs at every step. */
struct snapshot_decoder {
    const struct hb_predictor *p;
    struct reader in;
    mono_t now;
    struct restored to;
    struct err *err;
};

static inline int corrupt(struct snapshot_decoder *d, const char *what)
{
    return err_set(d->err, ERR_CORRUPT, "the snapshot is damaged: %s",
                   d->in.short_ ? "it ends too soon" : what);
}

/* The part that only the rule SEPT has; nothing by another one. */
void snapshot_put_sept(struct writer *w, const struct hb_predictor *p, uint32_t n_keys);

/* Reads it, if it is there as the predictor's rule has it. 0, or negative with the error set. */
int snapshot_get_sept(struct snapshot_decoder *d) MUST_CHECK;

#endif
