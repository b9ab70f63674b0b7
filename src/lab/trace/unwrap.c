#include "lab/trace/unwrap.h"

#include "base/num.h"
#include "lab/trace/lines.h"

#include <stdlib.h>

struct unwrapper {
    struct lines lines;
    enum wrapper wrapper;
    struct wrapped inner; /* inner.line is what remains to be passed on */
    size_t n_ends; /* the line ends that are owed; those of a split line follow its last part */
};

static int next_line(struct unwrapper *u, struct err *e)
{
    struct text line;
    json_decref(u->inner.json);
    u->inner = (struct wrapped){0};
    int r = lines_next(&u->lines, &line, e);
    if (r == 1 && !wrapper_open(u->wrapper, line, &u->inner))
        u->inner = (struct wrapped){.line = line};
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
        *rest = (struct text){rest->p + n, rest->n - n};
    }
    for (; n < room && u->n_ends > 0 && !u->inner.continues; u->n_ends--)
        out[n++] = '\n';
    return (int64_t)n;
}

static void unwrap_close(void *ctx)
{
    struct unwrapper *u = ctx;
    json_decref(u->inner.json);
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
    u->wrapper = w;
    const struct input_source source = {unwrap_read, unwrap_close, u};
    int r = input_open_source(&in, input_name(*inout), &source, e);
    if (r < 0)
        free(u);
    else
        *inout = in;
    return r;
}
