/* A borrowed piece of text: not terminated, may hold any byte. {NULL, 0} = absent; {non-NULL, 0} =
 * empty. */
#ifndef HARBINGER_BASE_TEXT_H
#define HARBINGER_BASE_TEXT_H

#include <stddef.h>
#include <string.h>

struct text {
    const char *p;
    size_t n;
};

static inline struct text text_of(const char *s)
{
    return (struct text){s, s != NULL ? strlen(s) : 0};
}

static inline bool text_equal(struct text a, struct text b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.p, b.p, a.n) == 0);
}

/* The next byte of a percent-encoded text (RFC 3986, 2.1), from *at on, which is below t.n and moves behind it. -1: a '%'
 * without two hexadecimal digits. */
int text_unescape(struct text t, size_t *at);

static inline bool text_is(struct text t, const char *word)
{
    return text_equal(t, text_of(word));
}

static inline bool text_begins_with(struct text t, const char *prefix)
{
    struct text start = text_of(prefix);
    return t.n >= start.n && text_equal((struct text){t.p, start.n}, start);
}

/* Whether it is an ASCII letter or digit, in any locale. */
static inline bool text_is_alnum(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

/* Cuts the next part off a list, with the separator that ends it. Returns {NULL, 0} when nothing is left. */
static inline struct text text_cut(struct text *list, char separator)
{
    struct text part = *list;
    *list = (struct text){NULL, 0};
    if (part.n == 0)
        return *list;
    const char *end = memchr(part.p, separator, part.n);
    if (end != NULL) {
        *list = (struct text){end + 1, part.n - (size_t)(end - part.p) - 1};
        part.n = (size_t)(end - part.p);
    }
    return part;
}

enum { TEXT_NAME_MAX_BYTES = 48 };

/* Levenshtein's distance from a text to a name, for suggesting the name that was meant. It is SIZE_MAX if the name is longer
 * than TEXT_NAME_MAX_BYTES. */
size_t text_distance(struct text t, const char *name);

#endif
