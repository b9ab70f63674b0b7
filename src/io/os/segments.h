/*
 * A folder of append-only text files, the segments, bounded in bytes and age. Several processes may write to one folder.
 *
 * A segment is named recording-START-WRITER.jsonl. START is the Unix time in ms at which it was opened, and WRITER is
 * random. A writer holds a lock on its open segment, and nobody deletes a locked one. Before a writer fills a new
 * segment, it deletes the oldest ones until the folder would be within its bound even if all locked segments grew to
 * their full size. It creates its own segment first, so of two writers that do this at once, at least one counts both.
 *
 * Files with other names are neither counted nor touched. All calls block on the disk, and belong to one thread.
 */
#ifndef HARBINGER_IO_OS_SEGMENTS_H
#define HARBINGER_IO_OS_SEGMENTS_H

#include "base/err.h"
#include "base/text.h"

#include <stdint.h>

/* A segment takes at most this part of max_bytes and of max_age_ms. */
enum { SEGMENTS_PARTS = 16, SEGMENTS_MAX_FILES = 4096 };

struct segments_options {
    const char *path; /* borrowed */
    uint64_t max_bytes;
    int64_t max_age_ms;
    uint32_t writer;
};

struct segments {
    struct segments_options options;
    int fd; /* the open segment, or -1 */
    char name[64];
    int64_t opened_ms, pruned_ms;
    uint64_t bytes; /* of the open segment */
    uint64_t
        folder_bytes; /* of all segments at the latest pruning, and what this writer has added since */
};

/* Creates the folder if its parent exists, and checks that it is writable. Returns 0, or ERR_SYSTEM with `err` set. */
int segments_init(struct segments *s, const struct segments_options *o, struct err *err) MUST_CHECK;
void segments_fini(struct segments *s);

/* Appends whole lines, and takes what it has written off *lines. A line is never split between segments. Returns 0, or
 * an errno value; the segment then still ends with a whole line, and the call may be repeated. */
int segments_append(struct segments *s, struct text *lines, int64_t now_ms) MUST_CHECK;

/* Applies the age limit, and notices if the open segment was deleted. Call it several times a second. */
void segments_tend(struct segments *s, int64_t now_ms);

#endif
