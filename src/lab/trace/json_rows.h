/*
 * The objects that stand for jobs in a JSON file, one at a time: JSON Lines, an array, an object of objects by id as
 * Flower exports it, or either of those inside an envelope such as {"tasks": ..., "total": 6} or the answer of
 * Elasticsearch. This module finds where each object ends, and jansson parses it, so that a file of any length
 * needs the memory of one object.
 */
#ifndef HARBINGER_LAB_TRACE_JSON_ROWS_H
#define HARBINGER_LAB_TRACE_JSON_ROWS_H

#include "base/buf.h"
#include "lab/trace/input.h"

#include <jansson.h>
#include <stdbool.h>

enum { JSON_ROWS_DEPTH = 200, JSON_ROWS_ENVELOPES = 8 };

/* Zero it, and set the first two fields. */
struct json_rows {
    struct input *in; /* borrowed */
    size_t max_bytes; /* of an object, and of what lies between two */
    uint64_t line;    /* where the row last returned begins */

    uint64_t n_newlines, n_rows;
    char open[JSON_ROWS_ENVELOPES];        /* the brackets around the rows */
    bool has_details[JSON_ROWS_ENVELOPES]; /* its objects are not rows, though they may hold some */
    size_t depth;
    bool by_lines; /* a whole row has stood on a line of its own */
    struct buf copy;
};

/* 1 with the next row in *out, which the caller frees, or with NULL for one that is not a valid object; 0 at the end;
 * or negative: as input_ahead, or ERR_INVALID beyond a limit and for a file that is cut off. */
int json_rows_next(struct json_rows *j, json_t **out, struct err *e) MUST_CHECK;
void json_rows_fini(struct json_rows *j);

#endif
