/* An input whose lines are those of another input, without their wrapper. Line numbers stay the same, unless a JSON
 * string holds several lines. A line that lacks the wrapper passes as it is. A JSON or logfmt record gets the wrapper's time
 * as LOG_TIME_COLUMN. WRAPPER_ARRAY and WRAPPER_TABLE turn a whole file into JSON Lines, and leave a line empty
 * if an earlier page of the export has its entry. */
#ifndef HARBINGER_LAB_TRACE_UNWRAP_H
#define HARBINGER_LAB_TRACE_UNWRAP_H

#include "base/date.h"
#include "lab/trace/input.h"
#include "lab/trace/wrapper.h"

/* The line that stands for an entry that is not valid JSON. */
#define UNWRAP_BAD_ROW "(not valid JSON)"

struct unwrap_options {
    size_t max_bytes;           /* of a wrapped line */
    enum date_order date_order; /* for WRAPPER_TABLE; may be 0 */
    uint64_t *n_repeated; /* counts the entries that an earlier page has; must outlive the input */
};

/* Replaces *inout by an input that owns it. 0, or ERR_NOMEM with nothing changed. */
int unwrap_open(struct input **inout, enum wrapper w, struct unwrap_options o,
                struct err *e) MUST_CHECK;

#endif
