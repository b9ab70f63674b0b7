/* The removed ways to configure Harbinger: each is refused with its replacement. */
#include "config/retired.h"

#include "base/err.h"
#include "config/queues.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

static struct conf conf;
static struct conf_errors errors;

/* As the daemon loads it. */
static int load(const char *text)
{
    conf_fini(&conf);
    errors = (struct conf_errors){0};
    int r = conf_load_text("t", text, strlen(text), &conf, &errors);
    return r < 0 ? r : retired_check_list(&conf, &errors);
}

/* `variable` may be NULL. */
static int load_sets(const char *first, const char *second, char *variable)
{
    const char *const sets[] = {first, second};
    char *const environment[] = {variable, NULL};
    conf_fini(&conf);
    errors = (struct conf_errors){0};
    return conf_load(&(struct conf_from){.environment = environment,
                                         .sets = sets,
                                         .n_sets = second != NULL ? 2 : 1,
                                         .check = retired_check_list},
                     &conf, &errors);
}

static void is_refused(int result, const char *place, const char *words)
{
    ck_assert_int_eq(result, ERR_CONFIG);
    ck_assert_msg(errors.n == 1 && strstr(errors.line[0], place) == errors.line[0] &&
                      strstr(errors.line[0], words) != NULL,
                  "%zu errors: %s", errors.n, errors.line[0]);
}

static const struct {
    const char *section, *name, *refused, *accepted, *replacement;
} options[] = {
    {"intake", "create", "true", "false", "let the application declare its queue"},
    {"work", "exchange", "tasks", "''", "list each queue behind that exchange"},
    {"work", "routing_key", "both", "original", "let the work queue and any delay queues empty"},
    {"work", "routing_key", "queue", "original", "Bind your dead-letter queues with that key"},
    {"work", "wait_for_workers", "false", "yes", "autoscalers read your own queue"},
    {"work", "limit_without_workers", "0", "10", "autoscalers read your own queue"},
    {"proxy", "serve_work_queue", "true", "false", "consume your own queue at the proxy"},
};

START_TEST(a_removed_option_names_its_replacement_wherever_it_is_set)
{
    const char *section = options[_i].section, *name = options[_i].name;
    const char *value = options[_i].refused, *replacement = options[_i].replacement;
    char text[200], key[64], variable[CONF_VARIABLE_BYTES];
    snprintf(text, sizeof text, "queues: []\n%s: {%s: %s}\n", section, name, value);
    is_refused(load(text), "t:2:", replacement);
    snprintf(text, sizeof text, "queues:\n- {name: a, %s: {%s: %s}}\n", section, name, value);
    is_refused(load(text), "t:2:", replacement);
    snprintf(text, sizeof text, "%s.%s=%s", section, name, value);
    is_refused(load_sets("queues=[{name: a}]", text, NULL), "--set: ", replacement);
    snprintf(key, sizeof key, "%s.%s", section, name);
    conf_variable(key, variable);
    snprintf(text, sizeof text, "%s=%s", variable, value);
    is_refused(load_sets("queues=[{name: a}]", NULL, text), variable, replacement);

    snprintf(text, sizeof text, "queues: []\n%s: {%s: %s}\n", section, name, options[_i].accepted);
    ck_assert_msg(load(text) == 0, "%s", errors.line[0]);
    conf_fini(&conf);
}
END_TEST

START_TEST(a_backends_old_name_gets_the_new_one)
{
    is_refused(load("backend: rabbitmq\nqueues: []\n"), "t:1:", "is now called sidecar");
    is_refused(load("backend: harbinger\nqueues: []\n"), "t:1:", "is now called proxy");
}
END_TEST

/* The errors from the line "queues:" on, followed by `more`. */
static const char *printed_list(const char *more)
{
    static char text[sizeof errors.line];
    size_t n = 0;
    for (size_t i = 0; i < errors.n; i++)
        if (n > 0 || strcmp(errors.line[i], "queues:") == 0)
            n += (size_t)snprintf(text + n, sizeof text - n, "%s\n", errors.line[i]);
    snprintf(text + n, sizeof text - n, "%s", more);
    return text;
}

START_TEST(the_printed_list_keeps_every_name_whole)
{
    struct conf q;
    ck_assert_int_eq(load("intake: {queue: 'a \"b\": #1'}\nwork: {queue: w}\n"
                          "snapshot: {path: /s/x.snapshot}\njournal: {path: /j/x.tsv}\n"),
                     ERR_CONFIG);
    ck_assert_ptr_nonnull(strstr(errors.line[0], "t:1:10: intake.queue: was removed"));
    ck_assert_msg(load(printed_list("work: {queue: w, routing_key: original}\n")) == 0, "%s",
                  errors.line[0]);
    const struct conf_entry *e = &conf.queues.v[0];
    ck_assert_int_eq(conf_for_queue(&conf, e, e->vhost, e->name, &q, NULL), 0);
    ck_assert_str_eq(q.intake.queue, "a \"b\": #1");
    ck_assert_str_eq(q.work.queue, "w");
    ck_assert_str_eq(q.parked.queue, "harbinger.parked");
    ck_assert_str_eq(q.reports.queue, "harbinger.reports");
    ck_assert_str_eq(q.snapshot.path, "/s/x.snapshot");
    ck_assert_str_eq(q.journal.path, "/j/x.tsv");
    ck_assert(q.unlisted[0][0] == '\0' && q.unlisted[1][0] == '\0');
    conf_fini(&q);
    conf_fini(&conf);
}
END_TEST

START_TEST(an_empty_file_is_refused)
{
    ck_assert_int_eq(load(""), ERR_CONFIG);
    ck_assert_ptr_nonnull(strstr(errors.line[0], "t: no queue is listed; run 'harbinger init'"));
    conf_fini(&conf);
}
END_TEST

START_TEST(a_sidecar_with_a_named_work_queue_must_confirm_its_routing_key)
{
    ck_assert_int_eq(load("intake: {queue: jobs}\n"), ERR_CONFIG);
    is_refused(load(printed_list("")), "t:4:", "a binding with that key would lose it");
    is_refused(load("queues:\n- {name: a, work: {queue: v, routing_key: original}}\n"
                    "- {name: b, work: {queue: w}}\n"),
               "t:3:", "work.routing_key: original");
    ck_assert_int_eq(load("queues: [{name: a, backend: proxy, work: {queue: w}}]\n"), 0);
    char variable[] = "HARBINGER_WORK_ROUTING_KEY=original";
    ck_assert_int_eq(load_sets("queues=[{name: a, work: {queue: w}}]", NULL, variable), 0);
    conf_fini(&conf);
}
END_TEST

START_TEST(the_first_named_queue_of_each_vhost_watches_the_old_names_that_no_entry_uses)
{
    static const char *const wanted[][CONF_N_UNLISTED] = {
        {"", "harbinger.parked"}, {"", ""}, {"harbinger.work", "harbinger.parked"}};
    ck_assert_int_eq(load("queues:\n- name: a\n"
                          "- {name: b, work: {queue: harbinger.work, routing_key: original}}\n"
                          "- {name: c, vhost: shop}\n"),
                     0);
    for (size_t i = 0; i < ARRAY_SIZE(wanted); i++) {
        const struct conf_entry *e = &conf.queues.v[i];
        struct conf q;
        ck_assert_int_eq(conf_for_queue(&conf, e, e->vhost, e->name, &q, NULL), 0);
        ck_assert_str_eq(q.unlisted[0], wanted[i][0]);
        ck_assert_str_eq(q.unlisted[1], wanted[i][1]);
        conf_fini(&q);
    }
    conf_fini(&conf);
}
END_TEST

START_TEST(set_replaces_the_list_and_its_errors_name_the_flag)
{
    ck_assert_int_eq(load_sets("queues=[{name: a}]", "queues=[{name: b}, {name: c}]", NULL), 0);
    ck_assert(conf.queues.n == 2 && strcmp(conf.queues.v[0].name, "b") == 0);
    is_refused(load_sets("queues=jobs", NULL, NULL), "--set queues:", "[{name: jobs}]");
    is_refused(load_sets("queues=", NULL, NULL), "--set queues:", "[{name: jobs}]");
    is_refused(load_sets("queues=[{name: a}, {name: a}]", NULL, NULL),
               "--set queues:1:13: ", "listed twice");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_backends_old_name_gets_the_new_one,
        the_printed_list_keeps_every_name_whole,
        an_empty_file_is_refused,
        a_sidecar_with_a_named_work_queue_must_confirm_its_routing_key,
        the_first_named_queue_of_each_vhost_watches_the_old_names_that_no_entry_uses,
        set_replaces_the_list_and_its_errors_name_the_flag,
        NULL};
    Suite *s = suite_of("retired", tests);
    TCase *rows = tcase_create("rows");
    tcase_add_loop_test(rows, a_removed_option_names_its_replacement_wherever_it_is_set, 0,
                        ARRAY_SIZE(options));
    suite_add_tcase(s, rows);
    return s;
}
