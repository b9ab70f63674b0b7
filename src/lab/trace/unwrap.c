#include "lab/trace/unwrap.h"

#include "base/num.h"
#include "lab/trace/json_rows.h"
#include "lab/trace/lines.h"
#include "lab/trace/logfmt.h"
#include "lab/trace/value.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

struct unwrapper {
    struct lines lines;
    struct json_rows rows; /* instead of `lines`, for WRAPPER_ARRAY */
    enum wrapper wrapper;
    struct log_clock clock;
    char *made;           /* a line that is not part of the input */
    struct wrapped inner; /* inner.line is what remains to be passed on */
    size_t n_ends; /* the line ends that are owed; those of a split line follow its last part */
};

/* Writes the next object into `made` as one line. A bad row stays a bad one. Results as json_rows_next. */
static int next_row(struct unwrapper *u, struct err *e)
{
    int r = json_rows_next(&u->rows, &u->inner.json, e);
    u->inner.line = text_of(r == 1 ? "invalid" : "");
    u->made = json_dumps(u->inner.json, JSON_COMPACT);
    return u->made == NULL && u->inner.json != NULL ? ERR_NOMEM : r;
}

/* Writes a record into `made`, with its wrapper's time in front. False if memory is short. */
static bool add_time(struct unwrapper *u)
{
    struct text line = u->inner.line;
    bool is_json = value_take(&line, "{\"");
    if (u->inner.time.kind == LOG_TIME_NONE || !(is_json || logfmt_is_line(line)))
        return true;
    int64_t us = log_time_place(&u->clock, u->inner.time);
    time_t seconds = us / 1000000;
    struct tm tm;
    char date[32];
    strftime(date, sizeof date, "%FT%T", gmtime_r(&seconds, &tm));
    return asprintf(&u->made,
                    is_json ? "{\"" LOG_TIME_COLUMN "\":\"%s.%06d\",\"%.*s"
                            : LOG_TIME_COLUMN "=%s.%06d %.*s",
                    date, (int)(us % 1000000), (int)line.n, line.p) >= 0;
}

static int next_line(struct unwrapper *u, struct err *e)
{
    struct text line = {0};
    json_decref(u->inner.json);
    free(u->made);
    u->inner = (struct wrapped){0};
    u->made = NULL;
    int r = u->wrapper == WRAPPER_ARRAY ? next_row(u, e) : lines_next(&u->lines, &line, e);
    if (r == 1 && u->wrapper != WRAPPER_ARRAY && !wrapper_open(u->wrapper, line, &u->inner))
        u->inner = (struct wrapped){.line = line};
    if (r == ERR_NOMEM || (u->n_ends == 0 && !add_time(u)))
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(u->lines.in));
    if (u->made != NULL)
        u->inner.line = text_of(u->made);
    u->n_ends += r == 1;
    return r;
}

static int64_t unwrap_read(void *ctx, uint8_t *out, size_t room, struct err *e)
{
    struct unwrapper *u = ctx;
    struct text *rest = &u->inner.line;
    while (rest->n == 0 && (u->n_ends == 0 || u->inner.continues)) {
        int r = next_line(u, e);
        if (r <= 0)
            return r;
    }
    size_t n = minimum(rest->n, room);
    if (n > 0) {
        memcpy(out, rest->p, n);
        *rest = value_after(*rest, n);
    }
    for (; n < room && u->n_ends > 0 && !u->inner.continues; u->n_ends--)
        out[n++] = '\n';
    return (int64_t)n;
}

static void unwrap_close(void *ctx)
{
    struct unwrapper *u = ctx;
    json_decref(u->inner.json);
    json_rows_fini(&u->rows);
    free(u->made);
    input_close(u->lines.in);
    free(u);
}

int unwrap_open(struct input **inout, enum wrapper w, size_t max_bytes, struct err *e)
{
    struct input *in;
    struct unwrapper *u = calloc(1, sizeof *u);
    if (u == NULL)
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(*inout));
    u->lines = (struct lines){.in = *inout, .max_bytes = max_bytes, .allow_nul = true};
    u->rows = (struct json_rows){.in = *inout, .max_bytes = max_bytes};
    u->wrapper = w;
    const struct input_source source = {unwrap_read, unwrap_close, u};
    int r = input_open_source(&in, input_name(*inout), &source, e);
    if (r < 0)
        free(u);
    else
        *inout = in;
    return r;
}
