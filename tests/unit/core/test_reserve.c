/* The slots that are kept for short jobs, through the broker. Estimates are true, and the clock counts milliseconds. */
#include "base/compiler.h"
#include "base/mono.h"
#include "base/rng.h"
#include "core/broker/owner.h"
#include "lib/brokers.h"
#include "lib/testmain.h"

#include <string.h>

enum { SHORT_MS = 10, LONG_MS = 1000, MOST_RUNNING = 64 };

struct world {
    struct hb_broker *b;
    mono_t now;
    unsigned n_notified;
    struct hb_settlement running[MOST_RUNNING];
    size_t n_running;
};

static void on_available(void *ctx)
{
    ((struct world *)ctx)->n_notified++;
}

static void start_world(struct world *w, int wanted, uint32_t slots)
{
    struct hb_broker_options o;
    hb_broker_options_init(&o);
    o.order = HB_ORDER_SEPT;
    *w = (struct world){0};
    w->b = hb_broker_new(&o, &(struct hb_broker_events){.available = on_available, .ctx = w});
    ck_assert_ptr_nonnull(w->b);
    broker_set_reserve(w->b, wanted, slots);
}

static void end_world(struct world *w)
{
    ck_assert_pstr_eq(hb_broker_check(w->b), NULL);
    hb_broker_free(w->b);
}

/* The key is also the payload. Those that begin with "s" are short. */
static void submit_with(struct world *w, const char *key, struct broker_extras extras)
{
    struct hb_submission s = message(key);
    s.key = k(key);
    s.estimate_ms = key[0] == 's' ? SHORT_MS : LONG_MS;
    ck_assert_int_eq(broker_submit_with(w->b, &s, extras, w->now, NULL, NULL), HB_BROKER_OK);
}

static void submit(struct world *w, const char *key, unsigned n)
{
    while (n-- > 0)
        submit_with(w, key, (struct broker_extras){0});
}

/* Returns the first letter of the job's key, or 0 if there is no job. */
static char pull_for(struct world *w, uint64_t consumer)
{
    struct hb_delivery d;
    if (hb_broker_pull_unleased(w->b, consumer, w->now, &d) != HB_BROKER_OK)
        return 0;
    ck_assert_uint_lt(w->n_running, MOST_RUNNING);
    w->running[w->n_running++] = settlement_of(&d, consumer);
    return *(const char *)d.payload.p;
}

/* Pulls until the broker refuses, and returns the first letters. */
static const char *pull_all(struct world *w)
{
    static char letters[MOST_RUNNING + 1];
    size_t n = 0;
    while ((letters[n] = pull_for(w, 1)) != 0)
        n++;
    return letters;
}

static void ack(struct world *w, size_t i)
{
    ck_assert_int_eq(hb_broker_ack(w->b, &w->running[i], w->now), HB_BROKER_OK);
    w->running[i] = w->running[--w->n_running];
}

/* In each round, a long job and `n_short` short ones arrive and are served at once. */
static void play_rounds(struct world *w, unsigned rounds, unsigned n_short, mono_t round_ms)
{
    for (unsigned i = 0; i < rounds * (n_short + 1); i++) {
        w->now += round_ms * MONO_MS / (n_short + 1);
        submit(w, i % (n_short + 1) == 0 ? "long" : "short", 1);
        ck_assert(pull_for(w, 1) != 0);
        ack(w, w->n_running - 1);
    }
}

static const char *state(const struct world *w)
{
    return broker_reserve(w->b, w->now).state;
}

/* Follows the broker's timer until it notifies. Returns how long that took. */
static mono_t ms_until_notified(struct world *w)
{
    mono_t began = w->now;
    w->n_notified = 0;
    for (mono_t next = hb_broker_tick(w->b, w->now); w->n_notified == 0;
         next = hb_broker_tick(w->b, w->now)) {
        ck_assert(next > w->now && next < began + 100 * MONO_S);
        w->now = next;
    }
    return (w->now - began) / MONO_MS;
}

START_TEST(long_jobs_leave_a_slot_to_short_ones)
{
    struct world w;
    start_world(&w, BROKER_RESERVE_AUTO, 4);
    play_rounds(&w, 10, 9, 1000);
    submit(&w, "long", 5);
    ck_assert_str_eq(pull_all(&w), "lll");
    submit(&w, "short", 1);
    ck_assert_str_eq(pull_all(&w), "s");
    ack(&w, 3);
    ck_assert_str_eq(pull_all(&w), "");
    w.n_notified = 0;
    ack(&w, 0);
    ck_assert_uint_eq(w.n_notified, 1);
    ck_assert_str_eq(pull_all(&w), "l");
    end_world(&w);
}
END_TEST

START_TEST(the_size_follows_the_arrivals)
{
    static const struct {
        uint32_t slots;
        unsigned rounds, n_short, round_ms;
        const char *state;
        uint32_t kept;
    } rows[] = {
        {16, 10, 9, 1000, "kept", 1},     {16, 10, 100, 1000, "kept", 2},
        {16, 10, 200, 1000, "kept", 3},   {4, 10, 100, 1000, "kept", 1},
        {3, 10, 9, 1000, "few_slots", 0}, {0, 10, 9, 1000, "unknown_slots", 0},
        {4, 5, 9, 1000, "learning", 0},   {4, 100, 0, 1000, "few_short", 0},
        {4, 40, 9, 400, "kept", 1},       {4, 40, 9, 340, "load", 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world w;
        start_world(&w, BROKER_RESERVE_AUTO, rows[i].slots);
        play_rounds(&w, rows[i].rounds, rows[i].n_short, rows[i].round_ms);
        struct broker_reserve r = broker_reserve(w.b, w.now);
        ck_assert_msg(strcmp(r.state, rows[i].state) == 0 && r.kept == rows[i].kept,
                      "row %zu: %s, %u", i, r.state, r.kept);
        end_world(&w);
    }
}
END_TEST

START_TEST(the_timer_lends_the_slot_when_short_jobs_stop)
{
    struct world w;
    start_world(&w, BROKER_RESERVE_AUTO, 4);
    play_rounds(&w, 10, 19, 1000);
    submit(&w, "long", 4);
    ck_assert_str_eq(pull_all(&w), "lll");
    mono_t ms = ms_until_notified(&w);
    ck_assert_msg(ms > 800 && ms < 1000, "%lld ms", (long long)ms); /* the typical job */
    ck_assert_str_eq(state(&w), "quiet");
    ck_assert_str_eq(pull_all(&w), "l");
    end_world(&w);
}
END_TEST

START_TEST(a_backlog_gets_the_slot_wherever_it_waits)
{
    struct world w;
    start_world(&w, BROKER_RESERVE_AUTO, 4);
    play_rounds(&w, 100, 9, 1000);
    submit(&w, "long", 20);
    ck_assert_str_eq(pull_all(&w), "lll");
    broker_set_backlog_elsewhere(w.b, 0, 20 * LONG_MS);
    ck_assert_str_eq(state(&w), "backlog");
    broker_set_backlog_elsewhere(w.b, 0, 0);
    ck_assert_str_eq(state(&w), "kept");
    for (int i = 0; i < 20; i++)
        submit_with(&w, "long", (struct broker_extras){.rank = 1});
    ck_assert_str_eq(state(&w), "backlog");
    ck_assert_int_eq(pull_for(&w, 1), 'l');
    end_world(&w);
}
END_TEST

/* The idle slot delays the job by a quarter of its wait. The budget is a fifth of its wait and 1.25 s, so it lasts 25 s. */
START_TEST(an_idle_slot_uses_up_the_budget)
{
    struct world w;
    start_world(&w, BROKER_RESERVE_AUTO, 4);
    play_rounds(&w, 100, 9, 1000);
    submit(&w, "long", 4);
    ck_assert_str_eq(pull_all(&w), "lll");
    mono_t began = w.now;
    while (w.n_running == 3 && w.now - began < 60 * MONO_S) {
        submit(&w, "short", 1);
        ck_assert_int_eq(pull_for(&w, 1), 's');
        ack(&w, 3);
        ck_assert_str_eq(pull_all(&w), "");
        w.now += 500 * MONO_MS;
        (void)hb_broker_tick(w.b, w.now);
        if (strcmp(state(&w), "budget") == 0)
            ck_assert_str_eq(pull_all(&w), "l");
    }
    ck_assert_double_eq_tol(mono_to_ms(w.now - began), 23000, 2500);
    ck_assert_uint_eq(w.n_running, 4);
    end_world(&w);
}
END_TEST

START_TEST(a_number_is_never_lent_but_leaves_one_slot)
{
    struct world w;
    start_world(&w, 2, 5);
    submit(&w, "long", 1000);
    ck_assert_str_eq(pull_all(&w), "lll");
    w.now += 3600 * MONO_S;
    ck_assert_int_eq(hb_broker_tick(w.b, w.now), MONO_NEVER);
    submit(&w, "short", 1);
    ck_assert_str_eq(pull_all(&w), "s");
    while (w.n_running > 0)
        ack(&w, 0);
    broker_set_reserve(w.b, 9, 5);
    ck_assert_str_eq(pull_all(&w), "l");
    w.n_notified = 0;
    broker_set_reserve(w.b, 0, 5);
    ck_assert_uint_eq(w.n_notified, 1);
    ck_assert_int_eq(pull_for(&w, 1), 'l');
    ck_assert_str_eq(state(&w), "off");
    end_world(&w);
}
END_TEST

START_TEST(guesses_and_overruns_are_long)
{
    struct world w;
    start_world(&w, 1, 3);
    play_rounds(&w, 10, 9, 1000);
    submit(&w, "long", 1);
    submit(&w, "short", 1);
    ck_assert_str_eq(pull_all(&w), "sl");
    w.now += 100 * MONO_MS;
    submit(&w, "long", 1);
    submit_with(&w, "stranger", (struct broker_extras){.is_guess = true});
    ck_assert_str_eq(pull_all(&w), "");
    submit(&w, "small", 1);
    ck_assert_str_eq(pull_all(&w), "s");
    ck_assert_uint_eq(broker_stats_of(w.b).waiting, 2);
    end_world(&w);
}
END_TEST

START_TEST(a_job_that_is_kept_for_later_uses_no_slot)
{
    struct world w;
    struct hb_delivery d;
    start_world(&w, 1, 3);
    submit(&w, "long", 4);
    ck_assert_int_eq(hb_broker_pull_unleased(w.b, 1, 0, &d), HB_BROKER_OK);
    hb_broker_keep(w.b, &d);
    ck_assert_str_eq(pull_all(&w), "ll");
    end_world(&w);
}
END_TEST

START_TEST(all_ranks_share_the_slots)
{
    struct world w;
    start_world(&w, 1, 3);
    play_rounds(&w, 10, 9, 1000);
    submit(&w, "short", 1);
    for (uint8_t rank = 0; rank < 4; rank++)
        submit_with(&w, "long", (struct broker_extras){.rank = rank});
    ck_assert_str_eq(pull_all(&w), "lls");
    end_world(&w);
}
END_TEST

START_TEST(a_consumer_full_of_long_jobs_is_passed_over)
{
    struct world w;
    start_world(&w, 1, 4);
    play_rounds(&w, 10, 9, 1000);
    submit(&w, "long", 1);
    ck_assert_int_eq(pull_for(&w, 1), 'l');
    submit(&w, "short", 2);
    ck_assert_int_eq(pull_for(&w, 2), 's');
    ck_assert(broker_passes_over(w.b, 1, 1, w.now));
    ck_assert(!broker_passes_over(w.b, 1, 2, w.now));
    ck_assert(!broker_passes_over(w.b, 2, 1, w.now));
    broker_set_reserve(w.b, 1, 0);
    ck_assert(!broker_passes_over(w.b, 1, 1, w.now));
    end_world(&w);
}
END_TEST

/* The workers pull only when they are notified or have settled a job, as the daemon's do. */
START_TEST(every_job_is_served_and_the_accounts_hold)
{
    enum { SLOTS = 8, STEPS = 5000 };
    struct world w;
    struct rng dice = {(uint64_t)_i};
    start_world(&w, _i % 2 == 0 ? BROKER_RESERVE_AUTO : 3, SLOTS);
    for (int step = 0; step < STEPS || w.n_running > 0; step++) {
        uint64_t roll = rng_next(&dice) % 100, which = rng_next(&dice);
        w.now += (mono_t)(rng_next(&dice) % 60) * MONO_MS;
        w.n_notified = 0;
        if (roll < 40 && step < STEPS) {
            struct broker_extras extras = {.rank = which % 16 == 0, .is_guess = which % 31 == 0};
            submit_with(&w, roll < 12 ? "long" : "short", extras);
        } else if (roll < 45 && w.n_running > 0) {
            ck_assert_int_eq(hb_broker_return(w.b, &w.running[--w.n_running], w.now), HB_BROKER_OK);
        } else if (roll < 88 && w.n_running > 0) {
            w.n_notified += w.n_running == SLOTS;
            ack(&w, which % w.n_running);
        }
        (void)hb_broker_tick(w.b, w.now);
        while (w.n_notified > 0 && w.n_running < SLOTS && pull_for(&w, 1) != 0)
            ;
        ck_assert_pstr_eq(hb_broker_check(w.b), NULL);
        if (broker_stats_of(w.b).waiting > 0)
            ck_assert_uint_ge(w.n_running, SLOTS - 3);
    }
    ck_assert_uint_eq(broker_stats_of(w.b).acked, broker_stats_of(w.b).submitted);
    end_world(&w);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {long_jobs_leave_a_slot_to_short_ones,
                                  the_size_follows_the_arrivals,
                                  the_timer_lends_the_slot_when_short_jobs_stop,
                                  a_backlog_gets_the_slot_wherever_it_waits,
                                  an_idle_slot_uses_up_the_budget,
                                  a_number_is_never_lent_but_leaves_one_slot,
                                  guesses_and_overruns_are_long,
                                  a_job_that_is_kept_for_later_uses_no_slot,
                                  all_ranks_share_the_slots,
                                  a_consumer_full_of_long_jobs_is_passed_over,
                                  NULL};
    Suite *s = suite_of("reserve", tests);
    TCase *seeded = tcase_create("seeded");
    tcase_set_timeout(seeded, 60);
    tcase_add_loop_test(seeded, every_job_is_served_and_the_accounts_hold, 0, 4);
    suite_add_tcase(s, seeded);
    return s;
}
