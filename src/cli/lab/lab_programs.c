/*
 * The commands of harbinger lab that are programs of their own: scripts that are installed beside this one, start servers,
 * and measure or plot. Here are their options, for help and completion.
 */
#include "cli/common/cli.h"
#include "cli/lab/commands.h"

#include <libgen.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- running them ---- */

/* The scripts are in libexec/harbinger, beside this program's folder. In a build folder that is a link to scripts/lab. */
static bool find(const char *name, char *out, size_t size)
{
    char self[4096];
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    if (n <= 0)
        return false;
    self[n] = '\0';
    if (setenv("HARBINGER_CLI", self, 1) < 0)
        return false;
    int length = snprintf(out, size, "%s/../libexec/harbinger/%s", dirname(self), name);
    return length > 0 && (size_t)length < size && access(out, X_OK) == 0;
}

/* Becomes the program, argv[0] being its name; argv ends with NULL. Returns only when it cannot: the exit code, with the
 * reason said. HARBINGER_CLI in its environment is this program's path, beside which others are. */
static int run(const char *const argv[])
{
    char path[4096 + 64];
    struct err e;
    if (!find(argv[0], path, sizeof path)) {
        err_set(&e, ERR_SYSTEM,
                "%s is missing from libexec/harbinger: install the package harbinger-lab", argv[0]);
        return cli_failed(&e);
    }
    execv(path, (char *const *)(uintptr_t)argv); /* it changes nothing (POSIX) */
    return cli_failed_file(path);
}

static const struct lab_program {
    const char *command, *name;
    int n_operands; /* at most */
} programs[] = {
    {"lab cost", "lab-cost", 0},         {"lab hol", "lab-hol", 0},
    {"lab learners", "lab-learners", 1}, {"lab paper", "lab-paper", LAB_MOST_OPERANDS},
    {"lab prodflow", "lab-prodflow", 0}, {"lab replay", "lab-replay", 1},
    {"lab signal", "lab-signal", 1},     {"lab simcheck", "lab-simcheck", 1},
};

/* Passes the options and operands on as they came: what they may be is the program's to say. */
int cli_lab_program(struct args *w)
{
    const struct lab_program *program = programs;
    while (strcmp(program->command, w->command->name) != 0)
        program++;
    char words[ARGS_OPTIONS_MAX][32];
    const char *argv[2 * ARGS_OPTIONS_MAX + LAB_MOST_OPERANDS + 3] = {program->name};
    int n = 1;
    if (w->n_operands > program->n_operands)
        return args_usage(w, "unexpected argument '%s'", w->operands[program->n_operands]);
    for (int i = 0; w->command->options[i].name != NULL; i++) {
        if (w->values[i] == NULL)
            continue;
        snprintf(words[i], sizeof words[i], "--%s", w->command->options[i].name);
        argv[n++] = words[i];
        if (w->command->options[i].arg != NULL)
            argv[n++] = w->values[i];
    }
    if (w->n_operands > 0)
        argv[n++] = "--";
    for (int i = 0; i < w->n_operands; i++)
        argv[n++] = w->operands[i];
    return run(argv);
}

/* ---- the commands ---- */

const struct command_option cli_lab_cost_options[] = {
    {"uri", "URI",
     "the RabbitMQ to use; its queues *lab.prodflow* are deleted and created [a private node]"},
    {"out", "DIR", "where results go; finished runs there are kept [cost-results]"},
    {"arms", "ARM[,ARM]...", "the arms to run; 'help' lists them [all]"},
    {"rates", "N[,N]...", "offered rates, in messages per second [500,2000,5000,20000]"},
    {"seeds", "N[,N]...", "repetitions [1,2,3,4,5]"},
    {"seconds", "N", "length of the run at each rate [30]"},
    {"workers", "N", "number of worker processes [4]"},
    {0},
};

const struct command_option cli_lab_hol_options[] = {
    {"uri", "URI",
     "the RabbitMQ to use; its queues *lab.hol* are deleted and created [a private node]"},
    {"out", "FOLDER", "where the files go [hol-results]"},
    {"arms", "ARM[,ARM]...",
     "the arms to run: A, B, C, D-static, D-learned, D-equal, D-proxy, B-mixed, C-mixed [all]"},
    {"quick", NULL, "send only a tenth of the messages"},
    {"burst", NULL, "send the OTPs all at once instead of 4 ms apart"},
    {"service-ms", "NUMBER",
     "duration of a message in the arms where both kinds take equally long [0.5]"},
    {"policy", "NAME", "Harbinger's policy: paper or sept [paper; sept in D-proxy]"},
    {0},
};

const struct command_option cli_lab_prodflow_options[] = {
    {"uri", "URI",
     "the RabbitMQ to use; its queues *lab.prodflow* are deleted and created [a private node]"},
    {"out", "DIR", "where results go; finished runs there are kept [prodflow-results]"},
    {"arms", "ARM[,ARM]...", "the arms to run; 'help' lists them [all]"},
    {"seeds", "N[,N]...", "the seeds to run [11,22,33,44,55]"},
    {"in-order", NULL, "run the arms in the given order for every seed, instead of rotating them"},
    {"seconds", "N", "how long jobs arrive in each run [300]"},
    {"rate-scale", "X", "multiply the base arrival rates by X in all arms [1.8]"},
    {"workers", "N", "number of worker processes [4]"},
    {0},
};

const struct command_option cli_lab_replay_options[] = {
    {"uri", "URI",
     "the RabbitMQ to use; its queues *lab.prodflow* are deleted and created [a private node]"},
    {"out", "DIR", "where results go; finished runs there are kept [replay-results]"},
    {"arms", "ARM[,ARM]...", "the arms to run; 'help' lists them [the first five]"},
    {"workers", "N", "number of jobs that run at once [64]"},
    {"load", "X", "scale the arrivals to this worker utilization; 0 leaves them unchanged [0.8]"},
    {"seconds", "N", "how long jobs arrive in each run [1200]"},
    {"history", "SHARE",
     "fraction of the trace that only trains the predictor, before the run [0.5]"},
    {"speed", "X", "divide all times by X [1]"},
    {"late-ms", "MS", "discard a run if more than 1 % of its jobs were sent this late [10]"},
    {"seed", "N", "seed of the trace that is generated if no TRACE is given [1]"},
    {0},
};

const struct command_option cli_lab_report_options[] = {
    {"out", "FILE", "the HTML file to write [DIR/report.html]"},
    {0},
};

int cli_lab_report(struct args *w)
{
    char page[4096];
    if (w->n_operands != 1)
        return args_usage(w, "name one folder that 'harbinger lab run --out' has written");
    int n = snprintf(page, sizeof page, "%s/report.html", w->operands[0]);
    if (n < 0 || (size_t)n >= sizeof page)
        return args_usage(w, "the folder's name is too long");
    const char *argv[] = {"lab-report", w->operands[0], args_text(w, "out", page), NULL};
    return run(argv);
}
