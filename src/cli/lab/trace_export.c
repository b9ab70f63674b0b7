/* harbinger trace export: prints the jobs of a trace as CSV, for other programs. */
#include "cli/common/cli.h"
#include "cli/lab/trace.h"
#include "lab/trace/csv.h"
#include "lab/trace/value.h"

#include <inttypes.h>
#include <string.h>

const struct command_option cli_trace_export_options[] = {
    {0},
};

/* Whether a spreadsheet would evaluate the name. A number is no formula, and neither is a key without a producer, "-" or
 * "-/KIND", so other programs get those as they are. */
static bool is_formula(struct text name)
{
    double number;
    if (name.p[0] == '-' && (name.n == 1 || name.p[1] == '/'))
        return false;
    return strchr("=+-@", name.p[0]) != NULL && value_plain(name, &number) < 0;
}

/* Names are always quoted. They contain no control characters, so each job stays on one line. */
static void print_name(struct text name)
{
    fputs(is_formula(name) ? "\"" CSV_TEXT_MARK : "\"", stdout);
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] == '"')
            putchar('"');
        putchar(name.p[i]);
    }
    putchar('"');
}

static void print_seconds(int64_t us)
{
    printf(",%" PRId64 ".%06" PRId64, us / 1000000, us % 1000000);
}

/* Prints the names of the job's fields, or their values. */
static void print_fields(const struct trace_reader *r, const struct trace_job *job, bool names)
{
    for (struct text row = field_rows_get(trace_field_rows(r), job->fields); row.n > 0;) {
        struct text name = text_cut(&row, '\t'), value = text_cut(&row, '\t');
        putchar(',');
        struct text cell = names ? name : value;
        if (cell.p != NULL && cell.n > 0)
            print_name(cell);
    }
    putchar('\n');
}

static void print_job(const struct trace_reader *r, const struct trace_job *job)
{
    print_name(trace_key(r, job->key));
    print_seconds(job->arrival_us);
    print_seconds(job->duration_us);
    putchar(',');
    if (job->producer != TRACE_NO_PRODUCER)
        print_name(trace_producer(r, job->producer));
    putchar(',');
    if (job->size != TRACE_NO_SIZE)
        printf("%" PRIu64, job->size);
    if (trace_allows_tenants(r))
        putchar(',');
    if (job->tenant != TRACE_NO_TENANT)
        print_name(trace_tenant(r, job->tenant));
    print_fields(r, job, false);
}

int cli_trace_export(struct args *w)
{
    struct trace_reader *reader;
    struct trace_job job = {0};
    struct err e;
    if (w->n_operands != 1)
        return args_usage(w, "name one trace, or - for standard input");
    if (trace_open(&reader, w->operands[0], &e) < 0)
        return cli_failed(&e);
    printf("key,arrival,duration,producer,size%s", trace_allows_tenants(reader) ? ",tenant" : "");
    int code = trace_next(reader, &job, &e);
    print_fields(reader, &job, true);
    for (; code > 0; code = trace_next(reader, &job, &e))
        print_job(reader, &job);
    trace_close(reader);
    return code < 0 ? cli_failed(&e) : CLI_OK;
}
