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

static void open_world(struct world *w, char *exchange)
{
    static char queue[] = "work";
    *w = (struct world){.base = event_base_new()};
    w->conf.work.exchange = exchange;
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

/* One queue behind the exchange refuses; then the timer fires, and another one has taken messages all the
 * time. */
static void refuse_one(struct world *w)
{
    breaker_refused(&w->d, text_of("full"), "nacked");
    ck_assert(event_pending(w->retry, EV_TIMEOUT, NULL));
    event_del(w->retry);
    breaker_works(&w->d, false);
}

/* What others get through does not prove the queue that refuses: it is tried less and less often, until it
 * takes something itself. */
START_TEST(others_do_not_shorten_the_delay)
{
    struct world w;
    char exchange[] = "jobs";
    open_world(&w, exchange);
    for (unsigned i = 1; i <= 4; i++) {
        refuse_one(&w);
        ck_assert_uint_eq(w.d.backoff.n_failures, i);
    }
    breaker_works(&w.d, true);
    refuse_one(&w);
    ck_assert_uint_eq(w.d.backoff.n_failures, 1);
    close_world(&w);
}
END_TEST

/* What no queue wants is refused twice and then parked, so that nothing of it ever gets through: days later
 * that makes no other wait. */
START_TEST(a_refusal_long_after_the_last_one_is_a_new_one)
{
    struct world w;
    char exchange[] = "jobs";
    open_world(&w, exchange);
    for (unsigned i = 1; i <= 4; i++)
        refuse_one(&w);
    ck_assert_uint_eq(w.d.backoff.n_failures, 4);
    w.d.next_try -= 100 * MONO_S;
    refuse_one(&w);
    ck_assert_uint_eq(w.d.backoff.n_failures, 1);
    close_world(&w);
}
END_TEST

/* A queue that has room again refuses, of what waited for it, all that is too much, and then confirms the
 * rest: it is not left without work for as long as it was full. */
START_TEST(what_was_refused_beside_the_first_comes_soon)
{
    struct world w;
    struct timeval now, next;
    char exchange[] = "jobs";
    open_world(&w, exchange);
    for (unsigned i = 1; i <= 5; i++)
        refuse_one(&w);
    breaker_refused(&w.d, text_of("full"), "nacked");
    breaker_works(&w.d, true);
    breaker_works(&w.d, true);
    ck_assert(event_pending(w.retry, EV_TIMEOUT, &next));
    evutil_gettimeofday(&now, NULL);
    ck_assert_int_le(next.tv_sec - now.tv_sec, 3);
    close_world(&w);
}
END_TEST

/* A queue that takes messages again is as good as new. */
START_TEST(a_queue_that_works_again_starts_over)
{
    struct world w;
    char none[] = "";
    open_world(&w, none);
    for (unsigned i = 1; i <= 3; i++) {
        breaker_failed(&w.d, "returned");
        ck_assert_uint_eq(w.d.backoff.n_failures, i);
        ck_assert(!breaker_takes(&w.d, 0));
        event_del(w.retry);
        breaker_try(&w.d);
        ck_assert(breaker_takes(&w.d, 0) && !breaker_takes(&w.d, 1));
    }
    breaker_works(&w.d, false);
    ck_assert(breaker_takes(&w.d, 1));
    breaker_failed(&w.d, "returned");
    ck_assert_uint_eq(w.d.backoff.n_failures, 1);
    close_world(&w);
}
END_TEST

/* The first message may go to a queue that never confirms it. */
START_TEST(the_trial_of_an_exchange_waits_for_no_confirm)
{
    struct world w;
    char exchange[] = "jobs";
    open_world(&w, exchange);
    breaker_failed(&w.d, "no exchange");
    ck_assert(!breaker_takes(&w.d, 0));
    breaker_try(&w.d);
    ck_assert(breaker_takes(&w.d, 1));
    close_world(&w);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {others_do_not_shorten_the_delay,
                                  a_refusal_long_after_the_last_one_is_a_new_one,
                                  what_was_refused_beside_the_first_comes_soon,
                                  a_queue_that_works_again_starts_over,
                                  the_trial_of_an_exchange_waits_for_no_confirm,
                                  NULL};
    return suite_of("breaker", tests);
}
