/* harbinger lab judge: an experiment's criteria and gates on runs that were measured, as many as there are. */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/lab/lab.h"
#include "cli/lab/trace.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

const struct command_option cli_lab_judge_options[] = {
    {"json", NULL, "print one JSON object instead of the tables"},
    {"out", "DIR", "where to save the figures for 'harbinger lab report' [the runs' folder]"},
    {0},
};

/* ---- a table of the arms ---- */

static void print_cell(const char *text)
{
    printf(" %12s", text);
}

/* The median over the seeds that have it. */
static void print_median(const struct lab_judged *j, unsigned arm, const char *of, size_t offset)
{
    double values[LAB_SEEDS_MAX] = {0};
    char text[32];
    unsigned n = 0;
    for (unsigned s = 0; s < j->x.n_seeds; s++) {
        const struct sim_figures *f = lab_figures(&j->x, of, &j->seeds[s].runs[arm].result, -1);
        if (f != NULL && f->n > 0)
            memcpy(&values[n++], (const char *)f + offset, sizeof values[0]);
    }
    qsort(values, n, sizeof values[0], num_compare_doubles);
    print_cell(n > 0 ? simulate_in_words((values[(n - 1) / 2] + values[n / 2]) / 2, text) : "-");
}

static double mean_of(const struct sim_result *r)
{
    return r->all.mean_ms;
}

/* In proportion to the time that handlers took; 0 where they have next to nothing to do. */
static double load_of(const struct sim_result *r)
{
    return r->utilisation >= 0.01 ? r->utilisation * (double)r->ended_at : 0;
}

/* The mean of a figure's changes against `base`, over the seeds that both arms have. */
static void print_change(const struct lab_judged *j, unsigned arm, const char *base,
                         double (*of)(const struct sim_result *r))
{
    char text[32] = "-";
    double sum = 0;
    unsigned n = 0, b = 0;
    while (b < j->lab.n_specs && strcmp(j->lab.specs[b], base) != 0)
        b++;
    for (unsigned s = 0; s < j->x.n_seeds && b < j->lab.n_specs && b != arm; s++) {
        double x = of(&j->seeds[s].runs[arm].result), y = of(&j->seeds[s].runs[b].result);
        if (x > 0 && y > 0) {
            sum += x / y - 1;
            n++;
        }
    }
    double percent = n > 0 ? 100 * sum / n : 0;
    if (n > 0) /* no "-0.0" */
        snprintf(text, sizeof text, "%+.1f %%", fabs(percent) < 0.05 ? 0 : percent);
    print_cell(text);
}

static void print_arm(const struct lab_judged *j, unsigned arm)
{
    const struct simulate_keys *keys = &j->x.keys;
    unsigned n = 0;
    for (unsigned s = 0; s < j->x.n_seeds; s++)
        n += j->seeds[s].runs[arm].result.all.n > 0;
    if (n == 0)
        return;
    printf("%-30s %5u", j->lab.specs[arm], n);
    print_median(j, arm, "all", offsetof(struct sim_figures, mean_ms));
    print_change(j, arm, j->x.criteria[0].base, mean_of);
    print_change(j, arm, j->x.criteria[0].base, load_of);
    print_median(j, arm, "all", offsetof(struct sim_figures, p50_ms));
    print_median(j, arm, "all", offsetof(struct sim_figures, p99_ms));
    for (unsigned g = 1; g <= keys->n_groups; g++) {
        print_median(j, arm, keys->group_names[g], offsetof(struct sim_figures, p50_ms));
        print_median(j, arm, keys->group_names[g], offsetof(struct sim_figures, max_wait_ms));
    }
    puts("");
}

static void print_arms(const struct lab_judged *j)
{
    const struct simulate_keys *keys = &j->x.keys;
    char text[SIMULATE_GROUP_BYTES + 8];
    printf("%-30s %5s %12s %12s %12s %12s %12s", "arm", "seeds", "mean", "change", "load", "p50",
           "p99");
    for (unsigned g = 1; g <= keys->n_groups; g++) {
        snprintf(text, sizeof text, "%s p50", keys->group_names[g]);
        print_cell(text);
        snprintf(text, sizeof text, "%s wait", keys->group_names[g]);
        print_cell(text);
    }
    puts("");
    for (unsigned a = 0; a < j->lab.n_specs; a++)
        print_arm(j, a);
    printf("Each figure is the median over the seeds; wait is the longest wait. change and load "
           "compare the mean latency and the handlers' time with %s, seed by seed.\n\n",
           j->x.criteria[0].base);
}

/* ---- all of it ---- */

static int save(struct lab_judged *j, const char *dir)
{
    int code = lab_save_begin(dir);
    for (unsigned s = 0; code == CLI_OK && s < j->x.n_seeds; s++)
        code = lab_save_runs(&j->lab, dir, s, &j->seeds[s]);
    return code == CLI_OK ? lab_save(&j->lab, dir) : code;
}

static int judge(const struct args *w, struct lab_judged *j)
{
    struct err e = {0};
    if (lab_experiment_read(&j->x, w->operands[0], &e) < 0)
        return cli_failed(&e);
    if (!j->x.measured)
        return args_usage(w, "this experiment is simulated; run it with 'harbinger lab run'");
    if (lab_judge_folder(j, w->operands[1], &e) < 0)
        return cli_failed(&e);
    int code = save(j, args_text(w, "out", w->operands[1]));
    if (code != CLI_OK)
        return code;
    if (args_given(w, "json"))
        return cli_trace_print_json(lab_json(&j->lab));
    print_arms(j);
    return lab_print_tables(&j->lab);
}

int cli_lab_judge(struct args *w)
{
    if (w->n_operands != 2)
        return args_usage(w, "name the experiment's file and the folder of its runs");
    struct lab_judged *j = calloc(1, sizeof *j);
    if (j == NULL)
        return cli_no_memory();
    int code = judge(w, j);
    lab_judged_fini(j);
    free(j);
    return code;
}
