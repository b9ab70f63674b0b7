/* Tells the intake what kind of queue it consumes and how much to take, and decides who serves the workers. */
#include "daemon/backlog.h"
#include "daemon/queue_internal.h"
#include "daemon/serve/listeners.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <string.h>

/* Logs when the intake begins and ceases to take less for the safety of the jobs. */
static void update_limited(struct queue *q)
{
    char reason[600], limited[sizeof q->limited] = "";
    intake_limitation(q->intake, reason, sizeof reason);
    if (reason[0] != '\0')
        snprintf(limited, sizeof limited, "%s, because %s", q->backend->ops->limited_effect,
                 reason);
    if (strcmp(limited, q->limited) == 0)
        return;
    memcpy(q->limited, limited, sizeof limited);
    if (limited[0] != '\0')
        log_event(q->options.log, LOG_WARN, "intake.limited", "queue=" LOG_Q " reason=" LOG_Q,
                  name_of(q), limited);
    else
        log_event(q->options.log, LOG_INFO, "intake.unlimited", "queue=" LOG_Q, name_of(q));
}

void queue_size_intake(void *ctx)
{
    struct queue *q = ctx;
    if (q->sm.state != QUEUE_RUNNING)
        return;
    update_limited(q);
    backlog_update(q);
    q->backend->ops->size_intake(q->backend, q->intake);
    spill_follow(q->spill);
}

static void describe_to_intake(struct queue *q)
{
    const struct queue_facts *facts = facts_of(q);
    bool unlimited =
        facts->delivery_limit < 0 && link_server_version(q->options.consume).major >= 4;
    struct intake_queue queue = {
        .may_count = facts->type != TOPOLOGY_CLASSIC,
        .quorum = facts->type == TOPOLOGY_QUORUM,
        .has_limit = facts->has_delivery_limit && !unlimited,
        .limit = facts->delivery_limit > 0 ? (uint64_t)facts->delivery_limit : 0,
        .auto_delete = facts->auto_delete,
        .single_active = facts->single_active,
        .shared = clock_now() < q->shared_until || q->standing.passes,
        .off_limits = q->survey.in_doubt || facts->type == TOPOLOGY_STREAM || facts->exclusive,
        .in_order = q->options.conf->mode == CONF_MODE_SHADOW || facts->max_priority > 0,
        .ttl_ms = facts->message_ttl_ms,
        .max_length = facts->max_length,
        .max_length_bytes = facts->max_length_bytes,
        .consumer_timeout = backend_keeps_deliveries(q->backend) ? q->standing.consumer_timeout : 0,
    };
    intake_set_queue(q->intake, &queue);
}

/* Deliveries are renewed before RabbitMQ's consumer timeout only on a classic queue. A quorum queue would
 * count each renewal against its delivery limit. There, and if the type is unknown, the timeout closes the
 * channel, and the intake recognises the redeliveries. */
static void update_renewal(struct queue *q)
{
    bool renews = backend_keeps_deliveries(q->backend) && facts_of(q)->type == TOPOLOGY_CLASSIC;
    mono_t timeout = q->options.conf->intake.delivery_timeout;
    if (timeout > 0 && q->standing.consumer_timeout > 0)
        timeout = q->standing.consumer_timeout;
    mono_t age = renews ? timeout / 3 : 0;
    if (age == q->renew_after)
        return;
    q->renew_after = age;
    intake_renew_after(q->intake, age);
    log_event(q->options.log, LOG_INFO, "intake.renewal", "queue=" LOG_Q " after_s=%.1f",
              name_of(q), (double)age / (double)MONO_S);
}

static bool backend_has_jobs(const struct queue *q)
{
    struct backend_stats s;
    queue_backend_stats(q, &s);
    return s.broker.totals.waiting + s.broker.totals.in_flight > 0;
}

/* To take workers over is to cancel their consumers at RabbitMQ. A queue whose arguments are hidden may be auto-delete,
 * and would go with the last of them. */
static bool must_subscribe_first(const struct queue *q)
{
    return !facts_of(q)->arguments_known && intake_subscriptions(q->intake) <= 0 &&
           !q->intake_stopped && job_source_has_consumers(q->backend->source);
}

/* RabbitMQ closes the channel of a consumer that is passed to a deleted queue, whereas a deletion only cancels
 * consumers. So the workers stay until it is known whether the queue exists. */
static bool doubt_moves_workers(const struct queue *q)
{
    return q->survey.in_doubt && (!q->survey.unanswered || q->standing.passes ||
                                  !job_source_has_consumers(q->backend->source));
}

/* Returns whether `passes` has changed. */
static bool update_standing(struct queue *q)
{
    mono_t now = clock_now();
    bool is_consumed = intake_is_up(q->intake);
    standing_note_state(&q->history, is_consumed, now);
    struct standing_view view = {.conf = q->options.conf,
                                 .facts = facts_of(q),
                                 .version = link_server_version(q->options.consume),
                                 .history = &q->history,
                                 .in_doubt = doubt_moves_workers(q),
                                 .has_jobs = !is_consumed && backend_has_jobs(q)};
    struct standing before = q->standing;
    q->standing = standing_of(&view, now);
    q->standing.takes_over = before.passes && !q->standing.passes && must_subscribe_first(q);
    q->standing.passes = q->standing.passes || q->standing.takes_over || q->is_leaving;
    if (q->standing.aside != NULL && q->standing.aside != before.aside)
        log_event(q->options.log, LOG_WARN, "queue.stepped_aside",
                  "queue=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q, name_of(q), q->standing.aside,
                  "the proxy passes its workers to RabbitMQ, and its jobs keep their order");
    return q->standing.passes != before.passes;
}

void queue_steer(struct queue *q)
{
    bool moves_workers = update_standing(q);
    describe_to_intake(q);
    queue_size_intake(q);
    update_renewal(q);
    if (moves_workers)
        job_source_review(q->backend->source);
}
