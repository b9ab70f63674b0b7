#include "cli/ops/check.h"
#include "cli/ops/commands.h"

#include "cli/common/cli.h"
#include "cli/common/rabbit.h"
#include "io/http/json.h"

#include <stdarg.h>
#include <string.h>

const struct command_option cli_check_options[] = {
    RABBIT_OPTIONS,
    {"json", NULL, "one JSON object: findings, not_checked"},
    {0},
};

static void append(json_t *to, const char *a, const char *a_text, const char *b, const char *b_text,
                   const char *fix)
{
    json_t *one = json_object();
    json_object_set_new(one, a, text_json(a_text));
    json_object_set_new(one, b, text_json(b_text));
    if (fix != NULL)
        json_object_set_new(one, "fix", json_string(fix));
    json_array_append_new(to, one);
}

void check_found(struct check *c, const char *where, const char *fix, const char *what, ...)
{
    char text[700];
    va_list ap;
    va_start(ap, what);
    vsnprintf(text, sizeof text, what, ap);
    va_end(ap);
    append(c->findings, "where", where, "what", text, fix);
}

void check_unseen(struct check *c, const char *what, const char *why)
{
    append(c->unseen, "what", what, "why", why, NULL);
}

static void print_word(const json_t *of, const char *before, const char *member)
{
    const char *text = json_string_value(json_object_get(of, member));
    if (text == NULL || text[0] == '\0')
        return;
    fputs(before, stdout);
    cli_print_text(text, strlen(text), SIZE_MAX);
}

static void print(const struct check *c, const char *configuration)
{
    size_t i;
    const json_t *one;
    json_array_foreach(c->findings, i, one)
    {
        print_word(one, "", "where");
        print_word(one, ": ", "what");
        print_word(one, "; fix: ", "fix");
        puts("");
    }
    json_array_foreach(c->unseen, i, one)
    {
        print_word(one, "not checked: ", "what");
        print_word(one, ": ", "why");
        puts("");
    }
    if (json_array_size(c->findings) == 0)
        printf("%s: nothing wrong found%s\n", configuration,
               json_array_size(c->unseen) > 0 ? " in what was checked" : "");
}

static void print_json(const struct check *c, const char *configuration)
{
    json_t *all = json_pack("{s:o, s:O, s:O}", "configuration", text_json(configuration),
                            "findings", c->findings, "not_checked", c->unseen);
    json_dumpf(all, stdout, JSON_INDENT(2));
    puts("");
    json_decref(all);
}

/* "FILE:3:5: what is wrong" as a finding of its own. */
static void take_errors(struct check *c, const struct conf_errors *errors)
{
    for (size_t i = 0; i < errors->n && i < CONF_MAX_ERRORS; i++)
        check_found(c, "configuration", "", "%s", errors->line[i]);
}

int cli_check(struct args *w)
{
    struct check c = {0};
    struct conf_errors errors = {0};
    const char *configuration = conf_find(args_text(w, "config", NULL), CONF_USUAL_PATH);
    if (w->n_operands > 0)
        return args_usage(w, "unexpected argument '%s'", w->operands[0]);
    if (configuration == NULL)
        configuration = "built-in defaults";
    c.findings = json_array();
    c.unseen = json_array();
    if (rabbit_conf(w, true, &c.conf, &errors) == 0) {
        check_rabbit(&c);
        conf_fini(&c.conf);
    }
    take_errors(&c, &errors);
    if (args_given(w, "json"))
        print_json(&c, configuration);
    else
        print(&c, configuration);
    int code = json_array_size(c.findings) > 0 ? CLI_FAILED
               : json_array_size(c.unseen) > 0 ? CLI_UNREACHABLE
                                               : CLI_OK;
    json_decref(c.findings);
    json_decref(c.unseen);
    return code;
}
