/*
 * Intrusive pairing heap (Fredman, Sedgewick, Sleator, Tarjan 1986): the least node on top. Nothing
 * here allocates. Adding takes constant time, removing O(log n), amortized.
 */
#ifndef HARBINGER_BASE_HEAP_H
#define HARBINGER_BASE_HEAP_H

#include <stddef.h>

struct heap_node {
    struct heap_node *child; /* the first one */
    struct heap_node *next;  /* sibling */
    struct heap_node
        *back; /* the sibling before, or of a first child its parent; NULL at the top */
};

/* Whether a comes before b; of two nodes of one heap that may be changed only while neither is in it. */
typedef bool heap_before(const struct heap_node *a, const struct heap_node *b);

struct heap {
    struct heap_node *top; /* NULL: it is empty */
};

/* The node is in no heap. */
void heap_add(struct heap *h, struct heap_node *node, heap_before *before);
/* The node is in this heap. */
void heap_remove(struct heap *h, struct heap_node *node, heap_before *before);

#endif
