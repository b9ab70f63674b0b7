/* Which jobs are short, and which of the two queues they go to. */
#include "core/pipeline/short_jobs.h"
#include "core/pipeline/pipeline.h"

#include "lib/testmain.h"

#define AT(s) ((1000 + (s)) * MONO_S)

enum { MAIL_MS = 50, EXPORT_MS = 5000 };

static struct accounting accounts;
static struct short_jobs jobs;

/* ---- the limit ---- */

static void arrive(unsigned n, double ms)
{
    while (n-- > 0)
        (void)accounting_arrived(&accounts, ms);
}

START_TEST(mails_are_short_beside_exports)
{
    accounting_init(&accounts, 1.5);
    ck_assert(short_limit_of(&accounts, 1, 3).below_ms == 0);
    arrive(100, MAIL_MS);
    arrive(10, EXPORT_MS);
    struct short_limit limit = short_limit_of(&accounts, 1, 3);
    ck_assert(limit.below_ms > 1.5 * MAIL_MS && limit.below_ms < EXPORT_MS / 10.0);
    ck_assert(limit.typical_ms > EXPORT_MS / 2.0 && limit.typical_ms < 2 * EXPORT_MS);
    ck_assert(short_limit_of(&accounts, 0, 3).below_ms == 0);
}
END_TEST

START_TEST(the_usual_short_job_stays_short_in_a_flood)
{
    accounting_init(&accounts, 1.5);
    arrive(1500, MAIL_MS);
    arrive(10, EXPORT_MS);
    ck_assert(short_limit_of(&accounts, 1, 31).below_ms > MAIL_MS);
}
END_TEST

START_TEST(more_short_slots_take_more_classes)
{
    accounting_init(&accounts, 1.5);
    arrive(1000, 10);
    arrive(200, 1000);
    arrive(10, 100000);
    ck_assert(short_limit_of(&accounts, 1, 15).below_ms < 1000);
    ck_assert(short_limit_of(&accounts, 8, 8).below_ms > 1000);
}
END_TEST

START_TEST(jobs_that_are_alike_are_all_short)
{
    accounting_init(&accounts, 1.5);
    arrive(100, 1000);
    arrive(100, 2000);
    ck_assert(short_limit_of(&accounts, 1, 3).below_ms > 2000);
}
END_TEST

/* ---- the choice ---- */

static void begin(void)
{
    jobs = (struct short_jobs){
        .facts = {
            .is_usable = true, .limit = {200, EXPORT_MS}, .short_slots = 1, .other_slots = 3}};
}

static enum short_place send(double ms, mono_t now)
{
    enum short_place place = short_jobs_choose(&jobs, ms, MONO_NEVER, now);
    short_jobs_published(&jobs, jobs.newest + 1, place, ms, now);
    return place;
}

static void occupy_the_other_workers(void)
{
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(send(EXPORT_MS, AT(0)), SHORT_IS_LONG);
}

START_TEST(a_short_job_goes_where_it_starts_first)
{
    begin();
    ck_assert_int_eq(send(-1, AT(0)), SHORT_IS_LONG);
    short_jobs_ended(&jobs, 1, AT(0));
    ck_assert_int_eq(send(MAIL_MS, AT(0)), SHORT_IN_SHORT_QUEUE);
    ck_assert_int_eq(send(MAIL_MS, AT(0)), SHORT_IN_WORK_QUEUE);
    jobs.facts.other_slow = 1; /* another replica's job */
    ck_assert_int_eq(send(MAIL_MS, AT(0)), SHORT_IN_SHORT_QUEUE);
    jobs.facts.is_usable = false;
    ck_assert_int_eq(send(MAIL_MS, AT(0)), SHORT_IN_WORK_QUEUE);
}
END_TEST

START_TEST(a_flood_spreads_over_all_workers)
{
    begin();
    occupy_the_other_workers();
    unsigned n_kept = 0;
    for (int i = 0; i < 1000; i++)
        n_kept += send(MAIL_MS, AT(0)) == SHORT_IN_SHORT_QUEUE;
    ck_assert(n_kept > 300 && n_kept < 350); /* a hundred, and a quarter of the rest */
}
END_TEST

START_TEST(the_short_queue_gets_at_most_a_minute_of_work)
{
    begin();
    jobs.facts.work_ready = 100000;
    jobs.facts.other_slots = 1;
    unsigned n_kept = 0;
    for (int i = 0; i < 4000; i++)
        n_kept += send(100, AT(0)) == SHORT_IN_SHORT_QUEUE;
    ck_assert_uint_eq(n_kept, 601);
    short_jobs_forget(&jobs, SHORT_IN_SHORT_QUEUE, jobs.newest);
    jobs.facts.short_ready = 601; /* of other replicas */
    ck_assert_int_eq(send(100, AT(0)), SHORT_IN_WORK_QUEUE);
}
END_TEST

START_TEST(a_blocked_worker_gets_nothing_until_it_has_ended_a_job)
{
    begin();
    occupy_the_other_workers();
    ck_assert_int_eq(send(MAIL_MS, AT(0)), SHORT_IN_SHORT_QUEUE);
    ck_assert_int_eq(send(MAIL_MS, AT(2)), SHORT_IN_SHORT_QUEUE);
    ck_assert_int_eq(send(MAIL_MS, AT(3)), SHORT_IN_WORK_QUEUE);
    short_jobs_ended(&jobs, 4, AT(4));
    ck_assert_int_eq(send(MAIL_MS, AT(4)), SHORT_IN_SHORT_QUEUE);
    /* The reports of these two are lost. */
    short_jobs_forget(&jobs, SHORT_IN_SHORT_QUEUE, 6);
    ck_assert_int_eq(send(MAIL_MS, AT(9)), SHORT_IN_WORK_QUEUE);
    short_jobs_forget(&jobs, SHORT_IN_SHORT_QUEUE, 7);
    ck_assert_int_eq(send(MAIL_MS, AT(9)), SHORT_IN_SHORT_QUEUE);
}
END_TEST

START_TEST(a_job_that_could_expire_there_avoids_the_short_queue)
{
    begin();
    ck_assert_int_eq(short_jobs_choose(&jobs, MAIL_MS, 59 * MONO_S, AT(0)), SHORT_IN_WORK_QUEUE);
    ck_assert_int_eq(short_jobs_choose(&jobs, MAIL_MS, 60 * MONO_S, AT(0)), SHORT_IN_SHORT_QUEUE);
    jobs.facts.limit.typical_ms = 20000;
    ck_assert(!short_jobs_lives_long_enough(&jobs, 79 * MONO_S));
    ck_assert(short_jobs_lives_long_enough(&jobs, 80 * MONO_S));
}
END_TEST

START_TEST(only_the_latest_jobs_are_followed)
{
    begin();
    for (int i = 0; i < 3 * SHORT_JOBS_FOLLOWED; i++)
        (void)send(EXPORT_MS, AT(0));
    short_jobs_ended(&jobs, jobs.newest - SHORT_JOBS_FOLLOWED, AT(0));
    short_jobs_ended(&jobs, jobs.newest + 1, AT(0));
    ck_assert_uint_eq(jobs.n_open[SHORT_IS_LONG], SHORT_JOBS_FOLLOWED);
    short_jobs_published(&jobs, 1000000, SHORT_IS_LONG, EXPORT_MS, AT(0));
    ck_assert_uint_eq(jobs.n_open[SHORT_IS_LONG], 1);
}
END_TEST

/* ---- in the pipeline ---- */

static struct decision decide(struct pipeline *pl, const char *type, bool continues_loop)
{
    struct decision d;
    pipeline_decide(pl, &(struct job){.type = text_of(type), .continues_loop = continues_loop},
                    AT(0), &d);
    return d;
}

START_TEST(only_a_jobs_own_estimate_makes_it_short)
{
    struct pipeline_options o = {.rules = {.mode = PIPELINE_PREDICTIVE,
                                           .key = {.label = {{.kind = KEY_TYPE}}, .n_label = 1},
                                           .max_duration_ms = 1e9}};
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *pl = pipeline_new(&o, &(struct err){0});
    for (int i = 0; i < 500; i++)
        pipeline_learn_history(pl, &(struct job){.type = text_of(i % 10 ? "mail" : "export")},
                               i % 10 ? MAIL_MS : EXPORT_MS, AT(0));
    ck_assert_int_eq(decide(pl, "mail", false).place, SHORT_NOWHERE);

    begin();
    jobs.facts.limit = short_limit_of_predictor(pipeline_predictor(pl), 1, 3);
    pipeline_follow_short_jobs(pl, &jobs);
    struct decision mail = decide(pl, "mail", false);
    ck_assert_int_eq(mail.place, SHORT_IN_SHORT_QUEUE);
    ck_assert_uint_eq(mail.level, 0);
    ck_assert_int_eq(decide(pl, "export", false).place, SHORT_IS_LONG);
    ck_assert_int_eq(decide(pl, "new", false).place, SHORT_IS_LONG);
    ck_assert_int_eq(decide(pl, "mail", true).place, SHORT_IS_LONG);

    pipeline_commit(pl, &mail, AT(0));
    ck_assert_uint_eq(jobs.n_open[SHORT_IN_SHORT_QUEUE], 1);
    (void)pipeline_tell_outcome(pl, 1, JOB_LISTENER_OK, MAIL_MS, AT(1));
    ck_assert_uint_eq(jobs.n_open[SHORT_IN_SHORT_QUEUE], 0);

    o.rules.mode = PIPELINE_SHADOW;
    pipeline_set_rules(pl, &o.rules);
    ck_assert_int_eq(decide(pl, "mail", false).place, SHORT_IS_LONG);
    pipeline_free(pl);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {mails_are_short_beside_exports,
                                  the_usual_short_job_stays_short_in_a_flood,
                                  more_short_slots_take_more_classes,
                                  jobs_that_are_alike_are_all_short,
                                  a_short_job_goes_where_it_starts_first,
                                  a_flood_spreads_over_all_workers,
                                  the_short_queue_gets_at_most_a_minute_of_work,
                                  a_blocked_worker_gets_nothing_until_it_has_ended_a_job,
                                  a_job_that_could_expire_there_avoids_the_short_queue,
                                  only_the_latest_jobs_are_followed,
                                  only_a_jobs_own_estimate_makes_it_short,
                                  NULL};
    return suite_of("short_jobs", tests);
}
