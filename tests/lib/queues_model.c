#include "lib/queues_model.h"

#include "base/rng.h"

#include <math.h>
#include <stdlib.h>

#define TRIP (300 * MONO_US)

enum { SORTED_PERIOD = 160, ENDLESS = 1 << 30 };

struct job {
    struct sharing_job flights;
    struct list link; /* in the list of its stage */
    struct consumer *consumer;
    mono_t duration, at; /* `at`: when its stage ends */
};

struct consumer {
    const struct model_queue *m;
    struct sharing sharing;
    struct rng rng, arrivals;
    unsigned n_published, n_sent, n_unacked, n_waiting, n_samples;
    uint64_t turn;
    mono_t token_at, publish_at;
    struct queue_result result;
};

struct pool {
    struct list waiting;
    unsigned n_busy, n_waiting, n_released;
};

struct run {
    const struct queues_worker *m;
    enum model_control control;
    bool sorted;
    struct consumer consumers[MODEL_QUEUES];
    unsigned n;
    struct sharing connection, channels[MODEL_QUEUES];
    struct pool pools[MODEL_QUEUES];
    struct list deliveries, running, acks; /* each in the order of `at` */
    mono_t now, tick_at, end;
    uint64_t n_turns;
};

static double uniform(struct rng *rng)
{
    return ((double)(rng_next(rng) >> 11) + 0.5) / (double)(UINT64_C(1) << 53);
}

static struct job *job_at(struct list *node)
{
    return LIST_ENTRY(node, struct job, link);
}

static struct job *job_new(void)
{
    struct job *job = calloc(1, sizeof *job);
    if (job == NULL)
        abort();
    list_init(&job->link);
    return job;
}

static void schedule(struct list *stage, struct job *job, mono_t at)
{
    struct list *after = stage->prev;
    while (after != stage && job_at(after)->at > at)
        after = after->prev;
    job->at = at;
    list_push_front(after, &job->link);
}

static mono_t next_of(struct list *stage)
{
    return list_empty(stage) ? MONO_NEVER : job_at(stage->next)->at;
}

static struct job *take(struct list *stage)
{
    struct job *job = job_at(stage->next);
    list_remove(&job->link);
    return job;
}

/* ---- the producers ---- */

static void plan_publish(struct consumer *c)
{
    c->publish_at += (mono_t)(-log(uniform(&c->arrivals)) / c->m->per_s * (double)MONO_S);
}

/* Publishes the jobs that are due, and returns the time of the next one. */
static mono_t publish(struct run *r)
{
    mono_t next = MONO_NEVER;
    for (struct consumer *c = r->consumers; c < r->consumers + r->n; c++) {
        if (c->m->per_s <= 0)
            continue;
        for (; c->publish_at <= r->now; plan_publish(c)) {
            c->n_published++;
            c->result.latency_ms += mono_to_ms(r->end - r->now);
        }
        next = mono_min(next, c->publish_at);
    }
    return next;
}

/* ---- the proxy ---- */

static unsigned prefetch_of(const struct run *r, const struct consumer *c)
{
    return c->m->prefetch > 0 ? c->m->prefetch : r->m->prefetch;
}

static struct window_bounds bounds_of(const struct run *r, const struct consumer *c)
{
    bool is_wide = c->m->wish != WISH_NARROW || sharing_is_crowded(&c->sharing);
    return (struct window_bounds){.prefetch = prefetch_of(r, c),
                                  .least = is_wide ? prefetch_of(r, c) : 0};
}

static unsigned backlog_of(const struct run *r, const struct consumer *c)
{
    if (c->m->per_s > 0)
        return c->n_published - c->n_sent;
    double part = (double)r->now / (double)r->end;
    return part >= c->m->from && (c->m->until <= 0 || part <= c->m->until) ? ENDLESS : 0;
}

static bool has_room(const struct run *r, const struct consumer *c)
{
    if (r->control == MODEL_PLAIN)
        return c->n_unacked < prefetch_of(r, c);
    return sharing_has_own_room(&c->sharing, bounds_of(r, c)) && sharing_has_room(&c->sharing);
}

static bool can_take(const struct run *r, const struct consumer *c)
{
    if (backlog_of(r, c) == 0 || !has_room(r, c))
        return false;
    for (const struct consumer *rival = r->consumers; rival < r->consumers + r->n; rival++)
        if (backlog_of(r, rival) > 0 &&
            sharing_yields(&c->sharing, &rival->sharing, has_room(r, rival), r->now))
            return false;
    return true;
}

static void deliver_to(struct run *r, struct consumer *c)
{
    struct job *job = job_new();
    unsigned index = (unsigned)(c - r->consumers);
    double draw = r->sorted ? (double)((c->n_sent + 53 * index) % SORTED_PERIOD) / SORTED_PERIOD
                            : uniform(&c->rng);
    bool is_long = draw < c->m->long_share;
    double ns = (is_long ? c->m->long_ms : c->m->short_ms) * (double)MONO_MS;
    double normal = sqrt(-2 * log(uniform(&c->rng))) * cos(2 * M_PI * uniform(&c->rng));
    job->consumer = c;
    job->duration = (mono_t)(ns * exp(r->m->sigma * normal));
    job->flights.flights[0].kind = 2 * index + is_long;
    job->flights.flights[0].estimate = c->result.n_done < 20 ? DURATION_UNKNOWN : (mono_t)ns;
    job->flights.expected = mono_max(job->flights.flights[0].estimate, 0);
    c->n_sent++;
    c->n_unacked++;
    c->turn = ++r->n_turns;
    if (r->now > r->end / 4) {
        c->result.waiting += c->n_waiting;
        c->n_samples++;
    }
    sharing_delivered(&c->sharing, &job->flights, r->now);
    for (struct consumer *each = r->consumers; each < r->consumers + r->n; each++)
        sharing_note_backlog(&each->sharing, backlog_of(r, each), &c->sharing, &job->flights);
    c->token_at = mono_max(c->token_at + (mono_t)(c->m->token_ms * (double)MONO_MS), r->now);
    schedule(&r->deliveries, job, c->token_at + TRIP / 2);
}

/* The consumers take turns. */
static void deliver(struct run *r)
{
    for (;;) {
        struct consumer *next = NULL;
        for (struct consumer *c = r->consumers; c < r->consumers + r->n; c++)
            if (can_take(r, c) && (next == NULL || c->turn < next->turn))
                next = c;
        if (next == NULL)
            return;
        deliver_to(r, next);
    }
}

static void receive_ack(struct run *r, struct job *job)
{
    struct consumer *c = job->consumer;
    mono_t took = sharing_acked(&c->sharing, &job->flights, bounds_of(r, c), r->now);
    c->n_unacked--;
    c->result.n_done++;
    c->result.latency_ms -= mono_to_ms(r->end - r->now);
    c->result.reported += took >= 0;
    c->result.accurate += took >= 0 && llabs(took - job->duration) <= job->duration / 10 + TRIP;
    free(job);
}

static void tick(struct run *r)
{
    r->tick_at += WINDOW_TICK;
    for (struct consumer *c = r->consumers; c < r->consumers + r->n; c++) {
        if (!window_has_room(&c->sharing.window, bounds_of(r, c)))
            window_tick(&c->sharing.window, bounds_of(r, c), r->now);
        sharing_tick(&c->sharing, r->now);
    }
}

/* ---- the worker ---- */

static void start_jobs(struct run *r, unsigned number)
{
    struct pool *pool = &r->pools[number];
    while (pool->n_released > 0 && pool->n_busy < r->m->handlers[number]) {
        struct job *job = take(&pool->waiting), *work = job;
        pool->n_released--;
        pool->n_waiting--;
        pool->n_busy++;
        job->consumer->n_waiting--;
        job->consumer->result.work_ms += mono_to_ms(mono_min(job->duration, r->end - r->now));
        if (r->m->acks_early) {
            work = job_new();
            work->consumer = job->consumer;
            schedule(&r->acks, job, r->now + TRIP / 2);
        }
        schedule(&r->running, work, r->now + job->duration);
    }
}

static void arrive(struct run *r, struct job *job)
{
    const struct model_queue *m = job->consumer->m;
    struct pool *pool = &r->pools[m->pool];
    list_push_back(&pool->waiting, &job->link);
    job->consumer->n_waiting++;
    if (++pool->n_waiting - pool->n_released >= m->gathers)
        pool->n_released = pool->n_waiting;
    start_jobs(r, m->pool);
}

static void finish(struct run *r, struct job *job)
{
    unsigned number = job->consumer->m->pool;
    r->pools[number].n_busy--;
    if (r->m->acks_early)
        free(job);
    else
        schedule(&r->acks, job, r->now + TRIP / 2);
    start_jobs(r, number);
}

/* ---- a run ---- */

/* Moves the clock to the next event, but not beyond `until`, and handles it. */
static void step(struct run *r, mono_t until)
{
    r->now = mono_min(mono_min(next_of(&r->running), next_of(&r->deliveries)),
                      mono_min(next_of(&r->acks), mono_min(r->tick_at, until)));
    if (r->now == next_of(&r->running))
        finish(r, take(&r->running));
    else if (r->now == next_of(&r->deliveries))
        arrive(r, take(&r->deliveries));
    else if (r->now == next_of(&r->acks))
        receive_ack(r, take(&r->acks));
    else if (r->now == r->tick_at)
        tick(r);
}

static void set_up(struct run *r, uint64_t seed)
{
    list_init(&r->deliveries);
    list_init(&r->running);
    list_init(&r->acks);
    sharing_init(&r->connection, 1, TRIP);
    for (unsigned i = 0; i < MODEL_QUEUES; i++) {
        list_init(&r->pools[i].waiting);
        sharing_init(&r->channels[i], 1, TRIP);
        sharing_join(&r->channels[i], &r->connection);
    }
    for (; r->n < MODEL_QUEUES && r->m->queues[r->n].short_ms > 0; r->n++) {
        struct consumer *c = &r->consumers[r->n];
        c->m = &r->m->queues[r->n];
        c->rng = (struct rng){seed * MODEL_QUEUES + r->n};
        c->arrivals = (struct rng){~(seed * MODEL_QUEUES + r->n)};
        sharing_init(&c->sharing, 1, TRIP);
        c->sharing.wish = c->m->wish;
        if (r->control == MODEL_GROUPS)
            sharing_join(&c->sharing, &r->channels[c->m->channel]);
        if (r->m->looks_like_celery)
            sharing_assume_early_acks(&c->sharing);
    }
}

static void free_jobs(struct list *stage)
{
    for (struct list *node = stage->next, *next; node != stage; node = next) {
        next = node->next;
        free(job_at(node));
    }
}

struct queues_result queues_run(const struct queues_worker *m, enum model_control control,
                                bool sorted, uint64_t seed)
{
    struct run r = {.m = m,
                    .control = control,
                    .sorted = sorted,
                    .tick_at = control == MODEL_PLAIN ? MONO_NEVER : WINDOW_TICK,
                    .end = (mono_t)((m->seconds > 0 ? m->seconds : 60) * (double)MONO_S)};
    set_up(&r, seed);
    while (r.now < r.end) {
        mono_t publish_at = publish(&r);
        deliver(&r);
        step(&r, mono_min(publish_at, r.end));
    }
    struct queues_result result = {.n_queues = r.n};
    for (unsigned i = 0; i < r.n; i++) {
        struct queue_result *q = &result.queues[i];
        *q = r.consumers[i].result;
        q->latency_ms /= fmax(r.consumers[i].n_published, 1);
        q->n_left = r.consumers[i].n_published - q->n_done;
        q->waiting /= fmax(r.consumers[i].n_samples, 1);
        q->accurate = q->reported > 0 ? q->accurate / q->reported : 1;
        q->reported /= fmax(q->n_done, 1);
    }
    free_jobs(&r.deliveries);
    free_jobs(&r.running);
    free_jobs(&r.acks);
    for (unsigned i = 0; i < MODEL_QUEUES; i++)
        free_jobs(&r.pools[i].waiting);
    return result;
}
