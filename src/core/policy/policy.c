#include "core/policy/policy.h"

#include "core/policy/policy_impl.h"

#include <assert.h>

void policy_free(struct policy *p)
{
    if (p != NULL)
        p->ops->free(p);
}

const char *policy_name(const struct policy *p)
{
    return p->ops->name;
}

bool policy_has_accounts(const struct policy *p)
{
    return p->ops->has_accounts;
}

size_t policy_waiting(const struct policy *p)
{
    return p->n_waiting;
}

size_t policy_held(const struct policy *p)
{
    return p->n_held;
}

bool policy_admit(struct policy *p, struct policy_msg *m, struct hb_key key, size_t n_parent)
{
    return p->ops->admit == NULL || p->ops->admit(p, m, key, n_parent);
}

void policy_place(struct policy *p, struct policy_msg *m, mono_t at)
{
    m->level = m->original_level;
    m->held = false;
    p->ops->place(p, m, at);
    p->n_waiting++;
}

void policy_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    if (p->ops->set_backlog_elsewhere != NULL)
        p->ops->set_backlog_elsewhere(p, backlog);
}

struct policy_msg *policy_next(struct policy *p, mono_t now)
{
    struct policy_msg *m = p->ops->next(p, now);
    if (m != NULL)
        p->n_waiting--;
    return m;
}

struct policy_msg *policy_next_short(struct policy *p, unsigned short_classes, mono_t now)
{
    struct policy_msg *m = p->ops->next_short(p, short_classes, now);
    if (m != NULL)
        p->n_waiting--;
    return m;
}

bool policy_is_short(const struct policy *p, const struct policy_msg *m, unsigned short_classes,
                     mono_t now)
{
    return p->ops->is_short(p, m, short_classes, now);
}

void policy_idled(struct policy *p, double ms)
{
    p->ops->idled(p, ms);
}

void policy_put_back(struct policy *p, struct policy_msg *m)
{
    p->ops->put_back(p, m);
    p->n_waiting++;
}

void policy_keep(struct policy *p, struct policy_msg *m, bool is_kept)
{
    m->is_kept = is_kept;
    if (p->ops->keep != NULL)
        p->ops->keep(p, m);
}

void policy_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    m->level = m->original_level;
    p->ops->requeue(p, m, now);
    p->n_waiting++;
}

void policy_remove(struct policy *p, struct policy_msg *m)
{
    assert(p->n_waiting > 0);
    p->n_held -= m->held;
    p->ops->remove(p, m);
    p->n_waiting--;
    m->held = false;
}

void policy_hold(struct policy *p, struct policy_msg *m)
{
    if (m->held)
        return;
    p->ops->hold(p, m);
    p->n_held++;
}

void policy_release(struct policy *p, struct policy_msg *m)
{
    if (!m->held)
        return;
    p->ops->release(p, m);
    p->n_held--;
}

struct policy_msg *policy_any(const struct policy *p)
{
    return p->ops->any(p);
}

void policy_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    if (p->ops->done != NULL)
        p->ops->done(p, m, duration_ms, now);
}

void policy_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    if (p->ops->drop != NULL)
        p->ops->drop(p, m, now);
    else
        policy_done(p, m, -1, now);
}

mono_t policy_tick(struct policy *p, mono_t now)
{
    return p->ops->tick != NULL ? p->ops->tick(p, now) : MONO_NEVER;
}

void policy_estimate_again(struct policy *p)
{
    if (p->ops->estimate_again != NULL)
        p->ops->estimate_again(p);
}

void policy_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out)
{
    *out = (struct policy_level_stats){0};
    if (p->ops->level_stats != NULL)
        p->ops->level_stats(p, level, out);
}

void policy_add_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *sum)
{
    struct policy_level_stats s;
    policy_level_stats(p, level, &s);
    sum->waiting += s.waiting;
    sum->promoted += s.promoted;
    sum->promotions += s.promotions;
    sum->charged_ms += s.charged_ms;
    if (s.front != NULL && (sum->front == NULL || s.front->arrived_at < sum->front->arrived_at))
        sum->front = s.front;
}

bool policy_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    *out = (struct policy_budget){0};
    return p->ops->budget != NULL && p->ops->budget(p, now, out);
}

const char *policy_check(const struct policy *p)
{
    return p->ops->check(p);
}
