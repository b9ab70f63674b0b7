/*
 * The fields of a trace's jobs, from which the simulated daemon may choose (core/pipeline/fields.h). A job has one *row*: the name
 * and the value of each column, each followed by a tab. An empty value is a missing field. All rows are in one buffer.
 */
#ifndef HARBINGER_LAB_TRACE_FIELD_ROWS_H
#define HARBINGER_LAB_TRACE_FIELD_ROWS_H

#include "base/buf.h"
#include "lab/trace/trace.h"

enum { FIELD_ROW_COLUMNS = 16, FIELD_ROW_BYTES = FIELD_ROW_COLUMNS * 2 * (TRACE_NAME_BYTES + 1) };

struct field_row {
    size_t n;
    char text[FIELD_ROW_BYTES];
};

/* Appends one of at most FIELD_ROW_COLUMNS columns. A text that a key could not be becomes a label with its hash. */
void field_row_add(struct field_row *row, struct text name, struct text value);

/* Stores a row, and sets *out to the number for a job's `fields`. Returns 0, ERR_NOMEM, or ERR_INVALID beyond 4 GiB. */
int field_rows_store(struct buf *rows, struct text row, uint32_t *out) MUST_CHECK;

/* The result is valid until the next row is stored. */
static inline struct text field_rows_get(const struct buf *rows, uint32_t fields)
{
    return text_of(fields != TRACE_NO_FIELDS ? rows->p + fields - 1 : NULL);
}

#endif
