/*
 * Picks single values out of a JSON text without parsing all of it.
 *
 * The scanner allocates nothing, does not recurse, and stops at the value that was asked for. Callers
 * pass a prefix of a message body, so the text may end anywhere: a value counts only if it ends inside
 * the text. Values that are skipped are not validated, because a malformed body is the worker's concern.
 */
#ifndef HARBINGER_CORE_PIPELINE_JSON_SCAN_H
#define HARBINGER_CORE_PIPELINE_JSON_SCAN_H

#include "base/text.h"

#define JSON_SCAN_DEPTH      32  /* the scan ends at a value with more levels of nesting */
#define JSON_SCAN_TEXT_BYTES 128 /* the longest text that is returned */

/* A position in a JSON text. A copy of the struct is an independent position. */
struct json_scan {
    const char *p, *end;
};

/* Returns the position of the text's top-level value. */
struct json_scan json_scan_start(struct text json);

/* Returns the first byte of the value at the position, or 0 at the end of the text. */
static inline char json_scan_peek(const struct json_scan *s)
{
    return s->p < s->end ? *s->p : '\0';
}

/* Moves from an object to the value of its first member. `name` is the member's name with its escapes.
 * Returns false if there is no such member. */
bool json_scan_first_member(struct json_scan *s, struct text *name);

/* Moves from the value of a member to the value of the next one. */
bool json_scan_next_member(struct json_scan *s, struct text *name);

/* The same for the elements of an array. */
bool json_scan_first_element(struct json_scan *s);
bool json_scan_next_element(struct json_scan *s);

/* Returns the value at the position as it is written, or {NULL, 0} if it is cut off or nested too deeply. */
struct text json_scan_whole(struct json_scan s);

/* Removes the escapes from what stands between the quotes of a whole string. The result points into `raw` or into `out`. It is
 * {NULL, 0} if an escape is malformed, or if the text has more than `size` bytes. */
struct text json_scan_unescape(struct text raw, char *out, size_t size);

/* Moves down a path such as "data.items.0.kind". A number selects an element if the value is an array. */
bool json_scan_follow(struct json_scan *s, struct text path);

/* Returns the value at the position as text: a string without its escapes, the first element of an array,
 * and a number, boolean or object as it is written. Returns {NULL, 0} for null and for a value that is
 * malformed, cut off or too long. The result points into the JSON text or into `scratch`. */
struct text json_scan_text(struct json_scan s, char scratch[JSON_SCAN_TEXT_BYTES]);
/* The same for a text of up to `size` bytes. */
struct text json_scan_long_text(struct json_scan s, char *scratch, size_t size);

#endif
