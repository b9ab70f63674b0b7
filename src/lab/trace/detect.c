#include "lab/trace/detect.h"

#include "lab/trace/logfmt.h"
#include "lab/trace/pattern.h"

bool detect_next_line(struct text *sample, struct text *out)
{
    while (sample->n > 0) {
        *out = text_cut(sample, '\n');
        out->n -= out->n > 0 && out->p[out->n - 1] == '\r';
        if (value_trim(*out).n > 0)
            return true;
    }
    return false;
}

static bool holds(struct text t, const char *part)
{
    return t.p != NULL && memmem(t.p, t.n, part, strlen(part)) != NULL;
}

static bool is_celery(struct text t)
{
    return holds(t, "/MainProcess]") || holds(t, "] succeeded in ");
}

/* An object in a quoted cell of a table does not count: its quotes are doubled. */
static bool is_object(struct text line)
{
    line = value_trim(line);
    return line.n > 4 && value_take(&line, "{\"") && *line.p != '"' && line.p[line.n - 1] == '}';
}

bool detect_is_record(struct text line)
{
    return is_object(line) || logfmt_is_line(line) || is_celery(line);
}

/* Skips blank lines, and the comments and code fences that come with pasted text. */
static struct text from_content(struct text t)
{
    struct text rest = t, line;
    while (detect_next_line(&rest, &line)) {
        line = value_trim(line);
        if (strchr("`/#", *line.p) == NULL)
            return value_after(t, (size_t)(line.p - t.p));
    }
    return rest;
}

static size_t count_unquoted(struct text line, char c)
{
    size_t n = 0;
    bool is_quoted = false;
    for (size_t i = 0; i < line.n; i++) {
        is_quoted = is_quoted != (line.p[i] == '"');
        n += !is_quoted && line.p[i] == c;
    }
    return n;
}

/* A row whose first cell holds pairs reads as pairs to its end, but it has as many cells as the header. */
static bool is_row_of(struct text header, struct text line)
{
    for (const char *separator = ",;|"; *separator != '\0'; separator++) {
        size_t n = count_unquoted(header, *separator);
        if (n > 0 && n == count_unquoted(line, *separator))
            return true;
    }
    return false;
}

bool detect_is_table(struct text header, struct text row)
{
    struct pattern_parts parts;
    if (pattern_match("*#:##", header, &parts)) /* a time, as in the line of a log */
        return false;
    return is_row_of(header, row) || (holds(header, "\t") && holds(row, "\t")) ||
           (holds(value_trim(header), "  ") && holds(value_trim(row), "  "));
}

/* A program may print other text before its first record. The title of a table or a line of a quoted cell can look like
 * pairs too, so pairs must make up most of the lines from the first of them on. */
static enum convert_syntax syntax_of_lines(struct text sample)
{
    size_t n_objects = 0, n_pairs = 0, n_others = 0;
    struct text header = {0};
    for (struct text line; detect_next_line(&sample, &line);) {
        if (is_object(line))
            n_objects++;
        else if (logfmt_is_line(line) && !is_row_of(header, line))
            n_pairs++;
        else if (n_pairs > 0)
            n_others++;
        else
            header = line; /* or a row like it */
    }
    if (n_objects > n_pairs)
        return CONVERT_JSON;
    return n_pairs > n_others ? CONVERT_LOGFMT : CONVERT_TABLE;
}

enum convert_syntax detect_syntax(struct text sample)
{
    struct text t = from_content(sample);
    if (t.n < 2)
        return CONVERT_TABLE;
    if (*t.p == '{' || (*t.p == '[' && strchr("{] \t\r\n", t.p[1]) != NULL))
        return CONVERT_JSON;
    if (is_celery(t))
        return CONVERT_WORKER_LOG;
    return t.p[0] == ';' && t.p[1] == ' ' ? CONVERT_SWF : syntax_of_lines(t);
}
