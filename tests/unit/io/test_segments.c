#include "io/os/segments.h"

#include "lib/testmain.h"

#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LINE = 100, BOUND = 160 * LINE, AGE_MS = 160000 };

static const int64_t start_ms = 1700000000000;
static char dir[64];

static glob_t list(const char *pattern)
{
    char path[128];
    glob_t found = {0};
    snprintf(path, sizeof path, "%s/%s", dir, pattern);
    int r = glob(path, 0, NULL, &found);
    ck_assert(r == 0 || r == GLOB_NOMATCH);
    return found;
}

static void setup(void)
{
    snprintf(dir, sizeof dir, "/tmp/harbinger-segments-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
}

static void teardown(void)
{
    glob_t found = list("*");
    for (size_t i = 0; i < found.gl_pathc; i++)
        ck_assert_int_eq(unlink(found.gl_pathv[i]), 0);
    globfree(&found);
    ck_assert_int_eq(rmdir(dir), 0);
}

static void start(struct segments *s, uint32_t writer)
{
    struct segments_options o = {dir, BOUND, AGE_MS, writer};
    struct err err;
    ck_assert_msg(segments_init(s, &o, &err) == 0, "%s", err.msg);
}

static int append(struct segments *s, long number, int64_t now_ms)
{
    char line[LINE + 1];
    snprintf(line, sizeof line, "%0*ld\n", LINE - 1, number);
    return segments_append(s, &(struct text){line, LINE}, now_ms);
}

struct contents {
    long n, first, last, n_gaps;
};

/* Reads the segments in the order of their names, and fails on a line that is not whole. */
static struct contents contents(void)
{
    struct contents c = {0};
    glob_t found = list("recording-*.jsonl");
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char line[2 * LINE];
        FILE *f = fopen(found.gl_pathv[i], "re");
        ck_assert_ptr_nonnull(f);
        while (fgets(line, sizeof line, f) != NULL) {
            long number = strtol(line, NULL, 10);
            ck_assert_uint_eq(strlen(line), LINE);
            c.n_gaps += c.n > 0 && number != c.last + 1;
            c.first = c.n++ == 0 ? number : c.first;
            c.last = number;
        }
        fclose(f);
    }
    globfree(&found);
    return c;
}

START_TEST(keeps_the_latest_lines_within_the_bound_while_the_clock_stands)
{
    struct segments s;
    start(&s, 1);
    for (long i = 0; i < 500; i++) {
        ck_assert_int_eq(append(&s, i, start_ms), 0);
        struct contents c = contents();
        ck_assert(c.n * LINE <= BOUND && c.last == i && c.n_gaps == 0);
        ck_assert(c.first == 0 || c.n * LINE >= BOUND - BOUND / SEGMENTS_PARTS);
        ck_assert_int_eq(s.folder_bytes, c.n * LINE);
    }
    segments_fini(&s);
}
END_TEST

START_TEST(two_writers_share_the_bound)
{
    struct segments busy, quiet;
    start(&busy, 1);
    start(&quiet, 2);
    ck_assert_int_eq(append(&quiet, -1, start_ms), 0);
    for (long i = 1; i < 500; i++) {
        ck_assert_int_eq(append(i > 300 && i % 3 == 0 ? &quiet : &busy, i, start_ms + i), 0);
        struct contents c = contents();
        ck_assert_int_le(c.n * LINE, BOUND);
        ck_assert_msg(i > 300 || c.first == -1, "an open segment was deleted");
    }
    segments_fini(&busy);
    segments_fini(&quiet);
}
END_TEST

START_TEST(old_lines_go_even_if_no_new_ones_come)
{
    struct segments s;
    start(&s, 1);
    for (long second = 0; second < 500; second++) {
        segments_tend(&s, start_ms + 1000 * second);
        if (second < 300)
            ck_assert_int_eq(append(&s, second, start_ms + 1000 * second), 0);
        struct contents c = contents();
        long age_ms = 1000 * (second - c.first), slack_ms = AGE_MS / SEGMENTS_PARTS;
        ck_assert(c.n == 0 || age_ms <= AGE_MS + slack_ms);
        ck_assert(second > 400 || c.first == 0 || age_ms >= AGE_MS - slack_ms);
    }
    ck_assert_int_eq(contents().n, 0);
    segments_fini(&s);
}
END_TEST

START_TEST(other_files_stay)
{
    char path[128];
    struct segments s;
    snprintf(path, sizeof path, "%s/kept.jsonl", dir);
    FILE *f = fopen(path, "we");
    ck_assert_ptr_nonnull(f);
    fprintf(f, "%*s", 2 * BOUND, "");
    fclose(f);
    start(&s, 1);
    for (long i = 0; i < 300; i++)
        ck_assert_int_eq(append(&s, i, start_ms + i), 0);
    ck_assert_int_ge(contents().n * LINE, BOUND - BOUND / SEGMENTS_PARTS);
    ck_assert_int_eq(access(path, F_OK), 0);
    segments_fini(&s);
}
END_TEST

START_TEST(a_deleted_folder_is_made_again)
{
    struct segments s;
    start(&s, 1);
    ck_assert_int_eq(append(&s, 1, start_ms), 0);
    teardown();
    segments_tend(&s, start_ms + 1);
    ck_assert_int_eq(append(&s, 2, start_ms + 1), 0);
    ck_assert_int_eq(contents().first, 2);
    segments_fini(&s);
}
END_TEST

START_TEST(a_write_that_fails_halfway_leaves_whole_lines)
{
    struct segments s;
    struct rlimit before;
    start(&s, 1);
    ck_assert_int_eq(append(&s, 1, start_ms), 0);
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    /* Check writes to a file too, so nothing is asserted under the limit. */
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){LINE + LINE / 2, before.rlim_max});
    int failure = append(&s, 2, start_ms);
    setrlimit(RLIMIT_FSIZE, &before);
    ck_assert_int_eq(failure, EFBIG);
    ck_assert_int_eq(append(&s, 3, start_ms), 0);
    struct contents c = contents();
    ck_assert(c.n == 2 && c.first == 1 && c.last == 3);
    segments_fini(&s);
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_create("segments");
    TCase *c = case_of(
        "segments",
        (const TTest *const[]){keeps_the_latest_lines_within_the_bound_while_the_clock_stands,
                               two_writers_share_the_bound, old_lines_go_even_if_no_new_ones_come,
                               other_files_stay, a_deleted_folder_is_made_again,
                               a_write_that_fails_halfway_leaves_whole_lines, NULL});
    tcase_add_checked_fixture(c, setup, teardown);
    suite_add_tcase(s, c);
    return s;
}
