#include "lab/trace/log_sort.h"

#include "lib/testmain.h"

#include <stdlib.h>

enum { RUN = 512 };

/* Gives the n events the times 0 to n - 1 in a scrambled order. */
static void scramble(void *ctx, struct log_event *v)
{
    uint32_t *n_seen = ctx;
    ck_assert_uint_eq(v->line, *n_seen);
    ++*n_seen;
    v->at_us = v->line * 7919 % v->key;
}

START_TEST(events_come_back_in_order_from_any_number_of_runs)
{
    static const uint32_t counts[] = {0, 1, RUN, RUN + 1, 2 * RUN, 9 * RUN + 300};
    for (const uint32_t *n = counts; n < counts + ARRAY_SIZE(counts); n++) {
        struct log_sort s = {.run_length = RUN};
        struct log_event v = {.key = *n};
        struct err e;
        uint32_t n_seen = 0;
        for (; v.line < *n; v.line++)
            ck_assert_int_eq(log_sort_add(&s, &v, &e), 0);
        ck_assert_int_eq(log_sort_finish(&s, scramble, &n_seen, &e), 0);
        ck_assert_uint_le(s.cap, RUN);
        for (uint32_t i = 0; i < *n; i++) {
            ck_assert_int_eq(log_sort_next(&s, &v, &e), 1);
            ck_assert_int_eq(v.at_us, i);
        }
        ck_assert_int_eq(log_sort_next(&s, &v, &e), 0);
        ck_assert_int_eq(log_sort_rewind(&s, &e), 0);
        ck_assert_int_eq(log_sort_next(&s, &v, &e), *n > 0);
        ck_assert_int_eq(v.at_us, 0);
        log_sort_fini(&s);
    }
}
END_TEST

START_TEST(only_a_second_run_needs_the_folder)
{
    struct log_sort s = {.run_length = 1};
    struct log_event v = {0};
    struct err e;
    setenv("TMPDIR", "/dev/null", 1);
    int first = log_sort_add(&s, &v, &e), second = log_sort_add(&s, &v, &e);
    unsetenv("TMPDIR");
    ck_assert_int_eq(first, 0);
    ck_assert_int_eq(second, ERR_SYSTEM);
    ck_assert_ptr_nonnull(strstr(e.msg, "in /dev/null: Not a directory; set TMPDIR"));
    log_sort_fini(&s);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {events_come_back_in_order_from_any_number_of_runs,
                                  only_a_second_run_needs_the_folder, NULL};
    return suite_of("log_sort", tests);
}
