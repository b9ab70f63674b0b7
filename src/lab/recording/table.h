/* Jobs in memory with all of their fields. A trace is one choice of key, producer and size among those fields. */
#ifndef HARBINGER_LAB_RECORDING_TABLE_H
#define HARBINGER_LAB_RECORDING_TABLE_H

#include "lab/trace/set.h"

#define JOB_TABLE_ABSENT UINT32_MAX

/* The columns that every table has. The others are called fields. */
enum { JOB_TABLE_NONE = -1, JOB_TABLE_PRODUCER, JOB_TABLE_KIND, JOB_TABLE_SIZE, JOB_TABLE_FIELDS };
enum { JOB_TABLE_MAX_COLUMNS = 64, JOB_PART_MAX_COLUMNS = FIELD_ROW_COLUMNS };

struct job_times {
    int64_t arrival_us, duration_us;
};

struct job_column {
    char *name;
    struct names values;
    uint32_t *cells; /* by row: an index into `values`, or JOB_TABLE_ABSENT */
};

struct job_table {
    struct job_times *rows;
    size_t n, cap;
    struct job_column columns[JOB_TABLE_MAX_COLUMNS];
    int n_columns;
};

/* Each function that returns int gives 0 or ERR_NOMEM, unless it says otherwise. */

/* Call job_table_fini in any case. */
int job_table_init(struct job_table *t) MUST_CHECK;
void job_table_fini(struct job_table *t);

/* Returns the column's index, or JOB_TABLE_NONE. */
int job_table_find(const struct job_table *t, struct text name);
/* Finds or adds a column, and returns its index. ERR_INVALID means that the table has too many. */
int job_table_column(struct job_table *t, struct text name) MUST_CHECK;

/* Appends a row whose cells are absent. */
int job_table_add(struct job_table *t, struct job_times times) MUST_CHECK;
/* A value that is no valid name (names.h) leaves the cell absent. ERR_INVALID means too many different values. */
int job_table_put(struct job_table *t, size_t row, int column, struct text value) MUST_CHECK;

/* Removes the rows with a negative duration, sorts the others by arrival, and keeps the latest `most`. Arrivals then
 * count from the first one. */
int job_table_arrange(struct job_table *t, size_t most) MUST_CHECK;

/* Returns the mean length of a body in bytes, and at least 1. The table must have a row. */
uint64_t job_table_mean_body(const struct job_table *t);

/* The columns that make a key or a producer. */
struct job_part {
    int columns[JOB_PART_MAX_COLUMNS];
    int n;
    bool
        first_only; /* the first cell that is present counts; otherwise all are joined as convert.h describes */
};

struct job_choice {
    struct job_part key, producer; /* an absent key is "-" */
    struct job_part tenant;        /* may have no column */
    struct job_part fields;        /* the same */
    int size;                      /* may be JOB_TABLE_NONE */
};

/* The body's length and the first fields, as many as a part has room for. */
struct job_part job_table_all_fields(const struct job_table *t);

/* Adds the first `n_rows` rows to the empty set. ERR_INVALID means too many different keys, or too many fields. */
int job_table_to_set(const struct job_table *t, size_t n_rows, const struct job_choice *choice,
                     struct trace_set *out) MUST_CHECK;

#endif
