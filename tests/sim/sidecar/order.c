/* What ordering must achieve in the stories with a promise. Each invariant stands above its check, with its exceptions. */
#include "sim/sidecar/short_gain.h"

#include <math.h>
#include <stdlib.h>

#define GAIN_ERRS_BY 0.15
#define ORDERS_UP_TO (140 * MONO_S)
#define NO_SLOWER    1.01

static double mean_latency_ms(const struct world *w, mono_t from)
{
    double mean_ms = 0;
    unsigned n = 0;
    for (unsigned i = 0; i < w->n_tasks; i++)
        if (w->tasks[i].due_at >= from)
            mean_ms += (mono_to_ms(w->site->audit.latencies[i]) - mean_ms) / ++n;
    return mean_ms;
}

/*
 * faster: the backlog's mean latency is at most the story's share of the plain queue's.
 *
 * - The manual says that ordering stops in a backlog of over 140 s, if a quorum work queue has a length limit and the default delivery
 *   limit. Such a backlog need only be no slower.
 */
static double promised_ratio(const struct world *w, const struct world *plain, mono_t from)
{
    if (!w->work->is_quorum)
        return w->site->promise.classic;
    bool keeps_order = w->work->max_length > 0 &&
                       w->work->delivery_limit == DEFAULT_DELIVERY_LIMIT &&
                       plain->site->audit.progress_at - from > ORDERS_UP_TO;
    return keeps_order ? NO_SLOWER : w->site->promise.quorum;
}

static void check_faster(struct world *w, const struct world *plain, mono_t from)
{
    double ratio = mean_latency_ms(w, from) / mean_latency_ms(plain, from);
    TRACE(w, "the mean latency is %.2f of the plain queue's", ratio);
    if (ratio > promised_ratio(w, plain, from))
        world_fail(w, INVARIANT_FASTER, "the mean latency is %.2f of the plain queue's", ratio);
}

/* prompt: no worker idles, so the last job ends as early as on the plain queue, apart from the jobs that the workers have taken. */
static void check_busy(struct world *w, const struct world *plain)
{
    mono_t lag = w->site->audit.progress_at - plain->site->audit.progress_at;
    if (lag > MONO_S + 2 * w->longest_job)
        world_fail(w, INVARIANT_PROMPT, "the last job ends %d ms later", (int)(lag / MONO_MS));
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
    short_gain_ask(w);
    if (is_plain(w) || !sees_whole_run(w))
        return;
    const struct replay_order *order = &process_of(w, w->replicas)->queue->wait_recorder.order;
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
    double real = mean_latency_ms(w, from) / mean_latency_ms(plain, from);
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
    check_short_gain(w);
    if (from == 0)
        return;
    check_faster(w, plain, from);
    check_busy(w, plain);
    if (sees_whole_run(w))
        check_truthful(w, plain);
}
