#include "check/verdict.h"

#include "io/http/json.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void verdict_init(struct verdict *v)
{
    *v = (struct verdict){.findings = json_array(), .unseen = json_array(), .rules = json_array()};
    v->incomplete = v->findings == NULL || v->unseen == NULL || v->rules == NULL;
}

void verdict_fini(struct verdict *v)
{
    json_decref(v->findings);
    json_decref(v->unseen);
    json_decref(v->rules);
    *v = (struct verdict){0};
}

static void append(struct verdict *v, json_t *to, json_t *entry)
{
    if (json_array_append_new(to, entry) < 0)
        v->incomplete = true;
}

void verdict_found(struct verdict *v, const char *where, const char *fix, const char *what, ...)
{
    char text[700];
    va_list ap;
    va_start(ap, what);
    vsnprintf(text, sizeof text, what, ap);
    va_end(ap);
    append(v, v->findings,
           json_pack("{s:o, s:o, s:o}", "where", text_json(where), "what", text_json(text), "fix",
                     text_json(fix)));
}

void verdict_blame(struct verdict *v, const char *rule)
{
    json_t *latest = json_array_get(v->findings, json_array_size(v->findings) - 1);
    if (json_object_set_new(latest, "rule", json_string(rule)) < 0)
        v->incomplete = true;
}

void verdict_unseen(struct verdict *v, const char *what, const char *why)
{
    append(v, v->unseen, json_pack("{s:o, s:o}", "what", text_json(what), "why", text_json(why)));
}

void verdict_rule(struct verdict *v, const char *rule, enum rule_state state, const char *detail)
{
    static const char *const names[] = {[RULE_KEPT] = "kept",
                                        [RULE_LIMITED] = "kept with a limit",
                                        [RULE_STEPPED_ASIDE] = "stepped aside",
                                        [RULE_NOT_KEPT] = "not kept"};
    append(v, v->rules,
           json_pack("{s:o, s:s, s:o}", "rule", text_json(rule), "state", names[state], "detail",
                     text_json(detail)));
}

bool verdict_blames(const struct verdict *v, const char *rule)
{
    for (size_t i = 0; i < json_array_size(v->findings); i++) {
        const char *own =
            json_string_value(json_object_get(json_array_get(v->findings, i), "rule"));
        if (own != NULL && strcmp(own, rule) == 0)
            return true;
    }
    return false;
}

bool verdict_is_complete(const struct verdict *v)
{
    return !v->incomplete && json_array_size(v->unseen) == 0;
}

json_t *verdict_json(const struct verdict *v)
{
    return json_pack("{s:O, s:O, s:O}", "findings", v->findings, "not_checked", v->unseen, "rules",
                     v->rules);
}
