#include "core/pipeline/deadlines.h"

#include "lib/testmain.h"

#include <math.h>

#define MINUTE (60 * MONO_S)

static const struct deadlines_job mail = {MONO_NEVER, 100, 0};
static const struct deadlines_job export = {MONO_NEVER, 2000, 0};
static const struct deadlines_job expiring_export = {MINUTE, 2000, 0};
static const struct deadlines_job unknown = {MONO_NEVER, -1, 0};

/* A work queue with two slots, which has just been found empty. */
struct flow {
    struct deadlines d;
    struct deadlines_facts facts;
    uint64_t n;
    mono_t now;
};

static struct flow started(void)
{
    struct flow f = {.facts = {.slots = 2, .queue_ttl = MONO_NEVER}, .now = 1000 * MONO_S};
    deadlines_init(&f.d);
    return f;
}

static struct flow idle(void)
{
    struct flow f = started();
    deadlines_drained(&f.d, 0, f.now);
    return f;
}

static enum deadlines_place choose(struct flow *f, struct deadlines_job job)
{
    deadlines_follow(&f->d, &f->facts, f->now);
    return deadlines_choose(&f->d, job, f->now);
}

/* Returns the job's number. It has the level `usual` unless its deadline needs another. */
static uint64_t publish(struct flow *f, struct deadlines_job job, enum deadlines_place usual)
{
    enum deadlines_place needed = choose(f, job);
    deadlines_published(&f->d, ++f->n, job, needed == DEADLINES_ANY ? usual : needed,
                        needed == DEADLINES_FIRST && usual != DEADLINES_FIRST, f->now);
    return f->n;
}

static void add_backlog(struct flow *f, unsigned n_exports)
{
    while (n_exports-- > 0)
        publish(f, export, DEADLINES_LAST);
}

START_TEST(mails_overtake_until_a_quarter_of_the_life_is_used)
{
    struct flow f = idle();
    unsigned n = 0;
    publish(&f, expiring_export, DEADLINES_LAST);
    for (; choose(&f, mail) == DEADLINES_ANY; n++)
        publish(&f, mail, DEADLINES_FIRST);
    ck_assert_uint_eq(n, 240); /* 2 s until a worker is free, and 13 s for the work */
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
}
END_TEST

START_TEST(age_makes_a_job_tight_and_its_expiry_ends_that)
{
    struct flow f = idle();
    publish(&f, expiring_export, DEADLINES_LAST);
    f.now += 13 * MONO_S;
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    f.now += 47 * MONO_S;
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(a_later_report_of_the_last_level_shows_that_a_job_has_started)
{
    struct flow f = idle();
    publish(&f, expiring_export, DEADLINES_LAST);
    uint64_t ahead = publish(&f, mail, DEADLINES_FIRST);
    f.now += 20 * MONO_S;
    uint64_t of_higher_rank =
        publish(&f, (struct deadlines_job){MONO_NEVER, 100, 1}, DEADLINES_LAST);
    uint64_t behind = publish(&f, mail, DEADLINES_FIRST);
    deadlines_reported(&f.d, ahead, f.now);
    deadlines_reported(&f.d, of_higher_rank, f.now);
    ck_assert(deadlines_are_tight(&f.d, f.now));
    deadlines_reported(&f.d, behind, f.now);
    ck_assert(!deadlines_are_pending(&f.d, f.now));
}
END_TEST

START_TEST(a_tight_job_goes_first_and_holds_nothing_back)
{
    struct flow f = idle();
    add_backlog(&f, 1000);
    ck_assert_int_eq(choose(&f, expiring_export), DEADLINES_FIRST);
    publish(&f, expiring_export, DEADLINES_LAST);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(only_a_little_work_is_saved_until_the_queue_is_empty)
{
    for (uint32_t n_peers = 0; n_peers <= 1; n_peers++) {
        struct flow f = idle();
        f.facts.n_peers = n_peers;
        for (unsigned round = 0; round < 2; round++) {
            unsigned n = 0;
            add_backlog(&f, 1000);
            for (; choose(&f, expiring_export) == DEADLINES_FIRST; n++)
                publish(&f, expiring_export, DEADLINES_LAST);
            ck_assert_uint_eq(n, 10); /* 1 % of the backlog */
            ck_assert_int_eq(choose(&f, expiring_export), DEADLINES_LAST);
            deadlines_drained(&f.d, 0, f.now);
        }
    }
}
END_TEST

START_TEST(a_job_that_could_expire_at_the_head_does_not_jump_there)
{
    struct flow f = idle();
    struct deadlines_job brief = {MONO_S, 100, 0};
    add_backlog(&f, 2);
    ck_assert_int_eq(choose(&f, brief), DEADLINES_LAST);
    deadlines_drained(&f.d, 0, f.now); /* they run */
    ck_assert_int_eq(choose(&f, brief), DEADLINES_LAST);
    f.now += 2 * MONO_S;
    ck_assert_int_eq(choose(&f, brief), DEADLINES_ANY);
}
END_TEST

START_TEST(each_unknown_job_takes_a_slot_for_ever)
{
    struct flow f = idle();
    publish(&f, unknown, DEADLINES_LAST);
    publish(&f, expiring_export, DEADLINES_LAST);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
    publish(&f, unknown, DEADLINES_LAST);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    ck_assert(!deadlines_are_surely_tight(&f.d, HUGE_VAL, f.now));
}
END_TEST

START_TEST(without_deadlines_nothing_is_held_back)
{
    struct flow f = idle();
    f.facts.n_peers = 2;
    for (unsigned i = 0; i < 100; i++)
        publish(&f, unknown, DEADLINES_LAST);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(inherited_jobs_are_tight_until_they_have_started)
{
    struct flow f = started();
    f.facts.has_inherited = true;
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    deadlines_reported(&f.d, publish(&f, mail, DEADLINES_FIRST), f.now);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(a_new_deadline_goes_first_until_the_replicas_can_have_heard_of_it)
{
    struct flow f = idle();
    f.facts.n_peers = 1;
    ck_assert_int_eq(choose(&f, expiring_export), DEADLINES_FIRST);
    publish(&f, expiring_export, DEADLINES_LAST);
    ck_assert_uint_eq(deadlines_announce(&f.d, f.now).shortest_ms, 45000);
    f.now += 2 * MONO_S;
    ck_assert_int_eq(choose(&f, expiring_export), DEADLINES_ANY);
}
END_TEST

START_TEST(the_jobs_of_a_replica_stay_tight_when_it_has_left)
{
    struct flow f = idle();
    f.facts.n_peers = 1;
    f.facts.peers = (struct deadlines_news){.shortest_ms = 60000, .work_ms = 40000, .age_ms = 1};
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    f.facts.n_peers = 0;
    f.facts.peers = (struct deadlines_news){0};
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    deadlines_drained(&f.d, 0, f.now);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(a_new_replica_learns_the_age_of_the_backlog_from_the_others)
{
    for (uint32_t age_s = 60; age_s <= 1200; age_s += 1140) {
        struct flow f = started();
        f.now += 1000 * MONO_S;
        f.facts.queue_ttl = 60 * MINUTE;
        f.facts.n_peers = 1;
        f.facts.peers.age_ms = 1000 * age_s;
        ck_assert_int_eq(choose(&f, mail), age_s < 900 ? DEADLINES_ANY : DEADLINES_LAST);
    }
}
END_TEST

START_TEST(jobs_overtake_only_while_the_backlog_fits_into_a_quarter_of_the_patience)
{
    struct flow f = idle();
    f.facts.patience = 4 * MINUTE;
    add_backlog(&f, 50); /* 2 s until a worker is free, and 50 s for the work */
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
    f.now += 10 * MONO_S;
    ck_assert_int_eq(choose(&f, mail), DEADLINES_LAST);
    ck_assert_int_eq(choose(&f, expiring_export), DEADLINES_LAST);
    ck_assert(deadlines_are_surely_tight(&f.d, HUGE_VAL, f.now) &&
              !deadlines_are_pending(&f.d, f.now));

    deadlines_reported(&f.d, publish(&f, mail, DEADLINES_FIRST), f.now);
    ck_assert_int_eq(choose(&f, mail), DEADLINES_ANY);
}
END_TEST

START_TEST(a_crash_can_repeat_a_hundredth_of_a_life_or_half_a_second_for_each_slot)
{
    struct deadlines d;
    deadlines_init(&d);
    deadlines_follow(&d, &(struct deadlines_facts){.slots = 4, .queue_ttl = MONO_NEVER}, MONO_S);
    ck_assert(!deadlines_await_confirms(&d, 10 * MONO_S, 2000));
    ck_assert(deadlines_await_confirms(&d, 10 * MONO_S, 2001));
    ck_assert(!deadlines_await_confirms(&d, 60 * MINUTE, 144000));
    ck_assert(deadlines_await_confirms(&d, 60 * MINUTE, 144001));
    ck_assert(!deadlines_await_confirms(&d, MONO_NEVER, 1e15));
    deadlines_follow(&d, &(struct deadlines_facts){.queue_ttl = MONO_NEVER, .n_peers = 1}, MONO_S);
    ck_assert(!deadlines_await_confirms(&d, 10 * MONO_S, 1e15));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        mails_overtake_until_a_quarter_of_the_life_is_used,
        age_makes_a_job_tight_and_its_expiry_ends_that,
        a_later_report_of_the_last_level_shows_that_a_job_has_started,
        a_tight_job_goes_first_and_holds_nothing_back,
        only_a_little_work_is_saved_until_the_queue_is_empty,
        a_job_that_could_expire_at_the_head_does_not_jump_there,
        each_unknown_job_takes_a_slot_for_ever,
        without_deadlines_nothing_is_held_back,
        inherited_jobs_are_tight_until_they_have_started,
        a_new_deadline_goes_first_until_the_replicas_can_have_heard_of_it,
        the_jobs_of_a_replica_stay_tight_when_it_has_left,
        a_new_replica_learns_the_age_of_the_backlog_from_the_others,
        jobs_overtake_only_while_the_backlog_fits_into_a_quarter_of_the_patience,
        a_crash_can_repeat_a_hundredth_of_a_life_or_half_a_second_for_each_slot,
        NULL};
    return suite_of("deadlines", tests);
}
