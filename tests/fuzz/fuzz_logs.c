/*
 * Exercises the readers of job logs in src/lab/trace whose format is detected: encodings, wrappers, separated and aligned
 * tables with their dates and numbers, JSON, key=value pairs, workers' logs, and the exports of log services. The input is
 * the file as it is. It is also read as a worker's log, which takes damaged exports past the detection.
 *
 * What is accepted is in order and in range, and every job is counted as a row.
 */
#include "fuzz/target.h"
#include "lab/trace/convert.h"

#include <stdlib.h>
#include <string.h>

static void must(bool yes)
{
    if (!yes)
        abort();
}

static void check(const struct trace_set *set, const struct rows *rows)
{
    must(rows->taken == set->n);
    for (size_t i = 0; i < set->n; i++) {
        const struct trace_job *j = &set->jobs[i];
        must(j->arrival_us >= (i > 0 ? j[-1].arrival_us : 0) && j->arrival_us <= 2 * TRACE_MAX_US);
        must(j->duration_us >= 0 && j->duration_us <= TRACE_MAX_US);
        must(j->key < set->keys.n && names_valid(set->keys.texts[j->key]));
        must(j->tenant <= set->tenants.n);
    }
}

static void read_as(const char *format, const uint8_t *data, size_t size)
{
    struct convert_options o;
    struct trace_set set;
    struct rows rows = {0};
    struct input *in;
    struct err e = {0};
    must(convert_options_for(format, &o));
    if (size > 0 && memmem(data, size, "tenant", strlen("tenant")) != NULL)
        o.tenant = "tenant";
    if (input_open_bytes(&in, "input", data, size, &e) < 0)
        return;
    trace_set_init(&set);
    int r = convert_read(&set, in, &o, &rows, &e);
    must(r == 0 || (r < 0 && e.msg[0] != '\0'));
    if (r == 0)
        check(&set, &rows);
    input_close(in);
    trace_set_fini(&set);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_as("auto", data, size);
    read_as("worker-log", data, size);
    return 0;
}
