#include "daemon/backend/embedded_prefetch.h"

static uint32_t wanted(const struct prefetch_sizing *s)
{
    uint64_t enough = s->window / s->per_worker + 1;
    if (s->slots >= enough)
        return s->window;
    uint32_t n = (uint32_t)s->slots * s->per_worker;
    return n < s->window ? n : s->window;
}

static bool has_worked_lately(const struct prefetch_sizing *s, mono_t now)
{
    return s->worked_at != 0 && now - s->worked_at < s->idle_after;
}

uint32_t prefetch_sizing_limit(struct prefetch_sizing *s, mono_t now)
{
    if (s->idle_after == 0)
        return s->window;
    if (s->slots > 0) {
        uint32_t n = wanted(s);
        s->worked_at = now;
        return n > s->limit || n <= s->limit / 2 ? n : s->limit;
    }
    bool patient = s->awaiting || has_worked_lately(s, now);
    return patient ? s->limit : 0;
}

uint32_t prefetch_sizing_lean_limit(struct prefetch_sizing *s, mono_t now)
{
    if (s->slots == 0)
        return s->limit > 0 && has_worked_lately(s, now);
    s->worked_at = now;
    return s->slots < s->window ? (uint32_t)s->slots : s->window;
}
