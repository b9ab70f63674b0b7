#include "core/forward/words.h"

#include "core/forward/away.h"
#include "lib/testmain.h"

#include <string.h>

enum { SUBSCRIPTIONS = 4 };

/* One replica, whose intake and restore do at once what it decides. */
struct replica {
    struct forward state;
    struct forward_facts facts;
    struct forward_decision d;
    uint32_t others; /* the intake's consumers that are not its own */
    mono_t now;
    unsigned n_stops, n_restores;
};

static void count(struct replica *r)
{
    struct forward_facts *f = &r->facts;
    bool took = r->d.limit > 0;
    r->now += FORWARD_RECOUNT_AFTER;
    f->intake.consumers = r->others + f->intake.own_consumers;
    f->has_new_count = f->intake.link_is_up;
    r->d = forward_step(&r->state, f, r->now);
    f->intake.is_subscribed = r->d.limit > 0 && !r->d.is_frozen;
    f->intake.own_consumers = f->intake.is_subscribed ? SUBSCRIPTIONS : 0;
    r->n_stops += took && r->d.limit == 0;
    r->n_restores += r->d.restores && !f->is_restoring;
    f->is_restoring = r->d.restores;
}

static void pass(struct replica *r, mono_t seconds)
{
    for (mono_t end = r->now + seconds * MONO_S; r->now < end;)
        count(r);
}

static void set_consumers(struct replica *r, uint32_t of_intake, uint32_t of_work_queue)
{
    r->others = of_intake;
    r->facts.work.consumers = of_work_queue;
}

static struct replica replica_with(uint32_t of_intake, uint32_t of_work_queue)
{
    struct replica r = {.facts = {.options = {.stop_timeout = 10 * MONO_S},
                                  .intake = {.link_is_up = true, .outlives_consumers = true},
                                  .work = {.is_known = true, .limit = UINT64_MAX},
                                  .publishing = {.link_is_up = true, .is_proven = true}}};
    forward_init(&r.state, 1);
    set_consumers(&r, of_intake, of_work_queue);
    return r;
}

static bool forwards_all(const struct replica *r)
{
    return r->d.obstacle == FORWARD_NO_OBSTACLE && r->d.limit == UINT32_MAX &&
           r->d.depth_limit == 0 && r->d.publishes && !r->d.is_frozen && !r->d.requeues;
}

static bool is_stopped_by(const struct replica *r, enum forward_obstacle obstacle)
{
    return r->d.obstacle == obstacle && r->d.limit == 0;
}

static struct replica forwarding_to(uint32_t n_workers)
{
    struct replica r = replica_with(n_workers, n_workers);
    count(&r);
    ck_assert(forwards_all(&r));
    return r;
}

static struct replica rolled_back(void)
{
    struct replica r = forwarding_to(1);
    r.facts.work.ready = 50;
    set_consumers(&r, 1, 0);
    return r;
}

/* ---- consumers ---- */

START_TEST(a_rollback_stops_forwarding_within_a_second)
{
    struct replica r = rolled_back();
    count(&r);
    ck_assert(forwards_all(&r) && r.d.recounts);
    pass(&r, 1);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
    ck_assert(!r.d.publishes && r.d.requeues && !r.d.recounts);
}
END_TEST

START_TEST(its_subscriptions_on_a_dead_node_are_no_workers)
{
    struct replica r = replica_with(0, 1);
    pass(&r, 2);
    r.facts.intake.link_is_up = false;
    pass(&r, 1);
    r.facts.intake.link_is_up = true;
    r.facts.intake.n_failovers++;
    count(&r); /* the zeros of an election */
    set_consumers(&r, SUBSCRIPTIONS, 1);
    pass(&r, 100);
    ck_assert(forwards_all(&r));

    set_consumers(&r, 0, 1); /* the node is back */
    pass(&r, 2);
    set_consumers(&r, SUBSCRIPTIONS, 1);
    pass(&r, 6);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(it_forwards_on_when_rabbitmq_forgets_a_cancelled_subscription)
{
    struct replica r = replica_with(0, 1);
    r.facts.intake.own_cancelled = 1;
    pass(&r, 2);
    r.facts.intake.link_is_up = false;
    r.facts.intake.own_cancelled = 0;
    pass(&r, 1);
    r.facts.intake.link_is_up = true;
    r.facts.intake.n_failovers++;
    set_consumers(&r, SUBSCRIPTIONS, 1);
    pass(&r, 60);
    set_consumers(&r, SUBSCRIPTIONS - 1, 1);
    pass(&r, 10);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(idle_workers_get_a_depth_limit_if_the_intakes_consumers_take_nothing)
{
    struct replica r = replica_with(SUBSCRIPTIONS, 2);
    r.facts.intake.ready = 100;
    pass(&r, 20);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
    pass(&r, 20);
    r.facts.intake.ready = 98;
    r.facts.work.ready = 2;
    pass(&r, 1);
    ck_assert_int_eq(r.d.obstacle, FORWARD_INTAKE_WORKERS);
    ck_assert(r.d.publishes && !r.d.requeues && r.d.limit == 1 && r.d.depth_limit == 2);

    set_consumers(&r, SUBSCRIPTIONS, 0);
    count(&r);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(slow_workers_of_the_intake_keep_its_jobs)
{
    struct replica r = replica_with(SUBSCRIPTIONS, 2);
    for (r.facts.intake.ready = 5; r.facts.intake.ready > 0; r.facts.intake.ready--)
        pass(&r, 25);
    pass(&r, 100);
    r.facts.intake.is_classic = true;
    r.facts.intake.ready = 5;
    pass(&r, 100);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS) && r.n_stops == 0);
}
END_TEST

START_TEST(nothing_is_forwarded_until_the_last_worker_has_the_package)
{
    struct replica r = replica_with(6, 0);
    for (uint32_t with_package = 1; with_package < 6; with_package++) {
        set_consumers(&r, 6, with_package);
        pass(&r, 10);
        ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
        set_consumers(&r, with_package, with_package); /* the others reconnect */
        count(&r);
    }
    ck_assert_uint_eq(r.n_stops, 0);
    set_consumers(&r, 6, 6);
    pass(&r, 4);
    ck_assert(forwards_all(&r));
    set_consumers(&r, 7, 6);
    pass(&r, 6);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
    ck_assert_uint_eq(r.d.intake_workers, 7);
}
END_TEST

START_TEST(a_deploy_in_which_some_worker_is_always_subscribing_stops_nothing)
{
    struct replica r = forwarding_to(6);
    for (uint32_t i = 0; i < 30; i++) {
        set_consumers(&r, 7 + i % 2, 6 + i % 2);
        pass(&r, 2);
    }
    ck_assert_uint_eq(r.n_stops, 0);
}
END_TEST

START_TEST(a_single_active_consumer_allows_only_workers_of_the_work_queue)
{
    struct replica r = replica_with(0, 2);
    r.facts.intake.single_active = true;
    count(&r);
    ck_assert(forwards_all(&r));
    set_consumers(&r, 2, 2);
    pass(&r, 1);
    ck_assert(is_stopped_by(&r, FORWARD_SINGLE_ACTIVE));
    set_consumers(&r, 0, 0);
    pass(&r, 10);
    ck_assert(is_stopped_by(&r, FORWARD_SINGLE_ACTIVE));
}
END_TEST

START_TEST(an_idle_subscription_does_not_hide_the_workers_behind_a_single_active_consumer)
{
    struct replica r = replica_with(0, 0);
    r.facts.intake.single_active = true;
    r.facts.intake.ready = 50;
    pass(&r, 5);
    ck_assert(!r.facts.intake.is_subscribed);
    set_consumers(&r, 0, 1);
    count(&r);
    ck_assert(!r.facts.intake.is_subscribed);
    set_consumers(&r, 1, 1);
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_SINGLE_ACTIVE) && r.n_stops == 0);
}
END_TEST

START_TEST(waiting_for_workers_takes_no_job_and_ends_at_the_first_count)
{
    struct replica r = replica_with(0, 0);
    for (int round = 0; round < 2; round++) {
        set_consumers(&r, 0, 0);
        pass(&r, 1);
        ck_assert(is_stopped_by(&r, FORWARD_NO_WORKERS));
        set_consumers(&r, 1, 1);
        count(&r);
        ck_assert(forwards_all(&r));
    }
}
END_TEST

static struct replica auto_delete_with(uint32_t of_intake, uint32_t of_work_queue)
{
    struct replica r = replica_with(of_intake, of_work_queue);
    r.facts.intake.auto_delete = true;
    r.facts.intake.outlives_consumers = false;
    pass(&r, 5);
    return r;
}

START_TEST(an_auto_delete_intake_is_left_with_its_last_worker)
{
    for (unsigned i = 0; i < 4; i++) {
        uint32_t of_replicas = i & 2 ? SUBSCRIPTIONS : 0;
        struct replica r = auto_delete_with(i & 1, 1);
        ck_assert(forwards_all(&r));
        r.facts.replicas.consumers = of_replicas;
        set_consumers(&r, of_replicas, 0);
        count(&r); /* one count proves little */
        ck_assert(forwards_all(&r) && !r.d.may_leave);
        pass(&r, 1);
        ck_assert(is_stopped_by(&r, FORWARD_NO_WORKERS) && r.d.may_leave);
    }
}
END_TEST

START_TEST(an_auto_delete_intake_is_not_consumed_before_its_first_worker)
{
    struct replica r = auto_delete_with(0, 0);
    for (int round = 0; round < 2; round++) {
        r.facts.intake.ready = 5;
        pass(&r, 60);
        ck_assert(is_stopped_by(&r, FORWARD_NO_WORKERS));
        set_consumers(&r, 1, 1);
        count(&r);
        ck_assert(forwards_all(&r));
        set_consumers(&r, 0, 0);
        pass(&r, 1);
        r.facts.intake.is_gone = true; /* it can be declared again at any moment */
        pass(&r, 5);
        ck_assert_uint_eq(r.d.limit, 0);
        r.facts.intake.is_gone = false;
    }
    ck_assert_uint_eq(r.n_stops, 2);
}
END_TEST

START_TEST(an_auto_delete_intake_is_kept_while_the_work_queue_may_have_workers)
{
    struct replica r = auto_delete_with(0, 1);
    r.facts.publishing.is_refused = true;
    pass(&r, 10);
    ck_assert(r.n_stops == 0 && !r.d.requeues && !r.d.may_leave);

    set_consumers(&r, 0, 0);
    r.facts.work.is_known = false;
    r.facts.work.is_absent = true;
    for (int i = 0; i < 40; i++) {
        count(&r);
        ck_assert(!r.d.may_leave);
    }

    r = auto_delete_with(0, 1);
    r.facts.work = (struct forward_work){.is_uncountable = true, .limit = UINT64_MAX};
    pass(&r, 10);
    ck_assert(forwards_all(&r) && !r.d.may_leave);
}
END_TEST

START_TEST(the_consumers_are_counted_again_after_a_lost_connection)
{
    struct replica r = forwarding_to(6);
    r.facts.intake.link_is_up = false;
    count(&r);
    set_consumers(&r, 6, 1);
    r.facts.intake.link_is_up = true;
    count(&r);
    ck_assert(is_stopped_by(&r, FORWARD_UNCOUNTED));
}
END_TEST

/* ---- replicas ---- */

START_TEST(a_frozen_replica_is_no_worker_and_a_dead_one_hides_none)
{
    struct replica r = replica_with(SUBSCRIPTIONS, 1);
    r.facts.replicas.consumers = SUBSCRIPTIONS;
    pass(&r, 10);
    r.facts.replicas = (struct forward_replicas){.n_silenced = SUBSCRIPTIONS};
    pass(&r, 60);
    ck_assert(forwards_all(&r) && r.n_stops == 0);
    set_consumers(&r, 1, 1);
    count(&r);
    set_consumers(&r, 2, 1);
    pass(&r, 6);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(an_overdue_replica_hides_no_worker_while_the_work_queue_has_none)
{
    struct replica r = replica_with(1, 1);
    r.facts.replicas = (struct forward_replicas){.n = 1, .consumers = 1, .overdue = 1};
    pass(&r, 10);
    ck_assert(forwards_all(&r));
    set_consumers(&r, 0, 0);
    pass(&r, 2);
    ck_assert(is_stopped_by(&r, FORWARD_NO_WORKERS));
    set_consumers(&r, 1, 0);
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(a_late_announcement_does_not_restart_the_wait)
{
    struct replica r = forwarding_to(6);
    r.facts.replicas.consumers = SUBSCRIPTIONS;
    set_consumers(&r, 7 + SUBSCRIPTIONS, 6);
    pass(&r, 4);
    set_consumers(&r, 7, 6);
    count(&r);
    r.facts.replicas.consumers = 0;
    pass(&r, 1);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(of_two_replicas_that_cannot_hear_each_other_one_forwards_in_the_end)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct replica a = replica_with(1, 1), b = a;
        forward_init(&a.state, seed);
        forward_init(&b.state, seed + 1000);
        while (a.now < 60 * MONO_S) {
            a.others = 1 + b.facts.intake.own_consumers;
            b.others = 1 + a.facts.intake.own_consumers;
            count(&a);
            count(&b);
        }
        ck_assert(forwards_all(&a) != forwards_all(&b));
    }
}
END_TEST

/* ---- restoring ---- */

START_TEST(jobs_are_restored_after_15_seconds_without_a_worker)
{
    struct replica r = rolled_back();
    pass(&r, 14);
    r.facts.work.consumers = 1;
    count(&r);
    r.facts.work.consumers = 0;
    pass(&r, 15);
    ck_assert_uint_eq(r.n_restores, 0);
    pass(&r, 3);
    ck_assert(r.d.restores);
    r.facts.work.consumers = 1; /* the restore itself */
    pass(&r, 60);
    ck_assert(r.d.restores && r.n_restores == 1 && !r.d.publishes);
}
END_TEST

START_TEST(jobs_are_restored_for_an_autoscaler_of_the_intake)
{
    struct replica r = rolled_back();
    r.facts.work.is_classic = true;
    set_consumers(&r, 0, 0);
    struct replica exceptions[] = {r, r, r};
    exceptions[0].facts.intake.ready = 1;
    exceptions[1].facts.intake.single_active = true;
    exceptions[2].facts.work.is_classic = false;
    pass(&r, 18);
    ck_assert(r.d.restores);
    for (size_t i = 0; i < ARRAY_SIZE(exceptions); i++) {
        pass(&exceptions[i], 60);
        ck_assert_uint_eq(exceptions[i].n_restores, 0);
    }
}
END_TEST

START_TEST(jobs_that_have_just_reached_an_empty_work_queue_are_not_restored_at_once)
{
    struct replica r = replica_with(1, 0);
    pass(&r, 60);
    r.facts.work.ready = 10;
    pass(&r, 4);
    ck_assert_uint_eq(r.n_restores, 0);
    pass(&r, 2);
    ck_assert(r.d.restores);
}
END_TEST

START_TEST(a_work_queue_that_another_intake_feeds_is_not_restored)
{
    struct replica r = rolled_back();
    r.facts.replicas.shares_work_queue = true;
    pass(&r, 60);
    ck_assert_uint_eq(r.n_restores, 0);
}
END_TEST

START_TEST(an_announced_restore_is_no_worker_and_postpones_the_next_replica)
{
    struct replica r = rolled_back();
    r.facts.replicas.index = 1;
    pass(&r, 16);
    r.facts.replicas.is_restoring = true;
    pass(&r, 30);
    r.facts.work.consumers = 1;
    pass(&r, 30);
    ck_assert(!r.d.publishes && r.n_restores == 0);
    r.facts.replicas.is_restoring = false; /* so the consumer is a worker */
    pass(&r, 4);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(the_restore_of_an_unheard_replica_is_no_worker)
{
    struct replica r = rolled_back();
    r.facts.replicas.are_unheard = true;
    pass(&r, 14);
    r.facts.work.consumers = 1;
    pass(&r, 60);
    ck_assert(!r.d.publishes && r.n_restores == 0);
    r.facts.work.n_reports++;
    pass(&r, 4);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(an_unheard_restore_that_subscribes_to_the_emptied_queue_is_no_worker)
{
    struct replica r = rolled_back();
    r.facts.replicas.are_unheard = true;
    set_consumers(&r, 0, 0);
    pass(&r, 14);
    r.facts.work.ready = 0;
    count(&r);
    set_consumers(&r, 0, 1);
    for (int i = 0; i < 4; i++) {
        count(&r);
        ck_assert(!r.d.publishes);
    }
    pass(&r, 3); /* only a worker stays so long */
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(two_restores_that_overlap_are_no_workers)
{
    struct replica waiting = rolled_back();
    waiting.facts.replicas.are_unheard = true;
    pass(&waiting, 14);
    struct replica restoring = waiting;
    pass(&restoring, 4);
    restoring.facts.work.consumers = 2;
    for (unsigned i = 0; i < 100; i++) {
        waiting.facts.work.consumers = i % 3;
        count(&waiting);
        count(&restoring);
        ck_assert(!waiting.d.publishes && restoring.d.restores);
    }
}
END_TEST

START_TEST(a_failed_restore_is_repeated_ever_more_rarely)
{
    struct replica r = rolled_back();
    r.facts.replicas.are_unheard = true;
    while (r.now < 600 * MONO_S) {
        count(&r);
        r.facts.is_restoring = false;
    }
    ck_assert_uint_eq(r.n_restores, 6);
}
END_TEST

START_TEST(a_restore_that_moves_jobs_does_not_lengthen_the_pause)
{
    struct replica r = rolled_back();
    for (unsigned i = 1; i <= 5; i++) {
        pass(&r, 17);
        ck_assert_uint_eq(r.n_restores, i);
        r.facts.n_restored++;
        r.facts.work.ready--;
        r.facts.is_restoring = false;
    }
}
END_TEST

START_TEST(a_restore_goes_on_with_later_jobs_unless_they_keep_coming)
{
    struct replica r = rolled_back();
    r.facts.replicas.are_unheard = true;
    pass(&r, 18);
    r.facts.n_restored = 10; /* and they are back */
    count(&r);
    struct replica circling = r;
    for (unsigned i = 0; i < 40; i++) {
        r.facts.n_restored++;
        r.facts.work.ready--;
        circling.facts.n_restored++;
        count(&r);
        count(&circling);
    }
    r.facts.is_restoring = circling.facts.is_restoring = false;
    r.facts.restore_was_complete = circling.facts.restore_was_complete = true;
    count(&r);
    pass(&circling, 14); /* only the usual pause brings another run */
    ck_assert_uint_eq(r.n_restores, 2);
    ck_assert_uint_eq(circling.n_restores, 1);
}
END_TEST

START_TEST(a_stop_restores_at_once_and_for_half_of_its_time)
{
    struct replica r = rolled_back();
    pass(&r, 1);
    r.facts.is_stopping = true;
    pass(&r, 5);
    ck_assert(r.d.restores);
    pass(&r, 1);
    ck_assert(!r.d.restores && r.n_restores == 1);
}
END_TEST

/* ---- publishing ---- */

START_TEST(only_a_refusal_requeues_the_jobs_that_were_taken)
{
    struct replica refused = forwarding_to(1), blocked = refused, down = refused;
    refused.facts.publishing.is_refused = blocked.facts.publishing.is_blocked = true;
    down.facts.publishing.link_is_up = false;
    count(&refused);
    ck_assert(is_stopped_by(&refused, FORWARD_REFUSED) && refused.d.requeues);
    count(&blocked);
    ck_assert(is_stopped_by(&blocked, FORWARD_BLOCKED) && !blocked.d.requeues);
    pass(&down, 4);
    ck_assert(down.d.obstacle == FORWARD_CONNECTION && down.n_stops == 0);
    pass(&down, 2);
    ck_assert(is_stopped_by(&down, FORWARD_CONNECTION) && !down.d.requeues);
}
END_TEST

START_TEST(a_replica_that_starts_behind_a_full_work_queue_takes_nothing_and_is_ready)
{
    struct replica r = replica_with(2, 2);
    r.facts.work.limit = r.facts.work.ready = 100;
    r.facts.publishing.has_confirms = true;
    struct replica classic = r, expiring = r;
    classic.facts.intake.is_classic = true;
    expiring.facts.intake.outlives_consumers = false;
    count(&r);
    count(&classic);
    count(&expiring);
    ck_assert(is_stopped_by(&r, FORWARD_NO_OBSTACLE));
    ck_assert(forwards_all(&classic) && forwards_all(&expiring));
    r.facts.work.ready = 92;
    count(&r);
    ck_assert(is_stopped_by(&r, FORWARD_NO_OBSTACLE));
    r.facts.work.ready = 91;
    count(&r);
    ck_assert(forwards_all(&r) && r.d.stays_at_minimum && r.d.min_prefetch == 1);
    r.facts.work.ready = 49;
    count(&r);
    ck_assert(forwards_all(&r) && !r.d.stays_at_minimum);
}
END_TEST

START_TEST(a_returned_job_that_fills_the_work_queue_ends_the_subscription)
{
    struct replica r = forwarding_to(1);
    r.facts.work.limit = 5;
    r.facts.work.ready = 3;
    r.facts.work.n_unseen = 1;
    r.facts.intake.n_unacked = 1;
    r.facts.intake.has_returned = r.facts.intake.is_saturated = true;
    struct replica fresh = r, waiting = r, receiving = r;
    fresh.facts.intake.has_returned = false;
    waiting.facts.intake.has_waiting = true;
    receiving.facts.intake.is_saturated = false;
    count(&r);
    count(&fresh);
    count(&waiting);
    count(&receiving);
    ck_assert(is_stopped_by(&r, FORWARD_NO_OBSTACLE) && !r.d.requeues);
    ck_assert(forwards_all(&fresh) && forwards_all(&waiting) && forwards_all(&receiving));
    r.facts.work.ready = 5;
    count(&r);
    ck_assert(is_stopped_by(&r, FORWARD_NO_OBSTACLE));
}
END_TEST

START_TEST(a_new_process_takes_several_jobs_at_once_only_from_an_empty_intake)
{
    struct replica empty = replica_with(1, 1), backlog = empty, limited = empty;
    backlog.facts.intake.ready = 1;
    limited.facts.work.limit = 100;
    count(&empty);
    count(&backlog);
    count(&limited);
    ck_assert(forwards_all(&empty) && empty.d.min_prefetch == 16);
    ck_assert(forwards_all(&backlog) && backlog.d.min_prefetch == 1);
    ck_assert(forwards_all(&limited) && limited.d.min_prefetch == 1);
}
END_TEST

START_TEST(a_new_process_that_finds_jobs_in_both_queues_listens_for_a_pass_first)
{
    struct replica alone = replica_with(2, 2);
    alone.facts.intake.ready = alone.facts.work.ready = 10;
    count(&alone);
    count(&alone);
    ck_assert(is_stopped_by(&alone, FORWARD_UNCOUNTED));
    struct replica joined = alone;
    joined.facts.replicas = (struct forward_replicas){.n = 1, .phase = FORWARD_MOVING};
    count(&alone);
    count(&joined);
    ck_assert(forwards_all(&alone) && is_stopped_by(&joined, FORWARD_NO_OBSTACLE));
}
END_TEST

START_TEST(a_lost_subscription_waits_for_a_probe_and_for_room)
{
    struct replica r = forwarding_to(1);
    r.facts.work.limit = r.facts.work.ready = 5;
    r.facts.intake.n_unacked = 1;
    count(&r);
    ck_assert(forwards_all(&r) && r.d.min_prefetch == 1);
    r.facts.intake.n_unacked = 0;
    r.facts.intake.is_subscribed = false;
    count(&r);
    ck_assert(r.d.obstacle == FORWARD_FULL && r.d.is_frozen);
    r.facts.work.ready -= 2;
    r.facts.publishing.is_proven = false;
    count(&r);
    ck_assert(r.d.probes && r.d.is_frozen);
    r.facts.publishing.is_proven = true;
    count(&r);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(a_work_queue_that_others_fill_further_has_room_once_it_shrinks)
{
    struct replica r = forwarding_to(1);
    r.facts.work.ready = 5;
    r.facts.intake.n_unacked = 1;
    r.facts.publishing.is_failing = true;
    count(&r);
    r.facts.intake.n_unacked = 0;
    r.facts.publishing.is_failing = false;
    r.facts.intake.is_subscribed = false;
    r.facts.work.ready = 100;
    count(&r);
    r.facts.work.ready--;
    count(&r);
    ck_assert(forwards_all(&r));
}
END_TEST

/* ---- the delivery limit ---- */

START_TEST(too_many_replicas_step_aside_unless_one_has_only_crashed)
{
    struct replica r = forwarding_to(2);
    r.facts.intake.has_delivery_limit = true;
    r.facts.intake.delivery_limit = 10;
    r.facts.replicas.n = 4;
    pass(&r, 10);
    r.facts.replicas.n = 5;
    pass(&r, 6);
    ck_assert(forwards_all(&r));
    pass(&r, 2);
    ck_assert(is_stopped_by(&r, FORWARD_DELIVERY_LIMIT));
    r.facts.replicas.n = 4;
    pass(&r, 50);
    ck_assert(is_stopped_by(&r, FORWARD_DELIVERY_LIMIT));
    r.facts.intake.delivery_limit = 11;
    pass(&r, 4);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(the_crash_mark_lasts_until_the_returned_jobs_are_forwarded)
{
    struct replica r = replica_with(2, 0);
    r.facts.intake.ready = 50;
    pass(&r, 3);
    ck_assert(!forward_needs_crash_mark(&r.state, &r.d));
    set_consumers(&r, 2, 2);
    pass(&r, 4);
    ck_assert(forwards_all(&r) && forward_needs_crash_mark(&r.state, &r.d));
    r.facts.intake.has_returned = r.facts.intake.has_taken_new_job = true;
    count(&r);
    ck_assert(forward_needs_crash_mark(&r.state, &r.d));
    r.facts.intake.has_returned = false;
    count(&r);
    ck_assert(!forward_needs_crash_mark(&r.state, &r.d));
}
END_TEST

START_TEST(a_process_that_finds_the_crash_mark_waits_for_an_empty_intake)
{
    struct replica r = replica_with(2, 2);
    r.facts.has_found_crash_mark = true;
    r.facts.intake.ready = 1;
    pass(&r, 100);
    ck_assert(is_stopped_by(&r, FORWARD_DELIVERY_LIMIT) && r.n_stops == 0);
    ck_assert(forward_needs_crash_mark(&r.state, &r.d));
    r.facts.intake.ready = 0;
    pass(&r, 4);
    ck_assert(forwards_all(&r) && !forward_needs_crash_mark(&r.state, &r.d));
}
END_TEST

START_TEST(a_low_limit_starves_no_worker_of_only_the_work_queue)
{
    struct replica r = replica_with(2, 2);
    r.facts.intake.has_delivery_limit = true;
    r.facts.intake.delivery_limit = 9;
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_DELIVERY_LIMIT) && r.n_stops == 0);
    set_consumers(&r, 2, 3);
    pass(&r, 4);
    ck_assert(forwards_all(&r));
    r.facts.intake.delivery_limit = 2;
    pass(&r, 1);
    ck_assert(r.d.publishes && r.d.delivery_limit_is_low && r.d.limit == 1);
}
END_TEST

START_TEST(a_work_queue_without_priorities_gets_jobs_only_for_its_own_workers)
{
    struct replica r = replica_with(2, 2);
    r.facts.work.lacks_priorities = true;
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_NO_PRIORITIES) && r.n_stops == 0);
    set_consumers(&r, 0, 2);
    pass(&r, 5);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(a_queue_that_drops_its_head_is_left_alone_unless_a_worker_would_starve)
{
    struct replica r = replica_with(2, 2);
    r.facts.intake.drops_head = true;
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_DROP_HEAD) && r.n_stops == 0);
    set_consumers(&r, 0, 2);
    pass(&r, 5);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(a_small_quorum_work_queue_gets_jobs_only_for_its_own_workers)
{
    struct replica r = replica_with(2, 2);
    r.facts.work.limits_deliveries = r.facts.work.is_small = true;
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_LENGTH_LIMIT) && r.n_stops == 0);
    set_consumers(&r, 0, 2);
    pass(&r, 5);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(a_backlog_beyond_a_quorum_work_queue_is_left_until_it_fills_only_half)
{
    struct replica r = forwarding_to(2);
    r.facts.work.limit = 1000;
    r.facts.work.ready = 900;
    r.facts.intake.ready = 100;
    r.facts.intake.n_unacked = 1;
    struct replica without_delivery_limit = r;
    pass(&without_delivery_limit, 2);
    ck_assert_int_eq(without_delivery_limit.d.obstacle, FORWARD_NO_OBSTACLE);

    r.facts.work.limits_deliveries = true;
    pass(&r, 2);
    ck_assert(is_stopped_by(&r, FORWARD_LENGTH_LIMIT));
    r.facts.work.ready = 400;
    pass(&r, 10);
    ck_assert(is_stopped_by(&r, FORWARD_LENGTH_LIMIT));
    r.facts.intake.n_unacked = 0;
    pass(&r, 4);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(an_unheard_replica_does_not_leave_workers_idle_under_drop_head)
{
    struct replica heard = replica_with(0, 2);
    heard.facts.intake.drops_head = true;
    pass(&heard, 5);
    set_consumers(&heard, 2, 2);
    struct replica unheard = heard;
    unheard.facts.replicas.are_unheard = true;
    pass(&heard, 10);
    pass(&unheard, 10);
    ck_assert(is_stopped_by(&heard, FORWARD_DROP_HEAD) && forwards_all(&unheard));
}
END_TEST

START_TEST(dead_jobs_are_diverted_before_the_intake_is_left_to_workers_without_the_package)
{
    struct replica r = forwarding_to(2);
    r.facts.publishing.has_confirms = true;
    set_consumers(&r, 3, 2);
    pass(&r, 3);
    ck_assert(!r.d.diverts);
    set_consumers(&r, 1, 0);
    count(&r);
    ck_assert(r.d.diverts && r.d.publishes && r.d.pass.blocks_sort);
    pass(&r, 1);
    ck_assert(r.d.diverts && is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
    set_consumers(&r, 2, 2);
    pass(&r, 5);
    ck_assert(!r.d.diverts && forwards_all(&r));
}
END_TEST

START_TEST(a_quiet_replica_causes_no_detour_until_a_worker_leaves)
{
    struct replica r = forwarding_to(2);
    r.facts.publishing.has_confirms = true;
    r.facts.replicas = (struct forward_replicas){.n = 1, .consumers = 1, .overdue = 1};
    set_consumers(&r, 4, 2);
    pass(&r, 60);
    ck_assert(!r.d.diverts && is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
    set_consumers(&r, 4, 1);
    count(&r);
    ck_assert(r.d.diverts);
}
END_TEST

START_TEST(a_replica_that_falls_quiet_later_ends_no_detour)
{
    struct replica r = forwarding_to(2);
    r.facts.publishing.has_confirms = true;
    r.facts.replicas = (struct forward_replicas){.n = 1, .consumers = 1};
    set_consumers(&r, 4, 2);
    pass(&r, 60);
    r.facts.replicas.overdue = 1;
    count(&r);
    ck_assert(r.d.diverts);
}
END_TEST

/* A job that dies while the way back changes is dead-lettered twice. */
START_TEST(the_detour_ends_before_the_first_job_is_forwarded_again)
{
    struct replica r = replica_with(1, 0);
    r.facts.publishing.has_confirms = true;
    pass(&r, 10);
    ck_assert(r.d.diverts);
    set_consumers(&r, 1, 1);
    while (!forwards_all(&r))
        count(&r);
    ck_assert(!r.d.diverts);
}
END_TEST

/* ---- a work queue that drops jobs ---- */

START_TEST(jobs_stay_in_the_intake_while_the_work_queue_would_drop_them)
{
    struct replica r = replica_with(2, 2);
    r.facts.work.drops_jobs = true;
    pass(&r, 3);
    ck_assert(is_stopped_by(&r, FORWARD_WORK_DROPS) && r.n_stops == 0);
    set_consumers(&r, 0, 0);
    pass(&r, 10);
    ck_assert(is_stopped_by(&r, FORWARD_WORK_DROPS));
    set_consumers(&r, 2, 2);
    r.facts.work.drops_jobs = false;
    pass(&r, 4);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(too_few_workers_do_not_keep_a_work_queue_that_drops_jobs_open)
{
    struct replica r = forwarding_to(2);
    r.facts.work.drops_jobs = true;
    set_consumers(&r, 3, 2);
    pass(&r, 1);
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS));
}
END_TEST

START_TEST(a_work_queue_that_drops_jobs_starves_no_worker_of_its_own)
{
    struct replica r = replica_with(0, 2);
    r.facts.work.drops_jobs = true;
    pass(&r, 10);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(one_count_does_not_open_a_work_queue_that_drops_jobs)
{
    struct replica r = replica_with(1, 2); /* a worker has left between the two questions */
    r.facts.work.drops_jobs = true;
    count(&r);
    set_consumers(&r, 1, 1);
    pass(&r, 5);
    ck_assert(is_stopped_by(&r, FORWARD_WORK_DROPS) && r.n_stops == 0);
}
END_TEST

START_TEST(nothing_is_forwarded_until_the_policies_are_known)
{
    struct replica r = replica_with(2, 2);
    r.facts.intake.awaits_policies = true;
    pass(&r, 10);
    ck_assert(r.d.limit == 0 && r.n_stops == 0 && !forward_is_unordered(r.d.obstacle));
    r.facts.intake.awaits_policies = false;
    count(&r);
    count(&r);
    ck_assert(forwards_all(&r));
}
END_TEST

START_TEST(unseen_policies_stop_the_forwarding_unless_a_worker_would_starve)
{
    struct replica r = forwarding_to(2);
    r.facts.intake.hides_policies = r.facts.work.drops_jobs = true;
    pass(&r, 2);
    ck_assert(is_stopped_by(&r, FORWARD_UNSEEN_POLICIES));
    set_consumers(&r, 0, 2);
    pass(&r, 5);
    ck_assert(forwards_all(&r));
}
END_TEST

/* ---- words ---- */

START_TEST(the_line_names_the_work_queue_only_if_the_module_would_not_find_it)
{
    struct forward_words words;
    struct forward_subject subject = {.intake = "mail", .work_queue = "harbinger.work.mail"};
    forward_words(FORWARD_INTAKE_WORKERS, &subject, &words);
    ck_assert_ptr_nonnull(strstr(words.fix, "use_work_queue(app, queue=[\"mail\"])"));
    subject.intake = "a\"b";
    forward_words(FORWARD_INTAKE_WORKERS, &subject, &words);
    ck_assert_ptr_nonnull(strstr(words.fix, "queue=\"a\\\"b\", work=\"harbinger.work.mail\")"));
}
END_TEST

START_TEST(the_fix_names_the_variable_if_that_can_hold_the_names)
{
    static const struct {
        const char *intake, *work, *entry;
    } cases[] = {
        {"mail", "harbinger.work.mail", "`mail` in HARBINGER_WORKER_QUEUES"},
        {"a b", "harbinger.work", "`a b=harbinger.work` in HARBINGER_WORKER_QUEUES"},
        {"a,b", "harbinger.work.a,b", NULL},
        {"a", "w=1", NULL},
        {" a", "w", NULL},
        {"a", "w ", NULL},
        {"a\nb", "w", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct forward_words words;
        struct forward_subject subject = {.intake = cases[i].intake, .work_queue = cases[i].work};
        forward_words(FORWARD_INTAKE_WORKERS, &subject, &words);
        if (cases[i].entry != NULL)
            ck_assert_ptr_nonnull(strstr(words.fix, cases[i].entry));
        else
            ck_assert_ptr_null(strstr(words.fix, "HARBINGER_WORKER_QUEUES"));
    }
}
END_TEST

START_TEST(a_work_queue_that_nacks_and_is_silent_is_away_but_a_full_or_slow_one_is_not)
{
    static const struct {
        struct forward_signs signs;
        bool is_away;
    } cases[] = {
        {{.has_count = true, .has_nacked = true, .silent_for = 5 * MONO_S}, true},
        {{.has_count = true, .has_nacked = true, .silent_for = 4 * MONO_S}, false},
        {{.silent_for = 50 * MONO_S}, false},
        {{.count_says_away = true}, true},
        {{.check_says_away = true}, true},
        {{.check_says_away = true, .has_count = true}, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(forward_is_away(&cases[i].signs) == cases[i].is_away, "case %zu", i);
}
END_TEST

/* ---- idle backoff ---- */

static struct replica backed_off(void)
{
    struct replica r = forwarding_to(2);
    r.facts.n_queues = 200;
    pass(&r, 6);
    ck_assert_int_eq(r.d.backoff_for, 20 * MONO_S);
    return r;
}

static void take_job(struct replica *r)
{
    r->facts.intake.n_unacked = 1;
    r->facts.intake.has_waiting = true;
    r->facts.has_new_count = false;
    r->d = forward_step(&r->state, &r->facts, r->now);
    ck_assert(r->d.awaits_count && r->d.backoff_for == 0);
}

START_TEST(only_many_queues_without_jobs_and_changes_back_off)
{
    struct replica few = forwarding_to(2), r = backed_off();
    few.facts.n_queues = 10;
    pass(&few, 60);
    ck_assert(few.d.backoff_for == 0 && !few.d.awaits_count);
    r.facts.n_listed_workers++;
    pass(&r, 4);
    ck_assert(r.d.backoff_for == 0 && !r.d.awaits_count);
    r.facts.work.ready = 1;
    pass(&r, 60);
    ck_assert_int_eq(r.d.backoff_for, 0);
}
END_TEST

START_TEST(the_first_job_after_a_backoff_waits_for_one_count)
{
    struct replica r = backed_off();
    take_job(&r);
    count(&r);
    ck_assert(forwards_all(&r) && !r.d.awaits_count);
}
END_TEST

START_TEST(after_a_rollback_during_a_backoff_no_job_reaches_the_work_queue)
{
    struct replica r = backed_off();
    set_consumers(&r, 2, 0);
    take_job(&r);
    for (int i = 0; i < 4; i++) {
        count(&r);
        ck_assert(r.d.awaits_count || !r.d.publishes);
    }
    ck_assert(is_stopped_by(&r, FORWARD_INTAKE_WORKERS) && r.d.requeues);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_work_queue_that_nacks_and_is_silent_is_away_but_a_full_or_slow_one_is_not,
        a_rollback_stops_forwarding_within_a_second,
        its_subscriptions_on_a_dead_node_are_no_workers,
        it_forwards_on_when_rabbitmq_forgets_a_cancelled_subscription,
        idle_workers_get_a_depth_limit_if_the_intakes_consumers_take_nothing,
        slow_workers_of_the_intake_keep_its_jobs,
        nothing_is_forwarded_until_the_last_worker_has_the_package,
        a_deploy_in_which_some_worker_is_always_subscribing_stops_nothing,
        a_single_active_consumer_allows_only_workers_of_the_work_queue,
        an_idle_subscription_does_not_hide_the_workers_behind_a_single_active_consumer,
        waiting_for_workers_takes_no_job_and_ends_at_the_first_count,
        an_auto_delete_intake_is_left_with_its_last_worker,
        an_auto_delete_intake_is_not_consumed_before_its_first_worker,
        an_auto_delete_intake_is_kept_while_the_work_queue_may_have_workers,
        the_consumers_are_counted_again_after_a_lost_connection,
        a_frozen_replica_is_no_worker_and_a_dead_one_hides_none,
        an_overdue_replica_hides_no_worker_while_the_work_queue_has_none,
        a_late_announcement_does_not_restart_the_wait,
        of_two_replicas_that_cannot_hear_each_other_one_forwards_in_the_end,
        jobs_are_restored_after_15_seconds_without_a_worker,
        jobs_are_restored_for_an_autoscaler_of_the_intake,
        jobs_that_have_just_reached_an_empty_work_queue_are_not_restored_at_once,
        a_work_queue_that_another_intake_feeds_is_not_restored,
        an_announced_restore_is_no_worker_and_postpones_the_next_replica,
        the_restore_of_an_unheard_replica_is_no_worker,
        an_unheard_restore_that_subscribes_to_the_emptied_queue_is_no_worker,
        two_restores_that_overlap_are_no_workers,
        a_failed_restore_is_repeated_ever_more_rarely,
        a_restore_that_moves_jobs_does_not_lengthen_the_pause,
        a_restore_goes_on_with_later_jobs_unless_they_keep_coming,
        a_stop_restores_at_once_and_for_half_of_its_time,
        only_a_refusal_requeues_the_jobs_that_were_taken,
        a_replica_that_starts_behind_a_full_work_queue_takes_nothing_and_is_ready,
        a_returned_job_that_fills_the_work_queue_ends_the_subscription,
        a_new_process_takes_several_jobs_at_once_only_from_an_empty_intake,
        a_new_process_that_finds_jobs_in_both_queues_listens_for_a_pass_first,
        a_lost_subscription_waits_for_a_probe_and_for_room,
        a_work_queue_that_others_fill_further_has_room_once_it_shrinks,
        too_many_replicas_step_aside_unless_one_has_only_crashed,
        the_crash_mark_lasts_until_the_returned_jobs_are_forwarded,
        a_process_that_finds_the_crash_mark_waits_for_an_empty_intake,
        a_low_limit_starves_no_worker_of_only_the_work_queue,
        jobs_stay_in_the_intake_while_the_work_queue_would_drop_them,
        too_few_workers_do_not_keep_a_work_queue_that_drops_jobs_open,
        a_work_queue_that_drops_jobs_starves_no_worker_of_its_own,
        dead_jobs_are_diverted_before_the_intake_is_left_to_workers_without_the_package,
        a_quiet_replica_causes_no_detour_until_a_worker_leaves,
        a_replica_that_falls_quiet_later_ends_no_detour,
        the_detour_ends_before_the_first_job_is_forwarded_again,
        a_work_queue_without_priorities_gets_jobs_only_for_its_own_workers,
        a_queue_that_drops_its_head_is_left_alone_unless_a_worker_would_starve,
        a_small_quorum_work_queue_gets_jobs_only_for_its_own_workers,
        a_backlog_beyond_a_quorum_work_queue_is_left_until_it_fills_only_half,
        an_unheard_replica_does_not_leave_workers_idle_under_drop_head,
        one_count_does_not_open_a_work_queue_that_drops_jobs,
        nothing_is_forwarded_until_the_policies_are_known,
        unseen_policies_stop_the_forwarding_unless_a_worker_would_starve,
        the_line_names_the_work_queue_only_if_the_module_would_not_find_it,
        the_fix_names_the_variable_if_that_can_hold_the_names,
        only_many_queues_without_jobs_and_changes_back_off,
        the_first_job_after_a_backoff_waits_for_one_count,
        after_a_rollback_during_a_backoff_no_job_reaches_the_work_queue,
        NULL};
    return suite_of("forward", tests);
}
