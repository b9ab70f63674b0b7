/* harbinger simulate: what would Harbinger do to these jobs? */
#include "cli/lab/simulate.h"

#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/common/queue_choice.h"
#include "cli/lab/recorded.h"
#include "cli/lab/trace.h"
#include "lab/sim/arms.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const struct command_option cli_simulate_options[] = {
    {"generate", "KIND[:SEED]",
     "instead of reading FILE, generate a trace as 'harbinger trace generate KIND' does"},
    {"config", "FILE", "harbingerd's configuration, for the arm daemon [its defaults]", 'c'},
    QUEUE_OPTIONS,
    {"arms", "ARM[,ARM]...",
     "the arms to compare; 'help' lists them [fifo,daemon, and daemon with a reserve or "
     "fair share if it can have them]"},
    {"load", "X[,X]...", "scale the arrivals to this worker utilization [unchanged]"},
    {"workers", "N",
     "number of jobs that run at once [as in the log; else for a load of 0.8; 64 with --load]"},
    {"prefetch", "N", "jobs that each worker takes at a time [1]"},
    {"queue-type", "TYPE",
     "the intake's type: 'classic', or 'quorum', whose window does not grow [classic]"},
    {"body-bytes", "SIZE",
     "body size of every job, for the window's byte limit [the trace's sizes]"},
    {"history", "SHARE",
     "fraction of the trace that only trains the predictor [0.5; 0 with --generate]"},
    {"split", "BY", "measure the history and the windows by 'rows' or by 'time' [time]"},
    {"windows", "N", "split the rest of the trace into N parts, and report each one [7]"},
    {"set", "NAME=VALUE[,NAME=VALUE]...", "set options of the daemon's configuration for all arms"},
    {"map", "FILE", "the levels for the arm static, as lines KEY: LEVEL"},
    {"group", "NAME=KEY[,KEY]...[;...]", "also report totals for these groups of keys"},
    {"max-waiting", "N", "give up when more than N jobs wait [5000000]"},
    {"seed", "N", "seed of the arm random [2026]"},
    {"threads", "N", "number of parallel runs [one per core]"},
    {"json", NULL, "print one JSON object instead of the table"},
    {"csv", NULL, "print a CSV row for each run and each part of it"},
    {"log", "FILE", "write every decision to FILE; needs a single arm and load"},
    TRACE_LOAD_OPTIONS,
    {0},
};

/* ---- lists ---- */

/* The number of parts between commas, or 0 if there are too many or one is empty. */
static unsigned count_parts(const char *list)
{
    unsigned n = 0;
    do {
        size_t length = strcspn(list, ",");
        if (length == 0 || ++n > SIMULATE_LIST_MAX)
            return 0;
        list += length;
    } while (*list++ == ',');
    return n;
}

static int take_loads(const struct args *w, struct simulate *s)
{
    struct text list = text_of(args_text(w, "load", NULL));
    s->n_loads = list.p != NULL ? count_parts(list.p) : 1;
    if (s->n_loads == 0)
        return args_usage(w, "--load: expected 1 to %d numbers, separated by commas",
                          SIMULATE_LIST_MAX);
    for (double *load = s->loads; list.n > 0; load++) {
        struct text part = text_cut(&list, ',');
        if (num_parse_double(part.p, part.n, load) < 0 || *load <= 0 || *load > 10)
            return args_usage(w, "--load: '%.*s' is not a number above 0 and at most 10",
                              (int)part.n, part.p);
    }
    return CLI_OK;
}

static bool has_daemon_arm(const struct simulate *s)
{
    for (unsigned i = 0; i < s->n_arms; i++)
        if (daemon_arm_is(s->arms[i]))
            return true;
    return false;
}

static bool is_simulator_option(struct text name)
{
    for (size_t i = 0; sim_option_name(i) != NULL; i++)
        if (text_is(name, sim_option_name(i)))
            return true;
    return false;
}

/* The arm daemon reads --set for itself, and knows more options than the other arms. */
static int take_settings(const struct args *w, const struct simulate *s, struct sim_options *o)
{
    struct text list = text_of(s->settings);
    if (list.p != NULL && count_parts(list.p) == 0)
        return args_usage(w, "--set: expected 1 to %d of NAME=VALUE, separated by commas",
                          SIMULATE_LIST_MAX);
    while (list.n > 0) {
        struct err e;
        struct text value = text_cut(&list, ','), name = text_cut(&value, '=');
        if (value.p == NULL)
            return args_usage(w, "--set: '%.*s' is not of the form NAME=VALUE", (int)name.n,
                              name.p);
        if (sim_option_set(o, name, value, &e) == 0)
            continue;
        if (!daemon_arm_knows(name) || is_simulator_option(name))
            return args_usage(w, "--set: %s", e.msg);
        if (!has_daemon_arm(s))
            return args_usage(w, "--set: %.*s applies only to the arm daemon; add that to --arms",
                              (int)name.n, name.p);
    }
    return CLI_OK;
}

static int print_arms(void)
{
    printf("%-20s %s\n", DAEMON_ARM, "harbingerd with --config, or with its defaults");
    for (const struct sim_arm *a = sim_arms; a->name != NULL; a++)
        printf("%-20s %s\n", a->name, a->help);
    puts("\nTo change an arm's options, write ARM:NAME=VALUE[:NAME=VALUE]..., with weights as "
         "8/3/1:");
    for (size_t i = 0; sim_option_name(i) != NULL; i++)
        printf("%s%s", i == 0 ? "" : i % 4 == 0 ? ",\n" : ", ", sim_option_name(i));
    puts("\nThe arm daemon also takes every option of the configuration.");
    return CLI_OK;
}

/* ---- the plan of runs ---- */

static int take_split(const struct args *w, struct simulate *s)
{
    const char *by = args_text(w, "split", "time");
    const char *history = args_text(w, "history", NULL);
    uint64_t windows = 7;
    if (strcmp(by, "rows") != 0 && strcmp(by, "time") != 0)
        return args_usage(w, "--split: '%s' is neither rows nor time", by);
    if (!args_number(w, "windows", 1, SIM_WINDOWS_MAX, &windows))
        return CLI_USAGE;
    s->split.by = s->split.windows_by = strcmp(by, "rows") == 0 ? SIM_BY_ROWS : SIM_BY_TIME;
    s->split.windows = (unsigned)windows;
    s->split.history = s->input.has_history ? 0.5 : 0;
    if (history != NULL && (num_parse_double(history, strlen(history), &s->split.history) < 0 ||
                            s->split.history < 0 || s->split.history > 0.9))
        return args_usage(w, "--history: '%s' is not a share from 0 to 0.9", history);
    return CLI_OK;
}

/* A flag that stands for an option of the simulator. */
static bool take_flag(const struct args *w, const char *flag, const char *option,
                      const char *expected, struct sim_options *o)
{
    const char *value = args_text(w, flag, NULL);
    struct err e;
    if (value == NULL || sim_option_set(o, text_of(option), text_of(value), &e) == 0)
        return true;
    (void)args_usage(w, "--%s: '%s' is not %s", flag, value, expected);
    return false;
}

static int take_base(const struct args *w, const struct simulate *s, struct sim_options *o)
{
    uint64_t workers = o->workers, seed = 2026, most = o->broker.max_messages, prefetch = 1;
    if (!args_number(w, "workers", 1, 1000000, &workers) ||
        !args_number(w, "prefetch", 1, SIM_PREFETCH_MAX, &prefetch) ||
        !take_flag(w, "queue-type", "queue_type", "classic or quorum", o) ||
        !take_flag(w, "body-bytes", "body_bytes", "a size such as 64KiB", o) ||
        !args_number(w, "seed", 0, INT64_MAX, &seed) ||
        !args_number(w, "max-waiting", 1, 1000000000, &most))
        return CLI_USAGE;
    o->workers = (uint32_t)workers;
    o->prefetch = (uint32_t)prefetch;
    o->seed = seed;
    o->broker.max_messages = most;
    return take_settings(w, s, o);
}

/* ---- the log ---- */

static int open_log(const struct args *w, struct simulate *s)
{
    const char *path = args_text(w, "log", NULL);
    if (path == NULL)
        return CLI_OK;
    if (s->n_runs != 1)
        return args_usage(w, "--log needs a single run: give one arm and one load");
    FILE *log = fopen(path, "we");
    if (log == NULL)
        return cli_failed_file(path);
    simulate_log_begin(log);
    s->decided = simulate_log;
    s->log = log;
    return CLI_OK;
}

static int close_log(const struct args *w, const struct simulate *s)
{
    FILE *log = s->log;
    if (log == NULL)
        return CLI_OK;
    bool failed = ferror(log) != 0;
    if (fclose(log) == 0 && !failed)
        return CLI_OK;
    return cli_failed_file(args_text(w, "log", ""));
}

/* ---- all of it ---- */

static void show_progress(const struct simulate_progress *p)
{
    fprintf(stderr, "\rharbinger: %u of %u runs, %.0f %%", p->n_ended, p->n_runs, p->share * 100);
    if (p->share > 0.01)
        fprintf(stderr, ", %.0f s left", p->spent_s / p->share - p->spent_s);
    fputs("\033[K", stderr);
}

int simulate_run_shown(struct simulate *s)
{
    struct err e;
    bool shows = isatty(STDERR_FILENO) == 1;
    s->progress = shows ? show_progress : NULL;
    int code = simulate_run_all(s, &e);
    if (shows)
        fputs("\r\033[K", stderr);
    return code < 0 ? cli_failed(&e) : CLI_OK;
}

static int print_results(const struct args *w, const struct simulate *s)
{
    if (args_given(w, "json"))
        return cli_trace_print_json(simulate_json(s));
    return args_given(w, "csv") ? simulate_print_csv(s) : simulate_print_table(s);
}

/* Without --arms, the reserve is shown beside a daemon that could have one. Wrong options are reported later. */
static void offer_reserve(struct simulate *s, const struct sim_options *base)
{
    struct sim_options o = *base;
    struct err e;
    struct conf *c = daemon_arm_apply(&o, s->conf, s->settings, DAEMON_ARM, &e);
    if (c != NULL && o.reserve == 0 && sim_can_reserve(&o) && o.prefetch == 1)
        s->arms[s->n_arms++] = DAEMON_ARM ":sept.reserve=auto";
    daemon_arm_free(c);
}

/* Without --arms, a trace with tenants shows the daemon with and without fair share. The runs are made again, because
 * the trace is opened only after the arms have been checked. */
static int offer_fair_share(struct simulate *s, struct sim_options *base)
{
    const struct simulate_run *fifo = &s->runs[0], *daemon = &s->runs[1];
    struct err e;
    bool has_tenants = s->input.file_has_tenants || s->input.set.tenants.n > 0;
    if (!has_tenants || daemon->o.router != SIM_FLOW ||
        (daemon->o.by_priorities && conf_obstacle_to_tiers(daemon->conf) != NULL))
        return CLI_OK;
    s->arms[s->n_arms++] = daemon->o.fair ? DAEMON_ARM ":fair=false" : DAEMON_ARM ":fair=true";
    base->intake.body_bytes = fifo->o.intake.body_bytes; /* a recording may have set it */
    simulate_fini(s);
    return simulate_make_runs(s, base, &e) < 0 ? cli_failed(&e) : CLI_OK;
}

/* `arms` is a copy of the list, which is cut in place. */
static int read_options(const struct args *w, struct simulate *s, char *arms,
                        struct simulate_keys *keys)
{
    struct sim_options base;
    uint64_t threads = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    sim_options_init(&base);
    if (args_given(w, "json") && args_given(w, "csv"))
        return args_usage(w, "give either --json or --csv");
    if (!args_number(w, "threads", 1, 1024, &threads))
        return CLI_USAGE;
    s->n_threads = (unsigned)threads;
    s->n_arms = count_parts(arms);
    if (s->n_arms == 0)
        return args_usage(w, "--arms: expected 1 to %d arms, separated by commas",
                          SIMULATE_LIST_MAX);
    for (unsigned i = 0; i < s->n_arms; i++)
        s->arms[i] = strsep(&arms, ",");
    if (s->conf != NULL && !has_daemon_arm(s))
        fputs("harbinger: --config applies only to the arm daemon, which --arms does not name\n",
              stderr);
    int code = take_loads(w, s);
    if (code == CLI_OK)
        code = take_base(w, s, &base);
    if (code == CLI_OK && !args_given(w, "arms"))
        offer_reserve(s, &base);
    if (code == CLI_OK)
        code = simulate_keys_read(w, keys);
    struct err e;
    s->keys = keys;
    if (code == CLI_OK && simulate_make_runs(s, &base, &e) < 0)
        code = args_usage(w, "--arms: %s", e.msg);
    if (code == CLI_OK)
        code =
            cli_is_recording(w) ? cli_recording_to_input(w, s) : simulate_input_open(w, &s->input);
    if (code == CLI_OK && !args_given(w, "arms"))
        code = offer_fair_share(s, &base);
    return code == CLI_OK ? take_split(w, s) : code;
}

static int simulate(const struct args *w, struct simulate *s, char *arms,
                    struct simulate_keys *keys)
{
    struct err e;
    int code = read_options(w, s, arms, keys);
    if (code == CLI_OK && simulate_make_plan(s, &e) < 0)
        code = cli_failed(&e);
    if (code == CLI_OK && !args_given(w, "workers"))
        simulate_guess_workers(s);
    if (code == CLI_OK) {
        simulate_warn(s);
        code = open_log(w, s);
    }
    if (code == CLI_OK)
        code = simulate_run_shown(s);
    int closed = close_log(w, s);
    if (code == CLI_OK)
        code = closed;
    return code == CLI_OK ? print_results(w, s) : code;
}

static int simulate_with(const struct args *w, const struct conf *conf)
{
    struct simulate s = {
        .conf = conf, .settings = args_text(w, "set", NULL), .applies_limits = true};
    struct simulate_keys keys = {0};
    char *arms = strdup(args_text(w, "arms", "fifo," DAEMON_ARM));
    int code = arms != NULL ? simulate(w, &s, arms, &keys) : cli_no_memory();
    simulate_fini(&s);
    simulate_keys_fini(&keys);
    simulate_input_fini(&s.input);
    free(arms);
    return code;
}

/* Only a file that the user names is read, so that a command gives the same figures on every machine. */
int cli_simulate(struct args *w)
{
    struct conf conf;
    if (strcmp(args_text(w, "arms", ""), "help") == 0)
        return print_arms();
    if (!args_given(w, "config") && !cli_is_recording(w) &&
        (args_given(w, "queue") || args_given(w, "vhost")))
        return args_usage(w,
                          "--queue and --vhost choose a queue of --config FILE or of a recording");
    if (!args_given(w, "config"))
        return simulate_with(w, NULL);
    int code = queue_load_one(w, false, &conf);
    if (code != CLI_OK)
        return code;
    code = simulate_with(w, &conf);
    conf_fini(&conf);
    return code;
}
