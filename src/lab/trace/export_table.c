#include "lab/trace/export_table.h"

#include "base/hash.h"
#include "lab/trace/detect.h"
#include "lab/trace/job_line.h"
#include "lab/trace/value.h"

#include <inttypes.h>

enum { HEADER_LINES = 30, DATE_BYTES = 64, TITLE_BYTES = 128 };

/* A title may have a path, blanks or a remark: "resource.labels.pod_name", "Log Stream", "TimeGenerated [UTC]". */
static enum log_field field_of(struct text title)
{
    char letters[TITLE_BYTES];
    struct text name = {letters, 0};
    for (size_t i = 0; i < title.n && i < sizeof letters && strchr("[(", title.p[i]) == NULL; i++)
        if (title.p[i] != ' ')
            letters[name.n++] = title.p[i];
    while (name.n > 0 && log_record_field(name) == LOG_FIELD_OTHER)
        (void)text_cut(&name, '.');
    return name.n > 0 ? log_record_field(name) : LOG_FIELD_OTHER;
}

/* Takes the line as the header if it names a column of lines. With blanks, or below the first line, it might be a title, so
 * it must name a column of times too. */
static int try_header(struct export_table *t, struct text line)
{
    for (const char *separator = "\t;|,"; *separator != '\0' && t->n_columns == 0; separator++) {
        bool has[LOG_FIELD_SOURCE + 1] = {false};
        int r = csv_split(&t->csv, line, *separator);
        if (r == ERR_NOMEM)
            return r;
        if (r < 0 || (t->csv.n == 1 && *separator != ','))
            continue;
        for (size_t i = 0; i < t->csv.n; i++)
            has[t->columns[i] = field_of(t->csv.fields[i])] = true;
        bool is_title = memchr(line.p, ' ', line.n) != NULL || t->lines->number > 1;
        if (has[LOG_FIELD_LINE] && (has[LOG_FIELD_TIME] || !is_title))
            t->n_columns = t->csv.n;
        t->separator = *separator;
    }
    return 0;
}

/* Sets *out if the cell has a full time. False if that depends on the order of day and month, which was not given. */
static bool read_time(const struct export_table *t, struct text cell, struct log_time *out)
{
    char date[DATE_BYTES];
    double number;
    if (value_plain(cell, &number) == 0)
        *out = log_time_of_number(number);
    if (cell.n > sizeof date || memchr(cell.p, ':', cell.n) == NULL)
        return true;
    size_t n = 0;
    for (; cell.n > 0; cell = value_after(cell, 1)) {
        if (cell.n > 2)
            (void)value_take(&cell, " @"); /* Kibana has it before the time of day */
        date[n++] = *cell.p;
    }
    int64_t dmy_us = 0, mdy_us = 0;
    bool is_dmy = t->date_order != DATE_MONTH_FIRST &&
                  date_parse_any((struct text){date, n}, DATE_DAY_FIRST, &dmy_us) == 0;
    bool is_mdy = t->date_order != DATE_DAY_FIRST &&
                  date_parse_any((struct text){date, n}, DATE_MONTH_FIRST, &mdy_us) == 0;
    if (is_dmy && is_mdy && dmy_us != mdy_us)
        return false;
    if (is_dmy || is_mdy)
        *out = (struct log_time){LOG_TIME_FULL, is_dmy ? dmy_us : mdy_us};
    return true;
}

/* What the cells of a row say. */
struct exported_row {
    struct text line;
    struct log_time time;
    struct text
        other_time; /* a cell that begins with a time of any kind, in case `time` is missing */
    bool is_ambiguous, is_header;
    uint64_t source;
};

static void read_cell(const struct export_table *t, size_t i, struct exported_row *row)
{
    struct text cell = t->csv.fields[i], rest = cell;
    switch (t->columns[i]) {
    case LOG_FIELD_LINE: /* the longest, and not the title in a repeated header */
        if (log_record_field(cell) == LOG_FIELD_LINE)
            row->is_header = true;
        else if (cell.n > row->line.n)
            row->line = cell;
        return;
    case LOG_FIELD_SOURCE:
        row->source = hash_bytes(&(struct hash_seed){row->source, 0}, cell.p, cell.n);
        return;
    case LOG_FIELD_TIME:
        if (row->time.kind == LOG_TIME_NONE && !read_time(t, cell, &row->time))
            row->is_ambiguous = true;
        break;
    case LOG_FIELD_OTHER: break;
    }
    if (row->time.kind == LOG_TIME_NONE && row->other_time.n == 0 &&
        log_time_take(&rest).kind != LOG_TIME_NONE)
        row->other_time = cell;
}

/* Whether the line may be about a job, and has no date of its own. */
static bool needs_time(struct text line)
{
    struct pattern_parts parts;
    return !pattern_match("*####-##-##", line, &parts) &&
           (job_lines_loggers(line, LOG_TIME_NONE) != 0 || detect_is_record(line));
}

static int read_row(struct export_table *t, struct text text, struct exported_row *out,
                    struct err *e)
{
    struct text added;
    uint64_t first = t->lines->number;
    int r = csv_scan(text, t->separator, false), more = 1;
    while (r == CSV_OPEN && (more = lines_extend(t->lines, &text, &added, e)) == 1)
        r = csv_scan(added, t->separator, true);
    if (more < 0)
        return more;
    if (more == 0)
        return err_set(e, ERR_INVALID,
                       "%s:%" PRIu64
                       ": the file is cut off: a quoted field begins here and does not end",
                       input_name(t->lines->in), first);
    r = csv_split(&t->csv, text, t->separator);
    while (t->csv.n > t->n_columns && t->csv.fields[t->csv.n - 1].n == 0)
        t->csv.n--;
    for (size_t i = 0; r == 0 && t->csv.n <= t->n_columns && i < t->csv.n; i++)
        if (t->csv.fields[i].n > 0)
            read_cell(t, i, out);
    if (r < 0 || (t->csv.n != t->n_columns && out->line.n == 0))
        out->line = text;
    if (out->is_ambiguous && out->time.kind == LOG_TIME_NONE && needs_time(out->line))
        return err_set(e, ERR_INVALID,
                       "%s:%" PRIu64
                       ": the order of day and month is unclear; add --date-order dmy or mdy",
                       input_name(t->lines->in), first);
    return r == ERR_NOMEM ? r : 0;
}

int export_table_next(struct export_table *t, json_t **out, struct err *e)
{
    struct exported_row row = {.line = {"", 0}, .other_time = {"", 0}};
    struct text text;
    int r = lines_next(t->lines, &text, e);
    if (r <= 0)
        return r;
    if (t->n_columns == 0 && (t->lines->number > HEADER_LINES || detect_is_record(text) ||
                              job_lines_loggers(text, LOG_TIME_NONE) != 0))
        return 0;
    r = t->n_columns == 0 ? try_header(t, text) : read_row(t, text, &row, e);
    if (r < 0)
        return r;
    t->n_joins += row.is_header;
    *out = json_pack("{s:o, s:o}", "line", json_stringn_nocheck(row.line.p, row.line.n),
                     LOG_TIME_COLUMN, json_stringn_nocheck(row.other_time.p, row.other_time.n));
    *out = log_record_label(*out, row.time, row.source);
    return *out != NULL ? 1 : ERR_NOMEM;
}

void export_table_fini(struct export_table *t)
{
    csv_fini(&t->csv);
}
