#include "core/window/skips.h"

#include "base/num.h"
#include "core/window/sizes.h"

/* A long job takes at least MOMENT. An instant ack comes sooner than that, and TIMES_SHORTER times too soon. */
#define MOMENT (100 * MONO_MS)
enum { TIMES_SHORTER = 4, LONG_SERIES = 16, MOST_SERIES = 4, MOST_LEAD_PER_SLOT = 8 };

static enum skip note_instant(struct skips *s, mono_t usual, mono_t now)
{
    if (s->n_runs >= LONG_SERIES)
        s->n_series = 0;
    if (s->n == 0 || now - s->at >= usual) {
        s->n_series += s->n_series <= MOST_SERIES;
        s->n = 0;
        s->since = now;
    }
    s->n_runs = 0;
    if (s->n_series > MOST_SERIES)
        return SKIP_NONE;
    s->n += s->n < UINT32_MAX;
    s->at = now;
    return SKIP_INSTANT;
}

enum skip skips_acked(struct skips *s, const struct concurrency *c, const struct flight *job,
                      mono_t now)
{
    /* If a kind really has become short, its estimate soon says so. */
    mono_t usual = mono_min(job->estimate, job->cost);
    if (usual < MOMENT || concurrency_fastest(c, job) == MONO_NEVER)
        return SKIP_NONE;
    if (now - job->sent_at < mono_min(MOMENT, usual / TIMES_SHORTER))
        return note_instant(s, usual, now);
    if (job->sent_at < s->since)
        return s->n >= LONG_SERIES && job->ahead >= c->slots ? SKIP_SUSPECT : SKIP_NONE;
    s->n = 0;
    s->n_runs += s->n_runs < LONG_SERIES;
    return SKIP_NONE;
}

void skips_note_rise(struct skips *s, uint32_t slots, mono_t now)
{
    if (s->slots_before == 0 || now - s->raised_at >= MOMENT)
        s->slots_before = slots;
    s->raised_at = now;
}

uint32_t skips_take_back(struct skips *s)
{
    if (s->n < LONG_SERIES || s->since - s->raised_at >= MOMENT)
        return 0;
    uint32_t slots = s->slots_before;
    s->slots_before = 0;
    return slots;
}

uint32_t skips_lead(const struct skips *s, const struct concurrency *c, mono_t now)
{
    return now - s->at < MOMENT ? minimum(s->n / LONG_SERIES, times(c->slots, MOST_LEAD_PER_SLOT))
                                : 0;
}
