/*
 * How a file spells its times and numbers: the decimal mark, the order of day and month, and each column's unit. The
 * first rows give the evidence (spelling_observe), spelling_settle decides, and then the cells can be read. What the
 * evidence leaves open is refused with the option that decides it.
 *
 * These spellings need no option:
 *
 *   numbers     12,5   1,234.5   1.234,5
 *   dates       ISO 8601, RFC 2822, 01.12.2026 11:39 and 12/1/26 11:39 AM. A time without a zone is in UTC.
 *   times       seconds, and Unix time in ms, us or ns. Spreadsheet and Julian dates need --unit days.
 *   durations   seconds, 1m2.5s, PT12.5S, "1 day, 2:03:04", {"secs":1,"nanos":5}, and a unit in a name such as
 *               runtime_ms. Their unit defaults to --unit, unless that is days.
 */
#ifndef HARBINGER_LAB_TRACE_SPELLING_H
#define HARBINGER_LAB_TRACE_SPELLING_H

#include "lab/trace/convert_internal.h"

struct column_spelling {
    unsigned marks;     /* of enum value_mark, as its cells prove them */
    double least, most; /* of its plain numbers above 0; 0: it has none */
    bool has_fraction, has_stated_unit;
    double unit_us; /* 0: not known yet */
};

/* Zero it, and set `c`. */
struct spelling {
    struct conversion *c;
    struct column_spelling columns[CSV_FIELDS_MAX];
    unsigned marks;  /* of all columns */
    unsigned orders; /* of enum date_order, as the dates prove them */
    bool has_shift;
    int64_t
        shift_us; /* while the order is unknown: how much later the dates are with the day first */
};

/* A cell of the row at hand, trimmed; empty if the row is shorter. */
struct text spelling_cell(const struct spelling *s, int column);

/* Takes the row at hand as units, such as "[ms]" below a column's name. False if it is no such row. */
bool spelling_take_units(struct spelling *s);
void spelling_observe(struct spelling *s);
/* 0, or ERR_INVALID with the error set. */
int spelling_settle(struct spelling *s) MUST_CHECK;

enum { SPELLING_OK = ROW_N_REASONS };

/* Each reads a cell of the row at hand, and returns SPELLING_OK, the enum row_reason why it cannot be read, or
 * ERR_INVALID with the error set if it is ambiguous. */
int spelling_moment(struct spelling *s, int column, int64_t *out_us) MUST_CHECK;
/* If the cell is a number without a unit, this also sets *plain_us, even when it is out of range. It may be NULL. */
int spelling_duration(struct spelling *s, int column, int64_t *out_us, double *plain_us) MUST_CHECK;
int spelling_size(struct spelling *s, int column, uint64_t *out) MUST_CHECK;

#endif
