/*
 * Tells which fields are worth a simulation.
 *
 * A queue near saturation amplifies small changes of order, so a key with a random part beats a good key in some
 * simulations. The screen keeps such fields out. It does not rank the others: a field that predicts better can still
 * schedule worse.
 */
#ifndef HARBINGER_LAB_ADVISE_SCREEN_H
#define HARBINGER_LAB_ADVISE_SCREEN_H

#include "lab/recording/table.h"

struct field_shape {
    size_t n_present, n_values; /* rows that have the field, and different values in them */
    bool is_constant;           /* all rows agree, also in whether they have it */
    bool has_many_values;       /* too many to learn each one's duration */
    bool is_number;             /* nearly all values can be sizes */
    bool is_counter; /* a number that grows with time, such as a sequence number or a timestamp */
};

/* Looks at the first `n_rows` rows. Returns 0 or ERR_NOMEM. */
int screen_shape(const struct job_table *t, size_t n_rows, int column, size_t max_values,
                 struct field_shape *out) MUST_CHECK;

/* Whether jobs that agree in the columns `given` (each may be JOB_TABLE_NONE) differ in their durations by `column`,
 * by more than chance explains. With `as_size` the column is binned as a size. Returns 1, 0 or ERR_NOMEM. */
int screen_tells_durations(const struct job_table *t, size_t n_rows, const int given[2], int column,
                           bool as_size) MUST_CHECK;

#endif
