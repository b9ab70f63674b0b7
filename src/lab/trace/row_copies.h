/*
 * Finds the rows of a table, or the records of a log, that a file holds twice because it was joined from pages that overlap.
 *
 * Equal rows alone prove nothing: a batch of identical jobs has them, and so have two workers that keep the same pace. A row is a
 * copy of an equal one only in these cases:
 *
 * - The row is *unique*: it has an id or a time that no other attempt can share.
 * - The row lies in a stretch that repeats an earlier stretch row for row, as two pages do where they overlap. The stretch covers
 *   more than one instant, which a batch does not. And it lasts from one page's edge to another's, whereas the logs of two workers
 *   differ somewhere in the time that they share. An edge is where the time steps against the file's order. A stretch that
 *   directly follows its original needs no such step, so the file may be sorted by any column.
 *
 * With coarse times and several workers, short stretches repeat by chance, and some of them look like an overlap. The others
 * show how long such a stretch can get in this file, and an overlap must be more than twice as long.
 */
#ifndef HARBINGER_LAB_TRACE_ROW_COPIES_H
#define HARBINGER_LAB_TRACE_ROW_COPIES_H

#include "base/compiler.h"

#include <stddef.h>
#include <stdint.h>

struct row_mark {
    uint64_t digest;           /* of all cells */
    int64_t first_us, last_us; /* the earliest time that the row states, and its job's end */
    uint32_t
        twin; /* set by row_copies_find: the previous equal row, counted from 1; 0 if there is none */
    bool is_unique;
    bool is_copy; /* set by row_copies_find */
};

/* The rows are in the file's order. Returns 0 or ERR_NOMEM. */
int row_copies_find(struct row_mark *rows, size_t n) MUST_CHECK;

#endif
