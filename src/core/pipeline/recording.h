/*
 * The lines of a recording, format version 1 (see harbingerd(8)). Each line is one JSON object.
 *
 * The delivery loop writes two lines per job, so the module uses neither printf nor an allocation for them. What is
 * the same for all jobs of a queue is encoded once, in a struct recording_layout.
 */
#ifndef HARBINGER_CORE_PIPELINE_RECORDING_H
#define HARBINGER_CORE_PIPELINE_RECORDING_H

#include "base/buf.h"
#include "core/pipeline/pipeline.h"

enum {
    RECORDING_VERSION = 1,
    RECORDING_MAX_FIELDS = KEY_MAX_SOURCES + 1, /* recorder.fields and key.size */
    RECORDING_NAME_BYTES = 255,                 /* a longer vhost, queue or source name is cut */
    RECORDING_LINE_BYTES = 32 << 10,            /* no line is longer, even if all is escaped */
};

/* A zeroed struct is empty. */
struct recording_layout {
    struct buf text; /* the members vhost and queue, and then the name of each field */
    size_t queue_end;
    struct {
        struct key_source source; /* its name is borrowed */
        size_t name_end;
    } fields[RECORDING_MAX_FIELDS];
    size_t n_fields;
};

/* Replaces the layout. A source that is listed twice counts once, and KEY_NONE and KEY_BODY are ignored. Returns 0, or
 * ERR_NOMEM with the layout empty. */
int recording_layout_set(struct recording_layout *l, const char *vhost, const char *queue,
                         const struct key_source *fields, size_t n) MUST_CHECK;
void recording_layout_fini(struct recording_layout *l);

/* Both write one line with its line feed, and return its length. `at_us` is Unix time. */
size_t recording_print_arrival(const struct recording_layout *l, struct job_listener_id id,
                               const struct job *job, const struct decision *decision,
                               int64_t at_us, char out[RECORDING_LINE_BYTES]);
size_t recording_print_outcome(struct job_listener_id id, enum job_listener_outcome outcome,
                               double duration_ms, int64_t at_us, char out[RECORDING_LINE_BYTES]);

#endif
