/*
 * A text file as UTF-8, however it was saved. UTF-16 and UTF-32 are recognised by their byte order mark, and UTF-16
 * also by its NUL bytes. In any other file, a byte that is not UTF-8 is read as Windows-1252. Byte order marks are
 * dropped. If the first line ends in a lone CR, every CR ends a line.
 */
#ifndef HARBINGER_LAB_TRACE_DECODE_H
#define HARBINGER_LAB_TRACE_DECODE_H

#include "lab/trace/input.h"

/* *out borrows `raw` until input_close. `encoding` is a name of iconv, or NULL to detect it. 0, or negative as
 * input_ahead, or ERR_INVALID for an unknown encoding. Reading fails with ERR_INVALID at bytes that the encoding
 * does not have. */
int decode_open(struct input **out, struct input *raw, const char *encoding,
                struct err *e) MUST_CHECK;

#endif
