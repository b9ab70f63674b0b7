#include "core/pipeline/floods.h"

#include "base/num.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* These were chosen on the production flow and on real job logs. */
#define FLOOD_SHARE 0.7
#define LONG_JOBS   2
#define BACKLOGS    2
#define GRACE_MS    2000

/* A burst may still be arriving when its first job is reported. Any longer, and the long jobs of the flood itself would prolong it. */
#define BURST_MS 500

enum { MEAN_OF = 200 };

struct stretch {
    mono_t since;
    double all_ms,
        ahead_ms;      /* all that was reported, and the part of this level and the earlier ones */
    double own_ms;     /* this process's part of `ahead_ms` */
    double backlog_ms; /* the work of its long jobs that waited when the stretch began */
    bool has_lasted;
};

struct floods {
    unsigned last_level;
    uint64_t newest;
    uint64_t n_long; /* this process's jobs of the last level that have not ended */
    double long_ms;  /* the mean of that level's recent estimates */
    unsigned n_in_mean;
    uint8_t levels[FLOODS_JOBS];
    struct stretch stretches[]; /* one for each level before the last; all zero if it has none */
};

struct floods *floods_new(unsigned n_levels)
{
    struct floods *f = calloc(1, sizeof *f + (n_levels - 1) * sizeof f->stretches[0]);
    if (f != NULL)
        f->last_level = n_levels - 1;
    return f;
}

void floods_published(struct floods *f, uint64_t number, unsigned level, double estimate_ms)
{
    f->newest = number;
    f->levels[number % FLOODS_JOBS] = (uint8_t)level;
    if (level != f->last_level)
        return;
    f->n_long++;
    if (estimate_ms < 0)
        return;
    f->n_in_mean += f->n_in_mean < MEAN_OF;
    f->long_ms += (estimate_ms - f->long_ms) / f->n_in_mean;
}

static void extend(const struct floods *f, struct stretch *s, struct floods_report r,
                   double backlog_ms, mono_t now)
{
    if (s->ahead_ms == 0)
        s->since = now;
    s->all_ms += r.duration_ms;
    s->ahead_ms += r.duration_ms;
    s->own_ms += r.number != 0 ? r.duration_ms : 0;
    double age_ms = mono_to_ms(now - s->since);
    if (age_ms <= BURST_MS)
        s->backlog_ms = backlog_ms;
    s->has_lasted |= fmin(age_ms, s->ahead_ms) > LONG_JOBS * f->long_ms + GRACE_MS;
}

static void dilute(struct stretch *s, double duration_ms)
{
    s->all_ms += duration_ms;
    if (s->ahead_ms <= FLOOD_SHARE * s->all_ms)
        *s = (struct stretch){0};
}

void floods_reported(struct floods *f, struct floods_report report, mono_t now)
{
    if (report.number > f->newest)
        return;
    if (report.number != 0 && f->newest - report.number < FLOODS_JOBS)
        report.level = f->levels[report.number % FLOODS_JOBS];
    if (report.number != 0 && report.level >= f->last_level)
        f->n_long = without(f->n_long, 1);
    if (report.duration_ms <= 0)
        return;
    /* A flood whose kind moves to an earlier level must not count the backlog that it has caused. */
    double backlog_ms = (double)f->n_long * f->long_ms;
    for (unsigned level = f->last_level; level-- > 0;) {
        struct stretch *s = &f->stretches[level];
        if (report.level <= level)
            extend(f, s, report, backlog_ms, now);
        else
            dilute(s, report.duration_ms);
        backlog_ms = fmin(backlog_ms, s->backlog_ms);
    }
}

void floods_start_over(struct floods *f)
{
    memset(f->stretches, 0, f->last_level * sizeof f->stretches[0]);
}

void floods_drained(struct floods *f, uint64_t n_left)
{
    f->n_long = minimum(f->n_long, n_left);
    floods_start_over(f);
}

bool floods_bar(const struct floods *f, unsigned level)
{
    for (const struct stretch *s = f->stretches; s <= f->stretches + level; s++)
        if (s->has_lasted && s->own_ms >= BACKLOGS * s->backlog_ms)
            return true;
    return false;
}
