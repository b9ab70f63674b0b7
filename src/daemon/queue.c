/* What the daemon takes from the intake queue: how much at a time, and to which backend. */
#include "daemon/daemon_internal.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <string.h>

/* Another replica that restarts or reconnects is away for a moment only. */
#define SHARED_FOR (60 * MONO_S)

/* Idle is told from deep inside a settlement: closing waits for the end of the turn, when the acks
 * are written. */
static void on_idle(void *ctx)
{
    struct daemon *d = ctx;
    event_active(d->idle, EV_TIMEOUT, 0);
}

static void on_intake_lost(void *ctx)
{
    struct daemon *d = ctx;
    backend_rabbitmq_drop_stale(d->rabbitmq);
}

static int submit(void *ctx, struct held *h, const struct job *job, mono_t now)
{
    struct daemon *d = ctx;
    if (!backend_rabbitmq_has_room(d->rabbitmq, h))
        return BACKEND_FULL;
    return flow_submit(d->flow, backend_rabbitmq_port(d->rabbitmq), h, job, now);
}

static void on_change(void *ctx)
{
    daemon_size_intake(ctx);
}

int daemon_start_intake(struct daemon *d)
{
    struct uri uri;
    struct err ignored = {0};
    int r = uri_parse(d->conf.amqp.uri.v[0], &uri, &ignored);
    explicit_bzero(uri.password, sizeof uri.password);
    if (r == 0 && d->harbinger != NULL)
        r = backlog_new(d->consume, d->conf.intake.queue, &d->intake_backlog);
    if (r < 0)
        return r;
    struct intake_sink rabbitmq = {.submit = submit, .ctx = d};
    struct intake_options o = {
        .queue = d->conf.intake.queue,
        .channels = conf_intake_channels(&d->conf),
        .window = (uint16_t)conf_channel_window(&d->conf),
        .window_bytes = d->conf.intake.window_bytes,
        .sink = d->harbinger != NULL ? backend_harbinger_sink(d->harbinger) : rabbitmq,
        .copies = {.link = d->publish,
                   .queue = d->conf.intake.queue,
                   .login = uri.user,
                   .impersonate = d->conf.work.impersonate,
                   .may_declare = d->conf.amqp.topology == CONF_TOPOLOGY_DECLARE,
                   .window_bytes = d->conf.intake.window_bytes,
                   .confirm_timeout_for = d->conf.amqp.confirm_timeout},
        .on_change = on_change,
        .on_lost = on_intake_lost,
        .on_idle = on_idle,
        .ctx = d,
    };
    return intake_new(d->consume, &o, &d->intake);
}

static bool may_count_deliveries(const struct daemon *d)
{
    return d->objects.facts[0].type != TOPOLOGY_CLASSIC;
}

static void describe_queue(struct daemon *d)
{
    const struct queue_facts *facts = &d->objects.facts[0];
    bool unlimited = facts->delivery_limit < 0 && link_server_version(d->consume).major >= 4;
    struct intake_queue queue = {
        .may_count = may_count_deliveries(d),
        .quorum = facts->type == TOPOLOGY_QUORUM,
        .has_limit = facts->has_delivery_limit && !unlimited,
        .limit = facts->delivery_limit > 0 ? (uint64_t)facts->delivery_limit : 0,
        .auto_delete = facts->auto_delete,
        .single_active = facts->single_active,
        .shared = clock_now() < d->shared_until,
    };
    intake_set_queue(d->intake, &queue);
}

/* RabbitMQ's limit holds for classic and quorum queues, and a quorum queue counts what is given back
 * against its delivery limit. Where the type is not known the safe side is to renew nothing: then the
 * channel is closed, and everything comes again and is recognised. */
void daemon_intake_is(struct daemon *d, enum topology_queue_type type)
{
    bool renewed = d->harbinger != NULL && type == TOPOLOGY_CLASSIC;
    mono_t age = renewed ? d->conf.intake.delivery_timeout / 3 : 0;
    if (d->intake == NULL)
        return;
    describe_queue(d);
    daemon_size_intake(d);
    if (d->harbinger == NULL || age == d->renew_after)
        return;
    d->renew_after = age;
    intake_renew_after(d->intake, age);
    log_event(&d->log.sink, LOG_INFO, "intake.renewal", "queue=" LOG_Q " after_s=%.1f",
              d->conf.intake.queue, (double)age / (double)MONO_S);
}

/* What is at workers, and what they would take now. A worker between two messages shows as neither, and
 * counts as long as no other does. */
static uint64_t slots_of(const struct daemon *d)
{
    struct hb_broker_stats s;
    hb_broker_stats(station_broker(backend_harbinger_station(d->harbinger)), &s);
    uint64_t slots = s.in_flight;
    bool asked = false;
    if (d->workers != NULL)
        slots += workers_slots(d->workers, &asked);
    if (d->amqp_workers != NULL)
        slots += amqp_workers_slots(d->amqp_workers, &asked);
    return slots > 0 ? slots : asked;
}

/* Logs when the intake begins and ends to take less for the safety of the jobs. */
static void advise(struct daemon *d, const char *effect)
{
    const char *obstacle = intake_obstacle(d->intake);
    char advice[sizeof d->intake_advice] = "";
    if (obstacle[0] != '\0')
        snprintf(advice, sizeof advice,
                 "%s, because it cannot publish to the intake to reset delivery counts: %s", effect,
                 obstacle);
    else if (d->harbinger != NULL && intake_has_small_limit(d->intake))
        snprintf(advice, sizeof advice,
                 "%s, because the intake's delivery limit is too small for a backlog; set it to 3 "
                 "or more",
                 effect);
    if (strcmp(advice, d->intake_advice) == 0)
        return;
    memcpy(d->intake_advice, advice, sizeof advice);
    if (advice[0] != '\0')
        log_event(&d->log.sink, LOG_WARN, "intake.limited", "queue=" LOG_Q " reason=" LOG_Q,
                  d->conf.intake.queue, advice);
    else
        log_event(&d->log.sink, LOG_INFO, "intake.unlimited", "queue=" LOG_Q, d->conf.intake.queue);
}

/* Trying a full work queue takes a job. While that job cannot be copied either, each lost channel costs it a
 * delivery, so the next try waits until the work queue has become shorter. */
static bool work_queue_stays_full(struct daemon *d, bool cannot_copy)
{
    struct backlog_size size;
    if (!cannot_copy || (backlog_size(d->backlog, &size) && size.waiting < d->stalled_depth))
        d->stalled_depth = 0;
    else if (backlog_size(d->backlog, &size) && backend_rabbitmq_reason(d->rabbitmq)[0] != '\0' &&
             intake_stats(d->intake)->held > 0)
        d->stalled_depth = size.waiting;
    return d->stalled_depth > 0;
}

/* Behind work.exchange, a job that waits for its own queue must not keep the others out. */
static uint32_t forwardable_at_once(const struct daemon *d)
{
    struct backend_rabbitmq_stats s;
    backend_rabbitmq_stats(d->rabbitmq, &s);
    if (s.confirmed > 0 && backend_rabbitmq_reason(d->rabbitmq)[0] == '\0')
        return REPUBLISHER_WINDOW + (uint32_t)s.n_stuck;
    size_t waiting = d->conf.work.exchange[0] != '\0' ? s.n_resend + s.n_suspects + s.n_stuck : 0;
    return waiting < REPUBLISHER_WINDOW ? 1 + (uint32_t)waiting : REPUBLISHER_WINDOW;
}

/* This backend gets rid of a job only by publishing it. From a queue that counts deliveries it takes
 * nothing while that is known to fail. With work.exchange it may lack only the permission for the probe. */
static void size_for_publishing(struct daemon *d)
{
    bool cannot_copy = intake_obstacle(d->intake)[0] != '\0';
    bool may_forward = cannot_copy && d->conf.work.exchange[0] != '\0' && link_is_up(d->publish) &&
                       !link_is_blocked(d->publish);
    bool stays_full = work_queue_stays_full(d, cannot_copy);
    intake_suspend(d->intake, may_count_deliveries(d) &&
                                  (stays_full || !(intake_can_publish(d->intake) || may_forward)));
    if (!cannot_copy)
        intake_limit(d->intake, UINT32_MAX);
    else
        intake_limit_exactly(d->intake, forwardable_at_once(d));
    advise(d, "Harbinger takes only jobs that it can forward at once");
}

/* Without copies, a held backlog would be at risk. Workers are still served, because that is what empties
 * a full queue and ends an alarm. */
static void limit_to_demand(struct daemon *d, struct demand *demand)
{
    advise(d, "Harbinger takes only jobs that workers can start at once and does not reorder them");
    if (d->intake_advice[0] == '\0') {
        intake_limit(d->intake, demand_limit(demand, clock_now()));
    } else {
        uint32_t lean = demand_lean_limit(demand, clock_now());
        struct backend_harbinger_stats s; /* what cannot be parked either must not keep jobs out */
        backend_harbinger_stats(d->harbinger, &s);
        size_t more = d->get_in_vain + intake_n_stuck_copies(d->intake) + s.parking.n_waiting +
                      s.parking.n_stuck;
        intake_limit_exactly(d->intake, lean > 0 ? lean + (uint32_t)more : 0);
    }
    d->get_in_vain = false;
}

static void size_for_workers(struct daemon *d)
{
    uint32_t before = intake_limit_now(d->intake);
    struct demand demand = {
        .slots = slots_of(d),
        .window = conf_intake_window(&d->conf),
        .limit = before,
        .awaiting = intake_stats(d->intake)->unbacked > 0,
        .worked_at = d->worked_at,
        .per_worker = d->conf.intake.per_worker,
        .idle_after = d->conf.intake.idle_after,
    };
    limit_to_demand(d, &demand);
    d->worked_at = demand.worked_at;
    uint32_t limit = intake_limit_now(d->intake);
    if (before > 0 && limit == 0) {
        backend_harbinger_give_back(d->harbinger);
        log_event(&d->log.sink, LOG_INFO, "intake.sleeps", "queue=" LOG_Q " reason=" LOG_Q,
                  d->conf.intake.queue, "no workers");
    } else if (before == 0 && limit > 0) {
        log_event(&d->log.sink, LOG_INFO, "intake.wakes", "queue=" LOG_Q " limit=%u",
                  d->conf.intake.queue, intake_limit_now(d->intake));
    }
}

void daemon_size_intake(struct daemon *d)
{
    if (d->intake == NULL || d->sm.state != DAEMON_RUNNING)
        return;
    if (d->harbinger != NULL)
        size_for_workers(d);
    else
        size_for_publishing(d);
}

/* RabbitMQ's answer is to the question of a second ago. It counts if our own consumers have not changed
 * since. A quorum queue is treated as shared without asking. */
static void count_other_consumers(struct daemon *d)
{
    struct backlog_size size;
    int own = intake_subscriptions(d->intake);
    if (d->intake_backlog == NULL || d->objects.facts[0].type == TOPOLOGY_QUORUM)
        return;
    if (own > 0 && own == d->own_consumers && backlog_size(d->intake_backlog, &size) &&
        size.consumers > (uint32_t)own)
        d->shared_until = clock_now() + SHARED_FOR;
    d->own_consumers = own;
    if (own > 0)
        backlog_look(d->intake_backlog, clock_now());
}

void daemon_look_at_intake(struct daemon *d)
{
    count_other_consumers(d);
    describe_queue(d);
    intake_look(d->intake);
    daemon_size_intake(d);
}
