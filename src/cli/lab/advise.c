/* harbinger advise: which recorded fields would split the kinds, and what would that gain? */
#include "cli/lab/advise.h"

#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/common/queue_choice.h"
#include "cli/lab/recorded.h"
#include "cli/lab/trace.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { USUAL_JOBS = 200000, USUAL_SHOWN = 8 };

const struct command_option cli_advise_options[] = {
    {"config", "FILE", "the configuration that made the recording [the daemon's defaults]", 'c'},
    QUEUE_OPTIONS,
    {"workers", "N", "number of jobs that run at once [enough for a load of 0.8]"},
    {"load", "X[,X]...", "compress arrivals to these loads [0.7,0.8,0.9; none with --workers]"},
    {"jobs", "N", "use only the latest N jobs [200000]"},
    {"limit", "N", "list at most N kinds with their fields [8]"},
    {"threads", "N", "number of parallel simulations [one per core]"},
    {"json", NULL, "print one JSON object instead of text"},
    {0},
};

static int take_loads(const struct args *w, struct advise *a)
{
    for (const char *p = args_text(w, "load", NULL); p != NULL;) {
        size_t n = strcspn(p, ",");
        double load;
        if (a->n_loads == ADVISE_MAX_LOADS)
            return args_usage(w, "--load: at most %d numbers", ADVISE_MAX_LOADS);
        if (num_parse_double(p, n, &load) < 0 || load <= 0 || load > 10)
            return args_usage(w, "--load: '%.*s' is not a number above 0 and at most 10", (int)n,
                              p);
        a->loads[a->n_loads++] = load;
        p = p[n] == ',' ? p + n + 1 : NULL;
    }
    return CLI_OK;
}

static int take_options(const struct args *w, struct advise *a, uint64_t *n_jobs, uint64_t *shown)
{
    uint64_t workers = 0, threads = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    if (w->n_operands == 0)
        return args_usage(w, "name the recording: the folder of harbingerd's recorder.path");
    if (!args_number(w, "workers", 1, 1000000, &workers) ||
        !args_number(w, "jobs", ADVISE_LEAST_JOBS, UINT32_MAX, n_jobs) ||
        !args_number(w, "limit", 1, UINT32_MAX, shown) ||
        !args_number(w, "threads", 1, 1024, &threads))
        return CLI_USAGE;
    a->workers = (uint32_t)workers;
    a->n_threads = (unsigned)threads;
    return take_loads(w, a);
}

static int read_jobs(const struct args *w, uint64_t most, struct job_table *table,
                     struct rows *rows, struct recorded_name *queue)
{
    struct stat st;
    if (stat(w->operands[0], &st) == 0 && S_ISREG(st.st_mode) &&
        access(w->operands[0], R_OK) == 0 && !recording_is_at(w->operands[0])) {
        fprintf(stderr,
                "harbinger: %s is not a recording; name the folder of harbingerd's recorder.path\n",
                w->operands[0]);
        return CLI_FAILED;
    }
    int code = cli_recording_read(w, table, rows, queue);
    if (code != CLI_OK)
        return code;
    cli_trace_print_rows(stderr, rows);
    if (table->n >= ADVISE_LEAST_JOBS)
        return job_table_arrange(table, most) < 0 ? cli_no_memory() : CLI_OK;
    fprintf(stderr,
            "harbinger: advice needs at least %d jobs with a duration, and %s has %zu; record for "
            "longer\n",
            ADVISE_LEAST_JOBS, w->operands[0], table->n);
    return CLI_FAILED;
}

static int simulate(struct advise *a)
{
    struct err e;
    int code = cli_recording_size_column(a->table, a->conf, &a->size);
    return code == CLI_OK && advise_run(a, &e) < 0 ? cli_failed(&e) : code;
}

static int advise_with(const struct args *w, const struct conf *conf)
{
    struct job_table table = {0};
    struct advise a = {.table = &table, .conf = conf};
    struct recorded_name queue;
    struct rows rows;
    uint64_t n_jobs = USUAL_JOBS, shown = USUAL_SHOWN;
    int code = take_options(w, &a, &n_jobs, &shown);
    if (code == CLI_OK)
        code = read_jobs(w, n_jobs, &table, &rows, &queue);
    if (code == CLI_OK)
        code = simulate(&a);
    if (code == CLI_OK)
        code = args_given(w, "json") ? advise_print_json(&a, &queue, &rows)
                                     : advise_print_text(&a, &queue, shown);
    free(a.choices.v);
    job_table_fini(&table);
    return code;
}

/* As with simulate, only a configuration that the user names is read. */
int cli_advise(struct args *w)
{
    struct conf conf = {0};
    int code;
    if (args_given(w, "config"))
        code = queue_load_one(w, false, &conf);
    else
        code = conf_init_defaults(&conf) < 0 ? cli_no_memory() : CLI_OK;
    if (code == CLI_OK)
        code = advise_with(w, &conf);
    conf_fini(&conf);
    return code;
}
