#include "check/sightings.h"

#include "check/partition.h"
#include "config/known_rules.h"
#include "io/amqp/header.h"

#include <stdio.h>

/* A worker declares its queue just before it consumes. */
#define DECLARATION_IS_FRESH_FOR (60 * MONO_S)

/* Further names change nothing: intake.ignore_rules cannot cover all of these. */
enum { MAX_NAMES = CONF_MAX_IGNORED_RULES + 1 };

void sightings_fini(struct sightings *s)
{
    json_decref(s->shown_names);
    json_decref(s->declared_names);
    *s = (struct sightings){0};
}

/* Returns whether the name is new. If memory is short, the next sighting adds it. */
static bool add_name(json_t **names, const char *name, bool counts)
{
    if (*names == NULL)
        *names = json_object();
    return json_object_size(*names) < MAX_NAMES && json_object_get(*names, name) == NULL &&
           json_object_set_new_nocheck(*names, name, json_boolean(counts)) == 0;
}

/* ---- the management API and the daemon's declarations ---- */

void sightings_take_answers(struct sightings *s, const struct check_facts *e)
{
    struct partition_search search = partition_search(e);
    if (search.gap == NULL)
        s->partition = search.found;

    struct settings told;
    const json_t *answer = check_facts_answer(e, QUESTION_QUEUE(e->conf->intake.queue), NULL);
    s->api = settings_of_answer(answer, e->version, &told) ? API_ANSWERED
             : answer != NULL || e->intake_was_unreadable  ? API_UNREADABLE
                                                           : API_SILENT;
    settings_fini(&told);
    if (s->api != API_ANSWERED)
        return;
    json_object_clear(s->shown_names);
    for (void *at = json_object_iter(s->declared_names); at != NULL;
         at = json_object_iter_next(s->declared_names, at))
        json_object_iter_set_new(s->declared_names, at, json_false());
}

void sightings_take_shown(struct sightings *s, const struct queue_facts *facts,
                          const struct shape *shape)
{
    bool was_replaced = s->has_declared && facts->arguments_known && s->shown.arguments_known &&
                        !queue_arguments_agree(facts, &s->shown) &&
                        !queue_arguments_agree(facts, &s->declared);
    if (was_replaced)
        sightings_forget_declared(s);
    s->shown = *facts;
    json_object_clear(s->shown_names);
    for (size_t i = 0; i < shape->n_extra; i++)
        if (!known_argument(text_of(shape->extra[i].name)))
            add_name(&s->shown_names, shape->extra[i].name, true);
}

/* ---- the clients' declarations ---- */

/* Copies a name or a value from a table, which may hold any byte. */
static void copy_text(struct text from, char out[256])
{
    size_t n = from.n < 255 ? from.n : 255;
    for (size_t i = 0; i < n; i++)
        out[i] = from.p[i] != '\0' ? from.p[i] : '?';
    out[n] = '\0';
}

/* x-consumer-timeout is left out, because RabbitMQ does not compare it before 4.3. Delayed retry has no effect before
 * then. */
static bool is_compared(const char *name)
{
    static const char *const names[] = {"x-queue-type",
                                        "x-message-ttl",
                                        "x-expires",
                                        "x-max-length",
                                        "x-max-priority",
                                        "x-max-length-bytes",
                                        SHAPE_DEAD_LETTER_KEY,
                                        "x-delivery-limit",
                                        SHAPE_DEAD_LETTER_EXCHANGE,
                                        "x-single-active-consumer",
                                        RETRY_DELAY_TYPE,
                                        RETRY_DELAY_MIN,
                                        RETRY_DELAY_MAX};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* Of two entries with one name, RabbitMQ takes the first. */
static void add_argument(struct shape *shape, const char *name, const struct header *h)
{
    char text[256];
    double number;
    if (!is_compared(name) || shape_find(shape, name) != NULL)
        return;
    bool may_be_negative = strcmp(name, "x-delivery-limit") == 0;
    if (h->type == 'S') {
        copy_text(h->value, text);
        shape_add(shape, name, text, 0);
    } else if (header_number(h, &number) && number >= (may_be_negative ? -0x1p62 : 0)) {
        shape_add(shape, name, NULL, number < 0x1p62 ? (int64_t)number : INT64_C(1) << 62);
    }
}

/* A quorum queue can accept a declaration that says classic or names no type, so only the other types are certain.
 * Only a quorum queue compares the delivery limit, and only a classic queue the number of priorities. */
static struct queue_facts facts_of_declared(struct shape *shape)
{
    const struct shape_extra *named = shape_find(shape, "x-queue-type");
    enum topology_queue_type type =
        named != NULL ? queue_type_named(text_of(shape_text(shape, named))) : TOPOLOGY_CLASSIC;
    if (type != TOPOLOGY_QUORUM)
        shape_remove(shape, "x-delivery-limit");
    struct queue_facts facts = queue_facts_of(type, shape);
    if (type == TOPOLOGY_CLASSIC)
        facts.type = TOPOLOGY_UNKNOWN;
    return facts;
}

/* Reads the known rules, and counts the entries that AMQP has shown as unknown ones. False if it cannot be read. */
static bool read_declared(const struct sightings *s, struct text table, struct queue_facts *facts,
                          size_t *n_shown)
{
    struct shape shape;
    struct header h;
    char name[256];
    size_t at = 0;
    int r;
    shape_init(&shape);
    while ((r = header_next(table, true, &at, &h)) == 0) {
        copy_text(h.name, name);
        add_argument(&shape, name, &h);
        *n_shown += json_object_get(s->shown_names, name) != NULL;
    }
    *facts = facts_of_declared(&shape);
    return r == HEADER_END;
}

static bool add_declared_names(struct sightings *s, struct text table)
{
    struct header h;
    char name[256];
    bool has_news = false;
    for (size_t at = 0; header_next(table, true, &at, &h) == 0;) {
        copy_text(h.name, name);
        if (!known_argument(text_of(name)))
            has_news |= add_name(&s->declared_names, name, s->api != API_ANSWERED);
    }
    return has_news;
}

enum declared_news sightings_take_declared(struct sightings *s, struct text arguments, mono_t now)
{
    struct queue_facts facts;
    size_t n_shown = 0;
    if (!read_declared(s, arguments, &facts, &n_shown)) {
        s->declared_is_unreadable = true;
        return DECLARED_NOTHING_NEW;
    }
    const struct queue_facts *before = s->shown.arguments_known ? &s->shown
                                       : s->has_declared        ? &s->declared
                                                                : NULL;
    /* RabbitMQ compares every argument that it has shown. */
    bool lacks_shown = n_shown < json_object_size(s->shown_names);
    bool was_replaced =
        lacks_shown || (s->has_declared && !queue_arguments_agree(&facts, &s->declared));
    bool is_other = (before != NULL && !queue_arguments_agree(&facts, before)) || lacks_shown ||
                    (s->shown.unreadable && !s->has_declared && arguments.n == 0);
    if (was_replaced)
        sightings_forget_declared(s);
    s->declared = facts;
    s->has_declared = true;
    s->limits_are_stale = false;
    s->declared_at = now;
    bool has_new_name = add_declared_names(s, arguments);
    return is_other       ? DECLARED_OTHER_QUEUE
           : has_new_name ? DECLARED_NEW_NAME
                          : DECLARED_NOTHING_NEW;
}

void sightings_forget_declared(struct sightings *s)
{
    json_object_clear(s->declared_names);
    s->has_declared = s->declared_is_unreadable = s->limits_are_stale = false;
}

void sightings_distrust_limits(struct sightings *s, mono_t now)
{
    s->limits_are_stale = s->has_declared && now - s->declared_at >= DECLARATION_IS_FRESH_FOR;
}

/* ---- the facts ---- */

static void write_declared(const struct sightings *s, struct queue_facts *facts)
{
    struct queue_facts rules = s->has_declared ? s->declared : s->shown;
    if (s->limits_are_stale)
        rules.message_ttl_ms = rules.max_length = rules.max_length_bytes = (struct queue_number){0};
    if (s->shown.type != TOPOLOGY_UNKNOWN)
        rules.type = s->shown.type;
    rules.auto_delete = s->shown.auto_delete;
    rules.arguments_known = false;
    rules.missing = facts->missing;
    rules.away = facts->away;
    rules.exclusive = facts->exclusive;
    *facts = rules;
}

enum key_kind { KEYS_ARGUMENTS, KEYS_POLICY, KEYS_NAMES };

/* Writes the first key that is neither known nor ignored, unless `facts` has one already. The name goes into logs and
 * onto terminals, so it is reduced to printable ASCII. */
static void find_unknown(const struct conf *conf, json_t *keys, enum key_kind kind,
                         struct queue_facts *facts)
{
    const char *key;
    json_t *value;
    json_object_foreach(keys, key, value)
    {
        struct text name = text_of(key);
        bool is_known = kind == KEYS_POLICY ? known_policy_key(name) : known_argument(name);
        if (facts->has_unknown_rule || is_known || known_by_option(conf, name) ||
            (kind == KEYS_NAMES && json_is_false(value)))
            continue;
        facts->has_unknown_rule = true;
        facts->unknown_is_policy = kind == KEYS_POLICY;
        snprintf(facts->unknown_rule, sizeof facts->unknown_rule, "%s", key);
        for (char *c = facts->unknown_rule; *c != '\0'; c++)
            *c = *c >= ' ' && *c <= '~' ? *c : '?';
    }
}

void sightings_apply(const struct sightings *s, const struct conf *conf,
                     const struct settings *told, struct queue_facts *facts)
{
    if (!facts->arguments_known)
        write_declared(s, facts);
    facts->has_unknown_rule = facts->unknown_is_policy = false;
    facts->unknown_rule[0] = '\0';
    find_unknown(conf, told->arguments, KEYS_ARGUMENTS, facts);
    find_unknown(conf, told->policy, KEYS_POLICY, facts);
    find_unknown(conf, s->shown_names, KEYS_NAMES, facts);
    find_unknown(conf, s->declared_names, KEYS_NAMES, facts);
    bool amqp_is_unreadable = s->shown.unreadable || s->declared_is_unreadable;
    facts->unreadable = (amqp_is_unreadable && told->arguments == NULL) ||
                        (s->api == API_UNREADABLE && !s->shown.arguments_known);
    facts->partition = s->partition;
}
