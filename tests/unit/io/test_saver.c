#include "io/os/saver.h"

#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char dir[64], path[128];

static void setup(void)
{
    strcpy(dir, "/tmp/harbinger-saver-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/state", dir);
}

static void teardown(void)
{
    char command[128];
    snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}

/* Its descriptor says when; after that the next one may begin. */
START_TEST(saves_beside_its_caller_one_after_the_other)
{
    struct saver *s = saver_new();
    struct err err = {0};
    ck_assert_ptr_nonnull(s);
    for (int i = 0; i < 20; i++) {
        char text[16], there[16] = "";
        int n = snprintf(text, sizeof text, "state %d", i);
        ck_assert(!saver_runs(s) && !saver_wait(s, 0));
        ck_assert_msg(saver_begin(s, path, text, (size_t)n, &err) == 0, "%s", err.msg);
        ck_assert(saver_runs(s));
        if (i % 2 == 0) /* or it ends without having been waited for */
            ck_assert(saver_wait(s, -1));
        ck_assert_msg(saver_end(s, &err) == 0, "%s", err.msg);
        FILE *f = fopen(path, "r");
        ck_assert_ptr_nonnull(f);
        ck_assert_ptr_nonnull(fgets(there, sizeof there, f));
        fclose(f);
        ck_assert_str_eq(there, text);
    }
    saver_free(s);
}
END_TEST

START_TEST(a_failure_is_told_at_the_end)
{
    struct saver *s = saver_new();
    struct err err = {0};
    ck_assert_ptr_nonnull(s);
    snprintf(path, sizeof path, "%s/none/state", dir);
    ck_assert_int_eq(saver_begin(s, path, "x", 1, &err), 0);
    ck_assert_int_eq(saver_end(s, &err), ERR_SYSTEM);
    ck_assert_msg(strstr(err.msg, path) != NULL, "%s", err.msg);
    saver_free(s);
    saver_free(NULL);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {saves_beside_its_caller_one_after_the_other,
                                  a_failure_is_told_at_the_end, NULL};
    TCase *tc = case_of("saver", tests);
    tcase_add_checked_fixture(tc, setup, teardown);
    Suite *s = suite_create("saver");
    suite_add_tcase(s, tc);
    return s;
}
