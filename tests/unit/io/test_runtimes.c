#include "io/celery/runtimes.h"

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

static void note_worker(void *ctx, const struct runtimes_task *job)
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

START_TEST(two_heartbeats_end_a_task_that_has_no_last_event)
{
    char sender[] = "w";
    struct runtimes r = {.seed = {1, 2}};
    struct runtimes_pulse pulse = {0};
    struct runtimes_sender from = {sender, NULL, may_tell, 1, &pulse};
    struct text idle = text_of("{\"type\":\"worker-heartbeat\",\"active\":0}");
    struct text busy = text_of("{\"type\":\"worker-heartbeat\",\"active\":1}");
    const struct text beats[] = {busy, idle, busy, idle, idle};
    remember(&r, 1);
    tell(&r, sender, "task-started");
    for (size_t i = 0; i < 5; i++, from.now++) {
        ck_assert_str_eq(running_at(&r), "w");
        ck_assert_uint_eq(runtimes_match(&r, beats[i], &from), 0);
    }
    ck_assert_str_eq(running_at(&r), "nobody");
    runtimes_fini(&r);
}
END_TEST

/* ---- following a task to its end ---- */

/* The owner of the tasks, and also their receiver. */
struct ends {
    unsigned n, n_lost;
    uint64_t job;
};

static void on_ended(void *owner, uint64_t job, void *doubted)
{
    struct ends *ends = owner;
    ends->n++;
    ends->n_lost += doubted != NULL;
    ends->job = job;
}

/* Delivers the task t1. */
static uint64_t deliver(struct runtimes *r, struct ends *ends, uint64_t job, mono_t expected)
{
    static const char props[] = {0x04, 0, 2, 't', '1'};
    struct runtimes_delivery d = {
        .id = job, .expected = expected, .props = {props, sizeof props}, .lesson = text_of("l")};
    return runtimes_remember(r, &d, ends);
}

START_TEST(a_task_ends_once_wherever_its_ack_falls_between_its_events)
{
    static const char *const events[] = {"task-started", "task-failed"};
    char sender[] = "w";
    for (size_t ack_before = 0; ack_before <= 2; ack_before++) {
        struct runtimes r = {.seed = {1, 2}, .ended = on_ended};
        struct ends ends = {0};
        uint64_t task = deliver(&r, &ends, 7, 0);
        for (size_t i = 0; i <= 2; i++) {
            if (i == ack_before)
                ck_assert_int_eq(runtimes_follow(&r, task, 7, &ends, 0), i < 2);
            ck_assert_uint_eq(ends.n, i == 2 && ack_before < 2);
            if (i < 2)
                tell(&r, sender, events[i]);
        }
        runtimes_review(&r, MONO_NEVER - 1);
        ck_assert(ends.n == (ack_before < 2) && ends.n_lost == 0);
        runtimes_fini(&r);
    }
}
END_TEST

START_TEST(a_retry_a_revocation_and_a_closed_connection_end_a_followed_task)
{
    char sender[] = "w";
    struct runtimes r = {.seed = {1, 2}, .ended = on_ended};
    struct ends ends = {0};
    uint64_t task = deliver(&r, &ends, 7, 0);
    ck_assert(runtimes_follow(&r, task, 7, &ends, 0));
    tell(&r, sender, "task-started");
    (void)deliver(&r, &ends, 8, 0);
    ck_assert(ends.n == 1 && ends.job == 7);
    tell(&r, sender, "task-retried");
    ck_assert(!runtimes_follow(&r, task, 7, &ends, 0) && runtimes_follow(&r, task, 8, &ends, 0));
    tell(&r, sender, "task-revoked");
    ck_assert(ends.n == 2 && ends.job == 8);
    ck_assert(runtimes_follow(&r, deliver(&r, &ends, 9, 0), 9, &ends, 0));
    tell(&r, sender, "task-started");
    runtimes_forget_sender(&r, sender);
    ck_assert(ends.n == 3 && ends.n_lost == 0);
    ck_assert(runtimes_follow(&r, deliver(&r, &ends, 10, 0), 10, &ends, 0));
    runtimes_forget_sender(&r, &ends);
    runtimes_review(&r, 5 * MONO_S);
    ck_assert(ends.n == 4 && ends.n_lost == 0); /* nobody is left to doubt */
    runtimes_fini(&r);
}
END_TEST

START_TEST(a_task_is_lost_without_signs_of_life)
{
    static const struct {
        const char *event, *heartbeat;
        int expected_s, lost_at_s;
    } cases[] = {{"task-received", NULL, 0, 5},
                 {"task-started", NULL, 0, 60},
                 {"task-started", NULL, 100, 310},
                 {"task-started", "{\"type\":\"worker-heartbeat\",\"active\":2}", 1, 659},
                 {"task-started", "{\"type\":\"worker-heartbeat\",\"active\":1}", 1, 659},
                 {"task-started", "{\"type\":\"worker-heartbeat\",\"active\":1}", 90, 959}};
    char sender[] = "w";
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct runtimes r = {.seed = {1, 2}, .ended = on_ended};
        struct runtimes_pulse pulse = {0};
        struct runtimes_sender from = {sender, NULL, may_tell, 0, &pulse};
        struct ends ends = {0};
        uint64_t task = deliver(&r, &ends, 7, cases[i].expected_s * MONO_S);
        ck_assert(runtimes_follow(&r, task, 7, &ends, 0));
        tell(&r, sender, cases[i].event);
        while (ends.n_lost == 0 && from.now < 1000 * MONO_S) {
            from.now += MONO_S;
            if (cases[i].heartbeat != NULL)
                (void)runtimes_match(&r, text_of(cases[i].heartbeat), &from);
            runtimes_review(&r, from.now);
        }
        ck_assert_int_eq(from.now / MONO_S, cases[i].lost_at_s);
        ck_assert_str_eq(runtimes_is_running(&r, task) ? "task-started" : "task-received",
                         cases[i].event);
        runtimes_fini(&r);
    }
}
END_TEST

START_TEST(tasks_that_workers_have_at_once_do_not_displace_each_other)
{
    struct runtimes r = {.seed = {1, 2}};
    unsigned learned = 0;
    for (unsigned task = 0; task < 30300; task++)
        remember(&r, task);
    for (unsigned task = 30000; task < 30300; task++)
        learned += succeed(&r, task);
    ck_assert_uint_eq(learned, 300);
    runtimes_fini(&r);
}
END_TEST

static void note_failure(void *ctx, void *owner, struct text lesson, bool is_final, double ms)
{
    unsigned *counts = ctx;
    ck_assert(text_equal(lesson, text_of("t1")));
    counts[is_final]++;
}

static void note_poll(void *ctx, void *owner, struct text lesson)
{
    unsigned *counts = ctx;
    counts[2]++;
}

START_TEST(a_retry_without_an_exception_is_a_poll)
{
    static const struct {
        const char *type, *exception;
        unsigned counts[3]; /* retried, final, polled */
    } rows[] = {
        {"retried", "None", {0, 0, 1}},
        {"retried", "Retry(Retry(...), None, 1)", {0, 0, 1}},
        {"retried", "NoneLeft()", {1, 0, 0}},
        {"retried", "Retry(Retry(...), KeyError(None), 1)", {1, 0, 0}},
        {"failed", "None", {0, 1, 0}},
    };
    struct runtimes r = {.seed = {1, 2}};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        unsigned counts[3] = {0};
        char event[128];
        remember(&r, 1);
        (void)snprintf(event, sizeof event,
                       "{\"type\":\"task-%s\",\"uuid\":\"t1\",\"exception\":\"%s\"}", rows[i].type,
                       rows[i].exception);
        runtimes_match(
            &r, text_of(event),
            &(struct runtimes_sender){counts, .failed = note_failure, .polled = note_poll});
        ck_assert_mem_eq(counts, rows[i].counts, sizeof counts);
    }
    runtimes_fini(&r);
}
END_TEST

static void copy_lesson(void *ctx, struct text lesson)
{
    (void)snprintf(ctx, 16, "%.*s", (int)lesson.n, lesson.p);
}

static void copy_failed_lesson(void *ctx, void *owner, struct text lesson, bool is_final, double ms)
{
    copy_lesson(ctx, lesson);
}

static void check_told(struct runtimes *r, const char *event, const char *lesson)
{
    char told[16] = "";
    runtimes_match(
        r, text_of(event),
        &(struct runtimes_sender){told, .failed = copy_failed_lesson, .expired = copy_lesson});
    ck_assert_str_eq(told, lesson);
}

START_TEST(an_outcome_goes_to_its_own_attempt_even_if_the_retry_has_come_first)
{
    static const char retried[] = "{\"type\":\"task-retried\",\"uuid\":\"t\"}";
    struct runtimes r = {.seed = {1, 2}};
    ck_assert(runtimes_put(&r, text_of("t"), text_of("first")));
    ck_assert(runtimes_put(&r, text_of("t"), text_of("second")));
    check_told(&r, retried, "first");
    check_told(&r, retried, "second");
    ck_assert(runtimes_put(&r, text_of("t"), text_of("third")));
    check_told(&r, "{\"type\":\"task-revoked\",\"uuid\":\"t\",\"expired\":false}", "");
    check_told(&r, "{\"type\":\"task-revoked\",\"uuid\":\"t\",\"expired\":true}", "third");
    runtimes_fini(&r);
}
END_TEST

static void note_duration(void *ctx, void *owner, struct text lesson, bool is_final, double ms)
{
    *(double *)ctx = ms;
}

static bool anyone_may_tell(void *ctx, void *owner)
{
    return true;
}

START_TEST(a_failure_lasts_from_its_own_start)
{
#define AT(type, worker, s) \
    "{\"type\":\"task-" type "\",\"uuid\":\"t1\",\"hostname\":\"" worker "\",\"timestamp\":" s "}"
    static const struct {
        const char *events;
        double ms; /* of the last failure */
    } rows[] = {
        {"[" AT("started", "a", "10") "," AT("failed", "a", "12.5") "]", 2500},
        {"[" AT("started", "a", "10") "," AT("retried", "a", "11") "]", 1000},
        {"[" AT("failed", "a", "12.5") "]", -1},
        {"[" AT("started", "b", "10") "," AT("retried", "a", "12") "]", -1},
        {"[" AT("started", "a", "13") "," AT("retried", "a", "12") "]", -1},
        {"[" AT("started", "a", "10") "," AT("retried", "a", "11") "," AT("failed", "a", "99") "]",
         -1},
        {"[" AT("started", "a", "10") "," AT("failed", "a", "\"soon\"") "]", -1},
    };
#undef AT
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct runtimes r = {.seed = {1, 2}};
        double ms = 0;
        remember(&r, 1);
        runtimes_match(
            &r, text_of(rows[i].events),
            &(struct runtimes_sender){&ms, NULL, anyone_may_tell, .failed = note_duration});
        ck_assert_msg(ms == rows[i].ms, "row %zu: %g ms", i, ms);
        runtimes_fini(&r);
    }
}
END_TEST

START_TEST(failures_and_retries_of_known_tasks_are_told)
{
    struct runtimes r = {.seed = {1, 2}};
    unsigned counts[2] = {0};
    remember(&r, 1);
    runtimes_match(&r,
                   text_of("[{\"type\":\"task-retried\",\"uuid\":\"t1\"},"
                           "{\"type\":\"task-retried\",\"uuid\":\"t1\"},"
                           "{\"type\":\"task-rejected\",\"uuid\":\"t1\"},"
                           "{\"type\":\"task-failed\",\"uuid\":\"t2\"},"
                           "{\"type\":\"task-failed\",\"uuid\":\"t1\"}]"),
                   &(struct runtimes_sender){counts, .failed = note_failure});
    ck_assert_uint_eq(counts[false], 2);
    ck_assert_uint_eq(counts[true], 1);
    runtimes_fini(&r);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_task_is_learned_once,
        failures_and_retries_of_known_tasks_are_told,
        an_outcome_goes_to_its_own_attempt_even_if_the_retry_has_come_first,
        a_failure_lasts_from_its_own_start,
        a_retry_without_an_exception_is_a_poll,
        a_task_ends_once_wherever_its_ack_falls_between_its_events,
        a_retry_a_revocation_and_a_closed_connection_end_a_followed_task,
        a_task_is_lost_without_signs_of_life,
        tasks_that_workers_have_at_once_do_not_displace_each_other,
        two_heartbeats_end_a_task_that_has_no_last_event,
        a_task_runs_until_its_own_worker_ends_it_or_is_gone,
        the_oldest_tasks_of_a_deep_backlog_are_still_sampled,
        NULL};
    return suite_of("runtimes", tests);
}
