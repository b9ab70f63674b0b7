/* Which field a kind chooses, and what the learner may cost. */
#include "core/pipeline/fields.h"

#include "base/rng.h"
#include "core/pipeline/field_kind.h"
#include "lib/testmain.h"

#include <inttypes.h>
#include <malloc.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#define KIND text_of("p\037export")

static struct rng rng;
static char body[4096];

static unsigned below(unsigned n)
{
    return (unsigned)(rng_next(&rng) % n);
}

/* A factor from 1 / spread to spread. */
static double noise(double spread)
{
    return pow(spread, 2 * rng_unit(&rng) - 1);
}

/* The job is valid until the next one. */
__attribute__((format(printf, 1, 2))) static const struct job *job_of(const char *format, ...)
{
    static struct job job;
    va_list arguments;
    va_start(arguments, format);
    size_t n = (size_t)vsnprintf(body, sizeof body, format, arguments);
    va_end(arguments);
    job = (struct job){.body = {body, n}, .body_bytes = sizeof body};
    return &job;
}

static struct fields *fields_with(uint64_t secret, uint64_t made_ms)
{
    struct fields *f =
        fields_new(&(struct fields_options){.seed = {secret, 1}, .secret = {{secret, 2}, made_ms}});
    ck_assert_ptr_nonnull(f);
    return f;
}

static const char *chosen(const struct fields *f)
{
    static struct field_info info;
    return fields_choice(f, KIND, &info) ? info.name : "none";
}

static const struct job *export_of(unsigned customer)
{
    return job_of("{\"id\": \"%" PRIx64 "\", \"shard\": %u, \"customer\": \"c%u\"}", rng_next(&rng),
                  below(4), customer);
}

/* Of ten customers, two take a second and the others 10 ms. */
static void teach_exports(struct fields *f, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        unsigned customer = below(10);
        fields_teach(f, KIND, export_of(customer), (customer < 2 ? 1000 : 10) * noise(1.3));
    }
}

/* ---- the choice ---- */

START_TEST(a_clear_field_is_chosen_soon)
{
    struct field_info info, best[3];
    rng.state = (uint64_t)_i;
    struct fields *f = fields_with(1, 1);
    ck_assert_uint_eq(fields_hash_value(f, KIND, export_of(1)), 0);
    teach_exports(f, 150);
    ck_assert_str_eq(chosen(f), "json:customer");
    teach_exports(f, 1000);
    ck_assert(fields_choice(f, KIND, &info) && info.explains > 0.9 && info.explains <= 1);
    ck_assert(info.shortest_ms > 7 && info.shortest_ms < 15 && info.longest_ms > 700);
    ck_assert_uint_ge(fields_best(f, KIND, best, 3), 1);
    ck_assert_str_eq(best[0].name, "json:customer");
    uint32_t hash = fields_hash_value(f, KIND, export_of(1));
    ck_assert_uint_eq(fields_hash_value(f, KIND, export_of(1)), hash);
    ck_assert_uint_ne(fields_hash_value(f, KIND, export_of(2)), hash);
    ck_assert_uint_ne(fields_hash_value(f, KIND, job_of("{}")), 0);
    ck_assert_uint_ne(fields_hash_value(f, KIND, job_of("{}")),
                      fields_hash_value(f, KIND, job_of("{\"customer\": \"\"}")));
    fields_free(f);
}
END_TEST

START_TEST(a_number_that_never_recurs_tells_by_its_size)
{
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 0; i < 1000; i++) {
        double pixels = 1e6 * noise(30);
        fields_teach(f, KIND, job_of("{\"pixels\": %.0f}", pixels), pixels / 1e3);
    }
    ck_assert_str_eq(chosen(f), "size of json:pixels");
    fields_free(f);
}
END_TEST

static const struct job *wide_job(unsigned n_random, unsigned last)
{
    char members[sizeof body / 2];
    size_t at = 0;
    for (unsigned i = 0; i < n_random; i++)
        at += (size_t)snprintf(members + at, sizeof members - at, "\"%c%c\": %u, ", 'g' + i / 16,
                               'g' + i % 16, below(2 + i));
    return job_of("{%s\"last\": \"v%u\", \"id\": %" PRIu64 "}", members, last, rng_next(&rng));
}

START_TEST(random_fields_and_ids_are_never_chosen)
{
    rng.state = (uint64_t)_i;
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 0; i < 600; i++)
        fields_teach(f, KIND, wide_job(29, below(2)), (below(5) == 0 ? 1000 : 10) * noise(2));
    ck_assert_uint_eq(fields_stats(f).version, 0);
    fields_free(f);
}
END_TEST

/* All jobs become slower, by steps, in waves, or steadily. */
START_TEST(a_time_or_a_counter_is_not_chosen_when_durations_drift)
{
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 0; i < 6000; i++) {
        const double octaves[] = {i % 466 < 233 ? 0 : 5, 3 * sin(i / 100.0), i / 500.0};
        const struct job *job =
            job_of("{\"n\": %u, \"second\": %u, \"minute\": \"12:%u\", \"batch\": %u}", i,
                   1790000000 + i / 5, i / 50, i / 200);
        fields_teach(f, KIND, job, 100 * exp2(octaves[_i]) * noise(1.2));
    }
    ck_assert_uint_eq(fields_stats(f).version, 0);
    fields_free(f);
}
END_TEST

START_TEST(a_field_that_stops_telling_is_dropped_or_replaced)
{
    struct fields *f = fields_with(1, 1);
    teach_exports(f, 300);
    for (unsigned i = 0; i < 6000; i++)
        fields_teach(f, KIND, export_of(below(10)), below(5) == 0 ? 1000 : 10);
    ck_assert_str_eq(chosen(f), "none");
    ck_assert_uint_eq(fields_stats(f).n_split, 0);
    for (unsigned i = 0; i < 2000; i++) {
        unsigned plan = below(2);
        fields_teach(f, KIND, job_of("{\"plan\": \"p%u\"}", plan), plan == 0 ? 1000 : 10);
    }
    ck_assert_str_eq(chosen(f), "json:plan");
    fields_free(f);
}
END_TEST

START_TEST(a_field_beyond_the_candidates_gets_its_turn)
{
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 0; i < 2500; i++) {
        unsigned last = below(2);
        fields_teach(f, KIND, wide_job(FIELD_CANDIDATES, last), last == 0 ? 1000 : 10);
    }
    ck_assert_str_eq(chosen(f), "json:last");
    fields_free(f);
}
END_TEST

/* ---- jobs that end later ---- */

/* Workers serve `n` jobs in order, while `backlog` more wait. `draw` makes job i and sets its duration. Returns the number of
 * jobs that had ended when a field was chosen, or n. */
static unsigned serve_until_chosen(struct fields *f, unsigned n, unsigned n_workers,
                                   unsigned backlog,
                                   const struct job *(*draw)(unsigned i, double *ms))
{
    static double ms[8000];
    struct {
        unsigned number;
        double free_at;
    } workers[32] = {0}, *w;
    unsigned n_arrived = 0, n_started = 0, n_ended = 0;
    while (n_ended < n && fields_stats(f).version == 0) {
        w = workers;
        for (unsigned i = 1; i < n_workers; i++)
            w = workers[i].free_at < w->free_at ? &workers[i] : w;
        if (w->number != 0) {
            fields_ended(f, w->number, ms[w->number - 1]);
            n_ended++;
        }
        for (; n_arrived <= n_started + backlog; n_arrived++)
            fields_arrived(f, n_arrived + 1, KIND, draw(n_arrived, &ms[n_arrived]),
                           n_arrived * MONO_S);
        w->free_at += ms[n_started];
        w->number = ++n_started;
    }
    return n_ended;
}

static const unsigned pools[] = {1, 4, 32}, backlogs[] = {0, 40, 300, 1500};

/* Each round of 200 jobs has a run of 30 slow ones, and five runs of quick ones. */
static const struct job *fan_out(unsigned i, double *ms)
{
    unsigned step = (i % 200 + 10) / 40;
    *ms = (step == 0 ? 500 : 25) * noise(2);
    return job_of("{\"step\": \"s%u\", \"n\": %u, \"second\": %u}", step, i, i / 10);
}

START_TEST(a_field_whose_values_come_in_runs_is_chosen_when_they_return)
{
    rng.state = (uint64_t)_i;
    struct fields *f = fields_with(1, 1);
    unsigned n_workers = pools[_i % 3];
    ck_assert_uint_le(serve_until_chosen(f, 2000, n_workers, backlogs[_i % 4], fan_out),
                      n_workers < 30 ? 230 : 400);
    ck_assert_str_eq(chosen(f), "json:step");
    fields_free(f);
}
END_TEST

static struct {
    unsigned shape, period;
    double spread, walk;
} drift;

/* Durations drift by steps, in waves, steadily or at random. One time comes from clocks that differ, and one wraps around. */
static const struct job *drifting(unsigned i, double *ms)
{
    drift.walk = 0.998 * drift.walk + 0.3 * (rng_unit(&rng) - 0.5);
    const double octaves[] = {i / drift.period % 2 * 5, 3 * sin(3.0 * i / drift.period), i / 500.0,
                              drift.walk};
    *ms = 200 * exp2(octaves[drift.shape]) * noise(drift.spread);
    return job_of("{\"n\": %u, \"second\": %u, \"minute\": \"12:%u\", \"batch\": %u, \"skewed\": "
                  "\"t%u\", \"wraps\": \"t%u\"}",
                  i, 1790000000 + i / 5, i / 50, i / 200, (i + below(10)) / 70, i / 20 % 60);
}

START_TEST(a_time_or_a_counter_is_not_chosen_when_durations_drift_behind_a_backlog)
{
    rng.state = (uint64_t)_i;
    struct fields *f = fields_with(1, 1);
    drift.shape = (unsigned)_i / 12 % 4;
    drift.period = 150 + below(400);
    drift.spread = 1.1 + 2 * rng_unit(&rng);
    drift.walk = 0;
    unsigned n = serve_until_chosen(f, 4000, pools[_i % 3], backlogs[_i % 4], drifting);
    ck_assert_msg(fields_stats(f).version == 0, "%s after %u jobs, shape %u, period %u", chosen(f),
                  n, drift.shape, drift.period);
    fields_free(f);
}
END_TEST

START_TEST(a_backlog_deeper_than_the_samples_teaches)
{
    enum { JOBS = 3 * FIELDS_SAMPLES };
    static unsigned customers[JOBS];
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 0; i < JOBS; i++)
        fields_arrived(f, i + 1, KIND, export_of(customers[i] = below(10)), i * MONO_S);
    uint32_t hash = 0;
    for (unsigned i = 0; i < 200; i++) {
        ck_assert_uint_eq(fields_ended(f, i + 1, -1), 0);
        hash = fields_ended(f, i + 1, customers[i] < 2 ? 1000 : 10);
        ck_assert_uint_eq(fields_ended(f, i + 1, 10), 0);
    }
    ck_assert_str_eq(chosen(f), "json:customer");
    ck_assert_uint_eq(hash, fields_hash_value(f, KIND, export_of(customers[199])));
    fields_free(f);
}
END_TEST

/* Short jobs end at once. The long ones fall further and further behind, as in an overload. */
START_TEST(long_jobs_that_wait_keep_their_samples)
{
    enum { JOBS = 60000 };
    static unsigned waiting[JOBS];
    unsigned n_long = 0, n_ended = 0, n_sampled = 0;
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 1; i <= JOBS; i++) {
        unsigned customer = below(10);
        fields_arrived(f, i, KIND, export_of(customer), i * MONO_S);
        if (customer < 2)
            waiting[n_long++] = i;
        else
            fields_ended(f, i, 10);
        if (n_ended < n_long && waiting[n_ended] <= i / 4 * 3)
            n_sampled += fields_ended(f, waiting[n_ended++], 1000) != 0 && i > JOBS / 2;
    }
    ck_assert_uint_gt(n_sampled, 2000);
    ck_assert_str_eq(chosen(f), "json:customer");
    fields_free(f);
}
END_TEST

START_TEST(samples_whose_ends_are_lost_give_way)
{
    struct fields *f = fields_with(1, 1);
    for (unsigned i = 1; i <= FIELDS_SAMPLES + 200; i++) {
        unsigned customer = below(10);
        fields_arrived(f, i, KIND, export_of(customer), i * MONO_S);
        if (i > FIELDS_SAMPLES)
            fields_ended(f, i, customer < 2 ? 1000 : 10);
    }
    ck_assert_str_eq(chosen(f), "json:customer");
    fields_free(f);
}
END_TEST

START_TEST(a_flood_is_sampled)
{
    struct fields *f = fields_with(1, 1);
    unsigned n_sampled = 0;
    teach_exports(f, 300);
    for (unsigned i = 0; i < 20000; i++) {
        unsigned customer = below(10);
        fields_arrived(f, i + 1, KIND, export_of(customer), MONO_S + i * MONO_S / 10000);
        n_sampled += fields_ended(f, i + 1, customer < 2 ? 1000 : 10) != 0;
    }
    ck_assert(n_sampled >= 1390 && n_sampled <= 1410); /* 1,000, and 200 in each of two seconds */
    fields_free(f);
}
END_TEST

START_TEST(instant_jobs_are_sampled_rarely_until_they_change)
{
    struct fields *f = fields_with(1, 1);
    unsigned n_sampled[2] = {0};
    teach_exports(f, 2000);
    for (unsigned i = 1; i <= 2000; i++) {
        unsigned customer = below(10);
        double later_ms = customer < 2 ? 1000 : 10;
        fields_arrived(f, i, KIND, export_of(customer), i * MONO_S);
        n_sampled[i > 1000] += fields_ended(f, i, i > 1000 ? later_ms : 0.1) != 0;
    }
    ck_assert_uint_eq(n_sampled[0], 203); /* the first 200, and 251, 502 and 753 */
    ck_assert_uint_eq(n_sampled[1], 997); /* from 1,004 on */
    fields_free(f);
}
END_TEST

/* ---- memory ---- */

/* The sanitizers replace the allocator. */
size_t __sanitizer_get_current_allocated_bytes(void) __attribute__((weak)); /* NOLINT */

static size_t allocated(void)
{
    if (__sanitizer_get_current_allocated_bytes != NULL)
        return __sanitizer_get_current_allocated_bytes();
    struct mallinfo2 m = mallinfo2();
    return m.uordblks + m.hblkhd;
}

START_TEST(a_million_values_take_a_mebibyte_and_evict_no_customer)
{
    size_t before = allocated();
    struct fields *f = fields_with(1, 1);
    teach_exports(f, 300);
    for (unsigned i = 0; i < 1000000; i += 8)
        fields_teach(
            f, text_of("p\037ids"),
            job_of("[%u,%u,%u,%u,%u,%u,%u,%u]", i, i + 1, i + 2, i + 3, i + 4, i + 5, i + 6, i + 7),
            10 * noise(10));
    ck_assert_uint_gt(allocated() - before, 512 << 10);
    ck_assert_uint_le(allocated() - before, 1100 << 10);
    struct field_info info;
    teach_exports(f, 20);
    ck_assert(fields_choice(f, KIND, &info) && info.explains > 0.8);
    fields_free(f);
}
END_TEST

START_TEST(too_many_kinds_stay_within_the_bound_and_evict_no_busy_one)
{
    const size_t n_queues = _i == 0 ? 1 : 16;
    size_t before = allocated();
    struct fields *f = fields_with(1, 1);
    fields_share_memory(f, n_queues);
    teach_exports(f, 300);
    for (unsigned i = 0; i < 10 * FIELDS_KINDS; i++) {
        char kind[32];
        snprintf(kind, sizeof kind, "p\037k%u", i);
        fields_arrived(f, i + 1, text_of(kind), wide_job(FIELD_CANDIDATES / 2, 0), i * MONO_S);
        fields_teach(f, text_of(kind), wide_job(FIELD_CANDIDATES / 2, 0), 10);
        if (i % 50 == 0)
            teach_exports(f, 1);
    }
    ck_assert_uint_le(allocated() - before, (17 << 20) / n_queues);
    ck_assert_str_eq(chosen(f), "json:customer");
    fields_free(f);
}
END_TEST

/* ---- as bytes ---- */

static bool tell(const struct fields *from, bool with_choices, size_t cut, struct fields *to)
{
    struct buf bytes = {0};
    ck_assert_int_eq(fields_encode(from, with_choices, &bytes), 0);
    bool is_whole = fields_merge(to, (struct text){bytes.p, bytes.n - cut});
    buf_fini(&bytes);
    return is_whole;
}

START_TEST(replicas_take_the_older_secret)
{
    struct fields *old = fields_with(1, 1000), *young = fields_with(2, 2000);
    teach_exports(old, 300);
    teach_exports(young, 300);
    uint32_t hash = fields_hash_value(old, KIND, export_of(1));
    uint64_t version = fields_stats(young).version;
    ck_assert_uint_ne(fields_hash_value(young, KIND, export_of(1)), hash);
    ck_assert(tell(young, false, 0, old) && tell(old, false, 0, young));
    ck_assert_uint_eq(fields_hash_value(old, KIND, export_of(1)), hash);
    ck_assert_uint_eq(fields_hash_value(young, KIND, export_of(1)), hash);
    ck_assert_uint_gt(fields_stats(young).version, version);
    fields_free(old);
    fields_free(young);
}
END_TEST

START_TEST(a_merged_choice_holds_while_its_cells_are_learned_again)
{
    struct fields *old = fields_with(1, 1000), *young = fields_with(2, 2000);
    teach_exports(old, 300);
    ck_assert(!tell(old, true, 1, young));
    ck_assert_str_eq(chosen(young), "none");
    ck_assert(tell(old, true, 0, young));
    uint64_t version = fields_stats(young).version;
    teach_exports(young, 1000);
    ck_assert_str_eq(chosen(young), "json:customer");
    ck_assert_uint_eq(fields_stats(young).version, version);
    fields_free(old);
    fields_free(young);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_number_that_never_recurs_tells_by_its_size,
                                  a_field_that_stops_telling_is_dropped_or_replaced,
                                  a_field_beyond_the_candidates_gets_its_turn,
                                  a_backlog_deeper_than_the_samples_teaches,
                                  long_jobs_that_wait_keep_their_samples,
                                  samples_whose_ends_are_lost_give_way,
                                  a_flood_is_sampled,
                                  instant_jobs_are_sampled_rarely_until_they_change,
                                  a_million_values_take_a_mebibyte_and_evict_no_customer,
                                  replicas_take_the_older_secret,
                                  a_merged_choice_holds_while_its_cells_are_learned_again,
                                  NULL};
    Suite *s = suite_create("fields");
    TCase *c = case_of("fields", tests);
    tcase_add_loop_test(c, a_clear_field_is_chosen_soon, 0, 10);
    tcase_add_loop_test(c, random_fields_and_ids_are_never_chosen, 0, 20);
    tcase_add_loop_test(c, a_time_or_a_counter_is_not_chosen_when_durations_drift, 0, 3);
    tcase_add_loop_test(c, a_field_whose_values_come_in_runs_is_chosen_when_they_return, 0, 24);
    tcase_add_loop_test(c, a_time_or_a_counter_is_not_chosen_when_durations_drift_behind_a_backlog,
                        0, 96);
    tcase_add_loop_test(c, too_many_kinds_stay_within_the_bound_and_evict_no_busy_one, 0, 2);
    suite_add_tcase(s, c);
    return s;
}
