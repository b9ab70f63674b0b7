/*
 * The keys of one size class, with the key whose first message came first on top.
 *
 * It is an array, and each entry repeats what it is ordered by. With many keys, a linked heap would miss the cache at
 * every comparison.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_KEY_HEAP_H
#define HARBINGER_CORE_POLICY_KEY_HEAP_H

#include "core/policy/groups.h"

struct key_entry {
    mono_t arrived_at; /* of the key's first message that can be served */
    uint64_t place;
    struct group *group;
    uint32_t id; /* the group's */
};

/* All zero is an empty heap. */
struct key_heap {
    struct key_entry *entries; /* entries[0] is the top */
    size_t n, room;
};

/* It has no branch, because the outcome is unpredictable. */
static inline bool key_entry_before(const struct key_entry *a, const struct key_entry *b)
{
    return (a->arrived_at < b->arrived_at) |
           ((a->arrived_at == b->arrived_at) & (a->place < b->place));
}

void key_heap_fini(struct key_heap *h);

/* Makes room for n entries in all. Returns false when memory is short. */
bool key_heap_reserve(struct key_heap *h, size_t n) MUST_CHECK;
/* Gives memory back if most of the room is unused. */
void key_heap_trim(struct key_heap *h);

/* There must be room. The heap keeps `positions` (struct groups) up to date. */
void key_heap_add(struct key_heap *h, uint32_t *positions, struct key_entry entry);
void key_heap_remove(struct key_heap *h, uint32_t *positions, const struct group *g);

/* NULL, or words for the first broken invariant. */
const char *key_heap_check(const struct key_heap *h, const uint32_t *positions);

#endif
