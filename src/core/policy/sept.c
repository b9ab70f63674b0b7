#include "core/policy/sept.h"

#include <math.h>

struct policy *policy_sept_new(const struct policy_sept_options *o)
{
    return o->by_levels ? sept_by_levels_new(o) : sept_by_keys_new(o);
}

void sept_init(struct sept *s, const struct policy_ops *ops, const struct policy_sept_options *o)
{
    s->policy.ops = ops;
    s->o = *o;
    budget_init(&s->budget, o->patience, o->own_share, o->grace);
    s->budget.workers = o->workers;
}

static double cost_ms(const struct sept *s, double estimate_ms)
{
    return hb_workload_cost_ms(s->o.workload, fmax(estimate_ms, 0));
}

bool sept_budget(const struct sept *s, double estimate_ms, mono_t now, struct policy_budget *out)
{
    const struct budget *b = &s->budget;
    if (b->oldest == NULL)
        return false;
    double dial = hb_workload_dial(s->o.workload);
    *out = (struct policy_budget){
        .waited_ms = mono_to_ms(now - b->oldest->arrived_at),
        .delay_ms = budget_delay_ms(b),
        .limit_ms = budget_limit_ms(b, cost_ms(s, estimate_ms), dial, now),
        .workers = budget_workers(b),
    };
    return true;
}

bool sept_is_due(const struct sept *s, double estimate_ms, mono_t now)
{
    struct policy_budget b;
    return hb_workload_dial(s->o.workload) <= 0 ||
           (sept_budget(s, estimate_ms, now, &b) && b.delay_ms > b.limit_ms);
}

/* ---- the ways of a message ---- */

void sept_arrived(struct sept *s, struct policy_msg *m, mono_t now)
{
    if (now > s->now)
        s->now = now;
    budget_arrive(&s->budget, m);
    s->waiting[m->level]++;
}

void sept_started(struct sept *s, struct policy_msg *m, double estimate_ms, mono_t now)
{
    s->now = now;
    budget_start(&s->budget, m, cost_ms(s, estimate_ms), now);
    s->waiting[m->level]--;
}

void sept_undone(struct sept *s, struct policy_msg *m)
{
    budget_undo(&s->budget, m);
    s->waiting[m->level]++;
}

void sept_failed(struct sept *s, struct policy_msg *m, mono_t now)
{
    s->now = now;
    sept_undone(s, m);
}

void sept_ended(struct sept *s, struct policy_msg *m, double duration_ms, mono_t now)
{
    s->now = now;
    budget_end(&s->budget, m, duration_ms, now);
}

void sept_removed(struct sept *s, struct policy_msg *m)
{
    budget_remove(&s->budget, m);
    s->waiting[m->level]--;
}

void sept_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    ((struct sept *)p)->elsewhere = backlog;
}

void sept_keep(struct policy *p, struct policy_msg *m)
{
    budget_keep(&((struct sept *)p)->budget, m);
}

/* ---- what goes on ---- */

struct policy_msg *sept_any(const struct policy *p)
{
    const struct budget *b = &((const struct sept *)p)->budget;
    return b->oldest != NULL ? b->oldest : budget_any(b);
}

void sept_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out)
{
    const struct sept *s = (const struct sept *)p;
    const struct policy_msg *oldest = s->budget.oldest;
    *out = (struct policy_level_stats){
        .waiting = s->waiting[level],
        .front = oldest != NULL && oldest->level == level ? oldest : NULL,
    };
}
