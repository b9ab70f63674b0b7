/*
 * Exercises the reader of recordings (src/lab/recording).
 *
 * What is accepted is in order and in range, its names are printable, and it becomes a trace of as many jobs.
 */
#include "fuzz/target.h"
#include "lab/recording/read.h"

#include <jansson.h>
#include <stdlib.h>

static void must(bool yes)
{
    if (!yes)
        abort();
}

static void check_column(const struct job_table *t, int column)
{
    struct job_choice choice = {.key = {.columns = {column, JOB_TABLE_KIND}, .n = 2},
                                .producer = {.columns = {column}, .n = 1},
                                .fields = job_table_all_fields(t),
                                .size = column};
    struct trace_set set;
    json_t *name = json_string(t->columns[column].name);
    must(name != NULL);
    json_decref(name);
    trace_set_init(&set);
    must(job_table_to_set(t, t->n, &choice, &set) == 0 && set.n == t->n);
    trace_set_fini(&set);
}

static void check_table(const struct job_table *t)
{
    for (size_t i = 0; i < t->n; i++) {
        must(t->rows[i].arrival_us >= (i > 0 ? t->rows[i - 1].arrival_us : 0));
        must(t->rows[i].arrival_us <= TRACE_MAX_US);
        must(t->rows[i].duration_us >= 0 && t->rows[i].duration_us <= TRACE_MAX_US);
    }
    for (int column = 0; column < t->n_columns; column++)
        check_column(t, column);
}

static void read_queue(const char *queue, const uint8_t *data, size_t size)
{
    struct rows rows = {0};
    struct recording_query query = {.queue = queue, .rows = &rows};
    struct job_table table;
    struct input *in;
    struct err e;
    if (input_open_bytes(&in, "input", data, size, &e) < 0)
        return;
    must(job_table_init(&table) == 0);
    if (recording_read_input(in, &query, &table, &e) == 0) {
        must(rows.taken == table.n);
        check_table(&table);
    }
    job_table_fini(&table);
    input_close(in);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_queue(NULL, data, size);
    read_queue("jobs", data, size);
    return 0;
}
