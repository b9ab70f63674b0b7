#include "core/broker/ttl.h"

#include "base/array.h"

#include <assert.h>
#include <stdlib.h>

void ttl_fini(struct ttl *t)
{
    free(t->heap);
    *t = (struct ttl){0};
}

bool ttl_reserve(struct ttl *t)
{
    if (t->reserved > UINT32_MAX / 2 ||
        array_reserve(&t->heap, &t->capacity, t->reserved + 1, sizeof *t->heap) < 0)
        return false;
    t->reserved++;
    return true;
}

void ttl_release(struct ttl *t)
{
    assert(t->reserved > t->n);
    t->reserved--;
}

static bool before(const struct ttl_entry *a, const struct ttl_entry *b)
{
    return a->expires_at < b->expires_at || (a->expires_at == b->expires_at && a->m->id < b->m->id);
}

static void set(struct ttl *t, size_t i, struct ttl_entry e)
{
    t->heap[i] = e;
    record_deadline(e.m)->slot = (uint32_t)i + 1;
}

static void sift_up(struct ttl *t, size_t i, struct ttl_entry e)
{
    while (i > 0 && before(&e, &t->heap[(i - 1) / TTL_ARITY])) {
        set(t, i, t->heap[(i - 1) / TTL_ARITY]);
        i = (i - 1) / TTL_ARITY;
    }
    set(t, i, e);
}

/* The earliest child of i; n when it has none. */
static size_t least_child(const struct ttl *t, size_t i)
{
    size_t first = TTL_ARITY * i + 1, least = first;
    if (first >= t->n)
        return t->n;
    for (size_t c = first + 1; c < first + TTL_ARITY && c < t->n; c++)
        if (before(&t->heap[c], &t->heap[least]))
            least = c;
    return least;
}

static void sift_down(struct ttl *t, size_t i, struct ttl_entry e)
{
    size_t child = least_child(t, i);
    while (child < t->n && before(&t->heap[child], &e)) {
        set(t, i, t->heap[child]);
        i = child;
        child = least_child(t, i);
    }
    set(t, i, e);
}

void ttl_add(struct ttl *t, struct hb_message *m)
{
    if (record_expires_at(m) == MONO_NEVER)
        return;
    assert(t->n < t->reserved);
    t->n++;
    sift_up(t, t->n - 1, (struct ttl_entry){record_expires_at(m), m});
}

void ttl_remove(struct ttl *t, struct hb_message *m)
{
    if (record_ttl_slot(m) == 0)
        return;
    size_t i = record_ttl_slot(m) - 1;
    struct ttl_entry last = t->heap[--t->n];
    record_deadline(m)->slot = 0;
    if (i == t->n)
        return;
    if (i > 0 && before(&last, &t->heap[(i - 1) / TTL_ARITY]))
        sift_up(t, i, last);
    else
        sift_down(t, i, last);
}

mono_t ttl_wanted_by(const struct ttl *t)
{
    if (t->n == 0)
        return MONO_NEVER;
    mono_t arrived_at = t->heap[0].m->policy.arrived_at;
    return arrived_at + (t->heap[0].expires_at / 4 - arrived_at / 4);
}
