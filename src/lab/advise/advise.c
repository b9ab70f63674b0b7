#include "lab/advise/advise.h"

#include "core/pipeline/key_source.h"
#include "lab/experiment/simulate.h"

#include <math.h>
#include <stdlib.h>

enum part { RANKING, HELD_OUT, N_PARTS };
enum { WORKERS_FOR_A_BURST = 16 };

struct search {
    struct advise *a;
    struct err *e;
    uint64_t body_bytes;                       /* the mean; at least 1 */
    double fifo_ms[N_PARTS][ADVISE_MAX_LOADS]; /* mean latency by load */
    double fifo_wait_share;                    /* the largest share of waiting in any of them */
    size_t n_simulated;
};

static int no_memory(const struct search *s)
{
    return err_set(s->e, ERR_NOMEM, "no memory for %zu jobs", s->a->table->n);
}

/* The rows up to the end of a part. */
static size_t rows_until(const struct advise *a, enum part part)
{
    return part == RANKING ? a->table->n / 3 * 2 : a->table->n;
}

/* ---- one simulation at each load ---- */

static struct job_part with_fallback(int column, int recorded)
{
    return (struct job_part){
        .columns = {column, recorded}, .n = column != JOB_TABLE_NONE ? 2 : 0, .first_only = true};
}

/* `sim` has its input. The daemon's mode is overridden, because advice is mostly asked for in shadow mode. */
static int run_loads(const struct search *s, struct simulate *sim, const struct advise_keys *keys)
{
    struct sim_options base;
    sim_options_init(&base);
    base.workers = s->a->workers;
    base.intake.body_bytes = s->body_bytes;
    memcpy(sim->loads, s->a->loads, sizeof s->a->loads);
    if (simulate_make_runs(sim, &base, s->e) < 0 || simulate_make_plan(sim, s->e) < 0)
        return s->e->code;
    for (unsigned i = 0; i < sim->n_runs; i++) {
        sim->runs[i].o.size_bins = keys->size != JOB_TABLE_NONE;
        sim->runs[i].o.chain = keys->chain;
    }
    return simulate_run_all(sim, s->e);
}

static int simulate_part(struct search *s, const struct advise_keys *keys, const char *arm,
                         enum part part, struct sim_figures out[ADVISE_MAX_LOADS])
{
    const struct advise *a = s->a;
    struct simulate_keys no_map = {0};
    struct job_choice choice = {.key = with_fallback(keys->kind, JOB_TABLE_KIND),
                                .producer = with_fallback(keys->producer, JOB_TABLE_PRODUCER),
                                .size = keys->size};
    struct simulate sim = {.conf = a->conf,
                           .settings = "mode=predictive",
                           .input = {.name = "the jobs"},
                           .keys = &no_map,
                           .split = {part == RANKING ? 0.5 : 2.0 / 3, SIM_BY_ROWS, 1, SIM_BY_ROWS},
                           .arms = {arm},
                           .n_arms = 1,
                           .n_loads = a->n_loads,
                           .n_threads = a->n_threads};
    trace_set_init(&sim.input.set);
    int r = job_table_to_set(a->table, rows_until(a, part), &choice, &sim.input.set) < 0
                ? no_memory(s)
                : run_loads(s, &sim, keys);
    for (unsigned i = 0; r == 0 && i < a->n_loads; i++)
        out[i] = sim.runs[i].result.all;
    simulate_fini(&sim);
    simulate_input_fini(&sim.input);
    if (a->progress != NULL)
        a->progress(++s->n_simulated);
    return r;
}

static int measure_fifo(struct search *s, enum part part)
{
    struct sim_figures figures[ADVISE_MAX_LOADS] = {{0}};
    int r = simulate_part(s, &s->a->current, "fifo", part, figures);
    for (unsigned i = 0; r == 0 && i < s->a->n_loads; i++) {
        s->fifo_ms[part][i] = figures[i].mean_ms;
        if (figures[i].mean_ms > 0)
            s->fifo_wait_share =
                fmax(s->fifo_wait_share, figures[i].mean_wait_ms / figures[i].mean_ms);
    }
    return r;
}

static int score(struct search *s, const struct advise_keys *keys, enum part part, double *out)
{
    struct sim_figures figures[ADVISE_MAX_LOADS] = {{0}};
    int r = simulate_part(s, keys, DAEMON_ARM, part, figures);
    *out = 0;
    for (unsigned i = 0; r == 0 && i < s->a->n_loads; i++) {
        double fifo_ms = s->fifo_ms[part][i];
        *out += (fifo_ms > 0 ? figures[i].mean_ms / fifo_ms : 1) / s->a->n_loads;
    }
    return r;
}

/* ---- the search ---- */

static struct advise_trial *find_trial(struct advise *a, const struct advise_keys *k)
{
    for (struct advise_trial *t = a->trials; t < a->trials + a->n_trials; t++)
        if (t->keys.producer == k->producer && t->keys.kind == k->kind && t->keys.size == k->size &&
            t->keys.chain == k->chain)
            return t;
    return NULL;
}

static int try_keys(struct search *s, struct advise_keys keys)
{
    struct advise *a = s->a;
    if (find_trial(a, &keys) != NULL || a->n_trials == ADVISE_MAX_TRIALS)
        return 0;
    struct advise_trial *t = &a->trials[a->n_trials++];
    *t = (struct advise_trial){.keys = keys, .held_out = (double)NAN};
    return score(s, &keys, RANKING, &t->ranking);
}

static bool fits_role(const struct advise_field *f, unsigned role)
{
    if ((f->roles & role) == 0 || f->shape.is_constant || f->shape.is_counter)
        return false;
    return role == ADVISE_AS_SIZE ? f->shape.is_number : !f->shape.has_many_values;
}

/* A field is tried only if it adds something to the parts of the key that stay. */
static int try_field(struct search *s, struct advise_keys keys, int column, unsigned role)
{
    struct advise *a = s->a;
    int given[2] = {role != ADVISE_AS_PRODUCER ? keys.producer : JOB_TABLE_NONE,
                    role != ADVISE_AS_KIND ? keys.kind : JOB_TABLE_NONE};
    if (!fits_role(&a->fields[column], role))
        return 0;
    int tells = screen_tells_durations(a->table, rows_until(a, RANKING), given, column,
                                       role == ADVISE_AS_SIZE);
    if (tells <= 0)
        return tells < 0 ? no_memory(s) : 0;
    a->fields[column].was_tried = true;
    if (role == ADVISE_AS_PRODUCER) {
        keys.producer = column;
    } else if (role == ADVISE_AS_KIND) {
        keys.kind = column;
    } else {
        keys.size = column;
        keys.chain = a->conf->policy == CONF_POLICY_SEPT;
    }
    return try_keys(s, keys);
}

/* A part of the current key may itself be noise that splits the durations. */
static int try_without(struct search *s, struct advise_keys from)
{
    int r = 0;
    if (from.size != JOB_TABLE_NONE)
        r = try_keys(s, (struct advise_keys){from.producer, from.kind, JOB_TABLE_NONE, false});
    if (r == 0 && from.producer == JOB_TABLE_PRODUCER &&
        !s->a->fields[JOB_TABLE_PRODUCER].shape.is_constant)
        r = try_keys(s, (struct advise_keys){JOB_TABLE_NONE, from.kind, from.size, from.chain});
    return r;
}

static int try_neighbours(struct search *s, struct advise_keys from)
{
    static const unsigned roles[] = {ADVISE_AS_KIND, ADVISE_AS_PRODUCER, ADVISE_AS_SIZE};
    int r = try_without(s, from);
    for (int column = 0; column < s->a->table->n_columns; column++)
        for (size_t i = 0; i < ARRAY_SIZE(roles) && r == 0; i++)
            r = try_field(s, from, column, roles[i]);
    return r;
}

static bool beats(double candidate, double incumbent)
{
    return candidate <= incumbent * (1 - ADVISE_MARGIN);
}

/* Writes the keys after each step to `path`, which starts with the current ones. Returns their number, or a negative
 * code. */
static int climb(struct search *s, struct advise_keys path[ADVISE_STEPS + 1])
{
    struct advise *a = s->a;
    const struct advise_trial *at = &a->trials[0];
    int n = 1;
    for (path[0] = at->keys; n <= ADVISE_STEPS; path[n++] = at->keys) {
        if (try_neighbours(s, at->keys) < 0)
            return s->e->code;
        const struct advise_trial *best = at;
        for (const struct advise_trial *t = a->trials; t < a->trials + a->n_trials; t++)
            best = t->ranking < best->ranking ? t : best;
        if (!beats(best->ranking, at->ranking))
            break;
        at = best;
    }
    return n;
}

/* ---- the verdict ---- */

static int hold_out(struct search *s, struct advise_trial *t)
{
    return isnan(t->held_out) ? score(s, &t->keys, HELD_OUT, &t->held_out) : 0;
}

/* An insertion sort, so that equal trials stay in the order of the search. */
static void sort_trials(struct advise *a)
{
    for (size_t i = 1; i < a->n_trials; i++) {
        struct advise_trial t = a->trials[i];
        size_t k = i;
        for (; k > 0 && a->trials[k - 1].ranking > t.ranking; k--)
            a->trials[k] = a->trials[k - 1];
        a->trials[k] = t;
    }
}

/* The first step must win by the margin. A further step must not lose against the one before it. */
static int confirm(struct search *s, const struct advise_keys *path, int n)
{
    struct advise *a = s->a;
    sort_trials(a);
    for (size_t i = 0; i < a->n_trials && i < a->n_shown; i++)
        if (hold_out(s, &a->trials[i]) < 0)
            return s->e->code;
    a->now = a->advised = find_trial(a, &path[0]);
    for (int i = 0; i < n; i++) {
        struct advise_trial *t = find_trial(a, &path[i]);
        if (hold_out(s, t) < 0)
            return s->e->code;
        if (beats(t->held_out, a->now->held_out) && t->held_out <= a->advised->held_out)
            a->advised = t;
    }
    if (a->advised != a->now)
        a->verdict = ADVISE_CHANGE;
    else if (s->fifo_wait_share < ADVISE_MARGIN)
        a->verdict = ADVISE_NOTHING_WAITS;
    else if (a->n_trials == 1)
        a->verdict = ADVISE_NO_CANDIDATE;
    else
        a->verdict = n > 1 ? ADVISE_NOT_CONFIRMED : ADVISE_NO_GAIN;
    return 0;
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

/* Where the configuration accepts the source that a column holds. */
static unsigned roles_of(const struct job_table *t, int column)
{
    static const struct {
        enum key_source_kind kind;
        unsigned roles;
    } sources[] = {
        {KEY_HEADER, ADVISE_AS_ANY},
        {KEY_JSON, ADVISE_AS_ANY},
        {KEY_ROUTING_KEY, ADVISE_AS_ANY},
        {KEY_EXCHANGE, ADVISE_AS_ANY},
        {KEY_USER_ID, ADVISE_AS_PRODUCER | ADVISE_AS_KIND},
        {KEY_APP_ID, ADVISE_AS_PRODUCER | ADVISE_AS_KIND},
        {KEY_TYPE, ADVISE_AS_KIND},
    };
    const char *name = t->columns[column].name;
    for (size_t i = 0; i < ARRAY_SIZE(sources); i++) {
        const char *word = key_source_word(sources[i].kind);
        size_t n = strlen(word);
        bool takes_name = word[n - 1] == ':';
        if (strncmp(name, word, n) == 0 && takes_name == (name[n] != '\0'))
            return sources[i].roles;
    }
    return column == JOB_TABLE_SIZE ? ADVISE_AS_SIZE : 0;
}

const char *advise_column_name(const struct job_table *t, int column)
{
    if (column == JOB_TABLE_NONE)
        return "none";
    if (column < JOB_TABLE_FIELDS)
        return column == JOB_TABLE_SIZE ? "body" : "as recorded";
    return t->columns[column].name;
}

int advise_run(struct advise *a, struct err *e)
{
    struct search s = {.a = a, .e = e, .body_bytes = job_table_mean_body(a->table)};
    struct advise_keys path[ADVISE_STEPS + 1];
    choose_loads(a);
    for (int i = 0; i < a->table->n_columns; i++) {
        a->fields[i] = (struct advise_field){.roles = roles_of(a->table, i),
                                             .was_tried = i == a->current.size};
        if (screen_shape(a->table, rows_until(a, RANKING), i, a->conf->predictor.max_keys,
                         &a->fields[i].shape) < 0)
            return no_memory(&s);
    }
    if (measure_fifo(&s, RANKING) < 0 || measure_fifo(&s, HELD_OUT) < 0 ||
        try_keys(&s, a->current) < 0)
        return e->code;
    int n = climb(&s, path);
    return n < 0 ? n : confirm(&s, path, n);
}
