#include "core/waits/marks.h"

/* Drops the mark whose neighbours are closest together for their age. The error of a time then stays a small share of
 * the time that has passed since. */
static void thin_out(struct marks *m, mono_t now)
{
    unsigned victim = 1;
    double least = 2;
    for (unsigned i = 1; i + 1 < m->n; i++) {
        double share =
            (double)(m->v[i + 1].at - m->v[i - 1].at) / (double)(now - m->v[i - 1].at + 1);
        if (share < least) {
            least = share;
            victim = i;
        }
    }
    m->n--;
    for (unsigned i = victim; i < m->n; i++)
        m->v[i] = m->v[i + 1];
}

void marks_add(struct marks *m, uint64_t count, mono_t at)
{
    if (m->n > 0 && count < m->v[m->n - 1].count)
        count = m->v[m->n - 1].count;
    if (m->n > 1 && m->v[m->n - 2].count == count)
        m->n--; /* two marks describe a time without growth */
    if (m->n == MARKS_MAX)
        thin_out(m, at);
    m->v[m->n++] = (struct mark){count, at};
}

bool marks_find(const struct marks *m, uint64_t count, mono_t *at)
{
    unsigned low = 0, high = m->n;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (m->v[middle].count < count)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == m->n)
        return false;
    const struct mark *after = &m->v[low];
    *at = after->at;
    if (low == 0)
        return false;
    const struct mark *before = after - 1;
    double share = (double)(count - before->count) / (double)(after->count - before->count);
    *at = before->at + (mono_t)(share * (double)(after->at - before->at));
    return true;
}
