/* Numbers and lengths of time as people, databases and spreadsheets write them. */
#ifndef HARBINGER_LAB_TRACE_VALUE_H
#define HARBINGER_LAB_TRACE_VALUE_H

#include "base/compiler.h"
#include "base/text.h"

/* The decimal mark. The values are bits, so that evidence can be collected. */
enum value_mark { VALUE_ANY_MARK, VALUE_POINT, VALUE_COMMA };

enum { VALUE_AMBIGUOUS = 1 };

/* Without its first n bytes. */
static inline struct text value_after(struct text t, size_t n)
{
    return (struct text){t.p + n, t.n - n};
}

/* Without blanks and no-break spaces at either end. */
struct text value_trim(struct text t);
/* Takes `word` off the front of *t, if it is there. */
bool value_take(struct text *t, const char *word);

/* Whether the text is one of the words between the commas of `list`, in any case. */
bool value_is_one_of(struct text t, const char *list);

/* Whether the text is empty, or a word for that such as NULL, \N or n/a. */
bool value_is_missing(struct text t);

/* The mark that the number at the front proves: 12,5 and 1.234,5 prove the comma; 12 and 1,234 prove nothing. */
enum value_mark value_mark_of(struct text t);

/* As num_parse_double, and faster for short decimals. */
int value_plain(struct text t, double *out) MUST_CHECK;

/* Whether the text begins like 2026-12-01, so that it is no number and does not show an order of day and month. */
bool value_begins_with_year(struct text t);

/* A number with either mark and with groups of thousands. `mark` decides only 1.234 and 1,234. Without one, the first
 * has a decimal point and the second is VALUE_AMBIGUOUS. Otherwise 0, or ERR_INVALID. */
int value_number(struct text t, enum value_mark mark, double *out) MUST_CHECK;

/* The microseconds in a unit such as "ms" or "Seconds"; 0 if it is none. */
double value_unit_us(struct text name);

/* A length of time that names its units: "125 ms", "1m2.5s", "PT12.5S", "0:00:12.5", "1 day, 2:03:04". Results as
 * value_number. */
int value_interval(struct text t, enum value_mark mark, double *out_us) MUST_CHECK;

#endif
