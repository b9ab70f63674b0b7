/* Job logs as people have them. Most cases spell the same two jobs in another way. */
#include "lab/trace/convert.h"

#include "base/buf.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TWO_JOBS                  "0 125000 mail\n10000000 12500000 report\n"
#define HEAD                      "task,received,runtime\n"
#define MAIL                      "{\"task\":\"mail\",\"received\":0,\"runtime\":0.125}"
#define REPORT                    "{\"task\":\"report\",\"received\":10,\"runtime\":12.5}"
#define LINE(time, process, text) "[2026-12-01 11:" time ": INFO/" process "] " text "\n"

static struct convert_options options;
static struct rows rows;
static struct err error;
static char jobs[1000]; /* "arrival duration key", in microseconds */

static char notes[2000];

static void keep_note(void *ctx, const char *text)
{
    snprintf(notes + strlen(notes), sizeof notes - strlen(notes), "%s\n", text);
}

static void reset(void)
{
    ck_assert(convert_options_for("auto", &options));
}

static int read_input(struct input *in)
{
    struct trace_set set;
    rows = (struct rows){.note = keep_note};
    notes[0] = '\0';
    trace_set_init(&set);
    int r = convert_read(&set, in, &options, &rows, &error);
    jobs[0] = '\0';
    for (size_t i = 0, n = 0; r == 0 && i < set.n && n < sizeof jobs; i++) {
        const struct trace_job *j = &set.jobs[i];
        struct text key = set.keys.texts[j->key];
        n += (size_t)snprintf(jobs + n, sizeof jobs - n, "%lld %lld %.*s\n",
                              (long long)j->arrival_us, (long long)j->duration_us, (int)key.n,
                              key.p);
    }
    trace_set_fini(&set);
    input_close(in);
    return r;
}

static int read_bytes(const char *p, size_t n)
{
    struct input *in;
    ck_assert_int_eq(input_open_bytes(&in, "log", p, n, &error), 0);
    return read_input(in);
}

static void expect(const char *log, const char *want, uint64_t n_bad)
{
    ck_assert_msg(read_bytes(log, strlen(log)) == 0, "%s, for:\n%s", error.msg, log);
    ck_assert_msg(strcmp(jobs, want) == 0 && rows_bad(&rows) == n_bad,
                  "%d bad rows and\n%sfor:\n%s", (int)rows_bad(&rows), jobs, log);
}

static void expect_each(const char *const *logs)
{
    reset();
    for (; *logs != NULL; logs++)
        expect(*logs, TWO_JOBS, 0);
}

/* The log as it is, and with its last line first. */
static void expect_both_ways(const char *log, const char *want)
{
    char reversed[2000] = "";
    ck_assert_uint_lt(strlen(log), sizeof reversed);
    for (size_t at = 0, size = strlen(log), n; at < size; at += n) {
        n = strcspn(log + at, "\n") + 1;
        memcpy(reversed + size - at - n, log + at, n);
    }
    reset();
    expect(log, want, 0);
    struct rows forward = rows;
    expect(reversed, want, 0);
    ck_assert_mem_eq(rows.skipped, forward.skipped, sizeof rows.skipped);
}

static void expect_refusal(const char *log, const char *part)
{
    ck_assert_msg(read_bytes(log, strlen(log)) == ERR_INVALID, "read as\n%sfor:\n%s", jobs, log);
    ck_assert_msg(strstr(error.msg, part) != NULL, "%s", error.msg);
}

START_TEST(separators_and_headers_are_detected)
{
    expect_each((const char *const[]){
        HEAD "mail,0,0.125\nreport,10,12.5",
        "task;received;runtime\r\nmail;0;0,125\r\nreport;10;12,5\r\n",
        "task\treceived\truntime\rmail\t0\t0.125\rreport\t10\t12.5\r",
        "sep=;\nTask Name;Enqueued At;Runtime (ms)\nmail;0;125\nreport;10;12.500,0\n",
        "Jobs of Tuesday\n\ntaskName, createdAt, durationMs\nmail, 0, 125\n,,\nreport, 10, 12500\n",
        " task | received | runtime\n------+---+---\n mail | 0 | 0.125\n report | 10 | 12.5\n(2 "
        "rows)\n",
        HEAD ",s,ms\nmail,0,125\nreport,10,12500\n", HEAD "mail,0,0.125\n" HEAD "report,10,12.5\n",
        NULL});
}
END_TEST

START_TEST(dates_have_many_spellings)
{
    static const char *const forms[] = {
        "2026-12-01T11:39:%d.5Z",
        "2026-12-01 11:39:%d.123456 UTC",
        "2026-12-01 12:39:%d +0100 CET",
        "2026/12/01 11:39:%d",
        "01.12.2026 11:39:%d",
        "12/1/2026 11:39:%d AM",
        "13/12/26 23:39:%d",
        "\"Tue, 01 Dec 2026 11:39:%d GMT\"",
        "\"Dec 1, 2026, 1:39:%d PM\"",
        "Tue Dec  1 11:39:%d 2026",
        "17961251%d",
        "17961251%d123",
        "17961251%d123456",
    };
    reset();
    for (size_t i = 0; i < ARRAY_SIZE(forms); i++) {
        char log[200];
        int n = (int)(strstr(forms[i], "%d") - forms[i]);
        snprintf(log, sizeof log, HEAD "mail,%.*s30%s,0.125\nreport,%.*s40%s,12.5\n", n, forms[i],
                 forms[i] + n + 2, n, forms[i], forms[i] + n + 2);
        expect(log, TWO_JOBS, 0);
    }
    expect(HEAD "mail,12/31/2026 11:59:55 PM,0.125\nreport,1/1/2027 12:00:05 AM,12.5\n", TWO_JOBS,
           0);
    expect(HEAD "mail,2026-12-01 12:00:00 CET,0.125\nreport,2026-12-01 06:00:10 EST,12.5\n",
           TWO_JOBS, 0);
}
END_TEST

START_TEST(durations_have_many_spellings)
{
    expect_each((const char *const[]){
        HEAD "mail,0,00:00:00.125\nreport,10,0 days 00:00:12.500000\n",
        HEAD "mail,0,125 ms\nreport,10,12.5s\n", HEAD "mail,0,PT0.125S\nreport,10,PT0M12.5S\n",
        HEAD "mail,0,\"0,125\"\nreport,10,1.25e1\n",
        "task,received,started,finished\nmail,0,1,1.125\nreport,10,20,32.5\n",
        "task,start,end\nmail,0,0.125\nreport,10,22.5\n",
        "task,finished,duration\nmail,0.125,0.125\nreport,22.5,12.5\n", NULL});
    expect(HEAD "a,0,\"1 day, 2:03:04\"\nb,1,1m2.5s\n", "0 93784000000 a\n1000000 62500000 b\n", 0);
    expect(HEAD "a,0,1:30\nb,1,P1M\nc,2,1\n", "0 1000000 c\n", 2);
}
END_TEST

START_TEST(what_is_ambiguous_names_its_option)
{
    static const char days[] = HEAD "mail,1/2/2026 23:59:55,0.125\nreport,1/3/2026 0:00:05,12.5\n";
    static const char comma[] = "task;received;runtime\nmail;0;1,250\n";
    static const char serial[] = HEAD "a,46357.25,1\nb,46357.5,2\n";
    static const char epoch[] = HEAD "mail,1796125170123,125\nreport,1796125180123,12500\n";
    reset();
    expect_refusal(days, "log:3: received '1/3/2026 0:00:05': the order of day and month is "
                         "unclear; add --date-order");
    expect_refusal(comma, "add --decimal comma");
    expect_refusal(serial, "add --unit days");
    expect_refusal(epoch, "add --duration-unit ms");
    expect_refusal(HEAD "mail,0,0,125\nreport,10,12,5\n",
                   "log:2: most rows have more fields than the header");
    expect_refusal("what,received,runtime\na,1,1\n", "--key");
    options.date_order = DATE_MONTH_FIRST;
    expect(days, TWO_JOBS, 0);
    options.mark = VALUE_COMMA;
    expect(comma, "0 1250000 mail\n", 0);
    reset();
    options.duration_unit = CONVERT_MS;
    expect(epoch, TWO_JOBS, 0);
    options.arrival_unit = CONVERT_DAYS;
    expect(serial, "0 1000 a\n21600000000 2000 b\n", 0);
}
END_TEST

START_TEST(a_quoted_cell_may_span_lines)
{
    expect_each((const char *const[]){"task,note,received,runtime\nmail,\"File \"\"a.py\"\", line "
                                      "3\r\n\r\nError\",0,0.125\nreport,,10,12.5\n",
                                      "task,received,runtime,result\nmail,0,0.125,\"sku,n,price\nA,"
                                      "3,950\n\"\nreport,10,12.5,5\" disk\n",
                                      NULL});
    expect_refusal(HEAD "\"mail,0,0.125\nreport,10,12.5\n", "log:2: a quoted field begins here");
}
END_TEST

START_TEST(a_row_without_a_key_or_a_size_is_a_job)
{
    reset();
    options.size = "bytes";
    expect("task,received,runtime,bytes\n,0,1,5\na,1,1,\nb,2,1,NULL\nc,3,1\n",
           "0 1000000 (none)\n1000000 1000000 a\n2000000 1000000 b\n3000000 1000000 c\n", 0);
}
END_TEST

START_TEST(encodings_are_detected)
{
    static const char latin[] = HEAD "gr\xfc\xdf,0,1\n", want[] = "0 1000000 gr\xc3\xbc\xc3\x9f\n";
    char wide[2 * sizeof latin] = "\xff\xfe";
    reset();
    expect(latin, want, 0);
    expect("\xef\xbb\xbf" HEAD "gr\xc3\xbc\xc3\x9f,0,1\n", want, 0);
    for (size_t i = 0; i + 1 < sizeof latin; i++)
        wide[2 + 2 * i] = latin[i];
    ck_assert_int_eq(read_bytes(wide, sizeof wide), 0);
    ck_assert_str_eq(jobs, want);

    ck_assert_int_eq(read_bytes(wide + 2, sizeof wide - 2), ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(error.msg, "--encoding"));
    ck_assert_int_eq(read_bytes(wide + 2, 2 * strlen(HEAD)), ERR_INVALID); /* no accent */
    ck_assert_ptr_nonnull(strstr(notes, "--encoding utf-16le"));
    options.encoding = "utf-16le";
    ck_assert_int_eq(read_bytes(wide + 2, sizeof wide - 2), 0);
    ck_assert_str_eq(jobs, want);

    options.encoding = "UTF-8";
    expect_refusal(latin, "byte 24 is not UTF-8");
}
END_TEST

START_TEST(an_encoding_that_cannot_be_told_must_be_named)
{
    static const char euro[] = HEAD "pay\x80,0,1\n";
    reset();
    expect_refusal(euro, "byte 25 is not utf-8; save the file as UTF-8, or name its encoding with "
                         "--encoding");
    options.encoding = "windows-1252";
    expect(euro, "0 1000000 pay\xe2\x82\xac\n", 0);
    options.encoding = "runes";
    expect_refusal(euro, "there is no encoding 'runes'");
}
END_TEST

START_TEST(joined_files_may_each_have_a_byte_order_mark)
{
    reset();
    expect("\xef\xbb\xbf" MAIL "\n\xef\xbb\xbf" REPORT "\n", TWO_JOBS, 0);
}
END_TEST

/* The encoding is told from the first 64 KiB. The first accent comes before their end, across it, or after it. */
START_TEST(a_late_accent_is_utf8)
{
    static char log[70000];
    reset();
    for (size_t at = 65530; at < 65540; at++) {
        size_t n_head = (size_t)snprintf(log, sizeof log, "%s", HEAD);
        memset(log + n_head, '\n', at - n_head);
        snprintf(log + at, sizeof log - at, "\xe2\x82\xac,0,1\n");
        ck_assert_int_eq(read_bytes(log, strlen(log)), 0);
        ck_assert_str_eq(jobs, "0 1000000 \xe2\x82\xac\n");
    }
}
END_TEST

START_TEST(json_comes_in_lines_arrays_and_maps)
{
    expect_each((const char *const[]){
        MAIL "\n\n" REPORT "\n", "[\n  " MAIL ",\n  " REPORT "\n]\n",
        "{\"id-1\":" MAIL ",\"id-2\":" REPORT "}", "{\"total\":2,\"tasks\":[" MAIL "," REPORT "]}",
        "[{\"fields\":" MAIL ",\"pk\":1},{\"fields\":" REPORT ",\"pk\":2}]",
        "{\"task\":\"mail\",\"received\":\"0\",\"runtime\":\"125ms\",\"result\":NaN}\n" REPORT,
        MAIL "\n{\"task\":\"mail\",\"received\":5,\"runtime\":null,\"state\":\"STARTED\"}\n" REPORT,
        NULL});
    expect(MAIL "\n{\"task\":\"cut\n" REPORT "\n{\"task\":", TWO_JOBS, 2);
    expect_refusal("[" MAIL "," REPORT, "cut off");
}
END_TEST

/* Flower has no runtime for a task that failed, and none at all for one that was revoked. */
START_TEST(flower_failures_are_jobs)
{
    reset();
    expect("{\"1\":{\"name\":\"mail\",\"state\":\"FAILURE\",\"sent\":null,\"received\":100,"
           "\"started\":101,"
           "\"succeeded\":null,\"failed\":101.125,\"runtime\":null},"
           "\"2\":{\"name\":\"report\",\"state\":\"SUCCESS\",\"sent\":110,\"received\":111,"
           "\"started\":112,"
           "\"succeeded\":124.5,\"runtime\":12.5},"
           "\"3\":{\"name\":\"mail\",\"state\":\"REVOKED\",\"received\":120}}",
           TWO_JOBS, 0);
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 1);
    ck_assert_uint_eq(rows.most_running, 1);
}
END_TEST

START_TEST(celery_logs_pair_their_lines)
{
    /* clang-format off */
    expect_each((const char *const[]){
        " -------------- celery@host v5.3\n"
        LINE("39:30,000", "MainProcess", "Task mail[a] received")
        LINE("39:40,000", "MainProcess", "Received task: report[b]")
        LINE("39:41,000", "ForkPoolWorker-1", "Task mail[a] succeeded in 0.125s: 'Task x[y] received'")
        LINE("39:53,000", "ForkPoolWorker-2", "Task report[b] succeeded in 12.5s: None"),

        "worker-1  | " LINE("39:30,000", "MainProcess", "Task mail[a] received")
        "worker-1  | " LINE("39:30,125", "ForkPoolWorker-1", "Task mail[a] raised unexpected: KeyError()")
        "worker-1  | Traceback (most recent call last):\n"
        "worker-1  | " LINE("39:52,500", "ForkPoolWorker-1", "Task report[b] succeeded in 12.5s: None"),
        NULL});
    expect(LINE("39:30,000", "MainProcess", "Task mail[a] received")
           LINE("39:30,900", "MainProcess", "Task mail[a] received")
           LINE("39:31,000", "ForkPoolWorker-1", "Task mail[a] retry: Retry in 5s")
           LINE("39:38,000", "ForkPoolWorker-1", "Task mail[a] succeeded in 2s: None")
           LINE("39:39,000", "MainProcess", "Task mail[c] received"),
           "0 1000000 mail\n6000000 2000000 mail\n", 0);
    /* clang-format on */
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 1);
    expect_refusal(LINE("39:30,000", "MainProcess", "celery@host ready."), "--loglevel=INFO");
}
END_TEST

/* The mails wait for a countdown, and the reports for one of the pool's threads. */
START_TEST(a_failed_tasks_wait_is_no_work)
{
    reset();
    /* clang-format off */
    expect(LINE("39:00,000", "MainProcess", "Task mail[a] received")
           LINE("39:20,000", "MainProcess", "Task mail[b] received")
           LINE("39:30,500", "ForkPoolWorker-1", "Task mail[a] succeeded in 0.5s: None")
           LINE("39:50,500", "ForkPoolWorker-2", "Task mail[b] raised unexpected: KeyError()"),
           "0 500000 mail\n20000000 500000 mail\n", 0);
    expect(LINE("39:00,000", "MainProcess", "Task report[a] received")
           LINE("39:01,000", "MainProcess", "Task report[b] received")
           LINE("39:02,000", "MainProcess", "Task report[c] received")
           LINE("39:05,000", "MainProcess", "Task report[a] succeeded in 5s: None")
           LINE("39:10,000", "MainProcess", "Task report[b] succeeded in 5s: None")
           LINE("39:15,000", "MainProcess", "Task report[c] raised unexpected: KeyError()"),
           "0 5000000 report\n1000000 5000000 report\n2000000 5000000 report\n", 0);
    /* clang-format on */
}
END_TEST

/* clang-format off */
START_TEST(symfony_logs_are_read)
{
    expect_each((const char *const[]){
        "[2026-12-01T11:39:30.000000+01:00] messenger.INFO: Received message mail {\"class\":\"mail\"} []\n"
        "[2026-12-01T11:39:30.100000+01:00] messenger.INFO: Message mail handled by Mailer::__invoke {\"class\":\"mail\"} []\n"
        "[2026-12-01T11:39:30.125000+01:00] messenger.INFO: mail was handled successfully (acknowledging to transport). {\"class\":\"mail\",\"message_id\":7} []\n"
        "[2026-12-01T11:39:40.000000+01:00] messenger.INFO: Received message {class} {\"class\":\"report\"} []\n"
        "[2026-12-01T11:39:52.500000+01:00] messenger.WARNING: Error thrown while handling message {class}. Sending for retry #{retryCount} {\"class\":\"report\",\"message_id\":null} []\n",

        "{\"message\":\"Received message {class}\",\"context\":{\"class\":\"mail\"},\"level\":200,\"datetime\":\"2026-12-01T11:39:30+00:00\"}\n"
        "{\"message\":\"{class} was handled successfully (acknowledging to transport).\",\"context\":{\"message_id\":\"1-0\",\"class\":\"mail\"},\"datetime\":\"2026-12-01T11:39:30.125+00:00\"}\n"
        "{\"message\":\"Received message report\",\"context\":{\"class\":\"report\"},\"datetime\":\"2026-12-01T11:39:40+00:00\"}\n"
        "{\"message\":\"Error thrown while handling message report. Removing from transport after 3 retries.\",\"context\":{\"retryCount\":3,\"class\":\"report\"},\"datetime\":\"2026-12-01T11:39:52.5+00:00\"}\n",
        NULL});
    expect(
        " [OK] Consuming messages from transport \"async\".\n"
        "23:59:58 \033[32mINFO     \033[39m [messenger] Received message App\\Mail [\"class\" => \"App\\Mail\"]\n"
        "00:00:01 INFO      [messenger] App\\Mail was handled successfully (acknowledging to transport).\n"
        "14:00:00 INFO      [messenger] Received message {class} {\"class\":\"App\\\\Mail\"}\n"
        "14:00:01 INFO      [messenger] App\\Mail was handled successfully (acknowledging to transport).\n",
        "0 3000000 App\\Mail\n50402000000 1000000 App\\Mail\n", 0);
}
END_TEST

START_TEST(lines_without_ids_are_paired_by_class_and_source)
{
    reset();
    expect(
        "[2026-12-01 11:39:00] messenger.INFO: Received message a\n"
        "[2026-12-01 11:39:01] messenger.INFO: Received message a\n"
        "[2026-12-01 11:39:05] messenger.INFO: a was handled successfully (acknowledging to transport).\n"
        "[2026-12-01 11:39:07] messenger.INFO: a was handled successfully (acknowledging to transport).\n",
        "0 5000000 a\n1000000 6000000 a\n", 0);
    ck_assert_ptr_nonnull(strstr(notes, "paired in order"));
    ck_assert_uint_eq(rows.most_running, 2);
    expect(
        "php-1 | [2026-12-01 11:39:00] messenger.INFO: Received message a\n"
        "php-2 | [2026-12-01 11:39:01] messenger.INFO: Received message a\n"
        "php-2 | [2026-12-01 11:39:02] messenger.INFO: a was handled successfully (acknowledging to transport).\n"
        "php-1 | [2026-12-01 11:39:09] messenger.INFO: a was handled successfully (acknowledging to transport).\n",
        "0 9000000 a\n1000000 1000000 a\n", 0);
    ck_assert_ptr_null(strstr(notes, "paired in order"));
    /* The log begins and ends within a job, and a worker is killed at second 1. */
    expect(
        "[2026-12-01 11:39:00] messenger.INFO: a was handled successfully (acknowledging to transport).\n"
        "[2026-12-01 11:39:01] messenger.INFO: Received message a\n"
        "[2026-12-01 11:39:10] messenger.INFO: Received message a\n"
        "[2026-12-01 11:39:11] messenger.INFO: a was handled successfully (acknowledging to transport).\n"
        "[2026-12-01 11:39:20] messenger.INFO: Received message a\n"
        "[2026-12-01 11:39:22] messenger.INFO: a was handled successfully (acknowledging to transport).\n"
        "[2026-12-01 11:39:30] messenger.INFO: Received message a\n",
        "0 1000000 a\n10000000 2000000 a\n", 0);
    ck_assert_uint_eq(rows.skipped[ROW_NO_START], 1);
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 2);
}
END_TEST

START_TEST(laravel_logs_are_read)
{
    expect_each((const char *const[]){
        "\n"
        "   INFO  Processing jobs from the [default] queue.\n"
        "\n"
        "  2026-12-01 11:39:30 mail ......................... RUNNING\n"
        "  \033[90m2026-12-01 11:39:30\033[39m mail \033[90m.\033[39m\033[90m.\033[39m \033[90m125.00ms\033[39m \033[32;1mDONE\033[39;22m\n"
        "  2026-12-01 11:39:35 Running ['artisan' backup] ... 3s DONE\n"
        "  2026-12-01 11:39:40 report ....................... RUNNING\n"
        "  2026-12-01 11:39:52 report ............... 12,500.00ms FAIL\n"
        "  2026-12-01 11:39:52 report ............... 12,501.00ms DONE\n",

        "2026-12-01 11:39:30 mail 42 redis default  RUNNING\n"
        "2026-12-01 11:39:40 report 5d0c-77 redis default  RUNNING\n"
        "2026-12-01 11:39:30 mail 42 redis default  125.00ms 24.5MB DONE\n"
        "2026-12-01 11:39:52 report 5d0c-77 redis default  12s 500ms 26MB DONE\n",

        "{\"level\":\"info\",\"job\":\"mail\",\"status\":\"starting\",\"timestamp\":\"2026-12-01T11:39:30.000000+00:00\"}\n"
        "{\"level\":\"info\",\"job\":\"mail\",\"status\":\"success\",\"timestamp\":\"2026-12-01T11:39:30.125000+00:00\",\"duration\":0.125}\n"
        "{\"level\":\"warning\",\"job\":\"report\",\"status\":\"failed\",\"message\":\"no\",\"timestamp\":\"2026-12-01T11:39:52.500000+00:00\",\"duration\":12.5}\n",
        NULL});
    /* Version 8 logs no end for an attempt that will be retried. */
    expect(
        "[2026-12-01 11:39:20][7] Processing: App\\Mail\n"
        "[2026-12-01 11:39:30][7] Processing: App\\Mail\n"
        "[2026-12-01 11:39:31][8] Processing: App\\Mail\n"
        "[2026-12-01 11:39:32][8] Failed:     App\\Mail\n"
        "[2026-12-01 11:39:39][7] Processed:  App\\Mail\n",
        "0 9000000 App\\Mail\n1000000 1000000 App\\Mail\n", 0);
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 1);
}
END_TEST

START_TEST(sidekiq_logs_are_read)
{
    expect_each((const char *const[]){
        "2026-12-01T11:39:30.000Z 7 TID-ox1 mail JID-a1 INFO: start\n"
        "2026-12-01T11:39:30.125Z 7 TID-ox1 mail JID-a1 INFO: done: 0.125 sec\n"
        "2026-12-01T11:39:52.500Z 7 TID-ox2 report JID-b2 BID-x INFO: fail: 12.5 sec\n",

        "2026-12-01T11:39:30.120Z pid=7 tid=a class=mail jid=a1 INFO: Performed mail (Job ID: 1) from Sidekiq(default) in 119.5ms\n"
        "2026-12-01T11:39:30.125Z pid=7 tid=a class=mail jid=a1 elapsed=0.125 INFO: done\n"
        "2026-12-01T11:39:40.000Z pid=7 tid=b class=report jid=b2 tags=x,y INFO: start\n"
        "2026-12-01T11:39:52.500Z pid=7 tid=b class=report jid=b2 tags=x,y elapsed=12.5 INFO: fail\n"
        "2026-12-01T11:39:52.501Z pid=7 tid=b WARN: {\"context\":\"Job raised exception\",\"job\":{\"class\":\"report\"}}\n",

        "\033[1;34mINFO \033[0m 2026-12-01T11:39:30.000Z pid=7 tid=a jid=a1 class=mail: start\n"
        "\033[1;34mINFO \033[0m 2026-12-01T11:39:30.125Z pid=7 tid=a jid=a1 class=mail elapsed=0.125: done\n"
        "INFO 2026-12-01T11:39:52.500Z pid=7 tid=b jid=b2 class=report elapsed=12.5: done\n",

        "2026-12-01T11:39:30.125000+00:00 app[worker.1]: pid=7 tid=a class=mail jid=a1 elapsed=0.125 INFO: done\n"
        "2026-12-01T11:39:52.500000+00:00 app[worker.1]: pid=7 tid=a class=report jid=b2 elapsed=12.5 INFO: done\n",

        "{\"ts\":\"2026-12-01T11:39:30.000Z\",\"pid\":7,\"lvl\":\"INFO\",\"msg\":\"start\",\"ctx\":{\"class\":\"mail\",\"jid\":\"a1\"}}\n"
        "{\"ts\":\"2026-12-01T11:39:30.125Z\",\"pid\":7,\"lvl\":\"INFO\",\"msg\":\"done\",\"ctx\":{\"class\":\"mail\",\"jid\":\"a1\",\"elapsed\":\"0.125\"}}\n"
        "{\"ts\":\"2026-12-01T11:39:52.500Z\",\"pid\":7,\"lvl\":\"INFO\",\"msg\":\"fail\",\"ctx\":{\"jid\":\"b2\",\"class\":\"report\",\"elapsed\":12.5}}\n",
        NULL});
    options.key = "class";
    expect(
        "INFO 2026-12-01T11:39:30.000Z pid=7 tid=a jid=a1 class=Shop::Mail: start\n"
        "INFO 2026-12-01T11:39:31.000Z pid=7 tid=b jid=b2 class=Shop::Mail: start\n"
        "INFO 2026-12-01T11:39:32.000Z pid=7 tid=b jid=b2 class=Shop::Mail elapsed=1.0: done\n",
        "0 1000000 Shop::Mail\n", 0);
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 1);
    options.size = "jid";
    expect_refusal(
        "2026-12-01T11:39:30.000Z 7 TID-ox1 mail JID-a1 INFO: start\n",
        "has no columns to name");
}
END_TEST

START_TEST(active_job_logs_are_read)
{
    expect_each((const char *const[]){
        "I, [2026-12-01T11:39:29.000000 #7]  INFO -- : [ActiveJob] Enqueued mail (Job ID: 1) to Sneakers(default)\n"
        "I, [2026-12-01T11:39:30.000000 #7]  INFO -- : [ActiveJob] [mail] [1] Performing mail (Job ID: 1) from Sneakers(default) enqueued at 2026-12-01T10:39:29Z\n"
        "I, [2026-12-01T11:39:30.125000 #7]  INFO -- : [ActiveJob] [mail] [1] Performed mail (Job ID: 1) from Sneakers(default) in 125.0ms\n"
        "E, [2026-12-01T11:39:52.500000 #7] ERROR -- : [ActiveJob] [report] [2] Error performing report (Job ID: 2) from Sneakers(default) in 12500.0ms: KeyError (x):\n"
        "app/jobs/report.rb:3:in `perform'\n",
        NULL});
    expect_refusal(
        "[ActiveJob] [mail] [1] Performing mail (Job ID: 1) from Async(default) enqueued at 2026-12-01T10:39:29Z\n",
        "have no time");
    ck_assert_uint_eq(rows.skipped[ROW_NO_TIME], 1);
}
END_TEST

START_TEST(several_workers_logs_keep_all_their_jobs)
{
    reset();
    expect("[2026-12-01T11:00:00+00:00] messenger.INFO: Received message mail [] []\n"
           "[2026-12-01T11:00:01+00:00] messenger.INFO: mail was handled successfully (acknowledging to transport).\n"
           "[2026-12-01T11:00:20+00:00] messenger.INFO: Received message mail [] []\n"
           "[2026-12-01T11:00:23+00:00] messenger.INFO: mail was handled successfully (acknowledging to transport).\n"
           "[2026-12-01T11:00:30+00:00] messenger.INFO: Received message mail [] []\n"
           "[2026-12-01T11:00:02+00:00] messenger.INFO: mail was handled successfully (acknowledging to transport).\n"
           "[2026-12-01T11:00:10+00:00] messenger.INFO: Received message mail [] []\n"
           "[2026-12-01T11:00:12+00:00] messenger.INFO: mail was handled successfully (acknowledging to transport).\n",
           "0 1000000 mail\n10000000 2000000 mail\n20000000 3000000 mail\n", 0);
    expect("sidekiq-1  | 2026-12-01T11:39:30.000Z pid=7 tid=a class=mail jid=a1 INFO: start\n"
           "sidekiq-1  | 2026-12-01T11:39:30.120Z pid=7 tid=a INFO: Performed mail (Job ID: 1) from Sidekiq(default) in 119.5ms\n"
           "sidekiq-1  | 2026-12-01T11:39:30.125Z pid=7 tid=a class=mail jid=a1 elapsed=0.125 INFO: done\n"
           "sneakers-1 | 2026-12-01T11:39:52.500Z Performed report (Job ID: 2) from Sneakers(default) in 12500.0ms\n",
           TWO_JOBS, 0);
}
END_TEST

#define BEGAN(time) time " INFO [messenger] Received message a\n"
#define ENDED(time) time " INFO [messenger] a was handled successfully (acknowledging to transport).\n"
#define S(second)   BEGAN("2026-12-01 11:00:" second)
#define E(second)   ENDED("2026-12-01 11:00:" second)

START_TEST(retries_are_paired_by_their_times)
{
    expect_both_ways(LINE("39:30,000", "MainProcess", "Task mail[a] received")
                     LINE("39:31,000", "MainProcess", "Task mail[a] received")
                     LINE("39:31,000", "ForkPoolWorker-1", "Task mail[a] retry: Retry in 5s")
                     LINE("39:37,000", "ForkPoolWorker-1", "Task report[b] succeeded in 3s: None")
                     LINE("39:39,000", "ForkPoolWorker-1", "Task mail[a] raised unexpected: KeyError()"),
                     "0 1000000 mail\n4000000 3000000 report\n6000000 2000000 mail\n");
    expect_both_ways("Dec  1 11:39:30 shop celery[7]: Task mail[a] received\n"
                     "Dec  1 11:39:30 shop celery[7]: Task mail[a] retry: Retry in 1s\n"
                     "Dec  1 11:39:30 shop celery[7]: Task mail[a] received\n"
                     "Dec  1 11:39:33 shop celery[7]: Task mail[a] raised unexpected: KeyError()\n",
                     "0 0 mail\n1000000 2000000 mail\n");
}
END_TEST

START_TEST(lines_may_share_an_instant)
{
    static const char busy[] = "0 5000000 a\n5000000 4000000 a\n", quick[] = "0 0 a\n5000000 0 a\n";
    expect_both_ways(S("00") E("05") S("05") E("09"), busy);
    expect_both_ways(E("00") S("00") E("05") S("05") E("09"), busy);
    expect_both_ways(S("00") E("05") S("05") E("09") S("09"), busy);
    ck_assert_uint_eq(rows.skipped[ROW_NOT_DONE], 1);
    expect_both_ways(S("00") E("00") S("05") E("05"), quick);
    expect(S("05") E("05") S("00") E("00"), quick, 0);
    expect_both_ways(S("00") S("10") E("10") S("15") E("15"), quick); /* the first one was killed */
    expect_both_ways("2026-12-01 11:39:30 a .... RUNNING\n"
                     "2026-12-01 11:39:31 a .... 300ms DONE\n"
                     "2026-12-01 11:39:31 a .... RUNNING\n"
                     "2026-12-01 11:39:36 a .... 5s DONE\n",
                     "0 300000 a\n1000000 5000000 a\n");
}
END_TEST

START_TEST(joined_logs_stay_apart_and_pages_come_together)
{
    expect_both_ways(S("00") E("09") S("01") E("02"), "0 9000000 a\n1000000 1000000 a\n");
    expect_both_ways(S("00") E("12") S("20") E("23") E("01") S("10"), "0 1000000 a\n10000000 2000000 a\n20000000 3000000 a\n");
    expect_both_ways(E("12") S("20") E("23") S("00") E("01") S("10"), "0 1000000 a\n10000000 2000000 a\n20000000 3000000 a\n");
    expect_both_ways(LINE("39:30,000", "MainProcess", "Task mail[a] received")
                     LINE("39:39,000", "ForkPoolWorker-1", "Task mail[a] raised unexpected: KeyError()")
                     LINE("39:32,000", "MainProcess", "Task mail[b] received")
                     LINE("39:33,000", "ForkPoolWorker-1", "Task mail[b] succeeded in 1s: None"),
                     "0 9000000 mail\n2000000 1000000 mail\n");
}
END_TEST

START_TEST(times_without_dates_follow_the_order_of_the_log)
{
    expect_both_ways(BEGAN("23:59:58") ENDED("00:00:01") BEGAN("14:00:00") ENDED("14:00:01"),
                     "0 3000000 a\n50402000000 1000000 a\n");
    expect(BEGAN("02:00:00") ENDED("02:00:01") ENDED("23:00:03") BEGAN("23:00:00"), "0 3000000 a\n10800000000 1000000 a\n", 0);
    ck_assert_ptr_nonnull(strstr(notes, "within 12 hours"));
}
END_TEST

START_TEST(a_line_without_a_time_gets_that_of_its_wrapper)
{
    expect_each((const char *const[]){
        "{\"asctime\": \"2026-12-01 11:39:30,125\", \"name\": \"celery.app.trace\", \"message\": \"Task mail[a] succeeded in 0.125s: None\"}\n"
        "{\"event\": \"Task report[b] succeeded in 12.5s: None\", \"timestamp\": \"2026-12-01T11:39:52.5Z\"}\n",

        "web-1 | {\"created\":1796125170.125,\"msg\":\"Task mail[a] succeeded in 0.125s: None\"}\n"
        "web-1 | {\"jsonPayload\":{\"text\":\"Task report[b] succeeded in 12.5s: None\"},\"time\":1796125192500000000}\n",

        "{\"__REALTIME_TIMESTAMP\":\"1796125170125000\",\"MESSAGE\":\"Task mail[a] succeeded in 0.125s: None\"}\n"
        "{\"__REALTIME_TIMESTAMP\":\"1796125192500000\",\"MESSAGE\":\"ready\\nTask report[b] succeeded in 12.5s: None\"}\n",

        "{\"log\":\"[2026-12-01 11:39:30,125: INFO/MainProcess] Task mail[a] succeeded in 0.125s: None\\n\",\"stream\":\"stderr\",\"time\":\"2026-12-01T01:00:00Z\"}\n"
        "{\"log\":\"[2026-12-01 11:39:52,500: INFO/MainProcess] Task report[b] succeeded in 12.5s: None\\n\",\"stream\":\"stderr\",\"time\":\"2026-12-01T01:00:00Z\"}\n",

        "Dec 31 23:59:50.125 shop app/worker.1: Task mail[a] succeeded in 0.125s: None\n"
        "Jan  1 00:00:12.500 shop app/worker.1: Task report[b] succeeded in 12.5s: None\n",

        "Feb 28 23:59:50.125 shop app/worker.1: Task mail[a] succeeded in 0.125s: None\n"
        "Mar 1 00:00:12.500 shop app/worker.1: Task report[b] succeeded in 12.5s: None\n",

        "Feb 28 23:59:50.125 shop app/worker.1: Task mail[a] succeeded in 0.125s: None\n"
        "Feb 29 00:00:12.500 shop app/worker.1: Task report[b] succeeded in 12.5s: None\n",

        "Feb 29 23:59:50.125 shop app/worker.1: Task mail[a] succeeded in 0.125s: None\n"
        "Mar 01 00:00:12.500 shop app/worker.1: Task report[b] succeeded in 12.5s: None\n",

        "Jan 01 00:00:12.500 shop celery[7]: Task report[b] succeeded in 12.5s: None\n"
        "Dec 31 23:59:50.125 shop celery[7]: Task mail[a] succeeded in 0.125s: None\n",
        NULL});
}
END_TEST

START_TEST(lines_may_come_in_an_array)
{
    expect_each((const char *const[]){
        "{\n"
        "  \"events\": [\n"
        "    {\n"
        "      \"timestamp\": 1796125170125,\n"
        "      \"message\": \"Task mail[a] succeeded in 0.125s: None\"\n"
        "    },\n"
        "    {\"timestamp\": 1796125192500, \"message\": \"Task report[b] succeeded in 12.5s: None\"}\n"
        "  ],\n"
        "  \"searchedLogStreams\": []\n"
        "}\n",

        "[{\"@timestamp\":\"2026-12-01 11:39:52.500\",\"@message\":\"{\\\"task\\\":\\\"report\\\",\\\"duration\\\":12.5}\"},\n"
        "{\"@timestamp\":\"2026-12-01 11:39:30.125\",\"@message\":\"{\\\"task\\\":\\\"mail\\\",\\\"duration\\\":0.125}\"}]\n",
        NULL});
    expect(
        "{\"logEvents\":[{\"timestamp\":1796125170000,\"message\":\"Received message a\"},\n"
        "{\"timestamp\":1796125171000,\"message\":\"a was handled successfully (acknowledging to transport).\"}]}\n",
        "0 1000000 a\n", 0);
}
END_TEST

START_TEST(a_record_may_stand_behind_a_time_and_a_level)
{
    expect_each((const char *const[]){
        "2026-12-01 11:39:29,000 INFO starting up\n"
        "2026-12-01 11:39:30,000 INFO {\"task\":\"mail\",\"event\":\"started\"}\n"
        "2026-12-01 11:39:30,125 INFO {\"task\":\"mail\",\"event\":\"finished\",\"duration\":0.125}\n"
        "2026-12-01 11:39:52,500 WARNING jobs: {\"task\":\"report\",\"duration\":12.5}\n",

        "[2026-12-01T11:39:30.125+00:00] app.INFO: Job done {\"task\":\"mail\",\"duration_ms\":125} []\n"
        "[2026-12-01T11:39:52.500+00:00] app.INFO: Job done {\"task\":\"report\",\"duration_ms\":12500} []\n",

        "INFO 2026-12-01T11:39:30.125Z jobs task=mail ok=1 took=125ms\n"
        "INFO 2026-12-01T11:39:52.5Z jobs task=report ok=1 took=12.5s\n",

        "2026-12-01T11:00:00Z\tINFO\t{\"task\":\"mail\",\"received\":0,\"runtime\":0.125}\n"
        "2026-12-01T11:00:00Z\tINFO\t{\"task\":\"report\",\"received\":10,\"runtime\":12.5}\n",

        "Dec 31 23:59:50.125 host app[1]: {\"task\":\"mail\",\"runtime\":0.125}\n"
        "Jan  1 00:00:12.500 host app[1]: {\"task\":\"report\",\"runtime\":12.5}\n",
        NULL});
}
END_TEST

START_TEST(a_table_may_quote_a_log)
{
    expect_each((const char *const[]){
        "{\"task\":\"mail\",\"received\":\"2026-12-01 11:39:30\",\"runtime\":0.125}\n"
        "{\"task\":\"report\",\"received\":\"2026-12-01 11:39:40\",\"runtime\":12.5,\"error\":\"Task report[b] raised KeyError\"}\n",

        "task,received,runtime,error\n"
        "mail,2026-12-01 11:39:30,0.125,\n"
        "report,2026-12-01 11:39:40,12.5,Error performing report (Job ID: 2) from Async(a) in 3ms\n",

        "received             task    runtime  status\n"
        "2026-12-01 11:39:30  mail    125ms    DONE\n"
        "2026-12-01 11:39:40  report  12.5s    FAIL\n",

        "received\ttask\truntime\targs\n"
        "2026-12-01 11:39:30\tmail\t0.125\t{\"a\":1}\n"
        "2026-12-01 11:39:40\treport\t12.5\t{\"a\":2}\n",
        NULL});
}
END_TEST

START_TEST(an_unknown_format_is_named_as_such)
{
    reset();
    expect_refusal(
        "2026-12-01 11:39:30,123 working on mail\n"
        "2026-12-01 11:39:31,123 mail is ready\n",
        "the format is unknown");
    expect_refusal(
        "Dear Ann,\n"
        "the log is attached.\n",
        "Symfony Messenger, Laravel, Sidekiq and Active Job");
    expect_refusal(
        "Export\n"
        "what;when\n"
        "mail;2026-12-01 11:39:30\n",
        "with --key");
}
END_TEST
/* clang-format on */

/* The format is told from the first 64 KiB, which end within the envelope. */
START_TEST(a_long_array_of_lines_is_read)
{
    struct buf log = {0};
    ck_assert_int_eq(buf_printf(&log, "{\"events\": [\n"), 0);
    for (int i = 0; i < 1000; i++)
        ck_assert_int_eq(buf_printf(&log,
                                    "  {\"timestamp\": %d, \"message\": \"class=mail jid=%d "
                                    "elapsed=0.5 INFO: done\"}%s\n",
                                    1796125170 + i, i, i < 999 ? "," : "]}"),
                         0);
    reset();
    ck_assert_int_eq(read_bytes(log.p, log.n), 0);
    ck_assert_uint_eq(rows.taken, 1000);
    buf_fini(&log);
}
END_TEST

START_TEST(the_most_jobs_at_once_are_counted)
{
    reset();
    ck_assert_int_eq(read_bytes(HEAD "a,0,9\nb,1,9\n", sizeof HEAD + 11), 0);
    ck_assert_uint_eq(rows.most_running, 0); /* arrivals do not show when jobs ran */
    expect("task,start,end\na,0,5\nb,1,3\nc,3,5\n",
           "0 5000000 a\n1000000 2000000 b\n3000000 2000000 c\n", 0);
    ck_assert_uint_eq(rows.most_running, 2);
    expect("task,start,end\na,0,0\nb,0,0\nc,3,5\n", "0 0 a\n0 0 b\n3000000 2000000 c\n", 0);
    ck_assert_uint_eq(rows.most_running, 0); /* the timestamps are too coarse */
}
END_TEST

/* Each line of `log` between `before` and `behind`. In a JSON string, its quotes are escaped. */
static const char *wrapped(const char *before, const char *log, const char *behind)
{
    static char out[4000];
    char *p = out;
    for (bool begins = true; *log != '\0'; begins = *log++ == '\n') {
        p = stpcpy(p, begins ? before : "");
        p = stpcpy(p, *log == '\n' ? behind : *log == '"' && *behind != '\0' ? "\\" : "");
        *p++ = *log;
    }
    *p = '\0';
    return out;
}

START_TEST(any_format_may_have_any_wrapper)
{
    static const char *const wrappers[][2] = {
        {"worker-1  | ", ""},
        {"\033[36mworker-12 |\033[0m ", ""},
        {"worker-1  | 2026-12-01T11:39:30.123456789Z ", ""},
        {"[pod/worker-5d8f/app] ", ""},
        {"[pod/worker-5d8f/app] 2026-12-01T11:39:30.123456789+01:00 ", ""},
        {"2026-12-01T11:39:30.123456789Z stderr F ", ""},
        {"Dec  1 11:39:30 host node[42]: ", ""},
        {"2026-12-01T11:39:30+0000 host.example worker: ", ""},
        {"{\"log\":\"", "\\n\",\"stream\":\"stderr\",\"time\":\"2026-12-01T11:39:30Z\"}"},
        {"{\"__CURSOR\":\"s=1\",\"MESSAGE\":\"", "\"}"},
    };
    /* clang-format off */
    static const char *const logs[] = {
        MAIL "\n\n" REPORT "\n",
        HEAD "mail,0,0.125\nreport,10,12.5\n",
        "task=mail received=0 runtime=125ms\ntask=\"report\" received=10 runtime=12.5s\n",
        LINE("39:30,125", "ForkPoolWorker-1", "Task mail[a] succeeded in 0.125s: None")
        LINE("39:52,500", "ForkPoolWorker-2", "Task report[b] succeeded in 12.5s: None"),
    };
    /* clang-format on */
    reset();
    for (size_t w = 0; w < ARRAY_SIZE(wrappers); w++)
        for (size_t i = 0; i < ARRAY_SIZE(logs); i++)
            expect(wrapped(wrappers[w][0], logs[i], wrappers[w][1]), TWO_JOBS, 0);
    expect(wrapped("{\"message\":\"", logs[0], "\"}"), TWO_JOBS, 0);
    expect(wrapped("\"", logs[2], "\""), TWO_JOBS, 0);
    expect(wrapped("worker | ", "> node worker.js\n" MAIL "\n" REPORT "\n", ""), TWO_JOBS, 1);
}
END_TEST

START_TEST(split_lines_are_joined_and_keep_their_numbers)
{
    static const char log[] = "2026-12-01T11:39:30Z stdout P task,rece\n"
                              "2026-12-01T11:39:30Z stdout F ived,runtime\n"
                              "2026-12-01T11:39:30Z stdout F a,0,\"1,250\"\n";
    reset();
    expect_refusal(log, "log:3: runtime '1,250'");
    options.mark = VALUE_COMMA;
    expect(log, "0 1250000 a\n", 0);
}
END_TEST

START_TEST(what_only_looks_wrapped_stays_whole)
{
    expect_each((const char *const[]){
        "host | task | received | runtime\nweb-1 | mail | 0 | 0.125\nweb-2 | report | 10 | 12.5\n",
        "task | received | runtime | args\nmail | 0 | 0.125 | {\"a\":1}\nreport | 10 | 12.5 | "
        "{\"a\":2}\n",
        "received              task    runtime\n2026-12-01T11:39:30Z  mail    0.125\n"
        "2026-12-01T11:39:40Z  report  12.5\n",
        "{\"task\":\"mail\",\"received\":0,\"runtime\":0.125,\"message\":\"a=1 b=2 c=3\"}\n"
        "{\"task\":\"report\",\"received\":10,\"runtime\":12.5,\"message\":\"a=1 b=2 c=3\"}\n",
        "day=1 by=me rows=2\n" HEAD "mail,0,0.125\nreport,10,12.5\n", NULL});
}
END_TEST

START_TEST(pods_do_not_share_their_pool_processes)
{
    reset();
    /* clang-format off */
    expect("[pod/a/app] " LINE("39:30,000", "MainProcess", "Task mail[a] received")
           "[pod/b/app] " LINE("39:33,000", "ForkPoolWorker-1", "Task mail[b] succeeded in 1s: None")
           "[pod/a/app] " LINE("39:34,000", "ForkPoolWorker-1", "Task mail[a] raised unexpected: KeyError()"),
           "0 4000000 mail\n2000000 1000000 mail\n", 0);
    /* clang-format on */
}
END_TEST

START_TEST(the_details_of_an_envelope_are_not_rows)
{
#define PAGE(hits)                                                                            \
    "{\"took\":4,\"_shards\":{\"total\":1},\"hits\":{\"total\":{\"value\":2},\"hits\":[" hits \
    "]}}\n"
#define HIT(job) "{\"_id\":\"j\",\"_source\":" job "}"
    expect_each((const char *const[]){
        PAGE(HIT(MAIL) "," HIT(REPORT)), PAGE(HIT(MAIL)) PAGE(HIT(REPORT)) PAGE(""),
        "{\"meta\":{\"page\":1},\"data\":{\"jobs\":[" MAIL "," REPORT
        "],\"more\":false},\"ok\":true}",
        "{\"meta\":{\"page\":1},\"data\":{\"jobs\":[" MAIL "," REPORT "]}}",
        "{\"data\":{\"jobs\":[" MAIL "," REPORT "]}}",
        "{\"done\":[" MAIL "],\"failed\":[" REPORT "]}",
        "{\"first\":" MAIL ",\"second\":" REPORT "}",
        "{\"total\":2,\"tasks\":{\"first\":" MAIL ",\"second\":" REPORT "}}", NULL});
}
END_TEST

START_TEST(a_time_may_come_in_parts)
{
    static const char serde[] =
        "{\"task\":\"mail\",\"received\":{\"secs_since_epoch\":5,\"nanos_since_epoch\":900000000},"
        "\"duration\":{\"secs\":0,\"nanos\":125000000}}\n"
        "{\"task\":\"report\",\"received\":{\"secs_since_epoch\":15,\"nanos_since_epoch\":"
        "900000000},"
        "\"duration\":{\"seconds\":\"12\",\"milliseconds\":500}}\n";
    reset();
    expect(serde, TWO_JOBS, 0);
    options.duration = "duration.nanos";
    expect(serde, "0 125000 mail\n", 0);
    ck_assert_uint_eq(rows.skipped[ROW_NO_DURATION], 1);
}
END_TEST

START_TEST(aligned_tables_are_cut_at_their_gaps)
{
    expect_each((const char *const[]){
        "task    note   received             runtime\n------  -----  -------------------  -------\n"
        "mail    \"\xc3\xa4  b  2026-12-01 11:39:30  0.125  \nreport         2026-12-01 11:39:40  "
        "12.5\n",
        "task   received runtime\n------ -------- -------\nmail          0   0.125\n"
        "report       10    12.5\n\n(2 rows affected)\n",
        "TASK NAME   QUEUED AT   TOOK   NOTE\nmail        0           125ms\nreport      10        "
        "  12.5s  a  b\n",
        "  task  received  took\n  mail  0.000000  0.125\nreport  10.0000000  12.5\n",
        "+--------+-----+----------+---------+\n| task   | cmd | received | runtime |\n"
        "+--------+-----+----------+---------+\n| mail   | a|7 |        0 |   0.125 |\n"
        "| report | b   |       10 |    12.5 |\n+--------+-----+----------+---------+\n"
        "2 rows in set (0.00 sec)\n",
        "┌────────┬──────────┬─────────┐\n│  task  │ received │ runtime │\n"
        "├────────┼──────────┼─────────┤\n│ mail   │ 0        │ 0.125   │\n"
        "│ report │ 10       │ 12.5    │\n└────────┴──────────┴─────────┘\n",
        NULL});
    expect("task  received  runtime\na     0         1\na long name 1 1\n", "0 1000000 a\n", 1);
    ck_assert_uint_eq(rows.skipped[ROW_UNALIGNED], 1);
}
END_TEST

START_TEST(pairs_are_columns)
{
    static const char log[] = "starting up\n"
                              "time=0.125 msg=\"done \\\"x\\\" task=no\" task=mail duration=125ms\n"
                              "time=1 level=INFO msg=\"still here\"\n"
                              "time=2 task=cut msg=\"off\n"
                              "time=22.5 task=\"r\\u0065port\" retried duration=12.5s\n"
                              "time=23 level=INFO msg=bye\n";
    reset();
    expect_refusal("time=1 task=mail duration=125ms\n", "or the end with --end");
    expect(log, TWO_JOBS, 1); /* the level shows that `time` is when the line was logged */
    options.end = "time";
    expect(log, TWO_JOBS, 1);
    ck_assert_uint_eq(rows.skipped[ROW_NO_DURATION], 3);
}
END_TEST

START_TEST(julian_days_need_their_unit)
{
    static const char log[] = HEAD "mail,2461375.985765312,0.125\nreport,2461375.985881053,12.5\n";
    reset();
    expect_refusal(log, "may be Julian days or seconds; add --unit days");
    options.arrival_unit = CONVERT_DAYS;
    expect(log, TWO_JOBS, 0);
}
END_TEST

START_TEST(an_implausible_unit_is_refused_with_the_right_one)
{
    static const struct {
        const char *log, *advice;
        enum convert_unit unit;
    } cases[] = {
        {"task,start,end,duration\nmail,0,0.125,125\nreport,10,22.5,12500\n", "ms if", CONVERT_MS},
        {"task,start,end,duration_ms\nmail,0,0.125,125000\nreport,10,22.5,12500000\n", "us if",
         CONVERT_US},
        {"task,received,end,duration\nmail,0,3,125\nreport,10,30,12500\n", "ms if", CONVERT_MS},
        {HEAD "mail,0,125000000\nreport,10,12500000000\n", "ns if", CONVERT_NS},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        reset();
        expect_refusal(cases[i].log, cases[i].advice);
        options.duration_unit = cases[i].unit;
        expect(cases[i].log, TWO_JOBS, 0);
        ck_assert_ptr_null(strstr(notes, "--duration-unit"));
    }
}
END_TEST

START_TEST(a_user_can_insist)
{
    static const char log[] = "task,start,end,duration\na,0,1,100\n";
    reset();
    expect_refusal(log, "or --duration-unit s if they are right");
    options.duration_unit = CONVERT_S;
    expect(log, "0 100000000 a\n", 0);
    ck_assert_ptr_nonnull(strstr(notes, "longer than the jobs' timestamps allow"));
    reset();
    options.force = true;
    expect(log, "0 100000000 a\n", 0);
}
END_TEST

START_TEST(a_log_that_is_mostly_lost_is_refused)
{
#define FIVE(row) row row row row row
    reset();
    expect_refusal(HEAD "a,0,1\n" FIVE("a,1,soon\nb,later,1\n"),
                   "10 rows have a value that cannot be read");
    expect(HEAD "a,0,1\n" FIVE("a,1,\nb,1,-1\n"), "0 1000000 a\n", 10);
    expect_refusal("key,what,received,runtime\n,a,0,1\n,b,1,1\n", "name its column with --key");
}
END_TEST

START_TEST(short_decimals_are_rounded_as_strtod_does)
{
    static const char *const others[] = {"", "-", ".", "1.2.3", "1-", "--1", "0x1", "2026-12-01"};
    char text[40];
    double v;
    uint64_t x = 1;
    for (int i = 0; i < 4000; i++) {
        x = x * 6364136223846793005U + 1442695040888963407U;
        snprintf(text, sizeof text, "%.*f", i % 12, (double)(int64_t)x / pow(10, 6 + i % 17));
        ck_assert(value_plain(text_of(text), &v) == 0);
        ck_assert_double_eq(v, strtod(text, NULL));
    }
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        ck_assert_int_eq(value_plain(text_of(others[i]), &v), ERR_INVALID);
}
END_TEST

/* An input that begins with `first` and then repeats `byte` for ever. */
struct endless {
    const char *first;
    char byte;
    const char *refusal;
};

static int64_t read_endless(void *ctx, uint8_t *out, size_t room, struct err *e)
{
    struct endless *s = ctx;
    memset(out, s->byte, room);
    memcpy(out, s->first, strlen(s->first));
    s->first = "";
    return (int64_t)room;
}

START_TEST(endless_input_is_refused)
{
    struct endless cases[] = {
        {HEAD, 'x', "log:2: a line of more than 16777216 bytes"},
        {MAIL "\n{\"task\":\"", 'x', "log:2: an object of more than 16777216 bytes"},
        {"[{\"a\":", '[', "nested more than 200 levels deep"},
        {"[ ", '[', "nested more than 8 levels deep"},
        {LINE("39:30,000", "MainProcess", "ready."), 'x',
         "log:2: a line of more than 16777216 bytes"},
    };
    reset();
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct input *in;
        const struct input_source source = {.read = read_endless, .ctx = &cases[i]};
        ck_assert_int_eq(input_open_source(&in, "log", &source, &error), 0);
        ck_assert_int_eq(read_input(in), ERR_INVALID);
        ck_assert_msg(strstr(error.msg, cases[i].refusal) != NULL, "%s", error.msg);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {separators_and_headers_are_detected,
                                  dates_have_many_spellings,
                                  durations_have_many_spellings,
                                  what_is_ambiguous_names_its_option,
                                  a_quoted_cell_may_span_lines,
                                  a_row_without_a_key_or_a_size_is_a_job,
                                  encodings_are_detected,
                                  an_encoding_that_cannot_be_told_must_be_named,
                                  joined_files_may_each_have_a_byte_order_mark,
                                  a_late_accent_is_utf8,
                                  json_comes_in_lines_arrays_and_maps,
                                  flower_failures_are_jobs,
                                  symfony_logs_are_read,
                                  lines_without_ids_are_paired_by_class_and_source,
                                  laravel_logs_are_read,
                                  sidekiq_logs_are_read,
                                  active_job_logs_are_read,
                                  a_line_without_a_time_gets_that_of_its_wrapper,
                                  retries_are_paired_by_their_times,
                                  lines_may_share_an_instant,
                                  joined_logs_stay_apart_and_pages_come_together,
                                  times_without_dates_follow_the_order_of_the_log,
                                  lines_may_come_in_an_array,
                                  a_long_array_of_lines_is_read,
                                  a_record_may_stand_behind_a_time_and_a_level,
                                  a_table_may_quote_a_log,
                                  several_workers_logs_keep_all_their_jobs,
                                  an_unknown_format_is_named_as_such,
                                  celery_logs_pair_their_lines,
                                  a_failed_tasks_wait_is_no_work,
                                  the_most_jobs_at_once_are_counted,
                                  short_decimals_are_rounded_as_strtod_does,
                                  endless_input_is_refused,
                                  any_format_may_have_any_wrapper,
                                  split_lines_are_joined_and_keep_their_numbers,
                                  what_only_looks_wrapped_stays_whole,
                                  pods_do_not_share_their_pool_processes,
                                  the_details_of_an_envelope_are_not_rows,
                                  a_time_may_come_in_parts,
                                  aligned_tables_are_cut_at_their_gaps,
                                  pairs_are_columns,
                                  julian_days_need_their_unit,
                                  an_implausible_unit_is_refused_with_the_right_one,
                                  a_user_can_insist,
                                  a_log_that_is_mostly_lost_is_refused,
                                  NULL};
    return suite_of("convert_logs", tests);
}
