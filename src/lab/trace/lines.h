/* The lines of an input, with their numbers. A line may end in LF, CRLF, or with the input. */
#ifndef HARBINGER_LAB_TRACE_LINES_H
#define HARBINGER_LAB_TRACE_LINES_H

#include "base/text.h"
#include "lab/trace/input.h"

#include <stdint.h>

enum { LINES_MAX_BYTES = 64 * 1024 };

struct lines {
    struct input *in; /* borrowed */
    size_t max_bytes; /* of a line; 0: LINES_MAX_BYTES */
    bool allow_nul;
    bool cut;        /* the line last returned had no line end */
    uint64_t number; /* of the line last returned, from 1 */
    size_t n_taken;  /* its bytes, which the next call takes off */
};

/* 1 with the line, without its end, valid until the next call; 0 at the end; or negative: as
 * input_ahead; ERR_INVALID when a line is longer than the limit or holds a NUL, *e naming
 * file and line. */
int lines_next(struct lines *l, struct text *out, struct err *e) MUST_CHECK;

/* As lines_next, but *out is the text last returned together with the next line, and the limit applies to the whole.
 * *added is the new line alone. */
int lines_extend(struct lines *l, struct text *out, struct text *added, struct err *e) MUST_CHECK;

#endif
