/* harbingerd: command line, configuration, exit code. */
#include "base/err.h"
#include "base/num.h"
#include "config/conf.h"
#include "config/conf_doc.h"
#include "config/validate.h"
#include "daemon/admin/routes.h"
#include "daemon/daemon.h"
#include "daemon/sources.h"
#include "daemon/takeover.h"
#include "io/os/spawn.h"

#include <harbinger/version.h>

#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <unistd.h>

enum { EXIT_USAGE = 2, MAX_SETS = 64 };

enum action { RUN, CHECK, PRINT_CONFIG, PRINT_DEFAULTS, HELP, HELP_CONFIG, VERSION, USAGE };

struct arguments {
    enum action action;
    struct conf_from from;
    char *sets[MAX_SETS]; /* owned */
    char *name, *config;  /* for the successor's command line; `config` may be NULL */
    struct takeover_plan takeover;
};

static const char usage[] =
    "usage: harbingerd [-c FILE] [--set KEY=VALUE]... [--takeover | --check | --print-config]\n"
    "       harbingerd --print-defaults | --help | --help-config | --version\n";

static const char help[] =
    "\nA scheduler for RabbitMQ that learns how long each kind of job takes, and lets short jobs "
    "go first.\n"
    "With backend: sidecar, it republishes the jobs of an intake queue to a priority queue.\n"
    "With backend: proxy, it holds them and delivers them over AMQP or gRPC, and acks each job "
    "to\n"
    "RabbitMQ when a worker has acked it. Without rpc.durable, a restart loses jobs submitted over "
    "gRPC.\n\n"
    "  -c, --config FILE    read this YAML configuration; the default is " CONF_USUAL_PATH
    ",\n                       or else " SOURCES_LOCAL_PATH
    " unless --set or a variable sets an option\n"
    "      --set KEY=VALUE  override one option, e.g. --set mode=shadow; may be repeated\n"
    "      --takeover       take over the ports of the daemon at shutdown.takeover_socket\n"
    "      --check          check the configuration, report all errors, and exit\n"
    "      --print-config   print each option's value and its source, and exit\n"
    "      --print-defaults print the built-in configuration with its comments, and exit\n"
    "      --help-config    describe all options, and exit\n"
    "      --help, --version\n\n"
    "Environment variables, such as HARBINGER_AMQP_URI for amqp.uri, override the file. --set "
    "overrides both.\n"
    "Signals: SIGTERM and SIGINT finish the jobs in flight and exit; a second signal exits at "
    "once. SIGHUP\n"
    "reloads the configuration. SIGUSR2 starts a new process, which takes over.\n"
    "Exit status: 0 stopped on request, 1 failed while running, 2 usage or configuration error.\n";

/* Everybody on the machine can read the arguments of a process: its passwords go as soon as they are
 * known here. */
static bool keep_set(struct arguments *a, char *argument)
{
    char *kept = a->from.n_sets < MAX_SETS ? strdup(argument) : NULL;
    conf_hide_passwords(argument);
    if (kept == NULL) {
        fprintf(stderr, "harbingerd: more than %d --set\n", MAX_SETS);
        return false;
    }
    a->sets[a->from.n_sets++] = kept;
    return true;
}

static bool parse_descriptor(const char *text, int *out)
{
    uint64_t fd;
    if (num_parse_u64(text, strlen(text), &fd) < 0 || fd <= STDERR_FILENO || fd > INT_MAX)
        return false;
    *out = (int)fd;
    return true;
}

static struct arguments parse(int argc, char **argv)
{
    int action = RUN; /* getopt_long sets it for the options that choose one */
    const struct option options[] = {
        {"config", required_argument, NULL, 'c'},
        {"set", required_argument, NULL, 's'},
        {"takeover", no_argument, NULL, 't'},
        {"takeover-fd", required_argument, NULL, 'f'},
        {"check", no_argument, &action, CHECK},
        {"print-config", no_argument, &action, PRINT_CONFIG},
        {"print-defaults", no_argument, &action, PRINT_DEFAULTS},
        {"help", no_argument, NULL, 'h'},
        {"version", no_argument, &action, VERSION},
        {"help-config", no_argument, &action, HELP_CONFIG},
        {NULL, 0, NULL, 0},
    };
    struct arguments a = {.from = {.environment = environ}, .name = argv[0]};
    int c;
    while (action != USAGE && (c = getopt_long(argc, argv, "c:h", options, NULL)) != -1) {
        switch (c) {
        case 0: break;
        case 'c': a.from.path = a.config = optarg; break;
        case 't': a.takeover.is_wanted = true; break;
        case 'f':
            if (!parse_descriptor(optarg, &a.takeover.fd))
                action = USAGE;
            break;
        case 's':
            if (!keep_set(&a, optarg))
                action = USAGE;
            break;
        case 'h': action = HELP; break;
        default: action = USAGE;
        }
    }
    if (action != USAGE && optind < argc) {
        fprintf(stderr, "harbingerd: unexpected argument '%s'\n", argv[optind]);
        action = USAGE;
    }
    a.action = (enum action)action;
    return a;
}

/* Prints a text that is made from the built-in defaults. */
static int print_made(int (*make)(const struct conf *c, struct buf *out), const struct conf *c)
{
    struct buf out = {0};
    bool done =
        make(c, &out) == 0 && fwrite(out.p, 1, out.n, stdout) == out.n && fflush(stdout) == 0;
    buf_fini(&out);
    return done ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int print_defaults(int (*make)(const struct conf *c, struct buf *out))
{
    struct conf defaults;
    if (conf_init_defaults(&defaults) < 0)
        return EXIT_FAILURE;
    int status = print_made(make, &defaults);
    conf_fini(&defaults);
    return status;
}

/* A successor (SIGUSR2) does not look into the working directory, so that it reads what its predecessor has read. */
static void find_file(struct arguments *a)
{
    static char local[] = SOURCES_LOCAL_PATH;
    a->from.path = conf_find(a->from.path, CONF_USUAL_PATH);
    if (a->from.path == NULL && a->takeover.fd == 0 && sources_local_file_applies(&a->from))
        a->from.path = a->config = local;
}

/* Printing needs no secret. */
static int load(struct arguments *a, struct conf *c)
{
    struct conf_errors errors = {0};
    find_file(a);
    a->from.check = a->action == PRINT_CONFIG ? checks_addresses : sources_check;
    int r = sources_load(&a->from, c, &errors);
    for (size_t i = 0; i < errors.n && i < CONF_MAX_ERRORS; i++)
        fprintf(stderr, "%s\n", errors.line[i]);
    if (errors.n > CONF_MAX_ERRORS)
        fprintf(stderr, "... and %zu more errors\n", errors.n - CONF_MAX_ERRORS);
    return r;
}

/* Each AMQP worker takes two descriptors. Most systems begin with 1,024, for the sake of programs that
 * select(), and let others have more. */
static void take_all_descriptors(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

enum { MAX_SUCCESSOR_ARGUMENTS = 2 * MAX_SETS + 5 };

/* SIGUSR2 runs the path that this process was started with. An upgrade may have replaced that file, or a
 * symbolic link in its path. */
static struct takeover_plan plan_takeover(const struct arguments *a,
                                          char *out[MAX_SUCCESSOR_ARGUMENTS])
{
    static char config[] = "--config", set[] = "--set", fd[] = "--takeover-fd=3";
    static_assert(SPAWN_FD == 3, "the argument names it");
    size_t n = 0;
    out[n++] = a->name;
    if (a->config != NULL) {
        out[n++] = config;
        out[n++] = a->config;
    }
    for (size_t i = 0; i < a->from.n_sets; i++) {
        out[n++] = set;
        out[n++] = a->sets[i];
    }
    out[n++] = fd;
    out[n] = NULL;
    struct takeover_plan plan = a->takeover;
    plan.program = (const char *)getauxval(AT_EXECFN); // NOLINT(performance-no-int-to-ptr)
    plan.arguments = out;
    return plan;
}

static int run(const struct arguments *a, struct conf *c)
{
    struct err err = {0};
    char *successor[MAX_SUCCESSOR_ARGUMENTS];
    struct takeover_plan plan = plan_takeover(a, successor);
    take_all_descriptors();
    struct daemon *d = daemon_new(&a->from, c, &plan, &err);
    struct http *admin = NULL;
    if (d == NULL || admin_listen(d, &admin, &err) < 0) {
        daemon_free(d);
        fprintf(stderr, "harbingerd: %s\n", err.msg);
        return err.code == ERR_CONFIG ? EXIT_USAGE : EXIT_FAILURE;
    }
    int r = daemon_run(d);
    http_free(admin);
    daemon_free(d);
    if (r == 0)
        return EXIT_SUCCESS;
    return r == ERR_CONFIG ? EXIT_USAGE : EXIT_FAILURE;
}

static void tell_ignored(const struct arguments *a)
{
    const char *variable, *why_skipped = sources_why_skipped(&a->from);
    if (why_skipped != NULL)
        fprintf(stderr, SOURCES_LOCAL_PATH " is not read, because %s; -c reads it\n", why_skipped);
    for (size_t at = 0; (variable = conf_stray_variable(a->from.environment, &at)) != NULL;)
        fprintf(stderr, "%.*s: this variable matches no option and is ignored\n",
                (int)strcspn(variable, "="), variable);
}

static void print_entries(const struct conf *c)
{
    for (size_t i = 0; i < c->queues.n; i++) {
        const struct conf_entry *e = &c->queues.v[i];
        printf("  %s '%s' in vhost '%s'\n", e->name != NULL ? "queue" : "queues that match",
               e->name != NULL ? e->name : e->match, e->vhost);
    }
}

static int with_configuration(struct arguments *a)
{
    struct conf c;
    int r = load(a, &c);
    if (r == 0 && a->action == RUN)
        return run(a, &c);
    tell_ignored(a); /* it may explain an error; a running daemon logs these instead */
    if (r < 0)
        return EXIT_USAGE;
    int status = a->action == PRINT_CONFIG ? print_made(conf_print_origins, &c) : EXIT_SUCCESS;
    if (a->action == CHECK) {
        printf("%s: ok\n", a->from.path != NULL ? a->from.path : "the settings");
        print_entries(&c);
    }
    conf_fini(&c);
    return status;
}

static int act(struct arguments *a)
{
    switch (a->action) {
    case USAGE: fputs(usage, stderr); return EXIT_USAGE;
    case VERSION: puts("harbingerd " HARBINGER_VERSION); return EXIT_SUCCESS;
    case PRINT_DEFAULTS: return print_defaults(conf_print);
    case HELP:
        fputs(usage, stdout);
        fputs(help, stdout);
        return EXIT_SUCCESS;
    case HELP_CONFIG: return print_defaults(conf_doc_help);
    case RUN:
    case CHECK:
    case PRINT_CONFIG: break;
    }
    return with_configuration(a);
}

int main(int argc, char **argv)
{
    struct arguments a = parse(argc, argv);
    a.from.sets = (const char *const *)a.sets;
    int status = act(&a);
    for (size_t i = 0; i < a.from.n_sets; i++)
        free(a.sets[i]);
    return status;
}
