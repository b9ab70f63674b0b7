/* What ordering must achieve in the stories with a promise. Each invariant stands above its check, with its exceptions. */
#include "sim/sidecar/site.h"

#include <math.h>
#include <stdlib.h>

#define GAIN_ERRS_BY 0.15
#define DELIVERIES_DIFFER_BY \
    (50 * MONO_MS) /* workers can start jobs that are so close in either order */

struct latencies {
    double mean_ms, longest_ms;
};

static struct latencies latencies_from(const struct world *w, mono_t from)
{
    struct latencies l = {0};
    unsigned n = 0;
    for (unsigned i = 0; i < w->n_tasks; i++) {
        double ms = mono_to_ms(w->site->audit.latencies[i]);
        if (w->tasks[i].due_at < from)
            continue;
        l.mean_ms += (ms - l.mean_ms) / ++n;
        l.longest_ms = fmax(l.longest_ms, ms);
    }
    return l;
}

/* faster: the backlog's mean latency is at most the story's share of the plain queue's. */
static void check_faster(struct world *w, struct latencies own, struct latencies plain)
{
    double ratio = own.mean_ms / plain.mean_ms;
    TRACE(w, "the mean latency is %.2f of the plain queue's", ratio);
    if (ratio > (w->work->is_quorum ? w->site->promise.quorum : w->site->promise.classic))
        world_fail(w, INVARIANT_FASTER, "the mean latency is %.2f of the plain queue's", ratio);
}

/* prompt: no worker idles, so the last job ends as early as on the plain queue, apart from the jobs that the workers have taken. */
static void check_busy(struct world *w, const struct world *plain)
{
    mono_t lag = w->site->audit.progress_at - plain->site->audit.progress_at;
    if (lag > MONO_S + 2 * w->longest_job)
        world_fail(w, INVARIANT_PROMPT, "the last job ends %d ms later", (int)(lag / MONO_MS));
}

static mono_t started_at(const struct world *w, const struct task *t)
{
    return t->due_at + w->site->audit.latencies[t - w->tasks] - t->takes;
}

/* How much later than this job the last one came that has overtaken it. */
static double overtaken_for_ms(const struct world *w, const struct task *t)
{
    const struct task *last = w->tasks + w->n_tasks - 1;
    while (last > t && started_at(w, last) + DELIVERIES_DIFFER_BY >= started_at(w, t))
        last--;
    return mono_to_ms(last->due_at - t->due_at);
}

/*
 * bounded: no job that arrives once a long one is overdue overtakes it. Until then the delay may be 35 % of the long job's age, its
 * duration, a second, and 45 % of the backlog. The rest of its age is what it waits on the plain queue.
 *
 * - The rule allows only the larger of the two shares, but each job that it demotes lengthens the backlog by a long job's duration.
 * - A daemon learns of a delay from reports, which can come one job's duration later.
 * - Each replica counts only its own jobs, so several keep no such bound.
 */
static void check_bounded(struct world *w, const struct world *plain, double backlog_ms)
{
    for (const struct task *t = w->tasks; t < w->tasks + w->n_tasks; t++) {
        double plain_ms = mono_to_ms(plain->site->audit.latencies[t - w->tasks]);
        double most_ms = (plain_ms + 1000 + 0.45 * backlog_ms) / (1 - 0.35);
        if (t->is_long && overtaken_for_ms(w, t) > most_ms + mono_to_ms(w->longest_job))
            world_fail(w, INVARIANT_BOUNDED,
                       "job %d is overtaken for %.1f s, and ends after %.1f s on the plain queue",
                       NUMBER(w, tasks, t), overtaken_for_ms(w, t) / 1000, plain_ms / 1000);
    }
}

/*
 * truthful: `harbinger gain` is within 15 points of the true change of the mean latency.
 *
 * - Each replica describes only its own jobs, so the invariant needs a single one.
 * - One of many queues has too little memory for the whole run, and a new process has not seen it.
 */
static bool sees_whole_run(const struct world *w)
{
    return w->site->promise.from != 0 && w->n_replicas == 1 && w->site->n_queues == 1 &&
           w->site->audit.troubled_until <= START;
}

void order_ask_gain(struct world *w)
{
    if (is_plain(w) || !sees_whole_run(w))
        return;
    const struct replay_order *order = &process_of(w, w->replicas)->queue->meter.order;
    struct waits_record record = {0};
    struct gain_options options;
    struct gain g;
    if (order->describe(order->ctx, &record, &options) < 0 ||
        gain_compute(&record, &options, &g) < 0)
        abort();
    if (gain_has_figures(&g))
        w->site->audit.claimed_ratio = g.by[GAIN_HARBINGER].mean_ms / g.by[GAIN_FIFO].mean_ms;
    gain_fini(&g);
    waits_record_fini(&record);
}

static void check_truthful(struct world *w, const struct world *plain)
{
    double claimed = w->site->audit.claimed_ratio;
    mono_t from =
        w->site->is_shadow ? w->site->promise.from : 0; /* a new mode begins a new record */
    double real = latencies_from(w, from).mean_ms / latencies_from(plain, from).mean_ms;
    TRACE(w, "gain errs by %.2f", claimed - real);
    if (claimed == 0)
        world_fail(w, INVARIANT_TRUTHFUL, "gain has no figures");
    else if (fabs(claimed - real) > GAIN_ERRS_BY)
        world_fail(w, INVARIANT_TRUTHFUL, "gain claims %.0f %% for a real %.0f %%",
                   100 * (claimed - 1), 100 * (real - 1));
}

void check_order(struct world *w, const struct world *plain)
{
    mono_t from = w->site->promise.from;
    if (from == 0)
        return;
    struct latencies own = latencies_from(w, from), control = latencies_from(plain, from);
    check_faster(w, own, control);
    check_busy(w, plain);
    if (w->n_replicas == 1)
        check_bounded(w, plain, control.longest_ms);
    if (sees_whole_run(w))
        check_truthful(w, plain);
}
