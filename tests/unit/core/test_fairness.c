/* Fair share and the limits for kinds, through the broker, and the lanes that keep a crowd apart. */
#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/spill/crowds.h"
#include "lib/brokers.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

enum { MOST_RUNNING = 64 };

/* A job's payload is the first letter of its tenant, and then its kind, which is one letter and also its key. */
struct world {
    struct hb_broker *b;
    mono_t now;
    unsigned n_notified;
    struct hb_settlement running[MOST_RUNNING];
    char names[MOST_RUNNING][3];
    size_t n_running;
};

static void on_available(void *ctx)
{
    ((struct world *)ctx)->n_notified++;
}

static void start_world(struct world *w, enum hb_order order)
{
    struct hb_broker_options o;
    hb_broker_options_init(&o);
    o.order = order;
    o.max_messages = 0;
    *w = (struct world){0};
    w->b = hb_broker_new(&o, &(struct hb_broker_events){.available = on_available, .ctx = w});
    ck_assert_ptr_nonnull(w->b);
}

static void end_world(struct world *w)
{
    ck_assert_pstr_eq(hb_broker_check(w->b), NULL);
    hb_broker_free(w->b);
}

/* The kind "s" is short. A job with `handle` has an owner. */
static void submit_one(struct world *w, const char *tenant, char kind, uint8_t rank, int64_t ttl_ns,
                       struct hb_message **handle)
{
    char payload[] = {tenant[0] != '\0' ? tenant[0] : '-', kind, '\0'};
    struct hb_submission s = message(payload);
    s.key = k(payload + 1);
    s.estimate_ms = kind == 's' ? 10 : 1000;
    s.ttl_ns = ttl_ns;
    s.owner = handle != NULL ? w : NULL;
    struct broker_extras extras = {.rank = rank, .tenant = text_of(tenant)};
    if (broker_submit_with(w->b, &s, extras, ++w->now, NULL, handle) != HB_BROKER_OK)
        ck_abort_msg("a job was refused");
}

static void submit(struct world *w, const char *tenant, char kind, unsigned n)
{
    while (n-- > 0)
        submit_one(w, tenant, kind, 0, 0, NULL);
}

/* Returns the job's payload, or "". */
static const char *pull(struct world *w)
{
    struct hb_delivery d;
    if (w->n_running == MOST_RUNNING ||
        hb_broker_pull_unleased(w->b, 1, w->now, &d) != HB_BROKER_OK)
        return "";
    w->running[w->n_running] = settlement_of(&d, 1);
    memcpy(w->names[w->n_running], d.payload.p, 2);
    return w->names[w->n_running++];
}

static const char *pull_some(struct world *w, unsigned n)
{
    static char all[3 * MOST_RUNNING + 1];
    size_t length = 0;
    all[0] = '\0';
    for (const char *name; n-- > 0 && (name = pull(w))[0] != '\0';)
        length += (size_t)snprintf(all + length, sizeof all - length, "%s%s", length > 0 ? " " : "",
                                   name);
    return all;
}

static void settle(struct world *w, size_t i,
                   int (*how)(struct hb_broker *, const struct hb_settlement *, int64_t))
{
    if (how(w->b, &w->running[i], ++w->now) != HB_BROKER_OK)
        ck_abort_msg("a settlement was refused");
    w->n_running--;
    w->running[i] = w->running[w->n_running];
    memmove(w->names[i], w->names[w->n_running], sizeof w->names[i]);
}

static void keep(struct world *w, size_t i, mono_t until)
{
    struct hb_delivery d = {.id = w->running[i].id, .token = w->running[i].token};
    broker_keep_until(w->b, &d, until);
}

static struct text whole_key(struct hb_key key)
{
    return (struct text){key.p, key.n};
}

/* Limits the kind "l"; a negative number lifts the limit. */
static void limit(struct world *w, int most)
{
    struct kind_limit limits[] = {{text_of("zz"), 0}, {text_of("l"), (uint32_t)most}};
    ck_assert_int_eq(broker_set_limits(w->b, limits, most >= 0 ? 2 : 1, whole_key), HB_BROKER_OK);
}

START_TEST(a_free_slot_goes_to_the_tenant_with_the_fewest_running_jobs)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    submit(&w, "noisy", 's', 100);
    ck_assert_str_eq(pull_some(&w, 2), "ns ns");
    submit(&w, "a", 'l', 3);
    submit(&w, "b", 'l', 1);
    ck_assert_str_eq(pull_some(&w, 6), "al bl al ns al ns");
    end_world(&w);
}
END_TEST

START_TEST(one_worker_serves_the_tenants_in_turn)
{
    struct world w;
    start_world(&w, HB_ORDER_FIFO);
    submit(&w, "", 's', 3); /* from before the option was set */
    ck_assert_str_eq(pull(&w), "-s");
    submit(&w, "a", 's', 2);
    submit(&w, "b", 's', 2);
    for (const char *next = "ab-ab-"; *next != '\0'; next++) {
        settle(&w, 0, hb_broker_ack);
        ck_assert_int_eq(pull(&w)[0], *next);
    }
    end_world(&w);
}
END_TEST

START_TEST(short_jobs_go_first_within_a_tenant_and_priorities_before_tenants)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    submit(&w, "a", 'l', 1);
    submit(&w, "a", 's', 1);
    submit_one(&w, "b", 'l', 1, 0, NULL);
    submit_one(&w, "b", 'l', 1, 0, NULL);
    ck_assert_str_eq(pull_some(&w, 9), "bl bl as al");
    end_world(&w);
}
END_TEST

START_TEST(tenants_are_forgotten_with_their_last_job)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    for (unsigned i = 0; i < 100000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        submit(&w, name, 's', 1);
        if (i >= 100 && pull(&w)[0] != '\0')
            settle(&w, 0, hb_broker_ack);
    }
    ck_assert_uint_eq(broker_tenants(w.b)->n, 100);
    ck_assert_uint_eq(broker_tenants(w.b)->n_cells, 128);
    end_world(&w);
}
END_TEST

START_TEST(tenants_beyond_the_limit_share_pools_and_a_flood_among_them_takes_one_turn)
{
    enum { TENANTS = 5000, PLACES = TENANTS_MOST + TENANTS_POOLS };
    struct world w;
    unsigned n_by_letter[UINT8_MAX + 1] = {0};
    start_world(&w, HB_ORDER_SEPT);
    for (unsigned i = 0; i < TENANTS; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        submit(&w, name, 'l', 1);
    }
    submit(&w, "flood", 's', 3000);
    ck_assert_uint_eq(broker_tenants(w.b)->n, PLACES);
    ck_assert_uint_gt(tenants_find(broker_tenants(w.b), text_of("flood"))->n_jobs, 3000);
    for (unsigned i = 0; i < TENANTS + 3000; i++) {
        n_by_letter[(uint8_t)pull(&w)[0]]++;
        settle(&w, 0, hb_broker_ack);
        ck_assert(i >= PLACES || n_by_letter['f'] <= 1);
    }
    ck_assert(n_by_letter['t'] == TENANTS && broker_tenants(w.b)->n == 0);
    end_world(&w);
}
END_TEST

START_TEST(the_top_tenants_have_the_most_waiting_work)
{
    struct world w;
    const struct tenant *top[2];
    start_world(&w, HB_ORDER_SEPT);
    submit(&w, "a", 's', 50);
    submit(&w, "b", 'l', 3);
    submit(&w, "c", 's', 5);
    ck_assert_str_eq(pull_some(&w, 2), "as bl");
    ck_assert_uint_eq(tenants_top(broker_tenants(w.b), top, 2), 2);
    ck_assert(top[0]->name[0] == 'b' && top[0]->work_ms == 2000 && top[0]->n_running == 1);
    ck_assert(top[1]->name[0] == 'a' && top[1]->work_ms == 490 && top[1]->n_jobs == 50);
    end_world(&w);
}
END_TEST

START_TEST(a_kind_at_its_limit_lets_the_others_pass)
{
    struct world w;
    struct hb_budget budget;
    start_world(&w, HB_ORDER_SEPT);
    limit(&w, 2);
    submit(&w, "", 'l', 5);
    ck_assert_str_eq(pull_some(&w, 9), "-l -l");
    ck_assert(!hb_broker_budget(w.b, w.now, &budget));
    submit(&w, "", 'm', 1);
    ck_assert_str_eq(pull_some(&w, 9), "-m");
    w.n_notified = 0;
    settle(&w, 0, hb_broker_ack);
    ck_assert_uint_eq(w.n_notified, 1);
    ck_assert_str_eq(pull_some(&w, 9), "-l");
    end_world(&w);
}
END_TEST

START_TEST(a_new_limit_counts_the_running_jobs_and_interrupts_none)
{
    struct world w;
    struct kind_usage usage;
    start_world(&w, HB_ORDER_SEPT);
    submit(&w, "", 'l', 9);
    ck_assert_str_eq(pull_some(&w, 3), "-l -l -l");
    limit(&w, 0);
    ck_assert_str_eq(pull_some(&w, 9), "");
    ck_assert(broker_limit_of(w.b, text_of("l"), &usage) && usage.n_running == 3 &&
              usage.n_gated == 6);
    limit(&w, 4);
    ck_assert_str_eq(pull_some(&w, 9), "-l");
    w.n_notified = 0;
    limit(&w, -1);
    ck_assert_uint_eq(w.n_notified, 1);
    ck_assert_str_eq(pull_some(&w, 9), "-l -l -l -l -l");
    end_world(&w);
}
END_TEST

START_TEST(priorities_and_tenants_hold_at_a_limit)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    limit(&w, 0);
    submit(&w, "noisy", 'l', 20);
    submit(&w, "quiet", 'l', 1);
    submit_one(&w, "urgent", 'l', 1, 0, NULL);
    limit(&w, 1);
    for (const char *next = "unqn"; *next != '\0'; next++) {
        ck_assert_int_eq(pull(&w)[0], *next);
        settle(&w, 0, hb_broker_ack);
    }
    end_world(&w);
}
END_TEST

START_TEST(a_waiting_job_of_a_low_priority_does_not_use_up_the_limit)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    limit(&w, 1);
    submit(&w, "low", 'l', 1);
    submit_one(&w, "middle", 's', 5, 0, NULL);
    submit_one(&w, "high", 'l', 9, 0, NULL);
    submit_one(&w, "high", 'l', 9, 0, NULL);
    for (const char *next = "hhml"; *next != '\0'; next++) {
        ck_assert_int_eq(pull(&w)[0], *next);
        settle(&w, 0, hb_broker_ack);
    }
    end_world(&w);
}
END_TEST

START_TEST(a_job_that_is_kept_for_later_costs_its_tenant_no_turn)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    submit(&w, "a", 's', 2);
    submit(&w, "noisy", 's', 9);
    ck_assert_str_eq(pull(&w), "as");
    hb_broker_keep(w.b, &(struct hb_delivery){.id = w.running[0].id, .token = w.running[0].token});
    ck_assert_str_eq(pull(&w), "ns");
    settle(&w, 1, hb_broker_ack);
    ck_assert_str_eq(pull(&w), "as");
    ck_assert_pstr_eq(hb_broker_check(w.b), NULL);
    settle(&w, 0, hb_broker_return);
    end_world(&w);
}
END_TEST

START_TEST(a_kept_job_counts_for_its_limit_only_once_it_is_due)
{
    struct world w;
    start_world(&w, HB_ORDER_SEPT);
    limit(&w, 1);
    submit(&w, "", 'l', 3);
    ck_assert_str_eq(pull_some(&w, 9), "-l");
    keep(&w, 0, 20 * MONO_S);
    limit(&w, 1);
    ck_assert_str_eq(pull_some(&w, 9), "-l");
    ck_assert_int_eq(hb_broker_tick(w.b, w.now), 20 * MONO_S);
    settle(&w, 1, hb_broker_ack);
    w.now = 20 * MONO_S;
    ck_assert_str_eq(pull_some(&w, 9), "");
    settle(&w, 0, hb_broker_ack);
    ck_assert_str_eq(pull_some(&w, 9), "-l");
    keep(&w, 0, 40 * MONO_S);
    end_world(&w);
}
END_TEST

static uint64_t ack_early(struct world *w, size_t i)
{
    uint64_t id = w->running[i].id;
    broker_follow_run(w->b, id, true, w->now);
    settle(w, i, hb_broker_ack);
    return id;
}

START_TEST(a_job_that_is_acked_at_its_start_counts_until_its_end)
{
    struct world w;
    struct hb_message *handle;
    struct hb_broker_stats stats;
    start_world(&w, HB_ORDER_SEPT);
    submit_one(&w, "a", 'l', 0, MONO_S, &handle);
    ck_assert_str_eq(pull(&w), "al");
    uint64_t id = ack_early(&w, 0);
    hb_broker_stats(w.b, &stats);
    ck_assert(stats.acked == 1 && stats.in_flight == 0 && stats.bytes == 0);
    ck_assert_uint_eq(tenants_find(broker_tenants(w.b), text_of("a"))->n_running, 1);
    limit(&w, 1);
    submit(&w, "a", 's', 1);
    submit(&w, "b", 's', 1);
    submit_one(&w, "c", 'l', 0, 0, &handle);
    ck_assert_str_eq(pull_some(&w, 9), "bs as");
    w.n_notified = 0;
    broker_follow_run(w.b, id, false, w.now);
    broker_follow_run(w.b, id, false, w.now);
    ck_assert_uint_eq(w.n_notified, 1);
    ck_assert_str_eq(pull_some(&w, 9), "cl");
    (void)ack_early(&w, 2);
    end_world(&w);
}
END_TEST

/* A worker with eight slots keeps four more jobs, and acks each at its start. */
START_TEST(jobs_that_wait_inside_a_worker_do_not_cost_their_tenant_its_share)
{
    enum { SLOTS = 8, KEPT = 4, STEPS = 20000 };
    struct world w;
    struct {
        uint64_t id;
        int left_ms;
        bool is_long;
    } slots[SLOTS] = {0};
    struct hb_message *handle;
    double long_slots = 0;
    start_world(&w, HB_ORDER_FIFO);
    for (int i = 0; i < STEPS; i++)
        submit_one(&w, i % 50 == 0 ? "a" : "b", i % 50 == 0 ? 'l' : 's', 0, 0, &handle);
    for (int step = 0; step < STEPS; step++, w.now += MONO_MS) {
        for (int i = 0; i < SLOTS; i++) {
            (void)pull_some(&w, KEPT - (unsigned)w.n_running);
            long_slots += slots[i].is_long ? 1.0 / STEPS : 0;
            if (--slots[i].left_ms > 0)
                continue;
            broker_follow_run(w.b, slots[i].id, false, w.now);
            size_t first = 0;
            for (size_t j = 1; j < w.n_running; j++)
                first = w.running[j].token < w.running[first].token ? j : first;
            slots[i].is_long = w.names[first][1] == 'l';
            slots[i].left_ms = slots[i].is_long ? 1000 : 10;
            slots[i].id = ack_early(&w, first);
        }
    }
    ck_assert_double_eq_tol(long_slots, SLOTS / 2.0, 0.75);
    end_world(&w);
}
END_TEST

START_TEST(a_paused_job_expires_and_a_held_one_keeps_nobody_waiting)
{
    struct world w;
    struct hb_message *first;
    struct hb_broker_stats stats;
    start_world(&w, HB_ORDER_SEPT);
    limit(&w, 1);
    submit_one(&w, "a", 'l', 0, 0, &first);
    submit_one(&w, "b", 'l', 0, MONO_S, NULL);
    submit(&w, "c", 'l', 1);
    (void)hb_broker_tick(w.b, w.now += 2 * MONO_S);
    hb_broker_stats(w.b, &stats);
    ck_assert_uint_eq(stats.ttl_expired, 1);
    ck_assert_int_eq(hb_broker_hold(w.b, first), HB_BROKER_OK);
    ck_assert_str_eq(pull_some(&w, 9), "cl");
    hb_broker_release(w.b, first);
    ck_assert_str_eq(pull_some(&w, 9), "");
    settle(&w, 0, hb_broker_ack);
    ck_assert_str_eq(pull_some(&w, 9), "al");
    end_world(&w);
}
END_TEST

static unsigned n_running_of(const struct world *w, char kind)
{
    unsigned n = 0;
    for (size_t i = 0; i < w->n_running; i++)
        n += w->names[i][1] == kind;
    return n;
}

/* A pull starts no job beyond the limit, and finds nothing only if all waiting jobs are at theirs. */
static void check_pull(struct world *w, int most)
{
    struct hb_broker_stats stats;
    struct kind_usage usage = {0};
    const char *name = pull(w);
    bool is_full = most >= 0 && n_running_of(w, 'l') >= (unsigned)most;
    hb_broker_stats(w->b, &stats);
    (void)broker_limit_of(w->b, text_of("l"), &usage);
    if (name[0] == '\0')
        ck_assert_uint_eq(stats.waiting, is_full ? usage.n_gated : 0);
    else if (name[1] == 'l' && most >= 0)
        ck_assert_uint_le(n_running_of(w, 'l'), (unsigned)most);
}

START_TEST(no_job_is_lost_or_left_waiting_whatever_happens)
{
    static const enum hb_order orders[] = {HB_ORDER_SEPT, HB_ORDER_SEPT_LEVELS, HB_ORDER_PAPER,
                                           HB_ORDER_FIFO};
    static const char *const tenants[] = {"", "a", "b", "c"};
    static int (*const ways[])(struct hb_broker *, const struct hb_settlement *, int64_t) = {
        hb_broker_ack, hb_broker_ack, hb_broker_nack, hb_broker_return, hb_broker_reject};
    struct world w;
    struct rng rng = {(uint64_t)_i + 1};
    int most = -1;
    start_world(&w, orders[_i % 4]);
    for (unsigned step = 0; step < 4000; step++) {
        uint64_t dice = rng_next(&rng) % 100, x = rng_next(&rng);
        w.now += 5 * MONO_MS;
        if (dice < 30)
            submit_one(&w, tenants[x % 4], "lls"[x / 4 % 3], x / 12 % 8 == 0,
                       x / 96 % 4 == 0 ? MONO_S : 0, NULL);
        else if (dice < 65 && w.n_running < 8)
            check_pull(&w, most);
        else if (dice < 97 && w.n_running > 0)
            settle(&w, x % w.n_running, ways[x / 64 % ARRAY_SIZE(ways)]);
        else if (dice == 99)
            limit(&w, most = (int)(x % 5) - 1);
        const char *broken = hb_broker_check(w.b);
        if (broken != NULL)
            ck_abort_msg("seed %d, step %u: %s", _i, step, broken);
    }
    limit(&w, -1);
    while (w.n_running > 0 || pull(&w)[0] != '\0')
        settle(&w, 0, hb_broker_ack);
    check_pull(&w, -1);
    ck_assert_uint_eq(broker_tenants(w.b)->n, 0);
    end_world(&w);
}
END_TEST

static unsigned lane_of(const struct crowds_view *view, uint64_t tenant, uint64_t n_waiting)
{
    return crowds_choose(
        view, &(struct crowd_job){SPILL_NOWHERE, .tenant = tenant, .n_of_tenant = n_waiting});
}

START_TEST(each_flood_gets_a_lane_and_quiet_tenants_stay)
{
    struct crowds_view view = {.n_waiting = 3000, .n_tenants = 5};
    ck_assert_uint_eq(lane_of(&view, 1, 2000), SPILL_NOWHERE);
    view.is_filling = true;
    ck_assert_uint_eq(lane_of(&view, 1, 2000), SPILL_BY_SIZE);
    ck_assert_uint_eq(lane_of(&view, 0, 0), SPILL_BY_SIZE);
    view.lanes[crowds_group_of(0)] = (struct crowd_lane){1, 9000, true};
    ck_assert_uint_eq(lane_of(&view, 2, 299), SPILL_NOWHERE);
    ck_assert_uint_eq(lane_of(&view, 2, 300), SPILL_FIRST_TENANT);
    for (unsigned k = SPILL_FIRST_TENANT; k < SPILL_FIRST_LIMITED; k++)
        view.lanes[k] = (struct crowd_lane){k, 1000 - k, true};
    ck_assert_uint_eq(lane_of(&view, 2, 300), SPILL_FIRST_LIMITED - 1);
    view.n_tenants = 200;
    ck_assert_uint_eq(lane_of(&view, 3, 15), SPILL_NOWHERE);
    view.is_full = true;
    ck_assert_uint_eq(lane_of(&view, 3, 15), SPILL_FIRST_LIMITED - 1);
    ck_assert_uint_eq(lane_of(&view, 4, 1), SPILL_NOWHERE);
    view.is_filling = view.is_full = false;
    ck_assert_uint_eq(lane_of(&view, 1, 0), SPILL_BY_SIZE); /* behind its earlier jobs */
}
END_TEST

START_TEST(a_crowd_takes_over_only_a_lane_that_is_empty_or_has_no_owner)
{
    struct crowds_view view = {0};
    struct crowd_job job = {SPILL_NOWHERE, .tenant = 2, .kind = 7};
    crowds_add_lane(&view, SPILL_LATE, (struct crowd_lane){.owner = 1});
    ck_assert_uint_eq(crowds_next_owner(&view, 3, &job), 2);
    ck_assert_uint_eq(crowds_next_owner(&view, 3, &(struct crowd_job){.kind = 7}), 1);
    crowds_add_lane(&view, 0, (struct crowd_lane){.n_jobs = 5});
    ck_assert_uint_eq(crowds_next_owner(&view, 3, &job), 1);
    crowds_add_lane(&view, SPILL_FIRST_LIMITED, (struct crowd_lane){.n_jobs = 5});
    ck_assert_uint_eq(crowds_next_owner(&view, SPILL_FIRST_LIMITED, &job), 7);
}
END_TEST

START_TEST(a_limited_kind_leaves_the_window_and_other_lanes_but_never_its_own)
{
    struct crowds_view view = {.is_filling = true};
    struct crowd_job job = {SPILL_NOWHERE, .kind = 7, .n_gated = SPILL_QUOTA - 1};
    ck_assert_uint_eq(crowds_choose(&view, &job), SPILL_BY_SIZE);
    job.n_gated++;
    ck_assert_uint_eq(crowds_choose(&view, &job), SPILL_FIRST_LIMITED);
    view.lanes[SPILL_FIRST_LIMITED] = (struct crowd_lane){9, 10, false};
    job.blocks_lane = true;
    for (job.from = 0; job.from < SPILL_QUEUES; job.from++)
        ck_assert_uint_eq(crowds_choose(&view, &job),
                          job.from < SPILL_FIRST_LIMITED ? SPILL_FIRST_LIMITED + 1 : SPILL_NOWHERE);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_free_slot_goes_to_the_tenant_with_the_fewest_running_jobs,
        one_worker_serves_the_tenants_in_turn,
        short_jobs_go_first_within_a_tenant_and_priorities_before_tenants,
        the_top_tenants_have_the_most_waiting_work,
        a_kind_at_its_limit_lets_the_others_pass,
        a_new_limit_counts_the_running_jobs_and_interrupts_none,
        priorities_and_tenants_hold_at_a_limit,
        a_waiting_job_of_a_low_priority_does_not_use_up_the_limit,
        a_job_that_is_kept_for_later_costs_its_tenant_no_turn,
        a_kept_job_counts_for_its_limit_only_once_it_is_due,
        a_job_that_is_acked_at_its_start_counts_until_its_end,
        jobs_that_wait_inside_a_worker_do_not_cost_their_tenant_its_share,
        a_paused_job_expires_and_a_held_one_keeps_nobody_waiting,
        each_flood_gets_a_lane_and_quiet_tenants_stay,
        a_crowd_takes_over_only_a_lane_that_is_empty_or_has_no_owner,
        a_limited_kind_leaves_the_window_and_other_lanes_but_never_its_own,
        NULL};
    Suite *s = suite_of("fairness", tests);
    TCase *many = tcase_create("many");
    tcase_set_timeout(many, 120);
    tcase_add_test(many, tenants_are_forgotten_with_their_last_job);
    tcase_add_test(many,
                   tenants_beyond_the_limit_share_pools_and_a_flood_among_them_takes_one_turn);
    tcase_add_loop_test(many, no_job_is_lost_or_left_waiting_whatever_happens, 0, 12);
    suite_add_tcase(s, many);
    return s;
}
