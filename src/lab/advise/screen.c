#include "lab/advise/screen.h"

#include <math.h>
#include <stdlib.h>

/* A value must come this often on average, or its key never has an estimate worth using. */
#define LEAST_JOBS_PER_VALUE 4
#define NEARLY_ALL           0.95
/* In standard deviations. A random field exceeds it about once in three million tests. */
#define BEYOND_CHANCE 5.0

/* Compares rows that are far apart, because concurrent producers shuffle neighbouring ids. */
static bool is_counter(const struct job_table *t, size_t n_rows, int column)
{
    size_t lag = n_rows / 20 + 1, n_pairs = 0, n_rising = 0;
    for (size_t row = 0; row + lag < n_rows; row++) {
        uint64_t early = job_table_size(t, row, column),
                 late = job_table_size(t, row + lag, column);
        if (early != TRACE_NO_SIZE && late != TRACE_NO_SIZE) {
            n_pairs++;
            n_rising += late > early;
        }
    }
    return (double)n_rising > NEARLY_ALL * (double)n_pairs;
}

int screen_shape(const struct job_table *t, size_t n_rows, int column, size_t max_values,
                 struct field_shape *out)
{
    const struct job_column *c = &t->columns[column];
    bool *seen = calloc((size_t)c->values.n + 1, sizeof *seen);
    size_t n_sizes = 0, n_unknown = 0;
    uint32_t unknown = names_find(&c->values, text_of("-1")); /* the usual mark in logs */
    if (seen == NULL)
        return ERR_NOMEM;
    *out = (struct field_shape){0};
    for (size_t row = 0; row < n_rows; row++) {
        if (c->cells[row] == JOB_TABLE_ABSENT)
            continue;
        out->n_present++;
        out->n_values += !seen[c->cells[row]];
        seen[c->cells[row]] = true;
        n_sizes += job_table_size(t, row, column) != TRACE_NO_SIZE;
        n_unknown += c->cells[row] == unknown;
    }
    free(seen);
    out->is_constant = out->n_values + (out->n_present < n_rows) <= 1;
    out->has_many_values =
        out->n_values > max_values || out->n_values * LEAST_JOBS_PER_VALUE > out->n_present;
    out->is_number =
        n_sizes > 0 && (double)(n_sizes + n_unknown) >= NEARLY_ALL * (double)out->n_present;
    out->is_counter = out->is_number && is_counter(t, n_rows, column);
    return 0;
}

/* ---- analysis of variance ---- */

struct sample {
    uint64_t group; /* by the given columns */
    uint32_t value; /* of the column under test */
    double log_duration;
};

static int by_group_and_value(const void *a, const void *b)
{
    const struct sample *x = a, *y = b;
    if (x->group != y->group)
        return x->group < y->group ? -1 : 1;
    return (x->value > y->value) - (x->value < y->value);
}

/* Returns the sum of squares around the means of the classes, and counts those. */
static double scatter(const struct sample *v, size_t n, bool by_value, size_t *n_classes)
{
    double squares = 0, mean = 0;
    size_t n_members = 0;
    *n_classes = 0;
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || v[i].group != v[i - 1].group || (by_value && v[i].value != v[i - 1].value)) {
            ++*n_classes;
            n_members = 0;
            mean = 0;
        }
        double step = v[i].log_duration - mean;
        mean += step / (double)++n_members;
        squares += step * (v[i].log_duration - mean);
    }
    return squares;
}

/* The F test of the nested classes, with Paulson's normal approximation of the F distribution. */
static bool is_beyond_chance(const struct sample *v, size_t n)
{
    size_t n_coarse, n_fine;
    double coarse = scatter(v, n, false, &n_coarse), fine = scatter(v, n, true, &n_fine);
    if (n_fine == n_coarse || n_fine == n || coarse - fine < 1e-9)
        return false;
    double added = (double)(n_fine - n_coarse), left = (double)(n - n_fine);
    double root = cbrt(((coarse - fine) / added) / (fmax(fine, 1e-12) / left));
    double a = 2 / (9 * added), b = 2 / (9 * left);
    return ((1 - b) * root - (1 - a)) / sqrt(b * root * root + a) > BEYOND_CHANCE;
}

static uint32_t cell_of(const struct job_table *t, size_t row, int column)
{
    return column != JOB_TABLE_NONE ? t->columns[column].cells[row] : JOB_TABLE_ABSENT;
}

static uint32_t bin_of(uint64_t size)
{
    if (size == TRACE_NO_SIZE)
        return JOB_TABLE_ABSENT;
    return size > 0 ? 64 - (uint32_t)__builtin_clzll(size) : 0;
}

int screen_tells_durations(const struct job_table *t, size_t n_rows, const int given[2], int column,
                           bool as_size)
{
    struct sample *v = calloc(n_rows + 1, sizeof *v);
    if (v == NULL)
        return ERR_NOMEM;
    for (size_t row = 0; row < n_rows; row++)
        v[row] = (struct sample){
            .group = (uint64_t)cell_of(t, row, given[0]) << 32 | cell_of(t, row, given[1]),
            .value = as_size ? bin_of(job_table_size(t, row, column)) : cell_of(t, row, column),
            .log_duration = log1p((double)t->rows[row].duration_us)};
    qsort(v, n_rows, sizeof *v, by_group_and_value);
    bool tells = is_beyond_chance(v, n_rows);
    free(v);
    return tells;
}
