#include "core/waits/series.h"
#include "base/num.h"

static size_t slot_of(int64_t step)
{
    return (size_t)step % SERIES_POINTS;
}

static struct series_point current(const struct series *s)
{
    struct series_point p = s->points[slot_of(s->step)];
    for (size_t g = 0; g < SERIES_GROUPS; g++) {
        p.groups[g].median_ms = (float)spread_quantile_ms(&s->waits[g], 0.5);
        p.groups[g].p99_ms = (float)spread_quantile_ms(&s->waits[g], 0.99);
    }
    return p;
}

void series_init(struct series *s, mono_t now)
{
    *s = (struct series){.first_step = now / SERIES_STEP, .step = now / SERIES_STEP};
}

static struct series_point *advance(struct series *s, mono_t now)
{
    if (now / SERIES_STEP - s->step >= SERIES_POINTS)
        series_init(s, now);
    while (s->step < now / SERIES_STEP) {
        s->points[slot_of(s->step)] = current(s);
        s->points[slot_of(++s->step)] = (struct series_point){0};
        s->waits[SERIES_SHORT] = s->waits[SERIES_LONG] = (struct spread){0};
    }
    return &s->points[slot_of(s->step)];
}

void series_add_wait(struct series *s, enum series_group group, mono_t wait, mono_t now)
{
    advance(s, now)->groups[group].jobs++;
    spread_add(&s->waits[group], wait, SPREAD_MOST);
}

void series_add_backlog(struct series *s, uint64_t backlog, mono_t now)
{
    struct series_point *p = advance(s, now);
    if (backlog > p->backlog)
        p->backlog = clamped(backlog);
}

size_t series_length(const struct series *s)
{
    int64_t n = s->step - s->first_step + 1;
    return n < SERIES_POINTS ? (size_t)n : SERIES_POINTS;
}

struct series_point series_point(const struct series *s, size_t i, mono_t *at)
{
    int64_t step = s->step + 1 - (int64_t)(series_length(s) - i);
    *at = step * SERIES_STEP;
    return step == s->step ? current(s) : s->points[slot_of(step)];
}
