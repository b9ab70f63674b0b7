#include "lab/trace/adverse.h"

#include "lib/testmain.h"

#include <stdlib.h>

enum { KEYS = 3, JOBS = 300 };

/* Key i has jobs of about 10^i ms and producer 10 + i; one job a second. */
static void fill(struct trace_set *s)
{
    trace_set_init(s);
    for (int i = 0; i < KEYS; i++) {
        char name[] = {'k', (char)('0' + i), '\0'};
        uint32_t number;
        ck_assert_int_eq(names_add(&s->keys, text_of(name), &number, NULL), 0);
        ck_assert_uint_eq(number, i);
    }
    for (int i = 0; i < JOBS; i++) {
        static const int64_t us[KEYS] = {1000, 10000, 100000};
        uint32_t key = (uint32_t)(i * 7 % KEYS);
        struct trace_job job = {i * INT64_C(1000000), us[key] + i, 5, key, 10 + key,
                                TRACE_NO_TENANT};
        ck_assert_int_eq(trace_set_add(s, &job), 0);
    }
}

static int by_duration(const void *a, const void *b)
{
    const struct trace_job *x = a, *y = b;
    return x->duration_us < y->duration_us ? -1 : x->duration_us > y->duration_us;
}

/* The same work, other jobs: nothing else changes, and the seed decides. */
START_TEST(a_shuffle_deals_the_same_durations_out)
{
    struct trace_set was, is, again;
    int moved = 0, other = 0;
    fill(&was);
    fill(&is);
    fill(&again);
    trace_shuffle(&is, 1);
    trace_shuffle(&again, 2);
    for (size_t i = 0; i < JOBS; i++) {
        ck_assert_int_eq(is.jobs[i].arrival_us, was.jobs[i].arrival_us);
        ck_assert_uint_eq(is.jobs[i].key, was.jobs[i].key);
        moved += is.jobs[i].duration_us != was.jobs[i].duration_us;
        other += is.jobs[i].duration_us != again.jobs[i].duration_us;
    }
    ck_assert_int_gt(moved, JOBS * 9 / 10);
    ck_assert_int_gt(other, JOBS * 9 / 10);
    qsort(was.jobs, JOBS, sizeof was.jobs[0], by_duration);
    qsort(is.jobs, JOBS, sizeof is.jobs[0], by_duration);
    for (size_t i = 0; i < JOBS; i++)
        ck_assert_int_eq(is.jobs[i].duration_us, was.jobs[i].duration_us);
    trace_set_fini(&was);
    trace_set_fini(&is);
    trace_set_fini(&again);
}
END_TEST

/* From the share on, the shortest key's jobs are called as the longest one's were, producer and all: or
 * they would be jobs of a new key, of which nobody expects anything. */
START_TEST(a_flip_gives_keys_another_meaning)
{
    struct trace_set was, is;
    fill(&was);
    fill(&is);
    ck_assert_int_eq(trace_flip(&is, 0.5), 0);
    for (size_t i = 0; i < JOBS; i++) {
        const struct trace_job *before = &was.jobs[i], *job = &is.jobs[i];
        uint32_t key = i < JOBS / 2 ? before->key : KEYS - 1 - before->key;
        ck_assert_int_eq(job->duration_us, before->duration_us);
        ck_assert_uint_eq(job->key, key);
        ck_assert_uint_eq(job->producer, 10 + key);
    }
    trace_set_fini(&was);
    trace_set_fini(&is);
}
END_TEST

START_TEST(nothing_can_be_flipped)
{
    struct trace_set s;
    trace_set_init(&s);
    trace_shuffle(&s, 1);
    ck_assert_int_eq(trace_flip(&s, 0), 0);
    trace_set_fini(&s);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_shuffle_deals_the_same_durations_out,
                                  a_flip_gives_keys_another_meaning, nothing_can_be_flipped, NULL};
    return suite_of("adverse", tests);
}
