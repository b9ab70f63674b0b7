/*
 * Both forms of SEPT against a model that searches all messages each time: who is the oldest, what has
 * overtaken it, and who is served. Random operations, redeliveries and held messages among them.
 */
#include "core/policy/policy.h"

#include "base/rng.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

enum { ITEMS = 40, KEYS = 5, LEVELS = 4, STARTS = 7, LONGEST_LIFE = 30000 };

static const double patience = 0.25, own_share = 0.25, backlog_share = 0.45, grace_ms = 20;

enum state { NOWHERE, WAITS, IN_HAND };

struct item {
    struct policy_account account;
    struct policy_msg m;
    enum state state;
    bool held;
    uint64_t place;
    unsigned key;
    double cost_us; /* in hand: what it counts for */
    mono_t started_at;
};

struct start {
    uint64_t place;
    mono_t at;
    double estimate_ms, duration_ms;
};

struct world {
    struct policy *policy;
    struct rng rng;
    struct item item[ITEMS];
    uint64_t n_placed;
    mono_t now;
    bool by_levels;
    size_t n_waiting, n_held;

    /* What has ended: its place and what it counts for. */
    struct {
        uint64_t place;
        double cost_us;
    } ended[LONGEST_LIFE];
    size_t n_ended;

    double estimate_ms[KEYS]; /* by the history */
    double known_ms[KEYS];    /* ... as the policy was told of it last; negative: never */
    struct start start[KEYS][STARTS];
    uint64_t n_starts[KEYS];

    size_t in_hand, peak, peak_before;
    mono_t period_ends_at;
    double worked_us, occupied_us, longest_wait_us; /* of those that ended lately */
    int overtakings, budget_pulls;
};

static unsigned draw(struct world *w, unsigned n)
{
    return (unsigned)(rng_next(&w->rng) % n);
}

static double estimate(void *ctx, struct hb_key key, struct hb_key parent)
{
    struct world *w = ctx;
    ck_assert_uint_eq(key.n, 3);
    ck_assert_uint_eq(parent.n, 2);
    return w->estimate_ms[key.p[2] - '0'];
}

/* ---- the model ---- */

static struct item *oldest(struct world *w)
{
    struct item *found = NULL;
    for (int i = 0; i < ITEMS; i++) {
        struct item *it = &w->item[i];
        if (it->state == WAITS && !it->held && (found == NULL || it->place < found->place))
            found = it;
    }
    return found;
}

static double whole_us(double ms)
{
    return floor(fmax(ms, 1e-3) * 1000);
}

static double later_ms(struct world *w, const struct item *than)
{
    double us = 0;
    for (int i = 0; i < ITEMS; i++)
        if (w->item[i].state == IN_HAND && w->item[i].place > than->place)
            us += w->item[i].cost_us;
    for (size_t i = 0; i < w->n_ended; i++)
        if (w->ended[i].place > than->place)
            us += w->ended[i].cost_us;
    return us / 1000;
}

/* Messages are in hand for so many times as long as they are worked on. */
static double stretch(const struct world *w)
{
    return w->occupied_us > w->worked_us ? w->occupied_us / w->worked_us : 1;
}

/* ... and lie at their worker for so long. */
static mono_t lies_for(const struct world *w)
{
    return (mono_t)(w->longest_wait_us / 1000) * MONO_MS;
}

static double expects(struct world *w, unsigned key)
{
    double sorted[STARTS];
    int n = 0;
    bool overdue = false;
    for (int i = 0; i < STARTS; i++) {
        const struct start *s = &w->start[key][i];
        if (s->place == 0)
            continue;
        double elapsed = mono_to_ms(w->now - s->at);
        overdue = overdue || (s->duration_ms < 0 && elapsed > s->estimate_ms);
        sorted[n++] = s->duration_ms >= 0 ? s->duration_ms : fmax(elapsed, s->estimate_ms);
    }
    for (int i = 0; i < n; i++)
        for (int k = i + 1; k < n; k++)
            if (sorted[k] < sorted[i]) {
                double t = sorted[i];
                sorted[i] = sorted[k];
                sorted[k] = t;
            }
    return overdue ? fmax(w->known_ms[key], sorted[n / 2]) : w->known_ms[key];
}

/* Lower is served first. */
static double rank_of(struct world *w, const struct item *it)
{
    return w->by_levels ? it->m.original_level : hb_size_class(expects(w, it->key));
}

static double backlog_ms(const struct world *w)
{
    double us = 0;
    for (int i = 0; i < ITEMS; i++) {
        const struct item *it = &w->item[i];
        if (it->state == WAITS && !it->held && !w->by_levels)
            us += whole_us(w->known_ms[it->key]);
    }
    return us / 1000;
}

/* How much of the backlog's allowance counts in full: all if the jobs came together, and none if they came evenly. */
static double burstiness(const struct world *w, const struct item *first)
{
    double sum_us = 0, n = 0;
    mono_t longest_us = (w->now - first->m.arrived_at) / MONO_US;
    for (const struct item *it = w->item; it < w->item + ITEMS; it++) {
        if (it->state != WAITS)
            continue;
        sum_us += (double)(w->now / MONO_US - it->m.arrived_at / MONO_US);
        n++;
    }
    return longest_us > 0 ? fmax(sum_us / n / (double)longest_us - 0.7, 0) / (1 - 0.7) : 1;
}

static struct item *chosen(struct world *w)
{
    struct item *first = oldest(w), *best = NULL;
    if (first == NULL)
        return NULL;
    size_t peak = w->peak > w->peak_before ? w->peak : w->peak_before;
    double cost = w->by_levels ? first->m.estimate_ms : w->known_ms[first->key];
    double limit = patience / (1 + patience) * mono_to_ms(w->now - first->m.arrived_at) +
                   own_share * cost + grace_ms;
    double workers = (double)(peak > 0 ? peak : 1);
    double deep = backlog_share * backlog_ms(w) / workers;
    deep = fmin(deep, limit + 0.5 * mono_to_ms(w->now - first->m.arrived_at) +
                          burstiness(w, first) * deep);
    if (later_ms(w, first) / workers > fmax(limit, deep)) {
        w->budget_pulls++;
        return first;
    }
    for (int i = 0; i < ITEMS; i++) {
        struct item *it = &w->item[i];
        if (it->state != WAITS || it->held)
            continue;
        double mine = rank_of(w, it), least = best != NULL ? rank_of(w, best) : 0;
        if (best == NULL || mine < least || (mine == least && it->place < best->place))
            best = it;
    }
    w->overtakings += best != first;
    return best;
}

static void count_workers(struct world *w)
{
    if (w->now >= w->period_ends_at) {
        w->peak_before = w->now < w->period_ends_at + 30 * MONO_S ? w->peak : 0;
        w->peak = 0;
        w->period_ends_at = w->now + 30 * MONO_S;
    }
    if (w->in_hand > w->peak)
        w->peak = w->in_hand;
}

static struct start *start_of(struct world *w, const struct item *it)
{
    for (int i = 0; i < STARTS; i++)
        if (w->start[it->key][i].place == it->place)
            return &w->start[it->key][i];
    return NULL;
}

/* A key is forgotten with its last message. */
static void forget_if_gone(struct world *w, unsigned key)
{
    for (int i = 0; i < ITEMS; i++)
        if (w->item[i].state != NOWHERE && w->item[i].key == key)
            return;
    memset(w->start[key], 0, sizeof w->start[key]);
    w->n_starts[key] = 0;
    w->known_ms[key] = -1;
}

/* ---- operations ---- */

static void place(struct world *w, struct item *it)
{
    char key[4];
    it->key = draw(w, KEYS);
    snprintf(key, sizeof key, "p:%u", it->key);
    it->m = (struct policy_msg){
        .arrived_at = w->now,
        .estimate_ms = w->estimate_ms[it->key],
        .original_level = (uint8_t)draw(w, LEVELS),
    };
    ck_assert(policy_admit(w->policy, &it->m, (struct hb_key){key, 3}, 2));
    policy_place(w->policy, &it->m, w->now);
    it->state = WAITS;
    it->held = false;
    it->place = ++w->n_placed;
    w->known_ms[it->key] = it->m.estimate_ms;
    w->n_waiting++;
}

static void pull(struct world *w)
{
    struct item *expected = chosen(w);
    struct policy_msg *m = policy_next(w->policy, w->now);
    ck_assert_ptr_eq(m, expected != NULL ? &expected->m : NULL);
    if (expected == NULL)
        return;
    double ms = w->by_levels ? m->estimate_ms : expects(w, expected->key);
    expected->state = IN_HAND;
    expected->cost_us = whole_us(ms);
    expected->started_at = w->now;
    w->start[expected->key][w->n_starts[expected->key]++ % STARTS] =
        (struct start){expected->place, w->now + lies_for(w), ms, -1};
    w->n_waiting--;
    w->in_hand++;
    count_workers(w);
}

static void come_back(struct world *w, struct item *it)
{
    struct start *s = start_of(w, it);
    if (s != NULL)
        *s = (struct start){0};
    if (draw(w, 2) == 0) {
        policy_put_back(w->policy, &it->m);
    } else {
        /* A lease that ran out has taught something. */
        w->known_ms[it->key] = w->estimate_ms[it->key] = 1 + draw(w, 1 << draw(w, 14));
        policy_requeue(w->policy, &it->m, w->now);
    }
    it->state = WAITS;
    w->n_waiting++;
    w->in_hand--;
}

static void leave(struct world *w, struct item *it, double ms, double cost_us)
{
    struct start *s = start_of(w, it);
    if (s != NULL && ms >= 0)
        s->duration_ms = ms;
    else if (s != NULL)
        *s = (struct start){0};
    w->ended[w->n_ended].place = it->place;
    w->ended[w->n_ended++].cost_us = cost_us;
    it->state = NOWHERE;
    w->in_hand--;
    w->known_ms[it->key] = w->estimate_ms[it->key];
    forget_if_gone(w, it->key);
}

static void end(struct world *w, struct item *it)
{
    double ms = draw(w, 4) == 0 ? -1 : draw(w, 1 << 16) / 7.0;
    if (ms >= 0)
        w->estimate_ms[it->key] = 1 + draw(w, 1 << draw(w, 14));
    policy_done(w->policy, &it->m, ms, w->now);
    double work_us = ms >= 0 ? whole_us(ms) : it->cost_us;
    double occupied_us = whole_us(mono_to_ms(w->now - it->started_at));
    w->longest_wait_us = fmax(0.995 * w->longest_wait_us, occupied_us - work_us);
    w->worked_us = 0.995 * w->worked_us + work_us;
    w->occupied_us = 0.995 * w->occupied_us + occupied_us;
    leave(w, it, ms, floor(work_us * stretch(w)));
}

/* Its last attempt has failed: it counts as expected, and for nothing else. */
static void drop(struct world *w, struct item *it)
{
    policy_drop(w->policy, &it->m, w->now);
    leave(w, it, -1, it->cost_us);
}

static void leave_or_hold(struct world *w, struct item *it)
{
    switch (draw(w, 4)) {
    case 0:
        policy_remove(w->policy, &it->m);
        it->state = NOWHERE;
        w->n_waiting--;
        w->n_held -= it->held;
        forget_if_gone(w, it->key);
        break;
    case 1:
        policy_hold(w->policy, &it->m);
        w->n_held += !it->held;
        it->held = true;
        break;
    default:
        policy_release(w->policy, &it->m);
        w->n_held -= it->held;
        it->held = false;
    }
}

static void step(struct world *w)
{
    struct item *it = &w->item[draw(w, ITEMS)];
    w->now += (mono_t)draw(w, 3) * draw(w, 100) * MONO_MS;
    if (draw(w, 3) == 0)
        pull(w);
    else if (it->state == NOWHERE)
        place(w, it);
    else if (it->state == WAITS)
        leave_or_hold(w, it);
    else if (draw(w, 3) == 0)
        come_back(w, it);
    else if (draw(w, 4) == 0)
        drop(w, it);
    else
        end(w, it);
}

/* To the microsecond, whatever has come back, was cancelled or held meanwhile. */
static void compare_accounts(struct world *w)
{
    struct policy_budget b;
    const struct item *first = oldest(w);
    ck_assert(policy_budget(w->policy, w->now, &b) == (first != NULL));
    if (first != NULL)
        ck_assert_double_eq_tol(b.delay_ms * b.workers, later_ms(w, first), 1e-4);
}

/* What is told of a level: those that wait in it, and its first one, held back or not. By keys, only the
 * oldest of all is known. */
static void compare_levels(struct world *w)
{
    for (unsigned level = 0; level < LEVELS; level++) {
        struct policy_level_stats s;
        const struct item *first = NULL;
        size_t n = 0;
        for (int i = 0; i < ITEMS; i++) {
            const struct item *it = &w->item[i];
            if (it->state != WAITS || it->m.level != level)
                continue;
            n++;
            if (first == NULL || it->place < first->place)
                first = it;
        }
        policy_level_stats(w->policy, level, &s);
        ck_assert_uint_eq(s.waiting, n);
        if (w->by_levels)
            ck_assert_ptr_eq(s.front, first != NULL ? &first->m : NULL);
    }
}

static void agree(bool by_levels, uint64_t seed)
{
    static struct world w;
    w = (struct world){.rng = {seed}, .by_levels = by_levels};
    w.policy = policy_sept_new(&(struct policy_sept_options){
        .patience = patience,
        .own_share = own_share,
        .grace = (mono_t)(grace_ms * (double)MONO_MS),
        .by_levels = by_levels,
        .n_levels = LEVELS,
        .estimate = estimate,
        .ctx = &w,
    });
    ck_assert_ptr_nonnull(w.policy);
    for (int i = 0; i < KEYS; i++) {
        w.estimate_ms[i] = 1 << (2 * i);
        w.known_ms[i] = -1;
    }
    while (w.n_ended < LONGEST_LIFE / 20) {
        step(&w);
        const char *broken = policy_check(w.policy);
        ck_assert_msg(broken == NULL, "%s", broken);
        ck_assert_uint_eq(policy_waiting(w.policy), w.n_waiting);
        ck_assert_uint_eq(policy_held(w.policy), w.n_held);
        compare_accounts(&w);
        compare_levels(&w);
    }
    ck_assert_int_gt(w.overtakings, 50);
    ck_assert_int_gt(w.budget_pulls, 50);
    for (int i = 0; i < ITEMS; i++) {
        if (w.item[i].state == WAITS)
            policy_remove(w.policy, &w.item[i].m);
        else if (w.item[i].state == IN_HAND)
            policy_done(w.policy, &w.item[i].m, -1, w.now);
    }
    policy_free(w.policy);
}

START_TEST(by_keys_as_the_model)
{
    for (uint64_t seed = 1; seed <= 6; seed++)
        agree(false, seed);
}
END_TEST

START_TEST(by_levels_as_the_model)
{
    for (uint64_t seed = 1; seed <= 6; seed++)
        agree(true, seed);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {by_keys_as_the_model, by_levels_as_the_model, NULL};
    return suite_of("sept_model", tests);
}
