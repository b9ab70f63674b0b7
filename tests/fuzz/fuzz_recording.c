/*
 * Exercises the reader of recordings (src/lab/recording).
 *
 * What is accepted is in order and in range, its names are printable, and it becomes a trace of as many jobs.
 */
#include "fuzz/target.h"
#include "lab/recording/read.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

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

static void read_queue(const char *queue, const char *path)
{
    struct rows rows = {0};
    struct recording_query query = {.queue = queue, .rows = &rows};
    struct job_table table;
    struct err e;
    must(job_table_init(&table) == 0);
    if (recording_read(path, &query, &table, &e) == 0) {
        must(rows.taken == table.n);
        check_table(&table);
    }
    job_table_fini(&table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[32];
    int fd = memfd_create("recording", MFD_CLOEXEC);
    must(fd >= 0 && write(fd, data, size) == (ssize_t)size);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    read_queue(NULL, path);
    read_queue("jobs", path);
    close(fd);
    return 0;
}
