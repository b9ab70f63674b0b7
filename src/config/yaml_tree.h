/*
 * A YAML document as a tree of nodes. The cost of reading one is bounded: the text, the depth, the nodes and the
 * anchors each have a limit. An alias points to its anchor's node and is never copied. That node has ended
 * before the alias begins, so the tree has no cycles.
 */
#ifndef HARBINGER_CONFIG_YAML_TREE_H
#define HARBINGER_CONFIG_YAML_TREE_H

#include "config/conf_internal.h"

#define TREE_MAX_ANCHORS 256

enum node_kind { NODE_SCALAR, NODE_LIST, NODE_MAPPING, NODE_ALIAS };

struct node {
    enum node_kind kind;
    unsigned line, column; /* from 1 */
    bool unfinished;       /* the text became unreadable inside this collection */
    struct conf_scalar scalar;
    struct node *first;        /* the items of a list; a mapping's keys and values in turn */
    struct node *next;         /* in the parent */
    const struct node *target; /* of an alias; NULL if its anchor is unknown */
    struct node *older;        /* chains all nodes, for tree_fini */
};

struct tree {
    struct node *root; /* NULL if the text has no document */
    struct node *newest;
    bool cut; /* the text could not be read to its end, and the tree holds what came before */
    /* Why it was cut. The caller reports this after the errors that it finds in the tree. */
    char problem[160];
    unsigned line, column;
};

/* Reads `text` into raw memory. Errors that do not end the reading go to `errors`, under the file's `name`.
 * Returns 0, ERR_CONFIG or ERR_NOMEM. Call tree_fini in each case. */
int tree_read(struct tree *t, const char *name, const char *text, size_t n,
              struct conf_errors *errors) MUST_CHECK;

void tree_fini(struct tree *t);

/* The node that an alias stands for, or `n` itself. NULL for an unknown alias, which tree_read has reported. */
static inline const struct node *node_resolve(const struct node *n)
{
    return n->kind == NODE_ALIAS ? n->target : n;
}

#endif
