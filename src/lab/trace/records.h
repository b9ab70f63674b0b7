/*
 * Rows with named columns into jobs, for tables and for JSON. The input may be a pipe, so the cells of the first rows
 * are held back until their spelling is known (spelling.h). Later rows are read as they come.
 */
#ifndef HARBINGER_LAB_TRACE_RECORDS_H
#define HARBINGER_LAB_TRACE_RECORDS_H

#include "lab/trace/spelling.h"

struct records {
    struct spelling spelling;
    int used[CSV_FIELDS_MAX]; /* the columns that are read, in order */
    size_t n_used;
    struct buf held;
    struct buf marks,
        runs; /* for each job, a struct row_mark and when it ran; only if the columns are guessed */
    bool settled;
};

/* After header_find. `r` is zeroed. */
void records_init(struct records *r, struct conversion *c);
void records_fini(struct records *r);

/* Each returns 0, or a negative code with the error set. */

/* Takes the row at hand, of which only the used columns need to be set. */
int records_add(struct records *r) MUST_CHECK;
/* Counts the row at hand as bad, in its turn. */
int records_add_bad(struct records *r, enum row_reason reason) MUST_CHECK;
/* Reads the rows that are still held back, and takes the copies among all rows (row_copies.h) out of the set. */
int records_finish(struct records *r) MUST_CHECK;

#endif
