/* What SEPT with an overtake budget promises: first come, first served where nothing is known, and a
 * bound on every wait. */
#include "core/policy/policy.h"

#include "base/rng.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>

enum { JOBS = 3000, WORKERS_MAX = 8 };

static const double patience = 0.25, own_share = 0.25, backlog_share = 0.45, grace_ms = 50;

static struct policy *sept(bool by_levels, const struct hb_workload *workload)
{
    struct policy *p = policy_sept_new(&(struct policy_sept_options){
        .workload = workload,
        .patience = patience,
        .own_share = own_share,
        .grace = (mono_t)(grace_ms * (double)MONO_MS),
        .by_levels = by_levels,
        .n_levels = 4,
    });
    ck_assert_ptr_nonnull(p);
    return p;
}

struct message {
    struct policy_account account;
    struct policy_msg m;
};

/* ---- a dial at 0 ---- */

static struct hb_predictor *nothing_learned(void)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    hb_predictor_options_sept(&o);
    struct hb_predictor *p = hb_predictor_new(&o);
    ck_assert_ptr_nonnull(p);
    ck_assert_double_eq(hb_workload_dial(hb_predictor_workload(p)), 0);
    return p;
}

static void admit(struct policy *p, struct policy_msg *m, unsigned key)
{
    char text[16];
    size_t n = (size_t)snprintf(text, sizeof text, "k%u", key);
    ck_assert(policy_admit(p, m, (struct hb_key){text, n}, 0));
}

/* Two policies with the same messages and the same random operations: SEPT, and the order of
 * arrival. A failed attempt goes to the tail there, so attempts do not fail here. */
static void same_as_fifo(bool by_levels, uint64_t seed)
{
    enum { N = 30 };
    struct hb_predictor *known = nothing_learned();
    struct policy *p[2] = {sept(by_levels, hb_predictor_workload(known)), policy_fifo_new()};
    struct message m[2][N] = {0};
    enum { NOWHERE, WAITS, IN_HAND } state[N] = {0};
    struct rng rng = {seed};
    mono_t now = 0;
    for (int step = 0; step < 20000; step++) {
        unsigned i = rng_next(&rng) % N, what = rng_next(&rng) % 6;
        unsigned key = rng_next(&rng) % 4;
        now += (mono_t)(rng_next(&rng) % 50) * MONO_MS;
        for (int k = 0; k < 2; k++) {
            if (what == 0) {
                struct policy_msg *next = policy_next(p[k], now);
                i = next != NULL ? (unsigned)(CONTAINER_OF(next, struct message, m) - m[k]) : N;
                if (k == 0)
                    what = i < N ? 10 + i : 9;
            } else if (what >= 9) {
                struct policy_msg *next = policy_next(p[k], now);
                ck_assert_ptr_eq(next, what == 9 ? NULL : &m[k][what - 10].m);
            } else if (state[i] == NOWHERE) {
                m[k][i].m = (struct policy_msg){
                    .arrived_at = now, .estimate_ms = pow(10, key), .original_level = (uint8_t)key};
                admit(p[k], &m[k][i].m, key);
                policy_place(p[k], &m[k][i].m, now);
            } else if (state[i] == IN_HAND) {
                if (what == 1)
                    policy_put_back(p[k], &m[k][i].m);
                else
                    policy_done(p[k], &m[k][i].m, 5, now);
            } else if (what == 1) {
                policy_remove(p[k], &m[k][i].m);
            } else if (what < 4) {
                policy_hold(p[k], &m[k][i].m);
            } else {
                policy_release(p[k], &m[k][i].m);
            }
        }
        if (what >= 10)
            state[what - 10] = IN_HAND;
        else if (what < 9 && state[i] == NOWHERE)
            state[i] = WAITS;
        else if (what < 9 && state[i] == IN_HAND)
            state[i] = what == 1 ? WAITS : NOWHERE;
        else if (what == 1)
            state[i] = NOWHERE;
    }
    for (unsigned i = 0; i < N; i++)
        for (int k = 0; k < 2; k++) {
            if (state[i] == WAITS)
                policy_remove(p[k], &m[k][i].m);
            else if (state[i] == IN_HAND)
                policy_done(p[k], &m[k][i].m, -1, now);
        }
    policy_free(p[0]);
    policy_free(p[1]);
    hb_predictor_free(known);
}

START_TEST(nothing_learned_is_first_come_first_served)
{
    for (uint64_t seed = 1; seed <= 8; seed++)
        same_as_fifo(seed % 2 == 0, seed);
}
END_TEST

/* ---- the bound ---- */

struct job {
    struct policy_account account;
    struct policy_msg m;
    double arrives_ms, takes_ms, waits_ms, fifo_ms;
    double behind_ms;  /* it came so long after the oldest, when it was overtaken */
    double backlog_ms; /* the most waiting work per worker, when it was overtaken */
};

struct shop {
    struct job job[JOBS];
    int n_workers;
    double free_at[WORKERS_MAX];
    struct job *at_work[WORKERS_MAX];
};

static int first_free(const struct shop *s)
{
    int first = 0;
    for (int i = 1; i < s->n_workers; i++)
        if (s->free_at[i] < s->free_at[first])
            first = i;
    return first;
}

static void serve_in_order(struct shop *s)
{
    for (int i = 0; i < JOBS; i++) {
        int w = first_free(s);
        double start = fmax(s->free_at[w], s->job[i].arrives_ms);
        s->job[i].fifo_ms = start - s->job[i].arrives_ms;
        s->free_at[w] = start + s->job[i].takes_ms;
    }
    for (int i = 0; i < s->n_workers; i++)
        s->free_at[i] = 0;
}

static mono_t ns(double ms)
{
    return (mono_t)(ms * (double)MONO_MS);
}

/* `m` is started at `now`: who was overtaken, and how long after the oldest had that one come? */
static void note_overtaken(struct shop *s, const struct job *started, int n_arrived)
{
    const struct job *oldest = NULL;
    double work_ms = started->takes_ms;
    for (int i = 0; i < n_arrived; i++)
        work_ms += s->job[i].waits_ms < 0 ? s->job[i].takes_ms : 0;
    for (int i = 0; i < n_arrived && &s->job[i] < started; i++) {
        struct job *j = &s->job[i];
        if (j->waits_ms >= 0)
            continue;
        if (oldest == NULL)
            oldest = j;
        j->behind_ms = fmax(j->behind_ms, j->arrives_ms - oldest->arrives_ms);
        j->backlog_ms = fmax(j->backlog_ms, work_ms / s->n_workers);
    }
}

static void serve_by(struct shop *s, struct policy *p)
{
    int n_arrived = 0, n_started = 0;
    while (n_started < JOBS) {
        int w = first_free(s);
        double now = s->free_at[w];
        if (policy_waiting(p) == 0 && n_arrived < JOBS)
            now = fmax(now, s->job[n_arrived].arrives_ms);
        for (; n_arrived < JOBS && s->job[n_arrived].arrives_ms <= now; n_arrived++) {
            struct job *j = &s->job[n_arrived];
            j->m.arrived_at = ns(j->arrives_ms);
            admit(p, &j->m, (unsigned)j->takes_ms);
            policy_place(p, &j->m, ns(j->arrives_ms));
        }
        if (s->at_work[w] != NULL)
            policy_done(p, &s->at_work[w]->m, s->at_work[w]->takes_ms, ns(s->free_at[w]));
        struct policy_msg *m = policy_next(p, ns(now));
        ck_assert_ptr_nonnull(m);
        struct job *j = CONTAINER_OF(m, struct job, m);
        j->waits_ms = now - j->arrives_ms;
        note_overtaken(s, j, n_arrived);
        s->free_at[w] = now + j->takes_ms;
        s->at_work[w] = j;
        n_started++;
    }
    for (int i = 0; i < s->n_workers; i++)
        if (s->at_work[i] != NULL)
            policy_done(p, &s->at_work[i]->m, s->at_work[i]->takes_ms, ns(s->free_at[i]));
}

/*
 * Let a message wait for w; the workers, W of them, are busy all the while. What they do then is
 *
 *   - work that had come before it. All orders that let no worker idle have done the same work at any
 *     time, but for W - 1 jobs that are still under way. So it is at most W x its wait in the order of
 *     arrival, F, and two of the longest jobs, J, per worker;
 *   - work that came later. The last overtaking was allowed by the budget of the message that was the
 *     oldest then. That one had come before ours, by g, so whatever overtook ours had overtaken it, too:
 *     at most W x (a (w + g) + c), and the job that went beyond it. Here a = patience / (1 + patience),
 *     and c is the greatest own share and grace.
 *
 * Hence w (1 - a) <= F + 2 J + a g + c, and 1 / (1 - a) is 1 + patience.
 *
 * Or the last overtaking was allowed by the backlog, which took B per worker then. The work that came later is then at
 * most W x backlog_share x B and that one job, so w <= F + 2 J + backlog_share x B.
 */
static double bound(const struct job *j, double longest_ms)
{
    double c = own_share * longest_ms + grace_ms;
    return fmax((1 + patience) * (j->fifo_ms + 2 * longest_ms + c) + patience * j->behind_ms,
                j->fifo_ms + 2 * longest_ms + backlog_share * j->backlog_ms);
}

static void nobody_waits_too_long(bool by_levels, uint64_t seed)
{
    static struct shop s;
    static const double sizes[] = {2, 10, 60, 700};
    struct rng rng = {seed};
    s = (struct shop){.n_workers = 1 + (int)(rng_next(&rng) % WORKERS_MAX)};
    double load = 0.7 + 0.6 * rng_unit(&rng), mean_ms = 0, at = 0;
    const double chance[] = {0.5, 0.25, 0.2, 0.05};
    for (int i = 0; i < 4; i++)
        mean_ms += chance[i] * sizes[i];
    for (int i = 0; i < JOBS; i++) {
        double u = rng_unit(&rng);
        unsigned level = u < 0.5 ? 0 : u < 0.75 ? 1 : u < 0.95 ? 2 : 3;
        at += -log(1 - rng_unit(&rng)) * mean_ms / s.n_workers / load;
        s.job[i] = (struct job){.arrives_ms = at, .takes_ms = sizes[level], .waits_ms = -1};
        s.job[i].m.estimate_ms = sizes[level];
        s.job[i].m.original_level = (uint8_t)level;
    }
    serve_in_order(&s);
    struct policy *p = sept(by_levels, NULL);
    serve_by(&s, p);
    double mean = 0, fifo_mean = 0;
    for (int i = 0; i < JOBS; i++) {
        const struct job *j = &s.job[i];
        ck_assert_msg(
            j->waits_ms <= bound(j, 700),
            "seed %d, job %d of %g ms: waited %g ms, %g in order of arrival, %g after the "
            "oldest",
            (int)seed, i, j->takes_ms, j->waits_ms, j->fifo_ms, j->behind_ms);
        mean += j->waits_ms;
        fifo_mean += j->fifo_ms;
    }
    ck_assert_double_lt(mean, fifo_mean);
    policy_free(p);
}

START_TEST(no_wait_exceeds_the_bound)
{
    for (uint64_t seed = 1; seed <= 40; seed++)
        nobody_waits_too_long(seed % 2 == 0, seed);
}
END_TEST

#define FAILS (-1.0)

/* The first message is the long one. Its estimate keeps the backlog's allowance below its own budget. */
static void join_flood(struct policy *p, struct message *flood, int i)
{
    flood[i].m = (struct policy_msg){.estimate_ms = i == 0 ? 100 : 10, .arrived_at = 0};
    admit(p, &flood[i].m, i == 0);
    policy_place(p, &flood[i].m, 0);
}

/* One long message, and a flood of short ones that keeps the worker busy for ever: with 10 ms each, of
 * which it tells `told_ms`, or rejects them where that is FAILS. It takes so many ahead and does them one by one. Returns when the long one is
 * begun. */
static double begun_in_a_flood(int ahead, double told_ms)
{
    enum { FLOOD = 1000, AHEAD_MAX = 8 };
    static struct message flood[FLOOD];
    struct policy *p = sept(false, NULL);
    struct policy_msg *slow = &flood[0].m, *taken[AHEAD_MAX] = {0}, *m;
    int n = 0;
    while (n <= ahead)
        join_flood(p, flood, n++);
    for (int i = 0; i < ahead; i++)
        taken[i] = policy_next(p, 0);
    double now = 0;
    for (int i = 0; taken[i] != slow; i = (i + 1) % ahead) {
        now += 10;
        if (told_ms == FAILS)
            policy_drop(p, taken[i], ns(now));
        else
            policy_done(p, taken[i], told_ms, ns(now));
        join_flood(p, flood, n++);
        taken[i] = policy_next(p, ns(now));
        ck_assert_double_lt(now, 2000);
    }
    for (int i = 0; i < ahead; i++)
        policy_done(p, taken[i], -1, ns(now));
    while ((m = policy_next(p, ns(now))) != NULL)
        policy_done(p, m, -1, ns(now));
    policy_free(p);
    return now;
}

/* now - a now > c: it is served at c (1 + patience), when the job under way is done. What the worker has
 * taken ahead by then comes before it, and as much again has passed until that is known. */
START_TEST(a_flood_delays_a_long_message_by_its_budget)
{
    double expected = (1 + patience) * (own_share * 100 + grace_ms);
    ck_assert_double_ge(begun_in_a_flood(1, 10), expected);
    ck_assert_double_le(begun_in_a_flood(1, 10), expected + 10);
    ck_assert_double_le(begun_in_a_flood(1, 0), expected + 10);
    ck_assert_double_le(begun_in_a_flood(1, FAILS), expected + 10);
    ck_assert_double_le(begun_in_a_flood(4, 10), expected + 3 * 4 * 10);
    ck_assert_double_le(begun_in_a_flood(8, 10), expected + 3 * 8 * 10);
}
END_TEST

/* One worker that takes nothing ahead: those that overtook the first cannot have delayed it for longer than
 * it waits, even if the latest took less than their way to the worker. */
START_TEST(no_delay_is_longer_than_the_wait)
{
    enum { N = 200 };
    static const double takes_ms[] = {4000, 100, 0.1}, way_ms = 0.9;
    static struct message all[N];
    struct policy *p = sept(false, NULL);
    struct policy_budget b;
    double now = 0;
    for (unsigned i = 0; i < N; i++) {
        unsigned kind = i < 2 ? i : 2;
        struct policy_msg *m = &all[i].m;
        *m = (struct policy_msg){.estimate_ms = takes_ms[kind], .arrived_at = ns(now)};
        admit(p, m, kind);
        policy_place(p, m, ns(now));
        if (i == 0)
            continue;
        ck_assert_ptr_eq(policy_next(p, ns(now)), m);
        now += takes_ms[kind] + way_ms;
        policy_done(p, m, takes_ms[kind], ns(now));
    }
    ck_assert(policy_budget(p, ns(now), &b));
    ck_assert_double_le(b.delay_ms, b.waited_ms);
    policy_remove(p, &all[0].m);
    policy_free(p);
}
END_TEST

/* A job that hung for half a minute and then died says nothing of those that are done. */
START_TEST(an_attempt_that_hung_makes_no_other_dearer)
{
    enum { N = 100, DIES = 50 };
    static struct message all[N];
    struct policy *p = sept(false, NULL);
    struct policy_budget b;
    double now = 0;
    for (unsigned i = 0; i < N; i++) {
        struct policy_msg *m = &all[i].m;
        *m = (struct policy_msg){.estimate_ms = i == 0 ? 1e5 : 10, .arrived_at = ns(now)};
        admit(p, m, i == 0);
        policy_place(p, m, ns(now));
        if (i == 0)
            continue;
        ck_assert_ptr_eq(policy_next(p, ns(now)), m);
        now += i == DIES ? 30000 : 10;
        if (i == DIES)
            policy_drop(p, m, ns(now));
        else
            policy_done(p, m, 10, ns(now));
        ck_assert_ptr_null(policy_check(p));
    }
    ck_assert(policy_budget(p, ns(now), &b));
    ck_assert_double_eq_tol(b.delay_ms, (N - 1) * 10, 1);
    policy_remove(p, &all[0].m);
    policy_free(p);
}
END_TEST

/* A worker takes eight at a time and does them one by one: the last lies there for longer than it takes,
 * which says nothing of its key. Once that is known, short ones go before all others again. */
START_TEST(what_lies_at_a_worker_is_not_overdue)
{
    enum { SHORT = 200, MIDDLE = 50, AHEAD = 8 };
    static struct message all[SHORT + MIDDLE];
    struct policy *p = sept(false, NULL);
    struct policy_msg *taken[AHEAD];
    for (int i = 0; i < SHORT + MIDDLE; i++) {
        all[i].m = (struct policy_msg){.estimate_ms = i < SHORT ? 10 : 20};
        admit(p, &all[i].m, i < SHORT);
        policy_place(p, &all[i].m, 0);
    }
    for (int i = 0; i < AHEAD; i++)
        taken[i] = policy_next(p, 0);
    double now = 0;
    int n_early = 0;
    for (int i = 0; i < SHORT + MIDDLE; i++) {
        struct policy_msg *m = taken[i % AHEAD];
        double takes_ms = m->estimate_ms;
        n_early += i < SHORT && takes_ms > 10;
        now += takes_ms;
        policy_done(p, m, takes_ms, ns(now));
        taken[i % AHEAD] = policy_next(p, ns(now));
    }
    ck_assert_int_le(n_early, 12);
    policy_free(p);
}
END_TEST

static void place(struct policy *p, struct message *to, double estimate_ms, double at_ms)
{
    unsigned is_long = estimate_ms > 10;
    to->m = (struct policy_msg){
        .estimate_ms = estimate_ms,
        .arrived_at = ns(at_ms),
        .original_level = (uint8_t)is_long,
    };
    admit(p, &to->m, is_long);
    policy_place(p, &to->m, ns(at_ms));
}

/* The worker takes eight at a time. In its first burst most jobs are short, so the mean wait inside it is far below that behind
 * long jobs. In the second, five short jobs come while it has only long ones. */
START_TEST(a_wait_behind_long_jobs_makes_no_key_slow)
{
    enum { AHEAD = 8, FIRST_SHORT = 40, FIRST = 52, LONG = 40, SHORT = 5 };
    static struct message all[FIRST + LONG + SHORT];
    struct policy_msg *taken[AHEAD];
    struct policy *p = sept(false, NULL);
    double now = 0;
    for (int i = 0; i < FIRST + LONG; i++)
        place(p, &all[i], i < FIRST_SHORT ? 2 : 50, now);
    for (int i = 0; i < AHEAD; i++)
        taken[i] = policy_next(p, 0);
    for (int i = 0; i < FIRST + SHORT; i++) {
        double takes_ms = taken[i % AHEAD]->estimate_ms;
        for (int k = 0; i == FIRST && k < SHORT; k++)
            place(p, &all[FIRST + LONG + k], 2, now);
        now += takes_ms;
        policy_done(p, taken[i % AHEAD], takes_ms, ns(now));
        taken[i % AHEAD] = policy_next(p, ns(now));
        if (i >= FIRST)
            ck_assert_ptr_eq(taken[i % AHEAD], &all[LONG + i].m);
    }
    policy_free(p);
}
END_TEST

/* One worker, which has tasks for later of a kind that it also has to do now. */
static void keep_until_later(bool by_levels)
{
    enum { KEPT = 20, HOUR_MS = 3600000 };
    static struct message all[1 + KEPT + 1];
    struct message *last = &all[1 + KEPT];
    struct policy *p = sept(by_levels, NULL);
    struct policy_budget b;
    place(p, &all[0], 1000, 0);
    for (int i = 1; i <= KEPT; i++) {
        place(p, &all[i], 10, 0);
        ck_assert_ptr_eq(policy_next(p, 0), &all[i].m);
        policy_keep(p, &all[i].m, true);
        ck_assert_ptr_null(policy_check(p));
    }
    policy_put_back(p, &all[KEPT].m);
    ck_assert_ptr_null(policy_check(p));
    policy_remove(p, &all[KEPT].m);
    place(p, last, 10, HOUR_MS);
    ck_assert_ptr_eq(policy_next(p, ns(HOUR_MS)), &last->m);
    for (int i = 1; i < KEPT; i++)
        policy_done(p, &all[i].m, -1, ns(HOUR_MS));
    policy_done(p, &last->m, 10, ns(HOUR_MS + 10));
    ck_assert_ptr_null(policy_check(p));
    ck_assert(policy_budget(p, ns(HOUR_MS + 10), &b));
    ck_assert_double_eq(b.workers, 1);
    ck_assert_double_eq(b.delay_ms, 10);
    policy_remove(p, &all[0].m);
    policy_free(p);
}

START_TEST(what_is_kept_until_later_is_not_worked_on)
{
    keep_until_later(false);
    keep_until_later(true);
}
END_TEST

static double delay_ms(const struct policy *p, double at_ms)
{
    struct policy_budget b;
    ck_assert_pstr_eq(policy_check(p), NULL);
    ck_assert(policy_budget(p, ns(at_ms), &b));
    return b.delay_ms;
}

/* Ten short jobs, one every 10 ms, overtake a long one. Two long jobs that came meanwhile were out of sight. */
START_TEST(a_job_from_elsewhere_was_overtaken_by_what_came_after_it)
{
    static struct message first, quick, second, third;
    struct policy *p = sept(false, NULL);
    place(p, &first, 1e5, 0);
    for (int i = 1; i <= 10; i++) {
        place(p, &quick, 10, 10 * i);
        ck_assert_ptr_eq(policy_next(p, ns(10 * i)), &quick.m);
        policy_done(p, &quick.m, 10, ns(10 * i + 10));
    }
    place(p, &second, 1e5, 30);
    ck_assert_double_eq_tol(delay_ms(p, 110), 100, 0.01);
    policy_remove(p, &first.m);
    ck_assert_double_eq_tol(delay_ms(p, 110), 70, 0.01);
    policy_remove(p, &second.m);
    place(p, &third, 1e5, 80);
    ck_assert_double_eq_tol(delay_ms(p, 110), 20, 0.01);
    policy_remove(p, &third.m);
    policy_free(p);
}
END_TEST

START_TEST(the_backlog_elsewhere_widens_the_budget)
{
    static struct message slow, quick;
    struct policy *p = sept(false, NULL);
    struct policy_budget b;
    place(p, &quick, 10, 0);
    policy_done(p, policy_next(p, 0), 10, ns(10));
    place(p, &slow, 100, 10);
    policy_set_backlog_elsewhere(p,
                                 (struct policy_backlog){.n_unknown = 500, .known_work_ms = 4900});
    ck_assert(policy_budget(p, ns(10), &b));
    ck_assert_double_eq_tol(b.limit_ms, backlog_share * (100 + 500 * 10 + 4900), 0.01);
    policy_set_backlog_elsewhere(p, (struct policy_backlog){0});
    ck_assert(policy_budget(p, ns(10), &b));
    ck_assert_double_eq_tol(b.limit_ms, own_share * 100 + grace_ms, 0.01);
    policy_remove(p, &slow.m);
    policy_free(p);
}
END_TEST

/* One worker gets ten jobs of 10 ms in each 10 ms. Returns when the long job begins. */
static double begun_in_a_fast_flood(size_t n_jobs)
{
    static struct message slow, flood[JOBS];
    struct policy *p = sept(false, NULL);
    struct policy_msg *m;
    double now = 0, begun = -1;
    place(p, &slow, 100, now);
    for (size_t n = 0;; now += 10) {
        for (size_t i = 0; i < 10 && n < n_jobs; i++)
            place(p, &flood[n++], 10, now);
        if ((m = policy_next(p, ns(now))) == NULL)
            break;
        begun = m == &slow.m ? now : begun;
        policy_done(p, m, 10, ns(now + 10));
    }
    policy_free(p);
    return begun;
}

START_TEST(a_wait_does_not_grow_when_the_flood_lasts_ten_times_as_long)
{
    ck_assert_double_gt(begun_in_a_fast_flood(JOBS / 10), 0);
    ck_assert_double_eq(begun_in_a_fast_flood(JOBS), begun_in_a_fast_flood(JOBS / 10));
}
END_TEST

static double has_turned_long(void *ctx, struct hb_key key, struct hb_key parent)
{
    return key.p[1] == '0' ? 1e6 : 5000;
}

/* Key 0 came with a short estimate, and key 1 is longer. Then a job of key 2 ends after `took_ms`. */
static void key_0_loses_its_turn(struct policy_sept_options o, bool is_guess, double took_ms)
{
    static const double estimates_ms[] = {10, 5000, 1};
    static struct message all[3];
    o.patience = patience;
    o.grace = 1000 * MONO_S;
    struct policy *p = policy_sept_new(&o);
    for (unsigned i = 0; i < 3; i++) {
        all[i].m =
            (struct policy_msg){.estimate_ms = estimates_ms[i], .is_guess = is_guess && i == 0};
        admit(p, &all[i].m, i);
        policy_place(p, &all[i].m, 0);
    }
    ck_assert_ptr_eq(policy_next(p, 0), &all[2].m);
    policy_done(p, &all[2].m, took_ms, ns(took_ms));
    ck_assert_ptr_eq(policy_next(p, ns(took_ms)), &all[1].m);
    policy_done(p, &all[1].m, -1, ns(took_ms));
    policy_remove(p, &all[0].m);
    policy_free(p);
}

START_TEST(the_front_key_is_estimated_again)
{
    key_0_loses_its_turn((struct policy_sept_options){.estimate = has_turned_long}, false, 1);
}
END_TEST

START_TEST(an_untried_key_counts_as_the_mean_job)
{
    key_0_loses_its_turn((struct policy_sept_options){0}, true, 60000);
}
END_TEST

START_TEST(size_classes_begin_where_they_say)
{
    for (unsigned class = 1; class < HB_SIZE_CLASSES; class ++) {
        double from = hb_size_class_from(class);
        ck_assert_uint_eq(hb_size_class(from * (1 - 1e-12)), class - 1);
        for (int i = 0; i < 100; i++)
            ck_assert_uint_eq(hb_size_class(from * (1 + 1e-12 + i * 0.005)), class);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_backlog_elsewhere_widens_the_budget,
                                  a_wait_does_not_grow_when_the_flood_lasts_ten_times_as_long,
                                  the_front_key_is_estimated_again,
                                  an_untried_key_counts_as_the_mean_job,
                                  size_classes_begin_where_they_say,
                                  a_job_from_elsewhere_was_overtaken_by_what_came_after_it,
                                  nothing_learned_is_first_come_first_served,
                                  no_wait_exceeds_the_bound,
                                  a_flood_delays_a_long_message_by_its_budget,
                                  no_delay_is_longer_than_the_wait,
                                  an_attempt_that_hung_makes_no_other_dearer,
                                  what_lies_at_a_worker_is_not_overdue,
                                  what_is_kept_until_later_is_not_worked_on,
                                  a_wait_behind_long_jobs_makes_no_key_slow,
                                  NULL};
    return suite_of("sept", tests);
}
