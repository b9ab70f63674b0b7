/*
 * Packs a job's key and prediction into bytes, so that its duration can still be learned if it
 * becomes known only after the message is gone. The format is valid only within this process.
 */
#ifndef HARBINGER_DAEMON_SERVE_SAMPLE_H
#define HARBINGER_DAEMON_SERVE_SAMPLE_H

#include "base/compiler.h"
#include "base/text.h"

#include <harbinger/broker.h>

#include <stdbool.h>
#include <stddef.h>

enum { SAMPLE_BYTES = 24 + HB_KEY_MAX };

/* Returns the number of bytes written, or 0 if the key is empty or too long. */
size_t sample_pack(const struct hb_lesson *l, uint64_t id, char out[SAMPLE_BYTES]);
/* Returns false if `packed` is not a packed sample. The key and parent in `out` point into
 * `packed`. */
bool sample_unpack(struct text packed, struct hb_lesson *out) MUST_CHECK;

/* Returns the broker's id of the job. sample_unpack must have accepted `packed`. */
uint64_t sample_job_id(struct text packed);

#endif
