#include "core/waits/slot_history.h"

#include <math.h>
#include <string.h>

/* Forgetting a slot for some time is so much worse than blurring when slots were idle in that time. */
#define SLOT_WEIGHT 16

static mono_t end_of(const struct slot_history *s, size_t i)
{
    return i + 1 < s->n ? s->shifts[i + 1].begins_at : MONO_NEVER;
}

/* What is lost by joining a shift with the next one. Records cover the latest jobs, so old shifts matter less. */
static double cost_of_joining(const struct slot_history *s, size_t i, mono_t now)
{
    const struct shift *a = &s->shifts[i], *b = a + 1;
    mono_t ends_at = mono_min(end_of(s, i + 1), now);
    double larger_for =
        (double)(a->slots > b->slots ? b->begins_at - a->begins_at : ends_at - b->begins_at);
    double lost = fabs((double)a->slots - (double)b->slots) * larger_for;
    lost += fabs((double)a->kept - (double)b->kept) *
            (double)mono_min(b->begins_at - a->begins_at, ends_at - b->begins_at);
    return ((double)(ends_at - a->begins_at) + SLOT_WEIGHT * lost) /
           (double)(now - a->begins_at + 1);
}

static void join_cheapest_pair(struct slot_history *s, mono_t now)
{
    size_t at = 0;
    for (size_t i = 1; i + 1 < s->n; i++)
        if (cost_of_joining(s, i, now) < cost_of_joining(s, at, now))
            at = i;
    struct shift *a = &s->shifts[at], *b = a + 1;
    double first = (double)(b->begins_at - a->begins_at),
           second = (double)(mono_min(end_of(s, at + 1), now) - b->begins_at);
    a->idle =
        (float)(((double)a->idle * first + (double)b->idle * second) / fmax(first + second, 1));
    a->slots = a->slots < b->slots ? a->slots : b->slots;
    a->kept = first > second ? a->kept : b->kept;
    s->n--;
    memmove(b, b + 1, (s->n - at - 1) * sizeof *b);
}

static void append(struct slot_history *s, struct shift next)
{
    if (s->n == SLOT_HISTORY_SHIFTS)
        join_cheapest_pair(s, next.begins_at);
    s->shifts[s->n++] = next;
}

void slot_history_note(struct slot_history *s, uint32_t slots, uint32_t idle, mono_t now)
{
    const struct shift *last = s->n > 0 ? &s->shifts[s->n - 1] : NULL;
    if (last != NULL && last->slots == slots && fabsf(last->idle - (float)idle) < 0.5F)
        return;
    append(s, (struct shift){now, slots, last != NULL ? last->kept : 0, (float)idle});
}

void slot_history_note_kept(struct slot_history *s, uint32_t kept, mono_t now)
{
    struct shift last = s->n > 0 ? s->shifts[s->n - 1] : (struct shift){0};
    if (last.kept == kept)
        return;
    s->n -= s->n > 0 && last.begins_at == now;
    append(s, (struct shift){now, last.slots, kept, last.idle});
}

uint32_t slot_history_slots(const struct slot_history *s, mono_t from, mono_t to)
{
    uint32_t least = s->n > 0 && s->shifts[0].begins_at <= from ? UINT32_MAX : 0;
    for (size_t i = 0; i < s->n && s->shifts[i].begins_at <= to; i++)
        if (end_of(s, i) > from && s->shifts[i].slots < least)
            least = s->shifts[i].slots;
    return least;
}

uint32_t slot_history_most(const struct slot_history *s, mono_t from, mono_t to)
{
    uint32_t most = 0;
    for (size_t i = 0; i < s->n && s->shifts[i].begins_at <= to; i++)
        if (end_of(s, i) > from && s->shifts[i].slots > most)
            most = s->shifts[i].slots;
    return most;
}

bool slot_history_falls(const struct slot_history *s, mono_t from, mono_t to)
{
    for (size_t i = 1; i < s->n && s->shifts[i].begins_at <= to; i++)
        if (s->shifts[i].begins_at >= from && s->shifts[i].slots < s->shifts[i - 1].slots)
            return true;
    return false;
}

uint32_t slot_history_kept(const struct slot_history *s, mono_t from, mono_t to)
{
    uint32_t most = 0;
    for (size_t i = 0; i < s->n && (i == 0 || s->shifts[i].begins_at <= to); i++)
        if (end_of(s, i) > from && s->shifts[i].kept > most)
            most = s->shifts[i].kept;
    return most;
}

struct slot_history slot_history_without_kept(const struct slot_history *s)
{
    struct slot_history others = *s;
    for (struct shift *h = others.shifts; h < others.shifts + others.n; h++) {
        h->slots = h->slots > h->kept ? h->slots - h->kept : 0;
        h->kept = 0;
    }
    return others;
}

double slot_history_idle(const struct slot_history *s, mono_t from, mono_t to)
{
    double sum = 0;
    for (size_t i = 0; i < s->n; i++) {
        mono_t overlap = mono_min(end_of(s, i), to) - mono_max(s->shifts[i].begins_at, from);
        sum += (double)s->shifts[i].idle * (double)mono_max(overlap, 0);
    }
    return sum;
}
