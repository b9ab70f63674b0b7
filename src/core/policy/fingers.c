#include "core/policy/fingers.h"

static struct list *walk(struct list *head, struct list *node, mono_t at, fingers_time_of *time_of)
{
    while (node != head && time_of(node) > at)
        node = node->prev;
    while (node->next != head && time_of(node->next) <= at)
        node = node->next;
    return node;
}

/* The nearest finger at or before `at`, or FINGERS if there is none. */
static unsigned nearest_before(const struct fingers *f, mono_t at)
{
    unsigned best = FINGERS;
    for (unsigned i = 0; i < f->n; i++)
        if (f->at[i] <= at && (best == FINGERS || f->at[i] > f->at[best]))
            best = i;
    return best;
}

/* A new source starts at the earliest finger. It takes a free finger, or the one that has been idle longest. */
static unsigned add_finger(struct fingers *f, struct list *head)
{
    unsigned earliest = 0, idle = 0;
    for (unsigned i = 1; i < f->n; i++) {
        if (f->at[i] < f->at[earliest])
            earliest = i;
        if (f->used[i] < f->used[idle])
            idle = i;
    }
    struct list *start = f->n > 0 ? f->node[earliest] : head->prev;
    unsigned added = f->n < FINGERS ? f->n++ : idle;
    f->node[added] = start;
    return added;
}

struct list *fingers_find(struct fingers *f, struct list *head, mono_t at, fingers_time_of *time_of)
{
    if (f == NULL)
        return walk(head, head->prev, at, time_of);
    unsigned i = nearest_before(f, at);
    if (i == FINGERS)
        i = add_finger(f, head);
    f->node[i] = walk(head, f->node[i], at, time_of);
    f->at[i] = at;
    f->used[i] = ++f->n_searches;
    return f->node[i];
}
