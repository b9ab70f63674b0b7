#include "sidecar/rules.h"

#include "lib/testmain.h"

#include <stdio.h>

static struct conf conf = {
    .levels = 3,
    .intake.queue = (char[]){"jobs"},
    .work = {.queue = (char[]){"work"}, .respect_priority = CONF_RESPECT_AUTO}};
static struct queue_facts intake, work;
static bool keeps_priority;
static const char *exchange = "";
static struct job_rules rules = {.view = {&conf, &intake, &work, {4, 2, 0}}};

/* The properties that the work queue gets for a job of the last level with these properties. */
static struct props forwarded(struct props_edit job, mono_t lives_for)
{
    static struct buf in, out;
    struct props props = {0};
    struct message_address address = {text_of(exchange), text_of("jobs")};
    buf_reset(&in);
    buf_reset(&out);
    ck_assert_int_eq(props_edit(&props, &job, &in), 0);
    struct message *m = message_new(0, &address, (struct text){in.p, in.n}, 0);
    struct rewrite o = {.message = m, .level = 2};
    ck_assert_int_eq(job_rules_apply(&rules, keeps_priority, lives_for, &o), 0);
    ck_assert_int_eq(rewrite_props(&o, REWRITE_WHOLE, &out), 0);
    message_free(m);
    props_parse(&props, (struct text){out.p, out.n});
    return props;
}

static const char *expiration(const char *own, mono_t lives_for)
{
    static char out[32];
    struct props_edit job = {.priority = -1, .expiration = own ? text_of(own) : (struct text){0}};
    struct props props = forwarded(job, lives_for);
    struct text t = props_text(&props, PROP_EXPIRATION);
    snprintf(out, sizeof out, "%.*s", (int)t.n, t.n > 0 ? t.p : "");
    return out;
}

START_TEST(the_remaining_life_goes_with_the_job)
{
    intake = work = (struct queue_facts){0};
    ck_assert_str_eq(expiration(NULL, MONO_NEVER), "");
    ck_assert_str_eq(expiration("60000", 59900 * MONO_MS), "60000");
    ck_assert_str_eq(expiration("60000", 30000 * MONO_MS), "30000");
    ck_assert_str_eq(expiration("0", 50 * MONO_MS), "0");
    intake.message_ttl_ms = (struct queue_number){true, 1000};
    ck_assert_str_eq(expiration(NULL, 999 * MONO_MS), "999");
    ck_assert_str_eq(expiration("60000", 1), "1");
    work.message_ttl_ms = intake.message_ttl_ms;
    ck_assert_str_eq(expiration(NULL, 999 * MONO_MS), "");
    ck_assert_str_eq(expiration(NULL, 500 * MONO_MS), "500");
    intake.message_ttl_ms.value = 0;
    ck_assert_str_eq(expiration(NULL, 50 * MONO_MS), "0");
}
END_TEST

static const char *expiration_of_task(const char *own, mono_t lives_for)
{
    static char out[32];
    struct header headers[] = {header_text("task", text_of("mail")),
                               header_text("expires", text_of("2030-01-01T00:00:00Z"))};
    struct props_edit job = {
        .priority = -1, .expiration = text_of(own), .add = headers, .n_add = ARRAY_SIZE(headers)};
    struct props props = forwarded(job, lives_for);
    struct text t = props_text(&props, PROP_EXPIRATION);
    snprintf(out, sizeof out, "%.*s", (int)t.n, t.p);
    return out;
}

START_TEST(a_celery_worker_gets_an_expired_task_unless_the_intake_has_a_rule_for_it)
{
    struct worker_registry *registry = worker_registry_new((struct worker_queue){"jobs", "work"});
    rules.registry = registry;
    intake = work = (struct queue_facts){0};
    ck_assert_str_eq(expiration_of_task("1000", MONO_S), "1000");

    worker_registry_enter(registry, "celery@host", 7)->serves = true;
    ck_assert_str_eq(expiration_of_task("1000", 900 * MONO_MS), "1800900");
    ck_assert_str_eq(expiration_of_task("315360000000", 315360000 * MONO_S), "315360000000");
    ck_assert_str_eq(expiration("1000", MONO_S), "1000");
    const struct queue_facts with_rule[] = {
        {.has_dead_letters = true}, {.message_ttl_ms = {true, 60000}}, {.max_length = {true, 10}}};
    for (size_t i = 0; i < ARRAY_SIZE(with_rule); i++) {
        intake = with_rule[i];
        ck_assert_str_eq(expiration_of_task("1000", MONO_S), "1000");
    }

    intake = (struct queue_facts){0};
    worker_registry_enter(registry, "pika@host", 0)->serves = true;
    ck_assert_str_eq(expiration_of_task("1000", MONO_S), "1000");
    worker_registry_free(registry);
}
END_TEST

/* The new x-harbinger-ttl of a job with this expiration and this header, which may each be NULL. */
static const char *told_ttl(const char *own, const char *carried, mono_t lives_for)
{
    static char out[32];
    struct header h = header_text("x-harbinger-ttl", text_of(carried));
    struct props_edit job = {.priority = -1,
                             .expiration = own ? text_of(own) : (struct text){0},
                             .add = &h,
                             .n_add = carried != NULL};
    struct props props = forwarded(job, lives_for);
    struct text t = props_header_text(&props, h.name);
    snprintf(out, sizeof out, "%.*s", (int)t.n, t.n > 0 ? t.p : "");
    return out;
}

/* The policy may have been removed since, and its TTL would then drop jobs that RabbitMQ keeps. */
START_TEST(a_ttl_of_a_policy_that_is_no_longer_seen_shortens_no_life)
{
    work = (struct queue_facts){0};
    intake = (struct queue_facts){.message_ttl_ms = {true, 1000}, .policy_sight = POLICIES_FADING};
    ck_assert_int_eq(queue_ttl_ms(&intake).value, 1000);
    intake.policy_sight = POLICIES_UNSEEN;
    ck_assert(!queue_ttl_ms(&intake).is_set);
    ck_assert_str_eq(expiration("60000", 30000 * MONO_MS), "30000");
    intake.ttl_argument_ms = (struct queue_number){true, 5000};
    ck_assert_int_eq(queue_ttl_ms(&intake).value, 5000);
}
END_TEST

/* RabbitMQ applies a new TTL only to later jobs, and a job that a pass has moved is an earlier one. */
START_TEST(a_job_keeps_a_life_that_is_longer_than_the_ttl)
{
    work = (struct queue_facts){0};
    intake = (struct queue_facts){.message_ttl_ms = {true, 1000}};
    ck_assert_str_eq(expiration("60000", 30000 * MONO_MS), "30000");
}
END_TEST

START_TEST(the_producers_expiration_is_told_if_it_is_replaced)
{
    intake = work = (struct queue_facts){0};
    ck_assert_str_eq(told_ttl(NULL, NULL, MONO_NEVER), "");
    ck_assert_str_eq(told_ttl("60000", NULL, 59900 * MONO_MS), "");
    ck_assert_str_eq(told_ttl("60000", NULL, 30000 * MONO_MS), "60000/30000");
    intake.message_ttl_ms = (struct queue_number){true, 1000};
    ck_assert_str_eq(told_ttl(NULL, NULL, 999 * MONO_MS), "/999");
}
END_TEST

/* A worker without a current package has published the job to the intake again, or a retry loop has dead-lettered it there. */
START_TEST(a_job_that_is_forwarded_twice_keeps_its_producers_expiration)
{
    intake = work = (struct queue_facts){0};
    ck_assert_str_eq(told_ttl("900", "/900", 900 * MONO_MS), "/900");
    ck_assert_str_eq(told_ttl("900", "60000/900", 400 * MONO_MS), "60000/400");
    ck_assert_str_eq(told_ttl("700", "60000/900", 700 * MONO_MS), "");
    ck_assert_str_eq(told_ttl("700", "60000/900", 400 * MONO_MS), "700/400");
    ck_assert_str_eq(told_ttl(NULL, "60000/900", MONO_NEVER), "");
    ck_assert_str_eq(told_ttl(NULL, "60000/900", 900 * MONO_MS), "/900");
}
END_TEST

/* The new expiration and x-harbinger-ttl of a job that has reached the work queue's delivery limit with the expiration 900. */
static const char *after_the_limit(const char *carried, mono_t lives_for)
{
    static const char death[] =
        "F\0\0\0\x54\5countl\0\0\0\0\0\0\0\1\5queueS\0\0\0\4work"
        "\6reasonS\0\0\0\16delivery_limit\23original-expirationS\0\0\0\003900";
    static char out[64];
    struct header h[] = {{text_of("x-death"), 'A', {death, sizeof death - 1}},
                         header_text("x-harbinger-ttl", text_of(carried))};
    struct props props = forwarded(
        (struct props_edit){.priority = -1, .add = h, .n_add = carried != NULL ? 2 : 1}, lives_for);
    struct text own = props_text(&props, PROP_EXPIRATION),
                told = props_header_text(&props, h[1].name);
    snprintf(out, sizeof out, "%.*s %.*s", (int)own.n, own.n > 0 ? own.p : "", (int)told.n,
             told.n > 0 ? told.p : "");
    return out;
}

START_TEST(a_job_that_outlives_the_delivery_limit_gets_its_expiration_back)
{
    intake = work = (struct queue_facts){0};
    exchange = "harbinger.back.jobs";
    ck_assert_str_eq(after_the_limit(NULL, MONO_NEVER), "900 ");
    ck_assert_str_eq(after_the_limit(NULL, 400 * MONO_MS), "400 900/400");
    ck_assert_str_eq(after_the_limit("60000/800", MONO_NEVER), "60000 ");
    ck_assert_str_eq(after_the_limit("/900", MONO_NEVER), " ");
    exchange = "";
    ck_assert_str_eq(after_the_limit(NULL, MONO_NEVER), " ");
}
END_TEST

/* Only the way back vouches for these headers, because any producer can write them. */
START_TEST(a_job_that_comes_back_keeps_its_user_and_its_cc)
{
    const struct header h[] = {header_text("x-harbinger-user-id", text_of("alice")),
                               {text_of("x-harbinger-cc"), 'A', {"S\0\0\0\1a", 6}}};
    struct header kept;
    intake = work = (struct queue_facts){0};
    for (int is_back = 1; is_back >= 0; is_back--) {
        exchange = is_back ? "harbinger.back.jobs" : "";
        struct props props =
            forwarded((struct props_edit){.priority = -1, .add = h, .n_add = 2}, MONO_NEVER);
        for (size_t i = 0; i < ARRAY_SIZE(h); i++)
            ck_assert_int_eq(props_header(&props, h[i].name, &kept) &&
                                 text_equal(kept.value, h[i].value),
                             is_back);
    }
}
END_TEST

static int64_t priority(int of_message, const char *header)
{
    struct header h = header_text(X_HARBINGER_PRIORITY, text_of(header));
    struct props props =
        forwarded((struct props_edit){.priority = of_message, .add = &h, .n_add = 1}, MONO_NEVER);
    return props_number(&props, PROP_PRIORITY);
}

START_TEST(a_returning_job_has_its_producers_priority)
{
    static const char *const useless[] = {"",     "/",     "1/",  "/3",   "1/3/3",
                                          "-1/3", "256/3", "1/4", "1 /3", "99999999999999999999/3"};
    intake = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 10};
    work = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 32};
    struct props first = forwarded((struct props_edit){.priority = 1}, MONO_NEVER);
    ck_assert(text_equal(props_header_text(&first, text_of(X_HARBINGER_PRIORITY)), text_of("1/3")));
    ck_assert_int_eq(priority(3, "1/3"), 3);
    for (size_t i = 0; i < ARRAY_SIZE(useless); i++)
        ck_assert_int_eq(priority(3, useless[i]), 9);
}
END_TEST

/* The new x-harbinger-priority of a job. `carried` is NULL for a new job, and "" for one that returns without the header. */
static const char *told(int of_message, const char *carried)
{
    static char out[16];
    struct header headers[] = {header_text(X_HARBINGER_ID, text_of("a-1")),
                               header_text(X_HARBINGER_PRIORITY, text_of(carried))};
    struct props_edit job = {.priority = of_message, .add = headers};
    if (carried != NULL)
        job.n_add = carried[0] != '\0' ? 2 : 1;
    struct props props = forwarded(job, MONO_NEVER);
    struct text t = props_header_text(&props, text_of(X_HARBINGER_PRIORITY));
    snprintf(out, sizeof out, "%.*s", (int)t.n, t.n > 0 ? t.p : "");
    return out;
}

START_TEST(a_priority_is_told_even_if_the_intake_ignores_it)
{
    intake = (struct queue_facts){.type = TOPOLOGY_CLASSIC};
    work = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 2};
    ck_assert_str_eq(told(-1, NULL), "");
    ck_assert_str_eq(told(0, NULL), "0/0");
    ck_assert_str_eq(told(255, NULL), "255/0");
    ck_assert_str_eq(told(2, "7/2"), "7/0"); /* dead-lettered */
    ck_assert_str_eq(told(7, "7/2"), "7/0"); /* retried with the restored priority */
    ck_assert_str_eq(told(-1, "7/2"), "");
    ck_assert_str_eq(told(2, ""), "");
    ck_assert_str_eq(told(7, ""), "7/0");
    keeps_priority = true;
    ck_assert_str_eq(told(7, NULL), "7/7");
    ck_assert_str_eq(told(-1, NULL), "");
    keeps_priority = false;
}
END_TEST

START_TEST(a_tiers_priority_is_not_taken_for_the_producers)
{
    intake = (struct queue_facts){.type = TOPOLOGY_CLASSIC};
    work = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 8};
    conf.fair.tenant.n = 1;
    ck_assert_str_eq(told(8, ""), "");
    ck_assert_str_eq(told(9, ""), "9/0");
    conf.fair.tenant.n = 0;
}
END_TEST

START_TEST(a_priority_is_told_even_if_its_rank_stays)
{
    intake = work = (struct queue_facts){.type = TOPOLOGY_QUORUM};
    ck_assert_str_eq(told(-1, NULL), "");
    ck_assert_str_eq(told(3, NULL), "3/0");
    ck_assert_str_eq(told(9, NULL), "9/5");
    ck_assert_str_eq(told(5, ""), "5/5");
    intake = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 10};
    work = (struct queue_facts){.type = TOPOLOGY_CLASSIC, .max_priority = 32};
    ck_assert_str_eq(told(10, NULL), "10/30");
    ck_assert_str_eq(told(1, ""), "1/3");
}
END_TEST

START_TEST(the_intakes_delivery_count_stays_behind)
{
    struct header count = {text_of("x-delivery-count"), 'B', {"\1", 1}}, found;
    struct props_edit job = {.priority = -1, .add = &count, .n_add = 1};
    intake = (struct queue_facts){.type = TOPOLOGY_QUORUM};
    struct props props = forwarded(job, MONO_NEVER);
    ck_assert(!props_header(&props, count.name, &found));
    intake.type = TOPOLOGY_CLASSIC;
    props = forwarded(job, MONO_NEVER);
    ck_assert(props_header(&props, count.name, &found));
}
END_TEST

static int64_t delivery_mode(enum topology_queue_type type, bool is_persistent)
{
    intake = (struct queue_facts){.type = type};
    struct props props =
        forwarded((struct props_edit){.priority = -1, .persist = is_persistent}, MONO_NEVER);
    return props_number(&props, PROP_DELIVERY_MODE);
}

START_TEST(a_job_is_as_durable_as_in_the_intake)
{
    work = (struct queue_facts){.type = TOPOLOGY_CLASSIC};
    ck_assert_int_eq(delivery_mode(TOPOLOGY_QUORUM, false), 2);
    ck_assert_int_eq(delivery_mode(TOPOLOGY_UNKNOWN, false), 2);
    ck_assert_int_eq(delivery_mode(TOPOLOGY_CLASSIC, false), -1);
    ck_assert_int_eq(delivery_mode(TOPOLOGY_CLASSIC, true), 2);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        the_remaining_life_goes_with_the_job,
        a_celery_worker_gets_an_expired_task_unless_the_intake_has_a_rule_for_it,
        a_ttl_of_a_policy_that_is_no_longer_seen_shortens_no_life,
        a_job_keeps_a_life_that_is_longer_than_the_ttl,
        the_producers_expiration_is_told_if_it_is_replaced,
        a_job_that_is_forwarded_twice_keeps_its_producers_expiration,
        a_job_that_outlives_the_delivery_limit_gets_its_expiration_back,
        a_job_that_comes_back_keeps_its_user_and_its_cc,
        a_returning_job_has_its_producers_priority,
        a_priority_is_told_even_if_the_intake_ignores_it,
        a_priority_is_told_even_if_its_rank_stays,
        a_tiers_priority_is_not_taken_for_the_producers,
        the_intakes_delivery_count_stays_behind,
        a_job_is_as_durable_as_in_the_intake,
        NULL};
    return suite_of("rules", tests);
}
