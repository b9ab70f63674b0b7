#include "lab/trace/csv.h"

#include "base/err.h"
#include "lab/trace/value.h"

static const char *after_blanks(const char *p, const char *end, char separator)
{
    while (p < end && *p == ' ' && separator != ' ')
        p++;
    return p;
}

/* The quote that closes the field in which p lies; NULL when there is none. */
static const char *closing_quote(const char *p, const char *end)
{
    while ((p = memchr(p, '"', (size_t)(end - p))) != NULL && p + 1 < end && p[1] == '"')
        p += 2;
    return p;
}

int csv_scan(struct text line, char separator, bool in_quotes)
{
    const char *p = line.p, *end = line.p + line.n;
    if (!in_quotes && memchr(p, '"', line.n) == NULL)
        return 0;
    for (;; p++, in_quotes = false) {
        p = after_blanks(p, end, separator);
        if (in_quotes || (p < end && *p == '"')) {
            p = closing_quote(in_quotes ? p : p + 1, end);
            if (p == NULL)
                return CSV_OPEN;
            p = after_blanks(p + 1, end, separator);
            if (p < end && *p != separator)
                return ERR_INVALID;
        } else {
            p = memchr(p, separator, (size_t)(end - p));
        }
        if (p == NULL || p == end)
            return 0;
    }
}

/* Copies what lies between two quotes to *out, which moves behind it, with "" as one quote. */
static struct text unquote(char **out, const char *p, const char *end)
{
    const char *first = *out;
    if (end - p > 2 && memcmp(p, CSV_TEXT_MARK, 2) == 0)
        p += 2;
    for (; p < end; p += *p == '"' ? 2 : 1)
        *(*out)++ = *p;
    return (struct text){first, (size_t)(*out - first)};
}

int csv_split(struct csv *c, struct text row, char separator)
{
    const char *p = row.p, *end = row.p + row.n;
    buf_reset(&c->unquoted);
    char *out = buf_extend(&c->unquoted, row.n + 1);
    if (out == NULL)
        return ERR_NOMEM;
    for (c->n = 0; c->n < CSV_FIELDS_MAX; p++) {
        const char *from = after_blanks(p, end, separator);
        if (from < end && *from == '"') {
            p = closing_quote(from + 1, end);
            if (p == NULL)
                return ERR_INVALID;
            c->fields[c->n++] = unquote(&out, from + 1, p);
            p = after_blanks(p + 1, end, separator);
            if (p < end && *p != separator)
                return ERR_INVALID;
        } else {
            p = memchr(from, separator, (size_t)(end - from));
            p = p != NULL ? p : end;
            c->fields[c->n++] = value_trim((struct text){from, (size_t)(p - from)});
        }
        if (p == end)
            break;
    }
    return 0;
}

void csv_fini(struct csv *c)
{
    buf_fini(&c->unquoted);
}

void csv_split_blanks(struct csv *c, struct text line)
{
    const char *p = line.p, *end = line.p + line.n;
    c->n = 0;
    for (;;) {
        while (p < end && (*p == ' ' || *p == '\t'))
            p++;
        if (p == end || c->n == CSV_FIELDS_MAX)
            return;
        const char *from = p;
        while (p < end && *p != ' ' && *p != '\t')
            p++;
        c->fields[c->n++] = (struct text){from, (size_t)(p - from)};
    }
}
