/*
 * What a pipeline has learned, as the bytes of a snapshot file.
 *
 * While no kind has a field, or fields are off, that is version 1: the predictor's snapshot (core/predict/snapshot.h), which every release reads.
 * Version 2 puts the fields (fields.h) in front of it. Numbers are little-endian:
 *
 *   "HBPREDIC"  u32 version  u32 CRC-32C of the fields  u32 length and bytes of the fields  a whole snapshot of version 1
 *
 * Version 1 dates from release 0.1.0, and version 2 from 0.4.0. A release that does not know a file's version ignores the file and
 * learns again.
 *
 * A snapshot is loaded only under the policy and the key options that it was saved with. The exceptions are that key.fields and
 * key.chain may be switched, that a key.size may be added with the chain, and that the label `auto` counts as equal to
 * `header:job_type, header:task, type` (config/to_pipeline.c). A reload keeps the estimates through other changes of the key options.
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
