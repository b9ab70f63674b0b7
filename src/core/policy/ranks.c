/* Producers' priorities. Each rank has a policy of its own, so short work overtakes only within its rank, and the
 * overtake budget of one rank knows nothing of the others. */
#include "core/policy/policy_impl.h"

#include <stdlib.h>

struct ranks {
    struct policy policy;
    struct policy_ops ops; /* with the name and the accounts of the ranks' policies */
    struct policy_ranks_options o;
    unsigned n_ranks; /* one more than the highest rank so far */
    unsigned run;     /* messages of higher ranks that were served while rank 0 waited */
    struct policy *of[UINT8_MAX + 1];
};

static struct ranks *ranks_of(struct policy *p)
{
    return (struct ranks *)p;
}

static const struct ranks *const_ranks_of(const struct policy *p)
{
    return (const struct ranks *)p;
}

static struct policy *inner(const struct policy *p, const struct policy_msg *m)
{
    return const_ranks_of(p)->of[m->rank];
}

static bool can_serve(const struct policy *p)
{
    return p != NULL && policy_waiting(p) > policy_held(p);
}

static struct policy *highest_to_serve(const struct ranks *r)
{
    unsigned rank = r->n_ranks - 1;
    while (rank > 0 && !can_serve(r->of[rank]))
        rank--;
    return r->of[rank];
}

static void ranks_free(struct policy *p)
{
    struct ranks *r = ranks_of(p);
    for (unsigned rank = 0; rank < r->n_ranks; rank++)
        policy_free(r->of[rank]);
    free(r);
}

static bool ranks_admit(struct policy *p, struct policy_msg *m, struct hb_key key, size_t n_parent)
{
    struct ranks *r = ranks_of(p);
    if (r->of[m->rank] == NULL && (r->of[m->rank] = r->o.maker.make(r->o.maker.ctx)) == NULL)
        return false;
    if (m->rank >= r->n_ranks)
        r->n_ranks = m->rank + 1u;
    if (m->tenant != 0 && !policy_is_fair(inner(p, m))) {
        struct policy *fair = policy_fair_new(inner(p, m), r->o.maker);
        if (fair == NULL)
            return false;
        r->of[m->rank] = fair;
    }
    return policy_admit(inner(p, m), m, key, n_parent);
}

static void ranks_place(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_place(inner(p, m), m, now);
}

/* The ranks of the jobs that wait elsewhere are not known. Most have rank 0. */
static void ranks_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    policy_set_backlog_elsewhere(ranks_of(p)->of[0], backlog);
}

static struct policy_msg *ranks_next(struct policy *p, mono_t now)
{
    struct ranks *r = ranks_of(p);
    struct policy *from = highest_to_serve(r);
    bool overtakes = *r->o.longest_run > 0 && from != r->of[0] && can_serve(r->of[0]);
    if (overtakes && r->run == *r->o.longest_run)
        from = r->of[0];
    r->run = from == r->of[0] ? 0 : r->run + overtakes;
    return policy_next(from, now);
}

/* A short message may use a slot that a long one of a higher rank may not. */
static struct policy_msg *ranks_next_short(struct policy *p, unsigned short_classes, mono_t now)
{
    const struct ranks *r = ranks_of(p);
    struct policy_msg *m = NULL;
    for (unsigned rank = r->n_ranks; m == NULL && rank-- > 0;)
        if (r->of[rank] != NULL)
            m = policy_next_short(r->of[rank], short_classes, now);
    return m;
}

static bool ranks_is_short(const struct policy *p, const struct policy_msg *m,
                           unsigned short_classes, mono_t now)
{
    return policy_is_short(inner(p, m), m, short_classes, now);
}

static void ranks_idled(struct policy *p, double ms)
{
    const struct ranks *r = ranks_of(p);
    for (unsigned rank = 0; rank < r->n_ranks; rank++)
        if (r->of[rank] != NULL)
            policy_idled(r->of[rank], ms);
}

static void ranks_put_back(struct policy *p, struct policy_msg *m)
{
    policy_put_back(inner(p, m), m);
}

static void ranks_keep(struct policy *p, struct policy_msg *m)
{
    policy_keep(inner(p, m), m, m->is_kept);
}

static void ranks_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_requeue(inner(p, m), m, now);
}

static void ranks_remove(struct policy *p, struct policy_msg *m)
{
    policy_remove(inner(p, m), m);
}

static void ranks_hold(struct policy *p, struct policy_msg *m)
{
    policy_hold(inner(p, m), m);
}

static void ranks_release(struct policy *p, struct policy_msg *m)
{
    policy_release(inner(p, m), m);
}

static void ranks_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    policy_done(inner(p, m), m, duration_ms, now);
}

static void ranks_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_drop(inner(p, m), m, now);
}

static struct policy_msg *ranks_any(const struct policy *p)
{
    const struct ranks *r = const_ranks_of(p);
    for (unsigned rank = 0; rank < r->n_ranks; rank++)
        if (r->of[rank] != NULL && policy_waiting(r->of[rank]) > 0)
            return policy_any(r->of[rank]);
    return NULL;
}

static mono_t ranks_tick(struct policy *p, mono_t now)
{
    const struct ranks *r = const_ranks_of(p);
    mono_t next = MONO_NEVER;
    for (unsigned rank = 0; rank < r->n_ranks; rank++)
        if (r->of[rank] != NULL)
            next = mono_min(next, policy_tick(r->of[rank], now));
    return next;
}

/* The clock and the average are those of rank 0. */
static void ranks_level_stats(const struct policy *p, unsigned level,
                              struct policy_level_stats *out)
{
    const struct ranks *r = const_ranks_of(p);
    policy_level_stats(r->of[0], level, out);
    for (unsigned rank = 1; rank < r->n_ranks; rank++)
        if (r->of[rank] != NULL)
            policy_add_level_stats(r->of[rank], level, out);
}

static void ranks_estimate_again(struct policy *p)
{
    const struct ranks *r = ranks_of(p);
    for (unsigned rank = 0; rank < r->n_ranks; rank++)
        if (r->of[rank] != NULL)
            policy_estimate_again(r->of[rank]);
}

/* The budget is that of the highest rank that waits, but the waiting work is that of all ranks. */
static bool ranks_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    const struct ranks *r = const_ranks_of(p);
    double work_ms = 0;
    bool found = false;
    for (unsigned rank = 0; rank < r->n_ranks; rank++) {
        struct policy_budget budget;
        if (r->of[rank] == NULL || !policy_budget(r->of[rank], now, &budget))
            continue;
        work_ms += budget.waiting_work_ms;
        *out = budget;
        found = true;
    }
    out->waiting_work_ms = work_ms;
    return found;
}

static const char *ranks_check(const struct policy *p)
{
    const struct ranks *r = const_ranks_of(p);
    size_t n_waiting = 0, n_held = 0;
    for (unsigned rank = 0; rank < r->n_ranks; rank++) {
        if (r->of[rank] == NULL)
            continue;
        const char *broken = policy_check(r->of[rank]);
        if (broken != NULL)
            return broken;
        n_waiting += policy_waiting(r->of[rank]);
        n_held += policy_held(r->of[rank]);
    }
    return n_waiting == p->n_waiting && n_held == p->n_held ? NULL
                                                            : "the ranks miscount their messages";
}

static const struct policy_ops ranks_ops = {
    .free = ranks_free,
    .admit = ranks_admit,
    .place = ranks_place,
    .set_backlog_elsewhere = ranks_set_backlog_elsewhere,
    .next = ranks_next,
    .next_short = ranks_next_short,
    .is_short = ranks_is_short,
    .idled = ranks_idled,
    .put_back = ranks_put_back,
    .keep = ranks_keep,
    .requeue = ranks_requeue,
    .remove = ranks_remove,
    .hold = ranks_hold,
    .release = ranks_release,
    .any = ranks_any,
    .done = ranks_done,
    .drop = ranks_drop,
    .tick = ranks_tick,
    .estimate_again = ranks_estimate_again,
    .level_stats = ranks_level_stats,
    .budget = ranks_budget,
    .check = ranks_check,
};

struct policy *policy_ranks_new(struct policy *lowest, const struct policy_ranks_options *o)
{
    struct ranks *r = calloc(1, sizeof *r);
    if (r == NULL)
        return NULL;
    r->ops = ranks_ops;
    r->ops.name = policy_name(lowest);
    r->ops.has_accounts = policy_has_accounts(lowest);
    r->policy = (struct policy){&r->ops, lowest->n_waiting, lowest->n_held};
    r->o = *o;
    r->n_ranks = 1;
    r->of[0] = lowest;
    return &r->policy;
}
