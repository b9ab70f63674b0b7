/*
 * store_save in a thread of its own: a disk may take seconds to sync, and an event loop has none. One
 * save at a time. For the use of one thread.
 */
#ifndef HARBINGER_IO_OS_SAVER_H
#define HARBINGER_IO_OS_SAVER_H

#include "base/compiler.h"
#include "base/err.h"

#include <stddef.h>

struct saver;

/* NULL when memory or descriptors are short. */
struct saver *saver_new(void);
/* While no save runs. NULL does nothing. */
void saver_free(struct saver *s);

/* Begins; path and bytes are borrowed until saver_end. 0, or ERR_SYSTEM with the reason in *err. */
int saver_begin(struct saver *s, const char *path, const void *bytes, size_t n,
                struct err *err) MUST_CHECK;
/* From a saver_begin that returned 0 to the saver_end after it. */
bool saver_runs(const struct saver *s);
/* Readable when the save is over; saver_end makes it silent again. */
int saver_fd(const struct saver *s);
/* Waits for that, but no longer than this, nor after a signal. False: it is not over. */
bool saver_wait(const struct saver *s, int limit_ms) MUST_CHECK;
/* Waits until it is. What store_save has returned. */
int saver_end(struct saver *s, struct err *err) MUST_CHECK;

#endif
