/* harbinger trace convert: a foreign log as a trace. */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/lab/recorded.h"
#include "cli/lab/trace.h"
#include "lab/trace/adverse.h"

#include <inttypes.h>
#include <string.h>

const struct command_option cli_trace_convert_options[] = {
    TRACE_LOAD_OPTIONS,
    RECORDED_OPTIONS,
    {"shuffle", "SEED", "shuffle the durations, so that keys no longer predict them"},
    {"flip", "SHARE", "after this fraction of the time, swap the names of short and long keys"},
    {"out", "FILE", "where the trace goes [standard output]; gzip if it ends in .gz"},
    {"json", NULL, "print the row counts as one JSON object; needs --out FILE"},
    {0},
};

static int report_json(const struct trace_set *set, const struct rows *rows)
{
    json_t *all = json_pack("{s:I, s:I, s:I, s:o}", "jobs", (json_int_t)set->n, "keys",
                            (json_int_t)set->keys.n, "producers", (json_int_t)set->producers.n,
                            "rows", cli_trace_rows_json(rows));
    if (set->tenants.n > 0)
        json_object_set_new(all, "tenants", json_integer(set->tenants.n));
    return cli_trace_print_json(all);
}

static int report(const struct args *w, const struct trace_set *set, const struct rows *rows)
{
    if (args_given(w, "json"))
        return report_json(set, rows);
    fprintf(stderr, "%zu jobs, %" PRIu32 " keys", set->n, set->keys.n);
    if (args_given(w, "tenant") || set->tenants.n > 0)
        fprintf(stderr, ", %" PRIu32 " tenants", set->tenants.n);
    fputc('\n', stderr);
    cli_trace_print_rows(stderr, rows);
    return CLI_OK;
}

static int transform(const struct args *w, struct trace_set *set)
{
    uint64_t seed = 0;
    double share;
    if (args_given(w, "shuffle")) {
        if (!args_number(w, "shuffle", 0, UINT64_MAX, &seed))
            return CLI_USAGE;
        trace_shuffle(set, seed);
    }
    if (!args_given(w, "flip"))
        return CLI_OK;
    const char *text = args_text(w, "flip", "");
    if (num_parse_double(text, strlen(text), &share) < 0 || !(share >= 0 && share <= 1))
        return args_usage(w, "--flip: '%s' is not a fraction from 0 to 1", text);
    return trace_flip(set, share) == 0 ? CLI_OK : cli_no_memory();
}

int cli_trace_convert(struct args *w)
{
    const char *out = args_text(w, "out", "-");
    struct trace_set set;
    struct rows rows;
    if (args_given(w, "json") && strcmp(out, "-") == 0)
        return args_usage(w, "--json and the trace cannot both go to standard output: --out FILE");
    int code = cli_trace_load(w, &set, &rows);
    if (code == CLI_OK)
        code = transform(w, &set);
    if (code == CLI_OK)
        code = cli_trace_save(w, &set, out);
    if (code == CLI_OK)
        code = report(w, &set, &rows);
    trace_set_fini(&set);
    return code;
}
