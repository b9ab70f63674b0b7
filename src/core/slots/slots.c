#include "core/slots/slots.h"

/* A job that takes this many times its estimate, and this much longer than a busy machine explains, has waited. */
enum { WAITED_RATIO = 8 };
#define LEAST_WAIT (20 * MONO_MS)

uint32_t slots_known(const struct slots *s)
{
    return s->proved > 0 ? s->proved : 1;
}

/* A job has waited behind `ahead` others. If that is fewer than were once proved, the pool has shrunk. The job may just
 * have been slow, so the lower count has to be proved again. */
static void note_wait(struct slots *s, struct slots_ack ack)
{
    if (ack.ahead >= slots_known(s)) {
        s->is_limit = true;
    } else if (ack.ahead >= ack.proved) {
        s->proved = ack.ahead;
        s->is_limit = false;
    }
}

/* A new kind's estimate is a guess. So a late job counts only if another one of its kind has been on time. */
void slots_acked(struct slots *s, struct slots_ack ack)
{
    uint64_t kind = UINT64_C(1) << ack.kind % 64;
    if (ack.proved > slots_known(s)) {
        s->proved = ack.proved;
        s->is_limit = false;
    }
    if (ack.estimate <= 0)
        return;
    if ((ack.took - LEAST_WAIT) / WAITED_RATIO <= ack.estimate)
        s->punctual_kinds |= kind;
    else if ((s->punctual_kinds & kind) != 0)
        note_wait(s, ack);
}

uint32_t slots_unproven(const struct slots *s, uint32_t window)
{
    return !s->is_limit && window > slots_known(s);
}
