#include "lab/trace/overlap.h"

#include "base/err.h"

#include <stdlib.h>

int overlap_add(struct overlap *o, int64_t start, int64_t end)
{
    o->n_hidden += end <= start;
    if (end <= start)
        return 0;
    if (buf_append(&o->starts, &start, sizeof start) < 0)
        return ERR_NOMEM;
    return buf_append(&o->ends, &end, sizeof end);
}

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* At each start, the running jobs are those that have started less those that have ended. */
uint32_t overlap_most(struct overlap *o)
{
    int64_t *starts = (void *)o->starts.p, *ends = (void *)o->ends.p;
    size_t n = o->ends.n / sizeof *ends, ended = 0, most = 0;
    if (n <= o->n_hidden)
        return 0;
    qsort(starts, n, sizeof *starts, compare);
    qsort(ends, n, sizeof *ends, compare);
    for (size_t i = 0; i < n; i++) {
        while (ends[ended] <= starts[i])
            ended++;
        if (i + 1 - ended > most)
            most = i + 1 - ended;
    }
    return (uint32_t)most;
}

void overlap_fini(struct overlap *o)
{
    buf_fini(&o->starts);
    buf_fini(&o->ends);
}
