/*
 * What a pipeline has learned, as the bytes of a snapshot file.
 *
 * While no kind has a field, or fields are off, that is version 1: the predictor's snapshot (core/predict/snapshot.h), which every release reads.
 * Version 2 puts the fields (fields.h) in front of it. Numbers are little-endian:
 *
 *   "HBPREDIC"  u32 version  u32 CRC-32C of the fields  u32 length and bytes of the fields  a whole snapshot of version 1
 */
#ifndef HARBINGER_CORE_PIPELINE_SAVED_H
#define HARBINGER_CORE_PIPELINE_SAVED_H

#include "core/pipeline/pipeline.h"
#include "core/predict/snapshot.h"

/* As snapshot_encode and snapshot_decode. */
int saved_encode(struct pipeline *pl, const char *context, mono_t now, struct buf *out) MUST_CHECK;
int saved_decode(struct pipeline *pl, const char *context, mono_t now, struct text bytes,
                 struct snapshot_loaded *loaded, struct err *err) MUST_CHECK;

#endif
