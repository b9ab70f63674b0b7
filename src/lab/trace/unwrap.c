#include "lab/trace/unwrap.h"

#include "base/num.h"
#include "lab/trace/digests.h"
#include "lab/trace/export_table.h"
#include "lab/trace/json_rows.h"
#include "lab/trace/lines.h"
#include "lab/trace/logfmt.h"
#include "lab/trace/pattern.h"
#include "lab/trace/value.h"

#include <stdlib.h>

enum { SECOND_US = 1000000 };

struct unwrapper {
    struct lines lines;
    struct json_rows rows; /* instead of `lines`, for WRAPPER_ARRAY */
    struct export_table table;
    struct digests entries; /* of the export */
    bool has_fractions;     /* its times are finer than seconds */
    uint64_t *n_repeated;
    enum wrapper wrapper;
    struct log_steps steps;
    struct log_clock clock;
    struct buf made;      /* lines that are not part of the input */
    struct wrapped inner; /* inner.line is what remains to be passed on */
    size_t n_ends; /* the line ends that are owed; those of a split line follow its last part */
};

static int append(const char *p, size_t n, void *buf)
{
    return buf_append(buf, p, n) < 0 ? -1 : 0;
}

/* Two jobs can log the same line in the same instant, and then one page has both entries. So an entry counts as often as any one
 * page has it. With whole seconds, such twins are common enough to fall on both sides of a page's edge, and all of them count.
 * Returns 1 for an entry that does not count, 0, or ERR_NOMEM. */
static int repeats_a_page(struct unwrapper *u, json_t *entry)
{
    struct log_time time = {0};
    json_t *context;
    uint64_t page = u->rows.n_lists + u->table.n_joins;
    (void)log_record_line(entry, &time, &context);
    u->has_fractions |= time.us % SECOND_US != 0;
    if (time.kind == LOG_TIME_NONE)
        return 0;
    struct digest_entry *seen = digests_enter(&u->entries, digests_of_json(entry));
    if (seen == NULL)
        return ERR_NOMEM;
    seen->n_here = seen->place == page ? seen->n_here + 1 : 1;
    seen->place = page;
    if (seen->n_here <= seen->n_most)
        return u->has_fractions;
    seen->n_most = seen->n_here;
    return 0;
}

/* Makes one line of the next record. A bad row stays a bad one. Results as json_rows_next. */
static int next_row(struct unwrapper *u, struct err *e)
{
    json_t **row = &u->inner.json;
    int r = u->wrapper == WRAPPER_ARRAY ? json_rows_next(&u->rows, row, e)
                                        : export_table_next(&u->table, row, e);
    if (r != 1)
        return r;
    r = repeats_a_page(u, *row);
    *u->n_repeated += r == 1;
    if (r != 0)
        return r;
    if (*row != NULL && json_dump_callback(*row, append, &u->made, JSON_COMPACT) < 0)
        return ERR_NOMEM;
    u->inner.line = *row != NULL ? buf_text(&u->made) : text_of(UNWRAP_BAD_ROW);
    return 1;
}

/* The lines are passed on as they come, so only the earlier ones can show that the newest is first. */
static int64_t place_time(struct unwrapper *u)
{
    log_steps_add(&u->steps, u->inner.time);
    u->clock.order =
        log_steps_order(&u->steps) == LOG_NEWEST_FIRST ? LOG_NEWEST_FIRST : LOG_OLDEST_FIRST;
    return log_time_place(&u->clock, u->inner.time);
}

/* Takes the brace that opens a JSON record off the front. */
static bool take_brace(struct text *line)
{
    struct pattern_parts parts;
    if (!pattern_match("( |){( |)\"", *line, &parts))
        return false;
    (void)text_cut(line, '{');
    return true;
}

/* Puts the wrapper's time in front of each record in it. 0, or ERR_NOMEM. */
static int add_time(struct unwrapper *u)
{
    char date[LOG_TIME_BYTES];
    log_time_format(place_time(u), date);
    for (struct text rest = u->inner.line; rest.n > 0;) {
        struct text line = text_cut(&rest, '\n');
        int r = 0;
        if (take_brace(&line))
            r = buf_printf(&u->made, "{\"" LOG_TIME_COLUMN "\":\"%s\",", date);
        else if (logfmt_is_line(line))
            r = buf_printf(&u->made, LOG_TIME_COLUMN "=%s ", date);
        if (r < 0 || buf_append(&u->made, line.p, line.n + (rest.p != NULL)) < 0)
            return ERR_NOMEM;
    }
    u->inner.line = buf_text(&u->made);
    return 0;
}

/* Results as lines_next. */
static int next_wrapped(struct unwrapper *u, struct err *e)
{
    struct text line;
    int r = lines_next(&u->lines, &line, e);
    if (r == 1 && !wrapper_open(u->wrapper, line, &u->inner))
        u->inner = (struct wrapped){.line = line};
    return u->n_ends == 0 && u->inner.time.kind != LOG_TIME_NONE && add_time(u) < 0 ? ERR_NOMEM : r;
}

static int next_line(struct unwrapper *u, struct err *e)
{
    json_decref(u->inner.json);
    buf_reset(&u->made);
    u->inner = (struct wrapped){0};
    int r = u->wrapper > WRAPPER_NONE ? next_row(u, e) : next_wrapped(u, e);
    if (r == ERR_NOMEM)
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(u->lines.in));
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
    export_table_fini(&u->table);
    digests_fini(&u->entries);
    buf_fini(&u->made);
    input_close(u->lines.in);
    free(u);
}

int unwrap_open(struct input **inout, enum wrapper w, struct unwrap_options o, struct err *e)
{
    struct input *in;
    struct unwrapper *u = calloc(1, sizeof *u);
    if (u == NULL)
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(*inout));
    u->lines = (struct lines){.in = *inout, .max_bytes = o.max_bytes, .allow_nul = true};
    u->rows = (struct json_rows){.in = *inout, .max_bytes = o.max_bytes, .opens_batches = true};
    u->table.lines = &u->lines;
    u->table.date_order = o.date_order;
    u->n_repeated = o.n_repeated;
    u->wrapper = w;
    const struct input_source source = {unwrap_read, unwrap_close, u};
    int r = input_open_source(&in, input_name(*inout), &source, e);
    if (r < 0)
        free(u);
    else
        *inout = in;
    return r;
}
