#include "sim/sidecar/short_gain.h"

#include "sim/sidecar/short.h"

#include <math.h>
#include <stdlib.h>

#define ERRS_BY 0.15

/* The runs follow each other, so they can share these. */
static struct list wait_recorders;
static bool plays_shadow;
static struct gain said; /* in the latest run with a daemon; it has no kinds */

static bool is_compared(const struct world *w)
{
    const struct site *site = w->site;
    return site->shorts != NULL && !is_plain(w) && w->n_replicas == 1 && site->n_queues == 1 &&
           site->is_shadow == plays_shadow && site->orders_from == 0 && site->shadows_from == 0;
}

void short_gain_begin(struct world *w)
{
    list_init(&wait_recorders);
    w->site->is_shadow |= plays_shadow;
}

void short_gain_tick(struct world *w, struct replica *r)
{
    if (is_compared(w))
        queue_tick_wait_recorder(process_of(w, r)->queue, 1, &wait_recorders, w->now);
}

void short_gain_ask(struct world *w)
{
    if (!is_compared(w))
        return;
    said = (struct gain){.finding = GAIN_TOO_FEW};
    if (!w->replicas->is_running)
        return;
    const struct replay_order *order = &process_of(w, w->replicas)->queue->wait_recorder.order;
    struct waits_record record = {0};
    struct gain_options options;
    if (order->describe(order->ctx, &record, &options) < 0 ||
        gain_compute(&record, &options, &said) < 0)
        abort();
    free(said.kinds);
    said.kinds = NULL;
    said.n_kinds = 0;
    waits_record_fini(&record);
}

struct outcome {
    struct gain said;
    double all_ms, short_ms, long_ms; /* mean latencies */
    bool is_whole;                    /* the daemon has seen each job run once */
};

static bool has_hung(const struct site *site)
{
    for (const struct member *m = site->members; m < site->members + MAX_WORKERS; m++)
        if (m->hangs_until != 0)
            return true;
    return false;
}

/* Call it before the next run. */
static struct outcome outcome_of(const struct world *w)
{
    double sums[2] = {0}, n[2] = {0};
    for (unsigned i = 0; i < w->n_tasks; i++) {
        sums[w->tasks[i].is_long] += mono_to_ms(w->site->audit.latencies[i]);
        n[w->tasks[i].is_long]++;
    }
    return (struct outcome){said, (sums[0] + sums[1]) / w->n_tasks, sums[0] / n[0], sums[1] / n[1],
                            w->broken == INVARIANT_NONE && said.n_jobs == w->n_tasks &&
                                w->site->audit.troubled_until <= START};
}

static struct outcome play_shadow(const struct world *w)
{
    static struct world shadow;
    struct world *running = the_world;
    plays_shadow = true;
    world_play(&shadow, w->seed, w->plant, NULL, false);
    plays_shadow = false;
    the_world = running;
    return outcome_of(&shadow);
}

static void check_ratio(struct world *w, const char *what, double claimed, double real)
{
    TRACE(w, "GAIN of %s: %+.0f %% for a real %+.0f %%", what, 100 * (claimed - 1),
          100 * (real - 1));
    if (!(fabs(claimed - real) <= ERRS_BY))
        world_fail(w, INVARIANT_TRUTHFUL, "gain claims %.0f %% for a real %.0f %% of %s",
                   100 * (claimed - 1), 100 * (real - 1), what);
}

static bool shows_figures(struct world *w, const char *what, const struct gain *g)
{
    if (gain_has_figures(g) && !gain_is_doubted(g))
        return true;
    TRACE(w, "GAIN of %s: absent, with the doubt %d", what, (int)g->doubt);
    if (w->site->shorts->wait_ratio > 0)
        world_fail(w, INVARIANT_TRUTHFUL, "gain has no figures for %s", what);
    return false;
}

static void check_change(struct world *w, const char *what, const struct gain *g, double real)
{
    if (shows_figures(w, what, g))
        check_ratio(w, what, 1 + gain_change(g->by), real);
}

static void check_forecast(struct world *w, const struct outcome *with,
                           const struct outcome *without)
{
    const struct gain_reserve *r = &without->said.reserve;
    if (with->said.reserve.setting != 1 || with->said.workers < GAIN_LEAST_SLOTS ||
        !shows_figures(w, "the forecast", &without->said))
        return;
    check_ratio(w, "the short jobs", r->short_jobs.with.mean_ms / r->short_jobs.without.mean_ms,
                with->short_ms / without->short_ms);
    check_ratio(w, "the long jobs", r->long_jobs.with.mean_ms / r->long_jobs.without.mean_ms,
                with->long_ms / without->long_ms);
}

/*
 * truthful: the measured change of the mean latency is within 15 points of the truth, or in doubt. In the stories about waits, it is not
 * in doubt, and two forecasts are as close: that of shadow mode, and that of one short worker from a run without any.
 *
 * - The other stories hinder or harm the short worker, which no forecast can know.
 * - The model's report of a job that has hung leaves that time out, unlike a real one. So those runs are not compared.
 */
void check_short_gain(struct world *w)
{
    if (!is_compared(w))
        return;
    struct outcome real = outcome_of(w);
    bool is_steady = w->site->shorts->wait_ratio > 0;
    if ((!real.is_whole && !is_steady) || has_hung(w->site))
        return;
    struct outcome shadow = play_shadow(w);
    if (!shadow.is_whole && !is_steady)
        return;
    check_change(w, "the order", &real.said, real.all_ms / shadow.all_ms);
    if (!is_steady)
        return;
    check_change(w, "shadow mode", &shadow.said, real.all_ms / shadow.all_ms);
    struct outcome control = outcome_of(short_play_control(w));
    check_forecast(w, &real, &control);
}
