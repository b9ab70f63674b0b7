/*
 * Sorts any number of events by their times in little memory. They are sorted in runs, which wait in a nameless file in
 * TMPDIR and are then merged. A single run needs no file.
 *
 * Events of the same instant are ordered by their contents, so that the order of the log does not matter and copies of a
 * line come together.
 */
#ifndef HARBINGER_LAB_TRACE_LOG_SORT_H
#define HARBINGER_LAB_TRACE_LOG_SORT_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/heap.h"
#include "lab/trace/log_event.h"

enum { LOG_SORT_RUN = 256 * 1024 };

/* Zero it, and set the first field. */
struct log_sort {
    size_t run_length; /* in events */

    struct log_event *events; /* the run at hand */
    size_t n, cap, n_returned;
    uint64_t n_stored; /* in the file */
    bool has_file;
    int fd;
    struct log_run *runs;
    struct heap merge;
};

/* Each of these may fail with ERR_NOMEM or ERR_SYSTEM. */

int log_sort_add(struct log_sort *s, const struct log_event *v, struct err *e) MUST_CHECK;

/* Ends the adding. `prepare`, unless NULL, may change each event first, and gets them in the order in which they came. */
int log_sort_finish(struct log_sort *s, void (*prepare)(void *ctx, struct log_event *v), void *ctx,
                    struct err *e) MUST_CHECK;

/* 1 with the next event, or 0 at the end. */
int log_sort_next(struct log_sort *s, struct log_event *out, struct err *e) MUST_CHECK;

/* Goes back to the first event. */
int log_sort_rewind(struct log_sort *s, struct err *e) MUST_CHECK;

void log_sort_fini(struct log_sort *s);

#endif
