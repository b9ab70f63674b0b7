#include "core/waits/staffing.h"

#include <math.h>

static mono_t end_of(const struct staffing *s, size_t i)
{
    return i + 1 < s->n ? s->shifts[i + 1].begins_at : MONO_NEVER;
}

static void join_pairs(struct staffing *s, mono_t now)
{
    for (size_t i = 0; i < s->n; i += 2) {
        struct shift a = s->shifts[i], b = s->shifts[i + 1];
        double first = (double)(b.begins_at - a.begins_at),
               second = (double)(mono_min(end_of(s, i + 1), now) - b.begins_at);
        double idle = (double)a.idle * first + (double)b.idle * second;
        s->shifts[i / 2] = (struct shift){.begins_at = a.begins_at,
                                          .slots = a.slots < b.slots ? a.slots : b.slots,
                                          .idle = (float)(idle / fmax(first + second, 1))};
    }
    s->n /= 2;
}

void staffing_note(struct staffing *s, uint32_t slots, uint32_t idle, mono_t now)
{
    const struct shift *last = s->n > 0 ? &s->shifts[s->n - 1] : NULL;
    if (last != NULL && last->slots == slots && fabsf(last->idle - (float)idle) < 0.5F)
        return;
    if (s->n == STAFFING_SHIFTS)
        join_pairs(s, now);
    s->shifts[s->n++] = (struct shift){now, slots, (float)idle};
}

uint32_t staffing_slots(const struct staffing *s, mono_t from, mono_t to)
{
    uint32_t least = s->n > 0 && s->shifts[0].begins_at <= from ? UINT32_MAX : 0;
    for (size_t i = 0; i < s->n && s->shifts[i].begins_at <= to; i++)
        if (end_of(s, i) > from && s->shifts[i].slots < least)
            least = s->shifts[i].slots;
    return least;
}

double staffing_idle(const struct staffing *s, mono_t from, mono_t to)
{
    double sum = 0;
    for (size_t i = 0; i < s->n; i++) {
        mono_t overlap = mono_min(end_of(s, i), to) - mono_max(s->shifts[i].begins_at, from);
        sum += (double)s->shifts[i].idle * (double)mono_max(overlap, 0);
    }
    return sum;
}
