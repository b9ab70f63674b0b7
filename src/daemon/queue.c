#include "daemon/queue.h"

#include "config/to_pipeline.h"
#include "daemon/backend/backends.h"
#include "daemon/serve/listeners.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Another replica that restarts or reconnects is away for a moment only. */
#define SHARED_FOR (60 * MONO_S)

static const struct sm_state states[] = {
    [QUEUE_STARTING] = {"starting", SM_TO(QUEUE_RUNNING) | SM_TO(QUEUE_STOPPING)},
    [QUEUE_RUNNING] = {"running", SM_TO(QUEUE_STOPPING)},
    [QUEUE_STOPPING] = {"stopping", 0},
};

static const char *name_of(const struct queue *q)
{
    return q->options.conf->intake.queue;
}

static const struct queue_facts *facts_of(const struct queue *q)
{
    return &q->topology.facts[0];
}

/* ---- steering the intake ---- */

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

static void size_intake(void *ctx)
{
    struct queue *q = ctx;
    if (q->sm.state != QUEUE_RUNNING)
        return;
    update_limited(q);
    q->backend->ops->size_intake(q->backend, q->intake);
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
        .shared = clock_now() < q->shared_until,
    };
    intake_set_queue(q->intake, &queue);
}

/* Deliveries are renewed before RabbitMQ's consumer timeout only on a classic queue. A quorum queue would
 * count each renewal against its delivery limit. There, and if the type is unknown, the timeout closes the
 * channel, and the intake recognises the redeliveries. */
static void update_renewal(struct queue *q)
{
    bool renews = backend_keeps_deliveries(q->backend) && facts_of(q)->type == TOPOLOGY_CLASSIC;
    mono_t age = renews ? q->options.conf->intake.delivery_timeout / 3 : 0;
    if (age == q->renew_after)
        return;
    q->renew_after = age;
    intake_renew_after(q->intake, age);
    log_event(q->options.log, LOG_INFO, "intake.renewal", "queue=" LOG_Q " after_s=%.1f",
              name_of(q), (double)age / (double)MONO_S);
}

/* RabbitMQ's answer belongs to the question of a second ago, so it counts only if our own consumers have not
 * changed since. A quorum queue is treated as shared without asking. */
static void count_other_consumers(struct queue *q, mono_t now)
{
    struct queue_depth_value depth;
    int own = intake_subscriptions(q->intake);
    if (q->depth == NULL || facts_of(q)->type == TOPOLOGY_QUORUM)
        return;
    if (own > 0 && own == q->own_consumers && queue_depth_value(q->depth, &depth) &&
        depth.consumers > (uint32_t)own)
        q->shared_until = now + SHARED_FOR;
    q->own_consumers = own;
    if (own > 0)
        queue_depth_look(q->depth, now);
}

static void on_idle(void *ctx)
{
    const struct queue *q = ctx;
    q->options.on_idle(q->options.ctx);
}

static int start_intake(struct queue *q)
{
    const struct conf *conf = q->options.conf;
    struct uri uri;
    struct err ignored = {0};
    int r = uri_parse(conf->amqp.uri.v[0], &uri, &ignored);
    explicit_bzero(uri.password, sizeof uri.password);
    if (r == 0 && backend_keeps_deliveries(q->backend))
        r = queue_depth_new(q->options.consume, name_of(q), &q->depth);
    if (r < 0)
        return r;
    struct intake_options o = {
        .queue = name_of(q),
        .work_queue = conf->work.queue,
        .channels = conf_intake_channels(conf),
        .window = (uint16_t)conf_channel_window(conf),
        .window_bytes = conf->intake.window_bytes,
        .backend = q->backend,
        .copies = {.link = q->options.publish,
                   .queue = name_of(q),
                   .login = uri.user,
                   .impersonate = conf->work.impersonate,
                   .may_declare = conf->amqp.topology == CONF_TOPOLOGY_DECLARE,
                   .window_bytes = conf->intake.window_bytes,
                   .confirm_timeout_for = conf->amqp.confirm_timeout},
        .on_change = size_intake,
        .on_idle = on_idle,
        .ctx = q,
    };
    return intake_new(q->options.consume, &o, &q->intake);
}

/* ---- events ---- */

int queue_topology_checked(struct queue *q, const struct topology_report *report)
{
    if (q->backend->ops->topology_checked != NULL)
        q->backend->ops->topology_checked(q->backend, report);
    if (q->sm.state == QUEUE_STARTING) {
        int r = start_intake(q);
        if (r < 0)
            return r;
        sm_move(&q->sm, QUEUE_RUNNING);
        if (q->intake_stopped)
            intake_drain(q->intake);
    }
    if (q->intake != NULL) {
        describe_to_intake(q);
        size_intake(q);
        update_renewal(q);
    }
    return 0;
}

static void update_advice(struct queue *q)
{
    struct backend_stats backend;
    struct listeners_stats listeners;
    queue_backend_stats(q, &backend);
    listeners_stats(q->options.listeners, &listeners);
    const struct hb_broker_stats *jobs = &backend.broker.totals;
    struct advice_facts facts = {
        .proxy = listeners.has_proxy ? &listeners.proxy : NULL,
        .workers_have_everything = jobs->waiting == 0 && jobs->in_flight > 0 && q->intake != NULL &&
                                   intake_is_full(q->intake),
    };
    advice_update(&q->advice, &facts, q->options.conf, q->options.log);
}

void queue_tick(struct queue *q, mono_t now)
{
    if (q->sm.state == QUEUE_RUNNING) {
        count_other_consumers(q, now);
        describe_to_intake(q);
        intake_look(q->intake);
        size_intake(q);
        celery_events_tick(q->celery_events, now);
    }
    if (q->backend->ops->tick != NULL)
        q->backend->ops->tick(q->backend, now);
    if (pipeline_advise(q->pipeline, now, &q->advice.pipeline))
        update_advice(q);
}

void queue_reload(struct queue *q)
{
    struct pipeline_rules rules;
    rules_of(q->options.conf, &rules);
    pipeline_set_rules(q->pipeline, &rules);
}

void queue_stop_intake(struct queue *q)
{
    q->intake_stopped = true;
    if (q->intake != NULL)
        intake_drain(q->intake);
}

void queue_drain(struct queue *q)
{
    sm_move(&q->sm, QUEUE_STOPPING);
    q->backend->ops->drain(q->backend);
    queue_stop_intake(q);
}

/* ---- state ---- */

void queue_backend_stats(const struct queue *q, struct backend_stats *out)
{
    *out = (struct backend_stats){0};
    q->backend->ops->stats(q->backend, out);
}

size_t queue_unacked(const struct queue *q)
{
    return q->intake != NULL ? intake_stats(q->intake)->unacked : 0;
}

static bool is_full_of_stuck_jobs(const struct queue *q, size_t n_stuck)
{
    return n_stuck > 0 && n_stuck == queue_unacked(q) && intake_is_full(q->intake);
}

/* A cause is reported before its effects: without a connection, for example, parking fails too. */
const char *queue_not_ready(const struct queue *q)
{
    const struct backend *b = q->backend;
    struct backend_stats s;
    if (q->sm.state != QUEUE_RUNNING)
        return sm_name(&q->sm);
    const char *reason = b->ops->not_ready != NULL ? b->ops->not_ready(b) : "";
    if (reason[0] != '\0')
        return reason;
    if (!intake_is_up(q->intake))
        return intake_is_frozen(q->intake) && q->limited[0] != '\0'
                   ? q->limited
                   : "the intake queue is not consumed";
    queue_backend_stats(q, &s);
    if (is_full_of_stuck_jobs(q, s.parking.n_stuck))
        return "messages that cannot be parked fill the intake's window";
    return s.work.failing ? s.work.reason : "";
}

bool queue_may_lack_topology(const struct queue *q)
{
    struct backend_stats s;
    queue_backend_stats(q, &s);
    return !intake_is_up(q->intake) || s.parking.n_stuck > 0 || s.work.failing;
}

/* ---- life cycle ---- */

static void on_forward(void *ctx, const struct message *m, struct text report_id)
{
    const struct queue *q = ctx;
    celery_events_expect(q->celery_events, m, report_id);
}

/* Reading the events takes a queue, which the daemon may create only with `amqp.topology: declare`. */
static bool reads_celery_events(const struct conf *conf)
{
    return conf->backend == CONF_BACKEND_RABBITMQ && conf->celery.event_exchange[0] != '\0' &&
           conf->amqp.topology == CONF_TOPOLOGY_DECLARE;
}

static int make_parts(struct queue *q, struct err *err)
{
    const struct queue_options *o = &q->options;
    struct event_base *base = link_base(o->consume);
    struct pipeline_options pipeline;
    rules_pipeline_options(o->conf, &pipeline);
    if (o->conf->journal.path[0] != '\0' &&
        journal_new(base, o->conf->journal.path, o->log, &q->journal, err) < 0)
        return err->code;
    pipeline.observer = journal_observer(q->journal);
    q->pipeline = pipeline_new(&pipeline, err);
    if (q->pipeline == NULL)
        return err->code;
    int r = snapshots_new(base, o->log, o->conf, q->pipeline, &q->snapshots);
    if (r < 0)
        return err_set(err, r, "snapshots: %s", err_name(r));
    if (reads_celery_events(o->conf))
        r = celery_events_new(o->consume, o->conf->celery.event_exchange, q->pipeline,
                              &q->celery_events);
    if (r < 0)
        return err_set(err, r, "celery.event_exchange: %s", err_name(r));
    struct backend_context context = {.conf = o->conf,
                                      .log = o->log,
                                      .consume = o->consume,
                                      .publish = o->publish,
                                      .pipeline = q->pipeline,
                                      .listeners = o->listeners,
                                      .facts = facts_of(q),
                                      .work_facts = q->topology.work_facts,
                                      .on_forward = on_forward,
                                      .ctx = q};
    return backend_new(&context, &q->backend, err);
}

int queue_new(const struct queue_options *o, struct queue **out, struct err *err)
{
    struct queue *q = calloc(1, sizeof *q);
    if (q == NULL)
        return err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    q->options = *o;
    sm_init(&q->sm, states, QUEUE_STARTING);
    topology_of(o->conf, &q->topology);
    int r = make_parts(q, err);
    if (r < 0) {
        queue_free(q);
        return r;
    }
    *out = q;
    return 0;
}

void queue_free(struct queue *q)
{
    if (q == NULL)
        return;
    backend_free(q->backend);
    intake_free(q->intake);
    queue_depth_free(q->depth);
    celery_events_free(q->celery_events);
    snapshots_free(q->snapshots);
    pipeline_free(q->pipeline);
    journal_free(q->journal);
    free(q);
}
