/*
 * The journal (journal.path): every decision of the pipeline and every sample, as lines of a file
 * (core/pipeline/journal.h). Lines are written once a second or by 64 KiB; what cannot be written is lost,
 * counted and said, and holds nothing up.
 *
 * The format is from release 0.1.0. It has no version number, so it may change only by additions.
 */
#ifndef HARBINGER_QUEUE_LEARN_JOURNAL_H
#define HARBINGER_QUEUE_LEARN_JOURNAL_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/log.h"
#include "core/pipeline/pipeline.h"

#include <event2/event.h>
#include <stdint.h>

struct journal;

/* Appends to the file, which is made if there is none. 0, or negative with `err` set. */
int journal_new(struct event_base *base, const char *path, const struct log_sink *log,
                struct journal **out, struct err *err) MUST_CHECK;
/* Removes the file if it has no entry. Only journal_free may follow. NULL does nothing. */
void journal_remove_if_empty(struct journal *j);
/* Writes what is left. NULL does nothing. */
void journal_free(struct journal *j);

/* Returns the observer for pipeline_options. The journal must outlive the pipeline. For a NULL
 * journal, the observer has no callbacks. */
struct pipeline_observer journal_observer(struct journal *j);

/* Opens the file again: it was renamed to be kept. A failure is logged; the old one stays. */
void journal_reopen(struct journal *j);

/* While it is paused, the journal records nothing. Another process writes the file then, and the times in it
 * must not go back. NULL does nothing. */
void journal_pause(struct journal *j, bool paused);

/* Lines lost since the start; 0 for NULL. */
uint64_t journal_lost(const struct journal *j);

#endif
