#include "check/settings.h"

#include "base/hash.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *text_or_empty(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

/* The API takes the policies from the queue's statistics, so a new queue has none for a few seconds. It
 * writes an empty definition as an array in some versions. */
static json_t *policy_of(const json_t *answer)
{
    json_t *definition = json_object_get(answer, "effective_policy_definition");
    return json_is_object(definition) || json_is_array(definition) ? json_incref(definition) : NULL;
}

bool settings_of_answer(const json_t *answer, struct server_version v, struct settings *out)
{
    json_t *arguments = json_object_get(answer, "arguments");
    *out = (struct settings){0};
    if (!json_is_object(arguments) && !json_is_array(arguments))
        return false;
    *out = (struct settings){
        .version = v,
        .type = queue_type_named(text_of(text_or_empty(json_object_get(answer, "type")))),
        .arguments = json_incref(arguments),
        .policy = policy_of(answer),
        .consumers = json_incref(json_object_get(answer, "consumer_details")),
        .node = json_incref(json_object_get(answer, "node")),
        .transient = json_is_false(json_object_get(answer, "durable")),
        .auto_delete = json_is_true(json_object_get(answer, "auto_delete")),
        .exclusive = json_is_true(json_object_get(answer, "exclusive")),
    };
    return true;
}

static json_t *value_of(const struct shape *shape, const struct shape_extra *x)
{
    return x->kind == SHAPE_TEXT   ? json_string_nocheck(shape_text(shape, x))
           : x->kind == SHAPE_BOOL ? json_boolean(x->number != 0)
                                   : json_integer((json_int_t)x->number);
}

bool settings_of_shape(enum topology_queue_type type, const struct shape *shape,
                       struct server_version v, struct settings *out)
{
    *out = (struct settings){.version = v,
                             .type = type,
                             .arguments = json_object(),
                             .transient = shape->transient,
                             .auto_delete = shape->auto_delete};
    bool ok = out->arguments != NULL;
    for (size_t i = 0; ok && i < shape->n_extra; i++)
        ok = json_object_set_new_nocheck(out->arguments, shape->extra[i].name,
                                         value_of(shape, &shape->extra[i])) == 0;
    if (!ok)
        settings_fini(out);
    return ok;
}

void settings_fini(struct settings *s)
{
    json_decref(s->arguments);
    json_decref(s->policy);
    json_decref(s->consumers);
    json_decref(s->node);
    *s = (struct settings){0};
}

static bool argument_wins(const struct settings *s, const char *name, const json_t *argument,
                          const json_t *policy)
{
    if (argument == NULL || policy == NULL)
        return argument != NULL;
    if (!json_is_integer(argument) || !json_is_integer(policy))
        return s->type != TOPOLOGY_QUORUM ||
               (strcmp(name, "overflow") != 0 && strcmp(name, "delayed-retry-type") != 0);
    json_int_t a = json_integer_value(argument), p = json_integer_value(policy);
    bool one_is_unlimited = (a < 0 || p < 0) && strcmp(name, "delivery-limit") == 0 &&
                            server_version_at_least(s->version, 4, 0);
    return one_is_unlimited ? a >= p : a <= p;
}

static const json_t *applied(const struct settings *s, const char *name, bool *is_argument)
{
    char full_name[64];
    snprintf(full_name, sizeof full_name, "x-%s", name);
    const json_t *argument = json_object_get(s->arguments, full_name);
    const json_t *policy = json_object_get(s->policy, name);
    *is_argument = argument_wins(s, name, argument, policy);
    return *is_argument ? argument : policy;
}

struct setting settings_get(const struct settings *s, const char *name)
{
    bool is_argument;
    char number[24] = "";
    struct setting out = {.value = applied(s, name, &is_argument)};
    if (out.value == NULL)
        return out;
    if (json_is_integer(out.value))
        snprintf(number, sizeof number, " %" JSON_INTEGER_FORMAT, json_integer_value(out.value));
    const char *text = text_or_empty(out.value);
    snprintf(out.words, sizeof out.words, "%s%s%s%s%.255s%s", is_argument ? "x-" : "", name, number,
             text[0] != '\0' ? " " : "", text, is_argument ? "" : " by a policy");
    return out;
}

const char *settings_text(const struct settings *s, const char *name)
{
    bool is_argument;
    return text_or_empty(applied(s, name, &is_argument));
}

/* ---- facts ---- */

static void add_number(const struct settings *s, const char *full_name, bool may_be_negative,
                       struct shape *shape)
{
    bool is_argument;
    const json_t *value = applied(s, full_name + 2, &is_argument);
    if (json_is_integer(value) && (may_be_negative || json_integer_value(value) >= 0))
        shape_add(shape, full_name, NULL, json_integer_value(value));
}

static void add_text(const struct settings *s, const char *full_name, struct shape *shape)
{
    bool is_argument;
    const json_t *value = applied(s, full_name + 2, &is_argument);
    if (json_is_string(value))
        shape_add(shape, full_name, json_string_value(value), 0);
}

static bool is_by_policy(const struct settings *s, const char *full_name)
{
    bool is_argument;
    return applied(s, full_name + 2, &is_argument) != NULL && !is_argument;
}

static uint64_t digest_of_text(const char *text)
{
    return text != NULL ? hash_bytes(&(struct hash_seed){0}, text, strlen(text)) | 1 : 0;
}

static uint64_t digest_of(const json_t *policy)
{
    char *text = json_object_size(policy) > 0 ? json_dumps(policy, JSON_SORT_KEYS) : NULL;
    uint64_t digest = digest_of_text(text);
    free(text);
    return digest;
}

/* The settings become the arguments of an equivalent queue, so that one function derives all facts. */
struct queue_facts settings_facts(const struct settings *s)
{
    static const char *const numbers[] = {
        "x-message-ttl",  "x-max-length", "x-max-length-bytes", "x-consumer-timeout",
        "x-max-priority", "x-expires",    RETRY_DELAY_MIN,      RETRY_DELAY_MAX};
    struct shape shape;
    shape_init(&shape);
    shape.auto_delete = s->auto_delete;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        add_number(s, numbers[i], false, &shape);
    /* A policy's delivery limit matches classic queues too, which ignore it. */
    if (s->type != TOPOLOGY_CLASSIC)
        add_number(s, "x-delivery-limit", true, &shape);
    add_text(s, SHAPE_DEAD_LETTER_EXCHANGE, &shape);
    add_text(s, SHAPE_DEAD_LETTER_KEY, &shape);
    add_text(s, SHAPE_DEAD_LETTER_STRATEGY, &shape);
    add_text(s, "x-overflow", &shape);
    add_text(s, RETRY_DELAY_TYPE, &shape);
    if (json_is_true(json_object_get(s->arguments, "x-single-active-consumer")))
        shape_add_flag(&shape, "x-single-active-consumer");
    struct queue_facts facts = queue_facts_of(s->type, &shape);
    const json_t *ttl = json_object_get(s->arguments, "x-message-ttl");
    facts.ttl_argument_ms = (struct queue_number){json_is_integer(ttl), json_integer_value(ttl)};
    facts.dead_letters_by_policy =
        is_by_policy(s, SHAPE_DEAD_LETTER_EXCHANGE) || is_by_policy(s, SHAPE_DEAD_LETTER_KEY);
    facts.delivery_limit_by_policy = is_by_policy(s, "x-delivery-limit");
    facts.overflow_by_policy = is_by_policy(s, "x-overflow");
    facts.policy_digest = digest_of(s->policy);
    facts.node_digest = digest_of_text(json_string_value(s->node));
    facts.is_mirrored = s->type == TOPOLOGY_CLASSIC &&
                        json_object_get(s->policy, "ha-mode") != NULL &&
                        !server_version_at_least(s->version, 4, 0);
    facts.exclusive = s->exclusive;
    facts.arguments_known = s->arguments != NULL;
    facts.policies_known = s->policy != NULL;
    return facts;
}
