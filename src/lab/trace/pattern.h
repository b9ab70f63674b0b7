/*
 * Patterns for the messages in workers' logs. A character matches itself, except for these:
 *
 *   blank  one or more blanks          %n  a name, without blanks, commas and brackets
 *   #      a digit                     %i  an id, which runs up to "]" and may be empty
 *   *      the shortest text           %s  a number of seconds
 *   $      the end of the text         %d  a duration with its units, such as "1m 2s"
 *   (a|b)  either pattern              \   makes the next character match itself
 *
 * Each part with a percent sign is the longest with which the rest matches.
 */
#ifndef HARBINGER_LAB_TRACE_PATTERN_H
#define HARBINGER_LAB_TRACE_PATTERN_H

#include "base/text.h"

struct pattern_parts {
    struct text name, id;
    double us;        /* from %s or %d */
    struct text rest; /* behind the match */
};

/* Whether the text begins with the pattern. Only a match changes *out, and only the parts that it has. */
bool pattern_match(const char *pattern, struct text t, struct pattern_parts *out);

#endif
