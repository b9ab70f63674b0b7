#include "io/http/http.h"

#include "base/buf.h"

#include <string.h>

/* A plus is a plus. */
static bool unescape(struct text t, struct buf *out)
{
    for (size_t i = 0; i < t.n;) {
        int c = text_unescape(t, &i);
        char byte = (char)c;
        if (c <= 0 || buf_append(out, &byte, 1) < 0)
            return false;
    }
    return buf_append(out, "", 1) == 0;
}

bool http_query(struct text query, const char *name, struct buf *out)
{
    size_t n_name = strlen(name);
    for (size_t from = 0, to; from < query.n; from = to + 1) {
        const char *end = memchr(query.p + from, '&', query.n - from);
        to = end != NULL ? (size_t)(end - query.p) : query.n;
        struct text one = {query.p + from, to - from};
        if (one.n > n_name && memcmp(one.p, name, n_name) == 0 && one.p[n_name] == '=')
            return unescape((struct text){one.p + n_name + 1, one.n - n_name - 1}, out);
    }
    return false;
}
