/* harbinger check: asks RabbitMQ as the configuration has it, and prints the verdict (docs/check.md). */
#include "check/judge.h"
#include "check/inquiry.h"
#include "cli/common/cli.h"
#include "cli/common/rabbit.h"
#include "cli/ops/commands.h"
#include "io/http/json.h"

#include <string.h>

#define ANSWER_FOR (180 * MONO_S) /* for all questions; each has its own limit */

const struct command_option cli_check_options[] = {
    RABBIT_OPTIONS,
    {"json", NULL, "one JSON object: findings, not_checked, rules"},
    {0},
};

/* ---- asking ---- */

struct outcome {
    bool done, lost;
};

static void on_done(void *ctx, bool lost)
{
    struct outcome *outcome = ctx;
    *outcome = (struct outcome){true, lost};
}

static bool collect(struct rabbit *r, struct evidence *e)
{
    struct outcome outcome = {0};
    struct inquiry *inquiry = NULL;
    struct inquiry_job job = {.link = r->link,
                              .evidence = e,
                              .topology = true,
                              .trials = INQUIRY_ALL_TRIALS,
                              .done = on_done,
                              .ctx = &outcome};
    bool done = management_new(r->base, r->conf, &job.management) == 0 &&
                inquiry_run(&job, &inquiry) == 0 && rabbit_run(r, &outcome.done, ANSWER_FOR);
    inquiry_free(inquiry);
    management_free(job.management);
    return done && !outcome.lost;
}

static void check(const struct conf *c, struct verdict *v)
{
    struct rabbit r;
    struct evidence e;
    evidence_init(&e, c);
    if (rabbit_open(&r, c) == 0 && collect(&r, &e))
        judge(&e, v);
    else if (r.why.code == ERR_REFUSED)
        verdict_found(
            v, "RabbitMQ",
            "put the user, password and virtual host that RabbitMQ has into amqp.uri (and "
            "amqp.password_file)",
            "%s", r.why.msg);
    else
        verdict_unseen(v, "RabbitMQ", r.why.code != 0 ? r.why.msg : "it did not answer");
    rabbit_close(&r);
    evidence_fini(&e);
}

/* ---- printing ---- */

/* One member of an entry, and the words before it. */
struct column {
    const char *before, *member;
};

static void print_entries(const json_t *entries, const struct column columns[3])
{
    for (size_t i = 0; i < json_array_size(entries); i++) {
        for (const struct column *c = columns; c < columns + 3 && c->member != NULL; c++) {
            const char *text =
                json_string_value(json_object_get(json_array_get(entries, i), c->member));
            if (text == NULL || text[0] == '\0')
                continue;
            fputs(c->before, stdout);
            cli_print_text(text, strlen(text), SIZE_MAX);
        }
        puts("");
    }
}

static void print(const struct verdict *v, const char *configuration)
{
    static const struct column finding[3] = {{"", "where"}, {": ", "what"}, {"; fix: ", "fix"}};
    static const struct column unseen[3] = {{"not checked: ", "what"}, {": ", "why"}};
    static const struct column rule[3] = {{"rule: ", "rule"}, {": ", "state"}, {": ", "detail"}};
    print_entries(v->findings, finding);
    print_entries(v->unseen, unseen);
    print_entries(v->rules, rule);
    if (!verdict_is_complete(v))
        printf("%s: the check is incomplete, and what was not checked can lose jobs\n",
               configuration);
    else if (json_array_size(v->findings) == 0)
        printf("%s: nothing wrong found\n", configuration);
}

static void print_json(const struct verdict *v, const char *configuration)
{
    json_t *all = json_pack("{s:o}", "configuration", text_json(configuration));
    json_t *members = verdict_json(v);
    json_object_update(all, members);
    json_dumpf(all, stdout, JSON_INDENT(2));
    puts("");
    json_decref(members);
    json_decref(all);
}

int cli_check(struct args *w)
{
    struct conf conf;
    struct conf_errors errors = {0};
    struct verdict v;
    const char *configuration = conf_find(args_text(w, "config", NULL), CONF_USUAL_PATH);
    if (w->n_operands > 0)
        return args_usage(w, "unexpected argument '%s'", w->operands[0]);
    if (configuration == NULL)
        configuration = "built-in defaults";
    verdict_init(&v);
    int r = rabbit_conf(w, true, &conf, &errors);
    if (r == 0) {
        check(&conf, &v);
        conf_fini(&conf);
    }
    for (size_t i = 0; i < errors.n && i < CONF_MAX_ERRORS; i++)
        verdict_found(&v, "configuration", "", "%s", errors.line[i]);
    if (r < 0 && errors.n == 0)
        verdict_unseen(&v, "configuration", err_name(r));
    if (args_given(w, "json"))
        print_json(&v, configuration);
    else
        print(&v, configuration);
    int code = json_array_size(v.findings) > 0 ? CLI_FAILED
               : verdict_is_complete(&v)       ? CLI_OK
                                               : CLI_UNREACHABLE;
    verdict_fini(&v);
    return code;
}
