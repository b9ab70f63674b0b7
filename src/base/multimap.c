#include "base/multimap.h"

#include "base/array.h"
#include "base/err.h"

#include <stdlib.h>
#include <string.h>

void multimap_fini(struct multimap *m)
{
    free(m->v);
    *m = (struct multimap){0};
}

/* The index of the first pair whose key is not below `key`. */
static size_t lower_bound(const struct multimap *m, uint64_t key)
{
    size_t low = 0, high = m->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (m->v[middle].key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The index of the pair, or of the place behind the pairs of that key. */
static size_t place_of(const struct multimap *m, uint64_t key, const void *value)
{
    size_t at = lower_bound(m, key);
    while (at < m->n && m->v[at].key == key && m->v[at].value != value)
        at++;
    return at;
}

int multimap_add(struct multimap *m, uint64_t key, void *value)
{
    size_t at = place_of(m, key, value);
    if (at < m->n && m->v[at].key == key)
        return 0;
    if (array_reserve((void *)&m->v, &m->cap, m->n + 1, sizeof *m->v) < 0)
        return ERR_NOMEM;
    memmove(m->v + at + 1, m->v + at, (m->n++ - at) * sizeof *m->v);
    m->v[at] = (struct multimap_pair){key, value};
    return 0;
}

void multimap_remove(struct multimap *m, uint64_t key, const void *value)
{
    size_t at = place_of(m, key, value);
    if (at < m->n && m->v[at].key == key)
        memmove(m->v + at, m->v + at + 1, (--m->n - at) * sizeof *m->v);
}

void multimap_remove_value(struct multimap *m, const void *value)
{
    size_t n = 0;
    for (size_t i = 0; i < m->n; i++)
        if (m->v[i].value != value)
            m->v[n++] = m->v[i];
    m->n = n;
}

struct multimap_range multimap_find(const struct multimap *m, uint64_t key)
{
    size_t from = lower_bound(m, key), to = from;
    while (to < m->n && m->v[to].key == key)
        to++;
    return (struct multimap_range){to > from ? m->v + from : NULL, to - from};
}
