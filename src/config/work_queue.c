#include "config/work_queue.h"

#include "io/amqp/header_names.h"

#include <string.h>

int64_t work_delivery_limit(const struct queue_facts *q, struct server_version v)
{
    struct delivery_limit limit = queue_delivery_limit(q, v);
    bool has_one =
        q->type == TOPOLOGY_QUORUM && limit.kind != DELIVERY_LIMIT_NONE && !limit.is_negative;
    return has_one ? (int64_t)limit.returns : WORK_NO_LIMIT;
}

bool work_has_lower_limit(const struct work_view *v)
{
    int64_t intake = work_delivery_limit(v->intake, v->version);
    int64_t work = work_delivery_limit(v->work, v->version);
    return v->intake->type != TOPOLOGY_UNKNOWN && work != WORK_NO_LIMIT &&
           (intake == WORK_NO_LIMIT || work < intake);
}

/* RabbitMQ cuts a long name short in the refusal from which it is learned. The comparison then never
 * ends with an accepted declaration, so the name counts only if one was accepted. */
bool work_knows_exchange(const struct queue_facts *q)
{
    return q->has_dead_letters && q->arguments_known;
}

/* Replicated jobs stay replicated, although that costs gain before 4.3. */
enum topology_queue_type work_queue_type(const struct work_view *v)
{
    bool quorum = v->conf->work.type == CONF_WORK_AUTO ? v->intake->type == TOPOLOGY_QUORUM
                                                       : v->conf->work.type == CONF_WORK_QUORUM;
    return quorum ? TOPOLOGY_QUORUM : TOPOLOGY_CLASSIC;
}

/* Where the jobs of a new work queue end. */
enum ending {
    END_AS_IN_INTAKE, /* at its dead-letter exchange, or nowhere if it is known to have none */
    END_BACK,         /* in the intake, which applies the rules that it has by then */
    END_NEVER,        /* the queue has no dead-letter exchange and no delivery limit */
};

/* A policy can lower the limit of an argument, but not raise it. */
static bool may_raise_limit(const struct work_view *v)
{
    return work_queue_type(v) == TOPOLOGY_QUORUM &&
           work_delivery_limit(v->intake, v->version) != WORK_NO_LIMIT &&
           (!v->intake->has_delivery_limit || v->intake->delivery_limit_by_policy);
}

/* The way back suits any later policy. The intake's own exchange is better in two cases: arguments cannot change, and a
 * full intake would drop the job that returns, or another one. Each refusal for lack of a permission rules out one choice. */
static enum ending ending_of(const struct work_view *v, unsigned n_refused)
{
    const struct queue_facts *intake = v->intake;
    bool is_known = intake->arguments_known;
    bool keeps_alike = !intake->keeps_dead_letters || work_queue_type(v) == TOPOLOGY_QUORUM;
    bool is_lasting = work_knows_exchange(intake) && !intake->dead_letters_by_policy &&
                      !may_raise_limit(v) && keeps_alike;
    bool copies_first = is_known && (is_lasting || queue_is_bounded(intake));
    enum ending choices[3];
    unsigned n = 0;
    if (copies_first)
        choices[n++] = END_AS_IN_INTAKE;
    if (v->way_back != NULL)
        choices[n++] = END_BACK;
    if (is_known && !copies_first)
        choices[n++] = END_AS_IN_INTAKE;
    return n_refused < n ? choices[n_refused] : END_NEVER;
}

/* The default limit is left to RabbitMQ, so that a policy can raise it. Before 4.0, -1 would drop a
 * message at its first return. */
static void add_delivery_limit(const struct work_view *v, enum ending ending, struct shape *shape)
{
    int64_t limit =
        ending == END_NEVER ? WORK_NO_LIMIT : work_delivery_limit(v->intake, v->version);
    if (limit == WORK_NO_LIMIT ? server_version_at_least(v->version, 4, 0)
                               : v->intake->has_delivery_limit)
        shape_add(shape, "x-delivery-limit", NULL, limit);
}

static void add_target_of(const struct queue_facts *intake, struct shape *shape)
{
    if (intake->has_dead_letters)
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, intake->dead_letter_exchange, 0);
    if (intake->has_dead_letters && intake->has_dead_letter_key)
        shape_add(shape, SHAPE_DEAD_LETTER_KEY, intake->dead_letter_key, 0);
}

/* With at-least-once, the work queue keeps a dead letter while its target, which may be the intake, is full or away. */
static void add_dead_letters(const struct work_view *v, enum ending ending, struct shape *shape)
{
    const struct queue_facts *intake = v->intake;
    if (ending == END_BACK)
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, v->way_back, 0);
    else if (ending == END_AS_IN_INTAKE)
        add_target_of(intake, shape);
    bool keeps = ending == END_BACK || (ending == END_AS_IN_INTAKE && intake->keeps_dead_letters);
    if (keeps && work_queue_type(v) == TOPOLOGY_QUORUM)
        shape_add(shape, SHAPE_DEAD_LETTER_STRATEGY, "at-least-once", 0);
}

/* With reject-publish, a bound of 0 would let no job through. */
static void add_bound(struct shape *shape, const char *name, struct queue_number bound)
{
    if (bound.is_set)
        shape_add(shape, name, NULL, bound.value > 0 ? bound.value : 1);
}

static void add_retry_delay(struct shape *shape, struct queue_retry_delay delay)
{
    shape_add(shape, RETRY_DELAY_TYPE, delay.type, 0);
    shape_add(shape, RETRY_DELAY_MIN, NULL, delay.min_ms);
    shape_add(shape, RETRY_DELAY_MAX, NULL, delay.max_ms);
}

void work_queue_shape(const struct work_view *v, unsigned n_refused, struct shape *shape)
{
    const struct queue_facts *intake = v->intake;
    bool quorum = work_queue_type(v) == TOPOLOGY_QUORUM;
    enum ending ending = ending_of(v, n_refused);
    shape_add(shape, "x-queue-type", quorum ? "quorum" : "classic", 0);
    if (quorum)
        add_delivery_limit(v, ending, shape);
    else if (work_new_max_priority(v) > 0)
        shape_add(shape, "x-max-priority", NULL, work_new_max_priority(v));
    add_dead_letters(v, ending, shape);
    add_bound(shape, "x-max-length", intake->max_length);
    add_bound(shape, "x-max-length-bytes", intake->max_length_bytes);
    /* A policy can bring a limit at any time. drop-head would then throw the highest priorities away, which are the short
     * jobs. It also turns at-least-once off. */
    shape_add(shape, "x-overflow", "reject-publish", 0);
    /* A policy's TTL can change, so each job gets that one as its expiration. */
    if (intake->ttl_argument_ms.is_set)
        shape_add(shape, "x-message-ttl", NULL, intake->ttl_argument_ms.value);
    if (intake->single_active)
        shape_add_flag(shape, "x-single-active-consumer");
    if (quorum && queue_delays_retries(intake, v->version))
        add_retry_delay(shape, intake->retry_delay);
    /* From 4.3 on, a classic queue refuses this argument. */
    if (intake->consumer_timeout_ms.is_set &&
        (quorum || !server_version_at_least(v->version, 4, 3)))
        shape_add(shape, "x-consumer-timeout", NULL, intake->consumer_timeout_ms.value);
}

bool work_queue_sends_back(const struct work_view *v)
{
    return v->way_back != NULL && v->work->has_dead_letters &&
           strcmp(v->work->dead_letter_exchange, v->way_back) == 0;
}

bool work_needs_detour(const struct work_view *v)
{
    return work_queue_sends_back(v) && v->work->type == TOPOLOGY_CLASSIC &&
           queue_is_bounded(v->intake) &&
           (work_knows_exchange(v->intake) || v->intake->policies_known);
}

bool work_may_have_keeper(const struct work_view *v)
{
    return v->intake->type == TOPOLOGY_QUORUM && server_version_at_least(v->version, 4, 0);
}

bool work_needs_keeper(const struct work_view *v)
{
    return v->intake->keeps_dead_letters && work_may_have_keeper(v);
}

/* A job that meets a limit of only the work queue is alive (queue/intake/dead_jobs.h), but it takes a worker's requeue to meet one. */
bool work_suits_detour(const struct work_view *v, bool has_workers)
{
    bool has_own_limit =
        work_has_lower_limit(v) || (queue_is_bounded(v->work) && v->work->drops_head);
    return work_queue_sends_back(v) && queue_rules_are_current(v->intake) &&
           !(has_own_limit && has_workers) &&
           (!v->intake->keeps_dead_letters || work_needs_keeper(v));
}

void work_detour_shape(const struct work_view *v, struct shape *shape)
{
    shape_add(shape, "x-queue-type", work_needs_keeper(v) ? "quorum" : "classic", 0);
    shape_add(shape, "x-message-ttl", NULL, 0);
    add_target_of(v->intake, shape);
    if (work_needs_keeper(v)) {
        shape_add(shape, SHAPE_DEAD_LETTER_STRATEGY, "at-least-once", 0);
        shape_add(shape, "x-overflow", "reject-publish", 0);
    }
    /* An exchange that does not exist keeps a policy for all queues from giving the detour one. */
    if (!v->intake->has_dead_letters)
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, BACK_EXCHANGE_PREFIX, 0);
}
