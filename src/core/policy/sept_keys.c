/*
 * SEPT with an overtake budget, by keys: a message is weighed when it is served, not when it came.
 * The messages of a key wait in the order of their arrival; each key waits in the size class of what
 * is expected of it now, the one whose first message came first in front.
 *
 * The lowest class goes first, and the classes from the cap on count as one. The cap is applied when a worker pulls, so a new cap
 * affects all keys at once. It is never below a quarter of the mean job, because a burst may have been taken for short jobs only.
 * For the first 100 durations, the mean of the waiting jobs counts if it is higher. If a job arrives with a guess in that time, there
 * is no cap until every job up to that one has started.
 *
 * What is expected of a key can exceed its estimate:
 *
 *   - A key without durations is estimated again when it reaches the front. While its first job runs, it counts as at least the mean
 *     job, or the mean first job of new keys if that is longer.
 *   - Before such a key has started a job, it counts as at least that mean divided by its number of waiting jobs, because one job
 *     reveals what all of them take. This rule ends after 256 keys have been tried.
 *   - A key counts as at least the median of its last seven started jobs, finished or not. So a key that turns slow is noticed before
 *     its first slow job ends. A prefetched job is assumed to wait inside its worker for as long as any recent job did.
 *
 * A Celery task that is delivered before its `eta` counts neither as running late nor towards the budget.
 */
#include "core/policy/budget.h"
#include "core/policy/groups.h"
#include "core/policy/key_heap.h"
#include "core/policy/policy_impl.h"
#include "core/policy/sept.h"

#include <stdlib.h>

/* A pull looks at so many keys that turn out to be slower than they were, and then takes the next: it has
 * a bound, and the next pull goes on. */
enum { MOST_RECHECKS = 8 };

/* The guess for a key with no job in hand is taken at face value once so many untried keys have been tried. */
enum { WARY_FOR_KEYS = 256 };

/* This class has room for all keys, so it can take one for which another class has no memory. */
enum { LAST_CLASS = HB_SIZE_CLASSES - 1 };

struct by_keys {
    struct sept sept;
    struct groups groups;
    struct key_heap by_class[HB_SIZE_CLASSES];
    uint64_t n_ended;  /* attempts, each of which may have taught something */
    uint64_t n_tried;  /* untried keys whose first job has ended */
    double tried_ms;   /* the mean of those jobs */
    uint64_t occupied; /* classes with a queued key */
    mono_t guessed_at; /* the latest arrival of a job with a guess during the cold start */
};

static struct by_keys *by_keys_of(struct policy *p)
{
    return CONTAINER_OF(p, struct by_keys, sept.policy);
}

static struct group *group_of(const struct policy_msg *m)
{
    return m->group;
}

/* ---- the keys that can be served ---- */

/* The guess for an untried key comes from the latest jobs, and while SEPT works off a backlog, those are the short
 * ones. So such a key counts as at least the mean job. Its first job reveals what all its jobs take, so they share the
 * risk of that one. */
static double least_for_untried(const struct by_keys *s, const struct group *g)
{
    double mean_ms = s->tried_ms > s->sept.mean_ms ? s->tried_ms : s->sept.mean_ms;
    if (g->n_members > g->line.n)
        return mean_ms;
    return s->n_tried < WARY_FOR_KEYS ? mean_ms / (double)g->line.n : 0;
}

static unsigned class_of(const struct by_keys *s, const struct group *g, mono_t now)
{
    double ms = group_expects(g, now);
    if (g->is_untried && ms >= 0 && ms < least_for_untried(s, g))
        ms = least_for_untried(s, g);
    return ms > g->estimate_ms ? hb_size_class(ms) : g->own_class;
}

static void count_work(struct by_keys *s, struct group *g)
{
    size_t n = g->queued ? g->line.n - g->line.n_held : 0;
    struct sept_work work = sept_work_of(n, g->estimate_ms, g->is_untried);
    sept_count_work(&s->sept, g->work, work);
    g->work = work;
}

static void unqueue(struct by_keys *s, struct group *g)
{
    if (!g->queued)
        return;
    key_heap_remove(&s->by_class[g->class], s->groups.positions, g);
    if (g->class != LAST_CLASS)
        key_heap_trim(&s->by_class[g->class]);
    if (s->by_class[g->class].n == 0)
        s->occupied &= ~(UINT64_C(1) << g->class);
    g->queued = false;
    count_work(s, g);
}

/* Where it belongs, if something of it can be served. Before its first servable message changes, it
 * has to leave. */
static void queue(struct by_keys *s, struct group *g, mono_t now)
{
    if (line_is_idle(&g->line))
        return;
    const struct policy_msg *first = line_next(&g->line);
    g->class = (uint8_t)class_of(s, g, now);
    if (!key_heap_reserve(&s->by_class[g->class], s->by_class[g->class].n + 1))
        g->class = LAST_CLASS;
    key_heap_add(&s->by_class[g->class], s->groups.positions,
                 (struct key_entry){first->arrived_at, first->place, g, g->id});
    s->occupied |= UINT64_C(1) << g->class;
    g->queued = true;
    count_work(s, g);
}

/* Its expectation may have changed; its first message has not. */
static void reconsider(struct by_keys *s, struct group *g, mono_t now)
{
    if (g->queued && class_of(s, g, now) == g->class) {
        count_work(s, g);
        return;
    }
    unqueue(s, g);
    queue(s, g, now);
}

static void estimate_again(const struct by_keys *s, struct group *g)
{
    const struct policy_sept_options *o = &s->sept.o;
    g->estimated_at = s->n_ended;
    if (o->estimate != NULL)
        group_set_estimate(g, o->estimate(o->ctx, group_key(g), group_parent(g)));
}

enum { FAR_BELOW = 4, COLD_START_DURATIONS = 100 };

/* The first jobs that end are the short ones, because they are served first. So at a cold start the waiting jobs may tell
 * the mean better. */
static double mean_job_ms(const struct sept *s)
{
    double n_known = (double)s->n_waiting - (double)s->work.n_unknown;
    if (s->n_durations >= COLD_START_DURATIONS || n_known <= 0)
        return s->mean_ms;
    double waiting_ms = (double)s->work.known_us / 1000 / n_known;
    return waiting_ms > s->mean_ms ? waiting_ms : s->mean_ms;
}

/* The accounts know only the estimates that jobs had on arrival. If a burst arrives just after the first short job has
 * ended, they take all of it for short, and cap every class. Jobs far below the mean cannot be among the largest. */
static unsigned cap_of(const struct by_keys *s)
{
    unsigned cap = hb_workload_cap(s->sept.o.workload);
    unsigned least = hb_size_class(mean_job_ms(&s->sept) / FAR_BELOW);
    return cap > least ? cap : least;
}

/* At a cold start the long kinds borrow the estimate of the short jobs, which end first. The accounts never correct that, so
 * their cap covers the short jobs too. Later guesses must not lift the cap: new keys keep coming in real logs, and the
 * longest wait would grow to twice FIFO's. */
static bool has_cold_backlog(const struct by_keys *s)
{
    return s->sept.budget.oldest->arrived_at <= s->guessed_at;
}

/* The first of the least class; the classes from the cap on are one. */
static struct group *first_group(const struct by_keys *s)
{
    unsigned cap = has_cold_backlog(s) ? HB_SIZE_CLASSES : cap_of(s);
    uint64_t below = cap < HB_SIZE_CLASSES ? s->occupied & ((UINT64_C(1) << cap) - 1) : s->occupied;
    uint64_t rest = below != 0 ? below & -below : s->occupied;
    const struct key_entry *first = s->by_class[__builtin_ctzll(rest)].entries;
    while ((rest &= rest - 1) != 0) {
        const struct key_entry *top = s->by_class[__builtin_ctzll(rest)].entries;
        if (key_entry_before(top, first))
            first = top;
    }
    return first->group;
}

/* A key may be slower than it was when it was queued: other keys have taught something about it, or one of its jobs
 * runs for longer than was expected. */
static bool has_slowed(struct by_keys *s, struct group *g, mono_t now)
{
    if (!g->is_learned && g->estimated_at != s->n_ended) {
        estimate_again(s, g);
        count_work(s, g);
    }
    return class_of(s, g, now) > g->class;
}

static struct policy_msg *best(struct by_keys *s, mono_t now)
{
    struct group *g = first_group(s);
    for (int rechecks = 0; rechecks < MOST_RECHECKS && has_slowed(s, g, now); rechecks++) {
        unqueue(s, g);
        queue(s, g, now);
        g = first_group(s);
    }
    return line_next(&g->line);
}

/* An untried key is not short, whatever its class. So many keys at the top of a class are searched for another one. */
enum { SHORT_CANDIDATES = 64 };

static struct group *first_short_group(const struct by_keys *s, unsigned short_classes)
{
    const struct key_entry *first = NULL;
    for (unsigned class = 0; class < short_classes && first == NULL; class ++) {
        const struct key_heap *h = &s->by_class[class];
        for (size_t i = 0; i < h->n && i < SHORT_CANDIDATES && first != h->entries; i++) {
            const struct key_entry *e = &h->entries[i];
            if (!e->group->is_untried && (first == NULL || key_entry_before(e, first)))
                first = e;
        }
    }
    return first != NULL ? first->group : NULL;
}

/* ---- the order of service ---- */

/* A dead letter has the time of its death where the group goes, and keeps it if it stays dead. */
static bool by_keys_admit(struct policy *p, struct policy_msg *m, struct hb_key key,
                          size_t n_parent)
{
    struct by_keys *s = by_keys_of(p);
    if (!key_heap_reserve(&s->by_class[LAST_CLASS], s->groups.n + 1))
        return false;
    struct group *g = groups_join(&s->groups, key, n_parent);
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
    line_add(&g->line, m);
    if (line_next(&g->line) == m)
        unqueue(s, g);
    group_set_estimate(g, m->estimate_ms);
    g->estimated_at = s->n_ended;
    g->is_untried = m->is_guess;
    g->is_learned = m->is_learned;
    if (m->is_guess && s->sept.n_durations < COLD_START_DURATIONS && m->arrived_at > s->guessed_at)
        s->guessed_at = m->arrived_at;
    reconsider(s, g, s->sept.now);
}

/* The oldest message is often served next, and in a deep queue nothing around it is in the cache. */
static void prefetch_around(const struct policy_msg *oldest)
{
    if (oldest == NULL)
        return;
    group_prefetch(group_of(oldest));
    __builtin_prefetch(&group_of(oldest)->recent.start[GROUP_STARTS / 2]);
    __builtin_prefetch(oldest->link.next);
    __builtin_prefetch(&((const struct policy_msg *)oldest->link.next)->place);
}

static struct policy_msg *hand_out(struct by_keys *s, struct policy_msg *m, mono_t now)
{
    struct group *g = group_of(m);
    double estimate_ms = group_expects(g, now);
    unqueue(s, g);
    line_take(&g->line, m);
    group_started(g, m, estimate_ms, mono_add(now, budget_lies_for(&s->sept.budget)));
    sept_started(&s->sept, m, estimate_ms, now);
    queue(s, g, now);
    prefetch_around(s->sept.budget.oldest);
    return m;
}

static struct policy_msg *by_keys_next(struct policy *p, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    struct policy_msg *m = s->sept.budget.oldest;
    if (m == NULL)
        return NULL;
    if (!sept_is_due(&s->sept, group_of(m)->estimate_ms, now))
        m = best(s, now);
    return hand_out(s, m, now);
}

static struct policy_msg *by_keys_next_short(struct policy *p, unsigned short_classes, mono_t now)
{
    struct by_keys *s = by_keys_of(p);
    struct group *g = first_short_group(s, short_classes);
    for (int rechecks = 0; g != NULL && rechecks < MOST_RECHECKS && has_slowed(s, g, now);
         rechecks++) {
        unqueue(s, g);
        queue(s, g, now);
        g = first_short_group(s, short_classes);
    }
    return g != NULL ? hand_out(s, line_next(&g->line), now) : NULL;
}

static bool by_keys_is_short(const struct policy *p, const struct policy_msg *m,
                             unsigned short_classes, mono_t now)
{
    const struct group *g = group_of(m);
    return !g->is_untried && class_of((const struct by_keys *)p, g, now) < short_classes;
}

static void by_keys_idled(struct policy *p, double ms)
{
    budget_idle(&by_keys_of(p)->sept.budget, ms);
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
    s->n_ended++;
    estimate_again(s, group_of(m));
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
    s->n_ended++;
    if (g->is_untried && duration_ms >= 0) {
        s->n_tried++;
        s->tried_ms += (duration_ms - s->tried_ms) / (double)s->n_tried;
        g->is_untried = false;
    }
    group_ended(g, m, duration_ms);
    if (groups_leave(&s->groups, g))
        return;
    estimate_again(s, g);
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

static void by_keys_estimate_again(struct policy *p)
{
    struct by_keys *s = by_keys_of(p);
    for (size_t i = 0; s->groups.n > 0 && i < (size_t)1 << s->groups.bits; i++) {
        for (struct group *g = s->groups.buckets[i]; g != NULL; g = g->next) {
            estimate_again(s, g);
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
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++)
        key_heap_fini(&s->by_class[i]);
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
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        if ((s->by_class[i].n > 0) != ((s->occupied >> i & 1) != 0))
            return "the bitmap of classes is wrong";
        const char *broken = key_heap_check(&s->by_class[i], s->groups.positions);
        if (broken != NULL)
            return broken;
    }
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
    .next_short = by_keys_next_short,
    .is_short = by_keys_is_short,
    .idled = by_keys_idled,
    .put_back = by_keys_put_back,
    .keep = by_keys_keep,
    .requeue = by_keys_requeue,
    .remove = by_keys_remove,
    .hold = by_keys_hold,
    .release = by_keys_release,
    .any = sept_any,
    .done = by_keys_done,
    .drop = by_keys_drop,
    .estimate_again = by_keys_estimate_again,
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
    s->guessed_at = INT64_MIN;
    if (groups_init(&s->groups, o->seed))
        return &s->sept.policy;
    free(s);
    return NULL;
}
