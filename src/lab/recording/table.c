#include "lab/recording/table.h"

#include "base/num.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

int job_table_init(struct job_table *t)
{
    static const char *const names[JOB_TABLE_FIELDS] = {
        [JOB_TABLE_PRODUCER] = "producer", [JOB_TABLE_KIND] = "kind", [JOB_TABLE_SIZE] = "size"};
    *t = (struct job_table){0};
    for (int i = 0; i < JOB_TABLE_FIELDS; i++)
        if (job_table_column(t, text_of(names[i])) < 0)
            return ERR_NOMEM;
    return 0;
}

void job_table_fini(struct job_table *t)
{
    for (int i = 0; i < t->n_columns; i++) {
        free(t->columns[i].name);
        free(t->columns[i].cells);
        names_fini(&t->columns[i].values);
    }
    free(t->rows);
    *t = (struct job_table){0};
}

/* ---- columns and rows ---- */

int job_table_find(const struct job_table *t, struct text name)
{
    for (int i = 0; i < t->n_columns; i++)
        if (text_equal(text_of(t->columns[i].name), name))
            return i;
    return JOB_TABLE_NONE;
}

int job_table_column(struct job_table *t, struct text name)
{
    int found = job_table_find(t, name);
    if (found != JOB_TABLE_NONE)
        return found;
    if (t->n_columns == JOB_TABLE_MAX_COLUMNS)
        return ERR_INVALID;
    struct job_column c = {.name = strndup(name.p, name.n),
                           .cells = calloc(t->cap + 1, sizeof *c.cells)};
    if (c.name == NULL || c.cells == NULL) {
        free(c.name);
        free(c.cells);
        return ERR_NOMEM;
    }
    for (size_t row = 0; row < t->n; row++)
        c.cells[row] = JOB_TABLE_ABSENT;
    names_init(&c.values);
    t->columns[t->n_columns] = c;
    return t->n_columns++;
}

static int grow(struct job_table *t)
{
    size_t cap = t->cap > 0 ? 2 * t->cap : 256;
    struct job_times *rows = reallocarray(t->rows, cap, sizeof *rows);
    if (rows == NULL)
        return ERR_NOMEM;
    t->rows = rows;
    for (int i = 0; i < t->n_columns; i++) {
        uint32_t *cells = reallocarray(t->columns[i].cells, cap, sizeof *cells);
        if (cells == NULL)
            return ERR_NOMEM;
        t->columns[i].cells = cells;
    }
    t->cap = cap;
    return 0;
}

int job_table_add(struct job_table *t, struct job_times times)
{
    if (t->n == t->cap && grow(t) < 0)
        return ERR_NOMEM;
    for (int i = 0; i < t->n_columns; i++)
        t->columns[i].cells[t->n] = JOB_TABLE_ABSENT;
    t->rows[t->n++] = times;
    return 0;
}

int job_table_put(struct job_table *t, size_t row, int column, struct text value)
{
    struct job_column *c = &t->columns[column];
    return names_valid(value) ? names_add(&c->values, value, &c->cells[row], NULL) : 0;
}

static struct text cell_of(const struct job_table *t, size_t row, int column)
{
    const struct job_column *c = &t->columns[column];
    return c->cells[row] != JOB_TABLE_ABSENT ? c->values.texts[c->cells[row]] : (struct text){0};
}

/* Returns the cell as a size, or TRACE_NO_SIZE if it is absent, negative or no number. */
static uint64_t job_table_size(const struct job_table *t, size_t row, int column)
{
    struct text cell = column != JOB_TABLE_NONE ? cell_of(t, row, column) : (struct text){0};
    double v;
    bool is_size = cell.n > 0 && num_parse_double(cell.p, cell.n, &v) == 0 && v >= 0 && v < 0x1p63;
    return is_size ? (uint64_t)v : TRACE_NO_SIZE;
}

uint64_t job_table_mean_body(const struct job_table *t)
{
    double sum = 0;
    for (size_t row = 0; row < t->n; row++) {
        uint64_t size = job_table_size(t, row, JOB_TABLE_SIZE);
        sum += size != TRACE_NO_SIZE ? (double)size : 0;
    }
    return (uint64_t)fmax(1, fmin(sum / (double)t->n, 0x1p40));
}

/* ---- order ---- */

struct job_table_place {
    struct job_times times;
    size_t row;
};

static int by_arrival(const void *a, const void *b)
{
    const struct job_table_place *x = a, *y = b;
    if (x->times.arrival_us != y->times.arrival_us)
        return x->times.arrival_us < y->times.arrival_us ? -1 : 1;
    return (x->row > y->row) - (x->row < y->row);
}

static void move_rows(struct job_table *t, const struct job_table_place *places, size_t n,
                      uint32_t *scratch)
{
    for (int c = 0; c < t->n_columns; c++) {
        for (size_t i = 0; i < n; i++)
            scratch[i] = t->columns[c].cells[places[i].row];
        memcpy(t->columns[c].cells, scratch, n * sizeof *scratch);
    }
    for (size_t i = 0; i < n; i++) {
        t->rows[i] = places[i].times;
        t->rows[i].arrival_us -= places[0].times.arrival_us;
    }
    t->n = n;
}

int job_table_arrange(struct job_table *t, size_t most)
{
    struct job_table_place *places = calloc(t->n + 1, sizeof *places);
    uint32_t *scratch = calloc(t->n + 1, sizeof *scratch);
    int r = places != NULL && scratch != NULL ? 0 : ERR_NOMEM;
    if (r == 0) {
        size_t n = 0;
        for (size_t row = 0; row < t->n; row++)
            if (t->rows[row].duration_us >= 0)
                places[n++] = (struct job_table_place){t->rows[row], row};
        qsort(places, n, sizeof *places, by_arrival);
        size_t skipped = n > most ? n - most : 0;
        move_rows(t, places + skipped, n - skipped, scratch);
    }
    free(places);
    free(scratch);
    return r;
}

/* ---- as a trace ---- */

enum { JOINED_BYTES = JOB_PART_MAX_COLUMNS * (3 * TRACE_NAME_BYTES + 1) + 1 };

static struct text join(const struct job_table *t, size_t row, const struct job_part *part,
                        char out[JOINED_BYTES])
{
    static const struct hash_seed seed = {1, 2}; /* a label is the same in every run */
    size_t n = 0;
    for (int i = 0; i < part->n; i++) {
        struct text cell = cell_of(t, row, part->columns[i]);
        if (i > 0)
            out[n++] = '/';
        for (size_t k = 0; k < cell.n; k++) {
            if (cell.p[k] == '/' || cell.p[k] == '%')
                n += (size_t)snprintf(out + n, 4, "%%%02X", (unsigned)cell.p[k]);
            else
                out[n++] = cell.p[k];
        }
    }
    if (n > TRACE_NAME_BYTES)
        n = (size_t)snprintf(out, JOINED_BYTES, "~%016" PRIx64, hash_bytes(&seed, out, n));
    return (struct text){out, n};
}

static struct text text_of_part(const struct job_table *t, size_t row, const struct job_part *part,
                                char scratch[JOINED_BYTES])
{
    struct text cell = {0};
    if (part->n > 1 && !part->first_only)
        return join(t, row, part, scratch);
    for (int i = 0; i < part->n && cell.n == 0; i++)
        cell = cell_of(t, row, part->columns[i]);
    return cell;
}

struct job_part job_table_all_fields(const struct job_table *t)
{
    struct job_part part = {0};
    for (int i = JOB_TABLE_SIZE; i < t->n_columns && part.n < JOB_PART_MAX_COLUMNS; i++)
        part.columns[part.n++] = i;
    return part;
}

static int store_fields(const struct job_table *t, size_t row, const struct job_part *part,
                        struct buf *rows, uint32_t *out)
{
    struct field_row fields;
    fields.n = 0;
    for (const int *at = part->columns; at < part->columns + part->n; at++)
        field_row_add(&fields, text_of(*at == JOB_TABLE_SIZE ? "body" : t->columns[*at].name),
                      cell_of(t, row, *at));
    return field_rows_store(rows, (struct text){fields.text, fields.n}, out);
}

int job_table_to_set(const struct job_table *t, size_t n_rows, const struct job_choice *choice,
                     struct trace_set *out)
{
    char scratch[JOINED_BYTES];
    int r = 0;
    for (size_t row = 0; row < n_rows && r == 0; row++) {
        struct trace_job job = {.arrival_us = t->rows[row].arrival_us,
                                .duration_us = t->rows[row].duration_us,
                                .size = job_table_size(t, row, choice->size),
                                .producer = TRACE_NO_PRODUCER};
        struct text name = text_of_part(t, row, &choice->key, scratch);
        r = names_add(&out->keys, name.n > 0 ? name : text_of("-"), &job.key, NULL);
        name = text_of_part(t, row, &choice->producer, scratch);
        if (r == 0 && name.n > 0)
            r = names_add(&out->producers, name, &job.producer, NULL);
        name = text_of_part(t, row, &choice->tenant, scratch);
        if (r == 0 && name.n > 0) {
            r = names_add(&out->tenants, name, &job.tenant, NULL);
            job.tenant++;
        }
        if (r == 0 && choice->fields.n > 0)
            r = store_fields(t, row, &choice->fields, &out->field_rows, &job.fields);
        if (r == 0)
            r = trace_set_add(out, &job);
    }
    return r;
}
