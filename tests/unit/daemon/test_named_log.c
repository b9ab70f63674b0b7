#include "daemon/named_log.h"

#include "lib/testmain.h"

#include <stdio.h>

static char line[4096];

static void keep(void *ctx, enum log_level level, const char *event, const char *fields)
{
    snprintf(line, sizeof line, "%s", fields);
}

static const struct log_sink parent = {.write = keep, .level = LOG_INFO};

START_TEST(each_line_names_the_queue_once)
{
    struct named_log l;
    named_log_init(&l, &parent, "/", "a \"b\"\n");
    log_event(&l.sink, LOG_INFO, "e", "n=%d", 1);
    ck_assert_str_eq(line, "vhost=\"/\" queue=\"a \\\"b\\\"\\x0a\" n=1");
    log_event(&l.sink, LOG_INFO, "e", "n=1 queue=" LOG_Q, "a \"b\"\n");
    ck_assert_str_eq(line, "vhost=\"/\" n=1 queue=\"a \\\"b\\\"\\x0a\"");
}
END_TEST

START_TEST(a_line_about_another_queue_names_the_intake)
{
    struct named_log l;
    named_log_init(&l, &parent, "/", "jobs");
    log_event(&l.sink, LOG_INFO, "e", "queue=" LOG_Q, "jobs.work");
    ck_assert_str_eq(line, "vhost=\"/\" intake=\"jobs\" queue=\"jobs.work\"");
    log_event(&l.sink, LOG_INFO, "e", "text=" LOG_Q, "\" queue=x");
    ck_assert_str_eq(line, "vhost=\"/\" queue=\"jobs\" text=\"\\\" queue=x\"");
}
END_TEST

START_TEST(without_a_queue_only_the_vhost_is_added)
{
    struct named_log l;
    named_log_init(&l, &parent, "/", NULL);
    log_event(&l.sink, LOG_INFO, "e", "n=%d", 1);
    ck_assert_str_eq(line, "vhost=\"/\" n=1");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_line_names_the_queue_once,
                                  a_line_about_another_queue_names_the_intake,
                                  without_a_queue_only_the_vhost_is_added, NULL};
    return suite_of("named_log", tests);
}
