/* When the marker is open, and when the short queue's jobs are moved on. The simulation plays this with workers. */
#include "core/forward/short_marker.h"

#include "lib/testmain.h"

static struct short_marker marker;
static struct short_facts facts;
static struct forward_facts forwarding;
static struct forward_decision decision;
static struct short_decision latest;
static mono_t now;

/* Counts once a second. Returns how many runs of the mover were asked for. */
static unsigned pass(unsigned seconds)
{
    unsigned n_moves = 0;
    while (seconds-- > 0) {
        now += MONO_S;
        latest = short_marker_step(&marker, &facts, &forwarding, &decision, now);
        facts.marker_is_open = latest.opens;
        facts.has_met_short_life = false;
        n_moves += latest.moves;
    }
    return n_moves;
}

/* One short worker in its role, and three others. */
static void begin(void)
{
    marker = (struct short_marker){0};
    facts = (struct short_facts){.workers = {.consumers = 1, .has_others = true},
                                 .predicts = true,
                                 .may_declare = true,
                                 .names_fit = true,
                                 .is_declared = true,
                                 .knows_rules = true,
                                 .is_counted = true,
                                 .has_new_count = true,
                                 .consumers = 1};
    forwarding = (struct forward_facts){
        .intake = {.outlives_consumers = true, .consumers = 4, .own_consumers = 1},
        .work = {.is_known = true, .consumers = 3},
        .publishing.link_is_up = true,
        .has_new_count = true};
    decision = (struct forward_decision){.publishes = true, .intake_workers = 3};
    pass(1);
    ck_assert(!latest.opens);
    pass(3);
    ck_assert(latest.opens && latest.sends && latest.blocker == SHORT_NO_BLOCKER);
}

START_TEST(each_doubt_closes_the_marker_at_once)
{
    const struct {
        bool *fact;
        enum short_blocker blocker;
        bool is_problem, is_wanted;
    } rows[] = {
        {&facts.is_shadow, SHORT_SHADOW},
        {&facts.predicts, SHORT_UNPREDICTED, true},
        {&facts.may_declare, SHORT_UNDECLARABLE, true},
        {&facts.names_fit, SHORT_LONG_NAME, true},
        {&facts.is_limited, SHORT_LIMITED, true},
        {&decision.publishes, SHORT_OBSTACLE, false, true},
        {&forwarding.intake.outlives_consumers, SHORT_TRANSIENT, true, true},
        {&facts.is_refused, SHORT_REFUSED, true, true},
        {&facts.is_declared, SHORT_UNSEEN, true, true},
        {&facts.is_counted, SHORT_UNSEEN, true, true},
        {&facts.knows_rules, SHORT_UNSEEN, true, true},
        {&facts.rules_differ, SHORT_DIFFERS, true, true},
        {&facts.is_tight, SHORT_DEADLINES, true, true},
        {&facts.has_unknown_jobs, SHORT_UNKNOWN_JOBS, false, true},
        {&facts.is_learning, SHORT_LEARNING, false, true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        begin();
        *rows[i].fact = !*rows[i].fact;
        pass(1);
        ck_assert_int_eq(latest.blocker, rows[i].blocker);
        ck_assert(!latest.opens && !latest.sends && !latest.is_problem);
        ck_assert_int_eq(latest.is_wanted, rows[i].is_wanted);
        pass(20);
        ck_assert_int_eq(latest.is_problem, rows[i].is_problem);
        *rows[i].fact = !*rows[i].fact;
        pass(62);
        ck_assert(latest.sends);
    }
}
END_TEST

START_TEST(a_job_with_a_short_life_closes_it_for_five_minutes)
{
    begin();
    facts.has_met_short_life = true;
    pass(300);
    ck_assert_int_eq(latest.blocker, SHORT_DEADLINES);
    pass(2);
    ck_assert(latest.opens);
}
END_TEST

START_TEST(it_stays_open_for_a_successor)
{
    begin();
    facts.workers.consumers = facts.consumers = 0;
    pass(599);
    ck_assert(latest.opens && !latest.sends);
    pass(30);
    ck_assert(!latest.opens && !latest.is_wanted && !latest.is_problem);
}
END_TEST

START_TEST(short_workers_do_not_pass_for_others)
{
    begin();
    facts.workers = (struct short_workers){.consumers = 2};
    forwarding.work.consumers = 1;
    pass(2);
    ck_assert(latest.opens); /* one of them may be changing its role */
    pass(1);
    ck_assert_int_eq(latest.blocker, SHORT_ALONE);
    facts.consumers = 2;
    facts.workers.n_slow = 1; /* a quorum queue still counts its cancelled consumer */
    pass(5);
    ck_assert_int_eq(latest.blocker, SHORT_ALONE);
    facts.workers.has_others = true;
    pass(2);
    ck_assert(latest.opens);
}
END_TEST

START_TEST(a_dead_short_worker_does_not_hide_the_only_other_one)
{
    begin();
    facts.workers.consumers = facts.workers.n_in_role = 2;
    forwarding.work.consumers = 1;
    pass(15);
    ck_assert(latest.sends);
    forwarding.work.consumers = 0;
    pass(3);
    ck_assert_int_eq(latest.blocker, SHORT_ALONE);
    facts.consumers = 0;
    forwarding.work.consumers = 1; /* the live one, whose status is late */
    pass(3);
    ck_assert_int_eq(latest.blocker, SHORT_ALONE);
}
END_TEST

START_TEST(jobs_without_a_consumer_are_moved_on_in_any_mode)
{
    begin();
    facts = (struct short_facts){
        .is_shadow = true, .is_counted = true, .has_new_count = true, .ready = 7};
    ck_assert_uint_eq(pass(5), 0);
    ck_assert_uint_eq(pass(1), 1);
    facts.move_has_failed = true;
    ck_assert_uint_eq(pass(15), 0);
    ck_assert_uint_eq(pass(1), 1);
}
END_TEST

START_TEST(a_rollback_and_a_stop_do_not_wait)
{
    begin();
    facts.ready = 7;
    facts.consumers = forwarding.work.consumers = 0;
    ck_assert_uint_eq(pass(1), 1);
    begin();
    facts.ready = 7;
    forwarding.is_stopping = true;
    ck_assert_uint_eq(pass(1), 0);
    facts.consumers = 0;
    ck_assert_uint_eq(pass(10), 1);
}
END_TEST

START_TEST(a_new_consumer_of_left_jobs_may_be_a_mover)
{
    begin();
    facts.ready = 7;
    facts.consumers = 0;
    pass(1);
    facts.consumers = 1;
    pass(2);
    ck_assert(latest.opens && !latest.sends);
    pass(1);
    ck_assert(latest.sends);
}
END_TEST

START_TEST(a_queue_that_stands_still_is_emptied_beside_its_consumer)
{
    begin();
    for (facts.ready = 100; facts.ready > 50; facts.ready--)
        ck_assert_uint_eq(pass(9), 0);
    facts.longest_short_ms = 5000;
    ck_assert_uint_eq(pass(20), 0);
    ck_assert_uint_eq(pass(1), 1);
    ck_assert(latest.blocker == SHORT_STALLED && latest.is_problem);
    facts.ready = 0;
    pass(31);
    ck_assert(latest.opens);
}
END_TEST

START_TEST(the_reports_of_moved_jobs_do_not_hide_the_next_stall)
{
    begin();
    facts.ready = 10;
    ck_assert_uint_eq(pass(11), 1);
    facts.ready = 0;
    pass(1);
    facts.ready = 3; /* from another replica */
    unsigned n_moves = 0;
    for (unsigned i = 0; i < 11; i++) {
        facts.served_at = now;
        n_moves += pass(1);
    }
    ck_assert_uint_eq(n_moves, 1);
}
END_TEST

START_TEST(only_an_excess_that_begins_with_a_change_of_role_is_excused)
{
    begin();
    forwarding.intake.consumers++;
    pass(1);
    ck_assert_uint_eq(latest.n_lingering, 0);
    facts.consumers = 0;
    pass(1);
    facts.consumers = 1;
    pass(60);
    ck_assert_uint_eq(latest.n_lingering, 1);
    pass(1);
    ck_assert_uint_eq(latest.n_lingering, 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_doubt_closes_the_marker_at_once,
                                  a_job_with_a_short_life_closes_it_for_five_minutes,
                                  it_stays_open_for_a_successor,
                                  short_workers_do_not_pass_for_others,
                                  a_dead_short_worker_does_not_hide_the_only_other_one,
                                  jobs_without_a_consumer_are_moved_on_in_any_mode,
                                  a_rollback_and_a_stop_do_not_wait,
                                  a_new_consumer_of_left_jobs_may_be_a_mover,
                                  a_queue_that_stands_still_is_emptied_beside_its_consumer,
                                  the_reports_of_moved_jobs_do_not_hide_the_next_stall,
                                  only_an_excess_that_begins_with_a_change_of_role_is_excused,
                                  NULL};
    return suite_of("short_marker", tests);
}
