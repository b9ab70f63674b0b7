#include "config/work_queue.h"

#include "io/amqp/header_names.h"

#include <string.h>

enum { NO_LIMIT = -1 };

/* The limit as an argument. A negative one stands for none on every version, so that no work queue inherits its harm. */
static int64_t delivery_limit_of(const struct queue_facts *q, struct server_version v)
{
    struct delivery_limit limit = queue_delivery_limit(q, v);
    bool has_one =
        q->type == TOPOLOGY_QUORUM && limit.kind != DELIVERY_LIMIT_NONE && !limit.is_negative;
    return has_one ? (int64_t)limit.returns : NO_LIMIT;
}

/* RabbitMQ cuts a long name short in the refusal from which it is learned. The comparison then never
 * ends with an accepted declaration, so the name counts only if one was accepted. */
static bool has_dead_letters(const struct queue_facts *q)
{
    return q->has_dead_letters && (q->arguments_known || q->policies_known);
}

static bool is_bounded(const struct queue_facts *q)
{
    return q->max_length.is_set || q->max_length_bytes.is_set;
}

/* ---- a new queue ---- */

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
           delivery_limit_of(v->intake, v->version) != NO_LIMIT &&
           (!v->intake->has_delivery_limit || v->intake->delivery_limit_by_policy);
}

/* The way back suits any policy, seen or not. The intake's own exchange is better in two cases: arguments cannot change, and a
 * full intake would drop the job that returns, or another one. Each refusal for lack of a permission rules out one choice. */
static enum ending ending_of(const struct work_view *v, unsigned n_refused)
{
    const struct queue_facts *intake = v->intake;
    bool is_known = has_dead_letters(intake) || intake->policies_known;
    bool is_lasting =
        has_dead_letters(intake) && !intake->dead_letters_by_policy && !may_raise_limit(v);
    bool copies_first = is_known && (is_lasting || is_bounded(intake));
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
    int64_t limit = ending == END_NEVER ? NO_LIMIT : delivery_limit_of(v->intake, v->version);
    if (limit == NO_LIMIT ? server_version_at_least(v->version, 4, 0)
                          : v->intake->has_delivery_limit)
        shape_add(shape, "x-delivery-limit", NULL, limit);
}

/* With at-least-once, the work queue keeps a dead letter while the intake is full or away. */
static void add_dead_letters(const struct work_view *v, enum ending ending, struct shape *shape)
{
    const struct queue_facts *intake = v->intake;
    if (ending == END_BACK) {
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, v->way_back, 0);
        if (work_queue_type(v) == TOPOLOGY_QUORUM)
            shape_add(shape, "x-dead-letter-strategy", "at-least-once", 0);
    } else if (ending == END_AS_IN_INTAKE && intake->has_dead_letters) {
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, intake->dead_letter_exchange, 0);
        if (intake->has_dead_letter_key)
            shape_add(shape, SHAPE_DEAD_LETTER_KEY, intake->dead_letter_key, 0);
    }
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

/* ---- an existing queue ---- */

bool work_queue_sends_back(const struct work_view *v)
{
    return v->way_back != NULL && v->work->has_dead_letters &&
           strcmp(v->work->dead_letter_exchange, v->way_back) == 0;
}

/* The way back of another intake, or one that could not be bound, may lead nowhere. */
static bool has_broken_way_back(const struct work_view *v)
{
    return has_dead_letters(v->work) && is_back_exchange(text_of(v->work->dead_letter_exchange)) &&
           !work_queue_sends_back(v);
}

static bool expires_earlier(const struct work_view *v)
{
    struct queue_number intake = v->intake->message_ttl_ms, work = v->work->message_ttl_ms;
    return work.is_set && (intake.is_set ? work.value < intake.value : v->intake->policies_known);
}

static bool has_another_limit(const struct work_view *v)
{
    int64_t intake = delivery_limit_of(v->intake, v->version);
    return v->work->type == TOPOLOGY_QUORUM && v->intake->type != TOPOLOGY_UNKNOWN &&
           delivery_limit_of(v->work, v->version) != intake;
}

static bool has_lower_limit(const struct work_view *v)
{
    int64_t intake = delivery_limit_of(v->intake, v->version);
    int64_t work = delivery_limit_of(v->work, v->version);
    return has_another_limit(v) && work != NO_LIMIT && (intake == NO_LIMIT || work < intake);
}

/* Releases up to 0.5.0 let the parked queue stand in for a dead-letter exchange that they could not see or use. */
static bool parks_instead(const struct work_view *v)
{
    const char *parked = v->conf->parked.queue;
    return v->work->type == TOPOLOGY_QUORUM && queue_dead_letters_to(v->work, parked) &&
           !queue_dead_letters_to(v->intake, parked) &&
           (v->intake->has_dead_letters || !v->intake->policies_known);
}

static bool has_another_target(const struct work_view *v)
{
    const struct queue_facts *intake = v->intake, *work = v->work;
    return parks_instead(v) || has_broken_way_back(v) ||
           (has_dead_letters(intake) && has_dead_letters(work) &&
            !is_back_exchange(text_of(work->dead_letter_exchange)) &&
            (strcmp(intake->dead_letter_exchange, work->dead_letter_exchange) != 0 ||
             strcmp(intake->dead_letter_key, work->dead_letter_key) != 0));
}

/* A limit that only the intake has does not fill it while Harbinger runs. Without the policies, replacing the queue changes
 * nothing, so it is worth a warning only once the risk has come. */
static bool may_fill_way_back(const struct work_view *v)
{
    return work_queue_sends_back(v) &&
           (v->intake->policies_known ? is_bounded(v->intake) && is_bounded(v->work) : v->was_full);
}

/* From 4.3 on, only quorum queues have a consumer timeout. */
static bool can_time_out(const struct queue_facts *q, struct server_version v)
{
    return q->type != TOPOLOGY_CLASSIC || !server_version_at_least(v, 4, 3);
}

static bool lacks_timeout(const struct work_view *v)
{
    return v->intake->consumer_timeout_ms.is_set && !v->work->consumer_timeout_ms.is_set &&
           can_time_out(v->intake, v->version) && can_time_out(v->work, v->version);
}

/* Whether RabbitMQ would serve two levels alike that the configuration keeps apart. */
static bool merges_levels(const struct work_view *v)
{
    const struct conf *c = v->conf;
    struct queue_priorities p = queue_priorities_of(v->work, v->version);
    for (unsigned a = 0; a < c->work.priorities.n; a++)
        for (unsigned b = 0; b < a; b++)
            if (conf_priority(c, a) != conf_priority(c, b) &&
                queue_priority_rank(p, conf_priority(c, a)) ==
                    queue_priority_rank(p, conf_priority(c, b)))
                return true;
    return work_slots(v) < work_level_slots(c);
}

unsigned work_queue_gaps(const struct work_view *v, bool all_ranks)
{
    const struct queue_facts *intake = v->intake, *work = v->work;
    bool seen = work->arguments_known || work->policies_known;
    bool classic = work->type == TOPOLOGY_CLASSIC;
    bool listed = v->conf->work.priorities.n > 0 && work_orders_levels(v);
    const bool has[WORK_N_GAPS] = {
        [WORK_GAP_TYPE] = classic && v->conf->work.type == CONF_WORK_QUORUM,
        [WORK_GAP_DEAD_LETTERS] = seen && intake->has_dead_letters && !work->has_dead_letters,
        [WORK_GAP_TARGET] = has_another_target(v),
        [WORK_GAP_WAY_BACK] = may_fill_way_back(v),
        [WORK_GAP_BOUND] = seen && is_bounded(intake) && !is_bounded(work),
        [WORK_GAP_TTL] = expires_earlier(v),
        [WORK_GAP_SINGLE_ACTIVE] = seen && intake->single_active && !work->single_active,
        [WORK_GAP_DELIVERY_COUNT] = classic && intake->type == TOPOLOGY_QUORUM,
        [WORK_GAP_DELIVERY_LIMIT] =
            seen && has_another_limit(v) && !(has_lower_limit(v) && work_queue_sends_back(v)),
        [WORK_GAP_NO_TIMEOUT] = intake->type == TOPOLOGY_QUORUM && !can_time_out(work, v->version),
        [WORK_GAP_TIMEOUT] = seen && lacks_timeout(v),
        [WORK_GAP_RETRY_DELAY] = seen && queue_delays_retries(intake, v->version) &&
                                 !queue_delays_retries(work, v->version),
        [WORK_GAP_LEVELS] = seen && !intake->single_active && merges_levels(v),
        [WORK_GAP_RANKS] = !listed && !work->missing && work_lacks_bands(v, all_ranks),
        [WORK_GAP_LISTED] = listed && work_intake_priorities(v).highest > 0 &&
                            (all_ranks || intake->max_priority > 0),
        [WORK_GAP_TIERS] =
            work_wants_tiers(v) && !work->missing && !work->away && !work_has_tiers(v),
        [WORK_GAP_TENANTS] = v->conf->fair.tenant.n > 0 && !work_wants_tiers(v),
    };
    unsigned gaps = 0;
    for (unsigned gap = 0; gap < WORK_N_GAPS; gap++)
        gaps |= (unsigned)has[gap] << gap;
    return gaps;
}

/* Where a hidden policy could close a gap, the doubt counts only if every rejected job is at stake. */
enum work_gap work_queue_loss(const struct work_view *v)
{
    unsigned gaps = work_queue_gaps(v, false);
    bool limit_is_sure = v->work->policies_known || v->work->has_delivery_limit;
    if ((gaps & 1U << WORK_GAP_DEAD_LETTERS) != 0)
        return WORK_GAP_DEAD_LETTERS;
    if (has_broken_way_back(v))
        return WORK_GAP_TARGET;
    if ((gaps & 1U << WORK_GAP_TTL) != 0)
        return WORK_GAP_TTL;
    if ((gaps & 1U << WORK_GAP_DELIVERY_LIMIT) != 0 && has_lower_limit(v) && limit_is_sure &&
        !v->work->has_dead_letters)
        return WORK_GAP_DELIVERY_LIMIT;
    return WORK_N_GAPS;
}

#define REPLACE \
    "replace the work queue: delete it while it is empty, and Harbinger creates it again"

const struct work_gap_words *work_gap_words(enum work_gap gap)
{
    static const struct work_gap_words words[WORK_N_GAPS] = {
        [WORK_GAP_TYPE] = {"type",
                           "work.type is quorum, but the work queue exists as a classic queue",
                           REPLACE},
        [WORK_GAP_DEAD_LETTERS] =
            {"dead-letter-exchange",
             "the intake has a dead-letter exchange, but the work queue drops rejected and expired "
             "jobs unless a policy gives it one",
             "if there is such a policy, set management.uri; otherwise check the permissions in "
             "harbingerd(8), and " REPLACE},
        [WORK_GAP_TARGET] = {"dead-letter-target",
                             "rejected and expired jobs and those at the delivery limit go to the "
                             "work queue's own dead-letter target, and not to the intake's",
                             "check the permissions in harbingerd(8), and " REPLACE},
        [WORK_GAP_WAY_BACK] =
            {"dead-letter-room",
             "a rejected or expired job returns through the intake, and a length limit can then "
             "drop that job or another one",
             "set management.uri if it is not set, and " REPLACE},
        [WORK_GAP_BOUND] = {"max-length",
                            "the intake has a length limit, but the backlog grows without one "
                            "unless a policy limits the work queue",
                            "set such a policy with overflow reject-publish, or " REPLACE},
        [WORK_GAP_TTL] = {"message-ttl", "jobs expire earlier in the work queue than in the intake",
                          REPLACE},
        [WORK_GAP_SINGLE_ACTIVE] = {"single-active-consumer",
                                    "the intake has a single active consumer, but all consumers of "
                                    "the work queue get jobs",
                                    REPLACE},
        [WORK_GAP_DELIVERY_COUNT] =
            {"delivery-count",
             "the intake is a quorum queue and the work queue is classic, so "
             "jobs are not replicated, workers see no x-delivery-count, and "
             "a job that always fails is delivered for ever",
             "set work.type to auto or quorum, and " REPLACE},
        [WORK_GAP_DELIVERY_LIMIT] = {"delivery-limit",
                                     "the work queue's delivery limit differs from the intake's, "
                                     "unless a policy makes them equal",
                                     "set such a policy, or " REPLACE},
        [WORK_GAP_NO_TIMEOUT] =
            {"consumer-timeout",
             "from RabbitMQ 4.3 on a classic work queue has no consumer timeout, "
             "so a worker that hangs keeps its jobs",
             "set work.type to auto or quorum, and " REPLACE},
        [WORK_GAP_TIMEOUT] =
            {"consumer-timeout",
             "the intake has a consumer timeout of its own, but the work queue has "
             "the node's unless a policy gives it one",
             "set such a policy, or " REPLACE},
        [WORK_GAP_RETRY_DELAY] =
            {"delayed-retry",
             "the intake delays retries, but the work queue delivers a returned job again at once, "
             "unless it is a quorum queue and a policy gives it a delay",
             "set work.type to auto or quorum, and " REPLACE},
        [WORK_GAP_LEVELS] =
            {"levels", "the work queue has too few priorities, so some levels are served alike",
             "lower `levels`, or " REPLACE "; a quorum queue has no priorities "
             "before RabbitMQ 4.0, and only two priorities before 4.3, so there the full "
             "gain needs the proxy, or work.type: classic, which is not replicated"},
        [WORK_GAP_RANKS] =
            {"max-priority",
             "the work queue has too few priorities for those of the producers and the levels, so "
             "some levels or some of the producers' priorities are served alike",
             "set work.respect_priority: never if the producers' priorities do not matter; or, if "
             "the work queue is classic and has an x-max-priority below 32, " REPLACE},
        [WORK_GAP_LISTED] =
            {"priorities",
             "work.priorities sets each job's priority, so the producers' priorities "
             "are ignored",
             "remove work.priorities, or set work.respect_priority: never"},
        [WORK_GAP_TIERS] =
            {"tenants",
             "fair.tenant has no effect, because it needs three of the work queue's priorities for "
             "each level",
             "lower `levels`, or " REPLACE "; a quorum queue has too few before RabbitMQ 4.3, so "
             "there use the proxy, or work.type: classic, which is not replicated"},
        [WORK_GAP_TENANTS] =
            {"tenants",
             "fair.tenant has no effect with a single active consumer, work.priorities, "
             "work.exchange, or work.respect_priority: always or nonzero",
             "remove that setting, or set fair.tenant to [] for this queue"},
    };
    return &words[gap];
}
