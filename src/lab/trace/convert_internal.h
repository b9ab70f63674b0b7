/* What the converters share; never included from another folder. */
#ifndef HARBINGER_LAB_TRACE_CONVERT_INTERNAL_H
#define HARBINGER_LAB_TRACE_CONVERT_INTERNAL_H

#include "lab/trace/convert.h"
#include "lab/trace/csv.h"
#include "lab/trace/overlap.h"
#include "lab/trace/plausible.h"

#include <limits.h>

enum { COLUMNS_MAX = FIELD_ROW_COLUMNS, NO_COLUMN = INT_MAX };

/* Which fields of a row make a text. */
struct columns {
    int index[COLUMNS_MAX];
    bool is_pool[COLUMNS_MAX]; /* convert_options.pod */
    int n;                     /* 0: there is none */
};

/* What tells a row from the others. */
struct row_identity {
    uint64_t digest; /* of all its cells, also those that are not read */
    bool has_id;
};

/* One conversion under way, and the row at hand. */
struct conversion {
    struct trace_set *set; /* NULL in a trial, which only finds the columns of a table or of JSON */
    const struct convert_options *options;
    struct rows *rows;
    struct lines lines;
    uint64_t line; /* where the row at hand begins */
    struct csv csv;
    struct row_identity identity;
    uint64_t n_repeated; /* lines and rows that were left out as copies of others */
    struct overlap running;
    struct plausible evidence;
    bool
        is_sparse; /* a row need not have every column, and may be about something other than a job */
    struct err *e;
    struct columns key, producer, tenant, fields, arrival, start, end, cost, duration, size, done;
    struct columns state, eta, id; /* only ever guessed */
    const struct text *names;      /* of the columns, for messages */
};

/* Skips the row at hand; `column` is the field to blame, NO_COLUMN for none. 0, or ERR_INVALID. */
int conversion_skip(struct conversion *c, enum row_reason reason, int column);

/* Each of these takes a value from the row at hand. 1; 0 when that skipped the row; negative when
 * that is an error. */
int conversion_decimal(struct conversion *c, int column, double *out);
/* Key, producer, tenant and fields. */
int conversion_names(struct conversion *c, struct trace_job *out);

/* Sets the error, with the file and the line of the row at hand. Returns ERR_INVALID. */
int conversion_refuse(struct conversion *c, const char *fmt, ...) PRINTF_LIKE(2, 3);
int conversion_no_memory(struct conversion *c);
/* Tells the user what was detected or assumed. */
void conversion_note(struct conversion *c, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Takes the job. 0, ERR_NOMEM, or ERR_INVALID beyond CONVERT_JOBS_MAX. */
int conversion_take(struct conversion *c, const struct trace_job *job);

int convert_swf(struct conversion *c);
int convert_table(struct conversion *c);
int convert_json(struct conversion *c);
int convert_logfmt(struct conversion *c);
int convert_worker_log(struct conversion *c, struct text sample);

/* Whether the options name a column that a worker's log lacks. Its only one is the key. */
bool convert_names_columns(const struct convert_options *o);

#endif
