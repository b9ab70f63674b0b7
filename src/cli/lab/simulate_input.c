/* harbinger simulate: where the jobs come from, and what its keys mean. */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/lab/simulate.h"
#include "cli/lab/trace.h"

#include <string.h>
#include <sys/stat.h>

/* ---- the trace ---- */

/* KIND:SEED */
int simulate_input_generate(const struct args *w, struct simulate_input *in, const char *what)
{
    const char *colon = strchr(what, ':');
    char kind[32];
    uint64_t seed = 1;
    size_t n = colon != NULL ? (size_t)(colon - what) : strlen(what);
    if (n >= sizeof kind ||
        (colon != NULL && num_parse_u64(colon + 1, strlen(colon + 1), &seed) < 0))
        return args_usage(w, "--generate: '%s' is not of the form KIND:SEED", what);
    memcpy(kind, what, n);
    kind[n] = '\0';
    *in = (struct simulate_input){0};
    trace_set_init(&in->set);
    in->name = what;
    in->has_history = strcmp(kind, "serverless") == 0;
    return cli_trace_from_seed(w, kind, seed, &in->set);
}

/* Each run reads a stored trace for itself, so that it need not fit into memory. */
static bool is_stored_trace(const char *path, bool *has_tenants)
{
    struct stat st;
    struct trace_reader *r;
    struct err e;
    if (strcmp(path, "-") == 0 || stat(path, &st) < 0 || !S_ISREG(st.st_mode) ||
        trace_open(&r, path, &e) < 0)
        return false;
    *has_tenants = trace_allows_tenants(r);
    trace_close(r);
    return true;
}

static int load(const struct args *w, struct simulate_input *in)
{
    struct rows rows;
    int code = cli_trace_load(w, &in->set, &rows);
    if (code == CLI_OK)
        cli_trace_print_rows(stderr, &rows);
    in->most_running = rows.most_running;
    in->is_worker_log = code == CLI_OK && rows.is_worker_log;
    return code;
}

int simulate_input_open(const struct args *w, struct simulate_input *in)
{
    const char *what = args_text(w, "generate", NULL), *load_option = cli_trace_load_option(w);
    *in = (struct simulate_input){0};
    trace_set_init(&in->set);
    if (w->n_operands > 1)
        return args_usage(w, TRACE_ONE_FILE, w->operands[1]);
    if ((what != NULL) == (w->n_operands == 1))
        return args_usage(w, "give either a FILE or --generate KIND:SEED");
    if (what != NULL && load_option != NULL)
        return args_usage(w, "--%s applies to a FILE, not to --generate", load_option);
    if (what != NULL)
        return simulate_input_generate(w, in, what);
    in->name = w->operands[0];
    in->has_history = true;
    if (load_option != NULL || !is_stored_trace(in->name, &in->file_has_tenants))
        return load(w, in);
    in->path = in->name;
    return CLI_OK;
}

/* ---- keys with a meaning ---- */

/* NAME=KEY,KEY */
static int take_group(struct simulate_keys *k, struct text keys)
{
    struct text given = text_cut(&keys, '=');
    char name[SIMULATE_GROUP_BYTES] = "";
    if (keys.p == NULL || given.n == 0 || given.n >= sizeof name)
        return ERR_INVALID;
    memcpy(name, given.p, given.n);
    int r = 0;
    while (r == 0 && keys.n > 0)
        r = simulate_keys_group(k, name, text_cut(&keys, ','));
    return r;
}

/* Groups between semicolons. */
static int take_groups(const struct args *w, struct simulate_keys *k, const char *all)
{
    for (size_t n; *all != '\0'; all += n + (all[n] == ';')) {
        n = strcspn(all, ";");
        int r = take_group(k, (struct text){all, n});
        if (r == ERR_NOMEM)
            return cli_no_memory();
        if (r < 0)
            return args_usage(w,
                              "--group: '%s' is not of the form NAME=KEY,KEY;NAME=KEY: at most "
                              "%d groups, with names of at most %d bytes",
                              all, SIM_GROUPS - 1, SIMULATE_GROUP_BYTES - 1);
    }
    return CLI_OK;
}

int simulate_keys_read(const struct args *w, struct simulate_keys *k)
{
    const char *path = args_text(w, "map", NULL);
    const char *groups = args_text(w, "group", NULL);
    struct err e;
    simulate_keys_init(k);
    if (path != NULL && simulate_keys_load(k, path, &e) < 0)
        return cli_failed(&e);
    return groups != NULL ? take_groups(w, k, groups) : CLI_OK;
}
