#include "io/amqp/queue_facts.h"

#include <stdio.h>

enum topology_queue_type queue_type_named(struct text name)
{
    return text_is(name, "classic")  ? TOPOLOGY_CLASSIC
           : text_is(name, "quorum") ? TOPOLOGY_QUORUM
           : text_is(name, "stream") ? TOPOLOGY_STREAM
                                     : TOPOLOGY_UNKNOWN;
}

bool queue_probe_take(enum queue_probe *probe, const struct difference *d, struct shape *shape,
                      enum topology_queue_type *type)
{
    if (*probe == QUEUE_PROBE_TYPE && text_is(d->arg, "x-queue-type")) {
        if (!shape_take(shape, d))
            return false;
        *type = queue_type_named(d->exists);
        *probe = text_is(d->exists, "none") ? QUEUE_PROBE_UNTYPED : QUEUE_PROBE_NONE;
        return true;
    }
    bool quorum = text_is(d->arg, QUEUE_PROBE_QUORUM_ARG);
    bool stream = text_is(d->arg, QUEUE_PROBE_STREAM_ARG);
    if (*probe != QUEUE_PROBE_UNTYPED || (!quorum && !stream))
        return false;
    *type = quorum ? TOPOLOGY_QUORUM : TOPOLOGY_STREAM;
    *probe = QUEUE_PROBE_NONE;
    return true;
}

static struct queue_number number_of(const struct shape *shape, const char *name)
{
    const struct shape_extra *x = shape_find(shape, name);
    bool is_set = x != NULL && x->kind == SHAPE_NUMBER;
    return (struct queue_number){is_set, is_set ? x->number : 0};
}

static bool copy_text(const struct shape *shape, const char *name, char out[256])
{
    const struct shape_extra *x = shape_find(shape, name);
    if (x == NULL || x->kind != SHAPE_TEXT)
        return false;
    (void)snprintf(out, SHAPE_TEXT_BYTES, "%s", shape_text(shape, x));
    return true;
}

/* RabbitMQ delays nothing without a type that it knows and a positive minimum. */
static struct queue_retry_delay retry_delay_of(const struct shape *shape)
{
    static const char *const types[] = {"all", "failed", "returned"};
    const struct shape_extra *type = shape_find(shape, RETRY_DELAY_TYPE);
    int64_t min = number_of(shape, RETRY_DELAY_MIN).value;
    int64_t max = number_of(shape, RETRY_DELAY_MAX).value;
    for (size_t i = 0; type != NULL && min > 0 && i < ARRAY_SIZE(types); i++)
        if (strcmp(shape_text(shape, type), types[i]) == 0)
            return (struct queue_retry_delay){types[i], min, max > 0 ? max : min};
    return (struct queue_retry_delay){0};
}

static const char *text_or_empty(const struct shape *shape, const char *name)
{
    const struct shape_extra *x = shape_find(shape, name);
    return x != NULL ? shape_text(shape, x) : "";
}

struct queue_facts queue_facts_of(enum topology_queue_type type, const struct shape *shape)
{
    const struct shape_extra *single = shape_find(shape, "x-single-active-consumer");
    struct queue_number limit = number_of(shape, "x-delivery-limit");
    int64_t priority = type == TOPOLOGY_CLASSIC ? number_of(shape, "x-max-priority").value : 0;
    struct queue_facts facts = {
        .type = type,
        .auto_delete = shape->auto_delete,
        .expires = number_of(shape, "x-expires").is_set,
        .single_active = single != NULL && single->number != 0,
        .has_delivery_limit = limit.is_set,
        .delivery_limit = limit.value,
        .message_ttl_ms = number_of(shape, "x-message-ttl"),
        .ttl_argument_ms = number_of(shape, "x-message-ttl"),
        .max_length = number_of(shape, "x-max-length"),
        .max_length_bytes = number_of(shape, "x-max-length-bytes"),
        .consumer_timeout_ms = number_of(shape, "x-consumer-timeout"),
        .retry_delay = retry_delay_of(shape),
        .max_priority = priority < UINT8_MAX ? (uint8_t)priority : UINT8_MAX,
    };
    facts.has_dead_letters =
        copy_text(shape, SHAPE_DEAD_LETTER_EXCHANGE, facts.dead_letter_exchange);
    facts.has_dead_letter_key = copy_text(shape, SHAPE_DEAD_LETTER_KEY, facts.dead_letter_key);
    facts.drops_head = !queue_rejects_when_full(type, text_or_empty(shape, "x-overflow"));
    /* RabbitMQ ignores the strategy without reject-publish. */
    facts.keeps_dead_letters =
        type == TOPOLOGY_QUORUM && facts.has_dead_letters && !facts.drops_head &&
        strcmp(text_or_empty(shape, SHAPE_DEAD_LETTER_STRATEGY), "at-least-once") == 0;
    return facts;
}

static bool numbers_equal(struct queue_number a, struct queue_number b)
{
    return a.is_set == b.is_set && a.value == b.value;
}

bool queue_arguments_agree(const struct queue_facts *a, const struct queue_facts *b)
{
    return numbers_equal(a->message_ttl_ms, b->message_ttl_ms) &&
           numbers_equal(a->max_length, b->max_length) &&
           numbers_equal(a->max_length_bytes, b->max_length_bytes) && a->expires == b->expires &&
           a->single_active == b->single_active && a->has_dead_letters == b->has_dead_letters &&
           a->has_dead_letter_key == b->has_dead_letter_key &&
           strcmp(a->dead_letter_exchange, b->dead_letter_exchange) == 0 &&
           strcmp(a->dead_letter_key, b->dead_letter_key) == 0;
}

bool queue_facts_equal(const struct queue_facts *a, const struct queue_facts *b)
{
    return queue_arguments_agree(a, b) && a->type == b->type && a->missing == b->missing &&
           a->away == b->away && a->exclusive == b->exclusive &&
           a->arguments_known == b->arguments_known && a->policies_known == b->policies_known &&
           a->auto_delete == b->auto_delete && a->has_delivery_limit == b->has_delivery_limit &&
           a->delivery_limit == b->delivery_limit &&
           numbers_equal(a->consumer_timeout_ms, b->consumer_timeout_ms) &&
           a->retry_delay.type == b->retry_delay.type &&
           a->retry_delay.min_ms == b->retry_delay.min_ms &&
           a->retry_delay.max_ms == b->retry_delay.max_ms && a->max_priority == b->max_priority &&
           a->unreadable == b->unreadable && a->partition == b->partition &&
           a->policy_sight == b->policy_sight &&
           a->delivery_limit_by_policy == b->delivery_limit_by_policy &&
           a->dead_letters_by_policy == b->dead_letters_by_policy &&
           a->drops_head == b->drops_head && a->keeps_dead_letters == b->keeps_dead_letters &&
           a->overflow_by_policy == b->overflow_by_policy && a->policy_digest == b->policy_digest &&
           a->node_digest == b->node_digest && a->is_mirrored == b->is_mirrored &&
           numbers_equal(a->ttl_argument_ms, b->ttl_argument_ms) &&
           a->consumer_quota == b->consumer_quota && a->has_unknown_rule == b->has_unknown_rule &&
           a->unknown_is_policy == b->unknown_is_policy &&
           strcmp(a->unknown_rule, b->unknown_rule) == 0;
}

struct delivery_limit queue_delivery_limit(const struct queue_facts *facts, struct server_version v)
{
    bool from_4 = server_version_at_least(v, 4, 0);
    if (facts->type == TOPOLOGY_CLASSIC || facts->type == TOPOLOGY_STREAM)
        return (struct delivery_limit){.kind = DELIVERY_LIMIT_NONE};
    if (facts->has_delivery_limit && facts->delivery_limit < 0)
        return (struct delivery_limit){
            .kind = from_4 ? DELIVERY_LIMIT_NONE : DELIVERY_LIMIT_EXPLICIT, .is_negative = true};
    if (facts->has_delivery_limit)
        return (struct delivery_limit){.kind = DELIVERY_LIMIT_EXPLICIT,
                                       .returns = (uint64_t)facts->delivery_limit};
    if (facts->type == TOPOLOGY_UNKNOWN)
        return (struct delivery_limit){.kind = DELIVERY_LIMIT_UNKNOWN};
    if (!from_4)
        return (struct delivery_limit){.kind = DELIVERY_LIMIT_NONE};
    return (struct delivery_limit){.kind = DELIVERY_LIMIT_DEFAULT,
                                   .returns = QUEUE_DEFAULT_DELIVERY_LIMIT};
}

bool queue_rules_are_current(const struct queue_facts *facts)
{
    return facts->policies_known &&
           (facts->policy_sight == POLICIES_SEEN || facts->policy_sight == POLICIES_FADING);
}

bool queue_is_bounded(const struct queue_facts *facts)
{
    return facts->max_length.is_set || facts->max_length_bytes.is_set;
}

bool queue_dead_letters_to(const struct queue_facts *facts, const char *queue)
{
    return facts->has_dead_letters && facts->dead_letter_exchange[0] == '\0' &&
           facts->has_dead_letter_key && strcmp(facts->dead_letter_key, queue) == 0;
}

bool queue_asks_for_retry_delay(const struct queue_facts *facts)
{
    return facts->retry_delay.type != NULL && facts->type != TOPOLOGY_CLASSIC;
}

bool queue_delays_retries(const struct queue_facts *facts, struct server_version v)
{
    return queue_asks_for_retry_delay(facts) && server_version_at_least(v, 4, 3);
}

enum { QUORUM_STANDARD_PRIORITY = 4, QUORUM_HIGHEST_PRIORITY = 31 };

struct queue_priorities queue_priorities_of(const struct queue_facts *facts,
                                            struct server_version v)
{
    if (facts->max_priority > 0)
        return (struct queue_priorities){PRIORITIES_STRICT, facts->max_priority, 0};
    if (facts->type != TOPOLOGY_QUORUM || !server_version_at_least(v, 4, 0))
        return (struct queue_priorities){PRIORITIES_NONE, 0, 0};
    if (server_version_at_least(v, 4, 3))
        return (struct queue_priorities){PRIORITIES_STRICT, QUORUM_HIGHEST_PRIORITY,
                                         QUORUM_STANDARD_PRIORITY};
    return (struct queue_priorities){PRIORITIES_TWO, 1, QUORUM_STANDARD_PRIORITY};
}

uint8_t queue_priority_rank(struct queue_priorities p, int64_t priority)
{
    if (priority < 0)
        priority = p.standard;
    if (p.kind == PRIORITIES_TWO)
        return priority > p.standard;
    return priority < p.highest ? (uint8_t)priority : p.highest;
}

const char *queue_quorum_priorities(struct server_version v, int64_t highest)
{
    if (highest == 0)
        return NULL;
    if (server_version_at_least(v, 4, 3))
        return highest > 31 ? "is a quorum queue, which treats all priorities above 31 as 31"
                            : NULL;
    if (server_version_at_least(v, 4, 0))
        return "is a quorum queue, which has only two priorities before RabbitMQ 4.3: it serves "
               "two messages above 4 for each other one";
    return "is a quorum queue, which has no priorities before RabbitMQ 4.0";
}

bool queue_rejects_when_full(enum topology_queue_type type, const char *overflow)
{
    /* A quorum queue accepts reject-publish-dlx and then acts as with drop-head. */
    return overflow != NULL &&
           (strcmp(overflow, "reject-publish") == 0 ||
            (strcmp(overflow, "reject-publish-dlx") == 0 && type != TOPOLOGY_QUORUM));
}

void queue_shape_like(struct shape *shape, enum topology_queue_type like, struct server_version v)
{
    bool quorum = like != TOPOLOGY_CLASSIC && server_version_at_least(v, 3, 8);
    shape_add(shape, "x-queue-type", quorum ? "quorum" : "classic", 0);
    /* Before 4.0 there is no default limit, and -1 would drop a message at its first return. */
    if (quorum && server_version_at_least(v, 4, 0))
        shape_add(shape, "x-delivery-limit", NULL, -1);
}
