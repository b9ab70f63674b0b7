#include "core/gain/gain.h"

#include "base/err.h"
#include "base/num.h"
#include "core/gain/replay.h"
#include "core/predict/snapshot.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

/* The event loop writes the snapshot, so it has only the most recently active keys. */
enum { SNAPSHOT_BYTES = 256 << 10 };

/* The replays with random turns serve at most so many jobs together. Setting a queue up counts as some more. */
enum { MOST_DRAWS = 16, DRAWN_JOBS = 1 << 17, JOBS_PER_SETUP = 2000 };

/* The compared jobs of one kind are adjacent in a summary's `jobs`. */
struct gain_group {
    size_t first, n;
    double work_ms;
    uint16_t kind;
};

struct summary {
    const struct timeline *timeline;
    struct gain_group *groups; /* by kind, and one for the jobs without a kind */
    size_t n_groups;
    uint32_t *jobs; /* indexes into the timeline */
    size_t n_jobs;
    mono_t *latencies;
};

static struct gain_group *group_of(const struct summary *s, const struct timeline_job *j)
{
    return &s->groups[j->kind != KINDS_NONE ? j->kind : s->n_groups - 1];
}

static void group_jobs(struct summary *s)
{
    const struct timeline *t = s->timeline;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        group_of(s, j)->n += j->is_compared;
    for (struct gain_group *g = s->groups; g < s->groups + s->n_groups; g++) {
        size_t n = g->n;
        *g = (struct gain_group){.first = s->n_jobs};
        s->n_jobs += n;
    }
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++) {
        struct gain_group *g = group_of(s, j);
        if (!j->is_compared)
            continue;
        s->jobs[g->first + g->n++] = (uint32_t)(j - t->jobs);
        g->work_ms += mono_to_ms(j->duration);
        g->kind = j->kind;
    }
}

static double quantile_ms(const mono_t *sorted, size_t n, size_t percent)
{
    return mono_to_ms(sorted[(n * percent + 99) / 100 - 1]);
}

/* Leaving out the jobs that still wait would flatter the measured order, which has chosen whom to serve. So all jobs
 * count, in both orders, with the time that they have spent until the horizon. */
static struct gain_figures figures_of(const struct summary *s, size_t first, size_t n,
                                      enum gain_order order)
{
    struct gain_figures f = {0};
    mono_t horizon = s->timeline->horizon;
    for (size_t i = 0; i < n; i++) {
        const struct timeline_job *j = &s->timeline->jobs[s->jobs[first + i]];
        mono_t start = mono_min(j->started_at[order], horizon);
        double wait_ms =
            mono_to_ms(mono_min(mono_add(start, j->failed_for), horizon) - j->arrived_at);
        s->latencies[i] = mono_min(mono_add(start, j->duration), horizon) - j->arrived_at;
        f.mean_ms += mono_to_ms(s->latencies[i]) / (double)n;
        f.mean_wait_ms += wait_ms / (double)n;
        f.longest_wait_ms = fmax(f.longest_wait_ms, wait_ms);
    }
    timeline_sort_times(s->latencies, n);
    f.median_ms = quantile_ms(s->latencies, n, 50);
    f.p99_ms = quantile_ms(s->latencies, n, 99);
    return f;
}

static double kind_spread_of(const struct summary *s)
{
    double mean = 0, variance = 0;
    for (const struct gain_group *g = s->groups; g < s->groups + s->n_groups; g++)
        mean += g->work_ms / (double)s->n_jobs;
    for (const struct gain_group *g = s->groups; g < s->groups + s->n_groups; g++)
        if (g->n > 0)
            variance += pow(g->work_ms / (double)g->n - mean, 2) * (double)g->n / (double)s->n_jobs;
    return mean > 0 ? sqrt(variance) / mean : 0;
}

static int by_work(const void *a, const void *b)
{
    const struct gain_group *x = a, *y = b;
    if (x->work_ms < y->work_ms || x->work_ms > y->work_ms)
        return x->work_ms < y->work_ms ? 1 : -1;
    return (x->n < y->n) - (x->n > y->n);
}

static int list_kinds(struct summary *s, const struct waits_record *record, struct gain *out)
{
    size_t most = minimum(record->n_keys, GAIN_MOST_KINDS);
    out->kinds = calloc(most + 1, sizeof *out->kinds);
    if (out->kinds == NULL)
        return ERR_NOMEM;
    qsort(s->groups, record->n_keys, sizeof *s->groups, by_work);
    for (const struct gain_group *g = s->groups; g < s->groups + most && g->n > 0; g++)
        out->kinds[out->n_kinds++] =
            (struct gain_kind){.key = record->keys[g->kind],
                               .n_jobs = g->n,
                               .by = {figures_of(s, g->first, g->n, GAIN_FIFO),
                                      figures_of(s, g->first, g->n, GAIN_HARBINGER)}};
    return 0;
}

static bool is_short_kind(const struct gain_group *g, double below_ms)
{
    return g->work_ms < below_ms * (double)g->n;
}

/* It overwrites `jobs`, so the jobs must be grouped again afterwards. */
static struct gain_side side_of(struct summary *s, double short_below_ms, bool is_short)
{
    const struct timeline *t = s->timeline;
    size_t n = 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->is_compared && is_short_kind(group_of(s, j), short_below_ms) == is_short)
            s->jobs[n++] = (uint32_t)(j - t->jobs);
    if (n == 0)
        return (struct gain_side){0};
    return (struct gain_side){n, figures_of(s, 0, n, GAIN_UNRESERVED),
                              figures_of(s, 0, n, GAIN_RESERVED)};
}

static void sum_up_reserve(struct summary *s, struct gain_reserve *out)
{
    out->short_jobs = side_of(s, out->short_below_ms, true);
    out->long_jobs = side_of(s, out->short_below_ms, false);
    memset(s->groups, 0, s->n_groups * sizeof *s->groups);
    s->n_jobs = 0;
    group_jobs(s);
}

static int sum_up(const struct timeline *t, const struct waits_record *record, struct gain *out)
{
    struct summary s = {.timeline = t,
                        .groups = calloc(record->n_keys + 1, sizeof *s.groups),
                        .n_groups = record->n_keys + 1,
                        .jobs = calloc(t->n, sizeof *s.jobs),
                        .latencies = calloc(t->n, sizeof *s.latencies)};
    int r = ERR_NOMEM;
    if (s.groups != NULL && s.jobs != NULL && s.latencies != NULL) {
        group_jobs(&s);
        if (out->reserve.is_possible)
            sum_up_reserve(&s, &out->reserve);
        out->n_jobs = s.n_jobs;
        out->by[GAIN_FIFO] = figures_of(&s, 0, s.n_jobs, GAIN_FIFO);
        out->by[GAIN_HARBINGER] = figures_of(&s, 0, s.n_jobs, GAIN_HARBINGER);
        out->kind_spread = kind_spread_of(&s);
        r = list_kinds(&s, record, out);
    }
    free(s.groups);
    free(s.jobs);
    free(s.latencies);
    return r;
}

static void copy_starts(struct timeline *t, enum gain_order from, enum gain_order to)
{
    for (struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        j->started_at[to] = j->started_at[from];
}

/* A reserve that has withheld no job has changed nothing, which saves a replay. */
static int replay_reserve(struct timeline *t, const struct waits_record *record,
                          const struct pool *pool, const struct gain_options *o,
                          struct gain_reserve *out)
{
    struct replay_reserve seen;
    int r = replay_in_order(t, record, pool, o, GAIN_RESERVED, &seen);
    if (r < 0)
        return r;
    *out = (struct gain_reserve){.is_possible = true,
                                 .setting = replay_reserve_of(o, GAIN_RESERVED),
                                 .is_on = o->reserve != 0,
                                 .has_withheld = seen.has_withheld,
                                 .short_below_ms = seen.short_below_ms};
    if (seen.has_withheld)
        return replay_in_order(t, record, pool, o, GAIN_UNRESERVED, &seen);
    copy_starts(t, GAIN_RESERVED, GAIN_UNRESERVED);
    return 0;
}

static int replay_all(struct timeline *t, const struct waits_record *record,
                      const struct pool *pool, const struct gain_options *o,
                      struct gain_reserve *reserve)
{
    struct replay_reserve seen;
    if (o->is_fifo) {
        copy_starts(t, t->measured, t->measured == GAIN_FIFO ? GAIN_HARBINGER : GAIN_FIFO);
        return 0;
    }
    bool can_reserve = o->broker.order == HB_ORDER_SEPT && record->n_queues <= 1;
    int r = can_reserve ? replay_reserve(t, record, pool, o, reserve) : 0;
    if (r < 0)
        return r;
    if (t->measured == GAIN_HARBINGER)
        return replay_in_order(t, record, pool, o, GAIN_FIFO, &seen);
    if (!reserve->is_possible)
        return replay_in_order(t, record, pool, o, GAIN_HARBINGER, &seen);
    copy_starts(t, reserve->is_on ? GAIN_RESERVED : GAIN_UNRESERVED, GAIN_HARBINGER);
    return 0;
}

static double largest_rise(const struct gain *g)
{
    double most = 0;
    for (const struct gain_kind *k = g->kinds; k < g->kinds + g->n_kinds; k++)
        if (k->n_jobs >= GAIN_LEAST_JOBS && k->by[GAIN_FIFO].mean_ms > 0)
            most = fmax(most, k->by[GAIN_HARBINGER].mean_ms / k->by[GAIN_FIFO].mean_ms - 1);
    return most;
}

/* RabbitMQ gives room in a channel's prefetch to a random queue, so the turns are even only on average. After 200 short jobs, one
 * of two queues is often 20 turns ahead, and that many of its long jobs then go before the other's first. Overwrites the starts. */
static int try_luck(struct timeline *t, const struct waits_record *record, const struct pool *pool,
                    struct gain_options o, double *rise)
{
    size_t n_draws = minimum(MOST_DRAWS, DRAWN_JOBS / (t->n + record->n_queues * JOBS_PER_SETUP));
    int r = 0;
    for (o.draw = 1; r == 0 && o.draw <= n_draws; o.draw++) {
        struct gain drawn = {0};
        for (struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
            j->started_at[GAIN_HARBINGER] = MONO_NEVER;
        r = replay_all(t, record, pool, &o, &drawn.reserve);
        if (r == 0)
            r = sum_up(t, record, &drawn);
        *rise = fmax(*rise, largest_rise(&drawn));
        gain_fini(&drawn);
    }
    return r;
}

static int compare_orders(struct timeline *t, const struct waits_record *record,
                          const struct gain_options *o, struct gain *out)
{
    struct pool pool;
    int r = pool_infer(&pool, t, &record->staffing, o->republishes);
    if (r == 0)
        r = replay_all(t, record, &pool, o, &out->reserve);
    if (r == 0)
        r = sum_up(t, record, out);
    if (r == 0 && o->republishes && o->measured == GAIN_FIFO && record->n_queues > 1)
        r = try_luck(t, record, &pool, *o, &out->unlucky_rise);
    if (r < 0)
        return r;
    for (size_t i = 0; i < record->n_jobs; i++)
        out->n_split += record->jobs[i].value_hash != 0;
    out->workers = pool.usual;
    out->idle_share = pool.idle_share;
    /* Other jobs can come between two neighbours of one kind: those of another queue, of another value of the kind's field, or of
     * a quorum queue's other priority. A pause in which such a job has started is no sign of a limit. */
    if (record->n_queues > 1 ||
        (o->measured == GAIN_HARBINGER && (out->n_split > 0 || o->high_per_normal > 0)))
        timeline_sort_by_start(t);
    out->seems_rate_limited = timeline_seems_rate_limited(t);
    out->n_open = t->n_open;
    out->span = t->ends_at - pool.begins_at;
    out->finding = gain_judge(out);
    return 0;
}

int gain_update_snapshot(struct waits_record *record, const struct gain_options *o,
                         const struct hb_predictor *predictor)
{
    if (!o->republishes || o->measured != GAIN_FIFO || record->n_jobs < GAIN_LEAST_JOBS)
        return 0;
    buf_reset(&record->snapshots[0]);
    return snapshot_encode_within(predictor, "", SNAPSHOT_BYTES, record->taken_at,
                                  &record->snapshots[0]);
}

int gain_compute(const struct waits_record *record, const struct gain_options *o, struct gain *out)
{
    struct timeline t;
    int r = timeline_init(&t, record, o->measured);
    size_t n_ended = t.n_finished + t.n_lost;
    *out = (struct gain){.measured = o->measured,
                         .finding = GAIN_TOO_FEW,
                         .republishes = o->republishes,
                         .is_fifo = o->is_fifo,
                         .has_two_priorities = o->high_per_normal > 0,
                         .n_queues = record->n_queues,
                         .n_jobs = t.n_finished};
    if (o->is_bypassed)
        out->finding = GAIN_BYPASSED;
    else if (n_ended >= GAIN_LEAST_JOBS && t.n_timed < n_ended / 4)
        out->finding = GAIN_NO_DURATIONS;
    else if (r == 0 && t.n_finished >= GAIN_LEAST_JOBS)
        r = compare_orders(&t, record, o, out);
    timeline_fini(&t);
    return r;
}

void gain_fini(struct gain *g)
{
    free(g->kinds);
    *g = (struct gain){0};
}
