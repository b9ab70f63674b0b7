/* A line of key=value pairs, as logfmt, logrus and Go's slog write it. A value with blanks is in double quotes. */
#ifndef HARBINGER_LAB_TRACE_LOGFMT_H
#define HARBINGER_LAB_TRACE_LOGFMT_H

#include "base/compiler.h"
#include "base/text.h"

#include <jansson.h>

/* Whether the line has at least three pairs and nothing else, as the line of a job does. */
bool logfmt_is_line(struct text line);

/* Sets *out to an object of strings, which the caller frees. Words that are not pairs are ignored, and of two pairs
 * with one key the last counts. *out is NULL if a quote does not end. 0, or ERR_NOMEM. */
int logfmt_parse(struct text line, json_t **out) MUST_CHECK;

#endif
