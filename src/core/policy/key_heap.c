#include "core/policy/key_heap.h"

#include <assert.h>
#include <stdlib.h>

enum { CHILDREN = 4, LEAST_ROOM = 16 };

void key_heap_fini(struct key_heap *h)
{
    free(h->entries);
    *h = (struct key_heap){0};
}

static bool resize(struct key_heap *h, size_t room)
{
    struct key_entry *entries = realloc(h->entries, room * sizeof *entries);
    if (entries == NULL)
        return false;
    h->entries = entries;
    h->room = room;
    return true;
}

bool key_heap_reserve(struct key_heap *h, size_t n)
{
    return n <= h->room || resize(h, n < LEAST_ROOM ? LEAST_ROOM : 2 * n);
}

void key_heap_trim(struct key_heap *h)
{
    if (h->room / 8 > h->n + LEAST_ROOM)
        (void)resize(h, h->room / 2);
}

static void put(struct key_heap *h, uint32_t *positions, size_t i, struct key_entry entry)
{
    h->entries[i] = entry;
    positions[entry.id] = (uint32_t)i;
}

/* Fills the hole at i with the entry, which rises as far as it must. */
static void rise(struct key_heap *h, uint32_t *positions, size_t i, struct key_entry entry)
{
    for (; i > 0 && key_entry_before(&entry, &h->entries[(i - 1) / CHILDREN]);
         i = (i - 1) / CHILDREN)
        put(h, positions, i, h->entries[(i - 1) / CHILDREN]);
    put(h, positions, i, entry);
}

void key_heap_add(struct key_heap *h, uint32_t *positions, struct key_entry entry)
{
    assert(h->n < h->room);
    rise(h, positions, h->n++, entry);
}

static size_t lesser(const struct key_heap *h, size_t a, size_t b)
{
    return a + (b - a) * key_entry_before(&h->entries[b], &h->entries[a]);
}

static size_t least_child(const struct key_heap *h, size_t first)
{
    if (first + CHILDREN <= h->n)
        return lesser(h, lesser(h, first, first + 1), lesser(h, first + 2, first + 3));
    size_t least = first;
    for (size_t i = first + 1; i < h->n; i++)
        least = lesser(h, least, i);
    return least;
}

/* The hole sinks to a leaf, since the last entry that fills it usually belongs there. */
void key_heap_remove(struct key_heap *h, uint32_t *positions, const struct group *g)
{
    size_t i = positions[g->id];
    if (i == --h->n)
        return;
    while (i * CHILDREN + 1 < h->n) {
        size_t child = least_child(h, i * CHILDREN + 1);
        put(h, positions, i, h->entries[child]);
        i = child;
    }
    rise(h, positions, i, h->entries[h->n]);
}

const char *key_heap_check(const struct key_heap *h, const uint32_t *positions)
{
    for (size_t i = 0; i < h->n; i++) {
        const struct key_entry *e = &h->entries[i];
        const struct policy_msg *first = line_next(&e->group->line);
        if (!e->group->queued || positions[e->group->id] != i)
            return "a key does not know where it is queued";
        if (first == NULL || first->place != e->place)
            return "a key is queued by another message than its first";
        if (i > 0 && key_entry_before(e, &h->entries[(i - 1) / CHILDREN]))
            return "the keys of a class are out of order";
    }
    return NULL;
}
