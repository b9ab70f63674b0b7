/* Jobs arrive at a steady rate, and are published as the sidecar does it. */
#include "core/intake/batch.h"

#include "lib/testmain.h"

enum { N_JOBS = 1000 };

#define TICK (MONO_MS / 100)

struct outcome {
    unsigned n_batches;
    mono_t longest_wait;
};

static struct outcome forward(uint32_t backlog, mono_t every)
{
    struct batch_facts f = {.backlog = backlog};
    struct outcome o = {0};
    mono_t start = 10 * MONO_S, n_arrived = 0, n_published = 0;
    for (mono_t now = start; n_published < N_JOBS; now += TICK) {
        n_arrived += n_arrived < N_JOBS && now >= start + n_arrived * every;
        for (; n_published < n_arrived; n_published++) {
            f.n_waiting = (size_t)(n_arrived - n_published);
            if (batch_due_at(&f, now) > now)
                break;
            o.n_batches += f.published_at != now;
            o.longest_wait = mono_max(o.longest_wait, now - start - n_published * every);
            f.published_at = now;
        }
    }
    return o;
}

START_TEST(no_job_waits_without_a_backlog)
{
    ck_assert_int_eq(forward(BATCH_BACKLOG - 1, 5 * MONO_MS).longest_wait, 0);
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
    struct batch_facts f = {MONO_S, BATCH_BACKLOG, BATCH_JOBS - 1};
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
        a_full_batch_goes_at_once,           NULL};
    return suite_of("batch", tests);
}
