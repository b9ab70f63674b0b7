/*
 * A table that is aligned for people to read, as by sqlite3 -column or -box, psql, mysql or column -t. Its cells have no
 * quotes and may contain blanks and bars, so a row is cut where the header has its gaps. Places count characters.
 */
#ifndef HARBINGER_LAB_TRACE_ALIGNED_H
#define HARBINGER_LAB_TRACE_ALIGNED_H

#include "lab/trace/csv.h"

struct aligned {
    const char *gap; /* what stands between two cells: a bar, or one or two blanks */
    size_t n_gaps;   /* 0: the table is not aligned */
    size_t places[CSV_FIELDS_MAX - 1];
};

/* Takes the gaps from a header whose names have bars or at least two blanks between them. False if it has none. */
bool aligned_from_header(struct aligned *a, struct text header);
/* Takes them from a rule such as "---- -----". False if the line is no such rule. */
bool aligned_from_rule(struct aligned *a, struct text rule);

/* Cuts a row at the gaps' places. False if something else stands in one of them. The fields point into the row. */
bool aligned_cut(const struct aligned *a, struct text row, struct csv *out) MUST_CHECK;
/* As aligned_cut. But wide characters and numbers that are aligned to the right move the gaps, so a row that cannot be
 * cut is split at the gaps that it has, if their number is right. */
bool aligned_split(const struct aligned *a, struct text row, struct csv *out) MUST_CHECK;

/* Whether the line is a rule of box-drawing characters. */
bool aligned_is_box_rule(struct text line);

#endif
