/*
 * A text file as UTF-8, however it was saved. libmagic names the encoding from the first 64 KiB, and iconv converts it.
 * libmagic knows UTF-8, Latin-1, and UTF-16 and UTF-32 with a byte order mark. It goes by rules, whereas a statistical
 * detector takes UTF-8 with a single accent for a legacy encoding. A file that it does not name, such as one that begins
 * in ASCII, has to be UTF-8.
 *
 * Byte order marks are dropped. If the first line ends in a lone CR, every CR ends a line.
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
