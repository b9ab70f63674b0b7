#include "io/proxy/runtimes.h"

#include "lib/testmain.h"

#include <stdio.h>

static void check_lesson(void *ctx, void *owner, struct text lesson, double duration_ms)
{
    ck_assert(text_equal(lesson, text_of(ctx)));
    ck_assert(duration_ms == 250);
}

static void remember(struct runtimes *r, unsigned task)
{
    char id[16];
    (void)snprintf(id, sizeof id, "t%u", task);
    ck_assert(runtimes_put(r, text_of(id), text_of(id)));
}

static unsigned succeed(struct runtimes *r, unsigned task)
{
    char id[16];
    char event[100];
    (void)snprintf(id, sizeof id, "t%u", task);
    (void)snprintf(event, sizeof event,
                   "{\"type\":\"task-succeeded\",\"uuid\":\"%s\",\"runtime\":0.25}", id);
    return runtimes_match(r, text_of(event), &(struct runtimes_sender){id, check_lesson});
}

START_TEST(a_task_is_learned_once)
{
    struct runtimes r = {.seed = {1, 2}};
    ck_assert_uint_eq(succeed(&r, 1), 0);
    remember(&r, 1);
    ck_assert_uint_eq(succeed(&r, 2), 0);
    ck_assert_uint_eq(succeed(&r, 1), 1);
    ck_assert_uint_eq(succeed(&r, 1), 0);
    runtimes_fini(&r);
}
END_TEST

START_TEST(the_oldest_tasks_of_a_deep_backlog_are_still_sampled)
{
    struct runtimes r = {.seed = {1, 2}};
    unsigned learned = 0;
    for (unsigned task = 0; task < 200000; task++)
        remember(&r, task);
    for (unsigned task = 0; task < 10000; task++)
        learned += succeed(&r, task);
    ck_assert_uint_ge(learned, 25);
    runtimes_fini(&r);
}
END_TEST

static bool may_tell(void *ctx, void *owner)
{
    return true;
}

static void tell(struct runtimes *r, char *sender, const char *type)
{
    char event[100];
    (void)snprintf(event, sizeof event, "[{\"type\":\"%s\",\"uuid\":\"t1\",\"hostname\":\"%s\"}]",
                   type, sender);
    ck_assert_uint_eq(
        runtimes_match(r, text_of(event), &(struct runtimes_sender){sender, NULL, may_tell}), 0);
}

static void note_worker(void *ctx, const struct proxy_job *job)
{
    *(const char **)ctx = job->worker;
}

static const char *running_at(const struct runtimes *r)
{
    const char *worker = "nobody";
    runtimes_each_running(r, NULL, note_worker, (void *)&worker);
    return worker;
}

START_TEST(a_task_runs_until_its_own_worker_ends_it_or_is_gone)
{
    char first[] = "first";
    char second[] = "second";
    struct runtimes r = {.seed = {1, 2}};
    remember(&r, 1);
    tell(&r, first, "task-started");
    for (unsigned task = 2; task < 200000; task++)
        remember(&r, task);
    ck_assert_str_eq(running_at(&r), "first");
    tell(&r, second, "task-started");
    tell(&r, first, "task-retried");
    ck_assert_str_eq(running_at(&r), "second");
    tell(&r, second, "task-failed");
    ck_assert_str_eq(running_at(&r), "nobody");
    tell(&r, first, "task-started");
    runtimes_forget_sender(&r, first);
    ck_assert_str_eq(running_at(&r), "nobody");
    runtimes_fini(&r);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_task_is_learned_once,
                                  a_task_runs_until_its_own_worker_ends_it_or_is_gone,
                                  the_oldest_tasks_of_a_deep_backlog_are_still_sampled, NULL};
    return suite_of("runtimes", tests);
}
