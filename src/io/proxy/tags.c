#include "io/proxy/tags.h"

#include "base/err.h"
#include "base/num.h"
#include "base/array.h"

#include <stdlib.h>

enum { FIRST_CAP = 4 };

void tags_fini(struct tags *t)
{
    free(t->v);
    *t = (struct tags){0};
}

static void compact(struct tags *t)
{
    size_t n = 0;
    for (size_t i = t->first; i < t->end; i++)
        if (t->v[i].kind != TAG_GONE)
            t->v[n++] = t->v[i];
    t->first = 0;
    t->end = n;
}

/* Makes room at the end. At least half of the array is free afterwards, so the appends until the next call pay for
 * this one's copying. */
static int make_room(struct tags *t)
{
    if (t->end < t->cap)
        return 0;
    bool must_grow = t->n_live > t->cap / 2 || t->cap == 0;
    if (must_grow &&
        array_reserve(&t->v, &t->cap, maximum(t->cap + 1, FIRST_CAP), sizeof *t->v) < 0)
        return ERR_NOMEM;
    compact(t);
    return 0;
}

int tags_append(struct tags *t, const struct tag *new)
{
    int r = t->n_live < TAGS_MAX ? make_room(t) : ERR_INVALID;
    if (r < 0)
        return r;
    t->v[t->end++] = *new;
    t->n_live++;
    return 0;
}

/* Returns the first index whose tag is not below `client`. Tags rise by at least 1 from one entry to the next, so a
 * tag lies at most as far from the first entry as their difference. Without gaps it lies exactly there, which
 * usually spares the binary search. */
static size_t place_of(const struct tags *t, uint64_t client)
{
    size_t low = t->first, high = t->end;
    if (low == high || client <= t->v[low].client)
        return low;
    uint64_t counted = client - t->v[low].client;
    if (counted < high - low) {
        high = low + (size_t)counted;
        if (t->v[high].client == client)
            return high;
    }
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (t->v[middle].client < client)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_unsettled(const struct tag *tag)
{
    return (tag->kind == TAG_OURS || tag->kind == TAG_UPSTREAM) && tag->commit == 0;
}

struct tag *tags_find(struct tags *t, uint64_t client)
{
    size_t i = place_of(t, client);
    bool found = i < t->end && t->v[i].client == client && is_unsettled(&t->v[i]);
    return found ? &t->v[i] : NULL;
}

struct tag *tags_from(struct tags *t, uint64_t client)
{
    for (size_t i = place_of(t, client); i < t->end; i++)
        if (is_unsettled(&t->v[i]))
            return &t->v[i];
    return NULL;
}

struct tag *tags_of_commit(struct tags *t, uint32_t commit, uint64_t client)
{
    for (size_t i = place_of(t, client); i < t->end; i++)
        if (t->v[i].kind != TAG_GONE && t->v[i].commit == commit)
            return &t->v[i];
    return NULL;
}

void tags_return(struct tags *t, struct tag *tag)
{
    tag->kind = TAG_RETURNED;
    if (t->n_returned++ == 0)
        t->returned_first = t->returned_last = tag->client;
    t->returned_first = minimum(t->returned_first, tag->client);
    t->returned_last = maximum(t->returned_last, tag->client);
}

struct tag *tags_returned_from(struct tags *t, uint64_t client)
{
    if (t->n_returned == 0)
        return NULL;
    size_t i = place_of(t, maximum(client, t->returned_first));
    for (; i < t->end && t->v[i].client <= t->returned_last; i++)
        if (t->v[i].kind == TAG_RETURNED)
            return &t->v[i];
    return NULL;
}

struct tag *tags_returned_up_to(struct tags *t, uint64_t client)
{
    if (t->n_returned == 0)
        return NULL;
    uint64_t last = minimum(client, t->returned_last);
    for (size_t i = place_of(t, last + 1); i > t->first; i--) {
        if (t->v[i - 1].client < t->returned_first)
            return NULL;
        if (t->v[i - 1].kind == TAG_RETURNED)
            return &t->v[i - 1];
    }
    return NULL;
}

struct tag *tags_oldest(struct tags *t)
{
    return t->n_live > 0 ? &t->v[t->first] : NULL;
}

struct tag *tags_newest(struct tags *t)
{
    return t->n_live > 0 ? &t->v[t->end - 1] : NULL;
}

struct tag *tags_newest_of(struct tags *t, enum tag_kind kind, uint64_t client)
{
    size_t i = place_of(t, client);
    if (i < t->end && t->v[i].client == client)
        i++;
    while (i > t->first)
        if (t->v[--i].kind == kind)
            return &t->v[i];
    return NULL;
}

void tags_remove(struct tags *t, struct tag *tag)
{
    t->n_returned -= tag->kind == TAG_RETURNED;
    tag->kind = TAG_GONE;
    if (--t->n_live == 0) {
        t->first = t->end = 0;
        return;
    }
    while (t->v[t->first].kind == TAG_GONE)
        t->first++;
    while (t->v[t->end - 1].kind == TAG_GONE)
        t->end--;
}
