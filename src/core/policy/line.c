#include "core/policy/line.h"

#include <assert.h>

void line_init(struct line *l)
{
    *l = (struct line){.ready = &l->waiting, .latest = &l->waiting};
    list_init(&l->waiting);
}

/* The link is the first member; LIST_ENTRY would cast the const away. */
static const struct policy_msg *message_at(const struct list *node)
{
    return (const struct policy_msg *)node;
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
    if (l->ready == &l->waiting || m->place < message_at(l->ready)->place)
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
    l->n++;
    l->n_held += m->held;
    if (!m->held)
        now_ready(l, m);
}

void line_append(struct line *l, struct policy_msg *m)
{
    insert_before(l, &l->waiting, m);
}

void line_insert(struct line *l, struct policy_msg *m)
{
    struct list *pos = l->latest != &l->waiting ? l->latest : l->waiting.next;
    while (pos->prev != &l->waiting && message_at(pos->prev)->place > m->place)
        pos = pos->prev;
    while (pos != &l->waiting && message_at(pos)->place < m->place)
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

void line_take(struct line *l, struct policy_msg *m)
{
    assert(l->n > 0);
    prefetch(m->link.next);
    not_ready(l, m);
    if (l->latest == &m->link)
        l->latest = m->link.next;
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
        if (before != NULL && before->place >= m->place)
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
