#include "lib/worker_model.h"

#include "base/rng.h"
#include "core/window/window.h"

#include <math.h>
#include <stdlib.h>

enum stage { NOT_STARTED, AWAITS_TOKEN, RUNS, DONE, ACK_TRAVELS };

enum { LIMITED_KIND = 2, HICCUP_EVERY = 97, LEAST_SAMPLES = 5 };

struct lesson {
    mono_t sum;
    unsigned n;
};

struct model_job {
    struct flight flight;
    enum stage stage;
    mono_t duration, at; /* `at`: when its delivery or its ack arrives */
    bool held, in_batch, last_of_batch;
};

struct run {
    const struct model_worker *m;
    bool windowed;
    struct window window;
    struct model_job *jobs;
    unsigned n, oldest, sent, acked, finished, batch_size;
    unsigned waiting, running, done, released;
    mono_t now, trip, tick_at, flush_at, finished_at;
    struct model_job **ends; /* jobs that run */
    mono_t *end_at;          /* and when each one ends */
    unsigned n_ends;
    unsigned *acks, n_acks, next_ack; /* the acks in the order in which they were sent */
    unsigned arrived, started;
    unsigned n_limited,
        next_limited; /* the jobs that await a token; none is older than the second */
    mono_t token_at, wakes_at, arrival_at, ack_at, backlog_at;
    unsigned pool, forked; /* the handlers of a pool that grows: now, and from `forked_at` on */
    mono_t forked_at;
    struct lesson lessons[LIMITED_KIND + 1];
    struct rng luck;
    struct model_result result;
};

static double uniform(struct rng *rng)
{
    return ((double)(rng_next(rng) >> 11) + 0.5) / (double)(UINT64_C(1) << 53);
}

static mono_t from_ms(double ms)
{
    return (mono_t)(ms * (double)MONO_MS);
}

static mono_t starvation(struct run *r)
{
    return r->m->starved_ms > 0 ? from_ms(-r->m->starved_ms * log(uniform(&r->luck))) : 0;
}

static void make_jobs(struct run *r, bool sorted, uint64_t seed)
{
    const struct model_worker *m = r->m;
    struct rng rng = {seed};
    unsigned period = 40 * m->handlers;
    for (unsigned i = 0; i < r->n; i++) {
        double draw = sorted ? (double)((i + seed * 7) % period) / period : uniform(&rng);
        bool is_long = draw < m->long_share;
        double normal = sqrt(-2 * log(uniform(&rng))) * cos(2 * M_PI * uniform(&rng));
        struct model_job *job = &r->jobs[i];
        bool is_limited = m->limited > 0 && i % m->limited_every >= m->limited_every - m->limited;
        job->flight.kind = is_limited ? LIMITED_KIND : is_long;
        double ms = is_long && !is_limited ? m->long_ms : m->short_ms;
        job->flight.estimate = i < (m->lone > 0 ? m->lone / 2 : 8 * m->handlers)
                                   ? DURATION_UNKNOWN
                                   : from_ms(ms * (1 + 49 * m->slow_share));
        ms *= m->slow_share > 0 && uniform(&rng) < m->slow_share ? 50 : 1;
        job->duration = from_ms(ms * exp(m->sigma * normal) + (i == 0 ? m->first_ms : 0));
        job->held = i < r->n / 2 && uniform(&rng) < m->hold_share;
    }
}

static struct window_bounds bounds_of(const struct run *r)
{
    bool is_learning =
        r->m->learns && (r->lessons[0].n < LEAST_SAMPLES || r->lessons[1].n < LEAST_SAMPLES);
    return (struct window_bounds){.prefetch = r->m->prefetch,
                                  .least = is_learning ? r->m->prefetch : r->m->least};
}

static bool has_room(const struct run *r)
{
    if (r->windowed)
        return window_has_room(&r->window, bounds_of(r));
    return r->m->prefetch == 0 || r->sent - r->acked < r->m->prefetch;
}

static void deliver(struct run *r)
{
    while (r->sent < r->n && has_room(r) && (r->acked >= r->m->lone || r->acked == r->sent)) {
        if (r->sent == r->m->lone)
            r->backlog_at = r->now;
        struct model_job *job = &r->jobs[r->sent++];
        mono_t delay = r->sent % HICCUP_EVERY == 0 ? from_ms(r->m->hiccup_ms) : 0;
        job->at = r->arrival_at = mono_max(r->arrival_at, r->now + r->trip / 2 + delay);
        if (r->sent > r->n / 4)
            r->result.waiting += r->waiting / (0.75 * r->n);
        const struct lesson *l = &r->lessons[job->flight.kind];
        if (r->m->learns)
            job->flight.estimate = l->n >= LEAST_SAMPLES ? l->sum / l->n : DURATION_UNKNOWN;
        window_delivered(&r->window, &job->flight, r->now);
    }
}

static void send_ack(struct run *r, struct model_job *job)
{
    job->stage = ACK_TRAVELS;
    if (r->ack_at <= r->now)
        r->ack_at = r->now + starvation(r);
    job->at = r->ack_at + r->trip / 2;
    r->acks[r->n_acks++] = (unsigned)(job - r->jobs);
}

static void receive_ack(struct run *r, struct model_job *job)
{
    if (++r->acked == r->n * 3 / 4)
        r->result.slots = r->window.worker.slots;
    if (job->in_batch) {
        (void)window_removed(&r->window, &job->flight, r->now);
        r->batch_size++;
        if (job->last_of_batch) {
            window_acked_batch(&r->window, r->batch_size);
            r->batch_size = 0;
        }
        return;
    }
    mono_t took = window_acked(&r->window, &job->flight, bounds_of(r), r->now);
    if (took >= 0) {
        r->lessons[job->flight.kind].sum += took;
        r->lessons[job->flight.kind].n++;
    }
    r->result.reported += took >= 0;
    r->result.accurate += took >= 0 && llabs(took - job->duration) <= job->duration / 10 + r->trip;
}

static void flush(struct run *r)
{
    bool multiple = r->m->acks == ACKS_MULTIPLE && r->done > 1;
    for (; r->oldest < r->started && r->jobs[r->oldest].stage == DONE; r->oldest++) {
        r->jobs[r->oldest].in_batch = multiple;
        r->jobs[r->oldest].last_of_batch = --r->done == 0;
        send_ack(r, &r->jobs[r->oldest]);
    }
    r->flush_at = MONO_NEVER;
}

static void finish(struct run *r, struct model_job *job)
{
    const struct model_worker *m = r->m;
    r->running -= !job->held;
    r->finished++;
    r->finished_at = r->now;
    if (m->acks == ACKS_AT_START)
        return;
    if (m->acks == ACKS_AFTER_WORK) {
        send_ack(r, job);
        return;
    }
    job->stage = DONE;
    if (r->done++ == 0 && m->flush_ms > 0)
        r->flush_at = r->now + from_ms(m->flush_ms);
    if (m->acks == ACKS_IN_ORDER ||
        r->finished == (m->acks == ACKS_AFTER_READ ? r->released : r->n) ||
        (m->batch > 0 && r->done >= m->batch))
        flush(r);
}

/* Returns NULL if no job can start. A job that awaits a token lets the others pass. */
static struct model_job *next_job(struct run *r)
{
    for (;;) {
        if (r->n_limited > 0 && r->now >= r->token_at) {
            while (r->jobs[r->next_limited].stage != AWAITS_TOKEN)
                r->next_limited++;
            r->n_limited--;
            r->token_at = r->now + from_ms(r->m->token_ms);
            return &r->jobs[r->next_limited];
        }
        if (r->started == r->released)
            return NULL;
        struct model_job *job = &r->jobs[r->started++];
        if (job->flight.kind != LIMITED_KIND)
            return job;
        job->stage = AWAITS_TOKEN;
        r->n_limited++;
    }
}

static unsigned count_handlers(struct run *r)
{
    const struct model_worker *m = r->m;
    if (m->fork_ms <= 0)
        return m->later > 0 && r->finished > r->n / 3 ? m->later : m->handlers;
    if (r->now >= r->forked_at)
        r->pool = r->forked;
    if (r->pool == r->forked && r->pool < m->handlers && r->running + r->waiting > r->pool) {
        r->forked++;
        r->forked_at = r->now + from_ms(m->fork_ms);
    }
    return r->pool;
}

static void start_jobs(struct run *r)
{
    if (r->now < r->wakes_at)
        return;
    const struct model_worker *m = r->m;
    unsigned handlers = count_handlers(r);
    if (m->acks == ACKS_AFTER_READ) {
        if (r->finished == r->released &&
            (r->arrived == r->sent || r->jobs[r->arrived].at > r->now))
            r->released = r->arrived;
    } else if (!m->gathers || r->arrived == r->n)
        r->released = r->arrived;
    else if (r->arrived - r->released >= m->batch)
        r->released += m->batch;
    struct model_job *job;
    while (r->running < handlers && (job = next_job(r)) != NULL) {
        job->duration = job->held
                            ? from_ms(50 * m->long_ms)
                            : (mono_t)((double)job->duration * (1 + m->contention * r->running));
        job->stage = RUNS;
        mono_t wake =
            r->running == 0 && r->now > r->finished_at ? from_ms(m->wake_ms) + starvation(r) : 0;
        r->waiting--;
        r->running += !job->held;
        r->ends[r->n_ends] = job;
        r->end_at[r->n_ends++] = r->now + wake + job->duration + starvation(r);
        if (m->acks == ACKS_AT_START)
            send_ack(r, job);
    }
    if (r->waiting > r->result.most_waiting)
        r->result.most_waiting = r->waiting;
    if (r->running > 0)
        return;
    bool is_lucky = r->now == r->finished_at && uniform(&r->luck) < m->lucky;
    r->wakes_at = r->now + (is_lucky ? r->trip : from_ms(m->nap_ms));
}

static unsigned count_idle(const struct run *r)
{
    bool has_backlog = r->acked >= r->m->lone && r->sent < r->n;
    return has_backlog && r->waiting == 0 && r->running < r->m->handlers
               ? r->m->handlers - r->running
               : 0;
}

static mono_t if_ahead(const struct run *r, mono_t at)
{
    return at > r->now ? at : MONO_NEVER;
}

/* Moves the clock to the next event, and handles it. */
static void step(struct run *r)
{
    unsigned first = 0;
    for (unsigned i = 1; i < r->n_ends; i++)
        first = r->end_at[i] < r->end_at[first] ? i : first;
    mono_t end = r->n_ends > 0 ? r->end_at[first] : MONO_NEVER;
    mono_t arrival = r->arrived < r->sent ? r->jobs[r->arrived].at : MONO_NEVER;
    mono_t ack = r->next_ack < r->n_acks ? r->jobs[r->acks[r->next_ack]].at : MONO_NEVER;
    mono_t timer = mono_min(mono_min(if_ahead(r, r->token_at), if_ahead(r, r->wakes_at)),
                            mono_min(if_ahead(r, r->forked_at), r->tick_at));
    r->now = mono_min(mono_min(mono_min(end, arrival), mono_min(ack, r->flush_at)), timer);
    if (r->now == end) {
        struct model_job *job = r->ends[first];
        r->ends[first] = r->ends[--r->n_ends];
        r->end_at[first] = r->end_at[r->n_ends];
        finish(r, job);
    } else if (r->now == arrival) {
        r->arrived++;
        r->waiting++;
    } else if (r->now == ack) {
        receive_ack(r, &r->jobs[r->acks[r->next_ack++]]);
    } else if (r->now == r->flush_at) {
        flush(r);
    } else if (r->now == r->tick_at) {
        r->tick_at += WINDOW_TICK;
        if (!has_room(r))
            window_tick(&r->window, bounds_of(r), r->now);
    }
}

struct model_result model_run(const struct model_worker *m, bool windowed, bool sorted,
                              uint64_t seed)
{
    unsigned n = (m->rounds > 0 ? m->rounds : 400) * m->handlers + m->lone;
    struct run r = {.m = m,
                    .windowed = windowed,
                    .n = n,
                    .forked = 1,
                    .luck = {~seed},
                    .trip = from_ms(m->trip_ms > 0 ? m->trip_ms : 0.3),
                    .tick_at = windowed ? WINDOW_TICK : MONO_NEVER,
                    .flush_at = MONO_NEVER,
                    .jobs = calloc(n, sizeof(struct model_job)),
                    .ends = calloc(n, sizeof(struct model_job *)),
                    .end_at = calloc(n, sizeof(mono_t)),
                    .acks = calloc(n, sizeof(unsigned))};
    if (r.jobs == NULL || r.ends == NULL || r.end_at == NULL || r.acks == NULL)
        abort();
    make_jobs(&r, sorted, seed);
    window_init(&r.window, 1, r.trip);
    if (m->looks_like_celery)
        window_assume_early_acks(&r.window);
    while ((r.acked < n || r.finished < n) && r.now < 86400 * MONO_S) {
        if (r.next_ack == r.n_acks || r.jobs[r.acks[r.next_ack]].at > r.now)
            deliver(&r);
        start_jobs(&r);
        mono_t before = r.now;
        unsigned n_idle = count_idle(&r);
        step(&r);
        r.result.idle_ms += n_idle * mono_to_ms(r.now - before);
    }
    r.result.total_ms = mono_to_ms(r.now - r.backlog_at);
    r.result.accurate /= fmax(r.result.reported, 1);
    r.result.reported /= n;
    r.result.acks_early = r.window.acks_early;
    free(r.jobs);
    free(r.ends);
    free(r.end_at);
    free(r.acks);
    return r.result;
}
