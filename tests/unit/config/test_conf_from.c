/* Where options come from: a file, the environment, --set. All that is wrong is told at once. */
#include "base/err.h"
#include "config/conf.h"
#include "config/conf_table.h"
#include "lib/testmain.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void in_temp(char *dir, size_t size)
{
    snprintf(dir, size, "/tmp/harbinger-conf-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
}

/* Without a name the usual file is taken if there is one, be it one that cannot be read. */
START_TEST(the_usual_file_is_found)
{
    char dir[64], path[128];
    in_temp(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/usual.yaml", dir);
    ck_assert_ptr_null(conf_find(NULL, path));
    ck_assert_str_eq(conf_find(path, dir), path);
    ck_assert_str_eq(conf_find(NULL, dir), dir);
    rmdir(dir);
}
END_TEST

/* What cannot be read is named with the system's reason. */
START_TEST(unreadable_files_are_named)
{
    char dir[64], path[128], expected[256];
    struct conf c;
    struct conf_errors missing = {0}, directory = {0}, forbidden = {0};
    in_temp(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/none.yaml", dir);
    ck_assert_int_eq(conf_load(&(struct conf_from){.path = path}, &c, &missing), ERR_SYSTEM);
    snprintf(expected, sizeof expected, "%s: cannot open: No such file or directory", path);
    ck_assert_str_eq(missing.line[0], expected);
    ck_assert_int_eq(conf_load(&(struct conf_from){.path = dir}, &c, &directory), ERR_SYSTEM);
    snprintf(expected, sizeof expected, "%s: cannot read: Is a directory", dir);
    ck_assert_str_eq(directory.line[0], expected);
    int fd = open(path, O_CREAT | O_WRONLY, 0);
    ck_assert_int_ge(fd, 0);
    close(fd);
    int r = conf_load(&(struct conf_from){.path = path}, &c, &forbidden);
    snprintf(expected, sizeof expected, "%s: cannot open: Permission denied", path);
    if (geteuid() != 0) /* root reads everything */
        ck_assert_str_eq(forbidden.line[0], expected);
    else
        ck_assert_int_eq(r, 0);
    conf_fini(&c);
    unlink(path);
    rmdir(dir);
}
END_TEST

/* --set wins over the file, errors of both are told, and an agreement of both is what counts. */
START_TEST(sets_come_after_the_file)
{
    char dir[64], path[128];
    in_temp(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/h.yaml", dir);
    FILE *f = fopen(path, "w");
    ck_assert_ptr_nonnull(f);
    fputs("levels: 4\ndefault_level: 3\n", f);
    fclose(f);
    struct conf c;
    struct conf_errors errors = {0}, bad = {0};
    static const char *const sets[] = {"levels=2", "default_level=1"};
    ck_assert_int_eq(
        conf_load(&(struct conf_from){.path = path, .sets = sets, .n_sets = 2}, &c, &errors), 0);
    ck_assert_uint_eq(c.levels, 2);
    conf_fini(&c);
    ck_assert_int_eq(
        conf_load(&(struct conf_from){.path = path, .sets = sets, .n_sets = 1}, &c, &bad),
        ERR_CONFIG);
    ck_assert_ptr_nonnull(
        strstr(bad.line[0], "h.yaml:2:1: default_level: '3' is not below levels (2)"));
    unlink(path);
    rmdir(dir);
    ck_assert_int_eq(conf_load(&(struct conf_from){.sets = sets, .n_sets = 1}, &c, &errors), 0);
    conf_fini(&c);
}
END_TEST

/* Variables go over the file and below --set; those of others do not count. */
START_TEST(the_environment_comes_in_between)
{
    const char *environment[] = {"HARBINGER_INTAKE_WINDOW=1",
                                 "HARBINGER_INTAKE_QUEUE=",
                                 "HARBINGER_LEVELS=2",
                                 "HARBINGER_STATIC=1",
                                 "HARBINGER_KEY_LABEL=[type, app_id]",
                                 "LEVELS=9",
                                 "HARBINGER_HTTP_PORT=tcp",
                                 "HARBINGER_HTTP_LISTEN=",
                                 "HARBINGER_TEST_X=1",
                                 "HARBINGER_LEVELS",
                                 NULL};
    static const char *const sets[] = {"levels=4", "intake.queue=q"};
    struct conf_from from = {
        .environment = (char *const *)(uintptr_t)environment, .sets = sets, .n_sets = 2};
    struct conf c;
    struct conf_errors errors = {0};
    ck_assert_int_eq(conf_load(&from, &c, &errors), ERR_CONFIG);
    ck_assert_uint_eq(errors.n, 1);
    ck_assert_ptr_nonnull(
        strstr(errors.line[0], "HARBINGER_INTAKE_QUEUE: intake.queue: '' is empty"));
    environment[1] = "HARBINGER_WORK_QUEUE=w";
    ck_assert_int_eq(conf_load(&from, &c, &errors), 0);
    ck_assert_uint_eq(c.intake.window, 1);
    ck_assert_uint_eq(c.levels, 4);
    ck_assert_uint_eq(c.key.label.n, 2);
    ck_assert_str_eq(c.http.listen, "");
    struct buf out = {0};
    ck_assert_int_eq(conf_print_origins(&c, &out), 0);
    ck_assert_ptr_nonnull(strstr(out.p, "levels: 4 # --set\n"));
    ck_assert_ptr_nonnull(strstr(out.p, "  window: 1 # HARBINGER_INTAKE_WINDOW\n"));
    ck_assert_ptr_nonnull(strstr(out.p, "  max_keys: 16384 # default\n"));
    size_t at = 0;
    ck_assert_ptr_eq(conf_stray_variable(from.environment, &at), environment[6]);
    ck_assert_ptr_null(conf_stray_variable(from.environment, &at));
    buf_fini(&out);
    conf_fini(&c);
}
END_TEST

/* No two options share a variable, and none is cut. */
START_TEST(each_option_has_its_variable)
{
    size_t n = conf_n_options;
    const struct conf_option *rows = conf_options;
    for (size_t i = 0; i < n; i++) {
        char one[CONF_VARIABLE_BYTES], other[CONF_VARIABLE_BYTES];
        conf_variable(rows[i].key, one);
        ck_assert_uint_eq(strlen(one), strlen("HARBINGER_") + strlen(rows[i].key));
        for (size_t k = 0; k < i; k++) {
            conf_variable(rows[k].key, other);
            ck_assert_str_ne(one, other);
        }
    }
}
END_TEST

static int refuse_uri(const struct conf *c, struct conf_errors *errors)
{
    return conf_refuse(c, "amqp.uri", "amqp.uri: not this one", errors);
}

/* Wrong values, options that do not agree and the caller's rules come in one go; what only follows
 * from a value that was refused does not. */
START_TEST(all_errors_come_at_once)
{
    static const char text[] = "levls: 5\ndefault_level: 4\nintake:\n  window: none\n"
                               "predictor:\n  min: 5s\n  max: 1s\namqp:\n  uri: amqp://h\n"
                               "policy: paper\n";
    static const char *const expected[] = {
        "unknown key 'levls' (nearest: 'levels')", ":4:11: intake.window: 'none' is not an integer",
        "--set: work.queue: '' is empty", ":6:3: predictor.min: must be below predictor.max",
        ":9:3: amqp.uri: not this one"};
    static const char *const sets[] = {"work.queue="};
    char dir[64], path[128];
    in_temp(dir, sizeof dir);
    snprintf(path, sizeof path, "%s/h.yaml", dir);
    FILE *f = fopen(path, "w");
    ck_assert_ptr_nonnull(f);
    fputs(text, f);
    fclose(f);
    struct conf c;
    struct conf_errors errors = {0};
    struct conf_from from = {.path = path, .sets = sets, .n_sets = 1, .check = refuse_uri};
    ck_assert_int_eq(conf_load(&from, &c, &errors), ERR_CONFIG);
    for (size_t i = 0; i < ARRAY_SIZE(expected) && i < errors.n; i++)
        ck_assert_msg(strstr(errors.line[i], expected[i]) != NULL, "%s", errors.line[i]);
    ck_assert_uint_eq(errors.n, ARRAY_SIZE(expected));
    unlink(path);
    rmdir(dir);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_usual_file_is_found,
                                  unreadable_files_are_named,
                                  sets_come_after_the_file,
                                  the_environment_comes_in_between,
                                  each_option_has_its_variable,
                                  all_errors_come_at_once,
                                  NULL};
    return suite_of("conf_from", tests);
}
