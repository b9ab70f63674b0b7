#include "sidecar/breaker.h"

#include "lib/testmain.h"

#include <event2/event.h>

static void on_retry(evutil_socket_t fd, short what, void *ctx)
{
    ck_abort_msg("no loop runs here");
}

struct world {
    struct conf conf;
    struct event_base *base;
    struct event *retry;
    struct breaker d;
};

static void open_world(struct world *w)
{
    static char queue[] = "work";
    *w = (struct world){.base = event_base_new()};
    w->conf.work.queue = queue;
    w->retry = evtimer_new(w->base, on_retry, NULL);
    ck_assert_ptr_nonnull(w->retry);
    breaker_init(&w->d, &w->conf, NULL, w->retry);
}

static void close_world(struct world *w)
{
    event_free(w->retry);
    event_base_free(w->base);
}

static void fail_and_try(struct world *w)
{
    breaker_failed(&w->d, "returned");
    event_del(w->retry);
    breaker_try(&w->d);
}

/* A trial can wait days for its job. */
START_TEST(a_refusal_long_after_the_last_one_is_a_new_one)
{
    struct world w;
    open_world(&w);
    for (unsigned i = 1; i <= 4; i++)
        fail_and_try(&w);
    ck_assert_uint_eq(w.d.backoff.n_failures, 4);
    w.d.next_try -= 100 * MONO_S;
    fail_and_try(&w);
    ck_assert_uint_eq(w.d.backoff.n_failures, 1);
    close_world(&w);
}
END_TEST

/* A queue that takes messages again is as good as new. */
START_TEST(a_queue_that_works_again_starts_over)
{
    struct world w;
    open_world(&w);
    for (unsigned i = 1; i <= 3; i++) {
        breaker_failed(&w.d, "returned");
        ck_assert_uint_eq(w.d.backoff.n_failures, i);
        ck_assert(!breaker_takes(&w.d, 0));
        event_del(w.retry);
        breaker_try(&w.d);
        ck_assert(breaker_takes(&w.d, 0) && !breaker_takes(&w.d, 1));
    }
    breaker_works(&w.d);
    ck_assert(breaker_takes(&w.d, 1));
    breaker_failed(&w.d, "returned");
    ck_assert_uint_eq(w.d.backoff.n_failures, 1);
    close_world(&w);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_refusal_long_after_the_last_one_is_a_new_one,
                                  a_queue_that_works_again_starts_over, NULL};
    return suite_of("breaker", tests);
}
