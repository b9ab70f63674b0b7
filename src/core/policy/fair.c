/*
 * Fair share. Each tenant has a policy of its own, its *share*. The next message comes from the tenant with the fewest running
 * messages, and on a tie from the one that was served longest ago.
 *
 * A share is freed with its last message. So a tenant that returns counts as just served, and a stream of new tenants cannot
 * starve an old one.
 *
 * A message that waits inside a worker counts as running too. If messages wait there for W and then run for S, only S / (S + W)
 * of a tenant's messages hold a slot (Little's law). That is a small part for short ones, so the count is scaled by it.
 *
 * Counting running messages shares worker time without knowing any duration. A slot that becomes free goes to the
 * tenant that holds the fewest, so the busy tenants tend to hold equally many at every moment. A tenant with long
 * messages then simply starts fewer of them.
 */
#include "base/heap.h"
#include "core/policy/policy_impl.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* The reserve's search for a short message looks at this many tenants. */
enum { SHORT_CANDIDATES = 64 };

struct fair_share {
    struct heap_node node; /* in `ready` while it can serve */
    struct list link;      /* in `all` */
    struct policy *policy;
    uint64_t turn;
    double running_ms, slots; /* the running messages' estimates, and the slots that they hold */
    uint32_t n_running, n_kept, n_members; /* the members wait, run or are kept for later */
    bool is_ready;
};

struct fair {
    struct policy policy;
    struct policy_ops ops; /* with the name and the accounts of the shares' policies */
    struct policy_maker maker;
    struct fair_share **by_tenant;
    size_t n_tenants;
    struct list all;
    struct heap ready;
    uint64_t n_turns;
    double work_ms; /* the estimates of the waiting messages of all tenants but 0 */
};

static struct fair *fair_of(struct policy *p)
{
    return (struct fair *)p;
}

static const struct fair *const_fair_of(const struct policy *p)
{
    return (const struct fair *)p;
}

static struct fair_share *share_of(const struct policy *p, const struct policy_msg *m)
{
    return const_fair_of(p)->by_tenant[m->tenant];
}

static struct fair_share *first_share(const struct fair *f)
{
    return (struct fair_share *)f->ready.top;
}

#define FOR_EACH_SHARE(s, f)                                                           \
    for (struct fair_share * (s) = LIST_ENTRY((f)->all.next, struct fair_share, link); \
         &(s)->link != &(f)->all; (s) = LIST_ENTRY((s)->link.next, struct fair_share, link))

/* ---- the line of tenants ---- */

static bool goes_before(const struct heap_node *a, const struct heap_node *b)
{
    const struct fair_share *x = (const struct fair_share *)a, *y = (const struct fair_share *)b;
    return x->slots != y->slots ? x->slots < y->slots : x->turn < y->turn;
}

static void step_out(struct fair *f, struct fair_share *s)
{
    if (s->is_ready)
        heap_remove(&f->ready, &s->node, goes_before);
    s->is_ready = false;
}

/* Call it after any change of the share's policy. */
static void line_up(struct fair *f, struct fair_share *s)
{
    if (policy_waiting(s->policy) == policy_held(s->policy)) {
        step_out(f, s);
    } else if (!s->is_ready) {
        heap_add(&f->ready, &s->node, goes_before);
        s->is_ready = true;
    }
}

static double slots_held(const struct fair_share *s, double wait_ms)
{
    if (s->running_ms == 0)
        return s->n_running;
    return s->n_running * (s->running_ms / (s->running_ms + s->n_running * wait_ms));
}

/* A tenant counts as served until its message has ended. Tenant 0 may have running messages that were never counted. */
static void count_running(struct fair *f, const struct policy_msg *m, bool starts)
{
    struct fair_share *s = f->by_tenant[m->tenant];
    double ms = fmax(m->estimate_ms, 0);
    step_out(f, s);
    if (starts) {
        s->n_running++;
        s->running_ms += ms;
    } else {
        s->n_running -= s->n_running > 0;
        s->running_ms = s->n_running > 0 ? fmax(s->running_ms - ms, 0) : 0;
    }
    s->slots = slots_held(s, *f->maker.wait_in_worker_ms);
    s->turn = ++f->n_turns;
    line_up(f, s);
}

static void count_work(struct fair *f, const struct policy_msg *m, double sign)
{
    if (m->tenant != 0)
        f->work_ms = fmax(f->work_ms + sign * fmax(m->estimate_ms, 0), 0);
}

/* ---- shares ---- */

static struct fair_share *add_share(struct fair *f, uint32_t tenant, struct policy *policy)
{
    if (tenant >= f->n_tenants) {
        size_t n = 2 * (size_t)tenant + 1;
        struct fair_share **more = realloc((void *)f->by_tenant, n * sizeof(struct fair_share *));
        if (more == NULL)
            return NULL;
        memset((void *)(more + f->n_tenants), 0, (n - f->n_tenants) * sizeof(struct fair_share *));
        f->by_tenant = more;
        f->n_tenants = n;
    }
    struct fair_share *s = malloc(sizeof *s);
    if (s == NULL)
        return NULL;
    *s = (struct fair_share){.policy = policy, .turn = ++f->n_turns};
    list_push_back(&f->all, &s->link);
    f->by_tenant[tenant] = s;
    return s;
}

static void free_share(struct fair_share *s)
{
    list_remove(&s->link);
    policy_free(s->policy);
    free(s);
}

static void leave(struct fair *f, const struct policy_msg *m)
{
    struct fair_share *s = f->by_tenant[m->tenant];
    if (m->tenant == 0 || --s->n_members > 0)
        return;
    f->by_tenant[m->tenant] = NULL;
    free_share(s);
}

/* ---- the ways of a message ---- */

static bool fair_admit(struct policy *p, struct policy_msg *m, struct hb_key key, size_t n_parent)
{
    struct fair *f = fair_of(p);
    struct fair_share *s = m->tenant < f->n_tenants ? share_of(p, m) : NULL;
    if (s == NULL) {
        struct policy *policy = f->maker.make(f->maker.ctx);
        if (policy == NULL || (s = add_share(f, m->tenant, policy)) == NULL) {
            policy_free(policy);
            return false;
        }
    }
    s->n_members++;
    if (policy_admit(s->policy, m, key, n_parent))
        return true;
    leave(f, m);
    return false;
}

static void fair_place(struct policy *p, struct policy_msg *m, mono_t at)
{
    policy_place(share_of(p, m)->policy, m, at);
    line_up(fair_of(p), share_of(p, m));
    count_work(fair_of(p), m, 1);
}

static struct policy_msg *hand_out(struct fair *f, struct policy_msg *m)
{
    if (m != NULL) {
        count_running(f, m, true);
        count_work(f, m, -1);
    }
    return m;
}

static struct policy_msg *fair_next(struct policy *p, mono_t now)
{
    struct fair_share *s = first_share(fair_of(p));
    return s != NULL ? hand_out(fair_of(p), policy_next(s->policy, now)) : NULL;
}

static struct policy_msg *fair_next_short(struct policy *p, unsigned short_classes, mono_t now)
{
    struct fair *f = fair_of(p);
    struct fair_share *asked[SHORT_CANDIDATES];
    struct policy_msg *m = NULL;
    size_t n = 0;
    for (; m == NULL && n < SHORT_CANDIDATES && first_share(f) != NULL; n++) {
        asked[n] = first_share(f);
        step_out(f, asked[n]);
        m = policy_next_short(asked[n]->policy, short_classes, now);
    }
    while (n > 0)
        line_up(f, asked[--n]);
    return hand_out(f, m);
}

static bool fair_is_short(const struct policy *p, const struct policy_msg *m,
                          unsigned short_classes, mono_t now)
{
    return policy_is_short(share_of(p, m)->policy, m, short_classes, now);
}

/* The idle slots would have gone to the tenant that is next. */
static void fair_idled(struct policy *p, double ms)
{
    if (first_share(fair_of(p)) != NULL)
        policy_idled(first_share(fair_of(p))->policy, ms);
}

static void come_back(struct policy *p, struct policy_msg *m)
{
    count_running(fair_of(p), m, false);
    count_work(fair_of(p), m, 1);
}

static void fair_put_back(struct policy *p, struct policy_msg *m)
{
    policy_put_back(share_of(p, m)->policy, m);
    come_back(p, m);
}

static void fair_requeue(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_requeue(share_of(p, m)->policy, m, now);
    come_back(p, m);
}

/* A kept message does not run yet, so it must not cost its tenant a slot. */
static void fair_keep(struct policy *p, struct policy_msg *m)
{
    struct fair_share *s = share_of(p, m);
    policy_keep(s->policy, m, m->is_kept);
    count_running(fair_of(p), m, !m->is_kept);
    s->n_kept = m->is_kept ? s->n_kept + 1 : s->n_kept - 1;
}

static void fair_remove(struct policy *p, struct policy_msg *m)
{
    policy_remove(share_of(p, m)->policy, m);
    line_up(fair_of(p), share_of(p, m));
    count_work(fair_of(p), m, -1);
    leave(fair_of(p), m);
}

static void fair_hold(struct policy *p, struct policy_msg *m)
{
    policy_hold(share_of(p, m)->policy, m);
    line_up(fair_of(p), share_of(p, m));
}

static void fair_release(struct policy *p, struct policy_msg *m)
{
    policy_release(share_of(p, m)->policy, m);
    line_up(fair_of(p), share_of(p, m));
}

static void fair_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now)
{
    policy_done(share_of(p, m)->policy, m, duration_ms, now);
    count_running(fair_of(p), m, false);
    leave(fair_of(p), m);
}

static void fair_drop(struct policy *p, struct policy_msg *m, mono_t now)
{
    policy_drop(share_of(p, m)->policy, m, now);
    count_running(fair_of(p), m, false);
    leave(fair_of(p), m);
}

/* ---- all tenants ---- */

/* The tenants of the jobs that wait elsewhere are not known. One tenant's backlog must not make another's jobs wait
 * longer, so it counts only while there are no tenants. */
static void fair_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog)
{
    const struct fair *f = fair_of(p);
    bool is_alone = f->all.next == f->all.prev;
    policy_set_backlog_elsewhere(f->by_tenant[0]->policy,
                                 is_alone ? backlog : (struct policy_backlog){0});
}

static struct policy_msg *fair_any(const struct policy *p)
{
    FOR_EACH_SHARE(s, const_fair_of(p))
    if (policy_waiting(s->policy) > 0)
        return policy_any(s->policy);
    return NULL;
}

static mono_t fair_tick(struct policy *p, mono_t now)
{
    mono_t next = MONO_NEVER;
    FOR_EACH_SHARE(s, fair_of(p))
    next = mono_min(next, policy_tick(s->policy, now));
    return next;
}

static void fair_estimate_again(struct policy *p)
{
    FOR_EACH_SHARE(s, fair_of(p))
    policy_estimate_again(s->policy);
}

static void fair_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out)
{
    FOR_EACH_SHARE(s, const_fair_of(p))
    policy_add_level_stats(s->policy, level, out);
}

/* The budget is that of the tenant that is next, but the waiting work is that of all. */
static bool fair_budget(const struct policy *p, mono_t now, struct policy_budget *out)
{
    const struct fair *f = const_fair_of(p);
    if (first_share(f) == NULL || !policy_budget(first_share(f)->policy, now, out))
        return false;
    out->waiting_work_ms = fmax(out->waiting_work_ms, f->work_ms);
    return true;
}

static const char *fair_check(const struct policy *p)
{
    size_t n_waiting = 0, n_held = 0;
    FOR_EACH_SHARE(s, const_fair_of(p))
    {
        const char *broken = policy_check(s->policy);
        if (broken != NULL)
            return broken;
        if (s->is_ready != (policy_waiting(s->policy) > policy_held(s->policy)))
            return "a tenant is not in line, or has nothing to serve";
        if (s != const_fair_of(p)->by_tenant[0] &&
            s->n_members != policy_waiting(s->policy) + s->n_running + s->n_kept)
            return "a tenant miscounts its messages";
        n_waiting += policy_waiting(s->policy);
        n_held += policy_held(s->policy);
    }
    return n_waiting == p->n_waiting && n_held == p->n_held ? NULL
                                                            : "the tenants miscount their messages";
}

static void fair_free(struct policy *p)
{
    struct fair *f = fair_of(p);
    for (size_t tenant = 0; tenant < f->n_tenants; tenant++)
        if (f->by_tenant[tenant] != NULL)
            free_share(f->by_tenant[tenant]);
    free((void *)f->by_tenant);
    free(f);
}

static const struct policy_ops fair_ops = {
    .free = fair_free,
    .admit = fair_admit,
    .place = fair_place,
    .set_backlog_elsewhere = fair_set_backlog_elsewhere,
    .next = fair_next,
    .next_short = fair_next_short,
    .is_short = fair_is_short,
    .idled = fair_idled,
    .put_back = fair_put_back,
    .keep = fair_keep,
    .requeue = fair_requeue,
    .remove = fair_remove,
    .hold = fair_hold,
    .release = fair_release,
    .any = fair_any,
    .done = fair_done,
    .drop = fair_drop,
    .estimate_again = fair_estimate_again,
    .level_stats = fair_level_stats,
    .budget = fair_budget,
    .check = fair_check,
};

bool policy_is_fair(const struct policy *p)
{
    return p->ops->free == fair_free;
}

struct policy *policy_fair_new(struct policy *first, struct policy_maker maker)
{
    struct fair *f = calloc(1, sizeof *f);
    if (f == NULL)
        return NULL;
    f->ops = fair_ops;
    f->ops.name = policy_name(first);
    f->ops.has_accounts = policy_has_accounts(first);
    f->ops.tick = first->ops->tick != NULL ? fair_tick : NULL;
    f->policy = (struct policy){&f->ops, first->n_waiting, first->n_held};
    f->maker = maker;
    list_init(&f->all);
    struct fair_share *s = add_share(f, 0, first);
    if (s == NULL) {
        fair_free(&f->policy);
        return NULL;
    }
    line_up(f, s);
    return &f->policy;
}
