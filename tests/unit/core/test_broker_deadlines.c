/* The broker's promise about deadlines: no message expires that the order of arrival delivers. */
#include "base/mono.h"
#include "base/rng.h"
#include "lib/testmain.h"

#include <harbinger/broker.h>

#include <math.h>
#include <string.h>

enum { N_JOBS = 400, N_KINDS = 3, MOST_WORKERS = 4, N_SEEDS = 300 };

static const char *const kinds[N_KINDS] = {"mail", "report", "export"};
static const mono_t durations[N_KINDS] = {50 * MONO_MS, 300 * MONO_MS, 1500 * MONO_MS};

struct job {
    unsigned kind;
    mono_t arrives_at, ttl;
    mono_t started_at; /* 0 if it has expired */
};

struct shop {
    struct job jobs[N_JOBS];
    double estimates_ms[N_KINDS];
    unsigned n_workers;
};

struct worker {
    mono_t free_at;
    struct hb_delivery delivery; /* without an owner while the worker is idle */
};

/* Bursts of longer jobs, each followed by a stream of mails. The estimates are wrong by a factor of up to two. */
static struct shop shop_of(uint64_t seed)
{
    struct rng rng = {seed};
    struct shop s = {.n_workers = 1 + rng_next(&rng) % MOST_WORKERS};
    for (unsigned k = 0; k < N_KINDS; k++)
        s.estimates_ms[k] = mono_to_ms(durations[k]) * exp2(2 * rng_unit(&rng) - 1);
    unsigned n_burst = 2 + rng_next(&rng) % 20;
    double gap = (double)durations[0] / s.n_workers / (0.5 + rng_unit(&rng));
    mono_t at = MONO_S;
    for (unsigned i = 0; i < N_JOBS; i++) {
        bool is_mail = i % 200 >= n_burst;
        at += is_mail ? (mono_t)gap : 0;
        s.jobs[i] = (struct job){.kind = is_mail ? 0 : 1 + rng_next(&rng) % 2, .arrives_at = at};
    }
    return s;
}

static void submit(struct hb_broker *b, const struct shop *s, struct job *job)
{
    struct hb_submission submission = {.owner = job,
                                       .key = {kinds[job->kind], strlen(kinds[job->kind])},
                                       .level = job->kind,
                                       .estimate_ms = s->estimates_ms[job->kind],
                                       .ttl_ns = job->ttl};
    uint64_t id;
    job->started_at = 0;
    ck_assert_int_eq(hb_broker_submit(b, &submission, job->arrives_at, &id, NULL), HB_BROKER_OK);
}

/* The worker ends its job, and takes the next one. Returns false if none waits. */
static bool work(struct hb_broker *b, struct worker *w)
{
    struct hb_delivery *d = &w->delivery;
    struct job *job = d->owner;
    if (job != NULL) {
        struct hb_settlement ack = {
            .id = d->id, .token = d->token, .duration_ms = mono_to_ms(durations[job->kind])};
        ck_assert_int_eq(hb_broker_ack(b, &ack, w->free_at), HB_BROKER_OK);
    }
    *d = (struct hb_delivery){0};
    if (hb_broker_pull_unleased(b, 0, w->free_at, d) != HB_BROKER_OK)
        return false;
    job = d->owner;
    job->started_at = w->free_at;
    w->free_at += durations[job->kind];
    return true;
}

static void on_ended(void *ctx, void *owner, const struct hb_end *end, int64_t now)
{
}

static struct shop played(struct shop s, enum hb_order order)
{
    struct hb_broker_options o;
    hb_broker_options_init(&o);
    o.order = order;
    struct hb_broker *b = hb_broker_new(&o, &(struct hb_broker_events){.ended = on_ended});
    ck_assert_ptr_nonnull(b);
    struct worker workers[MOST_WORKERS] = {0};
    for (unsigned n_arrived = 0;;) {
        struct worker *w = workers;
        for (unsigned i = 1; i < s.n_workers; i++)
            w = workers[i].free_at < w->free_at ? &workers[i] : w;
        if (w->free_at == MONO_NEVER)
            break;
        for (; n_arrived < N_JOBS && s.jobs[n_arrived].arrives_at <= w->free_at; n_arrived++)
            submit(b, &s, &s.jobs[n_arrived]);
        if (!work(b, w))
            w->free_at = n_arrived < N_JOBS ? s.jobs[n_arrived].arrives_at : MONO_NEVER;
    }
    hb_broker_free(b);
    return s;
}

static mono_t wait_of(const struct job *job)
{
    return job->started_at - job->arrives_at;
}

/* Gives each job, or only each export, a TTL that is `factor` times the longest wait in the order of arrival. */
static struct shop with_ttl(struct shop s, double factor, bool is_for_exports)
{
    struct shop plain = played(s, HB_ORDER_FIFO);
    mono_t longest = MONO_S;
    for (unsigned i = 0; i < N_JOBS; i++)
        longest = mono_max(longest, wait_of(&plain.jobs[i]));
    for (unsigned i = 0; i < N_JOBS; i++)
        if (!is_for_exports || s.jobs[i].kind == N_KINDS - 1)
            s.jobs[i].ttl = (mono_t)(factor * (double)longest);
    return s;
}

static void expect_no_expiry(enum hb_order order)
{
    static const double factors[] = {1.01, 1.2, 1.5, 2, 4};
    for (uint64_t seed = 1; seed <= N_SEEDS; seed++) {
        struct shop s = with_ttl(shop_of(seed), factors[seed % 5], seed % 2 == 0);
        s = played(s, order);
        for (unsigned i = 0; i < N_JOBS; i++)
            ck_assert_msg(s.jobs[i].started_at > 0, "seed %d: job %u has expired", (int)seed, i);
    }
}

START_TEST(no_job_expires_that_the_order_of_arrival_delivers)
{
    expect_no_expiry(HB_ORDER_SEPT);
    expect_no_expiry(HB_ORDER_SEPT_LEVELS);
}
END_TEST

START_TEST(a_distant_deadline_changes_no_order)
{
    for (uint64_t seed = 1; seed <= N_SEEDS / 10; seed++) {
        struct shop without = played(shop_of(seed), HB_ORDER_SEPT);
        struct shop with = played(with_ttl(shop_of(seed), 60, false), HB_ORDER_SEPT);
        for (unsigned i = 0; i < N_JOBS; i++)
            ck_assert_int_eq(with.jobs[i].started_at, without.jobs[i].started_at);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {no_job_expires_that_the_order_of_arrival_delivers,
                                  a_distant_deadline_changes_no_order, NULL};
    return suite_of("broker_deadlines", tests);
}
