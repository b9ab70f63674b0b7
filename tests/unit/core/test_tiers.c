/* Fair share by priorities: first the rule alone, and then in a pipeline. */
#include "base/rng.h"
#include "core/gain/timeline.h"
#include "core/pipeline/pipeline.h"
#include "core/predict/trials.h"
#include "lib/testmain.h"

#include <stdio.h>

enum { SHORT = 0, LONG = 2, LEVELS = 3, NOISY = 100, QUIET = 200 };

static struct tiers *tiers;
static uint64_t newest;
static mono_t now;

static void begin(void)
{
    tiers_free(tiers);
    tiers = tiers_new(LEVELS);
    newest = 0;
}

static struct tiers_job of(uint32_t tenant, uint8_t level)
{
    return (struct tiers_job){.tenant = tenant, .level = level};
}

/* Returns how many jobs each tier has got, from the top. */
static const char *send_jobs(unsigned n, struct tiers_job job, double ms)
{
    static char out[48];
    unsigned got[N_TIERS] = {0};
    while (n-- > 0) {
        job.tier = (uint8_t)tiers_choose(tiers, job);
        got[job.tier]++;
        tiers_published(tiers, ++newest, job, ms, now);
    }
    snprintf(out, sizeof out, "%u %u %u", got[TIER_TOP], got[TIER_MIDDLE], got[TIER_BOTTOM]);
    return out;
}

START_TEST(a_flood_sinks_with_any_estimate_and_others_stay_on_top)
{
    static const double estimates[] = {-1, 0, 20, 1e300};
    for (size_t i = 0; i < ARRAY_SIZE(estimates); i++) {
        begin();
        ck_assert_str_eq(send_jobs(200000, of(NOISY, SHORT), estimates[i]), "16 496 199488");
        ck_assert_str_eq(send_jobs(100, of(QUIET, LONG), estimates[i]), "16 84 0");
    }
}
END_TEST

START_TEST(only_jobs_of_the_same_rank_that_are_not_longer_count)
{
    begin();
    send_jobs(1000, of(NOISY, 1), 20);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_TOP);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, LONG)), TIER_BOTTOM);
    ck_assert_str_eq(send_jobs(600, (struct tiers_job){NOISY, UINT8_MAX, 1}, 20), "16 496 88");
    tiers_reported(tiers, newest, 20);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, 1)), TIER_BOTTOM);
}
END_TEST

START_TEST(a_batch_that_is_small_beside_the_flood_is_no_flood)
{
    begin();
    send_jobs(30000, of(NOISY, SHORT), 20);
    ck_assert_str_eq(send_jobs(50, of(QUIET, LONG), 1000), "16 24 10");
}
END_TEST

START_TEST(one_report_ends_all_jobs_that_were_ahead_and_no_other)
{
    begin();
    send_jobs(20, of(QUIET, LONG), 20);
    send_jobs(600, of(NOISY, SHORT), 20);
    send_jobs(10, of(QUIET + 100, LONG), 20);
    tiers_reported(tiers, 619, 20);
    ck_assert_str_eq(send_jobs(20, of(QUIET, LONG), 20), "16 4 0");
    ck_assert_str_eq(send_jobs(20, of(QUIET + 100, LONG), 20), "6 14 0");
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_BOTTOM);
    tiers_reported(tiers, 620, -1);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_TOP);
}
END_TEST

START_TEST(reports_of_unknown_jobs_end_nothing)
{
    begin();
    newest = 100000;
    send_jobs(16, of(NOISY, SHORT), 20);
    const uint64_t numbers[] = {0, 100000, newest - TIERS_JOBS, newest + TIERS_JOBS, UINT64_MAX};
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        tiers_reported(tiers, numbers[i], 20);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_MIDDLE);
}
END_TEST

START_TEST(the_length_of_the_queue_stands_in_for_reports)
{
    begin();
    send_jobs(1000, of(NOISY, SHORT), 20);
    for (unsigned second = 1; second <= 100; second++) {
        tiers_counted(tiers, 900 - second, 0);
        ck_assert_str_eq(send_jobs(10, of(QUIET, LONG), 20), "10 0 0");
    }
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_BOTTOM);
    tiers_counted(tiers, 0, 10);
    ck_assert_int_eq(tiers_choose(tiers, of(NOISY, SHORT)), TIER_TOP);
    ck_assert_str_eq(send_jobs(10, of(QUIET, LONG), 20), "6 4 0");
}
END_TEST

START_TEST(random_jobs_of_countless_tenants_leave_nothing_behind)
{
    struct rng rng = {1};
    unsigned n_clear = 0;
    begin();
    for (unsigned i = 0; i < 3 * TIERS_JOBS; i++) {
        uint64_t r = rng_next(&rng);
        struct tiers_job job = {r % 2 ? NOISY : i, (uint8_t)(r % 41), (uint8_t)(r % LEVELS)};
        send_jobs(1, job, (double)(r % 997));
        if (r % 1009 == 0)
            tiers_reported(tiers, rng_next(&rng) % newest, 20);
    }
    tiers_counted(tiers, 0, 0);
    for (uint32_t tenant = 0; tenant < TIERS_ACCOUNTS; tenant++)
        n_clear += text_is(text_of(send_jobs(17, of(tenant, LONG), 20)), "16 1 0");
    ck_assert_uint_eq(n_clear, TIERS_ACCOUNTS);
}
END_TEST

static void keep_a_worker_busy(uint32_t tenant)
{
    for (unsigned i = 0; i < 1000; i++) {
        send_jobs(1, of(tenant, SHORT), 10);
        now += 10 * MONO_MS;
        tiers_reported(tiers, newest, 10);
    }
}

START_TEST(only_a_floods_own_jobs_make_it_overdue_and_pay_for_that)
{
    begin();
    send_jobs(600, of(NOISY, LONG), 100);
    tiers_reported(tiers, 16, 100);
    tiers_reported(tiers, 512, 100);
    keep_a_worker_busy(QUIET);
    ck_assert(!tiers_is_overdue(tiers, of(NOISY, SHORT), now));
    keep_a_worker_busy(NOISY);
    keep_a_worker_busy(NOISY);
    ck_assert(tiers_is_overdue(tiers, of(NOISY, SHORT), now));
    ck_assert(!tiers_is_overdue(tiers, of(QUIET, SHORT), now));
}
END_TEST

START_TEST(quiet_tenants_cannot_starve_a_batch)
{
    begin();
    send_jobs(30, of(NOISY, LONG), 10);
    keep_a_worker_busy(QUIET);
    ck_assert_str_eq(send_jobs(1, of(QUIET, LONG), 10), "0 1 0");
    ck_assert_str_eq(send_jobs(1, (struct tiers_job){QUIET, 1, SHORT}, 10), "1 0 0");
    tiers_reported(tiers, 29, 10);
    ck_assert_int_eq(tiers_choose(tiers, of(QUIET, SHORT)), TIER_MIDDLE);
    tiers_reported(tiers, 30, 10);
    ck_assert_str_eq(send_jobs(2, of(QUIET, SHORT), 10), "2 0 0");
}
END_TEST

START_TEST(a_batch_that_moves_holds_up_no_quiet_tenant)
{
    begin();
    send_jobs(30, of(NOISY, SHORT), 10);
    for (unsigned left = 13; left > 10; left--) {
        for (uint32_t i = 0; i < TIERS_STALL_JOBS; i++)
            ck_assert_str_eq(send_jobs(2, of(QUIET + i, SHORT), 10), "2 0 0");
        tiers_counted(tiers, left, 0);
    }
}
END_TEST

/* ---- in a pipeline ---- */

struct sent {
    struct decision d;
    char id[ID_PRINT_BYTES];
};

/* The body is Celery's: the arguments, the keyword arguments, and the workflow. Returns the last job. */
static struct sent publish(struct pipeline *pl, unsigned n, unsigned tenant, const char *kind)
{
    char body[64];
    struct sent s = {0};
    snprintf(body, sizeof body, "[[1], {\"customer\": %u}, {\"chord\": null}]", tenant);
    struct job job = {.type = text_of(kind), .body = text_of(body)};
    while (n-- > 0) {
        pipeline_decide(pl, &job, now, &s.d);
        (void)pipeline_print_id(pl, &s.d, s.id);
        pipeline_commit(pl, &s.d, now);
    }
    return s;
}

static void finish(struct pipeline *pl, struct sent s, unsigned ms)
{
    char key[KEY_PRINT_BYTES];
    key_print(&s.d.key, key);
    struct report r = {
        .id = text_of(s.id), .key = text_of(key), .duration_ms = ms, .has_duration = true};
    now += ms * MONO_MS;
    pipeline_report(pl, &r, now);
}

static struct pipeline *start_warm(uint64_t instance)
{
    struct pipeline_options o = {
        .rules = {.mode = PIPELINE_PREDICTIVE,
                  .key = {.label = {{KEY_TYPE, NULL}}, .n_label = 1, .families = true},
                  .tenant = {{KEY_JSON, "1.customer"}},
                  .n_tenant = 1,
                  .max_duration_ms = 1e9},
        .instance = instance};
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    o.predictor.levels = LEVELS;
    o.predictor.work_ratio = 1.5;
    o.predictor.min_dial = 0.5;
    struct pipeline *pl = pipeline_new(&o, NULL);
    ck_assert(pl != NULL && pipeline_bound_waits(pl) == 0 && pipeline_allow_tiers(pl, true) == 0);
    for (unsigned i = 0; i < 310; i++) {
        bool is_long = i % 6 == 0 && i < 300;
        finish(pl, publish(pl, 1, QUIET, is_long ? "report" : "mail"), is_long ? 500 : 10);
    }
    return pl;
}

static void tell_replica(void *ctx, const struct shared_sample *sample)
{
    ck_assert(pipeline_learn_shared(ctx, sample, now));
}

START_TEST(a_report_counts_for_the_replica_that_has_published_the_job)
{
    struct pipeline *a = start_warm(1), *b = start_warm(2);
    pipeline_share_with(b, tell_replica, a);
    struct sent last = publish(a, 2000, NOISY, "report");
    publish(b, 2000, NOISY, "report");
    ck_assert_int_eq(last.d.fair.tier, TIER_BOTTOM);
    finish(b, last, 500);
    ck_assert_int_eq(publish(a, 1, NOISY, "report").d.fair.tier, TIER_TOP);
    ck_assert_int_eq(publish(b, 1, NOISY, "report").d.fair.tier, TIER_BOTTOM);
    pipeline_free(a);
    pipeline_free(b);
}
END_TEST

START_TEST(a_flooding_tenants_new_kind_gets_its_trials_and_no_more)
{
    struct pipeline *pl = start_warm(1);
    publish(pl, 200, NOISY, "report");
    struct decision d = publish(pl, TRIALS_PER_KIND, NOISY, "new").d;
    ck_assert(d.is_trial && d.level == SHORT && d.fair.tier == TIER_TOP);
    d = publish(pl, 1, NOISY, "new").d;
    ck_assert(!d.is_trial && d.level == LONG && d.fair.tier < TIER_TOP);
    d = publish(pl, 1, QUIET, "new").d;
    ck_assert(!d.is_trial && d.level == LONG && d.fair.tier == TIER_TOP);
    pipeline_free(pl);
}
END_TEST

START_TEST(a_flood_of_demoted_jobs_sinks_too)
{
    struct pipeline *pl = start_warm(1);
    struct sent s = publish(pl, 1, QUIET, "report");
    now += 60 * MONO_S;
    for (unsigned i = 0; i < 30 && !s.d.is_demoted; i++) {
        s = publish(pl, 1, NOISY, "mail");
        if (!s.d.is_demoted)
            pipeline_tell_outcome(pl, pipeline_stats(pl)->jobs, JOB_LISTENER_ERROR, 2000, now);
    }
    ck_assert(s.d.is_demoted && s.d.level == LONG && s.d.fair.tier == TIER_TOP);
    s = publish(pl, 20, NOISY, "mail");
    ck_assert(s.d.is_demoted && s.d.fair.tier == TIER_MIDDLE);
    pipeline_free(pl);
}
END_TEST

START_TEST(gain_does_not_take_an_overtaken_flood_for_lost)
{
    struct recorded_job jobs[] = {
        {.state = RECORDED_OPEN, .tier = TIER_TOP},
        {.state = RECORDED_OPEN, .tier = TIER_BOTTOM},
        {.state = RECORDED_FINISHED, .tier = TIER_TOP, .ended_at = MONO_S}};
    struct recorded_key key = {1, "-"};
    struct waits_record record = {.jobs = jobs,
                                  .n_jobs = ARRAY_SIZE(jobs),
                                  .keys = &key,
                                  .n_keys = 1,
                                  .taken_at = MONO_S,
                                  .has_backlog = true};
    struct timeline t;
    ck_assert_int_eq(timeline_init(&t, &record, GAIN_HARBINGER), 0);
    ck_assert(t.n_lost == 1 && t.n_open == 1);
    timeline_fini(&t);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_flood_sinks_with_any_estimate_and_others_stay_on_top,
                                  only_jobs_of_the_same_rank_that_are_not_longer_count,
                                  a_batch_that_is_small_beside_the_flood_is_no_flood,
                                  one_report_ends_all_jobs_that_were_ahead_and_no_other,
                                  reports_of_unknown_jobs_end_nothing,
                                  the_length_of_the_queue_stands_in_for_reports,
                                  random_jobs_of_countless_tenants_leave_nothing_behind,
                                  only_a_floods_own_jobs_make_it_overdue_and_pay_for_that,
                                  quiet_tenants_cannot_starve_a_batch,
                                  a_batch_that_moves_holds_up_no_quiet_tenant,
                                  a_report_counts_for_the_replica_that_has_published_the_job,
                                  a_flooding_tenants_new_kind_gets_its_trials_and_no_more,
                                  a_flood_of_demoted_jobs_sinks_too,
                                  gain_does_not_take_an_overtaken_flood_for_lost,
                                  NULL};
    return suite_of("tiers", tests);
}
