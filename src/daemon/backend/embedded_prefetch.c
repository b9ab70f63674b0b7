#include "daemon/backend/embedded_prefetch.h"

static uint32_t wanted(const struct prefetch_sizing *d)
{
    uint64_t enough = d->window / d->per_worker + 1;
    if (d->slots >= enough)
        return d->window;
    uint32_t n = (uint32_t)d->slots * d->per_worker;
    return n < d->window ? n : d->window;
}

uint32_t prefetch_sizing_limit(struct prefetch_sizing *d, mono_t now)
{
    if (d->idle_after == 0)
        return d->window;
    if (d->slots > 0) {
        uint32_t n = wanted(d);
        d->worked_at = now;
        return n > d->limit || n <= d->limit / 2 ? n : d->limit;
    }
    bool patient = d->awaiting || now - d->worked_at < d->idle_after;
    return patient ? d->limit : 0;
}

uint32_t prefetch_sizing_lean_limit(struct prefetch_sizing *d, mono_t now)
{
    if (d->slots == 0)
        return d->limit > 0 && now - d->worked_at < d->idle_after;
    d->worked_at = now;
    return d->slots < d->window ? (uint32_t)d->slots : d->window;
}
