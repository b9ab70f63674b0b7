/* An experiment's criteria and gates on runs that were measured, as many as there are. */
#include "lab/experiment/lab.h"

#include <jansson.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- which runs there are ---- */

static int find_runs(struct lab_judged *j, const char *dir, struct err *e)
{
    char pattern[4096];
    size_t n = 0;
    for (const char *p = dir; *p != '\0' && n < sizeof pattern / 2; p++) {
        if (strchr("*?[\\", *p) != NULL)
            pattern[n++] = '\\';
        pattern[n++] = *p;
    }
    snprintf(pattern + n, sizeof pattern - n, "/seed-*/*/run.json");
    if (glob(pattern, 0, NULL, &j->found) == 0)
        return 0;
    return err_set(e, ERR_INVALID,
                   "%s: there is no finished run of harbinger lab prodflow or replay", dir);
}

/* The folder of found run i, whose last parts are its seed and, returned, its arm. */
static const char *folder_of(const struct lab_judged *j, size_t i, char folder[4096],
                             uint64_t *seed)
{
    snprintf(folder, 4096, "%s", j->found.gl_pathv[i]);
    *strrchr(folder, '/') = '\0';
    const char *arm = strrchr(folder, '/') + 1;
    const char *dash = memrchr(folder, '-', (size_t)(arm - folder)); /* of seed-N */
    *seed = strtoull(dash + 1, NULL, 10);
    return arm;
}

static unsigned place_of_seed(const struct lab_experiment *x, uint64_t seed)
{
    unsigned s = 0;
    while (s < x->n_seeds && x->seeds[s] != seed)
        s++;
    return s;
}

static int take_seeds(struct lab_judged *j, struct err *e)
{
    struct lab_experiment *x = &j->x;
    char folder[4096];
    uint64_t seed;
    x->n_seeds = 0;
    for (size_t i = 0; i < j->found.gl_pathc; i++) {
        (void)folder_of(j, i, folder, &seed);
        unsigned s = place_of_seed(x, seed);
        if (s == LAB_SEEDS_MAX)
            return err_set(e, ERR_INVALID, "%s: more than %d seeds", folder, LAB_SEEDS_MAX);
        if (s == x->n_seeds)
            x->seeds[x->n_seeds++] = seed;
    }
    if (x->by_window && x->n_seeds > 1)
        return err_set(e, ERR_INVALID, "%s: with windows as units there is one seed", x->name);
    return 0;
}

/* ---- their figures ---- */

static int make_places(struct lab_judged *j, struct err *e)
{
    for (unsigned s = 0; s < j->x.n_seeds; s++) {
        struct simulate *all = &j->seeds[s];
        all->keys = &j->x.keys;
        all->input.name = j->x.name;
        all->n_arms = all->n_runs = j->lab.n_specs;
        all->n_loads = 1;
        all->runs = calloc(all->n_runs, sizeof all->runs[0]);
        if (all->runs == NULL)
            return err_set(e, ERR_NOMEM, "no memory for %u runs", all->n_runs);
        for (unsigned a = 0; a < all->n_arms; a++) {
            all->arms[a] = all->runs[a].arm = j->lab.specs[a];
            all->runs[a].o = j->x.options;
        }
    }
    return 0;
}

/* As the runs say; all have the same, for no folder mixes flows. */
static void take_options(struct lab_judged *j)
{
    json_t *run = json_load_file(j->found.gl_pathv[0], 0, NULL);
    json_int_t workers = json_integer_value(json_object_get(run, "workers"));
    if (workers > 0 && workers <= UINT32_MAX)
        j->x.options.workers = (uint32_t)workers;
    j->x.loads[0] = j->x.options.load = json_number_value(json_object_get(run, "load"));
    json_decref(run);
}

/* Those whose arm the criteria name. */
static int read_runs(struct lab_judged *j, struct err *e)
{
    char folder[4096];
    uint64_t seed;
    take_options(j);
    int code = make_places(j, e);
    for (size_t i = 0; code == 0 && i < j->found.gl_pathc; i++) {
        const char *name = folder_of(j, i, folder, &seed);
        struct simulate *all = &j->seeds[place_of_seed(&j->x, seed)];
        unsigned arm = 0;
        while (arm < all->n_arms && strcmp(all->arms[arm], name) != 0)
            arm++;
        if (arm == all->n_arms)
            continue;
        code = lab_read_run(folder, &j->x, &all->runs[arm].result, &all->info, e);
        j->lab.info = all->info;
    }
    return code;
}

/* ---- all of it ---- */

int lab_judge_folder(struct lab_judged *j, const char *dir, struct err *e)
{
    j->lab.x = &j->x;
    int code = find_runs(j, dir, e);
    if (code == 0)
        code = take_seeds(j, e);
    if (code == 0)
        code = lab_begin(&j->lab, e);
    if (code == 0)
        code = read_runs(j, e);
    for (unsigned s = 0; code == 0 && s < j->x.n_seeds; s++)
        lab_take(&j->lab, &j->seeds[s], s);
    return code == 0 ? lab_judge(&j->lab, e) : code;
}

void lab_judged_fini(struct lab_judged *j)
{
    for (unsigned s = 0; s < LAB_SEEDS_MAX; s++)
        simulate_fini(&j->seeds[s]);
    globfree(&j->found);
    lab_fini(&j->lab);
    lab_experiment_fini(&j->x);
}
