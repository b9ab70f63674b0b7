#include "lab/trace/adverse.h"

#include "base/rng.h"

#include <stdlib.h>

void trace_shuffle(struct trace_set *s, uint64_t seed)
{
    struct rng rng = {seed};
    for (size_t i = s->n; i > 1; i--) {
        size_t k = rng_next(&rng) % i;
        int64_t us = s->jobs[i - 1].duration_us;
        s->jobs[i - 1].duration_us = s->jobs[k].duration_us;
        s->jobs[k].duration_us = us;
    }
}

struct ranked {
    double mean_us;
    uint64_t n;
    uint32_t key, producer; /* of its latest job */
};

static int by_mean(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;
    if (x->mean_us != y->mean_us)
        return x->mean_us < y->mean_us ? -1 : 1;
    return x->key < y->key ? -1 : 1;
}

static void rank(const struct trace_set *s, struct ranked *r)
{
    for (uint32_t i = 0; i < s->keys.n; i++)
        r[i] = (struct ranked){0, 0, i, TRACE_NO_PRODUCER};
    for (size_t i = 0; i < s->n; i++) {
        struct ranked *of = &r[s->jobs[i].key];
        of->producer = s->jobs[i].producer;
        of->mean_us += ((double)s->jobs[i].duration_us - of->mean_us) / (double)++of->n;
    }
    qsort(r, s->keys.n, sizeof *r, by_mean);
}

int trace_flip(struct trace_set *s, double share)
{
    struct ranked *r = reallocarray(NULL, s->keys.n, sizeof *r);
    const struct ranked **called = reallocarray(NULL, s->keys.n, sizeof *called);
    int code = s->n > 0 && (r == NULL || called == NULL) ? ERR_NOMEM : 0;
    if (code == 0 && s->n > 0) {
        rank(s, r);
        for (uint32_t i = 0; i < s->keys.n; i++)
            called[r[i].key] = &r[s->keys.n - 1 - i];
        double span = (double)(s->jobs[s->n - 1].arrival_us - s->jobs[0].arrival_us);
        double from = (double)s->jobs[0].arrival_us + share * span;
        for (struct trace_job *job = s->jobs; job < s->jobs + s->n; job++)
            if ((double)job->arrival_us >= from) {
                const struct ranked *as = called[job->key];
                job->key = as->key;
                job->producer = as->producer;
            }
    }
    free(r);
    free(called);
    return code;
}
