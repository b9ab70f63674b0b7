/* harbinger check: asks RabbitMQ as the configuration has it, and prints the verdict (docs/reference/check.md). */
#include "check/judge.h"
#include "check/inquiry.h"
#include "check/warnings.h"
#include "cli/common/cli.h"
#include "cli/common/rabbit.h"
#include "cli/ops/check_hold.h"
#include "cli/ops/commands.h"
#include "io/http/json.h"

#include <string.h>

#define ANSWER_FOR (180 * MONO_S) /* for all questions; each has its own limit */

const struct command_option cli_check_options[] = {
    RABBIT_OPTIONS,
    {"json", NULL, "print one JSON object: findings, not_checked, rules, hold, warnings"},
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

/* RabbitMQ does not show whether a worker sends events, so this is only a warning, once for each vhost. The workers of a work
 * queue have the module for the sidecar, which turns the events on. */
static void propose_events(struct rabbit *r, const struct evidence *e, json_t *warnings)
{
    const struct conf *c = r->conf;
    if (c->celery.enable_events || e->probes[TRIAL_COUNT_WORK].n_consumers > 0)
        return;
    json_t *warning = json_pack(
        "{s:o, s:s, s:s}", "where", json_sprintf("vhost '%s'", c->vhost), "what",
        "Celery uses it, and by default only its task events tell how long tasks take", "fix",
        "set celery.enable_events: true, unless the workers have -E or call use_work_queue");
    bool is_new = true;
    for (size_t i = 0; i < json_array_size(warnings); i++)
        is_new = is_new && !json_equal(warning, json_array_get(warnings, i));
    if (is_new &&
        (strcmp(c->intake.queue, RABBIT_CELERY_QUEUE) == 0 || rabbit_has_celery_control(r)))
        (void)json_array_append(warnings, warning);
    json_decref(warning);
}

/* Returns whether RabbitMQ could be reached. */
static bool check(const struct conf *c, struct verdict *v, struct hold_report *hold)
{
    struct rabbit r;
    struct evidence e;
    evidence_init(&e, c);
    e.counts_spilled = true;
    bool is_collected = rabbit_open(&r, c) == 0 && collect(&r, &e);
    if (is_collected)
        judge(&e, v);
    else if (r.why.code == ERR_REFUSED)
        verdict_found(
            v, "RabbitMQ",
            "correct the user, password and virtual host in amqp.uri (and amqp.password_file)",
            "%s", r.why.msg);
    else
        verdict_unseen(v, "RabbitMQ", r.why.code != 0 ? r.why.msg : "it did not answer");
    bool reached = r.up || r.why.code == ERR_REFUSED;
    if (is_collected) {
        propose_events(&r, &e, hold->warnings);
        hold_report_add(hold, &r);
    }
    rabbit_close(&r);
    evidence_fini(&e);
    return reached;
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

static void print(const struct verdict *v)
{
    static const struct column finding[3] = {{"", "where"}, {": ", "what"}, {"; fix: ", "fix"}};
    static const struct column unseen[3] = {{"not checked: ", "what"}, {": ", "why"}};
    static const struct column rule[3] = {{"rule: ", "rule"}, {": ", "state"}, {": ", "detail"}};
    print_entries(v->findings, finding);
    print_entries(v->unseen, unseen);
    print_entries(v->rules, rule);
}

static void print_conclusion(const struct verdict *v, const char *configuration)
{
    if (!verdict_is_complete(v))
        printf("%s: %sthe check is incomplete; each \"not checked\" line says what it needs\n",
               configuration, json_array_size(v->findings) == 0 ? "no finding so far, but " : "");
    else if (json_array_size(v->findings) == 0)
        printf("%s: nothing wrong found\n", configuration);
}

static void print_warnings(const json_t *warnings)
{
    static const struct column warning[3] = {
        {"warning: ", "where"}, {": ", "what"}, {"; fix: ", "fix"}};
    print_entries(warnings, warning);
}

static void print_json(const struct verdict *v, json_t *hold, json_t *warnings,
                       const char *configuration)
{
    json_t *all = json_pack("{s:o}", "configuration", text_json(configuration));
    json_t *members = verdict_json(v);
    json_object_update(all, members);
    json_object_set(all, "hold", hold);
    json_object_set(all, "warnings", warnings);
    json_dumpf(all, stdout, JSON_INDENT(2));
    puts("");
    json_decref(members);
    json_decref(all);
}

/* ---- the command ---- */

static void add_entries(struct verdict *all, json_t *to, json_t *entries,
                        const struct chosen_queue *q)
{
    for (size_t i = 0; q != NULL && i < json_array_size(entries); i++) {
        json_object_set_new(json_array_get(entries, i), "vhost", text_json(q->vhost));
        json_object_set_new(json_array_get(entries, i), "queue", text_json(q->name));
    }
    all->incomplete |= json_array_extend(to, entries) < 0;
}

/* Moves a verdict into `all`, and prints it unless JSON is wanted. `q` is the listed queue that it is about,
 * or NULL. */
static void report(const struct args *w, struct verdict *v, const struct chosen_queue *q,
                   struct verdict *all)
{
    size_t n =
        json_array_size(v->findings) + json_array_size(v->unseen) + json_array_size(v->rules);
    if (!args_given(w, "json")) {
        if (q != NULL) {
            queue_print(q);
            puts(n > 0 ? ":" : ": ok");
        }
        print(v);
        if (q != NULL && n > 0)
            puts("");
    }
    add_entries(all, all->findings, v->findings, q);
    add_entries(all, all->unseen, v->unseen, q);
    add_entries(all, all->rules, v->rules, q);
    all->incomplete |= v->incomplete;
    verdict_fini(v);
}

static void note_errors(int r, const struct conf_errors *errors, struct verdict *v)
{
    for (size_t i = 0; i < errors->n && i < CONF_MAX_ERRORS; i++)
        verdict_found(v, "configuration", "", "%s", errors->line[i]);
    if (r < 0 && errors->n == 0)
        verdict_unseen(v, "configuration", err_name(r));
}

/* Returns false if RabbitMQ could not be reached. */
static bool check_queue(const struct args *w, const struct conf *c, const struct chosen_queue *q,
                        struct verdict *all, struct hold_report *hold)
{
    struct conf own;
    struct conf_errors errors = {0};
    struct verdict v;
    verdict_init(&v);
    int r = conf_for_queue(c, q->entry, q->vhost, q->name, &own, &errors);
    note_errors(r, &errors, &v);
    bool reached = r < 0 || check(&own, &v, hold);
    conf_fini(&own);
    report(w, &v, q->entry != NULL ? q : NULL, all);
    return reached;
}

/* What concerns no single queue goes to `general`. Returns CLI_OK, or an exit code after printing the reason. */
static int check_queues(const struct args *w, const struct conf *c, struct verdict *general,
                        struct verdict *all, struct hold_report *hold)
{
    struct queue_choice choice;
    int code = queue_choose(w, c, &choice);
    size_t n_checked = 0;
    for (bool reached = code == CLI_OK; reached && n_checked < choice.n; n_checked++)
        reached = check_queue(w, c, &choice.v[n_checked], all, hold);
    if (n_checked < choice.n)
        verdict_unseen(general, "the other queues", "RabbitMQ cannot be reached");
    if (choice.omits_globs)
        verdict_unseen(general, "the queues that only a match entry covers",
                       "name one with --queue");
    queue_choice_fini(&choice);
    return code;
}

/* Warnings do not change the exit code, because a firewall may protect the port, and a bypass may be meant. */
static int conclude(const struct args *w, const struct verdict *all, const struct hold_report *hold,
                    json_t *warnings)
{
    const char *configuration = config_file(w);
    if (configuration == NULL)
        configuration = "built-in defaults";
    if (json_array_extend(warnings, hold->warnings) < 0)
        return cli_no_memory();
    if (args_given(w, "json")) {
        print_json(all, hold->states, warnings, configuration);
    } else {
        hold_report_print(hold);
        print_warnings(warnings);
        print_conclusion(all, configuration);
    }
    return json_array_size(all->findings) > 0 ? CLI_FAILED
           : verdict_is_complete(all)         ? CLI_OK
                                              : CLI_UNREACHABLE;
}

int cli_check(struct args *w)
{
    struct conf conf;
    struct conf_errors errors = {0};
    struct verdict general, all;
    struct hold_report hold;
    if (w->n_operands > 0)
        return args_usage(w, "unexpected argument '%s'", w->operands[0]);
    verdict_init(&general);
    verdict_init(&all);
    hold_report_init(&hold, &conf);
    int r = rabbit_conf(w, true, &conf, &errors);
    note_errors(r, &errors, &general);
    int code = r == 0 ? check_queues(w, &conf, &general, &all, &hold) : CLI_OK;
    if (code == CLI_OK) {
        json_t *warnings = r == 0 ? warnings_json(&conf) : json_array();
        report(w, &general, NULL, &all);
        code = warnings != NULL ? conclude(w, &all, &hold, warnings) : cli_no_memory();
        json_decref(warnings);
    }
    hold_report_fini(&hold);
    verdict_fini(&general);
    verdict_fini(&all);
    conf_fini(&conf);
    return code;
}
