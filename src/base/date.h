/* Dates as texts: 2026-12-01T11:39:30.25+01:00 and its usual forms (ISO 8601, RFC 3339). */
#ifndef HARBINGER_BASE_DATE_H
#define HARBINGER_BASE_DATE_H

#include "base/compiler.h"
#include "base/text.h"

#include <stdint.h>

/*
 * Microseconds since 1970 in UTC. A date and a time of day with 'T' or a blank between them; seconds
 * may be left out or have a fraction, after '.' or ',', of which six digits count; then 'Z', an offset
 * (+01, +0100, +01:00), or nothing, which means UTC. 0; ERR_INVALID when it is none, *out unchanged.
 */
int date_parse(struct text t, int64_t *out) MUST_CHECK;

enum date_order { DATE_DAY_FIRST = 1, DATE_MONTH_FIRST };

/*
 * As date_parse, for the spellings of databases, spreadsheets and logs: 2026/12/01, 01.12.2026, 12/1/26, 1 Dec 2026 or
 * Dec 1, 2026, then a time of day, with AM or PM and a zone such as UTC or CET. `order` applies to dates that end in
 * the year and have slashes or hyphens.
 */
int date_parse_any(struct text t, enum date_order order, int64_t *out) MUST_CHECK;

#endif
