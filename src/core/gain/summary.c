#include "core/gain/summary.h"

#include "base/err.h"
#include "base/num.h"
#include "core/gain/doubt.h"
#include "core/pipeline/tiny.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { FEW_JOBS = 8 }; /* of one kind */

/* A kind's slow part takes at least so many times as long as its other jobs. Any few values differ by chance. */
#define SLOW_FACTOR 1.5

#define SOME_UNSEEN 0.02 /* see struct slots */

/* The compared jobs of one kind are adjacent in a summary's `jobs`. */
struct gain_group {
    size_t first, n;
    size_t n_unplaced, n_may_expire; /* see workflows.h and timeline_may_expire */
    size_t n_finished;
    size_t n_tried;   /* their first attempt has ended */
    size_t n_retried; /* they have a further one */
    double spared_ms; /* see spared_ms_of */
    double work_ms;
    struct doubt_weight missed;
    uint16_t kind;
    uint8_t queue;
    bool is_split;
};

struct summary {
    const struct timeline *timeline;
    const struct recorded_job *recorded;
    const struct gain_options *options;
    bool may_lack_jobs;        /* workers may have taken some from the intake */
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

/* How long before the horizon the replay has ended a job that really has not ended. */
static double spared_ms_of(const struct timeline *t, const struct timeline_job *j)
{
    mono_t ends_at = timeline_end(j, timeline_replayed_order(t));
    bool is_open = timeline_end(j, t->measured) > t->horizon;
    return is_open && ends_at < t->horizon ? mono_to_ms(t->horizon - ends_at) : 0;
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
        g->queue = s->recorded[j->number].queue;
        g->n_unplaced += j->is_unplaced;
        g->n_may_expire += timeline_may_expire(t, j);
        bool has_finished = timeline_end(j, t->measured) <= t->ends_at;
        bool is_retry = &t->jobs[j->first_attempt] != j;
        g->n_finished += has_finished;
        g->n_tried += has_finished || is_retry;
        g->n_retried += is_retry;
        g->spared_ms += spared_ms_of(t, j);
        doubt_weigh_missed(&g->missed, t, j);
        g->is_split = g->is_split || s->recorded[j->number].value_hash != 0;
    }
}

/* Leaving out the jobs that still wait would flatter the measured order, which has chosen whom to serve. So all jobs
 * count, in both orders, with the time that they have spent until the horizon. A replay may not have sent some by then. */
static struct gain_figures figures_of(const struct summary *s, size_t first, size_t n,
                                      enum gain_order order)
{
    mono_t horizon = s->timeline->horizon;
    double sum_wait_ms = 0, longest_wait_ms = 0;
    size_t n_sent = 0;
    for (size_t i = 0; i < n; i++) {
        const struct timeline_job *j = &s->timeline->jobs[s->jobs[first + i]];
        const struct timeline_job *sent = &s->timeline->jobs[j->first_attempt];
        mono_t sent_at = sent->n_senders > 0 ? sent->sent_at[order] : sent->arrived_at;
        mono_t start = mono_min(j->started_at[order], horizon);
        if (sent_at == MONO_NEVER)
            continue;
        double wait_ms = mono_to_ms(mono_min(mono_add(start, j->failed_for), horizon) - sent_at);
        s->latencies[n_sent++] = mono_min(mono_add(start, j->duration), horizon) - sent_at;
        sum_wait_ms += wait_ms;
        longest_wait_ms = fmax(longest_wait_ms, wait_ms);
    }
    struct gain_figures f = timeline_figures(s->latencies, n_sent);
    f.mean_wait_ms = sum_wait_ms / (double)maximum(n_sent, 1);
    f.longest_wait_ms = longest_wait_ms;
    return f;
}

static double mean_duration_ms(const struct summary *s)
{
    double sum_ms = 0;
    for (const struct gain_group *g = s->groups; g < s->groups + s->n_groups; g++)
        sum_ms += g->work_ms;
    return sum_ms / (double)s->n_jobs;
}

static double kind_spread_of(const struct summary *s)
{
    double mean = mean_duration_ms(s), variance = 0;
    for (const struct gain_group *g = s->groups; g < s->groups + s->n_groups; g++)
        if (g->n > 0)
            variance += pow(g->work_ms / (double)g->n - mean, 2) * (double)g->n / (double)s->n_jobs;
    return mean > 0 ? sqrt(variance) / mean : 0;
}

/* A Celery worker that shares its time needs the estimates of a queue of tiny jobs, to let them pass those of its other queues. */
static bool has_tiny_jobs(const struct summary *s, const struct gain *g)
{
    struct tiny tiny = {0};
    for (const struct gain_group *k = s->groups; k < s->groups + s->n_groups; k++)
        if (k->n > 0)
            tiny_note(&tiny, k->work_ms / (double)k->n);
    return g->is_sidecar && !s->options->shares_time && g->n_queues <= 1 && g->n_split == 0 &&
           tiny_are_all(&tiny);
}

static int by_work(const void *a, const void *b)
{
    const struct gain_group *x = a, *y = b;
    if (x->work_ms < y->work_ms || x->work_ms > y->work_ms)
        return x->work_ms < y->work_ms ? 1 : -1;
    return (x->n < y->n) - (x->n > y->n);
}

static double latency_ms(const struct timeline *t, const struct timeline_job *j,
                         enum gain_order order)
{
    return mono_to_ms(mono_min(timeline_end(j, order), t->horizon) - j->sent_at[order]);
}

/* In a large burst, a worker can take a job from the intake. That one is in no record, and has passed the whole backlog. */
static double change_with_unseen_job(const struct summary *s, size_t first, size_t n,
                                     const struct gain_figures by[GAIN_ORDERS])
{
    if (!s->may_lack_jobs || s->timeline->measured == GAIN_FIFO || by[GAIN_FIFO].mean_ms <= 0)
        return gain_change(by);
    double own_ms = mono_to_ms(s->timeline->jobs[s->jobs[first]].typical);
    double fifo_ms = by[GAIN_FIFO].mean_ms * (double)n + by[GAIN_FIFO].longest_wait_ms + own_ms;
    return fmin((by[GAIN_HARBINGER].mean_ms * (double)n + own_ms) / fifo_ms - 1, gain_change(by));
}

/* The sidecar puts a new job last at some moments, and no forecast can tell which job meets one. So the job that gains most may not. */
static struct gain_luck luck_of(const struct summary *s, size_t first, size_t n,
                                const struct gain_figures by[GAIN_ORDERS])
{
    const struct timeline *t = s->timeline;
    bool is_unsure = s->options->is_sidecar && t->measured == GAIN_FIFO && s->options->draw == 0;
    double most_ms = 0;
    for (size_t i = 0; is_unsure && i < n; i++) {
        const struct timeline_job *j = &t->jobs[s->jobs[first + i]];
        if (j->sent_at[GAIN_HARBINGER] != MONO_NEVER)
            most_ms = fmax(most_ms, latency_ms(t, j, GAIN_FIFO) - latency_ms(t, j, GAIN_HARBINGER));
    }
    double share = most_ms > 0 ? most_ms / (by[GAIN_FIFO].mean_ms * (double)n) : 0;
    return (struct gain_luck){change_with_unseen_job(s, first, n, by), gain_change(by) + share};
}

/* A replay lets every open job succeed at once. But some may fail, and still wait for a retry at the horizon. Among so few jobs, their
 * share can be anything from none to twice the usual one. */
static void allow_for_retries(const struct summary *s, const struct gain_group *groups,
                              size_t n_groups, const struct gain_figures by[GAIN_ORDERS],
                              struct gain_luck *luck)
{
    struct gain_figures with[GAIN_ORDERS] = {by[GAIN_FIFO], by[GAIN_HARBINGER]};
    double added_ms = 0;
    size_t n = 0;
    for (const struct gain_group *g = groups; g < groups + n_groups; g++) {
        added_ms +=
            g->spared_ms * fmin(2 * (double)g->n_retried / (double)maximum(g->n_tried, 1), 1);
        n += g->n;
    }
    with[timeline_replayed_order(s->timeline)].mean_ms += added_ms / (double)maximum(n, 1);
    gain_widen_luck(luck, with);
}

/* It overwrites the group's jobs. */
static void sum_up_slow_part(struct summary *s, const struct gain_group *g, struct gain_kind *out)
{
    uint32_t *jobs = s->jobs + g->first;
    double mean_ms = g->work_ms / (double)g->n, slow_ms = 0, other_ms = 0;
    size_t n = 0;
    for (size_t i = 0; i < g->n; i++) {
        double ms = mono_to_ms(s->timeline->jobs[jobs[i]].usual);
        if (ms > mean_ms) {
            slow_ms += ms;
            jobs[n++] = jobs[i];
        } else {
            other_ms += ms;
        }
    }
    if (slow_ms * (double)(g->n - n) <= SLOW_FACTOR * other_ms * (double)n)
        return;
    out->slow.above_ms = mean_ms;
    out->slow.n_jobs = n;
    for (enum gain_order order = GAIN_FIFO; order <= GAIN_HARBINGER; order++)
        out->slow.by[order] = figures_of(s, g->first, out->slow.n_jobs, order);
    out->slow.luck = luck_of(s, g->first, out->slow.n_jobs, out->slow.by);
}

/* Until a job of the kind has succeeded, nothing tells how long its jobs take, or whether they will all fail. If it has few
 * jobs, all depends on which of them would have sat through an outage. */
static bool deserves_row(const struct summary *s, const struct gain_group *g)
{
    size_t n_expired = s->timeline->n_expired_of[g->kind];
    bool hangs_on_outage = s->timeline->n_cut_off > 0 && g->n < FEW_JOBS;
    return g->n_finished > 0 && !hangs_on_outage && !doubt_is_many(g->n_unplaced, g->n) &&
           !doubt_do_many_expire(g->n_may_expire + n_expired, g->n + n_expired) &&
           !doubt_is_heavy(g->missed);
}

static int list_kinds(struct summary *s, const struct waits_record *record, struct gain *out)
{
    size_t most = minimum(record->n_keys, GAIN_MOST_KINDS);
    out->kinds = calloc(most + 1, sizeof *out->kinds);
    if (out->kinds == NULL)
        return ERR_NOMEM;
    for (size_t i = 0; i < record->n_keys; i++)
        out->n_unlisted += s->groups[i].n == 0 && s->timeline->n_expired_of[i] > 0;
    qsort(s->groups, record->n_keys, sizeof *s->groups, by_work);
    for (const struct gain_group *g = s->groups; g < s->groups + most && g->n > 0; g++) {
        if (!deserves_row(s, g)) {
            out->n_unlisted++;
            continue;
        }
        struct gain_kind *kind = &out->kinds[out->n_kinds++];
        *kind = (struct gain_kind){.key = record->keys[g->kind],
                                   .n_jobs = g->n,
                                   .by = {figures_of(s, g->first, g->n, GAIN_FIFO),
                                          figures_of(s, g->first, g->n, GAIN_HARBINGER)}};
        memcpy(kind->queue, s->options->queues[g->queue], sizeof kind->queue);
        kind->luck = luck_of(s, g->first, g->n, kind->by);
        allow_for_retries(s, g, 1, kind->by, &kind->luck);
        if (g->is_split)
            sum_up_slow_part(s, g, kind);
    }
    return 0;
}

static bool is_short_job(const struct summary *s, const struct timeline_job *j, double below_ms)
{
    const struct gain_group *g = group_of(s, j);
    return g->is_split ? mono_to_ms(j->usual) < below_ms : g->work_ms < below_ms * (double)g->n;
}

/* It overwrites `jobs`, so the jobs must be grouped again afterwards. */
static struct gain_side side_of(struct summary *s, double short_below_ms, bool is_short)
{
    const struct timeline *t = s->timeline;
    size_t n = 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->is_compared && is_short_job(s, j, short_below_ms) == is_short)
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

/* Call summary_fini in any case. */
static int summary_init(struct summary *s, const struct replay_input *in,
                        const struct gain_options *o)
{
    const struct timeline *t = in->timeline;
    const struct waits_record *record = in->record;
    *s = (struct summary){.timeline = t,
                          .recorded = record->jobs,
                          .options = o,
                          .may_lack_jobs = in->slots.unseen_share >= SOME_UNSEEN,
                          .groups = calloc(record->n_keys + 1, sizeof *s->groups),
                          .n_groups = record->n_keys + 1,
                          .jobs = calloc(t->n, sizeof *s->jobs),
                          .latencies = calloc(t->n, sizeof *s->latencies)};
    if (s->groups == NULL || s->jobs == NULL || s->latencies == NULL)
        return ERR_NOMEM;
    group_jobs(s);
    return 0;
}

static void summary_fini(struct summary *s)
{
    free(s->groups);
    free(s->jobs);
    free(s->latencies);
}

int summary_sum_up(const struct replay_input *in, const struct gain_options *o, struct gain *out)
{
    struct summary s;
    int r = summary_init(&s, in, o);
    if (r == 0) {
        if (out->reserve.is_possible)
            sum_up_reserve(&s, &out->reserve);
        out->n_jobs = s.n_jobs;
        out->by[GAIN_FIFO] = figures_of(&s, 0, s.n_jobs, GAIN_FIFO);
        out->by[GAIN_HARBINGER] = figures_of(&s, 0, s.n_jobs, GAIN_HARBINGER);
        out->luck = (struct gain_luck){gain_change(out->by), gain_change(out->by)};
        allow_for_retries(&s, s.groups, s.n_groups, out->by, &out->luck);
        out->kind_spread = kind_spread_of(&s);
        out->has_tiny_jobs = has_tiny_jobs(&s, out);
        out->jobs_per_s =
            1000 * in->pool.usual / fmax(mean_duration_ms(&s) + mono_to_ms(in->pool.gap), 0.01);
        r = list_kinds(&s, in->record, out);
    }
    summary_fini(&s);
    return r;
}

int summary_mean_ms(const struct replay_input *in, const struct gain_options *o,
                    enum gain_order order, double *out)
{
    struct summary s;
    int r = summary_init(&s, in, o);
    if (r == 0)
        *out = figures_of(&s, 0, s.n_jobs, order).mean_ms;
    summary_fini(&s);
    return r;
}
