#include "check/partition.h"

#include <string.h>

struct partition_walk {
    const struct check_facts *check_facts;
    struct partition_search result;
    const char *exchanges[PARTITION_MAX_EXCHANGES]; /* without repeats, the nearest first */
    size_t n_exchanges;
};

static const char *member(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static const json_t *answer_to(struct partition_walk *w, struct management_path question)
{
    const char *why;
    const json_t *answer = check_facts_answer(w->check_facts, question, &why);
    if (answer == NULL)
        w->result.gap = why;
    if (!w->result.has_question)
        w->result.has_question = check_facts_is_open(w->check_facts, question, &w->result.question);
    return answer;
}

static void add_exchange(struct partition_walk *w, const char *name)
{
    for (size_t i = 0; i < w->n_exchanges; i++)
        if (strcmp(w->exchanges[i], name) == 0)
            return;
    if (w->n_exchanges < PARTITION_MAX_EXCHANGES)
        w->exchanges[w->n_exchanges++] = name;
}

static void add_sources(struct partition_walk *w, struct management_path question)
{
    const json_t *bindings = answer_to(w, question);
    for (size_t i = 0; i < json_array_size(bindings); i++) {
        const char *source = member(json_array_get(bindings, i), "source");
        if (source[0] != '\0')
            add_exchange(w, source);
    }
}

/* An exchange of the plugin for delayed messages routes like the type in its argument. */
static const char *routing_type(const json_t *exchange)
{
    const char *type = member(exchange, "type");
    return strcmp(type, "x-delayed-message") == 0
               ? member(json_object_get(exchange, "arguments"), "x-delayed-type")
               : type;
}

struct partition_search partition_search(const struct check_facts *e)
{
    struct partition_walk w = {.check_facts = e};
    add_sources(&w, QUESTION_QUEUE_SOURCES(e->conf->intake.queue));
    size_t n_direct = w.n_exchanges;
    for (size_t i = 0; i < w.n_exchanges; i++) {
        const char *type = routing_type(answer_to(&w, QUESTION_EXCHANGE(w.exchanges[i])));
        if (strcmp(type, CONSISTENT_HASH) == 0)
            return (struct partition_search){.found = PARTITION_CONSISTENT_HASH};
        if (strcmp(type, MODULUS_HASH) == 0)
            return (struct partition_search){.found = PARTITION_MODULUS_HASH};
        if (i < n_direct && strcmp(type, "fanout") == 0)
            add_sources(&w, QUESTION_EXCHANGE_SOURCES(w.exchanges[i]));
    }
    return w.result;
}
