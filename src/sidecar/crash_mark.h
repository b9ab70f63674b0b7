/*
 * A file beside the snapshot that tells the next process of a crash loop (core/forward/deliveries.c).
 *
 * It is empty, and exists only while a process forwards the backlog that it has found in a quorum intake at its start, or leaves that
 * backlog alone. So the loop meets the disk at most twice in the life of most processes. The file is not synced, because it has to
 * outlast only a process. Without a snapshot there is no such file, and no crash is remembered.
 */
#ifndef HARBINGER_SIDECAR_CRASH_MARK_H
#define HARBINGER_SIDECAR_CRASH_MARK_H

#include "base/compiler.h"

struct crash_mark {
    char *path;     /* NULL without a snapshot */
    bool was_found; /* at the start */
    bool is_set;
};

/* `m` is zeroed, and `snapshot_path` may be "". Returns 0 or ERR_NOMEM. */
int crash_mark_init(struct crash_mark *m, const char *snapshot_path) MUST_CHECK;
/* Leaves the file as it is. */
void crash_mark_fini(struct crash_mark *m);

/* Creates or removes the file. It ignores a failure, because the snapshot's problem names a folder that cannot be written. */
void crash_mark_set(struct crash_mark *m, bool is_set);

#endif
