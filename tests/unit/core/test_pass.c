/* When core/forward sorts the work queue again. */
#include "core/forward/forward.h"

#include "lib/testmain.h"

enum { WORKERS = 4, JOBS = 1000 };

/* One replica, whose intake does at once what it decides. Its mover needs one count. */
struct replica {
    struct forward state;
    struct forward_facts facts;
    struct forward_decision d;
    uint32_t intake_workers;
    mono_t now;
    unsigned n_passes, n_moves;
};

static void count(struct replica *r)
{
    struct forward_facts *f = &r->facts;
    enum forward_phase before = r->d.pass.phase;
    r->now += FORWARD_RECOUNT_AFTER;
    f->intake.consumers = r->intake_workers + f->intake.own_consumers + f->replicas.consumers;
    r->d = forward_step(&r->state, f, r->now);
    f->intake.own_consumers = f->intake.is_subscribed = r->d.limit > 0;
    r->n_passes += r->d.pass.phase == FORWARD_PAUSING && before != FORWARD_PAUSING;
    r->n_moves += r->d.pass.phase == FORWARD_MOVING && before != FORWARD_MOVING;
}

static void run(struct replica *r, mono_t seconds)
{
    for (mono_t end = r->now + seconds * MONO_S; r->now < end;)
        count(r);
}

static void run_until(struct replica *r, enum forward_phase phase)
{
    for (mono_t end = r->now + 5 * MONO_S; r->d.pass.phase != phase; count(r))
        ck_assert(r->now < end);
}

static struct replica starting_with(uint32_t n_jobs)
{
    struct replica r = {
        .facts =
            {.options = {.stop_timeout = 10 * MONO_S},
             .intake = {.link_is_up = true, .outlives_consumers = true, .is_classic = true},
             .work = {.is_known = true, .limit = UINT64_MAX, .consumers = WORKERS, .ready = n_jobs},
             .publishing = {.link_is_up = true, .is_proven = true},
             .backlog = {.packaged = WORKERS},
             .has_new_count = true},
        .intake_workers = WORKERS};
    forward_init(&r.state, 1);
    count(&r);
    return r;
}

static void forecast(struct replica *r, double now_ms, double sorted_ms)
{
    r->facts.work.ready = JOBS;
    r->facts.backlog.n_jobs = JOBS;
    r->facts.backlog.now_ms = now_ms;
    r->facts.backlog.sorted_ms = sorted_ms;
}

static struct replica with_misplaced_jobs(void)
{
    struct replica r = starting_with(0);
    forecast(&r, 400000, 200000);
    return r;
}

static unsigned passes_for(double now_ms, double sorted_ms)
{
    struct replica r = starting_with(0);
    forecast(&r, now_ms, sorted_ms);
    run(&r, 5);
    return r.n_passes;
}

/* The pass is expected to take 1.8 s, and four workers share the jobs. */
START_TEST(a_pass_must_save_a_fifth_and_twice_its_duration)
{
    ck_assert_uint_eq(passes_for(400000, 319000), 1);
    ck_assert_uint_eq(passes_for(400000, 321000), 0);
    ck_assert_uint_eq(passes_for(20000, 5500), 1);
    ck_assert_uint_eq(passes_for(20000, 5700), 0);
}
END_TEST

START_TEST(no_job_is_moved_before_all_that_were_taken_are_forwarded)
{
    struct replica r = with_misplaced_jobs();
    r.facts.intake.n_unacked = 1;
    run(&r, 2);
    ck_assert(r.d.limit == 0 && r.d.finishes && r.d.publishes && !r.d.requeues);
    ck_assert(r.d.obstacle == FORWARD_NO_OBSTACLE && !r.d.pass.moves);
    r.facts.intake.n_unacked = 0;
    count(&r);
    ck_assert(r.d.pass.moves && r.d.limit == 0);
    count(&r);
    ck_assert(r.d.pass.phase == FORWARD_FORWARDING && r.d.limit > 0);
}
END_TEST

/* The mover's consumer would pass for a worker, and hide that there is none. */
START_TEST(no_job_is_moved_if_the_workers_have_just_left)
{
    struct replica r = with_misplaced_jobs();
    run_until(&r, FORWARD_PAUSING);
    r.intake_workers = r.facts.work.consumers = 0;
    run(&r, 2);
    ck_assert_uint_eq(r.n_moves, 0);
    ck_assert(r.d.pass.phase == FORWARD_NO_PASS && r.d.obstacle == FORWARD_NO_WORKERS);
}
END_TEST

START_TEST(the_pause_doubles_until_the_work_queue_has_been_empty)
{
    struct replica r = with_misplaced_jobs();
    run(&r, 10 + 20 + 40 + 30);
    ck_assert_uint_eq(r.n_passes, 4);
    r.facts.work.ready = 0;
    count(&r);
    r.facts.work.ready = JOBS;
    run(&r, 15);
    ck_assert_uint_eq(r.n_passes, 6);
}
END_TEST

static void assert_hindered(struct replica *r, enum forward_sort_blocker sort_blocker)
{
    run(r, 5);
    ck_assert_uint_eq(r->n_passes, 0);
    ck_assert_int_eq(r->d.pass.sort_blocker, sort_blocker);
    forecast(r, 400000, 400000);
    count(r);
    ck_assert_int_eq(r->d.pass.sort_blocker, FORWARD_NO_SORT_BLOCKER);
    *r = with_misplaced_jobs();
}

START_TEST(a_sort_blocker_is_told_only_while_a_pass_would_pay)
{
    struct replica r = with_misplaced_jobs();
    r.facts.backlog.has_limits = true;
    assert_hindered(&r, FORWARD_QUEUE_RULES);
    r.facts.intake.outlives_consumers = false;
    assert_hindered(&r, FORWARD_QUEUE_RULES);
    r.facts.backlog.has_tiers = true;
    assert_hindered(&r, FORWARD_TENANTS);
    r.facts.backlog.has_unmovable = true;
    assert_hindered(&r, FORWARD_UNMOVABLE_JOBS);
    r.facts.replicas.are_unheard = true;
    assert_hindered(&r, FORWARD_OTHER_REPLICAS);
    r.facts.replicas.any_blocks_sort = true;
    assert_hindered(&r, FORWARD_OTHER_REPLICAS);
    r.facts.backlog.packaged = WORKERS - 1;
    assert_hindered(&r, FORWARD_UNFIT_WORKERS);
    r.intake_workers = WORKERS - 1;
    assert_hindered(&r, FORWARD_UNFIT_WORKERS);
}
END_TEST

static struct replica moving(void)
{
    struct replica r = with_misplaced_jobs();
    run_until(&r, FORWARD_MOVING);
    r.facts.backlog.is_moving = true;
    r.facts.work.consumers++;
    run(&r, 5);
    ck_assert(r.d.pass.moves);
    return r;
}

START_TEST(a_new_limit_or_a_worker_of_only_the_work_queue_stops_the_mover)
{
    struct replica r = moving();
    r.facts.backlog.has_limits = true;
    count(&r);
    ck_assert(!r.d.pass.moves && r.d.limit == 0);
    r = moving();
    r.facts.work.consumers++;
    run(&r, 3);
    ck_assert(!r.d.pass.moves);
}
END_TEST

START_TEST(a_new_worker_has_time_for_its_status)
{
    struct replica r = moving();
    r.facts.work.consumers++;
    r.intake_workers++;
    run(&r, 6);
    ck_assert(r.d.pass.moves);
    run(&r, 2);
    ck_assert(!r.d.pass.moves);
}
END_TEST

START_TEST(half_a_pass_leaves_half_of_the_inherited_jobs)
{
    struct replica r = starting_with(JOBS);
    forecast(&r, 400000, 200000);
    run(&r, 9);
    run_until(&r, FORWARD_MOVING);
    r.facts.backlog.is_moving = true;
    r.facts.work.ready = JOBS / 2;
    count(&r);
    r.facts.backlog.is_moving = false;
    r.facts.backlog.n_moved = JOBS / 2;
    count(&r);
    ck_assert_uint_eq(r.d.pass.n_inherited, JOBS / 2);
}
END_TEST

/* The workers have taken some of them meanwhile, and new jobs have their places. */
START_TEST(a_whole_pass_leaves_no_inherited_job)
{
    struct replica r = starting_with(JOBS);
    forecast(&r, 400000, 200000);
    run(&r, 9);
    run_until(&r, FORWARD_MOVING);
    r.facts.backlog.n_moved = JOBS - WORKERS;
    r.facts.backlog.has_moved_all = true;
    count(&r);
    ck_assert_uint_eq(r.d.pass.n_inherited, 0);
}
END_TEST

START_TEST(jobs_stay_inherited_if_another_replicas_pass_ends_early)
{
    struct replica r = starting_with(JOBS);
    r.facts.replicas = (struct forward_replicas){.n = 1, .phase = FORWARD_MOVING};
    r.facts.work.ready = JOBS / 2;
    count(&r);
    r.facts.replicas.phase = FORWARD_NO_PASS;
    r.facts.work.ready = JOBS;
    count(&r);
    ck_assert_uint_eq(r.d.pass.n_inherited, JOBS / 2);
}
END_TEST

START_TEST(a_replica_that_does_not_pause_prevents_the_move)
{
    struct replica r = with_misplaced_jobs();
    r.facts.replicas = (struct forward_replicas){.n = 1, .consumers = 2};
    run(&r, 5);
    ck_assert(r.n_passes == 1 && r.n_moves == 0 && r.d.limit > 0);
    ck_assert_int_eq(r.d.pass.sort_blocker, FORWARD_OTHER_REPLICAS);
}
END_TEST

START_TEST(another_replicas_pass_pauses_this_one_and_postpones_its_own)
{
    struct replica r = with_misplaced_jobs();
    r.facts.replicas = (struct forward_replicas){.n = 1, .phase = FORWARD_FORWARDING};
    run(&r, 30);
    ck_assert(r.d.limit == 0 && r.d.finishes);
    r.facts.replicas.phase = FORWARD_NO_PASS;
    run(&r, 9);
    ck_assert(r.d.limit > 0 && r.n_passes == 0);
    run(&r, 2);
    ck_assert_uint_eq(r.n_passes, 1);
}
END_TEST

START_TEST(inherited_jobs_wait_for_ten_seconds_and_for_a_replica_that_knows_them)
{
    struct replica r = starting_with(JOBS);
    forecast(&r, 400000, 200000);
    run(&r, 9);
    ck_assert(r.d.pass.n_inherited == JOBS && r.n_passes == 0);
    run(&r, 2);
    ck_assert_uint_eq(r.n_passes, 1);
    r = starting_with(JOBS);
    r.facts.replicas.any_knows_backlog = true;
    count(&r);
    ck_assert_uint_eq(r.d.pass.n_inherited, 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_pass_must_save_a_fifth_and_twice_its_duration,
        no_job_is_moved_before_all_that_were_taken_are_forwarded,
        no_job_is_moved_if_the_workers_have_just_left,
        the_pause_doubles_until_the_work_queue_has_been_empty,
        a_sort_blocker_is_told_only_while_a_pass_would_pay,
        a_new_limit_or_a_worker_of_only_the_work_queue_stops_the_mover,
        a_new_worker_has_time_for_its_status,
        half_a_pass_leaves_half_of_the_inherited_jobs,
        a_whole_pass_leaves_no_inherited_job,
        jobs_stay_inherited_if_another_replicas_pass_ends_early,
        a_replica_that_does_not_pause_prevents_the_move,
        another_replicas_pass_pauses_this_one_and_postpones_its_own,
        inherited_jobs_wait_for_ten_seconds_and_for_a_replica_that_knows_them,
        NULL};
    return suite_of("pass", tests);
}
