/* Tells the intake what kind of queue it consumes, and reports when it has to take less than it could. */
#include "daemon/queue_internal.h"

#include "io/os/clock.h"

#include <stdio.h>
#include <string.h>

/* Logs when the intake begins and ceases to take less for the safety of the jobs. */
static void update_limited(struct queue *q, const struct intake_queue *queue)
{
    char limited[sizeof q->limited] = "";
    bool is_frozen = !queue_can_hold(q) && intake_view(q->intake).is_frozen;
    const char *cause = is_frozen ? q->backend->ops->not_ready(q->backend) : "";
    if (cause[0] != '\0')
        snprintf(limited, sizeof limited,
                 "Harbinger takes no job, because it could not forward it: %s", cause);
    else if (queue_can_hold(q) && queue->may_count && queue->has_limit &&
             queue->limit < LEAST_DELIVERY_LIMIT)
        snprintf(
            limited, sizeof limited,
            "Harbinger takes only jobs that workers can start at once and does not reorder them, "
            "because the intake's delivery limit is too small for a backlog; set it to 3 or more");
    if (strcmp(limited, q->limited) == 0)
        return;
    memcpy(q->limited, limited, sizeof limited);
    if (limited[0] != '\0')
        log_event(q->options.log, LOG_WARN, "intake.limited", "queue=" LOG_Q " reason=" LOG_Q,
                  name_of(q), limited);
    else
        log_event(q->options.log, LOG_INFO, "intake.unlimited", "queue=" LOG_Q, name_of(q));
}

/* Deliveries are renewed before RabbitMQ's consumer timeout only on a classic queue. A quorum queue would
 * count each renewal against its delivery limit. There, and if the type is unknown, the timeout closes the
 * channel, and the intake recognises the redeliveries. From 4.3 on, a classic queue has no timeout. */
static void update_renewal(struct queue *q)
{
    bool renews = queue_can_hold(q) && facts_of(q)->type == TOPOLOGY_CLASSIC &&
                  !server_version_at_least(link_server_version(q->options.consume), 4, 3);
    mono_t timeout = q->options.conf->intake.delivery_timeout;
    if (timeout > 0 && q->consumer_timeout > 0)
        timeout = q->consumer_timeout;
    mono_t age = renews ? timeout / 3 : 0;
    if (age == q->renew_after)
        return;
    q->renew_after = age;
    log_event(q->options.log, LOG_INFO, "intake.renewal", "queue=" LOG_Q " after_s=%.1f",
              name_of(q), (double)age / (double)MONO_S);
}

struct losses_view queue_losses_view(const struct queue *q)
{
    const struct hold_decision *d = &q->steering.hold.decision;
    return (struct losses_view){.facts = facts_of(q),
                                .version = link_server_version(q->options.consume),
                                .is_consumed = d->state == HOLD_HOLDING || d->limit > 0,
                                .n_recognised = intake_stats(q->intake)->recognised,
                                .now = clock_now()};
}

/* Nothing but another overrun can confirm a timeout that only a loss has shown. That costs the intake its channel, so
 * the timeout is trusted for a while. */
#define TRUST_SEEN_FOR (600 * MONO_S)

bool queue_confirms_timeout(void *ctx, mono_t overdue_at)
{
    struct queue *q = ctx;
    mono_t seen = q->losses.seen_timeout;
    if (seen == 0 || overdue_at - q->losses.seen_at < TRUST_SEEN_FOR + seen)
        return queue_check_confirms(q->check, overdue_at);
    q->losses.seen_timeout = 0;
    steering_review_soon(q);
    return false;
}

bool queue_has_had_jobs(struct queue *q)
{
    const struct intake_stats *s = intake_stats(q->intake);
    bool has_new = s->received != q->n_received;
    q->n_received = s->received;
    return has_new || s->unacked > 0;
}

void queue_describe_to_intake(struct queue *q)
{
    const struct queue_facts *facts = facts_of(q);
    struct server_version version = link_server_version(q->options.consume);
    bool unlimited = facts->delivery_limit < 0 && version.major >= 4;
    struct losses_view view = queue_losses_view(q);
    if (queue_can_hold(q))
        q->consumer_timeout =
            losses_review_timeout(&q->losses, &view, q->options.conf->intake.delivery_timeout);
    update_renewal(q);
    struct intake_queue queue = {
        .may_count = facts->type != TOPOLOGY_CLASSIC,
        .quorum = facts->type == TOPOLOGY_QUORUM,
        .has_limit = facts->has_delivery_limit && !unlimited,
        .limit = facts->delivery_limit > 0 ? (uint64_t)facts->delivery_limit : 0,
        .judges = queue_can_hold(q) && conf_forwards_retries(q->options.conf),
        .ignores_nacks = server_version_at_least(version, 4, 3),
        .returns_last = facts->type == TOPOLOGY_QUORUM && version.major < 4 &&
                        !facts->has_delivery_limit && q->options.conf->mode != CONF_MODE_SHADOW,
        .auto_delete =
            facts->auto_delete && !queue_can_hold(q), /* core/hold keeps a subscription itself */
        .single_active = facts->single_active,
        .shared = q->steering.hold.decision.is_shared,
        .off_limits = q->survey.in_doubt || facts->type == TOPOLOGY_STREAM || facts->exclusive,
        .in_order = q->options.conf->mode == CONF_MODE_SHADOW || facts->max_priority > 0,
        .ttl_ms = facts->message_ttl_ms,
        .max_length = facts->max_length,
        .max_length_bytes = facts->max_length_bytes,
        .consumer_timeout = q->consumer_timeout,
        .renew_after = q->renew_after,
    };
    update_limited(q, &queue);
    intake_set_queue(q->intake, &queue);
}
