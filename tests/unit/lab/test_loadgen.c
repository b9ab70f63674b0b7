/* The production flow on real servers: the work, who says what of a message, and what is made of the times. */
#include "lab/loadgen/kernels.h"
#include "lab/loadgen/run.h"
#include "lab/loadgen/worker.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SMALL = 3 };

static const struct {
    enum prodflow_type type;
    uint32_t units;
} work[] = {{PRODFLOW_SEND_ORDER_EMAIL, 2},
            {PRODFLOW_GENERATE_INVOICE, 3},
            {PRODFLOW_RESIZE_IMAGE, 50000},
            {PRODFLOW_REINDEX_PRODUCT, 9000},
            {PRODFLOW_EXPORT_REPORT, 1}};

/* Whoever runs a job gets the same result, and it depends on the content and on how much there is. */
START_TEST(work_is_the_same_for_all_and_depends_on_all_of_it)
{
    uint64_t sum, again, other, more;
    ck_assert_int_eq(kernel_run(work[_i].type, work[_i].units, 7, &sum), 0);
    ck_assert_int_eq(kernel_run(work[_i].type, work[_i].units, 7, &again), 0);
    ck_assert_int_eq(kernel_run(work[_i].type, work[_i].units, 8, &other), 0);
    ck_assert_int_eq(kernel_run(work[_i].type, work[_i].units * 2, 7, &more), 0);
    ck_assert_uint_eq(sum, again);
    ck_assert_uint_ne(sum, other);
    ck_assert_uint_ne(sum, more);
}
END_TEST

/* Three jobs: a webhook that fails at first, a stock reservation, an invoice. */
static void begin(struct live *l, struct live_job jobs[SMALL])
{
    static struct live_part parts[] = {{"calm", 0.25}, {"wild", 0.75}};
    jobs[0] = (struct live_job){.type = "deliver_webhook", .fails = true, .sleep_ms = 1};
    jobs[1] = (struct live_job){.type = "reserve_inventory", .sleep_ms = 2};
    jobs[2] = (struct live_job){.type = "generate_invoice",
                                .part = 1,
                                .kernel = PRODFLOW_GENERATE_INVOICE,
                                .units = 10,
                                .sleep_ms = 3};
    *l = (struct live){
        .jobs = {.v = jobs, .n = SMALL, .seconds = 8, .parts = parts, .n_parts = ARRAY_SIZE(parts)},
        .ledger = ledger_new(SMALL),
        .o = {.workers = 2}};
    ck_assert_ptr_nonnull(l->ledger);
}

static int handle(struct live *l, uint32_t seq)
{
    struct worker w = {l->ledger, l->jobs.v};
    struct err e;
    char body[64];
    double ms;
    worker_body(seq, body);
    return worker_handle(&w, body, strlen(body), &ms, &e);
}

/* A planned failure is the first attempt's alone; what is done twice is counted once. */
START_TEST(a_webhook_fails_once_and_is_done_once)
{
    struct live_job jobs[SMALL];
    struct live l;
    begin(&l, jobs);
    const struct ledger_entry *x = &l.ledger->entries[0];
    ck_assert_int_eq(handle(&l, 0), 0);
    ck_assert_int_eq(x->ended_at, 0);
    mono_t first = x->first_start_at;
    ck_assert_int_eq(handle(&l, 0), 1);
    mono_t ended_at = x->ended_at;
    ck_assert_int_eq(x->first_start_at, first);
    ck_assert_int_gt(x->start_at, first);
    ck_assert_int_ge(x->busy_for, 1501 * MONO_MS);
    ck_assert_int_eq(handle(&l, 0), 1);
    ck_assert_int_eq(x->ended_at, ended_at);
    ck_assert_uint_eq(l.ledger->n_done, 1);
    ck_assert_uint_eq(l.ledger->n_repeated, 1);
    ledger_free(l.ledger);
}
END_TEST

START_TEST(foreign_messages_are_refused)
{
    static const char *const bodies[] = {
        "", "{}", "{\"job\":", "{\"job\":3,\"item\":1}", "{\"job\":-1,", "{\"job\":1"};
    struct live_job jobs[SMALL];
    struct live l;
    struct err e;
    double ms;
    begin(&l, jobs);
    struct worker w = {l.ledger, jobs};
    ck_assert_int_eq(worker_handle(&w, bodies[_i], strlen(bodies[_i]), &ms, &e), ERR_PROTOCOL);
    ledger_free(l.ledger);
}
END_TEST

/* By hand, by the planned cost (1, 2 and 8 ms against 2 and 4), or not at all. */
START_TEST(services_say_what_they_are_told_to)
{
    static const struct prodflow_job jobs[SMALL] = {
        {.type = PRODFLOW_DELIVER_WEBHOOK, .sleep_ms = 1},
        {.type = PRODFLOW_RESERVE_INVENTORY, .sleep_ms = 2},
        {.type = PRODFLOW_GENERATE_INVOICE, .units = 10, .sleep_ms = 3}};
    struct live_jobs of = {.calibration = {.invoice_item = 0.5}, .boundaries = {2, 4}};
    struct live_flow_options o;
    memset(o.levels, -1, sizeof o.levels);
    o.levels[PRODFLOW_GENERATE_INVOICE] = 1;
    o.oracle = false;
    ck_assert_int_eq(live_job_of_flow(&o, &of, &jobs[0]).level, -1);
    ck_assert_int_eq(live_job_of_flow(&o, &of, &jobs[2]).level, 1);
    o.oracle = true;
    for (int i = 0; i < SMALL; i++)
        ck_assert_int_eq(live_job_of_flow(&o, &of, &jobs[i]).level, i);
}
END_TEST

/* Two workers have four seconds in the first quarter of eight, and twelve in the rest. */
START_TEST(utilisation_is_the_time_that_arrivals_ask_for)
{
    struct live_job jobs[SMALL];
    struct live l;
    begin(&l, jobs);
    l.ledger->entries[0].busy_for = 2 * MONO_S;
    l.ledger->entries[1].busy_for = 1 * MONO_S;
    l.ledger->entries[2].busy_for = 18 * MONO_S;
    ck_assert_double_eq_tol(live_utilisation(&l, 0), 0.75, 1e-9);
    ck_assert_double_eq_tol(live_utilisation(&l, 1), 1.5, 1e-9);
    ledger_free(l.ledger);
}
END_TEST

/* ---- a trace ---- */

/* A job of 1 s every 2 s, of two kinds in turn. */
static void make_trace(struct trace_set *set)
{
    trace_set_init(set);
    for (int i = 0; i < 10; i++) {
        struct trace_job job = {.arrival_us = 2000000 * i,
                                .duration_us = 1000000,
                                .size = i == 5 ? 77 : TRACE_NO_SIZE,
                                .producer = TRACE_NO_PRODUCER};
        ck_assert_int_eq(
            names_add(&set->keys, text_of(i % 2 == 0 ? "even" : "odd"), &job.key, NULL), 0);
        ck_assert_int_eq(trace_set_add(set, &job), 0);
    }
}

/* From the middle on, at twice the speed: what arrives in 3 s of the run arrived in 6 s. */
START_TEST(a_stretch_has_the_jobs_of_its_time)
{
    const struct live_trace_options o = {.history = 0.5, .speed = 2, .seconds = 3, .workers = 1};
    struct trace_set set;
    struct live_stretch s;
    struct live_jobs jobs;
    struct err e;
    make_trace(&set);
    ck_assert_int_eq(live_stretch_find(&set, &o, &s, &e), 0);
    ck_assert_uint_eq(s.from, 5);
    ck_assert_uint_eq(s.to, 8);
    ck_assert_int_eq(live_stretch_time(&s, &set.jobs[4]), -MONO_S);
    ck_assert_int_eq(live_jobs_of_stretch(&s, 2, &jobs, &e), 0);
    trace_set_fini(&set);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(jobs.v[i].arrival_us, 1000000 * i);
        ck_assert_str_eq(jobs.v[i].type, i % 2 == 0 ? "odd" : "even");
        ck_assert_double_eq_tol(jobs.v[i].sleep_ms, 500, 1e-9);
        ck_assert_uint_eq(jobs.v[i].part, i > 0);
        ck_assert_uint_eq(jobs.v[i].size, i == 0 ? 77 : LIVE_NO_SIZE);
    }
    live_jobs_free(&jobs);
}
END_TEST

/* Two workers are busy for all of the time when four jobs of 1 s arrive in 2 s. */
START_TEST(a_load_moves_arrivals_together)
{
    const struct live_trace_options o = {.load = 1, .speed = 1, .seconds = 2, .workers = 2};
    struct trace_set set;
    struct live_stretch s;
    struct err e;
    make_trace(&set);
    ck_assert_int_eq(live_stretch_find(&set, &o, &s, &e), 0);
    ck_assert_uint_eq(s.to - s.from, 4);
    ck_assert_int_eq(live_stretch_time(&s, &set.jobs[3]), 2 * MONO_S);
    trace_set_fini(&set);
}
END_TEST

START_TEST(a_stretch_without_time_or_work_is_refused)
{
    struct live_trace_options o = {.history = 0.9, .speed = 1, .seconds = 1, .workers = 1};
    struct trace_set set;
    struct live_stretch s;
    struct err e;
    make_trace(&set);
    ck_assert_int_eq(live_stretch_find(&set, &o, &s, &e), ERR_INVALID); /* one job */
    o.history = 0;
    o.seconds = 10;
    for (size_t i = 0; i < set.n; i++)
        set.jobs[i].duration_us = 0;
    ck_assert_int_eq(live_stretch_find(&set, &o, &s, &e), ERR_INVALID);
    set.n = 0;
    ck_assert_int_eq(live_stretch_find(&set, &o, &s, &e), ERR_INVALID);
    trace_set_fini(&set);
}
END_TEST

START_TEST(each_protocol_has_its_uris)
{
    ck_assert_ptr_eq(face_of("amqp://guest@h/"), &face_amqp);
    ck_assert_ptr_eq(face_of("grpc://h:1"), &face_grpc);
    ck_assert_ptr_eq(face_of("redis://h:1"), &face_redis);
    ck_assert_ptr_null(face_of("http://h"));
    ck_assert_ptr_null(face_of(NULL));
}
END_TEST

Suite *suite(void)
{
    Suite *s = suite_create("live");
    TCase *t = tcase_create("live");
    tcase_add_loop_test(t, work_is_the_same_for_all_and_depends_on_all_of_it, 0, ARRAY_SIZE(work));
    tcase_add_test(t, a_webhook_fails_once_and_is_done_once);
    tcase_add_loop_test(t, foreign_messages_are_refused, 0, 6);
    tcase_add_test(t, services_say_what_they_are_told_to);
    tcase_add_test(t, utilisation_is_the_time_that_arrivals_ask_for);
    tcase_add_test(t, a_stretch_has_the_jobs_of_its_time);
    tcase_add_test(t, a_load_moves_arrivals_together);
    tcase_add_test(t, a_stretch_without_time_or_work_is_refused);
    tcase_add_test(t, each_protocol_has_its_uris);
    suite_add_tcase(s, t);
    return s;
}
