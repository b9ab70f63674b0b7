/* The options of the paper's studies. Each study is a script in scripts/lab, which checks the values. */
#include "cli/lab/commands.h"

#define STUDY_OPTIONS                                               \
    {"queue", "NAME", "the queue, if the recording has several"},   \
        {"vhost", "NAME", "the vhost of that queue"},               \
    {                                                               \
        "json", NULL, "print one JSON object instead of the tables" \
    }

const struct command_option cli_lab_learners_options[] = {
    {"learners", "NAME[,NAME]...", "compare only these with the baselines [all]"},
    {"jobs", "N", "use the latest N jobs of JOBS [20000]"},
    {"delay-ms", "MS", "learn each duration this long after its job has ended [0]"},
    {"seeds", "N[,N]...", "seeds of the generated workloads [11,22,33,44,55]"},
    STUDY_OPTIONS,
    {0},
};

const struct command_option cli_lab_paper_options[] = {{0}};

const struct command_option cli_lab_signal_options[] = {
    {"size", "FIELD[,FIELD]...", "a job's size is the first of these fields that it has [size]"},
    {"jobs", "N", "use the latest N jobs of JOBS [200000], or run N handlers [6000]"},
    {"seed", "N", "seed of the generated jobs [101]"},
    STUDY_OPTIONS,
    {0},
};

const struct command_option cli_lab_simcheck_options[] = {
    {"uri", "URI",
     "the RabbitMQ to use; its queues *lab.prodflow* are deleted and created [a private node]"},
    {"out", "DIR", "where results go; finished runs there are kept [simcheck-results]"},
    {"arms", "ARM[,ARM]...", "compare only these with FIFO; 'help' lists them [all]"},
    {"workers", "N", "jobs that run at once [12]"},
    {"load", "X", "scale the arrivals to this worker utilization [0.95]"},
    {"seconds", "N", "how long jobs arrive in each run [25]"},
    {"history", "SHARE",
     "fraction of the jobs that only trains the predictor, before the run [0.1]"},
    {"speed", "X", "divide all durations by X [1]"},
    {"late-ms", "MS", "discard a run if more than 1 % of its jobs were sent this late [10]"},
    {"seed", "N", "seed of the generated jobs [11]"},
    STUDY_OPTIONS,
    {0},
};
