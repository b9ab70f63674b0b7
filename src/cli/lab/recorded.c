#include "cli/lab/recorded.h"

#include "cli/common/cli.h"
#include "cli/lab/trace.h"
#include "lab/recording/sources.h"

#include <inttypes.h>

/* The commands that read recordings do not all have the same options. */
static const char *option_of(const struct args *w, const char *name)
{
    for (size_t i = 0; w->command->options[i].name != NULL; i++)
        if (strcmp(w->command->options[i].name, name) == 0)
            return w->values[i];
    return NULL;
}

bool cli_is_recording(const struct args *w)
{
    const char *format = option_of(w, "format");
    if (format != NULL)
        return strcmp(format, "recording") == 0;
    return w->n_operands == 1 && option_of(w, "generate") == NULL &&
           recording_is_at(w->operands[0]);
}

/* ---- reading ---- */

static void tell_row(void *ctx, const char *text)
{
    fprintf(stderr, "harbinger: %s\n", text);
}

static int refuse_empty(const char *path, const struct rows *rows)
{
    cli_trace_print_rows(stderr, rows);
    fprintf(stderr, "harbinger: %s has no job with a duration%s\n", path,
            rows->skipped[ROW_NO_DURATION] > 0
                ? "; workers must ack after the work, or report their durations"
                : "");
    return CLI_FAILED;
}

int cli_recording_read(const struct args *w, struct job_table *out, struct rows *rows,
                       struct recorded_name *queue)
{
    const char *path = w->n_operands > 0 ? w->operands[0] : "-";
    struct recording_query query = {
        .queue = option_of(w, "queue"), .vhost = option_of(w, "vhost"), .rows = rows};
    struct err e;
    *rows = (struct rows){.strict = option_of(w, "strict") != NULL, .tell = tell_row};
    if (job_table_init(out) < 0)
        return cli_no_memory();
    if (w->n_operands > 1)
        return args_usage(w, "unexpected argument '%s'; to read several files, name their folder",
                          w->operands[1]);
    if (recording_read(path, &query, out, &e) < 0)
        return cli_failed(&e);
    if (rows_bad(rows) > ROWS_TOLD)
        fprintf(stderr, "harbinger: and %" PRIu64 " more bad lines\n", rows_bad(rows) - ROWS_TOLD);
    *queue = query.found;
    return out->n > 0 ? CLI_OK : refuse_empty(path, rows);
}

/* ---- the choice of keys ---- */

static int refuse_field(const struct job_table *t, const char *who, struct text name)
{
    fprintf(stderr, "harbinger: %s: the recording has no field '%.*s'; it has", who, (int)name.n,
            name.p);
    for (int i = 0; i < t->n_columns; i++)
        fprintf(stderr, "%s %s", i > 0 ? "," : "", t->columns[i].name);
    fputs(". recorder.fields lists what harbingerd records.\n", stderr);
    return CLI_FAILED;
}

int cli_recording_size_column(const struct job_table *t, const struct conf *conf, int *column)
{
    char name[SOURCE_NAME_BYTES];
    *column = source_column(t, &conf->key.size);
    if (*column != JOB_TABLE_NONE || conf->key.size.kind == CONF_SOURCE_NONE)
        return CLI_OK;
    return refuse_field(t, "key.size", text_of(source_name(&conf->key.size, name)));
}

/* Leaves the part as it is if the flag is not given. */
static int take_part(const struct args *w, const struct job_table *t, const char *flag, int most,
                     struct job_part *part)
{
    struct text list = text_of(option_of(w, flag + strlen("--")));
    if (list.p == NULL)
        return CLI_OK;
    *part = (struct job_part){0};
    while (list.n > 0) {
        struct text name = text_cut(&list, ',');
        int column = job_table_find(t, name);
        if (column == JOB_TABLE_NONE)
            return refuse_field(t, flag, name);
        if (part->n == most)
            return args_usage(w, "%s: too many fields; the limit is %d", flag, most);
        part->columns[part->n++] = column;
    }
    return CLI_OK;
}

static int take_flags(const struct args *w, const struct job_table *t, struct job_choice *choice)
{
    static const char *const foreign[] = {"serial", "arrival",  "end",           "cost",
                                          "unit",   "duration", "duration-unit", "separator",
                                          "start",  "decimal",  "date-order",    "encoding"};
    struct job_part size = {.columns = {choice->size}, .n = 1};
    for (size_t i = 0; i < ARRAY_SIZE(foreign); i++)
        if (option_of(w, foreign[i]) != NULL)
            return args_usage(w, "a recording does not take --%s", foreign[i]);
    int code = take_part(w, t, "--key", JOB_PART_MAX_COLUMNS, &choice->key);
    if (code == CLI_OK)
        code = take_part(w, t, "--producer", JOB_PART_MAX_COLUMNS, &choice->producer);
    if (code == CLI_OK)
        code = take_part(w, t, "--tenant", JOB_PART_MAX_COLUMNS, &choice->tenant);
    if (code == CLI_OK)
        code = take_part(w, t, "--fields", JOB_PART_MAX_COLUMNS, &choice->fields);
    if (code == CLI_OK)
        code = take_part(w, t, "--size", 1, &size);
    choice->size = size.n > 0 ? size.columns[0] : JOB_TABLE_NONE;
    return code;
}

/* The tenant is known only if every source of fair.tenant was recorded. */
static struct job_part tenant_part(const struct job_table *t, const struct conf *conf)
{
    struct job_part part = sources_part(t, &conf->fair.tenant, JOB_TABLE_NONE);
    return part.n > 0 && part.columns[part.n - 1] != JOB_TABLE_NONE ? part : (struct job_part){0};
}

/* A simulation gets all recorded fields. A trace gets only those that --fields names. */
static int choose(const struct args *w, const struct job_table *t, const struct simulate *s,
                  struct job_choice *out)
{
    const struct conf *conf = s != NULL ? s->conf : NULL;
    int code = CLI_OK;
    *out = (struct job_choice){.key = {.columns = {JOB_TABLE_KIND}, .n = 1},
                               .producer = {.columns = {JOB_TABLE_PRODUCER}, .n = 1},
                               .size = JOB_TABLE_SIZE};
    if (s != NULL)
        out->fields = job_table_all_fields(t);
    if (conf != NULL) {
        out->key = sources_part(t, &conf->key.label, JOB_TABLE_KIND);
        out->producer = sources_part(t, &conf->key.producer, JOB_TABLE_PRODUCER);
        out->tenant = tenant_part(t, conf);
        if (conf->key.size.kind != CONF_SOURCE_NONE && option_of(w, "size") == NULL)
            code = cli_recording_size_column(t, conf, &out->size);
    }
    return code == CLI_OK ? take_flags(w, t, out) : code;
}

/* Sets *body_bytes to the mean length of a body if the set's sizes are something else, and otherwise to 0. */
static int load(const struct args *w, const struct simulate *s, struct trace_set *out,
                struct rows *rows, uint64_t *body_bytes)
{
    struct job_table table;
    struct job_choice choice = {0};
    struct recorded_name queue;
    int code = cli_recording_read(w, &table, rows, &queue);
    if (code == CLI_OK)
        code = choose(w, &table, s, &choice);
    int r = code == CLI_OK ? job_table_to_set(&table, table.n, &choice, out) : 0;
    if (r == ERR_INVALID)
        code = args_usage(w, "the fields make more than %d keys, producers or tenants",
                          TRACE_MAX_NAMES);
    else if (r < 0)
        code = cli_no_memory();
    *body_bytes = code == CLI_OK && choice.size != JOB_TABLE_SIZE ? job_table_mean_body(&table) : 0;
    job_table_fini(&table);
    return code;
}

int cli_recording_to_set(const struct args *w, struct trace_set *out, struct rows *rows)
{
    uint64_t body_bytes;
    return load(w, NULL, out, rows, &body_bytes);
}

int cli_recording_to_input(const struct args *w, struct simulate *s)
{
    struct rows rows;
    uint64_t body_bytes;
    s->input = (struct simulate_input){.name = w->n_operands > 0 ? w->operands[0] : "-",
                                       .has_history = true};
    trace_set_init(&s->input.set);
    int code = load(w, s, &s->input.set, &rows, &body_bytes);
    if (code != CLI_OK)
        return code;
    cli_trace_print_rows(stderr, &rows);
    for (unsigned i = 0; i < s->n_runs; i++)
        if (s->runs[i].o.intake.body_bytes == 0)
            s->runs[i].o.intake.body_bytes = body_bytes;
    return CLI_OK;
}
