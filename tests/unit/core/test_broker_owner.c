/* Ranks and the judge of retries (core/broker/owner.h), under every order. */
#include "base/compiler.h"
#include "base/rng.h"
#include "core/broker/owner.h"
#include "lib/brokers.h"
#include "lib/testmain.h"

#include <string.h>

static const enum hb_order orders[] = {HB_ORDER_FIFO, HB_ORDER_PAPER, HB_ORDER_SEPT,
                                       HB_ORDER_SEPT_LEVELS};

struct job {
    struct hb_message *message; /* NULL while it is not in the broker */
    struct hb_settlement settlement;
    struct broker_retry verdict;
    unsigned n_failed, n_returned; /* as the judge has heard */
    uint8_t rank;
    bool pulled, held;
};

static struct broker_retry judge(void *ctx, void *owner, bool failed)
{
    struct job *job = owner;
    job->n_failed += failed;
    job->n_returned += !failed;
    job->held = job->verdict.held;
    return job->verdict;
}

static void on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
    ((struct job *)owner)->message = NULL;
}

static struct hb_broker *broker_with(enum hb_order order)
{
    struct hb_broker_options o;
    hb_broker_options_init(&o);
    o.order = order;
    o.max_attempts = 1;
    struct hb_broker *b = hb_broker_new(&o, &(struct hb_broker_events){.ended = on_ended});
    ck_assert_ptr_nonnull(b);
    broker_set_judge(b, judge, NULL);
    return b;
}

static void submit(struct hb_broker *b, struct job *job, uint8_t rank, const char *key, int64_t now)
{
    struct hb_submission s = message("");
    *job = (struct job){.rank = rank};
    s.owner = job;
    s.key = k(key);
    ck_assert_int_eq(broker_submit_ranked(b, &s, rank, now, NULL, &job->message), HB_BROKER_OK);
}

static struct job *pull(struct hb_broker *b, int64_t now)
{
    struct hb_delivery d;
    if (hb_broker_pull_unleased(b, 1, now, &d) != HB_BROKER_OK)
        return NULL;
    struct job *job = d.owner;
    job->settlement = settlement_of(&d, 1);
    job->pulled = true;
    return job;
}

START_TEST(the_judge_decides_in_place_of_max_attempts)
{
    for (size_t i = 0; i < ARRAY_SIZE(orders); i++) {
        struct hb_broker *b = broker_with(orders[i]);
        struct job first, second;
        submit(b, &first, 0, "key", 0);
        submit(b, &second, 0, "key", 0);
        ck_assert(pull(b, 1) == &first && broker_owner_of(b, &first.settlement) == &first);
        struct hb_settlement stale = first.settlement;
        first.verdict = (struct broker_retry){.failures = 7, .keeps_place = true};
        ck_assert_int_eq(hb_broker_nack(b, &first.settlement, 2), HB_BROKER_OK);
        ck_assert_uint_eq(hb_broker_failed_attempts(first.message), 7);
        ck_assert(pull(b, 3) == &first && broker_owner_of(b, &stale) == NULL);
        first.verdict = (struct broker_retry){.held = true};
        ck_assert_int_eq(hb_broker_return(b, &first.settlement, 4), HB_BROKER_OK);
        ck_assert(pull(b, 5) == &second && pull(b, 5) == NULL);
        hb_broker_release(b, first.message);
        ck_assert(pull(b, 6) == &first);
        first.verdict = (struct broker_retry){.failures = 1, .dies = true};
        ck_assert_int_eq(hb_broker_nack(b, &first.settlement, 7), HB_BROKER_OK);
        ck_assert(first.message == NULL && first.n_failed == 2 && first.n_returned == 1);
        ck_assert_ptr_null(hb_broker_check(b));
        hb_broker_free(b);
    }
}
END_TEST

START_TEST(a_message_without_an_owner_is_not_judged)
{
    struct hb_broker *b = broker_with(HB_ORDER_FIFO);
    struct hb_submission s = message("");
    struct hb_delivery d;
    ck_assert_int_eq(hb_broker_submit(b, &s, 0, NULL, NULL), HB_BROKER_OK);
    ck_assert_int_eq(hb_broker_pull(b, 1, 1, &d), HB_BROKER_OK);
    struct hb_settlement failed = settlement_of(&d, 1);
    ck_assert_int_eq(hb_broker_nack(b, &failed, 2), HB_BROKER_OK);
    ck_assert_uint_eq(broker_stats_of(b).dead, 1);
    hb_broker_free(b);
}
END_TEST

START_TEST(a_limited_run_lets_rank_0_through)
{
    static const char ranks[] = "110110100";
    struct hb_broker *b = broker_with(HB_ORDER_SEPT);
    struct job jobs[sizeof ranks - 1];
    broker_limit_rank_runs(b, 2);
    for (size_t i = 0; i < ARRAY_SIZE(jobs); i++)
        submit(b, &jobs[i], i >= 4, "key", 0);
    for (size_t i = 0; i < ARRAY_SIZE(jobs); i++) {
        const struct job *job = pull(b, 1);
        ck_assert(job != NULL && job->rank == ranks[i] - '0');
    }
    hb_broker_free(b);
}
END_TEST

enum { JOBS = 40, STEPS = 5000 };

static void settle_somehow(struct hb_broker *b, struct job *job, uint64_t dice, int64_t now)
{
    static int (*const calls[])(struct hb_broker *, const struct hb_settlement *, int64_t) = {
        hb_broker_ack, hb_broker_reject, hb_broker_return, hb_broker_nack, hb_broker_nack};
    job->verdict = (struct broker_retry){
        .dies = dice % 5 == 4 && dice % 3 == 0, .keeps_place = dice & 8, .held = dice & 16};
    job->settlement.duration_ms = (double)(dice % 100);
    job->pulled = false;
    ck_assert_int_eq(calls[dice % 5](b, &job->settlement, now), HB_BROKER_OK);
}

static void expect_the_highest_rank(struct hb_broker *b, const struct job *jobs, int64_t now)
{
    int highest = -1;
    for (int i = 0; i < JOBS; i++)
        if (jobs[i].message != NULL && !jobs[i].pulled && !jobs[i].held && jobs[i].rank > highest)
            highest = jobs[i].rank;
    const struct job *job = pull(b, now);
    ck_assert_int_eq(job != NULL ? job->rank : -1, highest);
}

/* The first rank above 0 comes when messages already wait, are held and are in flight. */
START_TEST(the_highest_rank_goes_first_whatever_the_judge_says)
{
    static const uint8_t ranks[] = {0, 1, 9, UINT8_MAX};
    for (size_t i = 0; i < ARRAY_SIZE(orders); i++) {
        struct hb_broker *b = broker_with(orders[i]);
        struct job jobs[JOBS] = {0};
        struct rng rng = {1 + i};
        for (int64_t step = 0; step < STEPS; step++) {
            struct job *job = &jobs[rng_next(&rng) % JOBS];
            uint64_t dice = rng_next(&rng);
            int64_t now = step * 10000000;
            if (job->message == NULL) {
                submit(b, job, step < 300 ? 0 : ranks[dice % 4], dice & 4 ? "a" : "b", now);
            } else if (job->pulled) {
                settle_somehow(b, job, dice, now);
            } else if (dice % 8 == 0) {
                ck_assert_int_eq(hb_broker_withdraw(b, job->message), HB_BROKER_OK);
                job->message = NULL;
            } else if (dice % 8 == 1) {
                hb_broker_release(b, job->message);
                job->held = false;
            } else {
                expect_the_highest_rank(b, jobs, now);
            }
            (void)hb_broker_tick(b, now);
            const char *broken = hb_broker_check(b);
            ck_assert_msg(broken == NULL, "order %zu: %s", i, broken);
        }
        hb_broker_free(b);
    }
}
END_TEST

/* Nine lanes return their jobs in ascending order, between new jobs and pulls. All jobs are alike, so every order
 * must serve the oldest one that it has. */
static void serve_by_first_arrival(enum hb_order order, uint64_t seed)
{
    enum { N = 1500, LANES = 9 };
    static struct job jobs[N];
    static int64_t arrived_at[N];
    int64_t lane_at[LANES] = {-50000, -20000}, now = 100000;
    struct hb_broker *b = broker_with(order);
    struct rng rng = {seed};
    for (int n = 0, n_served = 0; n_served < N; now += 10) {
        if (n < N && rng_next(&rng) % 3 > 0) {
            struct hb_submission s = message("");
            unsigned lane = rng_next(&rng) % (LANES + 2);
            arrived_at[n] =
                lane < LANES ? lane_at[lane] += (int64_t)(rng_next(&rng) % (100 * lane + 2)) : now;
            jobs[n] = (struct job){0};
            s.owner = &jobs[n];
            s.key = k(n % 3 == 0 ? "a" : "b");
            struct broker_extras extras = {.waited_for = now - arrived_at[n]};
            ck_assert_int_eq(broker_submit_with(b, &s, extras, now, NULL, &jobs[n].message),
                             HB_BROKER_OK);
            n++;
        } else if (n_served < n) {
            int first = -1;
            for (int i = 0; i < n; i++)
                if (!jobs[i].pulled && (first < 0 || arrived_at[i] < arrived_at[first]))
                    first = i;
            struct hb_delivery d;
            ck_assert_int_eq(hb_broker_pull_unleased(b, 1, now, &d), HB_BROKER_OK);
            ck_assert_ptr_eq(d.owner, &jobs[first]);
            ck_assert_int_eq(d.waited_ns, now - arrived_at[first]);
            jobs[first].pulled = true;
            struct hb_settlement done = settlement_of(&d, 1);
            ck_assert_int_eq(hb_broker_ack(b, &done, now), HB_BROKER_OK);
            n_served++;
        }
        ck_assert_pstr_eq(hb_broker_check(b), NULL);
    }
    hb_broker_free(b);
}

START_TEST(a_job_that_waited_elsewhere_keeps_its_place)
{
    for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
        serve_by_first_arrival(orders[i], i + 1);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_job_that_waited_elsewhere_keeps_its_place,
                                  the_judge_decides_in_place_of_max_attempts,
                                  a_message_without_an_owner_is_not_judged,
                                  a_limited_run_lets_rank_0_through,
                                  the_highest_rank_goes_first_whatever_the_judge_says,
                                  NULL};
    return suite_of("broker_owner", tests);
}
