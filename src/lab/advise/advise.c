#include "lab/advise/advise.h"

#include "config/to_pipeline.h"
#include "lab/experiment/simulate.h"

#include <math.h>

enum part { RANKING, HELD_OUT };
enum { WORKERS_FOR_A_BURST = 16 };

/* The runs of one load are FIFO and then the trials. */
enum { N_ARMS = 1 + ADVISE_N_KEYS };

/* The rows up to the end of a part. */
static size_t rows_until(const struct advise *a, enum part part)
{
    return part == RANKING ? a->table->n / 3 * 2 : a->table->n;
}

/* ---- what is simulated ---- */

static double mean_concurrency(const struct job_table *t, size_t from, size_t to)
{
    double work_us = 0, span_us = (double)(t->rows[to - 1].arrival_us - t->rows[from].arrival_us);
    for (size_t row = from; row < to; row++)
        work_us += (double)t->rows[row].duration_us;
    return span_us > 0 ? work_us / span_us : 0;
}

/* Several loads average out some of the luck of a single run. A burst has no load that could be changed. */
static void choose_loads(struct advise *a)
{
    static const double loads[] = {0.7, 0.8, 0.9};
    const struct job_table *t = a->table;
    size_t second_end = rows_until(a, RANKING);
    bool is_burst = mean_concurrency(t, second_end / 2, second_end) == 0 ||
                    mean_concurrency(t, second_end, t->n) == 0;
    if (a->n_loads == 0 && a->workers == 0 && !is_burst) {
        memcpy(a->loads, loads, sizeof loads);
        a->n_loads = ARRAY_SIZE(loads);
    }
    a->n_loads += a->n_loads == 0;
    double fitted = ceil(mean_concurrency(t, 0, t->n) / SIMULATE_FITTED_LOAD);
    if (a->workers == 0)
        a->workers = is_burst ? WORKERS_FOR_A_BURST : (uint32_t)fmax(1, fmin(fitted, 1000000));
}

/* ---- the simulations ---- */

/* `sim` has its input. */
static int run_loads(const struct advise *a, struct simulate *sim, struct err *e)
{
    struct sim_options base;
    sim_options_init(&base);
    base.workers = a->workers;
    base.intake.body_bytes = job_table_mean_body(a->table);
    memcpy(sim->loads, a->loads, sizeof a->loads);
    if (simulate_make_runs(sim, &base, e) < 0 || simulate_make_plan(sim, e) < 0)
        return e->code;
    return simulate_run_all(sim, e);
}

/* Raises *wait_share to the largest share of waiting in FIFO's latency. */
static void take_results(struct advise *a, struct simulate *sim, enum part part, double *wait_share)
{
    for (const struct simulate_run *r = sim->runs; r < sim->runs + sim->n_runs; r += N_ARMS) {
        const struct sim_figures *fifo = &r->result.all;
        for (size_t k = 0; k < ADVISE_N_KEYS; k++)
            *(part == RANKING ? &a->trials[k].ranking : &a->trials[k].held_out) +=
                (fifo->mean_ms > 0 ? r[1 + k].result.all.mean_ms / fifo->mean_ms : 1) / a->n_loads;
        if (fifo->mean_ms > 0)
            *wait_share = fmax(*wait_share, fifo->mean_wait_ms / fifo->mean_ms);
    }
    if (part == HELD_OUT) {
        struct sim_choices *choices = &sim->runs[1 + ADVISE_WITH].result.choices;
        a->choices = *choices;
        *choices = (struct sim_choices){0};
    }
}

/* The daemon's mode is overridden, because advice is mostly asked for in shadow mode. */
static int simulate_part(struct advise *a, enum part part, double *wait_share, struct err *e)
{
    struct simulate_keys no_map = {0};
    struct job_choice choice = {.key = {.columns = {JOB_TABLE_KIND}, .n = 1},
                                .producer = {.columns = {JOB_TABLE_PRODUCER}, .n = 1},
                                .fields = job_table_all_fields(a->table),
                                .size = a->size};
    struct simulate sim = {
        .conf = a->conf,
        .settings = "mode=predictive",
        .input = {.name = "the jobs"},
        .keys = &no_map,
        .split = {part == RANKING ? 0.5 : 2.0 / 3, SIM_BY_ROWS, 1, SIM_BY_ROWS},
        .arms = {"fifo", DAEMON_ARM ":key.fields=off", DAEMON_ARM ":key.fields=auto:key.size=none"},
        .n_arms = N_ARMS,
        .n_loads = a->n_loads,
        .n_threads = a->n_threads};
    trace_set_init(&sim.input.set);
    int r = job_table_to_set(a->table, rows_until(a, part), &choice, &sim.input.set) < 0
                ? err_set(e, ERR_NOMEM, "no memory for %zu jobs", a->table->n)
                : run_loads(a, &sim, e);
    if (r == 0)
        take_results(a, &sim, part, wait_share);
    simulate_fini(&sim);
    simulate_input_fini(&sim.input);
    return r;
}

/* ---- the verdict ---- */

static bool beats(double candidate, double incumbent)
{
    return candidate <= incumbent * (1 - ADVISE_MARGIN);
}

static enum advise_verdict judge(const struct advise *a, double wait_share)
{
    const struct advise_trial *now = &a->trials[a->now], *with = &a->trials[ADVISE_WITH];
    if (beats(with->ranking, now->ranking) && beats(with->held_out, now->held_out))
        return ADVISE_CHANGE;
    if (wait_share < ADVISE_MARGIN)
        return ADVISE_NOTHING_WAITS;
    if (beats(with->ranking, now->ranking))
        return ADVISE_NOT_CONFIRMED;
    return a->choices.n == 0 ? ADVISE_NO_CANDIDATE : ADVISE_NO_GAIN;
}

int advise_run(struct advise *a, struct err *e)
{
    double wait_share = 0;
    choose_loads(a);
    if (simulate_part(a, RANKING, &wait_share, e) < 0 ||
        simulate_part(a, HELD_OUT, &wait_share, e) < 0)
        return e->code;
    bool is_on = a->conf->key.fields == CONF_FIELDS_AUTO && a->size == JOB_TABLE_NONE &&
                 a->conf->policy == CONF_POLICY_SEPT && a->conf->mode != CONF_MODE_STATIC;
    a->now = is_on ? ADVISE_WITH : ADVISE_WITHOUT;
    a->verdict = judge(a, wait_share);
    a->advised = a->verdict == ADVISE_CHANGE ? ADVISE_WITH : a->now;
    return 0;
}
