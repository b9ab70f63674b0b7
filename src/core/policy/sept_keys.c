/*
 * SEPT with an overtake budget, by keys: a message is weighed when it is served, not when it came.
 * The messages of a key wait in the order of their arrival; each key waits in the size class of what
 * is expected of it now, the one whose first message came first in front.
 */
#include "core/policy/budget.h"
#include "core/policy/groups.h"
#include "core/policy/policy_impl.h"
#include "core/policy/sept.h"

#include <stdlib.h>

/* A pull looks at so many keys that turn out to be slower than they were, and then takes the next: it has
 * a bound, and the next pull goes on. */
enum { LOOKS = 8 };

struct by_keys {
    struct sept sept;
    struct groups groups;
    struct heap by_class[HB_SIZE_CLASSES];
    uint64_t occupied; /* classes with a queued key */
};

static struct by_keys *by_keys_of(struct policy *p)
{
    return CONTAINER_OF(p, struct by_keys, sept.policy);
}

static struct group *group_of(const struct policy_msg *m)
{
    return m->group;
}

static struct group *group_at(struct heap_node *node)
{
    return CONTAINER_OF(node, struct group, node);
}

static const struct group *look_at(const struct heap_node *node)
{
    return (const void *)((const char *)node - offsetof(struct group, node));
}

/* ---- the keys that can be served ---- */

static bool came_before(const struct heap_node *a, const struct heap_node *b)
{
    const struct group *x = look_at(a), *y = look_at(b);
    return x->first_at != y->first_at ? x->first_at < y->first_at : x->first_place < y->first_place;
}

static unsigned class_of(const struct group *g, mono_t now)
{
    double ms = group_expects(g, now);
    return ms > g->estimate_ms ? hb_size_class(ms) : g->own_class;
}

static void unqueue(struct by_keys *s, struct group *g)
{
    if (!g->queued)
        return;
    heap_remove(&s->by_class[g->class], &g->node, came_before);
    if (s->by_class[g->class].top == NULL)
        s->occupied &= ~(UINT64_C(1) << g->class);
    g->queued = false;
}

/* Where it belongs, if something of it can be served. Before its first servable message changes, it
 * has to leave. */
static void queue(struct by_keys *s, struct group *g, mono_t now)
{
    if (line_is_idle(&g->line))
        return;
    g->class = (uint8_t)class_of(g, now);
    g->first_at = line_next(&g->line)->arrived_at;
    g->first_place = line_next(&g->line)->place;
    heap_add(&s->by_class[g->class], &g->node, came_before);
    s->occupied |= UINT64_C(1) << g->class;
    g->queued = true;
}

/* Its expectation may have changed; its first message has not. */
static void reconsider(struct by_keys *s, struct group *g, mono_t now)
{
    if (g->queued && class_of(g, now) == g->class)
        return;
    unqueue(s, g);
    queue(s, g, now);
}

/* An attempt of the key has ended, and may have taught something. */
static void estimate_anew(const struct by_keys *s, struct group *g)
{
    const struct policy_sept_options *o = &s->sept.o;
    if (o->estimate != NULL)
        group_set_estimate(g, o->estimate(o->ctx, group_key(g), group_parent(g)));
}

/* The first of the least class; the classes from the cap on are one. */
static struct group *first_group(const struct by_keys *s)
{
    unsigned cap = hb_workload_cap(s->sept.o.workload);
    uint64_t below = cap < HB_SIZE_CLASSES ? s->occupied & ((UINT64_C(1) << cap) - 1) : s->occupied;
    if (below != 0)
        return group_at(s->by_class[__builtin_ctzll(below)].top);
    struct heap_node *first = NULL;
    for (uint64_t rest = s->occupied; rest != 0; rest &= rest - 1) {
        struct heap_node *top = s->by_class[__builtin_ctzll(rest)].top;
        if (first == NULL || came_before(top, first))
            first = top;
    }
    return group_at(first);
}

/* A job that runs for longer than was expected has told of its key what no duration has yet. */
static struct policy_msg *best(struct by_keys *s, mono_t now)
{
    struct group *g = first_group(s);
    for (int looks = 0; looks < LOOKS && class_of(g, now) > g->class; looks++) {
        unqueue(s, g);
        queue(s, g, now);
        g = first_group(s);
    }
    return line_next(&g->line);
}

/* ---- the order of service ---- */

/* A dead letter has the time of its death where the group goes, and keeps it if it stays dead. */
static bool by_keys_admit(struct policy *p, struct policy_msg *m, struct hb_key key,
                          size_t n_parent)
{
    struct group *g = groups_join(&by_keys_of(p)->groups, key, n_parent);
    if (g == NULL)
        return false;
    m->group = g;
    return true;
}

static void by_keys_place(struct policy *p, struct policy_msg *m, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    struct group *g = group_of(m);
    sept_arrived(&s->sept, m, now);
    if (m->arrived_at < g->first_at)
        unqueue(s, g);
    line_add(&g->line, m);
    group_set_estimate(g, m->estimate_ms);
    reconsider(s, g, s->sept.now);
}

static struct policy_msg *by_keys_next(struct policy *p, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    struct policy_msg *m = s->sept.budget.oldest;
    if (m == NULL)
        return NULL;
    if (!sept_is_due(&s->sept, group_of(m)->estimate_ms, now))
        m = best(s, now);
    struct group *g = group_of(m);
    double estimate_ms = group_expects(g, now);
    unqueue(s, g);
    line_take(&g->line, m);
    group_started(g, m, estimate_ms, mono_add(now, budget_lies_for(&s->sept.budget)));
    sept_started(&s->sept, m, estimate_ms, now);
    queue(s, g, now);
    return m;
}

static void come_back(struct by_keys *s, struct policy_msg *m)
{
    struct group *g = group_of(m);
    unqueue(s, g);
    group_returned(g, m);
    line_insert(&g->line, m);
    queue(s, g, s->sept.now);
}

static void by_keys_put_back(struct policy *p, struct policy_msg *m)
{
    struct by_keys *s = by_keys_of(p);
    sept_undone(&s->sept, m);
    come_back(s, m);
}

/* It does not run yet, so it cannot be overdue. */
static void by_keys_keep(struct policy *p, struct policy_msg *m)
{
    struct by_keys *s = by_keys_of(p);
    sept_keep(p, m);
    group_returned(group_of(m), m);
    reconsider(s, group_of(m), s->sept.now);
}

static void by_keys_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    sept_failed(&s->sept, m, now);
    estimate_anew(s, group_of(m));
    come_back(s, m);
}

static void by_keys_remove(struct policy *p, struct policy_msg *m)
{
    struct by_keys *s = by_keys_of(p);
    struct group *g = group_of(m);
    sept_removed(&s->sept, m);
    unqueue(s, g);
    line_take(&g->line, m);
    if (!groups_leave(&s->groups, g))
        queue(s, g, s->sept.now);
}

static void by_keys_hold(struct policy *p, struct policy_msg *m)
{
    struct by_keys *s = by_keys_of(p);
    struct group *g = group_of(m);
    unqueue(s, g);
    line_hold(&g->line, m);
    budget_hold(&s->sept.budget, m);
    queue(s, g, s->sept.now);
}

static void by_keys_release(struct policy *p, struct policy_msg *m)
{
    struct by_keys *s = by_keys_of(p);
    struct group *g = group_of(m);
    unqueue(s, g);
    line_release(&g->line, m);
    budget_release(&s->sept.budget, m);
    queue(s, g, s->sept.now);
}

static void leave(struct by_keys *s, struct policy_msg *m, double duration_ms)
{
    struct group *g = group_of(m);
    group_ended(g, m, duration_ms);
    if (groups_leave(&s->groups, g))
        return;
    estimate_anew(s, g);
    reconsider(s, g, s->sept.now);
}

static void by_keys_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    sept_ended(&s->sept, m, duration_ms, now);
    leave(s, m, duration_ms);
}

static void by_keys_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    budget_drop(&s->sept.budget, m);
    leave(s, m, -1);
}

static void by_keys_estimate_anew(struct policy *p)
{
    struct by_keys *s = by_keys_of(p);
    for (size_t i = 0; s->groups.n > 0 && i < (size_t)1 << s->groups.bits; i++) {
        for (struct group *g = s->groups.buckets[i]; g != NULL; g = g->next) {
            estimate_anew(s, g);
            reconsider(s, g, s->sept.now);
        }
    }
}

static bool by_keys_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    const struct sept *s = &((const struct by_keys *)p)->sept;
    const struct policy_msg *oldest = s->budget.oldest;
    return sept_budget(s, oldest != NULL ? group_of(oldest)->estimate_ms : 0, now, out);
}

static void by_keys_free(struct policy *p)
{
    struct by_keys *s = by_keys_of(p);
    groups_fini(&s->groups);
    free(s);
}

/* ---- invariants ---- */

static const char *check_group(const struct by_keys *s, const struct group *g, size_t *n_queued)
{
    const char *broken = line_check(&g->line);
    if (broken != NULL)
        return broken;
    if (g->queued == line_is_idle(&g->line))
        return "a key is not queued, or without a message to serve";
    if (g->queued && (s->occupied >> g->class & 1) == 0)
        return "a key is queued in a class that counts as empty";
    if (g->queued && g->first_place != line_next(&g->line)->place)
        return "a key is queued by another message than its first";
    if (g->n_members < g->line.n)
        return "a key has fewer members than wait";
    *n_queued += g->queued;
    return NULL;
}

static const char *check_groups(const struct by_keys *s)
{
    size_t n = 0, n_queued = 0, n_waiting = 0;
    for (size_t i = 0; i < (size_t)1 << s->groups.bits; i++)
        for (const struct group *g = s->groups.buckets[i]; g != NULL; g = g->next, n++) {
            const char *broken = check_group(s, g, &n_queued);
            if (broken != NULL)
                return broken;
            n_waiting += g->line.n;
        }
    if (n != s->groups.n)
        return "the keys are miscounted";
    if ((n_queued == 0) != (s->occupied == 0))
        return "keys are queued nowhere";
    return n_waiting == s->sept.policy.n_waiting ? NULL
                                                 : "the keys' waiting messages are miscounted";
}

static const char *by_keys_check(const struct policy *p)
{
    const struct by_keys *s = (const struct by_keys *)p;
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++)
        if ((s->by_class[i].top != NULL) != ((s->occupied >> i & 1) != 0))
            return "the bitmap of classes is wrong";
    const char *broken = check_groups(s);
    return broken != NULL ? broken : budget_check(&s->sept.budget);
}

static const struct policy_ops by_keys_ops = {
    .name = "sept",
    .has_accounts = true,
    .free = by_keys_free,
    .admit = by_keys_admit,
    .place = by_keys_place,
    .set_backlog_elsewhere = sept_set_backlog_elsewhere,
    .next = by_keys_next,
    .put_back = by_keys_put_back,
    .keep = by_keys_keep,
    .requeue = by_keys_requeue,
    .remove = by_keys_remove,
    .hold = by_keys_hold,
    .release = by_keys_release,
    .any = sept_any,
    .done = by_keys_done,
    .drop = by_keys_drop,
    .estimate_anew = by_keys_estimate_anew,
    .level_stats = sept_level_stats,
    .budget = by_keys_budget,
    .check = by_keys_check,
};

struct policy *sept_by_keys_new(const struct policy_sept_options *o)
{
    struct by_keys *s = calloc(1, sizeof *s);
    if (s == NULL)
        return NULL;
    sept_init(&s->sept, &by_keys_ops, o);
    if (groups_init(&s->groups, o->seed))
        return &s->sept.policy;
    free(s);
    return NULL;
}
