#include "core/inventory/forecast.h"

#include "core/inventory/tally.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define AT(s) ((1000 + (s)) * MONO_S)

static struct hb_predictor *predictor;
static struct waits *w;
static struct inventory inv;
static struct inventory_order order;

static struct hb_key key_for(const char *name)
{
    return (struct hb_key){name, strlen(name)};
}

static void teach(const char *name, double ms, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        ck_assert(hb_predictor_observe(predictor, key_for(name), (struct hb_key){0}, ms, AT(0)));
}

static void begin(void)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    predictor = hb_predictor_new(&o);
    w = waits_new(predictor, (struct hash_seed){1, 2});
    ck_assert_ptr_nonnull(w);
    order = (struct inventory_order){.priorities = {2, 1, 0}};
}

static void take(mono_t now)
{
    inventory_init(&inv, predictor, w, (struct hash_seed){3, 4}, now);
}

static void end(void)
{
    waits_free(w);
    hb_predictor_free(predictor);
}

static void add_waiting(const char *name, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        inventory_add_waiting(&inv, &(struct inventory_job){0, key_for(name), AT(i)});
}

static void add_running(const char *name, mono_t since, bool is_exact)
{
    inventory_add_running(&inv, &(struct inventory_job){0, key_for(name), since}, "w", is_exact);
}

static void expect_slots(double wanted, double tolerance)
{
    ck_assert_double_eq_tol(demand_wanted_slots(forecast_own_demand(&inv)), wanted, tolerance);
}

static struct demand total(void)
{
    struct demand all = forecast_own_demand(&inv);
    for (size_t i = INVENTORY_INTAKE; i < INVENTORY_PLACES; i++)
        demand_add(&all, inv.piles[i].demand);
    return all;
}

static void sum_up(struct forecast_facts facts)
{
    tally_waiting(&inv, total(), (struct tally_doubts){0});
    forecast_finish(&inv, total(), facts);
}

static struct forecast_facts with_slots(double slots)
{
    return (struct forecast_facts){.own_slots = slots, .all_slots = slots, .pace = 1};
}

static const struct inventory_figures *figures_of(const char *name)
{
    size_t i = 0;
    while (i < inv.n_kinds && !text_is((struct text){inv.kinds[i].key.p, inv.kinds[i].key.n}, name))
        i++;
    ck_assert_uint_lt(i, inv.n_kinds);
    return &inv.kinds[i].figures;
}

#define EXPECT(figure, wanted_is, wanted, wanted_reason)                                       \
    do {                                                                                       \
        ck_assert_int_eq((figure).is, wanted_is);                                              \
        ck_assert_double_eq_tol((figure).value, wanted, 0.01 * fabs((double)(wanted)) + 1e-9); \
        ck_assert_int_eq((figure).reason, wanted_reason);                                      \
    } while (0)
#define EXPECT_RIGHT(figure, wanted) EXPECT(figure, FIGURE_RIGHT, wanted, FIGURE_NO_REASON)

START_TEST(an_unknown_job_is_a_mean_job_and_each_duration_is_cut_before_the_mean)
{
    begin();
    teach("short", 600, 90);
    teach("huge", 590000, 10);
    take(AT(100));
    ck_assert_double_eq_tol(inv.mean_job.work_ms, 59540, 500);
    add_waiting("new", 100);
    expect_slots(90 * 0.01 + 10, 0.3);
    end();
}
END_TEST

START_TEST(kinds_share_their_limit)
{
    begin();
    teach("a/x", 30000, 20);
    teach("b/x", 30000, 20);
    take(AT(100));
    add_waiting("a/x", 30);
    add_waiting("b/x", 10);
    add_running("b/x", AT(99), true);
    for (size_t i = 0; i < 2; i++) {
        inv.kinds[i].limit = 4;
        inv.kinds[i].limit_group = "x";
    }
    expect_slots(4, 1e-9);
    sum_up(with_slots(100));
    EXPECT_RIGHT(inv.figures.done_in_ms, 40 * 30000.0 / 4);
    end();
}
END_TEST

START_TEST(without_a_known_order_a_kind_is_done_between_its_own_work_and_all)
{
    begin();
    teach("short", 1000, 20);
    teach("long", 10000, 20);
    take(AT(100));
    add_waiting("long", 10);
    add_waiting("short", 20);
    struct forecast_facts facts = with_slots(2);
    sum_up(facts);
    EXPECT_RIGHT(inv.figures.done_in_ms, 60000);
    EXPECT(figures_of("short")->done_in_ms, FIGURE_AT_MOST, 60000, FIGURE_LOOSE_ORDER);
    facts.favours_short = true;
    sum_up(facts);
    EXPECT(figures_of("short")->done_in_ms, FIGURE_AT_LEAST, 10000, FIGURE_LOOSE_ORDER);
    sum_up(with_slots(0));
    EXPECT(inv.figures.done_in_ms, FIGURE_UNKNOWN, -1, FIGURE_NO_WORKERS);
    end();
}
END_TEST

START_TEST(jobs_beyond_the_tables_are_still_counted_and_overdue_ones_stay_listed)
{
    static char names[2 * INVENTORY_KINDS][16];
    begin();
    teach("quick", 100, 5);
    take(AT(100));
    add_running("quick", AT(90), false);
    for (int i = 0; i < 2 * INVENTORY_RUNNING; i++)
        add_running("unknown", AT(-i), true);
    add_running("quick", AT(98), true);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        (void)snprintf(names[i], sizeof names[i], "k%zu", i);
        add_waiting(names[i], 2);
    }
    struct demand all = forecast_own_demand(&inv);
    ck_assert_double_eq(all.waiting, 4 * INVENTORY_KINDS);
    ck_assert_double_eq(all.running, 2 * INVENTORY_RUNNING + 2);
    ck_assert(inv.running[0].is_overdue && inv.running[0].started_at == AT(98));
    for (int i = 1; i < INVENTORY_RUNNING; i++)
        ck_assert_int_eq(inv.running[i].started_at, AT(i - 2 * INVENTORY_RUNNING));
    end();
}
END_TEST

static void forward(const char *name, unsigned n, mono_t now)
{
    for (unsigned i = 0; i < n; i++)
        waits_arrived(w, &(struct waits_arrival){.key = key_for(name), .at = now}, now);
}

static struct demand behind_work_queue(uint32_t waiting, uint32_t consumers, mono_t now)
{
    take(now);
    inventory_add_unreported(&inv, &order);
    struct demand_work_queue counted = {waiting, consumers, inventory_recent_concurrency(&inv)};
    for (size_t i = 0; i < inv.n_kinds; i++)
        counted.unknown += inv.kinds[i].estimate_ms < 0 ? inv.kinds[i].waiting : 0;
    return demand_of_work_queue(forecast_own_demand(&inv), counted, inv.mean_job);
}

START_TEST(a_work_queue_is_counted_by_rabbitmq_and_lost_reports_do_not_keep_workers)
{
    begin();
    teach("job", 6000, 5);
    forward("job", 50, AT(0));
    ck_assert_double_eq_tol(demand_wanted_slots(behind_work_queue(20, 3, AT(1))), 3 + 2.7 + 2,
                            1e-9);
    ck_assert_double_eq_tol(demand_wanted_slots(behind_work_queue(80, 3, AT(1))), 3 + 8, 1e-9);
    for (uint64_t job = 1; job <= 8; job++)
        waits_finished(w, job, 6000, AT(9));
    ck_assert_double_eq(behind_work_queue(0, 1, AT(10)).running, 8);
    waits_tick(w, 1, 0, AT(1200));
    ck_assert_double_eq_tol(demand_wanted_slots(behind_work_queue(0, 3, AT(1319))), 3 + 3.9, 1e-9);
    ck_assert_double_eq(demand_wanted_slots(behind_work_queue(0, 3, AT(1321))), 0);
    forward("new", 1, AT(1400));
    ck_assert_double_eq(demand_wanted_slots(behind_work_queue(0, 3, AT(4000))), 1);
    end();
}
END_TEST

static mono_t oldest_at(mono_t now)
{
    waits_tick(w, 1, 0, now);
    (void)behind_work_queue(1, 1, now);
    inventory_line_up(&inv, &order, (struct inventory_line){.n_waiting = 1});
    return inventory_oldest_at(&inv);
}

START_TEST(purged_jobs_are_not_the_oldest_of_the_next_backlog)
{
    for (int is_known = 0; is_known <= 1; is_known++) {
        begin();
        teach("job", 200, 5 * (unsigned)is_known);
        forward("job", 100, AT(0));
        forward("job", 1, AT(1));
        waits_drained(w, 1, AT(1));
        ck_assert_int_eq(oldest_at(AT(2)), AT(1));
        waits_drained(w, 0, AT(3));
        forward("job", 10, AT(20));
        ck_assert_int_eq(oldest_at(AT(25)), AT(20));
        end();
    }
}
END_TEST

static void forward_at_level(const char *name, unsigned level, mono_t now)
{
    waits_arrived(w, &(struct waits_arrival){.key = key_for(name), .at = now, .level = level}, now);
}

START_TEST(in_a_queue_that_never_empties_a_lost_job_goes_with_the_one_behind_it)
{
    begin();
    teach("rare", 200, 5);
    teach("job", 200, 5);
    forward_at_level("rare", 2, AT(0));
    forward_at_level("job", 0, AT(10));
    forward_at_level("job", 2, AT(20));
    forward_at_level("job", 2, AT(30));
    waits_finished(w, 2, 200, AT(40));
    take(AT(41));
    inventory_add_unreported(&inv, &order);
    ck_assert_int_eq(inventory_oldest_at(&inv), AT(0));
    waits_finished(w, 3, 200, AT(50));
    ck_assert_int_eq(oldest_at(AT(51)), AT(30));
    ck_assert_int_eq(oldest_at(AT(200)), AT(30));
    ck_assert_double_eq(inv.unreported.n_left, 0);
    end();
}
END_TEST

START_TEST(unreported_jobs_of_a_new_kind_run_unless_they_are_too_many_for_the_consumers)
{
    begin();
    forward("new", 12, AT(0));
    ck_assert_double_eq(behind_work_queue(0, 3, AT(5)).running, 12);
    ck_assert_double_eq(demand_wanted_slots(behind_work_queue(0, 0, AT(5))), 0);
    forward("new", 400, AT(6));
    ck_assert_double_eq(behind_work_queue(0, 3, AT(7)).running, 3);
    end();
}
END_TEST

START_TEST(an_unknown_kind_takes_as_long_as_its_jobs_have_run_and_may_run_inside_a_worker)
{
    begin();
    teach("known", 600, 5);
    take(AT(100));
    add_running("new", AT(70), true);
    add_running("known", AT(70), true);
    add_waiting("new", 10);
    expect_slots(2 + 5, 1e-9);
    inventory_add_waiting(&inv, &(struct inventory_job){0, key_for("known"), AT(0), AT(90)});
    inventory_add_waiting(&inv, &(struct inventory_job){0, key_for("new"), AT(0), AT(90)});
    inventory_add_waiting(&inv, &(struct inventory_job){0, key_for("new"), AT(0), AT(100)});
    expect_slots(2 + 5 + 0.01 + 1 + 0.5, 1e-9);
    end();
}
END_TEST

START_TEST(jobs_that_have_run_side_by_side_show_the_slots_for_a_while)
{
    begin();
    forward("job", 100, AT(0));
    for (int job = 0; job < 40; job++)
        waits_finished(w, (uint64_t)job + 1, 1000, AT(1 + job / 4));
    take(AT(20));
    ck_assert_uint_eq(inventory_recent_concurrency(&inv), 4);
    take(AT(400));
    ck_assert_uint_eq(inventory_recent_concurrency(&inv), 0);
    end();
}
END_TEST

static double pace_since(mono_t staffed_at, double slots, bool is_shared)
{
    return forecast_pace(&inv, total(), slots, staffed_at, is_shared);
}

/* Ten jobs of a second have ended, one in every `period` seconds, while others waited. The first `timed` have a duration. */
static double pace(int period, int timed, double slots, uint32_t limit)
{
    begin();
    teach("job", 1000, 5);
    forward("job", 10, AT(0));
    for (int job = 1; job <= 10; job++)
        waits_finished(w, (uint64_t)job, job <= timed ? 1000 : -1,
                       AT(1 + (job - 1) * (mono_t)period));
    take(AT(1 + 9 * (mono_t)period));
    add_waiting("job", 20);
    inv.kinds[0].limit = limit;
    double share = pace_since(0, slots, false);
    end();
    return share;
}

START_TEST(the_pace_is_the_share_of_the_time_that_the_workers_spend_on_the_queue)
{
    ck_assert_double_eq(pace(1, 10, 1, INVENTORY_NO_LIMIT), 1);
    ck_assert_double_eq_tol(pace(3, 10, 1, INVENTORY_NO_LIMIT), 0.3, 0.05);
    ck_assert_double_eq_tol(pace(1, 10, 2, INVENTORY_NO_LIMIT), 0.45, 0.05);
    ck_assert_double_eq(pace(1, 10, 2, 1), 1);
}
END_TEST

START_TEST(overtaken_jobs_count_as_the_workers_time)
{
    begin();
    teach("long", 900, 5);
    forward("long", 100, AT(0));
    forward("short", 1000, AT(0));
    for (int job = 1; job <= 100; job++)
        waits_finished(w, (uint64_t)job, 900, AT(job));
    for (int job = 0; job < 1000; job++)
        waits_finished(w, 101 + (uint64_t)job, 10, AT(job / 10) + 10 * MONO_MS * (1 + job % 10));
    take(AT(100));
    add_waiting("long", 20);
    ck_assert_double_eq(pace_since(0, 1, false), 1);
    ck_assert_double_eq_tol(pace_since(0, 2, false), 0.45, 0.01);
    end();
}
END_TEST

/* The proxy does not time a job that may have waited behind one of another queue. */
START_TEST(jobs_without_a_duration_show_the_pace_too)
{
    ck_assert_double_eq(pace(1, 1, 1, INVENTORY_NO_LIMIT), 1);
    ck_assert_double_eq_tol(pace(3, 1, 1, INVENTORY_NO_LIMIT), 0.3, 0.05);
}
END_TEST

START_TEST(the_backlog_begins_with_its_oldest_job_wherever_that_waits)
{
    static char names[INVENTORY_KINDS][16];
    begin();
    teach("job", 1000, 5);
    forward("job", 10, AT(0));
    for (int job = 1; job <= 10; job++)
        waits_finished(w, (uint64_t)job, 1000, AT(job * (mono_t)3));
    take(AT(30));
    ck_assert_int_eq(inventory_oldest_at(&inv), MONO_NEVER);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        (void)snprintf(names[i], sizeof names[i], "k%zu", i);
        inventory_add_waiting(&inv, &(struct inventory_job){0, key_for(names[i]), AT(29)});
    }
    ck_assert_double_eq(pace_since(0, 1, false), 1);

    add_waiting("beyond the table of kinds", 1);
    ck_assert_int_eq(inventory_oldest_at(&inv), AT(0));
    ck_assert_double_lt(pace_since(0, 1, false), 0.5);
    (void)inventory_add_unseen(&inv, INVENTORY_INTAKE, 1);
    inv.piles[INVENTORY_INTAKE].oldest_at = AT(-5);
    ck_assert_int_eq(inventory_oldest_at(&inv), AT(-5));
    end();
}
END_TEST

/* The workers were away from the fifth second to the fifteenth. */
START_TEST(the_time_without_workers_is_no_part_of_the_pace)
{
    begin();
    teach("job", 1000, 5);
    forward("job", 10, AT(0));
    for (int job = 1; job <= 10; job++)
        waits_finished(w, (uint64_t)job, 1000, AT(job <= 5 ? job : job + 10));
    take(AT(20));
    add_waiting("job", 20);
    ck_assert_double_lt(pace_since(0, 1, false), 0.5);
    ck_assert_double_eq(pace_since(AT(15), 1, false), 1);
    end();
}
END_TEST

START_TEST(workers_that_run_other_jobs_give_bounds)
{
    begin();
    teach("job", 1000, 20);
    forward("job", 10, AT(0));
    for (int job = 1; job <= 10; job++)
        waits_finished(w, (uint64_t)job, 1000, AT(job));
    take(AT(10));
    add_waiting("job", 30);
    struct forecast_facts facts = with_slots(3);
    facts.pace = pace_since(0, 3, false);
    sum_up(facts);
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_MOST, 10000 + 1.2 * 20000, FIGURE_SHARED_WORKERS);
    facts.pace = pace_since(0, 3, true);
    sum_up(facts);
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_LEAST, 10000, FIGURE_SHARED_WORKERS);
    end();
}
END_TEST

START_TEST(running_jobs_delay_the_waiting_ones)
{
    begin();
    teach("short", 1000, 200);
    teach("long", 60000, 200);
    take(AT(100));
    add_waiting("short", 10);
    add_running("long", AT(90), true);
    add_running("long", AT(60), true);
    sum_up(with_slots(2));
    EXPECT_RIGHT(inv.figures.done_in_ms, 20000 + 10000);
    sum_up(with_slots(3));
    EXPECT_RIGHT(inv.figures.done_in_ms, 10000);
    add_running("new", AT(99), true);
    sum_up(with_slots(3));
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_LEAST, 10000, FIGURE_OPEN_ENDED);
    end();
}
END_TEST

static void line_up(double n_waiting, struct forecast_facts facts)
{
    take(AT(100));
    inventory_add_unreported(&inv, &order);
    inventory_line_up(&inv, &order,
                      (struct inventory_line){.n_waiting = n_waiting, .trusts_left = true});
    sum_up(facts);
}

START_TEST(a_new_kind_keeps_its_place_in_a_backlog_that_no_pass_can_improve)
{
    struct forecast_facts learns = with_slots(1);
    learns.may_sort = learns.is_learning = true;
    begin();
    teach("export", 2000, 200);
    teach("mail", 40, 200);
    for (int i = 0; i < 20; i++)
        forward_at_level("export", 2, AT(90));
    forward_at_level("new", 2, AT(95));
    line_up(21, learns);
    ck_assert_int_eq(figures_of("new")->done_in_ms.is, FIGURE_AT_LEAST);
    ck_assert_double_gt(figures_of("new")->done_in_ms.value, 30000);
    for (int i = 0; i < 10; i++)
        forward_at_level("mail", 2, AT(96));
    line_up(31, learns);
    ck_assert_double_lt(figures_of("mail")->done_in_ms.value, 1000);
    end();
}
END_TEST

/* The backlog was forwarded in its order of arrival, and then a new kind has overtaken it. */
START_TEST(a_kind_is_done_when_its_last_job_has_had_its_turn)
{
    begin();
    teach("export", 2000, 200);
    teach("mail", 40, 200);
    teach("code", 100, 200);
    for (int i = 0; i < 20; i++) {
        forward_at_level("export", 2, AT(90));
        if (i < 10)
            forward_at_level("mail", 2, AT(90));
    }
    forward_at_level("code", 0, AT(95));
    line_up(31, with_slots(1));
    EXPECT_RIGHT(figures_of("code")->done_in_ms, 100);
    EXPECT_RIGHT(figures_of("mail")->done_in_ms, 100 + 10 * 2040);
    EXPECT_RIGHT(figures_of("export")->done_in_ms, 40500);

    struct forecast_facts sorts = with_slots(1);
    sorts.will_sort = true;
    line_up(31, sorts);
    EXPECT(figures_of("mail")->done_in_ms, FIGURE_AT_MOST, 40500, FIGURE_SORTING);
    order.takes_turns = true;
    line_up(31, with_slots(1));
    EXPECT(figures_of("code")->done_in_ms, FIGURE_AT_MOST, 40500, FIGURE_LOOSE_ORDER);
    order = (struct inventory_order){0};
    line_up(31, with_slots(1));
    EXPECT_RIGHT(figures_of("code")->done_in_ms, 40500);
    end();
}
END_TEST

START_TEST(jobs_that_have_left_the_work_queue_wait_only_inside_a_worker)
{
    begin();
    teach("lost", 1000, 5);
    teach("job", 1000, 5);
    forward("lost", 2, AT(80));
    waits_drained(w, 0, AT(81));
    forward("job", 10, AT(90));
    line_up(10, with_slots(1));
    EXPECT_RIGHT(figures_of("lost")->waiting, 0);
    EXPECT_RIGHT(figures_of("job")->waiting, 10);
    EXPECT_RIGHT(inv.figures.oldest_ms, 10000);
    line_up(12, with_slots(1));
    EXPECT_RIGHT(figures_of("lost")->waiting, 2);
    EXPECT_RIGHT(inv.figures.oldest_ms, 20000);
    waits_finished(w, 3, 1000, AT(99));
    line_up(11, with_slots(1));
    EXPECT_RIGHT(figures_of("lost")->waiting, 0);
    end();
}
END_TEST

START_TEST(a_small_kind_has_only_a_bound_if_its_jobs_may_have_just_begun)
{
    begin();
    teach("export", 2000, 5);
    teach("mail", 40, 5);
    for (int i = 0; i < 97; i++)
        forward_at_level("export", 2, AT(90));
    for (int i = 0; i < 3; i++)
        forward_at_level("mail", 0, AT(90));
    line_up(97, with_slots(3));
    EXPECT(figures_of("mail")->waiting, FIGURE_AT_MOST, 3, FIGURE_INSIDE_WORKERS);
    EXPECT(figures_of("mail")->oldest_ms, FIGURE_AT_MOST, 10000, FIGURE_INSIDE_WORKERS);
    EXPECT_RIGHT(figures_of("export")->waiting, 95.5);
    end();
}
END_TEST

START_TEST(the_jobs_that_have_begun_are_the_first_of_their_lane)
{
    begin();
    teach("export", 2000, 20);
    teach("mail", 40, 20);
    forward("export", 3, AT(50));
    forward("mail", 2, AT(90));
    line_up(2, with_slots(3));
    EXPECT_RIGHT(figures_of("export")->waiting, 0);
    EXPECT_RIGHT(figures_of("mail")->waiting, 2);
    EXPECT_RIGHT(inv.figures.oldest_ms, 10000);
    tally_waiting(&inv, total(), (struct tally_doubts){.n_more = 3});
    EXPECT(inv.figures.waiting, FIGURE_AT_MOST, 5, FIGURE_INSIDE_WORKERS);
    EXPECT(figures_of("export")->waiting, FIGURE_AT_MOST, 3, FIGURE_INSIDE_WORKERS);
    EXPECT(inv.figures.oldest_ms, FIGURE_AT_MOST, 50000, FIGURE_INSIDE_WORKERS);
    end();
}
END_TEST

static void forward_flood(const char *name, bool is_in_short_queue, mono_t now)
{
    struct waits_arrival a = {
        .key = key_for(name), .at = now, .is_in_short_queue = is_in_short_queue};
    for (int i = 0; i < 20; i++)
        waits_arrived(w, &a, now);
}

/* A flood spreads over both queues, and one of them serves its first job while the other's workers are busy. */
START_TEST(a_job_passes_only_those_of_its_own_queue)
{
    for (int older_are_in_short_queue = 0; older_are_in_short_queue <= 1;
         older_are_in_short_queue++) {
        begin();
        teach("mail", 40, 20);
        teach("code", 40, 20);
        forward_flood("mail", older_are_in_short_queue, AT(10));
        forward_flood("code", !older_are_in_short_queue, AT(11));
        waits_finished(w, 21, 40, AT(12));
        waits_tick(w, 39, 0, AT(100));
        line_up(39, with_slots(2));
        EXPECT_RIGHT(figures_of("code")->waiting, 19);
        ck_assert_int_eq(inventory_oldest_at(&inv), AT(10));
        EXPECT_RIGHT(figures_of("mail")->waiting, 20);
        waits_finished(w, 5, 40, AT(13));
        line_up(34, with_slots(2));
        EXPECT_RIGHT(figures_of("mail")->waiting, 15);
        end();
    }
}
END_TEST

START_TEST(the_jobs_that_have_begun_may_be_the_first_of_either_queue)
{
    begin();
    teach("mail", 40, 20);
    teach("code", 40, 20);
    forward_flood("mail", false, AT(90));
    forward_flood("code", true, AT(91));
    line_up(30, with_slots(10));
    EXPECT(figures_of("mail")->waiting, FIGURE_AT_MOST, 20, FIGURE_INSIDE_WORKERS);
    EXPECT(figures_of("code")->waiting, FIGURE_AT_MOST, 20, FIGURE_INSIDE_WORKERS);
    end();
}
END_TEST

START_TEST(a_few_durations_give_only_a_bound_for_many_jobs)
{
    begin();
    teach("job", 1000, 4);
    take(AT(100));
    add_waiting("job", 4);
    sum_up(with_slots(1));
    EXPECT_RIGHT(inv.figures.done_in_ms, 4000);
    add_waiting("job", 96);
    sum_up(with_slots(1));
    struct figure done_in = inv.figures.done_in_ms;
    ck_assert(done_in.is == FIGURE_AT_LEAST && done_in.reason == FIGURE_FEW_DURATIONS);
    ck_assert(done_in.value > 75000 && done_in.value <= 85000);
    end();
}
END_TEST

START_TEST(a_backlog_may_be_done_sooner_if_its_jobs_can_expire_by_then)
{
    for (int life_s = 50; life_s <= 500; life_s *= 10) {
        begin();
        teach("job", 2000, 20);
        struct waits_arrival a = {
            .key = key_for("job"), .at = AT(90), .life_ms = 1000.0F * (float)life_s};
        for (int i = 0; i < 30; i++)
            waits_arrived(w, &a, AT(90));
        line_up(30, with_slots(1));
        EXPECT(inv.figures.done_in_ms, life_s == 50 ? FIGURE_AT_MOST : FIGURE_RIGHT, 60000,
               life_s == 50 ? FIGURE_EXPIRING : FIGURE_NO_REASON);
        end();
    }
}
END_TEST

START_TEST(a_few_jobs_of_a_kind_with_a_wide_spread_have_only_a_bound)
{
    begin();
    for (int i = 0; i < 100; i++) {
        teach("bill", 100, 3);
        teach("bill", 10000, 1);
    }
    take(AT(100));
    add_waiting("bill", 4);
    sum_up(with_slots(1));
    ck_assert(inv.figures.done_in_ms.is == FIGURE_AT_MOST && inv.figures.done_in_ms.value > 20200);
    add_waiting("bill", 1000);
    sum_up(with_slots(1));
    ck_assert_int_eq(inv.figures.done_in_ms.is, FIGURE_RIGHT);
    end();
}
END_TEST

START_TEST(a_split_kind_may_end_with_its_longest_value)
{
    const char *kind = "report", *quick = "report\x1f\x1f~00000001",
               *slow = "report\x1f\x1f~00000002";
    begin();
    teach(kind, 250, 80);
    teach(kind, 2000, 20);
    teach(quick, 250, 80);
    teach(slow, 2000, 20);
    take(AT(100));
    add_waiting(quick, 11);
    add_waiting(slow, 1);
    struct forecast_facts facts = with_slots(3);
    facts.n_unlisted = 3;
    sum_up(facts);
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_MOST, 4750 / 3.0 + 2000, FIGURE_INSIDE_WORKERS);
    end();
}
END_TEST

static void leave_unseen(enum inventory_place place)
{
    take(AT(100));
    (void)inventory_add_unseen(&inv, place, 48);
    sum_up(with_slots(4));
}

START_TEST(jobs_of_unseen_kinds_are_mean_ones_only_if_something_shows_that)
{
    begin();
    leave_unseen(INVENTORY_WORK_QUEUE);
    EXPECT(inv.figures.done_in_ms, FIGURE_UNKNOWN, -1, FIGURE_NO_DURATIONS);
    teach("export", 3000, 10);
    leave_unseen(INVENTORY_WORK_QUEUE);
    EXPECT_RIGHT(inv.figures.done_in_ms, 36000);
    teach("mail", 40, 30);
    leave_unseen(INVENTORY_WORK_QUEUE);
    ck_assert(inv.figures.done_in_ms.is == FIGURE_AT_LEAST &&
              inv.figures.work_ms.is == FIGURE_AT_LEAST);
    ck_assert_double_eq_tol(inv.figures.done_in_ms.value, 480, 200); /* within a bin of 40 ms */

    forward("export", 10, AT(90));
    leave_unseen(INVENTORY_INTAKE);
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_LEAST, 48 * 780 / 4.0, FIGURE_UNSEEN_JOBS);
    forward("mail", 30, AT(91));
    leave_unseen(INVENTORY_INTAKE);
    EXPECT_RIGHT(inv.figures.done_in_ms, 48 * 780 / 4.0);
    end();
}
END_TEST

START_TEST(durations_of_leftovers_are_no_limit_for_unseen_jobs)
{
    begin();
    teach("export", 3000, 10);
    take(AT(100));
    inv.has_learned_from_leftovers = true;
    (void)inventory_add_unseen(&inv, INVENTORY_WORK_QUEUE, 48);
    sum_up(with_slots(4));
    EXPECT(inv.figures.done_in_ms, FIGURE_AT_LEAST, 0, FIGURE_UNSEEN_JOBS);
    end();
}
END_TEST

START_TEST(a_count_is_a_bound_if_the_intake_may_have_dead_jobs)
{
    begin();
    forward("job", 3, AT(90));
    waits_failed(w, 1, 100, AT(91));
    forward("job", 1, AT(92));
    waits_failed(w, 2, 100, AT(93));
    waits_failed(w, 3, 100, AT(94));
    take(AT(100));
    ck_assert_double_eq(inventory_n_failed_since_arrival(&inv), 2);
    (void)inventory_add_unseen(&inv, INVENTORY_INTAKE, 2);
    inv.piles[INVENTORY_INTAKE].n_dead = 2;
    inv.piles[INVENTORY_INTAKE].oldest_at = AT(93);
    sum_up(with_slots(0));
    EXPECT(inv.figures.waiting, FIGURE_AT_MOST, 2, FIGURE_DEAD_JOBS);
    EXPECT(inv.figures.oldest_ms, FIGURE_AT_MOST, 7000, FIGURE_DEAD_JOBS);
    (void)inventory_add_unseen(&inv, INVENTORY_INTAKE, 98);
    sum_up(with_slots(0));
    EXPECT_RIGHT(inv.figures.waiting, 100);
    end();
}
END_TEST

START_TEST(jobs_that_workers_have_taken_from_the_intake_delay_the_others_for_a_while)
{
    begin();
    teach("job", 3000, 30);
    struct forecast_facts facts = with_slots(2);
    facts.bypassed_at = AT(100);
    facts.n_bypassed = 2;
    take(AT(101));
    add_waiting("job", 4);
    sum_up(facts);
    ck_assert_int_eq(inv.figures.done_in_ms.is, FIGURE_AT_MOST);
    ck_assert_double_ge(inv.figures.done_in_ms.value, 8500);
    take(AT(110));
    add_waiting("job", 4);
    sum_up(facts);
    EXPECT_RIGHT(inv.figures.done_in_ms, 6000);
    end();
}
END_TEST

START_TEST(an_age_is_a_bound_if_an_older_job_may_be_out_of_sight)
{
    begin();
    take(AT(100));
    tally_waiting(&inv, total(), (struct tally_doubts){.unwatched_until = AT(0)});
    EXPECT_RIGHT(inv.figures.oldest_ms, -1);
    add_waiting("job", 10);
    tally_waiting(&inv, total(), (struct tally_doubts){.unwatched_until = AT(0)});
    EXPECT(inv.figures.oldest_ms, FIGURE_AT_LEAST, 100000, FIGURE_UNWATCHED);
    (void)inventory_add_unseen(&inv, INVENTORY_INTAKE, 5);
    tally_waiting(&inv, total(), (struct tally_doubts){.unwatched_until = AT(-1)});
    EXPECT_RIGHT(figures_of("job")->oldest_ms, 100000);
    EXPECT(figures_of("job")->waiting, FIGURE_AT_LEAST, 10, FIGURE_UNSEEN_JOBS);
    (void)inventory_add_unseen(&inv, INVENTORY_WORK_QUEUE, 5);
    tally_waiting(&inv, total(), (struct tally_doubts){.unwatched_until = AT(-1)});
    EXPECT(inv.figures.oldest_ms, FIGURE_AT_LEAST, 100000, FIGURE_UNSEEN_JOBS);
    EXPECT_RIGHT(inv.figures.waiting, 20);
    end();
}
END_TEST

START_TEST(kinds_are_ranked_by_their_work_without_a_forecast)
{
    const struct inventory_kind *ranked[INVENTORY_KINDS];
    begin();
    teach("short", 100, 5);
    teach("long", 10000, 5);
    take(AT(100));
    add_waiting("short", 20);
    add_waiting("long", 2);
    ck_assert_uint_eq(forecast_rank_kinds(&inv, ranked), 2);
    ck_assert_double_eq_tol(ranked[0]->work_ms, 20000, 1);
    ck_assert_double_eq_tol(ranked[1]->work_ms, 2000, 1);
    end();
}
END_TEST

static uint32_t distinct(struct demand_work_queue counted, double mean_ms)
{
    return demand_distinct_consumers(counted, demand_cost_of(mean_ms));
}

START_TEST(consumers_that_only_add_prefetch_are_not_slots)
{
    ck_assert_uint_eq(distinct((struct demand_work_queue){100, 8, 4}, 20), 4);
    ck_assert_uint_eq(distinct((struct demand_work_queue){100, 12, 2}, 2), 4);
    ck_assert_uint_eq(distinct((struct demand_work_queue){100, 8, 5}, 20), 8);
    ck_assert_uint_eq(distinct((struct demand_work_queue){100, 8, 0}, 20), 8);
    ck_assert_uint_eq(distinct((struct demand_work_queue){100, 8, 4}, 1000), 8);
    ck_assert_uint_eq(distinct((struct demand_work_queue){0, 8, 4}, 20), 8);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        an_unknown_job_is_a_mean_job_and_each_duration_is_cut_before_the_mean,
        kinds_share_their_limit,
        consumers_that_only_add_prefetch_are_not_slots,
        the_pace_is_the_share_of_the_time_that_the_workers_spend_on_the_queue,
        the_time_without_workers_is_no_part_of_the_pace,
        workers_that_run_other_jobs_give_bounds,
        running_jobs_delay_the_waiting_ones,
        a_few_jobs_of_a_kind_with_a_wide_spread_have_only_a_bound,
        a_split_kind_may_end_with_its_longest_value,
        a_small_kind_has_only_a_bound_if_its_jobs_may_have_just_begun,
        the_jobs_that_have_begun_are_the_first_of_their_lane,
        the_jobs_that_have_begun_may_be_the_first_of_either_queue,
        a_job_passes_only_those_of_its_own_queue,
        a_few_durations_give_only_a_bound_for_many_jobs,
        a_backlog_may_be_done_sooner_if_its_jobs_can_expire_by_then,
        a_new_kind_keeps_its_place_in_a_backlog_that_no_pass_can_improve,
        a_kind_is_done_when_its_last_job_has_had_its_turn,
        jobs_that_have_left_the_work_queue_wait_only_inside_a_worker,
        jobs_of_unseen_kinds_are_mean_ones_only_if_something_shows_that,
        durations_of_leftovers_are_no_limit_for_unseen_jobs,
        a_count_is_a_bound_if_the_intake_may_have_dead_jobs,
        jobs_that_workers_have_taken_from_the_intake_delay_the_others_for_a_while,
        an_age_is_a_bound_if_an_older_job_may_be_out_of_sight,
        unreported_jobs_of_a_new_kind_run_unless_they_are_too_many_for_the_consumers,
        an_unknown_kind_takes_as_long_as_its_jobs_have_run_and_may_run_inside_a_worker,
        jobs_that_have_run_side_by_side_show_the_slots_for_a_while,
        without_a_known_order_a_kind_is_done_between_its_own_work_and_all,
        jobs_beyond_the_tables_are_still_counted_and_overdue_ones_stay_listed,
        a_work_queue_is_counted_by_rabbitmq_and_lost_reports_do_not_keep_workers,
        purged_jobs_are_not_the_oldest_of_the_next_backlog,
        in_a_queue_that_never_empties_a_lost_job_goes_with_the_one_behind_it,
        overtaken_jobs_count_as_the_workers_time,
        jobs_without_a_duration_show_the_pace_too,
        the_backlog_begins_with_its_oldest_job_wherever_that_waits,
        kinds_are_ranked_by_their_work_without_a_forecast,
        NULL};
    return suite_of("inventory", tests);
}
