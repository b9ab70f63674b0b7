#include "lab/trace/convert.h"

#include "base/hash.h"
#include "base/num.h"
#include "lab/trace/convert_internal.h"
#include "lab/trace/decode.h"
#include "lab/trace/detect.h"
#include "lab/trace/job_line.h"
#include "lab/trace/json_rows.h"
#include "lab/trace/unwrap.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { DETECT_BYTES = 64 * 1024 };

static const struct {
    const char *name;
    struct convert_options options;
} formats[] = {
    {"swf", {.syntax = CONVERT_SWF, .key = "user,queue"}},
    {"azure",
     {.key = "app,func",
      .separator = ',',
      .end = "end_timestamp",
      .cost = "duration",
      .duration = "duration",
      .arrival_unit = CONVERT_S,
      .duration_unit = CONVERT_S}},
    {"huawei",
     {.key = "funcName,userID,pool",
      .pod = "podID",
      .size = "requestBodySize",
      .separator = ',',
      .end = "time_frontend",
      .cost = "totalCost_frontend",
      .duration = "totalCost_worker",
      .arrival_unit = CONVERT_S,
      .duration_unit = CONVERT_S}},
    {"results",
     {.key = "job_type",
      .producer = "service",
      .separator = '\t',
      .arrival = "submit_ns",
      .duration = "handler_ms",
      .done = "done",
      .arrival_unit = CONVERT_NS,
      .duration_unit = CONVERT_MS}},
    {"csv", {.guess = true}},
    {"json", {.syntax = CONVERT_JSON, .guess = true}},
    {"logfmt", {.syntax = CONVERT_LOGFMT, .guess = true}},
    {"worker-log", {.syntax = CONVERT_WORKER_LOG}},
    {"celery-log", {.syntax = CONVERT_WORKER_LOG}},
    {"auto", {.syntax = CONVERT_ANY, .guess = true}},
};

bool convert_options_for(const char *format, struct convert_options *out)
{
    for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
        if (strcmp(formats[i].name, format) == 0) {
            *out = formats[i].options;
            return true;
        }
    }
    return false;
}

bool convert_unit_of(const char *text, enum convert_unit *out)
{
    static const char *const units[] = {"ns", "us", "ms", "s", "min", "h", "days"};
    for (size_t i = 0; i < ARRAY_SIZE(units); i++) {
        if (strcmp(units[i], text) == 0) {
            *out = (enum convert_unit)(CONVERT_NS + i);
            return true;
        }
    }
    return false;
}

int conversion_skip(struct conversion *c, enum row_reason reason, int column)
{
    struct row_place place = {.file = input_name(c->lines.in), .line = c->line};
    char what[48] = "";
    if (column != NO_COLUMN) {
        snprintf(what, sizeof what, "%.*s", (int)c->names[column].n, c->names[column].p);
        place.what = what;
        if ((size_t)column < c->csv.n)
            place.value = c->csv.fields[column];
    }
    return rows_skip(c->rows, reason, &place, c->e);
}

int conversion_refuse(struct conversion *c, const char *fmt, ...)
{
    char text[400];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    for (char *p = text; *p != '\0'; p++) /* the text quotes the file, and goes to a terminal */
        if ((unsigned char)*p < 0x20 || *p == 0x7f)
            *p = '?';
    err_set(c->e, ERR_INVALID, "%s:%" PRIu64 ": %s", input_name(c->lines.in), c->line, text);
    return ERR_INVALID;
}

int conversion_no_memory(struct conversion *c)
{
    err_set(c->e, ERR_NOMEM, "%s: out of memory", input_name(c->lines.in));
    return ERR_NOMEM;
}

void conversion_note(struct conversion *c, const char *fmt, ...)
{
    char text[400];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    if (c->rows->note != NULL)
        c->rows->note(c->rows->ctx, text);
}

int conversion_decimal(struct conversion *c, int column, double *out)
{
    if ((size_t)column >= c->csv.n)
        return conversion_skip(c, ROW_FIELDS, NO_COLUMN);
    struct text t = c->csv.fields[column];
    if (value_plain(t, out) < 0)
        return conversion_skip(c, ROW_NUMBER, column);
    return 1;
}

/* The pod "pool22-300-128-0000618412" belongs to the pool "pool22-300-128". */
static struct text pool_of(struct text pod)
{
    size_t n = pod.n;
    while (n > 0 && pod.p[n - 1] >= '0' && pod.p[n - 1] <= '9')
        n--;
    return n > 1 && n < pod.n && pod.p[n - 1] == '-' ? (struct text){pod.p, n - 1} : pod;
}

/* Fields of a row, as one text in `out`, which has room for a whole line three times over. */
static size_t join(const struct conversion *c, const struct columns *columns, char *out)
{
    size_t n = 0;
    for (int i = 0; i < columns->n; i++) {
        struct text t = c->csv.fields[columns->index[i]];
        if (columns->is_pool[i])
            t = pool_of(t);
        if (columns->n == 1) {
            memcpy(out, t.p, t.n);
            return t.n;
        }
        if (i > 0)
            out[n++] = '/';
        for (size_t k = 0; k < t.n; k++) {
            if (t.p[k] == '/' || t.p[k] == '%')
                n += (size_t)sprintf(out + n, "%%%02X", (unsigned)t.p[k]);
            else
                out[n++] = t.p[k];
        }
    }
    return n;
}

/* A text that is too long becomes a label: the same in every run, so the seed is fixed. Two of 2^32
 * texts would meet. */
static size_t shorten(char *text, size_t n)
{
    static const struct hash_seed seed = {1, 2};
    return (size_t)sprintf(text, "~%016" PRIx64, hash_bytes(&seed, text, n));
}

/* The index of the text that these fields make. 1, 0, negative as conversion_decimal. */
static int name_of(struct conversion *c, const struct columns *columns, struct names *t,
                   uint32_t *out, bool *shortened)
{
    char text[3 * LINES_MAX_BYTES + COLUMNS_MAX];
    size_t n_bytes = 0;
    for (int i = 0; i < columns->n; i++) {
        if ((size_t)columns->index[i] >= c->csv.n)
            return conversion_skip(c, ROW_FIELDS, NO_COLUMN);
        n_bytes += c->csv.fields[columns->index[i]].n;
    }
    if (n_bytes == 0 && columns != &c->key)
        return 1;
    if (n_bytes > LINES_MAX_BYTES) /* one column, named again and again */
        return conversion_skip(c, ROW_RANGE, columns->index[0]);
    size_t n = n_bytes > 0 ? join(c, columns, text) : (size_t)sprintf(text, CONVERT_NO_KEY);
    if (n > TRACE_NAME_BYTES) {
        n = shorten(text, n);
        *shortened = true;
    }
    int r = names_add(t, (struct text){text, n}, out, NULL);
    if (r == ERR_NOMEM)
        return conversion_no_memory(c);
    if (r < 0 && names_valid((struct text){text, n}))
        return err_set(c->e, r, "%s:%" PRIu64 ": more than %d different %s",
                       input_name(c->lines.in), c->line, TRACE_MAX_NAMES,
                       columns == &c->tenant ? "tenants" : "keys or producers");
    return r < 0 ? conversion_skip(c, ROW_CONTROL, NO_COLUMN) : 1;
}

/* In the Standard Workload Format, -1 is an empty cell. Results as conversion_decimal. */
static int fields_of(struct conversion *c, uint32_t *out)
{
    struct field_row row;
    row.n = 0;
    for (const int *at = c->fields.index; at < c->fields.index + c->fields.n; at++) {
        struct text cell = (size_t)*at < c->csv.n ? c->csv.fields[*at] : (struct text){0};
        if (c->options->syntax == CONVERT_SWF && text_is(cell, "-1"))
            cell.n = 0;
        field_row_add(&row, c->names[*at], cell);
    }
    int r = field_rows_store(&c->set->field_rows, (struct text){row.text, row.n}, out);
    if (r == ERR_INVALID)
        return conversion_refuse(c,
                                 "the fields take more than 4 GiB; name fewer, or split the file");
    return r < 0 ? conversion_no_memory(c) : 1;
}

int conversion_names(struct conversion *c, struct trace_job *out)
{
    bool shortened = false;
    int r = name_of(c, &c->key, &c->set->keys, &out->key, &shortened);
    if (r == 1 && c->producer.n > 0)
        r = name_of(c, &c->producer, &c->set->producers, &out->producer, &shortened);
    uint32_t tenant = UINT32_MAX; /* an empty cell leaves it so */
    if (r == 1 && c->tenant.n > 0)
        r = name_of(c, &c->tenant, &c->set->tenants, &tenant, &shortened);
    out->tenant = tenant == UINT32_MAX ? TRACE_NO_TENANT : tenant + 1;
    if (r == 1 && shortened)
        c->rows->shortened++;
    return r == 1 && c->fields.n > 0 ? fields_of(c, &out->fields) : r;
}

int conversion_take(struct conversion *c, const struct trace_job *job)
{
    if (c->set->n == CONVERT_JOBS_MAX)
        return conversion_refuse(c, "more than %d jobs; split the file", CONVERT_JOBS_MAX);
    if (trace_set_add(c->set, job) < 0)
        return conversion_no_memory(c);
    rows_take(c->rows);
    return 0;
}

static int read_sample(struct conversion *c, size_t least, struct text *out)
{
    const uint8_t *p;
    int64_t n = input_ahead(c->lines.in, least, &p, c->e);
    if (n < 0)
        return (int)n;
    *out = (struct text){(const char *)p, minimum((size_t)n, DETECT_BYTES)};
    return 0;
}

/* Whether the reader finds the columns that the options need in the sample. */
static bool has_columns(const struct conversion *c, struct text sample,
                        int (*read)(struct conversion *))
{
    struct err e;
    struct conversion trial = {.options = c->options, .e = &e};
    bool found = input_open_bytes(&trial.lines.in, "sample", sample.p, sample.n, &e) == 0 &&
                 read(&trial) == 0;
    input_close(trial.lines.in);
    return found;
}

/* A table may quote a worker's messages in its cells. */
static bool has_job_lines(const struct conversion *c, struct text sample, enum log_time_kind least)
{
    return job_lines_loggers(sample, least) != 0 && !has_columns(c, sample, convert_table);
}

/* JSON records with a worker's messages are a table if the user names their columns. */
static bool is_worker_log(const struct conversion *c, struct text sample)
{
    const struct convert_options *o = c->options;
    if (o->syntax != CONVERT_ANY)
        return o->syntax == CONVERT_WORKER_LOG;
    return detect_syntax(sample) == CONVERT_WORKER_LOG ||
           (!convert_names_columns(o) && has_job_lines(c, sample, LOG_TIME_NO_DATE));
}

/* The wrapper to take off next. The reader of workers' logs opens the wrappers itself, because they tell the workers
 * apart. */
static enum wrapper wrapper_of(const struct conversion *c, struct text sample)
{
    char separator = c->options->separator;
    enum wrapper w = wrapper_detect(sample);
    bool is_content = w == WRAPPER_STRING
                          ? has_columns(c, sample, convert_json)
                          : separator == '|' || separator == ' ' ||
                                (w == WRAPPER_LEVEL && has_columns(c, sample, convert_table));
    return is_content || is_worker_log(c, sample) ? WRAPPER_NONE : w;
}

/* What the records in an export turn out to be. */
enum contents { CONTENTS_UNKNOWN, CONTENTS_WORKER_LOG, CONTENTS_LINES, CONTENTS_JOBS };

static enum contents contents_of(const struct conversion *c, struct text sample, enum wrapper w)
{
    struct err e;
    struct conversion trial = {.e = &e};
    struct text rows = {0};
    enum contents found = CONTENTS_UNKNOWN;
    const struct unwrap_options options = {sample.n - 1, DATE_DAY_FIRST, &trial.n_repeated};
    /* With this limit, an envelope that the sample cuts off is entered like one that is too long. The rows before the cut
     * stay readable after its error. */
    if (input_open_bytes(&trial.lines.in, "sample", sample.p, sample.n, &e) == 0 &&
        unwrap_open(&trial.lines.in, w, options, &e) == 0 &&
        read_sample(&trial, DETECT_BYTES, &rows) < 0)
        (void)read_sample(&trial, 0, &rows);
    if (w == WRAPPER_TABLE ? job_lines_loggers(rows, LOG_TIME_NONE) != 0 : is_worker_log(c, rows))
        found = CONTENTS_WORKER_LOG;
    else if (rows.n > 0 && has_columns(c, rows, convert_json))
        found = CONTENTS_JOBS;
    else if (wrapper_detect(rows) == WRAPPER_STRING)
        found = CONTENTS_LINES;
    input_close(trial.lines.in);
    return found;
}

/* A job can hold a list with a name such as "events" too. So JSON that has the columns of jobs is read as it is, unless
 * its layout is certainly a log service's and the columns were only guessed. */
static bool is_json_export(const struct conversion *c, struct text sample)
{
    struct err e;
    struct json_rows j = {.max_bytes = sample.n, .opens_batches = true};
    if (input_open_bytes(&j.in, "sample", sample.p, sample.n, &e) < 0)
        return false;
    for (json_t *row; json_rows_next(&j, &row, &e) == 1;)
        json_decref(row);
    bool has_batches = j.export.n_batches > 0, is_certain = j.export.n_reshaped > 0;
    input_close(j.in);
    json_rows_fini(&j);
    if (is_certain)
        return !convert_names_columns(c->options) || !has_columns(c, sample, convert_json);
    if (!has_batches && memmem(sample.p, sample.n, "}\n{\"", 4) != NULL)
        return false;
    switch (contents_of(c, sample, WRAPPER_ARRAY)) {
    case CONTENTS_WORKER_LOG: return true;
    case CONTENTS_LINES: return !has_batches || !has_columns(c, sample, convert_json);
    case CONTENTS_JOBS: return has_batches && !has_columns(c, sample, convert_json);
    case CONTENTS_UNKNOWN: break;
    }
    return false;
}

/* The wrapper that a log service has put around the whole file, or else that of its lines. */
static enum wrapper outer_wrapper_of(const struct conversion *c, struct text sample)
{
    if (detect_syntax(sample) == CONVERT_JSON && is_json_export(c, sample))
        return WRAPPER_ARRAY;
    if (c->options->syntax != CONVERT_TABLE &&
        contents_of(c, sample, WRAPPER_TABLE) != CONTENTS_UNKNOWN &&
        !has_columns(c, sample, convert_table))
        return WRAPPER_TABLE;
    return wrapper_of(c, sample);
}

/* Sets *sample to the first bytes within the wrappers. */
static int unwrap(struct conversion *c, struct text *sample)
{
    const struct convert_options *o = c->options;
    const struct unwrap_options options = {CONVERT_ROW_BYTES, o->date_order, &c->n_repeated};
    bool is_own_json = false; /* the rows of a table have become JSON, which is nothing to tell */
    int r = read_sample(c, DETECT_BYTES, sample);
    for (int i = 0; r == 0 && i < WRAPPERS_MAX && (o->guess || o->syntax == CONVERT_WORKER_LOG);
         i++) {
        enum wrapper w = i == 0 ? outer_wrapper_of(c, *sample) : wrapper_of(c, *sample);
        if (w == WRAPPER_NONE)
            break;
        if (unwrap_open(&c->lines.in, w, options, c->e) < 0)
            return ERR_NOMEM;
        if (!is_own_json || w != WRAPPER_STRING)
            conversion_note(c, "reading each line without %s", wrapper_name(w));
        is_own_json = w == WRAPPER_TABLE;
        r = read_sample(c, DETECT_BYTES, sample);
    }
    return r;
}

/* The syntax that was named or that the first bytes show, or a negative code. */
static int syntax_of(struct conversion *c, struct text sample)
{
    if (c->options->syntax != CONVERT_ANY)
        return (int)c->options->syntax;
    enum convert_syntax syntax = detect_syntax(sample);
    if (syntax == CONVERT_TABLE ? has_job_lines(c, sample, LOG_TIME_NONE)
                                : is_worker_log(c, sample))
        return CONVERT_WORKER_LOG;
    if (syntax == CONVERT_SWF)
        return err_set(
            c->e, ERR_INVALID,
            "%s: this is not a trace; for the Standard Workload Format, add --format swf",
            input_name(c->lines.in));
    return (int)syntax;
}

static int read_syntax(struct conversion *c, struct text sample)
{
    int syntax = syntax_of(c, sample);
    switch (syntax) {
    case CONVERT_TABLE: return convert_table(c);
    case CONVERT_SWF: return convert_swf(c);
    case CONVERT_JSON: return convert_json(c);
    case CONVERT_LOGFMT: return convert_logfmt(c);
    case CONVERT_WORKER_LOG: return convert_worker_log(c, sample);
    default: return syntax;
    }
}

static int read_rows(struct conversion *c)
{
    struct text sample;
    int r = unwrap(c, &sample);
    if (r < 0)
        return r;
    bool has_nul = sample.n > 0 && memchr(sample.p, '\0', sample.n) != NULL;
    r = read_syntax(c, sample);
    if (r == ERR_INVALID && has_nul && c->options->encoding == NULL)
        conversion_note(c, "if this is text without a byte order mark, name its encoding, as in "
                           "--encoding utf-16le");
    return r;
}

static int check_plausible(struct conversion *c)
{
    const struct names *keys = &c->set->keys;
    c->evidence.n_jobs = c->set->n;
    c->evidence.lacks_keys = c->options->key == NULL && c->set->n > 1 && keys->n == 1 &&
                             text_is(keys->texts[0], CONVERT_NO_KEY);
    struct plausible_verdict v = plausible_judge(&c->evidence);
    if (v.level == PLAUSIBLE_NO && !c->options->force)
        return err_set(c->e, ERR_INVALID, "%s: %s", input_name(c->lines.in), v.text);
    if (v.level != PLAUSIBLE_YES)
        conversion_note(c, "%s", v.text);
    return 0;
}

int convert_read(struct trace_set *out, struct input *in, const struct convert_options *o,
                 struct rows *rows, struct err *e)
{
    struct conversion *c = calloc(1, sizeof *c);
    if (c == NULL)
        return err_set(e, ERR_NOMEM, "out of memory");
    *c = (struct conversion){
        .set = out, .options = o, .rows = rows, .lines = {.max_bytes = CONVERT_ROW_BYTES}, .e = e};
    int r = decode_open(&c->lines.in, in, o->encoding, e);
    if (r == 0)
        r = read_rows(c);
    if (r == 0 && c->n_repeated > 0)
        conversion_note(c, "ignoring %" PRIu64 " of the lines, which repeat what another line says",
                        c->n_repeated);
    if (r == 0 && o->guess) /* the published formats have known columns and units */
        r = check_plausible(c);
    if (r == 0)
        rows->most_running = overlap_most(&c->running);
    input_close(c->lines.in);
    overlap_fini(&c->running);
    csv_fini(&c->csv);
    free(c);
    if (r == 0 && trace_set_arrange(out) < 0)
        r = err_set(e, ERR_NOMEM, "out of memory to sort %zu jobs", out->n);
    return r;
}
