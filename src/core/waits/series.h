/* The waits of short and of long jobs, and the backlog, in steps of ten seconds over the last hour. */
#ifndef HARBINGER_CORE_WAITS_SERIES_H
#define HARBINGER_CORE_WAITS_SERIES_H

#include "core/waits/spread.h"

#include <stddef.h>

#define SERIES_STEP (10 * MONO_S)

enum { SERIES_POINTS = 360 };
enum series_group { SERIES_SHORT, SERIES_LONG, SERIES_GROUPS };

/* The quantiles are negative without jobs. */
struct series_waits {
    uint32_t jobs;
    float median_ms, p99_ms;
};

struct series_point {
    uint32_t backlog; /* the largest of the step */
    struct series_waits groups[SERIES_GROUPS];
};

struct series {
    int64_t first_step,
        step; /* times divided by SERIES_STEP; `step` is the one that is being filled */
    struct series_point points[SERIES_POINTS];
    struct spread waits[SERIES_GROUPS]; /* of `step` */
};

void series_init(struct series *s, mono_t now);
void series_add_wait(struct series *s, enum series_group group, mono_t wait, mono_t now);
void series_add_backlog(struct series *s, uint64_t backlog, mono_t now);

/* The number of points. The last one is not complete yet. */
size_t series_length(const struct series *s);
/* Returns point i, the oldest being 0, and sets *at to the start of its step. */
struct series_point series_point(const struct series *s, size_t i, mono_t *at);

#endif
