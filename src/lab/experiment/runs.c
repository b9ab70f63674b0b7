/* Many runs at once, and how far they are. */
#include "base/num.h"
#include "io/os/clock.h"
#include "lab/experiment/simulate.h"
#include "lab/sim/arms.h"

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* ---- what to run ---- */

int simulate_make_runs(struct simulate *s, const struct sim_options *base, struct err *e)
{
    s->n_runs = s->n_arms * s->n_loads;
    if (s->n_runs > SIMULATE_RUNS_MAX)
        return err_set(e, ERR_INVALID, "more than %d runs", SIMULATE_RUNS_MAX);
    s->runs = calloc(s->n_runs, sizeof s->runs[0]);
    if (s->runs == NULL)
        return err_set(e, ERR_NOMEM, "no memory for %u runs", s->n_runs);
    for (unsigned i = 0; i < s->n_runs; i++) {
        struct simulate_run *r = &s->runs[i];
        r->all = s;
        r->arm = s->arms[i % s->n_arms];
        r->o = *base;
        r->o.load = s->loads[i / s->n_arms];
        if (daemon_arm_is(r->arm)) {
            r->conf = daemon_arm_apply(&r->o, s->conf, s->settings, r->arm, e);
            if (r->conf == NULL)
                return e->code;
            continue;
        }
        if (sim_arm_apply(&r->o, r->arm, e) < 0)
            return e->code;
        if (r->o.router == SIM_MAP && s->keys->mapped.n == 0)
            return err_set(e, ERR_INVALID, "arm %s: it needs a map with at least one key", r->arm);
    }
    return 0;
}

static void take_info(struct simulate *s, const struct simulate_source *source)
{
    sim_plan_info(s->plan, &s->info);
    for (unsigned i = 0; i < s->info.n_top_tenants; i++) {
        struct text name = simulate_source_tenant(source, s->info.top_tenants[i]);
        snprintf(s->top_tenant_names[i], sizeof s->top_tenant_names[i], "%.*s", (int)name.n,
                 name.p);
    }
}

int simulate_make_plan(struct simulate *s, struct err *e)
{
    struct simulate_source source;
    if (simulate_source_open(&source, &s->input, e) < 0)
        return e->code;
    s->plan = sim_plan_new(&source.source, &s->split, e);
    if (s->plan != NULL)
        take_info(s, &source);
    simulate_source_close(&source);
    return s->plan != NULL ? 0 : err_prefix(e, "%s", s->input.name);
}

void simulate_guess_workers(struct simulate *s)
{
    double n = s->input.most_running;
    if (n > 0) {
        s->workers_from = SIMULATE_WORKERS_OBSERVED;
    } else if (s->loads[0] > 0 || s->info.span_us == 0) {
        s->workers_from = SIMULATE_WORKERS_ASSUMED;
        return;
    } else {
        s->workers_from = SIMULATE_WORKERS_FITTED;
        n = ceil(s->info.work_us / (double)s->info.span_us / SIMULATE_FITTED_LOAD);
    }
    for (unsigned i = 0; i < s->n_runs; i++)
        s->runs[i].o.workers = (uint32_t)fmax(1, fmin(n, 1000000));
}

void simulate_fini(struct simulate *s)
{
    for (unsigned i = 0; s->runs != NULL && i < s->n_runs; i++) {
        sim_result_fini(&s->runs[i].result);
        daemon_arm_free(s->runs[i].conf);
    }
    free(s->runs);
    sim_plan_free(s->plan);
    s->runs = NULL;
    s->plan = NULL;
}

/* ---- one run ---- */

/* A simulation that uses less memory than one per core is still a simulation: so threads, as many
 * as cores, each with a reader and a core of its own. They share the plan, which nobody changes. */
struct simulate_registry {
    struct simulate *s;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned next, n_ended; /* under the lock */
    atomic_bool stop;
};

struct simulate_member {
    struct simulate_registry *registry;
    struct simulate_run *run;
};

static int map(void *ctx, struct text key)
{
    const struct simulate_member *m = ctx;
    const struct simulate_keys *k = m->run->all->keys;
    if (m->run->conf != NULL)
        return conf_static_level(m->run->conf, key.p, key.n);
    uint32_t i = names_find(&k->mapped, key);
    return i != UINT32_MAX ? k->levels[i] : -1;
}

static bool has_limits(const struct simulate_run *r)
{
    return r->all->applies_limits && r->conf != NULL && r->conf->backend == CONF_BACKEND_PROXY;
}

static uint32_t limit(void *ctx, size_t i, struct text *kind)
{
    const struct simulate_member *m = ctx;
    const struct conf_label *row = &m->run->conf->max_running.v[i];
    *kind = text_of(row->label);
    return row->level;
}

static unsigned group(void *ctx, struct text key)
{
    const struct simulate_member *m = ctx;
    const struct simulate_keys *k = m->run->all->keys;
    uint32_t i = names_find(&k->grouped, key);
    return i != UINT32_MAX ? k->groups[i] : 0;
}

static void decided(void *ctx, const struct sim_decision *d)
{
    const struct simulate_member *m = ctx;
    m->run->all->decided(m->run->all->log, d);
}

static bool progress(void *ctx, uint64_t n_done)
{
    struct simulate_member *m = ctx;
    atomic_store_explicit(&m->run->n_done, n_done, memory_order_relaxed);
    return !atomic_load_explicit(&m->registry->stop, memory_order_relaxed);
}

static void make_run(struct simulate_member *m)
{
    struct simulate_run *r = m->run;
    struct simulate_source source;
    r->o.ctx = m;
    r->o.progress = progress;
    r->o.map = r->conf != NULL || r->all->keys->mapped.n > 0 ? map : NULL;
    r->o.limit = limit;
    r->o.n_limits = has_limits(r) ? r->conf->max_running.n : 0;
    r->o.group = r->all->keys->n_groups > 0 ? group : NULL;
    r->o.decided = r->all->decided != NULL ? decided : NULL;
    r->code = simulate_source_open(&source, &r->all->input, &r->err);
    if (r->code < 0)
        return;
    r->code = sim_run(r->all->plan, &source.source, &r->o, &r->result, &r->err);
    simulate_source_close(&source);
    if (r->code == 0)
        atomic_store(&r->n_done, r->all->info.n_evaluation);
}

/* ---- all of them ---- */

static void *work(void *arg)
{
    struct simulate_registry *c = arg;
    pthread_mutex_lock(&c->lock);
    while (c->next < c->s->n_runs && !c->stop) {
        struct simulate_member m = {c, &c->s->runs[c->next++]};
        pthread_mutex_unlock(&c->lock);
        make_run(&m);
        pthread_mutex_lock(&c->lock);
        c->n_ended++;
        if (m.run->code != 0)
            c->stop = true;
        pthread_cond_signal(&c->changed);
    }
    pthread_mutex_unlock(&c->lock);
    return NULL;
}

static double now_s(void)
{
    return (double)clock_now() / (double)MONO_S;
}

static void tell_progress(const struct simulate_registry *c, double since)
{
    const struct simulate *s = c->s;
    uint64_t done = 0, all = s->n_runs * s->info.n_evaluation;
    for (unsigned i = 0; i < s->n_runs; i++)
        done += atomic_load_explicit(&s->runs[i].n_done, memory_order_relaxed);
    struct simulate_progress p = {.n_ended = c->n_ended,
                                  .n_runs = s->n_runs,
                                  .share = (double)done / (double)all,
                                  .spent_s = now_s() - since};
    s->progress(&p);
}

/* Until all that have begun are done. The lock is held. */
static void wait_for_all(struct simulate_registry *c)
{
    double since = now_s();
    while (c->stop ? c->n_ended < c->next : c->n_ended < c->s->n_runs) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += 250000000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        pthread_cond_timedwait(&c->changed, &c->lock, &until);
        if (c->s->progress != NULL)
            tell_progress(c, since);
    }
}

static int first_failure(const struct simulate *s, struct err *e)
{
    for (unsigned i = 0; i < s->n_runs; i++) {
        const struct simulate_run *r = &s->runs[i];
        if (r->code >= 0)
            continue;
        *e = r->err;
        if (s->n_runs > 1)
            err_prefix(e, "arm %s", r->arm);
        return r->code;
    }
    return 0;
}

int simulate_run_all(struct simulate *s, struct err *e)
{
    struct simulate_registry c = {
        .s = s, .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    unsigned n = minimum(s->n_threads, s->n_runs), n_begun = 0;
    pthread_t *threads = calloc(n, sizeof *threads);
    while (threads != NULL && n_begun < n && pthread_create(&threads[n_begun], NULL, work, &c) == 0)
        n_begun++;
    if (n_begun > 0) {
        pthread_mutex_lock(&c.lock);
        wait_for_all(&c);
        pthread_mutex_unlock(&c.lock);
    }
    for (unsigned i = 0; i < n_begun; i++)
        pthread_join(threads[i], NULL);
    free(threads);
    if (n_begun > 0)
        return first_failure(s, e);
    return err_set(e, ERR_SYSTEM, "no thread could be started");
}

/* ---- against fifo ---- */

/* The run of the first arm named fifo at the same load; NULL: there is none. */
static const struct simulate_run *simulate_base(const struct simulate *s,
                                                const struct simulate_run *r)
{
    for (unsigned i = 0; i < s->n_runs; i++)
        if (s->runs[i].o.load == r->o.load && strcmp(s->runs[i].arm, "fifo") == 0)
            return &s->runs[i];
    return NULL;
}

double simulate_change(const struct simulate *s, const struct simulate_run *r)
{
    const struct simulate_run *base = simulate_base(s, r);
    if (base == NULL || base == r || base->result.all.mean_ms == 0)
        return (double)NAN;
    return r->result.all.mean_ms / base->result.all.mean_ms - 1;
}

double simulate_window_change(const struct simulate *s, const struct simulate_run *r)
{
    const struct simulate_run *base = simulate_base(s, r);
    double sum = 0;
    unsigned n = 0;
    if (base == NULL || base == r)
        return (double)NAN;
    for (unsigned w = 0; w < s->split.windows; w++) {
        double before = base->result.windows[w].all.mean_ms;
        if (before == 0)
            continue;
        sum += r->result.windows[w].all.mean_ms / before - 1;
        n++;
    }
    return n > 0 ? sum / n : (double)NAN;
}
