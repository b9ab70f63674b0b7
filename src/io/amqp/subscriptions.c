#include "io/amqp/subscriptions.h"
#include "base/num.h"

#include <stddef.h>
#include <string.h>

/* RabbitMQ serves subscriptions in turn. The oldest may still get its own prefetch before a new one
 * takes effect; this many deliveries beyond that show that the others are not served at all. */
enum { UNSHARED_PROOF = 3 };

static bool replaces(const struct subscriptions *s)
{
    return s->single_active || s->quota > 0;
}

static bool is_kept(const struct subscriptions *s, const struct subscription *sub, uint32_t kept,
                    uint16_t wanted)
{
    if (sub->surplus)
        return false;
    if (s->anchored && s->quota == 1) /* no other could take its place */
        return wanted > 0;
    if (replaces(s))
        return kept == 0 && sub->prefetch == wanted;
    /* A full table is merged: the first subscription stays and a new one replaces the others. */
    return kept + sub->prefetch <= wanted && (s->n < SUBSCRIPTIONS_MAX || kept == 0);
}

/* Orphans are settled one at a time. To keep the number of subscriptions small, one is added only when
 * it doubles the prefetch or completes it. */
static uint32_t prefetch_to_add(const struct subscriptions *s,
                                const struct subscriptions_goal *goal, uint32_t kept,
                                uint32_t committed)
{
    uint32_t room = without(goal->prefetch, committed);
    if (replaces(s))
        return kept == 0 ? goal->prefetch : 0;
    if (room == 0)
        return s->anchored && kept == 0 && goal->prefetch > 0;
    return room >= kept || committed == kept || goal->any_room ? room : 0;
}

struct subscription *subscriptions_plan(struct subscriptions *s,
                                        const struct subscriptions_goal *goal)
{
    uint32_t kept = 0, committed = goal->orphans;
    for (unsigned i = 0; i < s->n; i++) {
        struct subscription *sub = &s->v[i];
        sub->surplus = !is_kept(s, sub, kept, goal->prefetch);
        kept += sub->surplus ? 0 : sub->prefetch;
        committed += sub->prefetch;
    }
    uint32_t prefetch = prefetch_to_add(s, goal, kept, committed);
    if (prefetch == 0 || s->n == SUBSCRIPTIONS_MAX || (s->quota > 0 && s->n >= s->quota) ||
        committed + prefetch > subscriptions_capacity(s->most))
        return NULL;
    s->v[s->n] = (struct subscription){.serial = ++s->last_serial, .prefetch = (uint16_t)prefetch};
    return &s->v[s->n++];
}

bool subscriptions_match(const struct subscriptions *s, uint16_t prefetch)
{
    uint32_t sum = 0;
    for (unsigned i = 0; i < s->n; i++) {
        if (s->v[i].surplus)
            return false;
        sum += s->v[i].prefetch;
    }
    return sum == prefetch && (!replaces(s) || s->n <= 1);
}

bool subscriptions_may_cancel(const struct subscriptions *s, const struct subscription *sub,
                              uint16_t prefetch)
{
    if (!sub->surplus || sub->cancelling)
        return false;
    if (!s->anchored || prefetch == 0)
        return true;
    for (unsigned i = 0; i < s->n; i++)
        if (&s->v[i] != sub && !s->v[i].cancelling)
            return true;
    return false;
}

struct subscriptions_count subscriptions_count(const struct subscriptions *s)
{
    struct subscriptions_count count = {.most = s->n};
    for (unsigned i = 0; i < s->n; i++)
        count.least += s->v[i].confirmed && !s->v[i].cancelling;
    return count;
}

struct subscription *subscriptions_find(struct subscriptions *s, uint32_t serial)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->v[i].serial == serial)
            return &s->v[i];
    return NULL;
}

static bool second_is_unserved(const struct subscriptions *s)
{
    return s->n > 1 && s->v[1].confirmed && !s->v[1].delivered && !s->v[1].surplus;
}

void subscriptions_note_silence(struct subscriptions *s, uint32_t unacked_of_oldest,
                                bool may_be_shut_out)
{
    if (may_be_shut_out && second_is_unserved(s) && unacked_of_oldest >= s->v[0].prefetch)
        s->v[0].surplus = true;
}

void subscriptions_note_delivery(struct subscriptions *s, struct subscription *sub)
{
    sub->delivered = true;
    s->n_unshared = sub == &s->v[0] && second_is_unserved(s) ? s->n_unshared + 1 : 0;
    if (s->n_unshared >= (uint32_t)sub->prefetch + UNSHARED_PROOF)
        s->single_active = true;
}

void subscriptions_remove(struct subscriptions *s, struct subscription *sub)
{
    size_t behind = (size_t)(&s->v[--s->n] - sub);
    memmove(sub, sub + 1, behind * sizeof *sub);
    s->n_unshared = 0;
    s->single_active = s->single_active && s->n > 0;
}

void subscriptions_clear(struct subscriptions *s)
{
    s->n = 0;
    s->n_unshared = 0;
    s->single_active = false;
}

bool subscriptions_are_up(const struct subscriptions *s)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->v[i].confirmed && !s->v[i].surplus)
            return true;
    return false;
}
