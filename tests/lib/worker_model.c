#include "lib/worker_model.h"

#include "base/rng.h"
#include "core/window/window.h"

#include <math.h>
#include <stdlib.h>

enum stage { NOT_STARTED, RUNS, DONE, ACK_TRAVELS };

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

static void make_jobs(struct run *r, bool sorted, uint64_t seed)
{
    const struct model_worker *m = r->m;
    struct rng rng = {seed};
    unsigned period = 40 * m->handlers;
    for (unsigned i = 0; i < r->n; i++) {
        double draw = sorted ? (double)((i + seed * 7) % period) / period : uniform(&rng);
        bool is_long = draw < m->long_share;
        double ms = is_long ? m->long_ms : m->short_ms;
        double normal = sqrt(-2 * log(uniform(&rng))) * cos(2 * M_PI * uniform(&rng));
        struct model_job *job = &r->jobs[i];
        job->flight.kind = is_long;
        job->flight.estimate = i < 8 * m->handlers ? DURATION_UNKNOWN : from_ms(ms);
        job->duration = from_ms(ms * exp(m->sigma * normal) + (i == 0 ? m->first_ms : 0));
        job->held = i < r->n / 2 && uniform(&rng) < m->hold_share;
    }
}

static struct window_bounds bounds_of(const struct run *r)
{
    return (struct window_bounds){r->m->prefetch, r->m->least};
}

static bool has_room(const struct run *r)
{
    if (r->windowed)
        return window_has_room(&r->window, bounds_of(r));
    return r->m->prefetch == 0 || r->sent - r->acked < r->m->prefetch;
}

static void deliver(struct run *r)
{
    while (r->sent < r->n && has_room(r)) {
        struct model_job *job = &r->jobs[r->sent++];
        job->at = r->now + r->trip / 2;
        if (r->sent > r->n / 4)
            r->result.waiting += r->waiting / (0.75 * r->n);
        window_delivered(&r->window, &job->flight, r->now);
    }
}

static void send_ack(struct run *r, struct model_job *job)
{
    job->stage = ACK_TRAVELS;
    job->at = r->now + r->trip / 2;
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

static void start_jobs(struct run *r)
{
    const struct model_worker *m = r->m;
    unsigned handlers = m->later > 0 && r->finished > r->n / 3 ? m->later : m->handlers;
    if (m->acks == ACKS_AFTER_READ) {
        if (r->finished == r->released &&
            (r->arrived == r->sent || r->jobs[r->arrived].at > r->now))
            r->released = r->arrived;
    } else if (!m->gathers || r->arrived == r->n)
        r->released = r->arrived;
    else if (r->arrived - r->released >= m->batch)
        r->released += m->batch;
    while (r->started < r->released && r->running < handlers) {
        struct model_job *job = &r->jobs[r->started++];
        job->duration = job->held
                            ? from_ms(50 * m->long_ms)
                            : (mono_t)((double)job->duration * (1 + m->contention * r->running));
        job->stage = RUNS;
        mono_t wake = r->running == 0 && r->now > r->finished_at ? from_ms(m->wake_ms) : 0;
        r->waiting--;
        r->running += !job->held;
        r->ends[r->n_ends] = job;
        r->end_at[r->n_ends++] = r->now + wake + job->duration;
        if (m->acks == ACKS_AT_START)
            send_ack(r, job);
    }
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
    r->now = mono_min(mono_min(mono_min(end, arrival), mono_min(ack, r->flush_at)), r->tick_at);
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
    } else {
        r->tick_at += WINDOW_TICK;
        if (!has_room(r))
            window_tick(&r->window, bounds_of(r), r->now);
    }
}

struct model_result model_run(const struct model_worker *m, bool windowed, bool sorted,
                              uint64_t seed)
{
    unsigned n = (m->rounds > 0 ? m->rounds : 400) * m->handlers;
    struct run r = {.m = m,
                    .windowed = windowed,
                    .n = n,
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
        step(&r);
    }
    r.result.total_ms = mono_to_ms(r.now);
    r.result.accurate /= fmax(r.result.reported, 1);
    r.result.reported /= n;
    r.result.acks_early = r.window.acks_early;
    free(r.jobs);
    free(r.ends);
    free(r.end_at);
    free(r.acks);
    return r.result;
}
