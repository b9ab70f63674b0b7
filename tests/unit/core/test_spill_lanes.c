/* Which jobs leave the window, and for which lane. */
#include "base/rng.h"
#include "core/spill/lanes.h"
#include "lib/testmain.h"

#include <math.h>
#include <string.h>

static unsigned choose(const struct spill_view *view, double estimate_ms, mono_t arrived_at,
                       unsigned from)
{
    return spill_choose(view, &(struct spill_job){estimate_ms, arrived_at, from, false});
}

START_TEST(estimates_have_their_lanes)
{
    ck_assert_str_eq(spill_lane_name(spill_lane_of(0)), "8ms");
    ck_assert_str_eq(spill_lane_name(spill_lane_of(7.9)), "8ms");
    ck_assert_str_eq(spill_lane_name(spill_lane_of(8)), "32ms");
    ck_assert_str_eq(spill_lane_name(spill_lane_of(30000)), "33s");
    ck_assert_str_eq(spill_lane_name(spill_lane_of((double)INFINITY)), "longer");
    ck_assert_str_eq(spill_lane_name(spill_lane_of(-1)), "unknown");
    ck_assert_uint_eq(spill_lane_of((double)NAN), SPILL_UNKNOWN);
    ck_assert_str_eq(spill_lane_name(SPILL_LATE), "late");
    for (unsigned lane = 0; lane < SPILL_LANES; lane++) {
        ck_assert_uint_eq(spill_lane_of(spill_lane_typical_ms(lane)),
                          lane < SPILL_SIZED_LANES ? lane : SPILL_UNKNOWN);
        for (unsigned other = 0; other < lane; other++)
            ck_assert_str_ne(spill_lane_name(lane), spill_lane_name(other));
    }
}
END_TEST

START_TEST(the_quotas_count_before_the_window_is_full)
{
    ck_assert(!spill_is_filling(2999, 4000));
    ck_assert(spill_is_filling(3000, 4000));
    ck_assert(spill_is_filling(1, 1));
    ck_assert_uint_eq(spill_quotas(60), 60);
}
END_TEST

START_TEST(only_a_crowded_window_begins_to_spill)
{
    struct spill_view view = {0};
    unsigned own = spill_lane_of(1000);
    view.lanes[own].n_kept = 1000;
    ck_assert_uint_eq(choose(&view, 1000, 0, SPILL_NOWHERE), SPILL_NOWHERE);
    view.is_crowded = true;
    ck_assert_uint_eq(choose(&view, 1000, 0, SPILL_NOWHERE), own);
    ck_assert_uint_eq(choose(&view, 1, 0, SPILL_NOWHERE), SPILL_NOWHERE);
    view.lanes[own].n_kept = SPILL_QUOTA - 1;
    ck_assert_uint_eq(choose(&view, 1000, 0, SPILL_NOWHERE), SPILL_NOWHERE);
}
END_TEST

START_TEST(a_job_queues_behind_older_ones_of_its_size_only)
{
    struct spill_view view = {0};
    unsigned own = spill_lane_of(1000);
    view.lanes[own] = (struct spill_lane){.has_backlog = true, .newest_at = 10 * MONO_S};
    ck_assert_uint_eq(choose(&view, 1000, 11 * MONO_S, SPILL_NOWHERE), own);
    ck_assert_uint_eq(choose(&view, 1000, 9 * MONO_S, SPILL_NOWHERE), SPILL_NOWHERE);
    view.is_crowded = true;
    ck_assert_uint_eq(choose(&view, 1000, 9 * MONO_S, SPILL_NOWHERE), SPILL_LATE);
}
END_TEST

START_TEST(a_redelivered_job_stays_ahead_of_its_lane_while_its_quota_has_room)
{
    struct spill_view view = {.is_crowded = true};
    struct spill_job job = {.estimate_ms = 1000, .from = SPILL_NOWHERE, .is_redelivered = true};
    unsigned own = spill_lane_of(job.estimate_ms);
    view.lanes[own] = (struct spill_lane){.has_backlog = true, .n_kept = SPILL_QUOTA - 1};
    ck_assert_uint_eq(spill_choose(&view, &job), SPILL_NOWHERE);
    ck_assert_uint_eq(choose(&view, job.estimate_ms, 0, SPILL_NOWHERE), own);
    view.lanes[own].n_kept = SPILL_QUOTA;
    ck_assert_uint_eq(spill_choose(&view, &job), own);
}
END_TEST

START_TEST(a_job_leaves_a_lane_only_if_it_blocks_shorter_ones)
{
    struct spill_view view = {0};
    ck_assert_uint_eq(choose(&view, 1e6, 0, 0), SPILL_NOWHERE);
    ck_assert_uint_eq(choose(&view, 1e6, 0, SPILL_UNKNOWN), SPILL_NOWHERE);
    for (unsigned i = 0; i < SPILL_LANES; i++)
        view.lanes[i].has_backlog = true;
    ck_assert_uint_eq(choose(&view, spill_lane_typical_ms(5), 0, 3), 5);
    ck_assert_uint_eq(choose(&view, spill_lane_typical_ms(4), 0, 3), SPILL_NOWHERE);
    ck_assert_uint_eq(choose(&view, spill_lane_typical_ms(0), 0, 3), SPILL_NOWHERE);
    ck_assert_uint_eq(choose(&view, -1, 0, 3), SPILL_NOWHERE);
    ck_assert_uint_eq(choose(&view, 1, 0, SPILL_UNKNOWN), 0);
    ck_assert_uint_eq(choose(&view, 1, 0, SPILL_LATE), SPILL_NOWHERE);
}
END_TEST

/* ---- many jobs, whose estimates change at random ---- */

enum { JOBS = 2000 };

struct world {
    struct rng rng;
    struct spill_view view;
    mono_t arrived_at[JOBS];
    uint16_t visited[JOBS];            /* a bit for each lane */
    uint16_t queue[SPILL_LANES][JOBS]; /* no job enters a lane twice, so it need not wrap */
    unsigned first[SPILL_LANES], end[SPILL_LANES];
    unsigned n_moves, n_late, n_kept;
};

static void judge(struct world *w, uint16_t job, unsigned from)
{
    double estimate_ms = rng_next(&w->rng) % 5 == 0 ? -1 : exp(rng_unit(&w->rng) * 15);
    unsigned to = choose(&w->view, estimate_ms, w->arrived_at[job], from);
    w->n_kept += to == SPILL_NOWHERE;
    if (to == SPILL_NOWHERE)
        return;
    ck_assert_msg((w->visited[job] >> to & 1) == 0, "job %u is back in lane %u", job, to);
    if (to != SPILL_LATE && w->first[to] < w->end[to])
        ck_assert_int_ge(w->arrived_at[job], w->arrived_at[w->queue[to][w->end[to] - 1]]);
    w->visited[job] |= (uint16_t)(1u << to);
    w->queue[to][w->end[to]++] = job;
    w->view.lanes[to].has_backlog = true;
    if (w->arrived_at[job] > w->view.lanes[to].newest_at)
        w->view.lanes[to].newest_at = w->arrived_at[job];
    w->n_moves += from != SPILL_NOWHERE;
    w->n_late += to == SPILL_LATE;
}

static void take_one(struct world *w)
{
    unsigned lane = (unsigned)(rng_next(&w->rng) % SPILL_LANES);
    if (w->first[lane] == w->end[lane])
        return;
    uint16_t job = w->queue[lane][w->first[lane]++];
    w->view.lanes[lane].has_backlog = w->first[lane] < w->end[lane];
    judge(w, job, lane);
}

START_TEST(lanes_keep_their_order_and_no_job_circles)
{
    static struct world w;
    unsigned n_moves = 0, n_late = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        memset(&w, 0, sizeof w);
        w.rng = (struct rng){seed};
        for (unsigned job = 0; job < JOBS; job++) {
            w.arrived_at[job] = job * MONO_S;
            w.view.is_crowded = rng_next(&w.rng) % 2 == 0;
            w.view.lanes[rng_next(&w.rng) % SPILL_LANES].n_kept =
                (uint32_t)(rng_next(&w.rng) % 4) * SPILL_QUOTA / 2;
            judge(&w, (uint16_t)job, SPILL_NOWHERE);
            for (uint64_t n = rng_next(&w.rng) % (2 + seed % 4); n > 0; n--)
                take_one(&w);
        }
        for (unsigned n = 0; w.n_kept < JOBS && n < 1000 * JOBS; n++)
            take_one(&w);
        ck_assert_uint_eq(w.n_kept, JOBS);
        n_moves += w.n_moves;
        n_late += w.n_late;
    }
    ck_assert(n_late > 0 && n_moves > n_late);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        estimates_have_their_lanes,
        the_quotas_count_before_the_window_is_full,
        only_a_crowded_window_begins_to_spill,
        a_job_queues_behind_older_ones_of_its_size_only,
        a_redelivered_job_stays_ahead_of_its_lane_while_its_quota_has_room,
        a_job_leaves_a_lane_only_if_it_blocks_shorter_ones,
        lanes_keep_their_order_and_no_job_circles,
        NULL};
    return suite_of("spill_lanes", tests);
}
