#include "lab/trace/lines.h"

#include <inttypes.h>

/* Returns the unread text up to the end of the line that begins `from` bytes into it. */
static int read_line(struct lines *l, size_t from, struct text *out, struct err *e)
{
    size_t most = l->max_bytes > 0 ? l->max_bytes : LINES_MAX_BYTES, n = from;
    const uint8_t *p, *end = NULL;
    do {
        int64_t got = input_ahead(l->in, n + 1, &p, e);
        if (got < 0)
            return (int)got;
        if ((size_t)got == n)
            break;
        end = memchr(p + n, '\n', (size_t)got - n);
        n = (size_t)got;
    } while (end == NULL && n < most + 2);
    if (n == from)
        return 0;
    l->number++;
    l->cut = end == NULL;
    size_t length = end != NULL ? (size_t)(end - p) : n;
    l->n_taken = length + (end != NULL ? 1 : 0);
    if (length > from && p[length - 1] == '\r')
        length--;
    if (length > most)
        return err_set(e, ERR_INVALID, "%s:%" PRIu64 ": a %s of more than %zu bytes",
                       input_name(l->in), l->number, from > 0 ? "row" : "line", most);
    if (!l->allow_nul && memchr(p + from, '\0', length - from) != NULL)
        return err_set(e, ERR_INVALID, "%s:%" PRIu64 ": a NUL byte: this is no text",
                       input_name(l->in), l->number);
    *out = (struct text){(const char *)p, length};
    return 1;
}

int lines_next(struct lines *l, struct text *out, struct err *e)
{
    input_skip(l->in, l->n_taken);
    l->n_taken = 0;
    return read_line(l, 0, out, e);
}

int lines_extend(struct lines *l, struct text *out, struct text *added, struct err *e)
{
    size_t from = l->n_taken;
    int r = read_line(l, from, out, e);
    if (r == 1)
        *added = (struct text){out->p + from, out->n - from};
    return r;
}
