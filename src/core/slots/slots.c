#include "core/slots/slots.h"

/* A job that takes this many times its estimate, and this much longer than a busy machine explains, has waited. */
enum { WAITED_RATIO = 8 };
#define LEAST_WAIT (20 * MONO_MS)

static uint32_t proved_of(const struct slots *s)
{
    return s->proved > 0 ? s->proved : 1;
}

/* A new kind's estimate is a guess. So a late job counts only if another one of its kind has been on time. */
void slots_acked(struct slots *s, struct slots_ack ack)
{
    uint64_t kind = UINT64_C(1) << ack.kind % 64;
    if (ack.proved > proved_of(s)) {
        s->proved = ack.proved;
        s->is_limit = false;
    }
    if (ack.estimate <= 0)
        return;
    if ((ack.took - LEAST_WAIT) / WAITED_RATIO <= ack.estimate)
        s->punctual_kinds |= kind;
    else if (ack.ahead >= proved_of(s) && (s->punctual_kinds & kind) != 0)
        s->is_limit = true;
}

uint32_t slots_count(const struct slots *s, uint32_t prefetch)
{
    uint32_t n = proved_of(s) + !s->is_limit;
    return prefetch > 0 && prefetch < n ? prefetch : n;
}
