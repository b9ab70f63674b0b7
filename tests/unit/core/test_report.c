#include "core/pipeline/report.h"

#include "lib/report_oracle.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>

/* Writes each element as one line: `id|key|duration|outcome`, or `none`. */
struct lines {
    char text[4096];
    size_t n;
};

static void write_line(void *ctx, const struct report *r)
{
    struct lines *l = ctx;
    char duration[32] = "absent";
    if (r == NULL) {
        l->n += (size_t)snprintf(l->text + l->n, sizeof l->text - l->n, "none\n");
        return;
    }
    if (r->has_duration)
        snprintf(duration, sizeof duration, "%g", r->duration_ms);
    l->n += (size_t)snprintf(l->text + l->n, sizeof l->text - l->n, "%.*s|%.*s|%s|%d\n",
                             (int)r->id.n, r->id.p != NULL ? r->id.p : "", (int)r->key.n,
                             r->key.p != NULL ? r->key.p : "", duration, r->outcome);
}

static const char *parsed(const char *body)
{
    static struct lines l;
    l.n = 0;
    l.text[0] = '\0';
    report_parse(body, strlen(body), write_line, &l);
    return l.text;
}

/* Body in, elements out: one object or a list, absent members absent, unknown members ignored. */
START_TEST(bodies_and_their_elements)
{
    static const struct {
        const char *body, *lines;
    } rows[] = {
        {"{\"id\":\"1-2-0-x\",\"key\":\"a/b\",\"duration_ms\":12.5,\"outcome\":\"ok\"}",
         "1-2-0-x|a/b|12.5|0\n"},
        {"{\"id\":\"1-2-0-x/a/b\",\"duration_ms\":3}", "1-2-0-x|a/b|3|0\n"},
        {"{\"id\":\"1-2-0-x/a\",\"key\":\"b\"}", "1-2-0-x|b|absent|0\n"},
        {"{\"key\":\"a\",\"duration_ms\":3}", "|a|3|0\n"},
        {"{\"key\":\"a\",\"duration_ms\":null,\"worker\":7}", "|a|absent|0\n"},
        {"{\"key\":\"a\",\"duration_ms\":-1,\"outcome\":\"error\"}", "|a|-1|1\n"},
        {"[{\"key\":\"a\",\"outcome\":\"timeout\"},7,{\"duration_ms\":1e308}]",
         "|a|absent|2\nnone\n||1e+308|0\n"},
        {"[]", ""},
        {"", "none\n"},
        {"{", "none\n"},
        {"null", "none\n"},
        {"\"text\"", "none\n"},
        {"{\"duration_ms\":\"12\"}", "none\n"},
        {"{\"duration_ms\":NaN}", "none\n"},
        {"{\"duration_ms\":1e999}", "none\n"},
        {"{\"duration_ms\":true}", "none\n"},
        {"{\"id\":7}", "none\n"},
        {"{\"outcome\":\"maybe\"}", "none\n"},
        {"{\"id\":\"a\",\"id\":\"b\"}", "none\n"},
        {"{\"key\":\"a\\u0000b\"}", "none\n"},
        {"{\"key\":\"\xff\"}", "none\n"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        ck_assert_str_eq(parsed(rows[i].body), rows[i].lines);
}
END_TEST

/* A body nested 100,000 deep is refused, not followed. */
START_TEST(deep_nesting_is_refused)
{
    size_t n = 100000;
    char *body = malloc(n + 1);
    memset(body, '[', n);
    body[n] = '\0';
    ck_assert_str_eq(parsed(body), "none\n");
    free(body);
}
END_TEST

static void count(void *ctx, const struct report *r)
{
    size_t *n = ctx;
    n[r != NULL]++;
}

/* A list may have so many bytes, whatever is in them; one with more teaches nothing. */
START_TEST(long_lists_are_refused)
{
    static char body[REPORT_MAX_BYTES + 1];
    static const char one[] = "{\"key\":\"a/b\",\"duration_ms\":3},";
    size_t n = 1, calls[2] = {0}, n_reports = 0;
    memset(body, ' ', sizeof body);
    body[0] = '[';
    for (; n + sizeof one < REPORT_MAX_BYTES; n += sizeof one - 1, n_reports++)
        memcpy(body + n, one, sizeof one - 1);
    body[n - 1] = ']';
    report_parse(body, REPORT_MAX_BYTES, count, calls);
    ck_assert_uint_eq(calls[true], n_reports);
    ck_assert_uint_eq(calls[false], 0);
    report_parse(body, REPORT_MAX_BYTES + 1, count, calls);
    ck_assert_uint_eq(calls[true], n_reports);
    ck_assert_uint_eq(calls[false], 1);
}
END_TEST

/* Fields from headers follow the same rules as members. */
START_TEST(fields_follow_the_same_rules)
{
    struct report r;
    struct text none = {NULL, 0};
    ck_assert(report_from_fields(text_of("i"), text_of("k"), text_of("2.5"), none, &r));
    ck_assert(r.has_duration && r.outcome == REPORT_OK);
    ck_assert_double_eq(r.duration_ms, 2.5);
    ck_assert(report_from_fields(text_of("i/k"), none, none, none, &r));
    ck_assert(text_equal(r.id, text_of("i")) && text_equal(r.key, text_of("k")));
    ck_assert(report_from_fields(none, text_of("k"), none, text_of("timeout"), &r));
    ck_assert(!r.has_duration && r.outcome == REPORT_TIMEOUT);
    ck_assert(!report_from_fields(none, text_of("k"), text_of("nan"), none, &r));
    ck_assert(!report_from_fields(none, text_of("k"), none, text_of("OK"), &r));
}
END_TEST

static void count_scanned(void *ctx, const struct report_members *m)
{
    ++*(size_t *)ctx;
}

/* A usual body needs no tree. If it is cut off or any byte changes, the scanner never disagrees with jansson. */
START_TEST(the_scanner_agrees_with_jansson)
{
    char body[] =
        "[{\"id\":\"1-2/a\",\"duration_ms\":102.003,\"outcome\":\"ok\",\"ended_ago_ms\":  0.1},\n"
        "{\"key\": \"\", \"queue\": \"q\", \"duration_ms\": 10.123456789012345678}] ";
    size_t n = strlen(body), n_scanned = 0;
    ck_assert(report_scan(text_of(body), count_scanned, &n_scanned));
    ck_assert_uint_eq(n_scanned, 2);
    for (size_t i = 0; i < n; i++) {
        char original = body[i];
        ck_assert(report_oracle_agrees((struct text){body, i}));
        for (int byte = 0; byte < 256; byte++) {
            body[i] = (char)byte;
            if (!report_oracle_agrees((struct text){body, n}))
                ck_abort_msg("byte %d at %zu", byte, i);
        }
        body[i] = original;
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {bodies_and_their_elements,       deep_nesting_is_refused,
                                  long_lists_are_refused,          fields_follow_the_same_rules,
                                  the_scanner_agrees_with_jansson, NULL};
    return suite_of("report", tests);
}
