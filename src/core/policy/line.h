/*
 * Waiting messages in the order of their time and then their `place`. Neither changes while they stand in the line.
 * Those that are held back keep their place and are passed over, so releasing one needs no search.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_LINE_H
#define HARBINGER_CORE_POLICY_LINE_H

#include "core/policy/fingers.h"
#include "core/policy/policy.h"

struct line {
    struct list waiting; /* struct policy_msg by `link` */
    struct list *ready;  /* the first that is not held back; `waiting` itself: none */
    struct list *latest; /* that was inserted, or who stood behind it; `waiting` itself: none */
    struct fingers *
        fingers; /* NULL until a long line gets a message from the past, and again once it is empty */
    mono_t newest_at; /* no message in it has a later time */
    size_t n, n_held;
    bool by_arrival; /* the time of a message is its arrived_at, and not its placed_at */
};

void line_init(struct line *l, bool by_arrival);

/* Nothing in it can be served. */
static inline bool line_is_idle(const struct line *l)
{
    return l->n == l->n_held;
}

/* The first message, held back or not; NULL when it is empty. */
struct policy_msg *line_front(const struct line *l);
/* The first one that is not held back; NULL when it is idle. */
struct policy_msg *line_next(const struct line *l);

/* A message with the highest place of all goes behind those whose time is not later. Amortized O(1). */
void line_add(struct line *l, struct policy_msg *m);

/* A message with any place, one that no other has. Takes time proportional to those between it and
 * the one inserted before it: many come back at once, the oldest first or the newest. */
void line_insert(struct line *l, struct policy_msg *m);

/* Out of the line. m->held stays as it is. */
void line_take(struct line *l, struct policy_msg *m);

/* For a message that is in the line and is not held back, or is. They write m->held. */
void line_hold(struct line *l, struct policy_msg *m);
void line_release(struct line *l, struct policy_msg *m);

/* NULL, or words for the first broken invariant. */
const char *line_check(const struct line *l);

#endif
