/*
 * The CSV that a log service exports: one column holds the lines of a log, and others their times and sources.
 *
 * The lines are in a column such as @message, Content or Line, and the times in one such as @timestamp or Date.
 */
#ifndef HARBINGER_LAB_TRACE_EXPORT_TABLE_H
#define HARBINGER_LAB_TRACE_EXPORT_TABLE_H

#include "base/date.h"
#include "lab/trace/csv.h"
#include "lab/trace/log_record.h"

/* Zero it, and set the first two fields. */
struct export_table {
    struct lines *lines;        /* borrowed */
    enum date_order date_order; /* 0: a date that needs one is an error */

    uint64_t n_joins; /* how often the header has come again */
    char separator;
    size_t n_columns; /* 0 until the header is found */
    enum log_field columns[CSV_FIELDS_MAX];
    struct csv csv;
};

/* 1 with the next row as a record of log_record.h, which the caller frees. Titles and headers have an empty line, and a
 * row that does not fit the header is its own line. 0 at the end, and if this is no such table. Or negative: as lines_next,
 * or ERR_INVALID for an ambiguous date. ERR_NOMEM may leave the error unset. */
int export_table_next(struct export_table *t, json_t **out, struct err *e) MUST_CHECK;

void export_table_fini(struct export_table *t);

#endif
