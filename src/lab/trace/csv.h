/* A row of separated fields, as in RFC 4180. Blanks around a field are dropped, and a quote inside an unquoted field
 * is an ordinary character. */
#ifndef HARBINGER_LAB_TRACE_CSV_H
#define HARBINGER_LAB_TRACE_CSV_H

#include "base/buf.h"
#include "base/text.h"
#include "lab/trace/lines.h"

enum { CSV_FIELDS_MAX = 1024 };
enum { CSV_OPEN = 1 };

/* At the start of a quoted field, this makes a spreadsheet take the field as text, and csv_split drops it. An apostrophe alone
 * would do for the spreadsheet, but a name may begin with one. No name has a tab, so no name is mistaken for the mark. */
#define CSV_TEXT_MARK "'\t"

struct csv {
    struct text fields[CSV_FIELDS_MAX]; /* in the row, or in `unquoted` */
    size_t n;                           /* fields beyond the limit are not there */
    struct buf unquoted;                /* fields that were quoted, without their quotes */
};

/* Whether a row ends with this line: 0 if so, CSV_OPEN if a quoted field goes on in the next line, ERR_INVALID if text
 * follows a closing quote. `in_quotes`: the line before was CSV_OPEN. */
int csv_scan(struct text line, char separator, bool in_quotes) MUST_CHECK;

/* 0, ERR_NOMEM, or ERR_INVALID when a quote does not end or something follows it. The fields are valid as long
 * as the row and until the next call. */
int csv_split(struct csv *c, struct text row, char separator) MUST_CHECK;

/* The fields of a line that blanks separate; no quotes. */
void csv_split_blanks(struct csv *c, struct text line);

void csv_fini(struct csv *c);

#endif
