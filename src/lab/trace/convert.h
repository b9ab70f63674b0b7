/*
 * Foreign logs into jobs: the Standard Workload Format, tables with a header row (Azure Functions
 * 2021, Huawei Cloud requests, Harbinger's own messages.tsv, any CSV), JSON, key=value lines, and workers' logs.
 *
 * The result is in order of arrival and begins at 0 (trace_set_arrange). A key is made of one
 * field, or of several joined by "/"; a "/" or "%" inside one of several is written %2F and %25. A
 * key, producer or tenant of more than 128 bytes becomes a label, "~" and 16 hexadecimal digits of its
 * hash, the same in every file.
 *
 * The published tables are read as follows. Azure has end_timestamp and duration, with the key app,func. Huawei has the
 * key funcName,userID,pool, where pool is podID without its number. messages.tsv gives submit_ns and handler_ms, from
 * the rows in which done is 1.
 *
 * A log may have 250 million jobs, 16,777,216 keys and as many producers and tenants, 4 GiB of fields, and times of up
 * to 100 years. A line, a row, a JSON object or an entry of an export may have 16 MiB. Memory depends on the number of
 * jobs, and not on the size or the order of the log.
 */
#ifndef HARBINGER_LAB_TRACE_CONVERT_H
#define HARBINGER_LAB_TRACE_CONVERT_H

#include "base/date.h"
#include "lab/trace/input.h"
#include "lab/trace/rows.h"
#include "lab/trace/set.h"
#include "lab/trace/value.h"

enum {
    CONVERT_ROW_BYTES = 16 * 1024 * 1024, /* of a line, a table's row or a JSON object */
    CONVERT_JOBS_MAX = 250 * 1000 * 1000,
};

/* The key of a job whose row has none. */
#define CONVERT_NO_KEY "(none)"

enum convert_syntax {
    CONVERT_TABLE,
    CONVERT_SWF,
    CONVERT_JSON,
    CONVERT_LOGFMT,
    CONVERT_WORKER_LOG,
    CONVERT_ANY
};

enum convert_unit {
    CONVERT_DETECT,
    CONVERT_NS,
    CONVERT_US,
    CONVERT_MS,
    CONVERT_S,
    CONVERT_MIN,
    CONVERT_H,
    CONVERT_DAYS, /* as spreadsheets count: a date is the days since 1899-12-30, or a Julian day */
};

/*
 * What to take from where. convert_options_for fills in the defaults of a format; every text may be
 * replaced, or NULL where the column is optional. Texts are borrowed. Lists are separated by
 * commas.
 */
struct convert_options {
    enum convert_syntax syntax;
    const char *encoding; /* a name of iconv; NULL: detect it */
    bool guess;           /* look for the columns that are NULL under their usual names */
    bool force;           /* accept a result that is not plausible */

    const char *key;      /* columns, at least one */
    const char *producer; /* columns; NULL: none */
    const char *tenant;   /* columns; NULL: none */
    const char *fields;   /* columns; NULL: none */
    const char *size;     /* column; NULL: none */

    /* SWF only: leave out what is not known to run on one processor. */
    bool serial;

    /* Tables and JSON. A job arrived at `arrival`, else at `start`, else at end - cost. It took `duration`, else
     * from `start` or `arrival` to `end`. */
    char separator; /* 0: detect it */
    enum date_order date_order;
    enum value_mark mark;
    const char *arrival, *start, *end, *cost, *duration;
    const char
        *pod; /* column; the field "pool" is this one without its last "-NUMBER". NULL: none */
    const char *done; /* column; rows that do not say 1 there are left out. NULL: none */
    enum convert_unit arrival_unit;  /* of `arrival`, `start` and `end` */
    enum convert_unit duration_unit; /* of `duration` and `cost` */
};

/* "swf", "azure", "huawei", "results", "csv", "json", "logfmt", "worker-log" (also named "celery-log"), or "auto" for any of the last four.
 * False when there is no such format. */
bool convert_options_for(const char *format, struct convert_options *out);

/* "ns", "us", "ms", "s", "min", "h", "days". */
bool convert_unit_of(const char *text, enum convert_unit *out);

/*
 * Reads all of the input into the empty set. 0; or negative, *e naming file and line: the input's
 * errors, ERR_INVALID (no text, no such column, an ambiguous value, a strict row, an implausible result), ERR_NOMEM,
 * ERR_SYSTEM (the temporary file of a long worker's log). `rows` says what became of them, and calls its `progress` now and then.
 */
int convert_read(struct trace_set *out, struct input *in, const struct convert_options *o,
                 struct rows *rows, struct err *e) MUST_CHECK;

#endif
