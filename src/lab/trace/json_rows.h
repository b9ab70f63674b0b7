/*
 * The objects that stand for jobs in a JSON file, one at a time: JSON Lines, an array, an object of objects by id as
 * Flower exports it, or either of those inside an envelope such as {"tasks": ..., "total": 6} or the answer of
 * Elasticsearch. This module finds where each object ends, and jansson parses it, so that a file of any length
 * needs the memory of one object.
 *
 * With `opens_batches`, the rows are also the entries in the exports of log services (export_json.h).
 */
#ifndef HARBINGER_LAB_TRACE_JSON_ROWS_H
#define HARBINGER_LAB_TRACE_JSON_ROWS_H

#include "base/buf.h"
#include "lab/trace/export_json.h"
#include "lab/trace/input.h"

#include <jansson.h>

enum { JSON_ROWS_DEPTH = 200, JSON_ROWS_ENVELOPES = 8 };

/* An object or array around the rows. */
struct json_level {
    char bracket;
    bool has_details;  /* its objects are not rows, though they may hold some */
    bool is_exported;  /* it is a batch, or a list of entries */
    const char *lists; /* the members that make a batch of an object in this list; NULL: none */
    uint64_t source;   /* what the batches have named so far */
};

/* Zero it, and set the first three fields. */
struct json_rows {
    struct input *in; /* borrowed */
    size_t max_bytes; /* of an object, and of what lies between two */
    bool opens_batches;
    uint64_t line;    /* where the row last returned begins */
    uint64_t n_lists; /* the arrays that have been entered so far */

    uint64_t n_newlines, n_rows;
    struct export_json export;
    struct json_level open[JSON_ROWS_ENVELOPES];
    size_t depth;
    bool by_lines; /* a whole row has stood on a line of its own */
    struct buf copy;
};

/* 1 with the next row in *out, which the caller frees, or with NULL for one that is not a valid object; 0 at the end;
 * or negative: as input_ahead, or ERR_INVALID beyond a limit and for a file that is cut off. */
int json_rows_next(struct json_rows *j, json_t **out, struct err *e) MUST_CHECK;
void json_rows_fini(struct json_rows *j);

#endif
