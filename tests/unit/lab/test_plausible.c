/* The verdict on whole workloads, right and misread. */
#include "lab/trace/plausible.h"

#include "base/compiler.h"
#include "lib/testmain.h"

#include <string.h>

enum { ARRIVAL = 1, START = 2, END = 4, ROUNDED = 8 };

/* Jobs come every `gap_s` and run for `run_s`. The log writes `number` for that, which is read as seconds. */
struct workload {
    int n, columns;
    double gap_s, run_s, number;
    enum plausible_level level;
    const char *advice;
};

static int64_t stamp(const struct workload *w, int column, double s)
{
    int64_t us = (int64_t)(s * 1e6) + 123000;
    if ((w->columns & column) == 0)
        return PLAUSIBLE_UNKNOWN;
    return (w->columns & ROUNDED) != 0 ? us - us % 1000000 : us;
}

static void add(struct plausible *p, const struct workload *w)
{
    for (int i = 0; i < w->n; i++) {
        double at = i * w->gap_s;
        const struct plausible_row row = {w->number * 1e6, stamp(w, ARRIVAL, at),
                                          stamp(w, START, at), stamp(w, END, at + w->run_s)};
        plausible_add(p, &row);
    }
}

static void expect(const struct workload *all, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct plausible p = {.unit_us = 1e6};
        add(&p, &all[i]);
        struct plausible_verdict v = plausible_judge(&p);
        ck_assert_msg(v.level == all[i].level && strstr(v.text, all[i].advice) != NULL,
                      "case %zu: level %d, %s", i, (int)v.level, v.text);
        p.unit_is_given = true;
        ck_assert_int_ne(plausible_judge(&p).level, PLAUSIBLE_NO);
    }
}

START_TEST(correct_logs_are_not_refused)
{
    static const struct workload all[] = {
        {6, ARRIVAL, 1, 3600, 3600, PLAUSIBLE_DOUBTFUL, "4320 workers"}, /* a burst of long jobs */
        {6, START | END, 1, 3600, 3600, PLAUSIBLE_YES, ""},
        {6, END, 10, 3600, 3600, PLAUSIBLE_DOUBTFUL, "workers"},
        {6, ARRIVAL, 10, 0.125, 0, PLAUSIBLE_DOUBTFUL, "most durations are 0"},
        {1000, ARRIVAL, 0, 300, 300, PLAUSIBLE_YES, ""},
        {5000, ARRIVAL | ROUNDED, 1, 7200, 7200, PLAUSIBLE_DOUBTFUL,
         "workers"}, /* a large cluster */
        {100, START | END | ROUNDED, 10, 0.7, 0.7, PLAUSIBLE_YES, ""},
        {100, START | END, 10, 5, 0.4, PLAUSIBLE_YES, ""},  /* CPU time */
        {100, ARRIVAL | END, 10, 60, 1, PLAUSIBLE_YES, ""}, /* a long wait */
        {20, ARRIVAL, 86400, 2e6, 2e6, PLAUSIBLE_YES, ""},  /* jobs of weeks */
    };
    expect(all, ARRAY_SIZE(all));
}
END_TEST

START_TEST(wrong_units_are_named)
{
    static const struct workload all[] = {
        {100, START | END, 10, 0.25, 250, PLAUSIBLE_NO, "-unit ms if"},
        {100, START | END | ROUNDED, 10, 0.02, 20, PLAUSIBLE_NO, "-unit ms if"},
        {100, START | END, 10, 0.25, 250e6, PLAUSIBLE_NO, "-unit ns if"},
        {100, START | END, 10, 90, 1.5, PLAUSIBLE_NO, "-unit min if"},
        {6, END, 10, 12.5, 12500, PLAUSIBLE_NO, "-unit ms if"},
        {6, ARRIVAL, 10, 12.5, 12.5e6, PLAUSIBLE_NO, "-unit us if"},
        {6, ARRIVAL, 10, 12.5, 12.5e9, PLAUSIBLE_NO, "-unit ns if"},
        {5000, ARRIVAL, 1, 3, 3000, PLAUSIBLE_NO, "-unit ms if"},
        {6, ARRIVAL, 10, 12.5, 12500, PLAUSIBLE_DOUBTFUL, "-unit ms if"},
    };
    expect(all, ARRAY_SIZE(all));
}
END_TEST

START_TEST(a_few_damaged_rows_do_not_decide)
{
    struct plausible p = {.unit_us = 1e6};
    add(&p,
        &(struct workload){.n = 20, .columns = START | END, .gap_s = 9, .run_s = 2, .number = 2});
    add(&p, &(struct workload){.n = 3, .columns = START | END, .run_s = 2, .number = 4294967295});
    ck_assert_int_eq(plausible_judge(&p).level, PLAUSIBLE_YES);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {correct_logs_are_not_refused, wrong_units_are_named,
                                  a_few_damaged_rows_do_not_decide, NULL};
    return suite_of("plausible", tests);
}
