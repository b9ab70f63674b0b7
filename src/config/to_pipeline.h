/* From the configuration to what the pipeline takes. */
#ifndef HARBINGER_CONFIG_TO_PIPELINE_H
#define HARBINGER_CONFIG_TO_PIPELINE_H

#include "base/buf.h"
#include "base/compiler.h"
#include "config/conf.h"
#include "core/pipeline/pipeline.h"

/* Borrows texts of `c`, which must outlive the rules. */
void rules_of(const struct conf *c, struct pipeline_rules *out);

/* The same for all options; instance and seeds are drawn at random. */
void rules_pipeline_options(const struct conf *c, struct pipeline_options *out);

/* Borrows the source's name. */
struct key_source rules_source(const struct conf_source *s);

/* Writes the sources of recorder.fields and then that of key.size, and returns their number. Borrows as rules_of does. */
size_t rules_recorded_fields(const struct conf *c, struct key_source out[KEY_MAX_SOURCES + 1]);

/* What a snapshot must agree on to be of use: the key's sources. 0 or ERR_NOMEM. */
int rules_snapshot_context(const struct conf *c, struct buf *out) MUST_CHECK;

/* A second context whose snapshots are valid for this configuration. With key.chain, it is the context without
 * key.size, because the keys of such a snapshot are the chain's first two links. Otherwise it equals
 * rules_snapshot_context. Returns 0 or ERR_NOMEM. */
int rules_other_snapshot_context(const struct conf *c, struct buf *out) MUST_CHECK;

#endif
