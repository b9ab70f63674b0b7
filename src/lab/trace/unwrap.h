/* An input whose lines are those of another input, without their wrapper. Line numbers stay the same, unless a JSON
 * string holds several lines. A line that lacks the wrapper passes as it is. A JSON or logfmt record gets the wrapper's time
 * as LOG_TIME_COLUMN. WRAPPER_ARRAY and WRAPPER_TABLE turn a whole file into JSON Lines. */
#ifndef HARBINGER_LAB_TRACE_UNWRAP_H
#define HARBINGER_LAB_TRACE_UNWRAP_H

#include "base/date.h"
#include "lab/trace/input.h"
#include "lab/trace/wrapper.h"

/* The line that stands for an entry that is not valid JSON. */
#define UNWRAP_BAD_ROW "(not valid JSON)"

/* Replaces *inout by an input that owns it. `max_bytes` limits a wrapped line, and `order`, which may be 0, applies to the
 * dates of WRAPPER_TABLE. 0, or ERR_NOMEM with nothing changed. */
int unwrap_open(struct input **inout, enum wrapper w, size_t max_bytes, enum date_order order,
                struct err *e) MUST_CHECK;

#endif
