/*
 * Skipping the messages of a kind that is at its limit would cost each pull a search, and the inner policy would
 * take them for starved. So they stay outside it. A message enters with a *pass*, and a gate gives one only while
 * the running messages and the passes of at least that rank are fewer than the limit. Whatever the inner policy
 * picks can therefore usually start, and each end of a message opens the gate for the next one.
 *
 * Passes can exceed the limit: it may have fallen, or a higher rank may have come. So may_start() checks the running
 * messages again at the pull, and that check alone enforces the limit.
 */
#include "core/policy/limits.h"

#include "base/num.h"
#include "core/policy/policy_impl.h"

#include <stdlib.h>
#include <string.h>

/* Tenants whose numbers differ by a multiple of this share their turns at a gate. */
enum { TURN_CELLS = 61 };

struct gate {
    struct kind_usage usage;
    uint32_t
        n_inside[UINT8_MAX +
                 1]; /* by rank: the messages that wait in the inner policy, and have `has_pass` */
    struct list waiting; /* by rank, and then by the turn in their `place` */
    uint64_t turn;       /* of the latest message that has left */
    uint64_t last_turn[TURN_CELLS];
    uint8_t top_rank; /* that has had a pass */
    char name[];
};

struct limits {
    struct policy policy;
    struct policy_ops ops; /* with the name and the accounts of the inner policy */
    struct policy *inner;
    struct policy_limits_options o;
    struct gate **gates; /* sorted by name */
    size_t n_gates;
    /* It has no limit, and takes the messages of kinds that have lost theirs. They stay only while memory is short. */
    struct gate *spare;
    bool has_news;
};

static struct limits *limits_of(struct policy *p)
{
    return (struct limits *)p;
}

static const struct limits *const_limits_of(const struct policy *p)
{
    return (const struct limits *)p;
}

static struct policy *inner_of(const struct policy *p)
{
    return const_limits_of(p)->inner;
}

static struct policy_msg *message_at(struct list *node)
{
    return LIST_ENTRY(node, struct policy_msg, link);
}

/* ---- finding a gate ---- */

static int compare_kinds(struct text a, struct text b)
{
    size_t n = minimum(a.n, b.n);
    int order = n > 0 ? memcmp(a.p, b.p, n) : 0;
    return order != 0 ? order : (a.n > b.n) - (a.n < b.n);
}

static int by_kind(const void *a, const void *b)
{
    const struct gate *const *x = a, *const *y = b;
    return compare_kinds((*x)->usage.limit.kind, (*y)->usage.limit.kind);
}

static int has_kind(const void *kind, const void *element)
{
    const struct gate *const *g = element;
    return compare_kinds(*(const struct text *)kind, (*g)->usage.limit.kind);
}

static struct gate *find(const struct limits *l, struct text kind)
{
    if (l->n_gates == 0)
        return NULL;
    struct gate **found =
        bsearch(&kind, (const void *)l->gates, l->n_gates, sizeof(struct gate *), has_kind);
    return found != NULL ? *found : NULL;
}

static struct gate *gate_of(const struct limits *l, const struct policy_msg *m)
{
    size_t n_parent;
    if (m->is_gated && m->has_pass)
        return l->spare;
    return l->n_gates > 0 ? find(l, l->o.kind_of(l->o.key_of(m, &n_parent))) : NULL;
}

/* ---- in and out of a gate ---- */

/* A message of a lower rank may wait for long although it has a pass, so it does not count. */
static bool has_room(const struct gate *g, const struct policy_msg *m)
{
    uint64_t n = g->usage.n_running;
    for (unsigned rank = m->rank; rank <= g->top_rank; rank++)
        n += g->n_inside[rank];
    return n < g->usage.limit.most;
}

static void give_pass(struct gate *g, struct policy_msg *m)
{
    m->has_pass = g != NULL;
    if (g == NULL)
        return;
    g->n_inside[m->rank]++;
    g->top_rank = maximum(m->rank, g->top_rank);
}

/* The pass may be older than the gate. */
static void take_pass(struct gate *g, struct policy_msg *m)
{
    if (g != NULL && m->has_pass)
        g->n_inside[m->rank] -= g->n_inside[m->rank] > 0;
    m->has_pass = false;
}

static bool leaves_before(const struct policy_msg *a, const struct policy_msg *b)
{
    return a->rank != b->rank ? a->rank > b->rank : a->place < b->place;
}

static void enter_gate(struct limits *l, struct gate *g, struct policy_msg *m, uint64_t turn)
{
    struct list *before = g->waiting.prev;
    m->is_gated = true;
    m->place = turn;
    while (before != &g->waiting && leaves_before(m, message_at(before)))
        before = before->prev;
    list_insert_before(before->next, &m->link);
    g->usage.n_gated++;
    l->policy.n_held++;
}

static void leave_gate(struct limits *l, struct gate *g, struct policy_msg *m)
{
    list_remove(&m->link);
    m->is_gated = m->has_pass = false;
    g->usage.n_gated--;
    l->policy.n_held -= !m->held;
}

/* If memory is short, the next tick tries again. */
static void open_gate(struct limits *l, struct gate *g)
{
    if (g == NULL)
        return;
    for (struct list *node = g->waiting.next;
         node != &g->waiting && has_room(g, message_at(node));) {
        struct policy_msg *m = message_at(node);
        size_t n_parent;
        node = node->next;
        if (m->held)
            continue;
        struct hb_key key = l->o.key_of(m, &n_parent);
        if (!policy_admit(l->inner, m, key, n_parent))
            return;
        g->turn = maximum(m->place, g->turn);
        leave_gate(l, g, m);
        give_pass(g != l->spare ? g : NULL, m);
        policy_place(l->inner, m, m->arrived_at);
        l->has_news = true;
    }
}

/* ---- the ways of a message ---- */

static bool limits_admit(struct policy *p, struct policy_msg *m, struct hb_key key, size_t n_parent)
{
    const struct gate *g = find(limits_of(p), limits_of(p)->o.kind_of(key));
    m->has_pass = false;
    m->is_gated = g != NULL && !has_room(g, m);
    return m->is_gated || policy_admit(inner_of(p), m, key, n_parent);
}

/* A gated message gets the turn after its tenant's previous one, but none that the gate has served already. The gate
 * is sorted by turn, so a tenant's second message stands behind the first of every other, and an idle tenant saves
 * up no turns. */
static void limits_place(struct policy *p, struct policy_msg *m, mono_t at)
{
    struct gate *g = gate_of(limits_of(p), m);
    if (!m->is_gated || g == NULL) {
        give_pass(g, m);
        policy_place(inner_of(p), m, at);
        return;
    }
    uint64_t *last = &g->last_turn[m->tenant % TURN_CELLS];
    *last = maximum(*last, g->turn) + 1;
    enter_gate(limits_of(p), g, m, *last);
}

/* Counts a message that the inner policy has handed out as running, or gates it. */
static bool may_start(struct limits *l, struct policy_msg *m)
{
    struct gate *g = gate_of(l, m);
    take_pass(g, m);
    if (g == NULL)
        return true;
    if (g->usage.n_running < g->usage.limit.most) {
        g->usage.n_running++;
        return true;
    }
    policy_put_back(l->inner, m);
    policy_remove(l->inner, m);
    enter_gate(l, g, m, g->turn);
    return false;
}

static struct policy_msg *limits_next(struct policy *p, mono_t now)
{
    struct policy_msg *m;
    do
        m = policy_next(inner_of(p), now);
    while (m != NULL && !may_start(limits_of(p), m));
    return m;
}

static struct policy_msg *limits_next_short(struct policy *p, unsigned short_classes, mono_t now)
{
    struct policy_msg *m;
    do
        m = policy_next_short(inner_of(p), short_classes, now);
    while (m != NULL && !may_start(limits_of(p), m));
    return m;
}

static struct gate *stop_running(struct policy *p, const struct policy_msg *m)
{
    struct gate *g = gate_of(limits_of(p), m);
    if (g != NULL)
        g->usage.n_running--;
    return g;
}

static void limits_put_back(struct policy *p, struct policy_msg *m)
{
    give_pass(stop_running(p, m), m);
    policy_put_back(inner_of(p), m);
}

static void limits_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    give_pass(stop_running(p, m), m);
    policy_requeue(inner_of(p), m, now);
}

static void limits_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    policy_done(inner_of(p), m, duration_ms, now);
    open_gate(limits_of(p), stop_running(p, m));
}

static void limits_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_drop(inner_of(p), m, now);
    open_gate(limits_of(p), stop_running(p, m));
}

/* The worker starts a kept message when it is due, so that one counts even if the kind is at its limit. */
static void limits_keep(struct policy *p, struct policy_msg *m)
{
    policy_keep(inner_of(p), m, m->is_kept);
    if (m->is_kept)
        open_gate(limits_of(p), stop_running(p, m));
    else
        policy_limits_count(p, m);
}

static void limits_remove(struct policy *p, struct policy_msg *m)
{
    struct gate *g = gate_of(limits_of(p), m);
    if (m->is_gated && g != NULL) {
        leave_gate(limits_of(p), g, m);
        return;
    }
    policy_remove(inner_of(p), m);
    take_pass(g, m);
    open_gate(limits_of(p), g);
}

/* A gated message counts as held back already, and policy_hold is about to count it again. One that is inside gives up its pass,
 * so that it does not keep others of its kind waiting. */
static void limits_hold(struct policy *p, struct policy_msg *m)
{
    struct gate *g = gate_of(limits_of(p), m);
    if (m->is_gated) {
        m->held = true;
        p->n_held--;
        return;
    }
    policy_hold(inner_of(p), m);
    take_pass(g, m);
    open_gate(limits_of(p), g);
}

static void limits_release(struct policy *p, struct policy_msg *m)
{
    struct gate *g = gate_of(limits_of(p), m);
    if (!m->is_gated) {
        policy_release(inner_of(p), m);
        give_pass(g, m);
        return;
    }
    m->held = false;
    p->n_held++;
    open_gate(limits_of(p), g);
}

static struct policy_msg *limits_any(const struct policy *p)
{
    const struct limits *l = const_limits_of(p);
    for (size_t i = 0; i <= l->n_gates; i++) {
        const struct gate *g = i < l->n_gates ? l->gates[i] : l->spare;
        if (g->usage.n_gated > 0)
            return message_at(g->waiting.next);
    }
    return policy_any(l->inner);
}

static mono_t limits_tick(struct policy *p, mono_t now)
{
    policy_limits_open(p);
    return policy_tick(inner_of(p), now);
}

/* ---- what only the inner policy knows ---- */

static void limits_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    policy_set_backlog_elsewhere(inner_of(p), backlog);
}

static bool limits_is_short(const struct policy *p, const struct policy_msg *m,
                            unsigned short_classes, mono_t now)
{
    return policy_is_short(inner_of(p), m, short_classes, now);
}

static void limits_idled(struct policy *p, double ms)
{
    policy_idled(inner_of(p), ms);
}

static void limits_estimate_again(struct policy *p)
{
    policy_estimate_again(inner_of(p));
}

static void limits_level_stats(const struct policy *p, unsigned level,
                               struct policy_level_stats *out)
{
    policy_level_stats(inner_of(p), level, out);
}

static bool limits_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    return policy_budget(inner_of(p), now, out);
}

static const char *limits_check(const struct policy *p)
{
    const struct limits *l = const_limits_of(p);
    size_t n_gated = l->spare->usage.n_gated;
    for (size_t i = 0; i < l->n_gates; i++)
        n_gated += l->gates[i]->usage.n_gated;
    if (p->n_waiting != policy_waiting(l->inner) + n_gated ||
        p->n_held != policy_held(l->inner) + n_gated)
        return "the gates miscount their messages";
    return policy_check(l->inner);
}

/* ---- the limits ---- */

static struct gate *gate_new(struct kind_limit limit)
{
    struct gate *g = calloc(1, sizeof *g + limit.kind.n);
    if (g == NULL)
        return NULL;
    memcpy(g->name, limit.kind.p, limit.kind.n);
    g->usage.limit = (struct kind_limit){{g->name, limit.kind.n}, limit.most};
    list_init(&g->waiting);
    return g;
}

static void free_gates(struct gate **gates, size_t n)
{
    for (size_t i = 0; i < n; i++)
        free(gates[i]);
    free((void *)gates);
}

/* A gated message with `has_pass` is in the spare gate. */
static void hand_over(struct limits *l, struct gate *from)
{
    struct gate *to = find(l, from->usage.limit.kind);
    if (to != NULL) {
        memcpy(to->n_inside, from->n_inside, sizeof to->n_inside);
        to->top_rank = from->top_rank;
        to->turn = from->turn;
        memcpy(to->last_turn, from->last_turn, sizeof to->last_turn);
    } else {
        to = l->spare;
    }
    to->usage.n_gated += from->usage.n_gated;
    while (!list_empty(&from->waiting)) {
        struct policy_msg *m = message_at(from->waiting.next);
        list_move_back(&to->waiting, &m->link);
        m->has_pass = to == l->spare;
    }
}

bool policy_limits_set(struct policy *p, const struct kind_limit *limits, size_t n)
{
    struct limits *l = limits_of(p);
    struct gate **old = l->gates, **gates = calloc(n + 1, sizeof(struct gate *));
    size_t n_old = l->n_gates, n_made = 0;
    if (gates == NULL)
        return false;
    while (n_made < n && (gates[n_made] = gate_new(limits[n_made])) != NULL)
        n_made++;
    if (n_made < n) {
        free_gates(gates, n_made);
        return false;
    }
    qsort((void *)gates, n, sizeof(struct gate *), by_kind);
    l->gates = gates;
    l->n_gates = n;
    for (size_t i = 0; i < n_old; i++)
        hand_over(l, old[i]);
    free_gates(old, n_old);
    return true;
}

void policy_limits_count(struct policy *p, const struct policy_msg *running)
{
    struct gate *g = gate_of(limits_of(p), running);
    if (g != NULL && !running->is_kept)
        g->usage.n_running++;
}

void policy_limits_open(struct policy *p)
{
    struct limits *l = limits_of(p);
    open_gate(l, l->spare);
    for (size_t i = 0; i < l->n_gates; i++)
        open_gate(l, l->gates[i]);
}

bool policy_limits_take_news(struct policy *p)
{
    bool has_news = limits_of(p)->has_news;
    limits_of(p)->has_news = false;
    return has_news;
}

bool policy_limits_at(const struct policy *p, size_t index, struct kind_usage *out)
{
    const struct limits *l = const_limits_of(p);
    if (index < l->n_gates)
        *out = l->gates[index]->usage;
    return index < l->n_gates;
}

bool policy_limits_find(const struct policy *p, struct text kind, struct kind_usage *out)
{
    const struct gate *g = find(const_limits_of(p), kind);
    if (g != NULL)
        *out = g->usage;
    return g != NULL;
}

static void limits_free(struct policy *p)
{
    struct limits *l = limits_of(p);
    policy_free(l->inner);
    free_gates(l->gates, l->n_gates);
    free(l->spare);
    free(l);
}

static const struct policy_ops limits_ops = {
    .free = limits_free,
    .admit = limits_admit,
    .place = limits_place,
    .set_backlog_elsewhere = limits_set_backlog_elsewhere,
    .next = limits_next,
    .next_short = limits_next_short,
    .is_short = limits_is_short,
    .idled = limits_idled,
    .put_back = limits_put_back,
    .keep = limits_keep,
    .requeue = limits_requeue,
    .remove = limits_remove,
    .hold = limits_hold,
    .release = limits_release,
    .any = limits_any,
    .done = limits_done,
    .drop = limits_drop,
    .tick = limits_tick,
    .estimate_again = limits_estimate_again,
    .level_stats = limits_level_stats,
    .budget = limits_budget,
    .check = limits_check,
};

struct policy *policy_limits_new(struct policy *inner, const struct policy_limits_options *o)
{
    struct limits *l = calloc(1, sizeof *l);
    if (l == NULL || (l->spare = gate_new((struct kind_limit){text_of(""), UINT32_MAX})) == NULL) {
        free(l);
        return NULL;
    }
    l->ops = limits_ops;
    l->ops.name = policy_name(inner);
    l->ops.has_accounts = policy_has_accounts(inner);
    l->policy = (struct policy){&l->ops, inner->n_waiting, inner->n_held};
    l->inner = inner;
    l->o = *o;
    return &l->policy;
}
