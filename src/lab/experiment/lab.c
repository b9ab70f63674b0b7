/* The values of an experiment's runs, and what its criteria and gates make of them. */
#include "lab/experiment/lab.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct sim_figures *lab_figures(const struct lab_experiment *x, const char *of,
                                      const struct sim_result *r, int window)
{
    static const char *const classes[SIM_CLASSES] = {"short", "medium", "long"};
    if (strcmp(of, "all") == 0)
        return window < 0 ? &r->all : &r->windows[window].all;
    for (unsigned c = 0; c < SIM_CLASSES; c++)
        if (strcmp(of, classes[c]) == 0)
            return window < 0 ? &r->by_class[c] : &r->windows[window].by_class[c];
    for (unsigned g = 1; window < 0 && g <= x->keys.n_groups; g++)
        if (strcmp(of, x->keys.group_names[g]) == 0)
            return &r->by_group[g];
    return NULL;
}

/* ---- arms of the variants ---- */

/* What the arm is called in a variant: fifo has no options that matter. */
static void spec_of(const struct lab_variant *v, const char *arm, char *out, size_t size)
{
    if (v->option == NULL || strcmp(arm, "fifo") == 0)
        snprintf(out, size, "%s", arm);
    else
        snprintf(out, size, "%s:%s=%s", arm, v->option, v->value);
}

static int add_spec(struct lab *lab, const struct lab_variant *v, const char *arm)
{
    char spec[256];
    spec_of(v, arm, spec, sizeof spec);
    for (unsigned i = 0; i < lab->n_specs; i++)
        if (strcmp(lab->specs[i], spec) == 0)
            return 0;
    if (lab->n_specs == SIMULATE_LIST_MAX)
        return ERR_INVALID;
    lab->specs[lab->n_specs] = strdup(spec);
    return lab->specs[lab->n_specs++] != NULL ? 0 : ERR_NOMEM;
}

static int add_specs(struct lab *lab, struct err *e)
{
    const struct lab_experiment *x = lab->x;
    for (unsigned v = 0; v < x->n_variants; v++)
        for (unsigned c = 0; c < x->n_criteria; c++)
            if (add_spec(lab, &x->variants[v], x->criteria[c].arm) < 0 ||
                add_spec(lab, &x->variants[v], x->criteria[c].base) < 0)
                return err_set(e, ERR_INVALID, "more than %d arms, or no memory for them",
                               SIMULATE_LIST_MAX);
    return 0;
}

/* ---- values ---- */

static const struct sim_result *result_of(const struct simulate *s, const struct lab_variant *v,
                                          const char *arm, unsigned load)
{
    char spec[256];
    spec_of(v, arm, spec, sizeof spec);
    for (unsigned i = 0; i < s->n_arms; i++)
        if (strcmp(s->arms[i], spec) == 0)
            return &s->runs[load * s->n_arms + i].result;
    return NULL;
}

/* NaN where there was nobody to measure. */
static double value_of(const struct lab *lab, const struct lab_criterion *c,
                       const struct sim_result *r, int window)
{
    bool is_there = r != NULL && window < (int)r->n_windows; /* an arm may not have been measured */
    const struct sim_figures *f = is_there ? lab_figures(lab->x, c->of, r, window) : NULL;
    double value = (double)NAN;
    if (f != NULL && f->n > 0)
        memcpy(&value, (const char *)f + c->offset, sizeof value);
    return value < c->floor_ms ? c->floor_ms : value;
}

static void take_criterion(struct lab *lab, const struct simulate *s, unsigned seed,
                           unsigned variant, unsigned criterion, unsigned load)
{
    const struct lab_experiment *x = lab->x;
    const struct lab_criterion *c = &x->criteria[criterion];
    const struct lab_variant *v = &x->variants[variant];
    const struct sim_result *arm = result_of(s, v, c->arm, load),
                            *base = result_of(s, v, c->base, load);
    size_t to = lab_place(lab, variant, criterion, load) * lab->n_units;
    unsigned n = x->by_window ? lab->n_units : 1;
    for (unsigned u = 0; u < n; u++) {
        int window = x->by_window ? (int)u : -1;
        lab->arms[to + seed + u] = value_of(lab, c, arm, window);
        lab->bases[to + seed + u] = value_of(lab, c, base, window);
    }
}

void lab_take(struct lab *lab, const struct simulate *s, unsigned seed)
{
    const struct lab_experiment *x = lab->x;
    for (unsigned v = 0; v < x->n_variants; v++)
        for (unsigned c = 0; c < x->n_criteria; c++)
            for (unsigned load = 0; load < x->n_loads; load++)
                take_criterion(lab, s, seed, v, c, load);
}

/* Measured runs come one by one, and a log may have no jobs for most of the time: what counts are
 * the units that both arms have. How many pairs are left; none where they do not fill a block. */
static unsigned drop_missing(double *arms, double *bases, unsigned n, unsigned block)
{
    unsigned left = 0;
    for (unsigned i = 0; i < n; i++) {
        if (isnan(arms[i]) || isnan(bases[i]))
            continue;
        arms[left] = arms[i];
        bases[left++] = bases[i];
    }
    return left >= block ? left : 0;
}

int lab_judge(struct lab *lab, struct err *e)
{
    const struct lab_experiment *x = lab->x;
    size_t n = lab_place(lab, x->n_variants, 0, 0);
    double arms[SIM_WINDOWS_MAX], bases[SIM_WINDOWS_MAX];
    for (size_t i = 0; i < n; i++) {
        const struct lab_criterion *c = &x->criteria[i / x->n_loads % x->n_criteria];
        unsigned units = lab->n_units;
        memcpy(arms, lab->arms + i * units, units * sizeof arms[0]);
        memcpy(bases, lab->bases + i * units, units * sizeof bases[0]);
        if (x->measured)
            units = drop_missing(arms, bases, units, x->bootstrap.block);
        if (stats_judge(&c->c, arms, bases, units, &x->bootstrap, &lab->verdicts[i]) < 0)
            return err_set(e, ERR_INVALID, "%s: the interval's options do not fit %u units",
                           x->name, lab->n_units);
    }
    return 0;
}

/* ---- gates ---- */

bool lab_gate_passes(const struct lab *lab, const struct lab_gate *g, unsigned variant,
                     unsigned load)
{
    bool passes = true;
    for (unsigned i = 0; i < g->n; i++)
        passes &= lab->verdicts[lab_place(lab, variant, g->criteria[i], load)].status == STATS_PASS;
    return passes;
}

bool lab_gate_open(const struct lab *lab, const struct lab_gate *g, unsigned variant, unsigned load)
{
    bool open = false;
    for (unsigned i = 0; lab->x->measured && i < g->n; i++) {
        enum stats_status s = lab->verdicts[lab_place(lab, variant, g->criteria[i], load)].status;
        if (s == STATS_FAIL)
            return false;
        open |= s == STATS_INSUFFICIENT;
    }
    return open;
}

/* ---- life ---- */

int lab_begin(struct lab *lab, struct err *e)
{
    int code = add_specs(lab, e);
    if (code < 0)
        return code;
    lab->n_units = lab->x->by_window ? lab->x->split.windows : lab->x->n_seeds;
    size_t n = lab_place(lab, lab->x->n_variants, 0, 0);
    if (n > 0 && lab->n_units > 0) {
        lab->arms = calloc(n * lab->n_units, sizeof lab->arms[0]);
        lab->bases = calloc(n * lab->n_units, sizeof lab->bases[0]);
        lab->verdicts = calloc(n, sizeof lab->verdicts[0]);
    }
    if (lab->arms != NULL && lab->bases != NULL && lab->verdicts != NULL)
        return 0;
    err_set(e, ERR_NOMEM, "no memory for the values");
    return ERR_NOMEM;
}

void lab_fini(struct lab *lab)
{
    for (unsigned i = 0; i < lab->n_specs; i++)
        free(lab->specs[i]);
    free(lab->arms);
    free(lab->bases);
    free(lab->verdicts);
}
