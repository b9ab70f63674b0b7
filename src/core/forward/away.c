#include "core/forward/away.h"

#define ANSWERS_WITHIN (5 * MONO_S)

/* A requeue costs the waiting jobs a delivery, so one sign is not enough: a full queue nacks too, and a busy one is slow. */
bool forward_is_away(const struct forward_signs *signs)
{
    return signs->count_says_away || (signs->check_says_away && !signs->has_count) ||
           (signs->has_nacked && signs->silent_for >= ANSWERS_WITHIN);
}
