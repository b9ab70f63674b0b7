/* Jobs arrive at a steady rate, and are published as the sidecar does it. */
#include "core/intake/batch.h"

#include "lib/testmain.h"

enum { N_JOBS = 1000 };

#define TICK (MONO_MS / 100)

struct outcome {
    unsigned n_batches, n_delayed, n_counts;
    mono_t longest_wait;
};

/* The count at the start has found `counted` jobs, and later ones find `backlog`. */
static struct outcome forward_after(uint32_t counted, uint32_t backlog, mono_t every)
{
    mono_t start = 10 * MONO_S, n_arrived = 0, n_published = 0;
    struct batch_facts f = {.backlog = counted, .counted_at = start};
    struct outcome o = {0};
    for (mono_t now = start; n_published < N_JOBS; now += TICK) {
        n_arrived += n_arrived < N_JOBS && now >= start + n_arrived * every;
        for (; n_published < n_arrived; n_published++) {
            f.n_waiting = (size_t)(n_arrived - n_published);
            if (batch_wants_count(&f, now)) {
                f.backlog = backlog;
                f.counted_at = now;
                o.n_counts++;
            }
            if (batch_due_at(&f, now) > now)
                break;
            o.n_delayed += now > start + n_published * every;
            o.n_batches += f.published_at != now;
            o.longest_wait = mono_max(o.longest_wait, now - start - n_published * every);
            f.published_at = now;
        }
    }
    return o;
}

static struct outcome forward(uint32_t backlog, mono_t every)
{
    return forward_after(backlog, backlog, every);
}

START_TEST(no_job_waits_without_a_backlog)
{
    struct outcome o = forward(BATCH_BACKLOG - 1, 5 * MONO_MS);
    ck_assert_int_eq(o.longest_wait, 0);
    ck_assert_uint_eq(o.n_counts, 0);
}
END_TEST

START_TEST(a_backlog_that_has_ended_delays_few_jobs)
{
    struct outcome o = forward_after(1000, 0, 2 * MONO_MS);
    ck_assert_uint_le(o.n_delayed, BATCH_TRUST / (2 * MONO_MS));
    ck_assert_uint_eq(o.n_counts, 1);
}
END_TEST

START_TEST(an_old_count_delays_no_job)
{
    struct batch_facts f = {.published_at = MONO_S, .backlog = 1000, .n_waiting = 1};
    mono_t now = MONO_S + 5 * MONO_MS;
    f.counted_at = now - BATCH_TRUST;
    ck_assert_int_eq(batch_due_at(&f, now), now);
}
END_TEST

START_TEST(jobs_go_together_in_a_backlog)
{
    struct outcome o = forward(BATCH_BACKLOG, 5 * MONO_MS);
    ck_assert_uint_eq(o.n_batches, N_JOBS / 5 + 1);
    ck_assert_int_le(o.longest_wait, BATCH_EVERY);
}
END_TEST

START_TEST(a_rare_job_does_not_wait_for_others)
{
    ck_assert_int_eq(forward(BATCH_BACKLOG, BATCH_EVERY).longest_wait, 0);
}
END_TEST

START_TEST(a_fast_flow_is_not_slowed)
{
    ck_assert_int_eq(forward(BATCH_BACKLOG, MONO_MS / 2).longest_wait, 0);
}
END_TEST

START_TEST(a_full_batch_goes_at_once)
{
    struct batch_facts f = {MONO_S, BATCH_BACKLOG, MONO_S, BATCH_JOBS - 1};
    mono_t now = MONO_S + 5 * MONO_MS;
    ck_assert_int_eq(batch_due_at(&f, now), MONO_S + BATCH_EVERY);
    f.n_waiting++;
    ck_assert_int_eq(batch_due_at(&f, now), now);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        no_job_waits_without_a_backlog,      jobs_go_together_in_a_backlog,
        a_rare_job_does_not_wait_for_others, a_fast_flow_is_not_slowed,
        a_full_batch_goes_at_once,           a_backlog_that_has_ended_delays_few_jobs,
        an_old_count_delays_no_job,          NULL};
    return suite_of("batch", tests);
}
