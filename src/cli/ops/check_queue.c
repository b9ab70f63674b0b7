/* The traps of one queue (docs/amqp.md, "What RabbitMQ does"). */
#include "cli/ops/check.h"

#include "config/route.h"
#include "io/amqp/queue_facts.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* What a worker may reasonably have at once: with more, much of what is ready is in no order any more. Celery's default is
 * 4 for each process, Spring's 250. */
#define LARGE_PREFETCH 10

/* RabbitMQ's own for quorum queues, from 4.0 on. */
#define DELIVERY_LIMIT 20

/* With a smaller limit the daemon cannot reset a job's delivery count before RabbitMQ drops the job. */
#define SAFE_DELIVERY_LIMIT 3

/* A setting and who made it: the queue's argument or a policy, whichever RabbitMQ applies. */
struct setting {
    const json_t *value; /* NULL: it is not set */
    char words[160];     /* "x-max-length 5", "max-length 5 by a policy" */
};

bool check_is_quorum(const struct check_queue *q)
{
    const char *type = json_string_value(json_object_get(q->arguments, "queue-type"));
    return type != NULL && strcmp(type, "quorum") == 0;
}

/* Which one RabbitMQ applies when both set the same thing: of two numbers the smaller, and of two texts the
 * argument, except for the overflow of a quorum queue. */
static bool argument_wins(const struct check_queue *q, const char *name, const json_t *argument,
                          const json_t *policy)
{
    if (argument == NULL || policy == NULL)
        return argument != NULL;
    if (json_is_integer(argument) && json_is_integer(policy))
        return json_integer_value(argument) <= json_integer_value(policy);
    return !check_is_quorum(q) || strcmp(name, "overflow") != 0;
}

static struct setting look_up(const struct check_queue *q, const char *name)
{
    const json_t *own = json_object_get(q->arguments, name),
                 *policy = json_object_get(q->policy, name);
    bool argument = argument_wins(q, name, own, policy);
    struct setting s = {.value = argument ? own : policy};
    if (s.value == NULL)
        return s;
    char text[64];
    if (json_is_integer(s.value))
        snprintf(text, sizeof text, "%" JSON_INTEGER_FORMAT, json_integer_value(s.value));
    else
        snprintf(text, sizeof text, "%s",
                 json_is_string(s.value) ? json_string_value(s.value) : "");
    snprintf(s.words, sizeof s.words, "%s%s %s%s", argument ? "x-" : "", name, text,
             argument ? "" : " by a policy");
    return s;
}

/* Also to the default exchange, whose name is empty. */
static bool has_dead_letters(const struct check_queue *q)
{
    return look_up(q, "dead-letter-exchange").value != NULL;
}

static const char *text_of_setting(const struct check_queue *q, const char *name)
{
    const char *text = json_string_value(look_up(q, name).value);
    return text != NULL ? text : "";
}

static void found(struct check *c, const struct check_queue *q, const char *fix, const char *what)
{
    char where[300];
    snprintf(where, sizeof where, "queue '%s'", q->name);
    check_found(c, where, fix, "%s", what);
}

/* What a full queue throws away. */
static const char *victims(enum check_role role)
{
    switch (role) {
    case CHECK_WORK: return "the highest priorities first";
    case CHECK_PARKED: return "the oldest parked messages";
    case CHECK_INTAKE:
    case CHECK_REPORTS: break;
    }
    return "the oldest messages";
}

static void check_length(struct check *c, const struct check_queue *q)
{
    static const char *const bounds[] = {"max-length", "max-length-bytes"};
    const char *overflow = text_of_setting(q, "overflow");
    if (queue_rejects_when_full(check_is_quorum(q) ? TOPOLOGY_QUORUM : TOPOLOGY_CLASSIC, overflow))
        return;
    const char *fix = strcmp(overflow, "reject-publish-dlx") == 0
                          ? "set overflow to reject-publish: a quorum queue treats "
                            "reject-publish-dlx as drop-head"
                          : "remove it, or set overflow to reject-publish";
    for (size_t i = 0; i < ARRAY_SIZE(bounds); i++) {
        struct setting s = look_up(q, bounds[i]);
        char what[400];
        if (s.value == NULL)
            continue;
        snprintf(what, sizeof what, "when it is full, %s with drop-head throws away %s", s.words,
                 victims(q->role));
        found(c, q, fix, what);
    }
}

static void check_life(struct check *c, const struct check_queue *q)
{
    struct setting expires = look_up(q, "expires"), ttl = look_up(q, "message-ttl");
    char what[300];
    if (q->transient)
        found(c, q, "declare it durable", "is not durable: a restart of RabbitMQ takes it away");
    if (q->auto_delete)
        found(
            c, q, "declare it without auto-delete",
            q->role == CHECK_INTAKE && c->conf.backend == CONF_BACKEND_RABBITMQ
                ? "goes when its last consumer does: with backend rabbitmq that is harbingerd, so "
                  "the queue and its jobs do not survive a restart of the daemon"
                : "goes when its last consumer does");
    if (expires.value != NULL) {
        snprintf(what, sizeof what, "%s: it goes when nobody has used it for so many ms",
                 expires.words);
        found(c, q, "remove it", what);
    }
    /* Old reports may go. */
    if (ttl.value != NULL && q->role != CHECK_REPORTS && !has_dead_letters(q)) {
        snprintf(what, sizeof what, "%s: what waits for longer, in ms, is thrown away", ttl.words);
        found(c, q, "remove it, or set a dead-letter-exchange", what);
    }
}

/* The limit that a quorum queue applies. False when it has none, as far as is known. */
static bool delivery_limit(const struct check *c, const struct check_queue *q, int64_t *out)
{
    const json_t *smaller = look_up(q, "delivery-limit").value;
    *out = smaller != NULL ? json_integer_value(smaller) : DELIVERY_LIMIT;
    if (!server_version_at_least(c->version, 4, 0))
        return smaller != NULL;
    /* From 4.0 on a negative value means unlimited, and yields to a limit from the other source. */
    const json_t *both[] = {json_object_get(q->arguments, "delivery-limit"),
                            json_object_get(q->policy, "delivery-limit")};
    for (size_t i = 0; i < ARRAY_SIZE(both) && *out < 0; i++)
        if (both[i] != NULL)
            *out = json_integer_value(both[i]);
    return *out >= 0;
}

/* Any limit from SAFE_DELIVERY_LIMIT up counts only the workers' failures, as without Harbinger. */
static void check_intake_limit(struct check *c, const struct check_queue *q, int64_t limit)
{
    char what[300];
    if (limit >= SAFE_DELIVERY_LIMIT)
        return;
    snprintf(what, sizeof what,
             "is a quorum queue with a delivery limit of %" PRId64
             ": harbingerd takes only the jobs that workers can start at once, and a restart or "
             "crash costs such a job one of its few deliveries",
             limit);
    found(c, q, "raise the delivery limit to 3 or more, in the argument and in any policy", what);
}

static void check_parked_limit(struct check *c, const struct check_queue *q, int64_t limit)
{
    char what[300];
    if (has_dead_letters(q))
        return;
    snprintf(what, sizeof what,
             "is a quorum queue that drops a message after %" PRId64
             " deliveries%s; 'harbinger parked' avoids that, but other tools that look at messages "
             "do not",
             limit, q->policy == NULL ? ", unless a policy changes that" : "");
    found(c, q,
          server_version_at_least(c->version, 4, 0)
              ? "set delivery-limit -1 by a policy; an x-delivery-limit of 0 or more overrides it "
                "and must be removed"
              : "remove the delivery limit from its arguments and policies",
          what);
}

static void check_quorum(struct check *c, const struct check_queue *q)
{
    const char *lack = queue_quorum_priorities(c->version, conf_highest_priority(&c->conf));
    int64_t limit;
    if (q->role == CHECK_WORK && c->conf.backend == CONF_BACKEND_RABBITMQ && lack != NULL)
        found(c, q, "use a classic queue, or backend: harbinger", lack);
    if (!delivery_limit(c, q, &limit))
        return;
    if (limit < 0)
        found(c, q, "remove the delivery limit from its arguments and policies",
              "has a negative delivery limit, which before RabbitMQ 4.0 drops a message at its "
              "first return");
    else if (q->role == CHECK_INTAKE)
        check_intake_limit(c, q, limit);
    else if (q->role == CHECK_PARKED)
        check_parked_limit(c, q, limit);
}

static void check_type(struct check *c, const struct check_queue *q)
{
    const char *type = text_of_setting(q, "queue-type");
    if (strcmp(type, "stream") == 0)
        found(c, q, "use a classic or a quorum queue",
              "is a stream, where an ack means nothing and a restart skips messages");
    else if (check_is_quorum(q))
        check_quorum(c, q);
}

static void check_consumers(struct check *c, const struct check_queue *q)
{
    size_t n_wide = 0, i;
    json_int_t widest = 0;
    const json_t *one;
    /* The proxy narrows the window of every consumer that acks. */
    bool narrowed = c->conf.backend == CONF_BACKEND_HARBINGER && c->conf.proxy.listen[0] != '\0' &&
                    (c->conf.proxy.narrow_windows || c->conf.proxy.max_window > 0);
    json_array_foreach(q->consumers, i, one)
    {
        json_int_t n = json_integer_value(json_object_get(one, "prefetch_count"));
        bool acks = !json_is_false(json_object_get(one, "ack_required"));
        bool unlimited = n == 0 || !acks;
        if ((narrowed && acks) || (!unlimited && n <= LARGE_PREFETCH))
            continue;
        n_wide++;
        widest = unlimited || widest < 0 ? -1 : n > widest ? n : widest;
    }
    if (n_wide == 0)
        return;
    char what[300], largest[40] = "without a limit";
    if (widest > 0)
        snprintf(largest, sizeof largest, "%" JSON_INTEGER_FORMAT, widest);
    snprintf(what, sizeof what,
             "%zu of %zu consumers have a large prefetch (up to %s): what they hold is in no order",
             n_wide, json_array_size(q->consumers), largest);
    found(c, q,
          c->conf.backend == CONF_BACKEND_HARBINGER
              ? "let the workers ack each job after the work, and keep proxy.narrow_windows on"
              : "prefetch 1 and manual acks (Celery: worker_prefetch_multiplier = 1, "
                "task_acks_late)",
          what);
}

void check_queue(struct check *c, const struct check_queue *q)
{
    check_type(c, q);
    check_life(c, q);
    if (q->role != CHECK_REPORTS)
        check_length(c, q);
    if (q->role == CHECK_WORK)
        check_consumers(c, q);
}

/* With the harbinger backend workers' rejects are the intake's. */
static void check_dead_letters_of_work(struct check *c, const struct check_queue *intake,
                                       const struct check_queue *work)
{
    const char *of_work = text_of_setting(work, "dead-letter-exchange");
    const char *of_intake = text_of_setting(intake, "dead-letter-exchange");
    bool some = has_dead_letters(intake);
    char what[600];
    if (!has_dead_letters(work) || (some && strcmp(of_work, of_intake) == 0))
        return;
    snprintf(what, sizeof what,
             "has the dead-letter-exchange '%.200s', but what workers reject goes to that of the "
             "intake, %s%.200s%s",
             of_work, some ? "'" : "", some ? of_intake : "none", some ? "'" : "");
    found(c, work, "set the same one for the intake", what);
}

/* With RabbitMQ's priorities they are the work queue's, and those of the intake kept them until now. */
static void check_dead_letters_of_intake(struct check *c, const struct check_queue *intake,
                                         const struct check_queue *work)
{
    bool policies_seen = work->policy != NULL;
    char what[400];
    if (!has_dead_letters(intake) || has_dead_letters(work) || !policies_seen)
        return;
    snprintf(what, sizeof what,
             "has no dead-letter-exchange, where the intake has '%.200s': what workers reject is "
             "thrown away",
             text_of_setting(intake, "dead-letter-exchange"));
    found(c, work, "set a policy with the same one", what);
}

void check_dead_letters(struct check *c, const struct check_queue *intake,
                        const struct check_queue *work)
{
    if (c->conf.backend == CONF_BACKEND_HARBINGER)
        check_dead_letters_of_work(c, intake, work);
    else
        check_dead_letters_of_intake(c, intake, work);
}

void check_lost_keys(struct check *c, const struct check_queue *work, const char *reason)
{
    char text[700];
    if (work == NULL) {
        snprintf(text, sizeof text, "if it has a dead-letter exchange, " ROUTE_EFFECT " (%s)",
                 reason);
        check_unseen(c, "dead letters of work.queue", text);
        return;
    }
    bool key_is_replaced = look_up(work, "dead-letter-routing-key").value != NULL;
    if (key_is_replaced || (work->policy != NULL && !has_dead_letters(work)))
        return;
    snprintf(text, sizeof text, ROUTE_EFFECT ", and is lost if no binding matches (%s)", reason);
    found(c, work, ROUTE_FIX, text);
}
