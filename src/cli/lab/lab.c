/* harbinger lab run: an experiment, its criteria with their intervals, its gates, its sweep. */
#include "cli/lab/lab.h"

#include "cli/common/cli.h"
#include "cli/lab/trace.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const struct command_option cli_lab_run_options[] = {
    {"threads", "N", "number of parallel runs [one per core]"},
    {"json", NULL, "print one JSON object instead of the tables"},
    {"out", "DIR", "save the results in DIR, for 'harbinger lab report'"},
    {0},
};

/* ---- runs ---- */

/* `what` is the input's name, as long as it is open. */
static int open_input(const struct args *w, const struct lab_experiment *x, unsigned seed,
                      char what[64], struct simulate_input *in)
{
    if (x->trace == NULL) {
        *in = (struct simulate_input){.path = w->operands[1], .name = w->operands[1]};
        trace_set_init(&in->set);
        return CLI_OK;
    }
    snprintf(what, 64, "%.31s:%" PRIu64, x->trace, x->seeds[seed]);
    return simulate_input_generate(w, in, what);
}

static int run_seed(const struct args *w, struct lab *lab, unsigned seed, unsigned n_threads)
{
    const struct lab_experiment *x = lab->x;
    struct simulate s = {.keys = &x->keys,
                         .split = x->split,
                         .n_arms = lab->n_specs,
                         .n_loads = x->n_loads,
                         .n_threads = n_threads};
    struct err e;
    memcpy(s.arms, lab->specs, sizeof s.arms);
    memcpy(s.loads, x->loads, sizeof s.loads);
    char what[64];
    int code = open_input(w, x, seed, what, &s.input);
    if (code == CLI_OK &&
        (simulate_make_runs(&s, &x->options, &e) < 0 || simulate_make_plan(&s, &e) < 0))
        code = cli_failed(&e);
    if (code == CLI_OK)
        code = simulate_run_shown(&s);
    if (code == CLI_OK) {
        lab_take(lab, &s, seed);
        lab->info = s.info;
        code = lab_save_runs(lab, args_text(w, "out", NULL), seed, &s);
    }
    simulate_fini(&s);
    simulate_input_fini(&s.input);
    return code;
}

/* ---- all of it ---- */

static int run(const struct args *w, struct lab *lab)
{
    uint64_t threads = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    struct err e;
    if (!args_number(w, "threads", 1, 1024, &threads))
        return CLI_USAGE;
    if (lab_begin(lab, &e) < 0)
        return cli_failed(&e);
    int code = lab_save_begin(args_text(w, "out", NULL));
    for (unsigned s = 0; code == CLI_OK && s < lab->x->n_seeds; s++)
        code = run_seed(w, lab, s, (unsigned)threads);
    if (code != CLI_OK)
        return code;
    if (lab_judge(lab, &e) < 0)
        return cli_failed(&e);
    code = lab_save(lab, args_text(w, "out", NULL));
    if (code != CLI_OK)
        return code;
    return args_given(w, "json") ? cli_trace_print_json(lab_json(lab)) : lab_print_tables(lab);
}

int cli_lab_run(struct args *w)
{
    struct lab_experiment *x = calloc(1, sizeof *x);
    struct lab lab = {.x = x};
    struct err e = {0};
    int code;
    if (w->n_operands < 1 || w->n_operands > 2)
        code = args_usage(
            w, "name the experiment's file, and a trace unless the experiment generates one");
    else if (x == NULL)
        code = cli_no_memory();
    else if (lab_experiment_read(x, w->operands[0], &e) < 0)
        code = cli_failed(&e);
    else if (x->measured)
        code = args_usage(
            w, "this experiment uses measured runs; evaluate it with 'harbinger lab judge'");
    else if ((x->trace == NULL) != (w->n_operands == 2))
        code = args_usage(w, x->trace == NULL ? "this experiment needs a trace's FILE"
                                              : "this experiment generates its trace");
    else
        code = run(w, &lab);
    lab_fini(&lab);
    if (x != NULL)
        lab_experiment_fini(x);
    free(x);
    return code;
}
