#include "core/inventory/health.h"

#include "core/waits/waits.h"
#include "lib/testmain.h"

#include <math.h>
#include <string.h>

enum { STEP_S = 5 };
#define MINUTE INT64_C(60)

static struct health h;
static struct health_facts f;
static mono_t now;

static void begin(void)
{
    h = (struct health){0};
    f = (struct health_facts){0};
    now = 1000 * MONO_S;
}

/* Lets time pass while the backlog changes by `per_step`. Returns for how many seconds the problem was shown. */
static int shown_for(enum health_problem problem, int64_t seconds, double per_step)
{
    int shown = 0;
    for (int s = 0; s < seconds; s += STEP_S) {
        now += STEP_S * MONO_S;
        f.waiting = fmax(f.waiting + per_step, 0);
        health_judge(&h, &f, now);
        shown += h.has[problem] ? STEP_S : 0;
    }
    return shown;
}

START_TEST(an_autoscaler_gets_time_to_start_a_worker)
{
    begin();
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 60 * MINUTE, 0), 0);
    f.waiting = 200;
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 45, 0), 0);
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 20 * MINUTE, 1), 20 * MINUTE);
    ck_assert(!h.has[HEALTH_GROWING]);
    f.workers = 1;
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, STEP_S, 0), 0);
    f.workers = 0;
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 50, 0), STEP_S);

    begin();
    f.waiting = 200;
    ck_assert_msg(shown_for(HEALTH_NO_WORKERS, 50, 0) == 0, "also after the daemon's start");
}
END_TEST

START_TEST(a_worker_that_polls_shows_in_its_progress)
{
    begin();
    f.waiting = 1000;
    ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 10 * MINUTE, -1), 0);
    for (int i = 0; i < 20; i++) {
        f.n_ended++;
        ck_assert_int_eq(shown_for(HEALTH_NO_WORKERS, 40, 1), 0);
    }
}
END_TEST

/* The loop moves the traffic against the periods. */
START_TEST(a_lasting_overload_is_growth_but_bursts_and_a_steady_backlog_are_not)
{
    for (int offset = STEP_S; offset <= 3 * MINUTE; offset += STEP_S) {
        begin();
        f.workers = 4;
        int shown = shown_for(HEALTH_GROWING, offset, 0);
        for (int burst = 0; burst < 3; burst++) {
            shown += shown_for(HEALTH_GROWING, 5 * MINUTE, 100);
            shown += shown_for(HEALTH_GROWING, 30 * MINUTE, -20);
        }
        f.waiting = 500;
        shown += shown_for(HEALTH_GROWING, 30 * MINUTE, 0);
        shown += shown_for(HEALTH_GROWING, 6 * MINUTE, 1);
        ck_assert_int_eq(shown, 0);
        shown_for(HEALTH_GROWING, 6 * MINUTE, 1);
        ck_assert_int_eq(shown_for(HEALTH_GROWING, 120 * MINUTE, 1), 120 * MINUTE);
        shown_for(HEALTH_GROWING, 6 * MINUTE, -1);
        ck_assert_int_eq(shown_for(HEALTH_GROWING, 60 * MINUTE, -1), 0);
    }
}
END_TEST

START_TEST(one_long_spell_without_order_ends_with_its_cause)
{
    begin();
    f.is_unordered = true;
    shown_for(HEALTH_UNORDERED, 20 * MINUTE, 0);
    ck_assert(h.has[HEALTH_UNORDERED]);
    f.is_unordered = false;
    ck_assert_int_eq(shown_for(HEALTH_UNORDERED, 60 * MINUTE, 0), 0);
}
END_TEST

START_TEST(spells_without_order_add_up_until_none_has_come_for_nine_minutes)
{
    begin();
    for (int spell = 1; spell <= 5; spell++) {
        ck_assert(!h.has[HEALTH_UNORDERED]);
        f.is_unordered = true;
        shown_for(HEALTH_UNORDERED, 3 * MINUTE, 0);
        f.is_unordered = false;
        shown_for(HEALTH_UNORDERED, 6 * MINUTE, 0);
    }
    ck_assert_int_eq(shown_for(HEALTH_UNORDERED, 60 * MINUTE, 0), 3 * MINUTE - STEP_S);
}
END_TEST

START_TEST(a_slow_job_does_not_hang_yet)
{
    begin();
    f.overdue_for_ms = 40000;
    ck_assert_int_eq(shown_for(HEALTH_HUNG, STEP_S, 0), 0);
    f.overdue_for_ms = 55000;
    ck_assert_int_eq(shown_for(HEALTH_HUNG, STEP_S, 0), STEP_S);
}
END_TEST

/* As with Celery, every job is acked, and the first `n_failed` then turn out to have failed. */
static const struct kind *run(struct waits *w, const char *name, unsigned n, unsigned n_failed)
{
    struct hb_key key = {name, strlen(name)};
    for (unsigned i = 0; i < n; i++) {
        waits_arrived(w, &(struct waits_arrival){.key = key, .at = now}, now);
        waits_finished(w, waits_last(w), -1, now);
        if (i < n_failed)
            waits_failed(w, waits_last(w), -1, now);
    }
    f.kinds = waits_kinds(w);
    return waits_of_kind(w, key);
}

START_TEST(a_kind_fails_while_a_fifth_of_its_recent_jobs_do)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    struct hb_predictor *predictor = hb_predictor_new(&o);
    struct waits *w = waits_new(predictor, (struct hash_seed){1, 2});
    begin();
    run(w, "mail", 1000, 100);
    run(w, "rare", 4, 4);
    ck_assert_ptr_null(health_judge(&h, &f, now));
    run(w, "upload", 97, 19);
    ck_assert_ptr_null(health_judge(&h, &f, now));
    const struct kind *resize = run(w, "resize", 70, 20);
    ck_assert_ptr_eq(health_judge(&h, &f, now), resize);
    run(w, "small", 6, 6);
    const struct kind *charge = run(w, "charge", 40, 23);
    ck_assert_ptr_eq(health_judge(&h, &f, now), charge);
    ck_assert(h.has[HEALTH_FAILING]);

    waits_withdrawn(w, waits_last(w) - 39);
    waits_dropped(w, waits_last(w) - 38);
    for (int s = 0; s < 10 * MINUTE; s++)
        waits_tick(w, 0, 0, now += MONO_S);
    ck_assert_ptr_null(health_judge(&h, &f, now));
    ck_assert(!h.has[HEALTH_FAILING]);
    ck_assert_uint_eq(charge->n_failures, 23);
    ck_assert_uint_eq(charge->n_retries, 22);
    ck_assert_uint_eq(charge->n_failed, 23);
    ck_assert_uint_eq(charge->n_ended, 40);
    ck_assert_uint_eq(waits_totals(w)->n_ended, 1217);
    waits_free(w);
    hb_predictor_free(predictor);
}
END_TEST

START_TEST(polls_are_neither_failures_nor_successes)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    struct hb_predictor *predictor = hb_predictor_new(&o);
    struct waits *w = waits_new(predictor, (struct hash_seed){1, 2});
    begin();
    for (int i = 0; i < 100; i++) {
        run(w, "export", 1, 0);
        waits_polled(w, waits_last(w));
    }
    const struct kind *export = run(w, "export", 3, 0);
    ck_assert_ptr_null(health_judge(&h, &f, now));
    ck_assert_uint_eq(export->n_failures, 0);
    ck_assert_uint_eq(export->n_retries, 100);
    ck_assert_uint_eq(export->n_ended, 3);
    run(w, "export", 6, 6);
    ck_assert_ptr_eq(health_judge(&h, &f, now), export);
    waits_free(w);
    hb_predictor_free(predictor);
}
END_TEST

START_TEST(a_long_spell_of_failures_is_over_within_minutes)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    struct hb_predictor *predictor = hb_predictor_new(&o);
    struct waits *w = waits_new(predictor, (struct hash_seed){1, 2});
    begin();
    const struct kind *charge = run(w, "charge", 3000, 3000);
    for (int s = 0; s < 7 * MINUTE; s++) {
        waits_tick(w, 0, 0, now += MONO_S);
        if (s == 5 * MINUTE)
            ck_assert_ptr_eq(health_judge(&h, &f, now), charge);
    }
    ck_assert_ptr_null(health_judge(&h, &f, now));
    waits_free(w);
    hb_predictor_free(predictor);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        an_autoscaler_gets_time_to_start_a_worker,
        a_worker_that_polls_shows_in_its_progress,
        a_lasting_overload_is_growth_but_bursts_and_a_steady_backlog_are_not,
        one_long_spell_without_order_ends_with_its_cause,
        spells_without_order_add_up_until_none_has_come_for_nine_minutes,
        a_slow_job_does_not_hang_yet,
        polls_are_neither_failures_nor_successes,
        a_long_spell_of_failures_is_over_within_minutes,
        a_kind_fails_while_a_fifth_of_its_recent_jobs_do,
        NULL};
    return suite_of("health", tests);
}
