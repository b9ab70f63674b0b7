#include "core/policy/line.h"

#include <assert.h>
#include <stdlib.h>

/* A shorter line is searched from its end. */
enum { LONG_LINE = 16 };

void line_init(struct line *l, bool by_arrival)
{
    *l = (struct line){.ready = &l->waiting, .latest = &l->waiting, .by_arrival = by_arrival};
    list_init(&l->waiting);
}

/* The link is the first member; LIST_ENTRY would cast the const away. */
static const struct policy_msg *message_at(const struct list *node)
{
    return (const struct policy_msg *)node;
}

static mono_t arrival_of(const struct list *node)
{
    return message_at(node)->arrived_at;
}

static mono_t placement_of(const struct list *node)
{
    return message_at(node)->placed_at;
}

static mono_t time_of(const struct line *l, const struct policy_msg *m)
{
    return l->by_arrival ? m->arrived_at : m->placed_at;
}

static bool is_before(const struct line *l, const struct policy_msg *a, const struct policy_msg *b)
{
    return time_of(l, a) != time_of(l, b) ? time_of(l, a) < time_of(l, b) : a->place < b->place;
}

struct policy_msg *line_front(const struct line *l)
{
    return l->n == 0 ? NULL : LIST_ENTRY(l->waiting.next, struct policy_msg, link);
}

struct policy_msg *line_next(const struct line *l)
{
    return line_is_idle(l) ? NULL : LIST_ENTRY(l->ready, struct policy_msg, link);
}

/* ---- those that can be served ---- */

static void now_ready(struct line *l, struct policy_msg *m)
{
    if (l->ready == &l->waiting || is_before(l, m, message_at(l->ready)))
        l->ready = &m->link;
}

/* The message can not be served any more, but is still in the list. */
static void not_ready(struct line *l, const struct policy_msg *m)
{
    if (l->ready != &m->link)
        return;
    l->ready = m->link.next;
    while (l->n_held > 0 && l->ready != &l->waiting && message_at(l->ready)->held)
        l->ready = l->ready->next;
}

void line_hold(struct line *l, struct policy_msg *m)
{
    not_ready(l, m);
    m->held = true;
    l->n_held++;
}

void line_release(struct line *l, struct policy_msg *m)
{
    m->held = false;
    l->n_held--;
    now_ready(l, m);
}

/* ---- in and out ---- */

static void insert_before(struct line *l, struct list *pos, struct policy_msg *m)
{
    list_insert_before(pos, &m->link);
    if (time_of(l, m) > l->newest_at)
        l->newest_at = time_of(l, m);
    l->n++;
    l->n_held += m->held;
    if (!m->held)
        now_ready(l, m);
}

/* Without memory for fingers, the search only takes longer. */
static struct list *last_until(struct line *l, mono_t at)
{
    if (l->fingers == NULL && l->n > LONG_LINE)
        l->fingers = calloc(1, sizeof *l->fingers);
    return fingers_find(l->fingers, &l->waiting, at, l->by_arrival ? arrival_of : placement_of);
}

void line_add(struct line *l, struct policy_msg *m)
{
    if (l->n > 0 && time_of(l, m) < l->newest_at) {
        insert_before(l, last_until(l, time_of(l, m))->next, m);
        return;
    }
    /* The usual case reads no other message, since each would be a cache miss in a deep queue. */
    l->newest_at = time_of(l, m);
    list_push_back(&l->waiting, &m->link);
    l->n++;
    l->n_held += m->held;
    if (!m->held && l->ready == &l->waiting)
        l->ready = &m->link;
}

void line_insert(struct line *l, struct policy_msg *m)
{
    struct list *pos = l->latest != &l->waiting ? l->latest : l->waiting.next;
    while (pos->prev != &l->waiting && is_before(l, m, message_at(pos->prev)))
        pos = pos->prev;
    while (pos != &l->waiting && is_before(l, message_at(pos), m))
        pos = pos->next;
    insert_before(l, pos, m);
    l->latest = &m->link;
}

/* In a deep queue each message is a cache miss when its turn comes. `next` itself is touched by the
 * unlinking: what embeds it lies behind it and will be wanted, and so will the one after it. */
static void prefetch(const struct list *next)
{
    const char *record = (const char *)next;
    __builtin_prefetch(record + sizeof(struct policy_msg));
    __builtin_prefetch(record + 2 * sizeof(struct policy_msg));
    __builtin_prefetch(next->next, 1);
}

static void drop_finger(struct line *l, const struct policy_msg *m)
{
    fingers_forget(l->fingers, &m->link);
    if (l->n > 1)
        return;
    free(l->fingers);
    l->fingers = NULL;
}

void line_take(struct line *l, struct policy_msg *m)
{
    assert(l->n > 0);
    prefetch(m->link.next);
    not_ready(l, m);
    if (l->latest == &m->link)
        l->latest = m->link.next;
    if (l->fingers != NULL)
        drop_finger(l, m);
    list_remove(&m->link);
    l->n--;
    l->n_held -= m->held;
}

const char *line_check(const struct line *l)
{
    const struct policy_msg *before = NULL;
    const struct list *ready = &l->waiting;
    size_t n = 0, n_held = 0;
    for (const struct list *node = l->waiting.next; node != &l->waiting; node = node->next) {
        const struct policy_msg *m = message_at(node);
        if (before != NULL && !is_before(l, before, m))
            return "a line is not in the order of its places";
        before = m;
        n++;
        n_held += m->held;
        if (!m->held && ready == &l->waiting)
            ready = node;
    }
    if (n != l->n)
        return "a line miscounts its messages";
    if (n_held != l->n_held)
        return "a line miscounts those held back";
    return ready == l->ready ? NULL : "a line would serve another message than its first";
}
