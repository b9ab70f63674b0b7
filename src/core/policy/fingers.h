/*
 * Finds where a message belongs in a long list that is sorted by time, when its own time lies in the past.
 *
 * Such messages come from a few sources, each in ascending order. A finger stays where each source inserted last, and
 * only moves forward. So a search takes amortized constant time as long as there are no more sources than fingers.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_FINGERS_H
#define HARBINGER_CORE_POLICY_FINGERS_H

#include "base/list.h"
#include "base/mono.h"

#include <stdint.h>

enum { FINGERS = 12 };

/* All zero is an empty set. */
struct fingers {
    unsigned n;
    uint64_t n_searches;
    struct list *node[FINGERS]; /* a node of the list, or its head */
    mono_t at[FINGERS];         /* the time that the finger looked for last */
    uint64_t used[FINGERS];     /* the number of that search */
};

typedef mono_t fingers_time_of(const struct list *node);

/* Returns the last node whose time is at most `at`, or `head` if there is none. `f` may be NULL. */
struct list *fingers_find(struct fingers *f, struct list *head, mono_t at,
                          fingers_time_of *time_of);

/* Call this before a node leaves the list. */
static inline void fingers_forget(struct fingers *f, const struct list *node)
{
    for (unsigned i = 0; i < f->n; i++)
        if (f->node[i] == node)
            f->node[i] = node->prev;
}

#endif
