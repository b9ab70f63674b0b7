#include "daemon/logfile.h"

#include "lib/testmain.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* One event is one line with a time, a level and its name. */
START_TEST(one_event_is_one_line)
{
    int fd[2];
    char text[512];
    struct logfile f;
    ck_assert_int_eq(pipe(fd), 0);
    logfile_init(&f, fd[1]);
    log_event(&f.sink, LOG_INFO, "x.y", "a=%d", 1);
    log_event(&f.sink, LOG_DEBUG, "too.fine", "a=%d", 1);
    log_event(&f.sink, LOG_WARN, "bare", "%s", "");
    ssize_t n = read(fd[0], text, sizeof text - 1);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    ck_assert_ptr_nonnull(strstr(text, "Z level=info event=x.y a=1\n"));
    ck_assert_ptr_nonnull(strstr(text, "Z level=warning event=bare\n"));
    ck_assert_ptr_null(strstr(text, "too.fine"));
    close(fd[0]);
    close(fd[1]);
}
END_TEST

/* The same event as an object: numbers are numbers, and texts are what they were. */
START_TEST(one_event_is_one_object)
{
    int fd[2];
    char text[8192];
    struct logfile f;
    ck_assert_int_eq(pipe(fd), 0);
    logfile_init(&f, fd[1]);
    f.json = true;
    f.n_dropped = 2;
    log_event(&f.sink, LOG_WARN, "x.y",
              "n=%d ms=%.1f id=%s word=%s text=" LOG_Q " bad=" LOG_Q " no=", -5, 2.5, "007", "a.b",
              "a \"b\" \\x41\n\xc3\xa4\xff", "\xff!");
    ssize_t n = read(fd[0], text, sizeof text - 1);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    json_t *all = json_loads(text, 0, NULL);
    ck_assert_msg(all != NULL && text[n - 1] == '\n', "%s", text);
    ck_assert_ptr_nonnull(json_object_get(all, "time"));
    json_object_del(all, "time");
    json_t *expected = json_pack("{ss ss si sf sf ss ss ss ss ss}", "level", "warning", "event",
                                 "x.y", "log_dropped", 2, "n", -5.0, "ms", 2.5, "id", "007", "word",
                                 "a.b", "text", "a \"b\" \\x41\n\xc3\xa4?", "bad", "?!", "no", "");
    ck_assert_msg(json_equal(all, expected), "%s", text);
    json_decref(all);
    json_decref(expected);

    /* However long it is, it stays an object. */
    char big[9000];
    memset(big, '\1', sizeof big - 1);
    big[sizeof big - 1] = '\0';
    log_event(&f.sink, LOG_WARN, "long", "a=" LOG_Q, big);
    n = read(fd[0], text, sizeof text - 1);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    all = json_loads(text, 0, NULL);
    ck_assert_msg(all != NULL, "%s", text);
    json_decref(all);
    close(fd[0]);
    close(fd[1]);
}
END_TEST

/* Logs each level to a pipe. JOURNAL_STREAM names that pipe, or another file if `inode_offset` is not 0. */
static void log_each_level(unsigned inode_offset, bool json, char text[512])
{
    int fd[2];
    struct stat stream;
    struct logfile f;
    ck_assert_int_eq(pipe(fd), 0);
    ck_assert_int_eq(fstat(fd[1], &stream), 0);
    snprintf(text, 512, "%llu:%llu", (unsigned long long)stream.st_dev,
             (unsigned long long)stream.st_ino + inode_offset);
    ck_assert_int_eq(setenv("JOURNAL_STREAM", text, 1), 0);
    logfile_init(&f, fd[1]);
    ck_assert_int_eq(unsetenv("JOURNAL_STREAM"), 0);
    f.sink.level = LOG_DEBUG;
    f.json = json;
    for (enum log_level level = LOG_ERROR; level <= LOG_DEBUG; level++)
        log_event(&f.sink, level, "x", "%s", "");
    ssize_t n = read(fd[0], text, 511);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    close(fd[0]);
    close(fd[1]);
}

/* A process inherits JOURNAL_STREAM also if its output is redirected, so the variable alone means nothing. */
START_TEST(only_the_journal_gets_priorities)
{
    static const char *const starts[][4] = {{"<3>2", "<4>2", "<6>2", "<7>2"},
                                            {"<3>{", "<4>{", "<6>{", "<7>{"}};
    char text[512];
    for (int json = 0; json < 2; json++) {
        log_each_level(0, json, text);
        const char *line = text;
        for (size_t i = 0; i < 4; i++, line = strchr(line, '\n') + 1)
            ck_assert_msg(strncmp(line, starts[json][i], 4) == 0, "%s", text);
        log_each_level(1, json, text);
        ck_assert_msg(strchr(text, '<') == NULL, "%s", text);
    }
}
END_TEST

/* A reader that does not read costs lines, never time: all calls return, and the losses are
 * counted. */
START_TEST(never_blocks_and_counts_what_it_drops)
{
    int fd[2];
    struct logfile f;
    char name[LOGFILE_EVENTS * 2][16];
    ck_assert_int_eq(pipe(fd), 0);
    logfile_init(&f, fd[1]);
    for (int i = 0; i < LOGFILE_EVENTS * 2; i++) {
        snprintf(name[i], sizeof name[i], "event.%d", i);
        for (int k = 0; k < 100; k++)
            log_event(&f.sink, LOG_INFO, name[i], "fill=%0200d", k);
    }
    ck_assert_uint_gt(f.n_written, 0);
    ck_assert_uint_eq(f.n_written + f.n_dropped, LOGFILE_EVENTS * 2 * 100);
    ck_assert_uint_gt(f.n_dropped, LOGFILE_EVENTS * 2 * 80 - 1);
    close(fd[0]);
    close(fd[1]);
}
END_TEST

/* An event that floods leaves room for the others. */
START_TEST(a_flood_of_one_event_spares_the_others)
{
    int null = open("/dev/null", O_WRONLY);
    struct logfile f;
    logfile_init(&f, null);
    for (int i = 0; i < 1000; i++)
        log_event(&f.sink, LOG_INFO, "flood", "%s", "");
    uint64_t before = f.n_written;
    ck_assert_uint_le(before, 2 * LOGFILE_BURST);
    log_event(&f.sink, LOG_INFO, "other", "%s", "");
    ck_assert_uint_eq(f.n_written, before + 1);
    close(null);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {one_event_is_one_line,
                                  one_event_is_one_object,
                                  only_the_journal_gets_priorities,
                                  never_blocks_and_counts_what_it_drops,
                                  a_flood_of_one_event_spares_the_others,
                                  NULL};
    return suite_of("logfile", tests);
}
