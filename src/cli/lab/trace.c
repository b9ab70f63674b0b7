#include "cli/lab/trace.h"

#include "cli/common/cli.h"
#include "cli/common/progress.h"
#include "cli/lab/recorded.h"
#include "lab/trace/convert.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

static void show_progress(void *ctx, uint64_t n)
{
    progress_show("%" PRIu64 " rows", n);
}

static void tell_row(void *ctx, const char *text)
{
    progress_erase();
    fprintf(stderr, "harbinger: %s\n", text);
}

static const char *operand(const struct args *w)
{
    return w->n_operands > 0 ? w->operands[0] : "-";
}

static void tell_note(void *ctx, const char *text)
{
    progress_erase();
    fprintf(stderr, "harbinger: note: %s\n", text);
}

static int convert(const struct args *w, const struct convert_options *o, struct input *in,
                   struct trace_set *out, struct rows *rows)
{
    struct rows seen = {.strict = args_given(w, "strict"),
                        .tell = tell_row,
                        .progress = show_progress,
                        .note = tell_note};
    struct err e;
    int f = convert_read(out, in, o, &seen, &e);
    progress_erase();
    *rows = seen;
    if (f == 0 && rows_bad(rows) > ROWS_TOLD)
        fprintf(stderr, "harbinger: and %" PRIu64 " bad rows more\n", rows_bad(rows) - ROWS_TOLD);
    return f < 0 ? cli_failed(&e) : CLI_OK;
}

const char *cli_trace_load_option(const struct args *w)
{
    static const struct command_option all[] = {TRACE_LOAD_OPTIONS};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if (args_given(w, all[i].name))
            return all[i].name;
    return NULL;
}

/* Some options only make sense for some formats. */
static int check_options(const struct args *w, const char *format)
{
    bool native = strcmp(format, "trace") == 0, swf = strcmp(format, "swf") == 0;
    bool celery = strcmp(format, "celery-log") == 0, worker = strcmp(format, "worker-log") == 0;
    const struct {
        bool is_refused;
        const char *options[11]; /* NULL follows the last */
    } groups[] = {
        {strcmp(format, "json") == 0 || strcmp(format, "logfmt") == 0, {"separator"}},
        {native || swf || celery || worker,
         {"arrival", "start", "end", "cost", "duration", "unit", "duration-unit", "separator",
          "decimal"}},
        {native || swf, {"date-order"}},
        {native || celery, {"key", "producer", "tenant", "fields", "size"}},
        {native, {"encoding", "strict", "force"}},
    };
    if (!swf && args_given(w, "serial"))
        return args_usage(w, "--serial needs --format swf");
    for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
        for (const char *const *option = groups[i].options; *option != NULL; option++)
            if (groups[i].is_refused && args_given(w, *option))
                return args_usage(w, "--format %s does not take --%s", format, *option);
    return CLI_OK;
}

static int take_unit(const struct args *w, const char *option, enum convert_unit *inout)
{
    const char *text = args_text(w, option, NULL);
    if (text != NULL && !convert_unit_of(text, inout))
        return args_usage(w, "--%s: '%s' is not one of ns, us, ms, s, min, h, days", option, text);
    return CLI_OK;
}

static int take_separator(const struct args *w, char *inout)
{
    const char *text = args_text(w, "separator", NULL);
    if (text == NULL)
        return CLI_OK;
    if (strcmp(text, "tab") == 0)
        text = "\t";
    if (strlen(text) != 1 || *text == '"')
        return args_usage(w, "--separator: '%s' is not one character, and not \"", text);
    *inout = *text;
    return CLI_OK;
}

/* 1 or 2 for the first or the second word, 0 without the option, -1 for another word. */
static int choice_of(const struct args *w, const char *option, const char *first,
                     const char *second)
{
    const char *text = args_text(w, option, NULL);
    if (text == NULL)
        return 0;
    if (strcmp(text, first) == 0 || strcmp(text, second) == 0)
        return strcmp(text, first) == 0 ? 1 : 2;
    (void)args_usage(w, "--%s: '%s' is neither %s nor %s", option, text, first, second);
    return -1;
}

static int take_spelling(const struct args *w, struct convert_options *o)
{
    int mark = choice_of(w, "decimal", "point", "comma");
    int order = mark < 0 ? -1 : choice_of(w, "date-order", "dmy", "mdy");
    if (order < 0)
        return CLI_USAGE;
    o->mark = (enum value_mark)mark;
    o->date_order = (enum date_order)order;
    o->encoding = args_text(w, "encoding", NULL);
    int code = take_unit(w, "unit", &o->arrival_unit);
    if (code == CLI_OK && args_given(w, "unit") && o->arrival_unit != CONVERT_DAYS)
        o->duration_unit = o->arrival_unit;
    if (code == CLI_OK)
        code = take_unit(w, "duration-unit", &o->duration_unit);
    return code == CLI_OK ? take_separator(w, &o->separator) : code;
}

/* The format's own options, with what the command line replaces. */
static int take_options(const struct args *w, struct convert_options *o)
{
    o->key = args_text(w, "key", o->key);
    o->producer = args_text(w, "producer", o->producer);
    o->tenant = args_text(w, "tenant", NULL);
    o->fields = args_text(w, "fields", NULL);
    o->size = args_text(w, "size", o->size);
    o->force = args_given(w, "force");
    o->serial = args_given(w, "serial");
    if (args_given(w, "arrival"))
        o->end = NULL;
    o->arrival = args_text(w, "arrival", o->arrival);
    o->start = args_text(w, "start", o->start);
    o->end = args_text(w, "end", o->end);
    o->duration = args_text(w, "duration", o->duration);
    o->cost = args_text(w, "cost", o->cost);
    return take_spelling(w, o);
}

/* Takes the input. */
static int read_trace(struct input *in, struct trace_set *out)
{
    struct trace_reader *r;
    struct err e;
    if (trace_open_input(&r, in, &e) < 0)
        return cli_failed(&e);
    int f = trace_set_read(out, r, &e);
    trace_close(r);
    return f < 0 ? cli_failed(&e) : CLI_OK;
}

/* The input is opened only once, because it may be a pipe. */
static int read_any(const struct args *w, const char *format, const struct convert_options *o,
                    struct trace_set *out, struct rows *rows)
{
    struct input *in;
    struct err e;
    if (input_open(&in, operand(w), &e) < 0)
        return cli_failed(&e);
    int is_trace = o->syntax == CONVERT_ANY ? trace_begins(in, &e) : strcmp(format, "trace") == 0;
    int code = is_trace < 0 ? cli_failed(&e) : is_trace ? check_options(w, "trace") : CLI_OK;
    if (code == CLI_OK && is_trace)
        return read_trace(in, out);
    if (code == CLI_OK)
        code = convert(w, o, in, out, rows);
    input_close(in);
    return code;
}

int cli_trace_load(const struct args *w, struct trace_set *out, struct rows *rows)
{
    const char *format = args_text(w, "format", "auto");
    struct convert_options o = {0};
    struct err e;
    trace_set_init(out);
    *rows = (struct rows){0};
    if (cli_is_recording(w))
        return cli_recording_to_set(w, out, rows);
    if (strcmp(format, "trace") != 0 && !convert_options_for(format, &o))
        return args_usage(w,
                          "--format: there is no format '%s'; use trace, csv, json, logfmt, "
                          "worker-log, celery-log, "
                          "recording, swf, azure, "
                          "huawei or results",
                          format);
    if (w->n_operands > 1)
        return args_usage(w, TRACE_ONE_FILE, w->operands[1]);
    int code = check_options(w, format);
    if (code == CLI_OK)
        code = take_options(w, &o);
    if (code == CLI_OK)
        code = read_any(w, format, &o, out, rows);
    if (code != CLI_OK || out->n > 0)
        return code;
    cli_trace_print_rows(stderr, rows);
    err_set(&e, ERR_INVALID, "%s: the file contains no job", operand(w));
    return cli_failed(&e);
}

static void print_kind(FILE *f, const struct rows *rows, bool bad, const char *name)
{
    const char *before = name;
    for (int i = 0; i < ROW_N_REASONS; i++) {
        if (rows->skipped[i] == 0 || row_reason_bad(i) != bad)
            continue;
        fprintf(f, "%s%" PRIu64 " %s", before, rows->skipped[i], row_reason_text(i));
        before = ", ";
    }
    if (before != name)
        fputs("\n", f);
}

void cli_trace_print_rows(FILE *f, const struct rows *rows)
{
    print_kind(f, rows, false, "rows left out: ");
    print_kind(f, rows, true, "bad rows: ");
    if (rows->shortened > 0)
        fprintf(f, "keys of over 128 bytes became labels in %" PRIu64 " rows\n", rows->shortened);
}

static json_t *kind_json(const struct rows *rows, bool bad)
{
    json_t *all = json_object();
    for (int i = 0; i < ROW_N_REASONS; i++) {
        char name[32] = "";
        if (rows->skipped[i] == 0 || row_reason_bad(i) != bad)
            continue;
        for (size_t k = 0; row_reason_name(i)[k] != '\0' && k + 1 < sizeof name; k++)
            name[k] = (char)tolower((unsigned char)row_reason_name(i)[k]);
        json_object_set_new(all, name, json_integer((json_int_t)rows->skipped[i]));
    }
    return all;
}

json_t *cli_trace_rows_json(const struct rows *rows)
{
    return json_pack("{s:I, s:o, s:o, s:I}", "taken", (json_int_t)rows->taken, "left_out",
                     kind_json(rows, false), "bad", kind_json(rows, true), "shortened_keys",
                     (json_int_t)rows->shortened);
}

int cli_trace_print_json(json_t *all)
{
    int r = all != NULL ? json_dumpf(all, stdout, JSON_COMPACT | JSON_REAL_PRECISION(12)) : -1;
    puts("");
    json_decref(all);
    return r == 0 ? CLI_OK : cli_no_memory();
}

int cli_trace_save(const struct args *w, const struct trace_set *set, const char *path)
{
    struct trace_writer *t;
    struct err e;
    if (strcmp(path, "-") == 0 && isatty(STDOUT_FILENO))
        return args_usage(w,
                          "a trace is binary and cannot be written to a terminal; use --out FILE");
    int f = trace_create(&t, path, &e);
    if (f == 0) {
        f = trace_set_write(set, t, &e);
        if (f == 0)
            f = trace_finish(t, &e);
        else
            trace_abandon(t);
    }
    return f < 0 ? cli_failed(&e) : CLI_OK;
}
