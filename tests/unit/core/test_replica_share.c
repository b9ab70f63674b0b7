#include "core/replica/share.h"

#include "lib/testmain.h"

enum { WINDOW = 4000, N = 3 };

#define STEP (250 * MONO_MS)

/* Replicas on one queue. Each sees what the others had one step ago. */
struct model {
    struct {
        uint32_t slots, held;
        double per_slot_s,
            owed; /* jobs that a slot finishes per second; the fraction that is under way */
        uint64_t finished, given_back;
        struct share share;
        struct replica_load told;
    } r[N];
    uint32_t ready;
    mono_t now;
};

static uint32_t least(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

static uint32_t limit_of(const struct model *m, int i)
{
    return m->r[i].slots == 0 ? 0 : m->r[i].share.cap > 0 ? m->r[i].share.cap : WINDOW;
}

static struct replica_load load_of(const struct model *m, int i)
{
    uint32_t held = m->r[i].held, limit = limit_of(m, i);
    return (struct replica_load){.slots = m->r[i].slots,
                                 .held = held,
                                 .waiting = held - least(held, m->r[i].slots),
                                 .room = limit - least(limit, held),
                                 .capped = m->r[i].share.cap > 0,
                                 .done = m->r[i].share.done,
                                 .busy_s = m->r[i].share.busy_s};
}

/* RabbitMQ serves the consumers in turn. */
static void deliver(struct model *m)
{
    for (uint32_t before = 0; before != m->ready;) {
        before = m->ready;
        for (int i = 0; i < N && m->ready > 0; i++) {
            bool takes = m->r[i].held < limit_of(m, i);
            m->r[i].held += takes;
            m->ready -= takes;
        }
    }
}

static void work(struct model *m, int i)
{
    uint32_t busy = least(m->r[i].held, m->r[i].slots);
    m->r[i].owed += busy * m->r[i].per_slot_s / 4;
    uint32_t n = least((uint32_t)m->r[i].owed, m->r[i].held);
    m->r[i].owed -= n;
    m->r[i].held -= n;
    m->r[i].finished += n;
    share_measure(&m->r[i].share, m->r[i].finished, busy, m->now);
}

static void step(struct model *m)
{
    m->now += STEP;
    deliver(m);
    for (int i = 0; i < N; i++) {
        struct replica_load others[] = {m->r[(i + 1) % N].told, m->r[(i + 2) % N].told};
        work(m, i);
        struct share_view view = {load_of(m, i), WINDOW, others, N - 1};
        uint32_t n = share_decide(&m->r[i].share, &view, m->now);
        ck_assert_uint_le(n, view.own.waiting);
        m->r[i].held -= n;
        m->r[i].given_back += n;
        m->ready += n;
    }
    deliver(m);
    for (int i = 0; i < N; i++)
        m->r[i].told = load_of(m, i);
}

static void run(struct model *m, unsigned seconds)
{
    for (unsigned i = 0; i < 4 * seconds; i++)
        step(m);
}

START_TEST(a_replica_that_is_alone_keeps_its_window)
{
    struct model m = {.r = {{.slots = 1, .per_slot_s = 4}}, .ready = 100000};
    run(&m, 60);
    ck_assert_uint_eq(m.r[0].held, WINDOW);
    ck_assert_uint_eq(m.r[0].given_back, 0);
}
END_TEST

START_TEST(late_workers_get_their_part_of_a_backlog)
{
    struct model m = {.r = {{.slots = 1, .per_slot_s = 4}, {.per_slot_s = 4}}, .ready = 200};
    run(&m, 1);
    m.r[1].slots = 9;
    run(&m, 7);
    ck_assert_uint_eq(m.r[0].finished + m.r[1].finished, 200);
    ck_assert_uint_le(m.r[0].given_back + m.r[1].given_back, 200);
}
END_TEST

START_TEST(a_deep_backlog_is_held_in_proportion_to_what_gets_done)
{
    struct model m = {.r = {{.slots = 4, .per_slot_s = 10}, {.slots = 4, .per_slot_s = 100}},
                      .ready = 1000000};
    run(&m, 300);
    ck_assert_uint_eq(m.r[1].held, WINDOW);
    ck_assert_uint_ge(m.r[0].held, 280);
    ck_assert_uint_le(m.r[0].held, 560);
}
END_TEST

START_TEST(equal_replicas_move_nothing)
{
    struct model m = {.ready = 20000};
    for (int i = 0; i < N; i++) {
        m.r[i].slots = 4;
        m.r[i].per_slot_s = 20;
    }
    run(&m, 90);
    for (int i = 0; i < N; i++)
        ck_assert_uint_eq(m.r[i].held + m.r[i].given_back, 0);
}
END_TEST

START_TEST(an_excess_that_is_soon_cleared_stays)
{
    struct replica_load idle = {.slots = 4, .room = WINDOW};
    struct share_view view = {
        {.slots = 4, .held = 300, .waiting = 296, .done = 10000, .busy_s = 40}, WINDOW, &idle, 1};
    struct share s = {0};
    for (mono_t now = 0; now < 5 * MONO_S; now += STEP)
        ck_assert_uint_eq(share_decide(&s, &view, now) + s.cap, 0);
}
END_TEST

START_TEST(stuck_workers_keep_only_what_they_have)
{
    struct model m = {.r = {{.slots = 2}, {.per_slot_s = 10}}, .ready = 500};
    run(&m, 2);
    m.r[1].slots = 2;
    run(&m, 40);
    ck_assert_uint_eq(m.r[0].held, 2);
    ck_assert_uint_eq(m.r[1].finished, 498);
}
END_TEST

START_TEST(the_cap_ends_with_the_other_replica_or_the_backlog)
{
    struct model m = {.r = {{.slots = 1, .per_slot_s = 4}, {.slots = 9, .per_slot_s = 4}},
                      .ready = 1000};
    run(&m, 3);
    ck_assert_uint_gt(m.r[0].share.cap, 0);
    struct model left = m;
    left.r[1].slots = 0;
    run(&left, 1);
    ck_assert_uint_eq(left.r[0].share.cap, 0);
    run(&m, 45);
    ck_assert_uint_eq(m.r[0].share.cap + m.r[1].share.cap, 0);
}
END_TEST

START_TEST(replicas_do_not_all_stay_capped)
{
    struct model m = {.r = {{.slots = 1, .per_slot_s = 1, .share.cap = 2},
                            {.slots = 1, .per_slot_s = 1, .share.cap = 2}},
                      .ready = 100000};
    run(&m, 10);
    ck_assert_uint_ge(m.r[0].held + m.r[1].held, WINDOW);
}
END_TEST

START_TEST(nothing_is_given_to_a_replica_without_room)
{
    struct replica_load full = {.slots = 9, .held = 100, .waiting = 91};
    struct share_view view = {{.slots = 1, .held = 1000, .waiting = 999}, WINDOW, &full, 1};
    struct share s = {0};
    for (mono_t now = 0; now < 5 * MONO_S; now += STEP)
        ck_assert_uint_eq(share_decide(&s, &view, now), 0);
    ck_assert_uint_eq(s.cap, 110);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_replica_that_is_alone_keeps_its_window,
                                  late_workers_get_their_part_of_a_backlog,
                                  a_deep_backlog_is_held_in_proportion_to_what_gets_done,
                                  equal_replicas_move_nothing,
                                  an_excess_that_is_soon_cleared_stays,
                                  stuck_workers_keep_only_what_they_have,
                                  the_cap_ends_with_the_other_replica_or_the_backlog,
                                  replicas_do_not_all_stay_capped,
                                  nothing_is_given_to_a_replica_without_room,
                                  NULL};
    return suite_of("replica_share", tests);
}
