#include "restore/room.h"

#include "base/num.h"
#include "lib/testmain.h"

static struct restore_room room_at(struct restore_gauge *g, uint64_t ready)
{
    restore_gauge_count(g, ready);
    return restore_room(g, 0);
}

START_TEST(a_queue_without_limits_takes_everything)
{
    struct restore_gauge g = {.facts = &(struct queue_facts){.policies_known = true}};
    ck_assert_uint_gt(room_at(&g, UINT32_MAX).n_to_take, UINT32_MAX);
}
END_TEST

START_TEST(producers_keep_half_of_a_known_limit)
{
    struct queue_facts facts = {.policies_known = true, .max_length = {true, 100}};
    struct restore_gauge g = {.facts = &facts};
    ck_assert_uint_eq(room_at(&g, 10).n_to_take, 40);
    ck_assert_uint_eq(room_at(&g, 50).n_to_take, 0);
    ck_assert_uint_eq(room_at(&g, 50).n_fitting, 50);
}
END_TEST

START_TEST(an_unseen_policy_allows_only_a_depth_that_was_seen)
{
    struct restore_gauge g = {.facts = &(struct queue_facts){.max_length = {true, 100}}};
    ck_assert_uint_eq(room_at(&g, 0).n_to_take, 1);
    ck_assert_uint_eq(room_at(&g, 1).n_fitting, 0);
    ck_assert_uint_eq(room_at(&g, 40).n_fitting, 0);
    ck_assert_uint_eq(room_at(&g, 5).n_to_take, 15);
    ck_assert_uint_eq(room_at(&g, 5).n_fitting, 25);
}
END_TEST

START_TEST(policies_that_are_no_longer_seen_promise_no_room)
{
    struct queue_facts facts = {.policies_known = true, .policy_sight = POLICIES_UNSEEN};
    struct restore_gauge g = {.facts = &facts};
    ck_assert_uint_eq(room_at(&g, 0).n_to_take, 1);
}
END_TEST

START_TEST(a_refusal_halves_the_capacity_unless_the_queue_is_empty)
{
    struct restore_gauge g = {.facts = &(struct queue_facts){0}};
    restore_gauge_count(&g, 40);
    ck_assert(restore_gauge_refuse(&g));
    ck_assert_uint_eq(room_at(&g, 0).n_fitting, 15);
    ck_assert(!restore_gauge_refuse(&g));
}
END_TEST

START_TEST(a_starved_mover_uses_headroom_only_while_workers_take_jobs)
{
    struct queue_facts facts = {.policies_known = true, .max_length = {true, 100}};
    struct restore_gauge g = {.facts = &facts};
    restore_gauge_count(&g, 81);
    ck_assert_uint_eq(restore_room(&g, RESTORE_STARVED_AFTER).n_to_take, 0);
    ck_assert_uint_eq(room_at(&g, 80).n_to_take, 0);
    ck_assert_uint_eq(restore_room(&g, RESTORE_STARVED_AFTER).n_to_take, 10);
    restore_gauge_publish(&g, 0);
    restore_gauge_count(&g, 90);
    ck_assert_uint_eq(restore_room(&g, RESTORE_STARVED_AFTER).n_to_take, 0);
}
END_TEST

START_TEST(no_copy_enters_the_last_quarter_of_a_queue_that_may_drop_jobs)
{
    const struct queue_facts queues[] = {
        {.policies_known = true, .max_length = {true, 100}, .drops_head = true},
        {.policies_known = true, .policy_sight = POLICIES_UNSEEN},
    };
    for (size_t i = 0; i < ARRAY_SIZE(queues); i++) {
        struct restore_gauge g = {.facts = &queues[i]};
        for (uint64_t ready = 100; ready >= 75; ready--) {
            ck_assert_uint_eq(room_at(&g, ready).n_fitting, 0);
            ck_assert_uint_eq(restore_room(&g, 3600 * MONO_S).n_to_take, 0);
        }
        ck_assert_uint_eq(room_at(&g, 65).n_fitting, 10);
        ck_assert_uint_eq(restore_room(&g, RESTORE_STARVED_AFTER).n_to_take, 5);
    }
}
END_TEST

START_TEST(no_limit_is_exceeded_and_an_empty_queue_gets_a_job)
{
    for (unsigned i = 0; i < 40; i++) {
        uint64_t limit = i / 4;
        struct queue_facts facts = {.policies_known = (i & 1) != 0,
                                    .max_length = {true, (int64_t)limit}};
        struct restore_gauge g = {.facts = &facts, .is_command = (i & 2) != 0};
        for (uint64_t ready = limit + 3; ready-- > 0;) {
            restore_gauge_count(&g, ready);
            struct restore_room room = restore_room(&g, RESTORE_STARVED_AFTER);
            ck_assert_uint_le(room.n_to_take, room.n_fitting);
            ck_assert(room.n_fitting == 0 || ready + room.n_fitting <= limit);
        }
        ck_assert(limit == 0 || room_at(&g, 0).n_to_take > 0);
    }
}
END_TEST

START_TEST(with_a_limit_in_bytes_the_daemon_waits_for_an_empty_queue)
{
    struct queue_facts facts = {.policies_known = true, .max_length_bytes = {true, 1000}};
    struct restore_gauge g = {.facts = &facts};
    ck_assert_uint_eq(room_at(&g, 50).n_fitting, 0);
    ck_assert_uint_eq(room_at(&g, 1).n_fitting, 0);
    ck_assert(!room_at(&g, 1).lacks_bytes);
    ck_assert_uint_eq(room_at(&g, 0).n_to_take, 1);
    ck_assert_uint_eq(room_at(&g, 0).bytes, 1000);
}
END_TEST

START_TEST(a_command_counts_bytes_from_an_empty_queue)
{
    struct queue_facts facts = {.max_length_bytes = {true, 1000}};
    struct restore_gauge g = {.facts = &facts, .is_command = true};
    ck_assert(room_at(&g, 1).lacks_bytes);
    ck_assert_uint_eq(room_at(&g, 0).bytes, 1000);
    restore_gauge_publish(&g, 300);
    ck_assert_uint_eq(room_at(&g, 1).bytes, 700);
    ck_assert_uint_eq(room_at(&g, 0).bytes, 1000);
    g.intake_rejects = true;
    ck_assert_uint_eq(room_at(&g, 1).bytes, UINT64_MAX);
}
END_TEST

START_TEST(pauses_grow_from_a_millisecond_to_a_second)
{
    ck_assert_int_eq(restore_pause_for(0), MONO_MS);
    ck_assert_int_eq(restore_pause_for(80 * MONO_MS), 10 * MONO_MS);
    ck_assert_int_eq(restore_pause_for(60 * MONO_S), MONO_S);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_queue_without_limits_takes_everything,
                                  producers_keep_half_of_a_known_limit,
                                  an_unseen_policy_allows_only_a_depth_that_was_seen,
                                  policies_that_are_no_longer_seen_promise_no_room,
                                  a_refusal_halves_the_capacity_unless_the_queue_is_empty,
                                  a_starved_mover_uses_headroom_only_while_workers_take_jobs,
                                  no_limit_is_exceeded_and_an_empty_queue_gets_a_job,
                                  no_copy_enters_the_last_quarter_of_a_queue_that_may_drop_jobs,
                                  with_a_limit_in_bytes_the_daemon_waits_for_an_empty_queue,
                                  a_command_counts_bytes_from_an_empty_queue,
                                  pauses_grow_from_a_millisecond_to_a_second,
                                  NULL};
    return suite_of("restore_room", tests);
}
