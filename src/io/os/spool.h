/*
 * Takes lines from the event loop, and writes them to a folder of segments in a thread of its own.
 *
 * The loop fills one half of the buffer while the thread writes the other. The thread holds the lock only to swap the
 * halves, so the loop never waits for the disk. A line that does not fit, or that the disk refuses, is dropped and
 * counted.
 */
#ifndef HARBINGER_IO_OS_SPOOL_H
#define HARBINGER_IO_OS_SPOOL_H

#include "io/os/segments.h"

/* The longest that a line waits in the buffer while the disk keeps up. */
enum { SPOOL_WRITE_EVERY_MS = 250 };

struct spool_stats {
    uint64_t written;             /* lines */
    uint64_t overflowed, refused; /* lines dropped because of a full buffer; because of the disk */
    uint64_t folder_bytes, buffered_bytes;
    int failure; /* the errno value of the latest write, or 0 */
};

struct spool;

/* Copies the options and their path. Returns 0, or a negative code with `err` set. */
int spool_new(const struct segments_options *o, size_t buffer_bytes, struct spool **out,
              struct err *err) MUST_CHECK;
/* Writes what is left. Returns false if the disk has not taken it within `limit_ms`; the thread then frees the spool if
 * it ever ends. NULL does nothing. */
bool spool_free(struct spool *s, int limit_ms);

/* `line` ends with its only line feed. */
void spool_put(struct spool *s, struct text line);
void spool_stats(struct spool *s, struct spool_stats *out);

#endif
