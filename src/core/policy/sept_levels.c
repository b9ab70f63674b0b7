/*
 * SEPT with an overtake budget, by levels: strict ones, first come, first served inside. A message
 * keeps the level that it was given when it came; the last one holds a share of the work that the
 * levels above cannot delay for ever. `broker.order: levels` selects this form, and sept.h has its budget.
 */
#include "core/policy/levels.h"
#include "core/policy/sept.h"

#include <stdlib.h>

struct by_levels {
    struct sept sept;
    struct levels *levels;
};

static struct by_levels *by_levels_of(struct policy *p)
{
    return CONTAINER_OF(p, struct by_levels, sept.policy);
}

static void by_levels_place(struct policy *p, struct policy_msg *m, mono_t now)
{
    struct by_levels *s = by_levels_of(p);
    sept_arrived(&s->sept, m, now);
    level_place(s->levels, m->level, m, m->arrived_at);
}

static struct policy_msg *by_levels_next(struct policy *p, mono_t now)
{
    struct by_levels *s = by_levels_of(p);
    struct policy_msg *m = s->sept.budget.oldest;
    if (m == NULL)
        return NULL;
    if (!sept_is_due(&s->sept, m->estimate_ms, now))
        m = level_next(s->levels, (unsigned)levels_first(s->levels));
    level_take(s->levels, m->level, m);
    sept_started(&s->sept, m, m->estimate_ms, now);
    return m;
}

static void by_levels_put_back(struct policy *p, struct policy_msg *m)
{
    struct by_levels *s = by_levels_of(p);
    sept_undone(&s->sept, m);
    level_put_back(s->levels, m->level, m);
}

/* Where its arrival puts it: in front, as a rule, or the first of the level would not be its oldest. */
static void by_levels_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    struct by_levels *s = by_levels_of(p);
    sept_failed(&s->sept, m, now);
    level_put_back(s->levels, m->level, m);
}

static void by_levels_remove(struct policy *p, struct policy_msg *m)
{
    struct by_levels *s = by_levels_of(p);
    level_take(s->levels, m->level, m);
    sept_removed(&s->sept, m);
}

static void by_levels_hold(struct policy *p, struct policy_msg *m)
{
    struct by_levels *s = by_levels_of(p);
    level_hold(s->levels, m->level, m);
    budget_hold(&s->sept.budget, m);
}

static void by_levels_release(struct policy *p, struct policy_msg *m)
{
    struct by_levels *s = by_levels_of(p);
    level_release(s->levels, m->level, m);
    budget_release(&s->sept.budget, m);
}

static void by_levels_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    sept_ended(&by_levels_of(p)->sept, m, duration_ms, now);
}

static void by_levels_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    budget_drop(&by_levels_of(p)->sept.budget, m);
}

static void by_levels_stats(const struct policy *p, unsigned level, struct policy_level_stats *out)
{
    sept_level_stats(p, level, out);
    out->front = level_front(((const struct by_levels *)p)->levels, level);
}

static bool by_levels_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    const struct sept *s = &((const struct by_levels *)p)->sept;
    const struct policy_msg *oldest = s->budget.oldest;
    return sept_budget(s, oldest != NULL ? oldest->estimate_ms : 0, now, out);
}

static void by_levels_free(struct policy *p)
{
    struct by_levels *s = by_levels_of(p);
    free(s->levels);
    free(s);
}

static const char *by_levels_check(const struct policy *p)
{
    const struct by_levels *s = (const struct by_levels *)p;
    if (s->levels->n_waiting != p->n_waiting)
        return "the policy miscounts its waiting messages";
    for (unsigned i = 0; i < s->levels->n; i++)
        if (s->sept.waiting[i] != s->levels->level[i].line.n)
            return "the waiting messages of a level are miscounted";
    const char *broken = levels_check(s->levels);
    return broken != NULL ? broken : budget_check(&s->sept.budget);
}

static const struct policy_ops by_levels_ops = {
    .name = "sept_levels",
    .has_accounts = true,
    .free = by_levels_free,
    .place = by_levels_place,
    .next = by_levels_next,
    .put_back = by_levels_put_back,
    .keep = sept_keep,
    .requeue = by_levels_requeue,
    .remove = by_levels_remove,
    .hold = by_levels_hold,
    .release = by_levels_release,
    .any = sept_any,
    .done = by_levels_done,
    .drop = by_levels_drop,
    .level_stats = by_levels_stats,
    .budget = by_levels_budget,
    .check = by_levels_check,
};

struct policy *sept_by_levels_new(const struct policy_sept_options *o)
{
    struct by_levels *s = calloc(1, sizeof *s);
    if (s == NULL)
        return NULL;
    sept_init(&s->sept, &by_levels_ops, o);
    s->levels = levels_new(o->n_levels);
    if (s->levels != NULL)
        return &s->sept.policy;
    free(s);
    return NULL;
}
