#include "core/waits/waits.h"

#include "core/waits/marks.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

#define AT(ms) (1000 * MONO_S + (ms)*MONO_MS)

static struct hb_predictor *predictor;
static struct waits *w;

static void begin(void)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    predictor = hb_predictor_new(&o);
    w = waits_new(predictor, (struct hash_seed){1, 2});
    ck_assert_ptr_nonnull(w);
}

static void end(void)
{
    waits_free(w);
    hb_predictor_free(predictor);
}

static struct hb_key key_for(const char *name)
{
    return (struct hb_key){name, strlen(name)};
}

static void arrive(const char *name, mono_t now)
{
    waits_arrived(w, &(struct waits_arrival){.key = key_for(name), .at = now}, now);
}

static void check_sums(size_t size, uint64_t n, double wait_s, double latency_s)
{
    const struct waits_totals *t = waits_totals(w);
    ck_assert_uint_eq(t->latencies[size].n, n);
    ck_assert_double_eq_tol(t->waits[size].sum_s, wait_s, 1e-6);
    ck_assert_double_eq_tol(t->latencies[size].sum_s, latency_s, 1e-6);
}

START_TEST(a_job_counts_once_in_the_class_of_its_duration)
{
    begin();
    arrive("a", AT(0));
    arrive("b", AT(0));
    arrive("c", AT(0));
    waits_failed(w, 1, 20, AT(100));
    waits_finished(w, 1, 50, AT(550));
    waits_finished(w, 1, 50, AT(900));
    waits_finished(w, 2, 2000, AT(2500));
    waits_dropped(w, 3);
    waits_finished(w, 0, 1, AT(3000));
    waits_finished(w, 4, 1, AT(3000));
    check_sums(0, 1, 0.5, 0.55);
    check_sums(1, 0, 0, 0);
    check_sums(2, 1, 0.5, 2.5);
    ck_assert_uint_eq(waits_totals(w)->waits[0].counts[5], 1); /* above 0.3 s, up to 1 s */
    ck_assert_double_eq_tol(spread_quantile_ms(&waits_of_kind(w, key_for("a"))->waits, 0.5), 500,
                            63);
    ck_assert_double_lt(spread_quantile_ms(&waits_of_kind(w, key_for("c"))->waits, 0.5), 0);
    ck_assert_ptr_null(waits_of_kind(w, key_for("d")));
    end();
}
END_TEST

START_TEST(no_job_runs_for_longer_than_it_has_been_here)
{
    begin();
    arrive("a", AT(0));
    waits_finished(w, 1, 1e12, AT(40));
    check_sums(0, 1, 0, 0.04);
    end();
}
END_TEST

START_TEST(a_scheduled_job_has_no_wait)
{
    begin();
    waits_arrived(w, &(struct waits_arrival){.at = AT(0), .is_scheduled = true}, AT(0));
    waits_finished(w, 1, 10, AT(60000));
    check_sums(0, 0, 0, 0);
    end();
}
END_TEST

/* Returns the name of the new job's task. */
static uint32_t come_back(uint64_t earlier, mono_t now)
{
    waits_arrived(w, &(struct waits_arrival){.key = key_for("a"), .at = now, .earlier = earlier},
                  now);
    return waits_job(w, waits_last(w))->lineage.task;
}

START_TEST(only_the_first_job_that_soon_carries_an_id_is_the_next_attempt)
{
    begin();
    arrive("a", MONO_S);
    waits_failed(w, 1, 100, 2 * MONO_S);
    uint32_t task = come_back(1, 3 * MONO_S);
    ck_assert(task != 0 && waits_job(w, 1)->lineage.task == task);
    ck_assert_uint_eq(come_back(1, 3 * MONO_S), 0);
    waits_failed(w, 2, 100, 4 * MONO_S);
    ck_assert_uint_eq(come_back(2, 64 * MONO_S), task);
    waits_failed(w, 4, 100, 65 * MONO_S);
    ck_assert_uint_eq(come_back(4, 126 * MONO_S), 0);
    ck_assert_uint_eq(come_back(6, 126 * MONO_S), 0);
    end();
}
END_TEST

START_TEST(an_event_tells_the_duration_after_an_early_ack)
{
    begin();
    arrive("a", AT(0));
    arrive("a", AT(0));
    waits_finished(w, 1, -1, AT(100));
    check_sums(WAITS_SIZE_UNKNOWN, 1, 0, 0.1);
    waits_finished(w, 1, 200, AT(300));
    waits_finished(w, 2, -1, AT(300));
    waits_finished(w, 2, 200, AT(1200)); /* the event is late */
    check_sums(WAITS_SIZE_UNKNOWN, 1, 0, 0.1);
    check_sums(1, 1, 0.3, 0.5);
    end();
}
END_TEST

START_TEST(a_job_that_waits_beyond_the_record_is_still_measured)
{
    begin();
    waits_set_limit(w, WAITS_LEAST_JOBS);
    for (mono_t ms = 0; ms < 5000; ms++) {
        arrive("a", AT(ms));
        if (ms % 1000 == 0)
            waits_tick(w, 1, 0, AT(ms));
    }
    waits_finished(w, 1501, 10, AT(9000));
    check_sums(0, 1, 7.49, 7.5);
    end();
}
END_TEST

START_TEST(the_time_in_the_intake_counts)
{
    begin();
    waits_tick(w, 2, 2, AT(0));
    waits_tick(w, 2, 2, AT(1000));
    arrive("a", AT(1500));
    waits_finished(w, 1, 0, AT(2000));
    check_sums(0, 1, 2, 2);
    waits_tick(w, 0, 0, AT(3000)); /* the other job was purged */
    arrive("a", AT(3500));
    waits_finished(w, 2, 0, AT(4000));
    check_sums(0, 2, 2.5, 2.5);
    end();
}
END_TEST

/* A worker gets the next job from RabbitMQ. Returns when that job is taken to have got there, in ms. */
static int64_t pass(int64_t ms)
{
    struct waits_record r;
    arrive("a", AT(ms));
    ck_assert_int_eq(waits_copy_record(w, AT(ms), &r), 0);
    mono_t at = r.jobs[r.n_jobs - 1].arrived_at;
    waits_record_fini(&r);
    return (at - AT(0)) / MONO_MS;
}

START_TEST(a_passed_job_arrives_when_the_count_grew_to_include_it)
{
    begin();
    ck_assert_int_eq(pass(0), 0);
    waits_counted(w, 0, AT(100));
    ck_assert_int_eq(pass(1000), 1000); /* a burst begins long after that count */
    waits_counted(w, 2, AT(1100));
    waits_tick(w, 2, 0, AT(1150));
    waits_counted(w, 3, AT(1200));
    ck_assert_int_eq(pass(2000), 1050);
    ck_assert_int_eq(pass(3000), 1100);
    waits_counted(w, 0, AT(3999)); /* the last one is on its way */
    ck_assert_int_eq(pass(4000), 1200);
    waits_counted(w, 0, AT(4100));
    ck_assert_int_eq(pass(5000), 5000);
    end();
}
END_TEST

START_TEST(jobs_that_leave_rabbitmq_otherwise_do_not_age_later_ones)
{
    begin();
    waits_counted(w, 1000, AT(0));
    waits_counted(w, 0, AT(1000));
    waits_counted(w, 0, AT(2000));
    ck_assert_int_eq(pass(2500), 2500);
    waits_counted(w, 1, AT(2600));
    ck_assert_int_eq(pass(9000), 2600);
    end();
}
END_TEST

START_TEST(moved_jobs_keep_their_age_unless_new_ones_have_mixed_with_them)
{
    begin();
    arrive("a", AT(1000));
    waits_moved_upstream(w, 2, AT(30000));
    waits_counted_exactly(w, 2, AT(30100));
    waits_counted_exactly(w, 3, AT(31000));
    ck_assert_int_eq(pass(32000), 1000);
    end();

    begin();
    arrive("a", AT(1000));
    waits_moved_upstream(w, 2, AT(30000));
    waits_counted_exactly(w, 4, AT(30100));
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pass(32000), 30100);
    end();
}
END_TEST

START_TEST(the_record_and_its_kinds_are_bounded)
{
    struct waits_record r;
    char name[16];
    begin();
    waits_set_limit(w, 1024);
    for (int i = 0; i < 10000; i++) {
        snprintf(name, sizeof name, "k%d", i / 8);
        arrive(name, AT(i));
    }
    ck_assert_int_eq(waits_copy_record(w, AT(10000), &r), 0);
    ck_assert(r.n_jobs >= 512 && r.n_jobs <= 1024 && r.n_keys == 64 && r.snapshots[0].n > 0);
    for (size_t i = 0; i < r.n_jobs; i++) {
        int number = (int)(10000 - r.n_jobs + i);
        snprintf(name, sizeof name, "k%d", number / 8);
        ck_assert_int_eq(r.jobs[i].arrived_at, AT(number));
        if (r.jobs[i].kind != KINDS_NONE)
            ck_assert_mem_eq(r.keys[r.jobs[i].kind].raw, name, strlen(name));
    }
    waits_record_fini(&r);
    waits_start_over(w);
    arrive("a", AT(10000));
    ck_assert_int_eq(waits_copy_record(w, AT(10000), &r), 0);
    ck_assert_uint_eq(r.n_jobs, 1);
    waits_record_fini(&r);
    end();
}
END_TEST

static mono_t whole_since_after(mono_t first_ms, unsigned n_jobs)
{
    struct waits_record r;
    for (unsigned i = 0; i < n_jobs; i++)
        arrive("a", AT(first_ms + i));
    ck_assert_int_eq(waits_copy_record(w, AT(first_ms + n_jobs), &r), 0);
    mono_t since = r.whole_since;
    waits_record_fini(&r);
    return since;
}

/* Otherwise a comparison of several queues would leave out what the others got before this one's first job. */
START_TEST(a_record_that_starts_over_is_whole_until_it_forgets_a_job)
{
    begin();
    waits_set_limit(w, WAITS_LEAST_JOBS);
    ck_assert_int_eq(whole_since_after(0, 10), 0);
    waits_start_over(w);
    ck_assert_int_eq(whole_since_after(1000, WAITS_LEAST_JOBS / 2), 0);
    ck_assert_int_gt(whole_since_after(100000, WAITS_LEAST_JOBS), AT(1000));
    end();
}
END_TEST

START_TEST(a_new_record_can_keep_the_jobs_that_still_wait)
{
    struct waits_record r;
    begin();
    for (mono_t i = 0; i < 10; i++)
        arrive("a", AT(i));
    waits_finished(w, 2, 1, AT(10)); /* the first job's report is lost */
    waits_dropped(w, 5);
    waits_start_over(w);
    waits_keep_waiting(w, AT(10));
    arrive("a", AT(11));
    ck_assert_int_eq(waits_copy_record(w, AT(12), &r), 0);
    ck_assert(r.n_jobs == 9 && r.jobs[0].arrived_at == AT(2) && r.whole_since == 0);
    ck_assert(r.jobs[2].has_expired && !r.jobs[1].has_expired);
    waits_record_fini(&r);
    end();
}
END_TEST

/* Returns a letter for each recorded job: missed, delayed, running, passed, or a dot. */
static const char *flags_at(mono_t now)
{
    static char flags[16];
    struct waits_record r;
    ck_assert_int_eq(waits_copy_record(w, now, &r), 0);
    for (size_t i = 0; i < r.n_jobs; i++) {
        const struct recorded_job *j = &r.jobs[i];
        flags[i] = j->is_missed    ? 'm'
                   : j->is_cut_off ? 'c'
                   : j->is_delayed ? 'd'
                   : j->is_running ? 'r'
                   : j->is_passed  ? 'p'
                                   : '.';
    }
    flags[r.n_jobs] = '\0';
    waits_record_fini(&r);
    return flags;
}

START_TEST(the_jobs_of_the_first_count_and_of_an_outage_are_missed)
{
    begin();
    waits_counted(w, 1, AT(0));
    ck_assert(waits_follow(w, (struct waits_sight){.is_uncounted = true}));
    ck_assert(waits_follow(w, (struct waits_sight){.n_upstream = 5}));
    for (mono_t ms = 1; ms <= 3; ms++)
        arrive("a", AT(ms));
    waits_finished(w, 2, 1, AT(10));
    ck_assert_str_eq(flags_at(AT(10)), "m..");
    ck_assert(!waits_follow(w, (struct waits_sight){.is_uncounted = true}));
    arrive("a", AT(20));
    ck_assert(waits_follow(w, (struct waits_sight){0}));
    ck_assert(waits_follow(w, (struct waits_sight){.n_upstream = 1}));
    arrive("a", AT(21));
    arrive("a", AT(22));
    ck_assert_str_eq(flags_at(AT(30)), "m.cmm.");
    ck_assert(!waits_follow(w, (struct waits_sight){.is_deserted = true, .is_stranded = true}));
    ck_assert(!waits_follow(w, (struct waits_sight){.is_deserted = true}));
    ck_assert_str_eq(flags_at(AT(40)), "m.mmmm");
    end();
}
END_TEST

START_TEST(a_lost_worker_delays_the_jobs_until_the_backlog_is_gone)
{
    begin();
    arrive("a", AT(0));
    arrive("a", AT(1));
    waits_finished(w, 1, 1, AT(2));
    waits_lose_slots(w, 1);
    waits_tick(w, 1, 0, AT(1000));
    arrive("a", AT(1001));
    waits_tick(w, 0, 0, AT(2000));
    arrive("a", AT(2001));
    ck_assert_str_eq(flags_at(AT(3000)), ".dd.");
    waits_set_running(w, &(struct waits_running){0, AT(0)}, 1);
    ck_assert_str_eq(flags_at(AT(3000)), ".ddd");
    end();
}
END_TEST

START_TEST(a_job_of_an_earlier_record_takes_a_slot_only_until_its_report)
{
    begin();
    arrive("a", AT(0));
    arrive("a", AT(1));
    waits_finished(w, 1, 500, AT(500));
    waits_start_over(w);
    arrive("a", AT(600));
    waits_set_running(w, &(struct waits_running){1, AT(0)}, 1);
    ck_assert_str_eq(flags_at(AT(700)), ".");
    waits_set_running(w, &(struct waits_running){2, AT(1)}, 1);
    ck_assert_str_eq(flags_at(AT(800)), "d");
    end();
}
END_TEST

START_TEST(a_new_record_keeps_as_load_what_its_jobs_have_waited_for)
{
    begin();
    arrive("a", AT(0));
    waits_finished(w, 1, 1, AT(1));
    waits_tick(w, 0, 0, AT(1000));
    for (mono_t ms = 1001; ms <= 1003; ms++)
        arrive("a", AT(ms));
    waits_finished(w, 3, 1, AT(1500));
    waits_set_running(w, &(struct waits_running){2, AT(1001)}, 1);
    waits_tick(w, 1, 0, AT(2000));
    waits_start_over(w);
    waits_keep_waiting(w, AT(2100));
    ck_assert_str_eq(flags_at(AT(2200)), "rp.");
    end();
}
END_TEST

START_TEST(the_series_keeps_an_hour_of_short_and_long_jobs)
{
    mono_t at;
    begin();
    ck_assert_ptr_null(waits_series(w));
    for (mono_t s = 0; s < 4000; s += 2) {
        arrive("short", AT(1000 * s));
        arrive("long", AT(1000 * s));
        waits_finished(w, (uint64_t)s + 1, 10, AT(1000 * s + 30));
        waits_finished(w, (uint64_t)s + 2, 500, AT(1000 * s + 1500));
        waits_tick(w, (uint64_t)s, 0, AT(1000 * s + 1500));
    }
    ck_assert_uint_eq(series_length(waits_series(w)), SERIES_POINTS);
    struct series_point p = series_point(waits_series(w), 0, &at);
    ck_assert_int_eq(at, AT(400000));
    ck_assert(p.backlog == 408 && p.groups[SERIES_SHORT].jobs == 5 &&
              p.groups[SERIES_LONG].jobs == 5);
    ck_assert_double_eq_tol((double)p.groups[SERIES_SHORT].median_ms, 20, 2.5);
    ck_assert_double_eq_tol((double)p.groups[SERIES_LONG].p99_ms, 1000, 125);
    end();
}
END_TEST

START_TEST(quantiles_are_close_and_old_times_fade)
{
    for (mono_t time = MONO_MS; time < 100000 * MONO_S; time += time / 7) {
        struct spread one = {0};
        spread_add(&one, time, SPREAD_MOST);
        ck_assert_double_eq_tol(spread_quantile_ms(&one, 0.5) / mono_to_ms(time), 1, 0.126);
    }
    struct spread s = {0};
    for (int i = 0; i < 20000; i++)
        spread_add(&s, i < 10000 ? MONO_S : MONO_MS, 1024);
    ck_assert_double_lt(spread_quantile_ms(&s, 0.99), 2);
}
END_TEST

START_TEST(marks_stay_close_over_a_day)
{
    static struct marks m;
    enum { DAY = 86400 };
    for (uint64_t s = 0; s <= DAY; s++)
        marks_add(&m, s * s, (mono_t)s * MONO_S);
    for (uint64_t s = 1; s < DAY; s += 997) {
        mono_t at = 0;
        ck_assert(marks_find(&m, s * s, &at));
        ck_assert_double_eq_tol((double)at / (double)MONO_S, (double)s, 0.05 * (double)(DAY - s));
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_job_counts_once_in_the_class_of_its_duration,
                                  no_job_runs_for_longer_than_it_has_been_here,
                                  a_scheduled_job_has_no_wait,
                                  only_the_first_job_that_soon_carries_an_id_is_the_next_attempt,
                                  an_event_tells_the_duration_after_an_early_ack,
                                  a_job_that_waits_beyond_the_record_is_still_measured,
                                  the_time_in_the_intake_counts,
                                  a_passed_job_arrives_when_the_count_grew_to_include_it,
                                  jobs_that_leave_rabbitmq_otherwise_do_not_age_later_ones,
                                  moved_jobs_keep_their_age_unless_new_ones_have_mixed_with_them,
                                  the_record_and_its_kinds_are_bounded,
                                  a_record_that_starts_over_is_whole_until_it_forgets_a_job,
                                  a_new_record_can_keep_the_jobs_that_still_wait,
                                  the_jobs_of_the_first_count_and_of_an_outage_are_missed,
                                  a_lost_worker_delays_the_jobs_until_the_backlog_is_gone,
                                  a_job_of_an_earlier_record_takes_a_slot_only_until_its_report,
                                  a_new_record_keeps_as_load_what_its_jobs_have_waited_for,
                                  the_series_keeps_an_hour_of_short_and_long_jobs,
                                  quantiles_are_close_and_old_times_fade,
                                  marks_stay_close_over_a_day,
                                  NULL};
    return suite_of("waits", tests);
}
