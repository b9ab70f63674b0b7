/*
 * Finds the columns of a table, or the members of JSON objects, by the names that were given or by their usual names.
 *
 * A record that has neither an arrival nor a start ends at its own `time` if it has a level, and otherwise at the time
 * of its wrapper (log_time). An empty cell is a missing value, except that an empty key becomes "(none)".
 */
#ifndef HARBINGER_LAB_TRACE_HEADER_H
#define HARBINGER_LAB_TRACE_HEADER_H

#include "lab/trace/convert_internal.h"

/* Sets the columns of `c` and lends it the names. 0, or ERR_INVALID with the error set. A name matches exactly if it
 * can, and otherwise regardless of case, punctuation and a unit at its end. */
int header_find(struct conversion *c, const struct text *names, size_t n) MUST_CHECK;

/* Tells the user which columns were chosen, unless all were given or have their default names. */
void header_note(struct conversion *c);

/* The microseconds in the unit that ends a name such as "runtime_ms", "runtimeMs" or "Runtime (ms)"; 0: it has none. */
double header_unit_us(struct text name);

#endif
