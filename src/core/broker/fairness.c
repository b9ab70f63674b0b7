/* Joins the broker to the tenants (core/policy/tenants.h) and to the limits for kinds (core/policy/limits.h). */
#include "core/broker/broker_internal.h"

#include <math.h>

/* ---- tenants ---- */

bool fairness_join(struct hb_broker *b, struct hb_message *m, struct text name)
{
    struct tenant *t = tenants_join(&b->tenants, name);
    m->policy.tenant = t != NULL ? t->id : 0;
    if (t != NULL)
        t->work_ms += fmax(m->policy.estimate_ms, 0);
    return t != NULL;
}

/* The sum is cleared when no job waits, so that rounding errors do not add up. */
static void count_work(struct tenant *t, const struct hb_message *m, double sign,
                       uint32_t n_waiting)
{
    t->work_ms = n_waiting > 0 ? fmax(t->work_ms + sign * fmax(m->policy.estimate_ms, 0), 0) : 0;
}

void fairness_count_running(struct hb_broker *b, const struct hb_message *m, bool starts)
{
    struct tenant *t = tenants_at(&b->tenants, m->policy.tenant);
    if (t == NULL)
        return;
    t->n_running = starts ? t->n_running + 1 : t->n_running - 1;
    count_work(t, m, starts ? -1 : 1, t->n_jobs - t->n_running);
}

void fairness_replace(struct hb_broker *b, const struct hb_message *old, const struct hb_message *m)
{
    struct tenant *t = tenants_at(&b->tenants, m->policy.tenant);
    if (t == NULL)
        return;
    count_work(t, m, 1, 1);
    count_work(t, old, -1, 1);
}

void fairness_leave(struct hb_broker *b, struct hb_message *m)
{
    struct tenant *t = tenants_at(&b->tenants, m->policy.tenant);
    if (t == NULL)
        return;
    m->policy.tenant = 0;
    count_work(t, m, -1, t->n_jobs - t->n_running - 1);
    tenants_leave(&b->tenants, t);
}

const struct tenants *broker_tenants(const struct hb_broker *b)
{
    return &b->tenants;
}

/* ---- limits ---- */

static struct hb_key key_of(const struct policy_msg *p, size_t *n_parent)
{
    const struct hb_message *m = (const struct hb_message *)p;
    *n_parent = m->n_parent;
    return record_key(m);
}

static bool make_limits(struct hb_broker *b, struct text (*kind_of)(struct hb_key key))
{
    if (!broker_make_ranks(b)) /* they belong below the limits */
        return false;
    struct policy *limits =
        policy_limits_new(b->policy, &(struct policy_limits_options){key_of, kind_of});
    if (limits != NULL)
        b->policy = limits;
    b->has_limits = limits != NULL;
    return b->has_limits;
}

int broker_set_limits(struct hb_broker *b, const struct kind_limit *limits, size_t n,
                      struct text (*kind_of)(struct hb_key key))
{
    const struct list *const lists[] = BROKER_AT_WORKERS(b);
    if (n == 0 && !b->has_limits)
        return HB_BROKER_OK;
    if ((!b->has_limits && !make_limits(b, kind_of)) || !policy_limits_set(b->policy, limits, n))
        return HB_BROKER_NOMEM;
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (struct list *node = lists[i]->next; node != lists[i]; node = node->next)
            policy_limits_count(b->policy, &LIST_ENTRY(node, struct attempt, link)->m->policy);
    policy_limits_open(b->policy);
    broker_leave(b);
    return HB_BROKER_OK;
}

bool broker_is_gated(const struct hb_message *m)
{
    return m->policy.is_gated;
}

bool broker_limit_at(const struct hb_broker *b, size_t index, struct kind_usage *out)
{
    return b->has_limits && policy_limits_at(b->policy, index, out);
}

bool broker_limit_of(const struct hb_broker *b, struct text kind, struct kind_usage *out)
{
    return b->has_limits && policy_limits_find(b->policy, kind, out);
}
