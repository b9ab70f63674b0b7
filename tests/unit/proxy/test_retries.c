/* What becomes of a job that workers give back. */
#include "proxy/retries.h"

#include "base/rng.h"
#include "lib/testmain.h"

#include <stdlib.h>

enum { JOBS = 20 };

static const struct server_version v3 = {3, 13, 0}, v4 = {4, 2, 0};
static const struct retry_rules usual = {.max_attempts = 3, .spares_outages = true};

static struct retries retries;
static struct list others;
static struct delivery *job[JOBS];

static void start(void)
{
    retries_init(&retries);
    list_init(&others);
    for (int i = 0; i < JOBS; i++) {
        job[i] = calloc(1, sizeof *job[i]);
        ck_assert_ptr_nonnull(job[i]);
        list_init(&job[i]->link);
        list_push_back(&others, &job[i]->link);
    }
}

static void finish(void)
{
    for (int i = 0; i < JOBS; i++)
        retries_forget(job[i]);
    ck_assert(list_empty(&retries.streak) && list_empty(&others));
    for (int i = 0; i < JOBS; i++)
        free(job[i]);
}

/* A worker gives job i back. */
static struct broker_retry give_back(const struct retry_rules *rules, unsigned i, bool failed)
{
    job[i]->deferred = false;
    job[i]->returns++;
    return retries_judge(&retries, rules, job[i], failed);
}

static struct retry_rules rules_for(struct queue_facts facts, struct server_version v,
                                    enum conf_mode mode, uint64_t max_attempts)
{
    static struct conf c;
    c.mode = mode;
    c.broker.max_attempts = max_attempts;
    return retry_rules_of(&c, &facts, v);
}

START_TEST(the_rules_follow_the_queue_unless_max_attempts_is_set)
{
    const enum conf_mode on = CONF_MODE_PREDICTIVE;
    struct queue_facts classic = {.type = TOPOLOGY_CLASSIC}, quorum = {.type = TOPOLOGY_QUORUM};
    struct retry_rules r = rules_for(classic, v4, on, 0);
    ck_assert(r.max_attempts == 3 && r.spares_outages && !r.is_delivery_limit && !r.in_order);
    r = rules_for(classic, v4, CONF_MODE_SHADOW, 0);
    ck_assert(r.max_attempts == 0 && !r.is_delivery_limit && r.in_order);
    r = rules_for(quorum, v4, on, 7);
    ck_assert(r.max_attempts == 7 && !r.spares_outages && !r.is_delivery_limit);
    ck_assert(!rules_for(quorum, v3, on, 0).is_delivery_limit);
    r = rules_for(quorum, v4, on, 0);
    ck_assert(r.is_delivery_limit && r.max_attempts == 21 && !r.spares_outages);
    quorum.has_delivery_limit = true;
    quorum.delivery_limit = INT64_MAX;
    ck_assert_uint_eq(rules_for(quorum, v4, on, 0).max_attempts, 0);
    quorum.delivery_limit = -1;
    r = rules_for(quorum, v4, on, 0);
    ck_assert(!r.is_delivery_limit && r.max_attempts == 3);
    r = rules_for(quorum, v3, on, 0);
    ck_assert(r.is_delivery_limit && r.max_attempts == 1);
}
END_TEST

START_TEST(a_poison_job_waits_for_the_others_before_its_last_attempt)
{
    start();
    ck_assert(!give_back(&usual, 0, true).held);
    ck_assert_uint_eq(give_back(&usual, 0, false).failures, 1);
    struct broker_retry retry = give_back(&usual, 0, true);
    ck_assert(retry.held && !retry.dies && retries.has_deferred);
    retries_note_success(&retries, &others);
    ck_assert(retries.may_release && list_first(&retries.streak) == &job[0]->link);
    job[0]->deferred = false;
    retries_released(&retries, &others);
    ck_assert(list_empty(&retries.streak));
    ck_assert(give_back(&usual, 0, true).dies);
    finish();
}
END_TEST

START_TEST(an_outage_parks_nothing_and_is_forgiven)
{
    start();
    for (unsigned i = 0; i < OUTAGE_JOBS - 1; i++) {
        (void)give_back(&usual, i, true);
        (void)give_back(&usual, i, true);
    }
    ck_assert(!retries_is_outage(&retries));
    for (unsigned n = 0; n < 10 * JOBS; n++) {
        struct broker_retry retry = give_back(&usual, JOBS - 1 - n % JOBS, true);
        ck_assert(retry.held && !retry.dies && retry.failures == 0);
    }
    retries_note_success(&retries, &others);
    ck_assert(!retries_is_outage(&retries));
    for (int i = 0; i < JOBS; i++)
        ck_assert(job[i]->failures == 0 && !job[i]->failed_here);
    finish();
}
END_TEST

/* Each round looks like an outage, and has one success at a random place. */
START_TEST(many_poison_jobs_are_parked_while_some_jobs_succeed)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct rng rng = {seed};
        bool parked[JOBS] = {false};
        start();
        for (int round = 0; round < 8; round++) {
            uint64_t success_at = rng_next(&rng) % JOBS;
            for (unsigned i = 0; i < JOBS; i++) {
                if (i == success_at)
                    retries_note_success(&retries, &others);
                parked[i] = parked[i] || give_back(&usual, i, true).dies;
                if (parked[i])
                    retries_forget(job[i]);
            }
        }
        for (int i = 0; i < JOBS; i++)
            ck_assert(parked[i] && job[i]->failures == 3);
        finish();
    }
}
END_TEST

START_TEST(configured_attempts_count_in_an_outage_too)
{
    static const uint32_t limits[] = {1, 3, UINT16_MAX, 1000000};
    for (size_t k = 0; k < ARRAY_SIZE(limits); k++) {
        struct retry_rules rules =
            rules_for((struct queue_facts){0}, v4, CONF_MODE_PREDICTIVE, limits[k]);
        start();
        for (unsigned i = 0; i < JOBS; i++) {
            uint32_t n = 1;
            while (n <= limits[k] && !give_back(&rules, i, true).dies)
                n++;
            ck_assert_uint_eq(n, limits[k] < UINT16_MAX ? limits[k] : UINT16_MAX);
        }
        finish();
    }
}
END_TEST

START_TEST(a_delivery_limit_ends_a_job_at_the_next_failure)
{
    struct queue_facts facts = {.has_delivery_limit = true, .delivery_limit = 3};
    struct retry_rules rules = rules_for(facts, v4, CONF_MODE_PREDICTIVE, 0);
    start();
    for (int n = 0; n < 3; n++) {
        struct broker_retry retry = give_back(&rules, 0, true);
        ck_assert(!retry.held && !retry.dies);
    }
    ck_assert(!give_back(&rules, 0, false).dies);
    ck_assert(give_back(&rules, 0, true).dies);
    finish();
}
END_TEST

/* A single worker would otherwise get the same job until the limit is used up. */
START_TEST(in_order_a_job_keeps_its_place)
{
    struct retry_rules rules = {.in_order = true};
    start();
    for (int n = 0; n < 100; n++) {
        struct broker_retry retry = give_back(&rules, 0, true);
        ck_assert(retry.keeps_place && !retry.dies && !retry.held);
    }
    finish();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_rules_follow_the_queue_unless_max_attempts_is_set,
                                  a_poison_job_waits_for_the_others_before_its_last_attempt,
                                  an_outage_parks_nothing_and_is_forgiven,
                                  many_poison_jobs_are_parked_while_some_jobs_succeed,
                                  configured_attempts_count_in_an_outage_too,
                                  a_delivery_limit_ends_a_job_at_the_next_failure,
                                  in_order_a_job_keeps_its_place,
                                  NULL};
    return suite_of("retries", tests);
}
