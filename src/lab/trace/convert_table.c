/*
 * Tables with a header row that names the columns.
 *
 * The separator may be a comma, a semicolon, a tab or a bar, or be named by Excel's "sep=". The header must be within
 * the first 30 lines, and 1,024 columns are usable. Titles, empty rows and repeated headers are skipped. A missing
 * column, a NUL byte, an unclosed multi-line cell, or surplus fields in most rows fail the whole conversion.
 */
#include "base/hash.h"
#include "lab/trace/aligned.h"
#include "lab/trace/detect.h"
#include "lab/trace/header.h"
#include "lab/trace/pattern.h"
#include "lab/trace/records.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

enum {
    HEADER_LINES = 30
}; /* the header is among the first lines, below titles and export details */

struct table {
    struct conversion *c;
    char separator; /* 0: the table is only aligned */
    struct aligned aligned;
    struct buf line; /* the header, which `header` points into */
    struct csv header;
    struct records records;
    uint64_t first_surplus; /* the line of the first row with too many fields */
};

static bool consists_of(struct text t, const char *set)
{
    for (size_t i = 0; i < t.n; i++)
        if (strchr(set, t.p[i]) == NULL)
            return false;
    return true;
}

/* Empty rows, the rules and the "(6 rows)" of a database's shell, and the fence of a code block. */
static bool is_decoration(struct text line)
{
    line = value_trim(line);
    if (line.n > 0 && isalpha((unsigned char)*line.p))
        return false;
    struct pattern_parts parts;
    return consists_of(line, " \t,;|\"-+=:\x1a") || aligned_is_box_rule(line) ||
           pattern_match("(```|\\(%s row(s|)( affected|)\\)$|%s row(s|) in set*\\)$)", line,
                         &parts);
}

/* ---- the header ---- */

/* Why no line was the header: the error of the line that had the most fields. */
struct best_try {
    size_t n_fields;
    struct err e;
    bool is_table; /* some line looked like a header, even if it lacks the columns */
};

/* Whether the fields of the header have the columns. */
static bool has_columns(struct table *t, struct best_try *best)
{
    if (header_find(t->c, t->header.fields, t->header.n) == 0)
        return true;
    if (t->header.n + 1 > best->n_fields && best->n_fields <= 3)
        *best = (struct best_try){t->header.n + 1, *t->c->e, best->is_table};
    return false;
}

/* 1 if the line, split at this separator, has the columns; 0 if not; or ERR_NOMEM. */
static int try_header(struct table *t, char separator, struct best_try *best)
{
    struct conversion *c = t->c;
    struct text line = {t->line.p, t->line.n};
    int r = csv_split(&t->header, line, separator);
    if (r == ERR_NOMEM)
        return conversion_no_memory(c);
    if (r < 0 && best->n_fields == 0) {
        conversion_refuse(c, "%s", row_reason_text(ROW_QUOTE));
        *best = (struct best_try){1, *c->e, true};
    }
    if (r < 0 || !has_columns(t, best))
        return 0;
    t->separator = separator;
    if (separator != '|' || !aligned_from_header(&t->aligned, line))
        t->aligned.n_gaps = 0;
    return 1;
}

static bool try_aligned(struct table *t, struct best_try *best)
{
    return aligned_cut(&t->aligned, buf_text(&t->line), &t->header) && has_columns(t, best);
}

/* A rule shows the columns of the line above it, even if there is only one blank between them. */
static bool try_rule(struct table *t, struct text line, struct best_try *best)
{
    return t->separator == '\0' && t->line.n > 0 && aligned_from_rule(&t->aligned, line) &&
           try_aligned(t, best);
}

static int try_line(struct table *t, struct text line, struct best_try *best)
{
    if (line.n == 5 && memcmp(line.p, "sep=", 4) == 0 && line.p[4] != '"') { /* Excel's hint */
        if (t->separator == '\0')
            t->separator = line.p[4];
        return 0;
    }
    best->is_table |= detect_is_table(buf_text(&t->line), line);
    buf_reset(&t->line);
    if (buf_append(&t->line, line.p, line.n) < 0)
        return conversion_no_memory(t->c);
    if (t->separator != '\0')
        return try_header(t, t->separator, best);
    int r = 0;
    for (const char *p = ",;\t|"; r == 0 && *p != '\0'; p++)
        if (*p == ',' || memchr(line.p, *p, line.n) != NULL)
            r = try_header(t, *p, best);
    return r != 0 ? r : aligned_from_header(&t->aligned, line) && try_aligned(t, best);
}

static int read_header(struct table *t)
{
    struct conversion *c = t->c;
    struct best_try best = {0};
    struct text line;
    int r = 0;
    while (c->lines.number < HEADER_LINES && (r = lines_next(&c->lines, &line, c->e)) == 1) {
        c->line = c->lines.number;
        r = is_decoration(line) ? try_rule(t, line, &best) : try_line(t, line, &best);
        if (r != 0)
            break;
    }
    if (r != 0)
        return r < 0 ? r : 0;
    if (best.n_fields == 0)
        return err_set(c->e, ERR_INVALID, "%s: the file is empty", input_name(c->lines.in));
    if (!best.is_table && c->options->syntax == CONVERT_ANY && t->separator == '\0')
        return err_set(c->e, ERR_INVALID,
                       "%s: the format is unknown; Harbinger reads tables with a header (--format "
                       "csv), JSON, key=value lines (logfmt), and the logs of Celery, Symfony "
                       "Messenger, Laravel, Sidekiq and Active Job at the level INFO (worker-log)",
                       input_name(c->lines.in));
    *c->e = best.e;
    return ERR_INVALID;
}

/* ---- the rows ---- */

static bool is_whole(struct text t)
{
    return t.n > 0 && consists_of(t, "0123456789");
}

/* Surplus fields are harmless if they are empty, or come from separators in a last column that is not read. That
 * cannot be told from a decimal comma if the last number that is read is whole and digits follow it. */
static bool has_harmful_surplus(const struct table *t)
{
    const struct conversion *c = t->c;
    const struct columns *numbers[] = {&c->arrival, &c->start,    &c->end,
                                       &c->cost,    &c->duration, &c->size};
    size_t n = c->csv.n;
    while (n > t->header.n && c->csv.fields[n - 1].n == 0)
        n--;
    if (c->csv.n <= t->header.n)
        return false;
    bool reads_last = (size_t)t->records.used[t->records.n_used - 1] + 1 == t->header.n;
    if (reads_last)
        return n > t->header.n;
    int last = 0;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        for (int k = 0; k < numbers[i]->n; k++)
            last = numbers[i]->index[k] > last ? numbers[i]->index[k] : last;
    return is_whole(c->csv.fields[last]) && is_whole(c->csv.fields[last + 1]);
}

/* Adds lines to the row while a quoted field is open. 1 for a whole row, 0 for a bad one of a single line, or an error.
 * If a quote that spans lines does not end properly, nobody can tell which of those lines are rows. */
static int complete_row(struct table *t, struct text *row)
{
    struct conversion *c = t->c;
    struct text added;
    int r = csv_scan(*row, t->separator, false), more = 1;
    while (r == CSV_OPEN && (more = lines_extend(&c->lines, row, &added, c->e)) == 1)
        r = csv_scan(added, t->separator, true);
    if (more == ERR_INVALID)
        return err_prefix(c->e, "in the quoted field that begins in line %" PRIu64, c->line);
    if (more < 0)
        return more;
    if (r == 0 || c->lines.number == c->line)
        return r == 0;
    return conversion_refuse(c,
                             "a quoted field begins here and does not end properly by line %" PRIu64
                             "; close it, and write a quote inside it as \"\"",
                             c->lines.number);
}

/* As csv_split. An aligned table with bars has no quotes, so a bar in a cell makes a field too many. */
static int split_row(struct table *t, struct text row)
{
    struct csv *csv = &t->c->csv;
    if (t->separator == '\0')
        return aligned_split(&t->aligned, row, csv) ? 0 : ERR_INVALID;
    int r = csv_split(csv, row, t->separator);
    if (r != 0 || t->aligned.n_gaps == 0 || csv->n <= t->header.n)
        return r;
    return aligned_cut(&t->aligned, row, csv) ? 0 : csv_split(csv, row, t->separator);
}

/* Pages may be aligned or quoted differently, so the cells count and not the line. */
static struct row_identity identity_of(const struct conversion *c)
{
    struct row_identity out = {.has_id = c->id.n > 0 && (size_t)c->id.index[0] < c->csv.n &&
                                         !value_is_missing(c->csv.fields[c->id.index[0]])};
    for (const struct text *cell = c->csv.fields; cell < c->csv.fields + c->csv.n; cell++)
        out.digest = hash_bytes(&(struct hash_seed){out.digest, 0}, cell->p, cell->n);
    return out;
}

static int take_line(struct table *t, struct text row, bool first)
{
    struct conversion *c = t->c;
    c->line = c->lines.number;
    int r = t->separator != '\0' ? complete_row(t, &row) : 1;
    if (r <= 0)
        return r < 0 ? r : records_add_bad(&t->records, ROW_QUOTE);
    if (is_decoration(row) || text_equal(row, buf_text(&t->line))) /* of joined files */
        return 0;
    r = split_row(t, row);
    if (r == ERR_NOMEM)
        return conversion_no_memory(c);
    if (r < 0) {
        c->evidence.n_unreadable++;
        return records_add_bad(&t->records, t->separator != '\0' ? ROW_QUOTE : ROW_UNALIGNED);
    }
    if (first && spelling_take_units(&t->records.spelling))
        return 0;
    c->identity = identity_of(c);
    if (!has_harmful_surplus(t))
        return records_add(&t->records);
    if (t->first_surplus == 0)
        t->first_surplus = c->line;
    return records_add_bad(&t->records, ROW_SURPLUS);
}

static int read_rows(struct table *t)
{
    struct conversion *c = t->c;
    struct text line;
    int r = 0;
    for (bool first = true; r == 0 && (r = lines_next(&c->lines, &line, c->e)) == 1; first = false)
        r = take_line(t, line, first);
    if (r == 0)
        r = records_finish(&t->records);
    if (r < 0 || c->rows->skipped[ROW_SURPLUS] <= c->rows->taken)
        return r;
    c->line = t->first_surplus;
    return conversion_refuse(
        c,
        "most rows have more fields than the header; put quotes around values that contain '%c', "
        "such as decimal commas, or export with another separator",
        t->separator);
}

int convert_table(struct conversion *c)
{
    struct table *t = calloc(1, sizeof *t);
    if (t == NULL)
        return conversion_no_memory(c);
    t->c = c;
    t->separator = c->options->separator;
    int r = read_header(t);
    if (r == 0 && c->set != NULL) {
        records_init(&t->records, c);
        r = read_rows(t);
    }
    records_fini(&t->records);
    csv_fini(&t->header);
    buf_fini(&t->line);
    free(t);
    return r;
}
