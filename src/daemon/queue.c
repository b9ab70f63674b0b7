#include "daemon/queue_internal.h"

#include "config/to_pipeline.h"
#include "core/pipeline/key_name.h"
#include "daemon/backend/embedded.h"
#include "daemon/serve/listeners.h"
#include "daemon/sidecar/sidecar.h"
#include "daemon/stock.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"
#include "base/num.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LEAST_WINDOW_BYTES = 4096 }; /* as for intake.window_bytes */

static const struct sm_state states[] = {
    [QUEUE_STARTING] = {"starting", SM_TO(QUEUE_RUNNING) | SM_TO(QUEUE_STOPPING)},
    [QUEUE_RUNNING] = {"running", SM_TO(QUEUE_STOPPING)},
    [QUEUE_STOPPING] = {"stopping", 0},
};

/* ---- the intake ---- */

static void tell_gone(struct queue *q)
{
    queue_check_forget(q->check);
    q->losses = (struct losses){0};
    if (q->backend->ops->queue_gone != NULL)
        q->backend->ops->queue_gone(q->backend);
}

static void doubt(struct queue *q, bool is_gone)
{
    if (q->sm.state != QUEUE_RUNNING)
        return;
    if (is_gone)
        tell_gone(q);
    survey_doubt(&q->survey);
    steering_review(q);
}

static void on_lost(void *ctx, const struct loss *why)
{
    struct queue *q = ctx;
    struct losses_view view = queue_losses_view(q);
    enum intake_loss loss = losses_note(&q->losses, why, &view);
    /* A doubt would pass the workers: to the running jobs again, or to a queue that is being deleted. */
    if (loss == INTAKE_LOSS_MAYBE_TIMEOUT && q->sm.state == QUEUE_RUNNING)
        survey_look_later(&q->survey);
    if (loss == INTAKE_LOSS_MAYBE_GONE || loss == INTAKE_LOSS_GONE)
        doubt(q, loss == INTAKE_LOSS_GONE);
    else
        steering_review_soon(q);
}

void queue_tell_if_idle(struct queue *q)
{
    if (q->intake != NULL && intake_view(q->intake).is_idle && spill_is_idle(q->spill))
        q->options.on_idle(q->options.ctx);
}

static void on_idle(void *ctx)
{
    queue_tell_if_idle(ctx);
}

static enum intake_turn divert(void *ctx, struct delivery *d, const struct job *job, mono_t now)
{
    const struct queue *q = ctx;
    return spill_divert(q->spill, d, job, now);
}

static int start_spill(struct queue *q, const struct intake_options *intake)
{
    struct spill_options o = {.conf = q->options.conf,
                              .log = q->options.log,
                              .consume = q->options.consume,
                              .pipeline = q->pipeline,
                              .scheduler = queue_can_hold(q) ? q->backend->source->scheduler : NULL,
                              .facts = facts_of(q),
                              .pauses = &q->fairness.lanes,
                              .backlog = &q->backlog,
                              .has_no_queues = queue_check_shows_no_spill(q->check),
                              .intake = *intake};
    int r = spill_new(&o, q->intake, &q->spill);
    if (r < 0) {
        intake_free(q->intake);
        q->intake = NULL;
    }
    return r;
}

static int start_intake(struct queue *q)
{
    const struct conf *conf = q->options.conf;
    uri_login(conf->amqp.uri.v[0], q->login);
    struct intake_options o = {
        .queue = name_of(q),
        .work_queue = conf->work.queue,
        .channels = conf_intake_channels(conf),
        .spares_channels = conf->is_listed,
        .window = (uint16_t)conf_channel_window(conf),
        .window_bytes = q->window_bytes,
        .worker_bytes = conf->intake.worker_bytes,
        .backend = q->backend,
        .copies = {.link = q->options.publish,
                   .queue = name_of(q),
                   .login = q->login,
                   .impersonate = conf->work.impersonate,
                   .may_declare = conf->amqp.topology == CONF_TOPOLOGY_DECLARE,
                   .window_bytes = conf->intake.window_bytes,
                   .confirm_timeout_for = conf->amqp.confirm_timeout},
        .on_change = steering_review_soon,
        .on_lost = on_lost,
        .divert = divert,
        .on_idle = on_idle,
        .ctx = q,
    };
    int r = intake_new(q->options.consume, &o, &q->intake);
    return r < 0 ? r : start_spill(q, &o);
}

/* ---- events ---- */

static void tell_tried(struct queue *q, int result)
{
    if (q->has_tried)
        return;
    q->has_tried = true;
    q->options.on_started(q->options.ctx, result);
}

static void queue_facts_changed(struct queue *q)
{
    bool missing = facts_of(q)->missing;
    if (q->intake == NULL && !q->options.conf->is_listed)
        return;
    bool has_gone = missing && !q->was_missing;
    if (has_gone) {
        log_event(q->options.log, LOG_WARN, "intake.missing", "queue=" LOG_Q " effect=" LOG_Q,
                  name_of(q),
                  queue_may_create_intake(q) ? "no jobs flow until it is created again"
                                             : "Harbinger waits until the application declares it");
        if (q->was_present) /* jobs from before the daemon's start may belong to a queue that is being migrated */
            (void)spill_purge(q->spill);
        tell_gone(q);
    } else if (!missing && q->was_missing) {
        log_event(q->options.log, LOG_INFO, "intake.found", "queue=" LOG_Q, name_of(q));
    }
    q->was_missing = missing;
    q->was_present = q->was_present || !missing;
    q->own.has_tidied = q->own.has_tidied && missing;
    if (has_gone && q->sm.state == QUEUE_RUNNING)
        (void)queue_tidy(q);
    if (q->intake != NULL)
        steering_review(q);
    else if (missing || q->is_unfit)
        tell_tried(q, ERR_CONFIG);
}

static int take_report(struct queue *q, const struct topology_report *report)
{
    if (q->backend->ops->topology_checked != NULL)
        q->backend->ops->topology_checked(q->backend, report);
    int r = queue_take_reports(q);
    if (q->sm.state == QUEUE_STARTING) {
        if (r == 0)
            r = start_intake(q);
        if (r < 0)
            return r;
        sm_move(&q->sm, QUEUE_RUNNING);
        if (q->intake_stopped)
            queue_stop_intake(q);
    }
    queue_facts_changed(q);
    return 0;
}

static void on_checked(void *ctx, const struct topology_report *report, bool refused)
{
    struct queue *q = ctx;
    bool first = q->sm.state == QUEUE_STARTING;
    int r = refused && first ? ERR_CONFIG : take_report(q, report);
    if (first)
        tell_tried(q, r);
}

static void on_looked(void *ctx)
{
    queue_facts_changed(ctx);
}

/* A queue that a glob matches is only worth taking on if it outlives its workers. */
static bool is_fit(void *ctx)
{
    struct queue *q = ctx;
    const struct queue_facts *f = facts_of(q);
    bool was_unfit = q->is_unfit;
    q->is_unfit =
        f->exclusive || f->type == TOPOLOGY_STREAM || (q->options.is_matched && f->auto_delete);
    if (!q->is_unfit ||
        queue_step_aside_reason(q->options.conf, f, link_server_version(q->options.consume),
                                q->aside) == NULL)
        q->aside[0] = '\0';
    if (q->is_unfit && !was_unfit)
        log_event(q->options.log, q->options.is_matched ? LOG_INFO : LOG_WARN, "queue.not_taken",
                  "queue=" LOG_Q " reason=" LOG_Q, name_of(q), q->aside);
    return !q->is_unfit;
}

static void on_prepared(void *ctx)
{
    struct queue *q = ctx;
    survey_prepared(&q->survey);
}

static void on_sighted(void *ctx)
{
    struct queue *q = ctx;
    survey_sighted(&q->survey);
}

void queue_connected(struct queue *q)
{
    queue_survey_when_known(q);
    steering_review_soon(q);
}

/* Returns whether RabbitMQ has cancelled or refused such a worker since the latest check. */
static bool stand_in_was_lost(struct queue *q)
{
    const struct proxy_stats *s = job_source_proxy_stats(q->backend->source);
    if (s != NULL && s->work_queue_losses != q->stand_in_losses) {
        q->stand_in_lost_at = clock_now();
        q->stand_in_losses = s->work_queue_losses;
    }
    return q->stand_in_lost_at > q->survey.checked_at;
}

/* Whether something fails in a way that a missing queue or exchange would explain. */
static bool may_lack_topology(const struct queue *q)
{
    struct backend_stats s;
    if (q->was_missing && !queue_may_create_intake(q))
        return false;
    queue_backend_stats(q, &s);
    return (!intake_view(q->intake).is_up && q->aside[0] == '\0') || s.parking.n_stuck > 0 ||
           s.work.failing || queue_lacks_stand_in(q) ||
           (q->reports != NULL && !reports_is_up(q->reports));
}

static void update_advice(struct queue *q)
{
    struct backend_stats backend;
    queue_backend_stats(q, &backend);
    const struct hb_broker_stats *jobs = &backend.broker.totals;
    struct advice_facts facts = {
        .proxy = job_source_proxy_stats(q->backend->source),
        .workers_have_everything = jobs->waiting == 0 && jobs->in_flight > 0 && q->intake != NULL &&
                                   intake_view(q->intake).is_full,
        .lacks_workers = q->checkup.health.unserved > 0,
    };
    advice_update(&q->advice, &facts, q->options.conf, q->options.log);
}

/* Nothing has shown yet what kind of workers they are. */
static bool has_unknown_workers(const struct queue *q)
{
    struct backend_stats backend;
    if (q->celery_events == NULL || q->crew->n > 0 || pipeline_stats(q->pipeline)->jobs > 0)
        return false;
    queue_backend_stats(q, &backend);
    return backend.work.depth_known && backend.work.depth.consumers > 0;
}

void queue_tick(struct queue *q, mono_t now)
{
    checkup_tick(q, now); /* first, because after a late tick the steering counts the jobs again */
    if (q->sm.state == QUEUE_STARTING)
        survey_tick(&q->survey, false, now);
    if (q->intake != NULL) {
        intake_tick(q->intake);
        spill_tick(q->spill, q->window_bytes, now);
    }
    steering_review(q);
    if (q->sm.state == QUEUE_RUNNING) {
        survey_tick(&q->survey, stand_in_was_lost(q) || may_lack_topology(q), now);
        queue_check_tick(q->check, queue_has_had_jobs(q), now);
        celery_events_tick(q->celery_events, has_unknown_workers(q), now);
    }
    crew_tick(q->crew, now);
    fairness_tick(q);
    stock_tell_replicas(q, now);
    parked_depth_tick(&q->parked_depth, now);
    if (q->backend->ops->tick != NULL)
        q->backend->ops->tick(q->backend, now);
    if (pipeline_advise(q->pipeline, now, &q->advice.pipeline))
        update_advice(q);
}

/* The jobs in the intake reach the pipeline in their order, unless they are spilled or others consume them. */
void queue_tick_meter(struct queue *q, size_t n_queues, struct list *meters, mono_t now)
{
    const struct conf *conf = q->options.conf;
    const struct hold *h = &q->steering.hold;
    bool is_only_way = queue_can_hold(q) && q->backlog.spilled == 0 && now >= h->shared_until &&
                       h->count.foreign == 0 && h->worked_at == h->stepped_at &&
                       !h->decision.passes;
    struct meter_facts facts = {.backlog = queue_backlog(q),
                                .n_upstream = is_only_way ? q->backlog.in_intake : 0,
                                .n_queues = n_queues,
                                .all = meters};
    if (queue_can_hold(q)) {
        struct proxy_slots slots = job_source_slots(q->backend->source);
        facts.slots = slots.known;
        facts.fleet = slots.fleet;
        facts.idle_slots = slots.idle;
        facts.is_bypassed = h->count.foreign > 0;
    } else {
        struct backend_stats backend;
        queue_backend_stats(q, &backend);
        facts.is_bypassed = meter_is_bypassed_by(backend.work.obstacle);
        facts.fleet = crew_fleet(q->crew, q->meter.fleet);
        facts.has_tiers = backend.work.has_tiers;
        facts.is_fifo = backend.work.is_fifo;
        facts.has_two_priorities = backend.work.has_two_priorities;
    }
    if (conf->work.respect_priority == CONF_RESPECT_AUTO || conf->mode == CONF_MODE_SHADOW)
        facts.priorities =
            queue_priorities_of(facts_of(q), link_server_version(q->options.consume));
    meter_tick(&q->meter, &facts, now);
    fields_share_memory(pipeline_fields(q->pipeline), n_queues);
}

void queue_reload(struct queue *q)
{
    struct pipeline_rules rules;
    rules_of(q->options.conf, &rules);
    pipeline_set_rules(q->pipeline, &rules);
    fairness_apply(q);
    recorded_queue_set(&q->recorded, q->options.recorder, q->options.conf, q->pipeline);
    queue_check_again(q->check);
    meter_reload(&q->meter);
    steering_review_soon(q);
    if (q->sm.state == QUEUE_STARTING && q->has_tried && link_is_up(q->options.consume))
        queue_survey_when_known(q);
}

void queue_set_window_bytes(struct queue *q, uint64_t bytes)
{
    q->window_bytes = maximum(bytes, LEAST_WINDOW_BYTES);
    if (q->intake != NULL)
        intake_set_window_bytes(q->intake, q->window_bytes);
}

/* A backend that holds jobs leaves in the order that core/hold decides. */
static void stop_consuming(struct queue *q)
{
    if (queue_can_hold(q)) {
        steering_review_soon(q);
    } else if (q->intake != NULL) {
        spill_drain(q->spill);
        intake_drain(q->intake);
    }
}

void queue_stop_intake(struct queue *q)
{
    q->intake_stopped = true;
    stop_consuming(q);
}

void queue_drain(struct queue *q, bool has_successor)
{
    sm_move(&q->sm, QUEUE_STOPPING);
    q->has_successor = has_successor;
    q->stopping_since = clock_now();
    q->backend->ops->drain(q->backend);
    stop_consuming(q);
}

void queue_leave(struct queue *q)
{
    q->is_leaving = true;
    queue_drain(q, false);
    steering_review(q); /* the roster may free it before the end of the turn */
}

/* ---- life cycle ---- */

static void on_forward(void *ctx, const struct message *m, struct text report_id)
{
    const struct queue *q = ctx;
    celery_events_expect(q->celery_events, m, report_id);
}

static uint64_t on_purge(void *ctx)
{
    const struct queue *q = ctx;
    return spill_purge(q->spill);
}

static void on_deleted(void *ctx)
{
    (void)on_purge(ctx);
    doubt(ctx, true);
}

static void on_declared(void *ctx, struct text arguments)
{
    const struct queue *q = ctx;
    queue_check_declared(q->check, arguments);
}

static struct forward_replicas other_replicas(void *ctx)
{
    const struct queue *q = ctx;
    return replica_queue_sidecars(q->replicas);
}

/* Reading the events takes a queue, which the daemon may create only with `amqp.topology: declare`. */
static bool reads_celery_events(const struct conf *conf)
{
    return conf->backend == CONF_BACKEND_RABBITMQ && conf->celery.event_exchange[0] != '\0' &&
           conf->amqp.topology == CONF_TOPOLOGY_DECLARE;
}

static void on_field_changed(void *ctx, const struct field_info *choice)
{
    const struct queue *q = ctx;
    char kind[KEY_PRINT_BYTES];
    key_name_print(&choice->kind, kind);
    if (choice->name[0] != '\0')
        log_event(q->options.log, LOG_INFO, "key.field_chosen",
                  "queue=" LOG_Q " kind=" LOG_Q " field=" LOG_Q " explains=%.2f", name_of(q), kind,
                  choice->name, choice->explains);
    else
        log_event(q->options.log, LOG_INFO, "key.field_dropped", "queue=" LOG_Q " kind=" LOG_Q,
                  name_of(q), kind);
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
    pipeline.fields.changed = on_field_changed;
    pipeline.fields.ctx = q;
    q->pipeline = pipeline_new(&pipeline, err);
    if (q->pipeline == NULL)
        return err->code;
    recorded_queue_set(&q->recorded, o->recorder, o->conf, q->pipeline);
    int r = snapshots_new(base, o->log, o->conf, q->pipeline, &q->snapshots);
    if (r < 0)
        return err_set(err, r, "snapshots: %s", err_name(r));
    q->crew = crew_new((struct worker_queue){o->conf->intake.queue, o->conf->work.queue});
    if (q->crew == NULL || meter_init(&q->meter, o->conf, q->pipeline) < 0)
        return err_plain(err, ERR_NOMEM);
    if (reads_celery_events(o->conf))
        r = celery_events_new(o->consume, o->conf->celery.event_exchange, q->pipeline, q->crew,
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
                                      .intake = &q->intake,
                                      .hold = &q->steering.hold.decision,
                                      .hold_reason = q->steering.reason,
                                      .consumer_timeout = &q->consumer_timeout,
                                      .backlog = &q->backlog,
                                      .on_purge = on_purge,
                                      .on_forward = on_forward,
                                      .on_deleted = on_deleted,
                                      .on_declared = on_declared,
                                      .on_used = steering_used,
                                      .confirms_timeout = queue_confirms_timeout,
                                      .other_replicas = other_replicas,
                                      .on_idle = on_idle,
                                      .ctx = q};
    return o->conf->backend == CONF_BACKEND_RABBITMQ ? sidecar_new(&context, &q->backend, err)
                                                     : embedded_new(&context, &q->backend, err);
}

static void on_replica_news(void *ctx)
{
    steering_review(ctx);
}

static void on_relayed_worker(void *ctx, struct text status)
{
    const struct queue *q = ctx;
    (void)crew_hear(q->crew, status, CREW_FROM_REPLICA, clock_now());
}

static int join_replicas(struct queue *q, struct err *err)
{
    struct replica_queue_options o = {q->options.conf,
                                      q->options.log,
                                      q->pipeline,
                                      q->backend,
                                      queue_can_hold(q) ? on_replica_news : NULL,
                                      q,
                                      queue_can_hold(q) ? NULL : on_relayed_worker};
    int r = replica_queue_new(q->options.replicas, &o, &q->replicas);
    return r < 0 ? err_plain(err, r) : 0;
}

static int make_check(struct queue *q, struct err *err)
{
    struct queue_check_options o = {.conf = q->options.conf,
                                    .log = q->options.log,
                                    .link = q->options.consume,
                                    .management = q->options.management,
                                    .topology = &q->topology,
                                    .on_prepared = on_prepared,
                                    .on_sighted = on_sighted,
                                    .on_facts = on_looked,
                                    .ctx = q};
    int r = queue_check_new(&o, &q->check);
    return r < 0 ? err_plain(err, r) : 0;
}

int queue_new(const struct queue_options *o, struct queue **out, struct err *err)
{
    struct queue *q = calloc(1, sizeof *q);
    if (q == NULL)
        return err_plain(err, ERR_NOMEM);
    q->options = *o;
    q->checkup.oldest_at = MONO_NEVER;
    q->window_bytes = o->conf->intake.window_bytes;
    sm_init(&q->sm, states, QUEUE_STARTING);
    topology_of(o->conf, &q->topology);
    int r = make_check(q, err);
    survey_init(&q->survey, &(struct survey_options){.conf = o->conf,
                                                     .log = o->log,
                                                     .link = o->consume,
                                                     .topology = &q->topology,
                                                     .check = q->check,
                                                     .on_checked = on_checked,
                                                     .on_looked = on_looked,
                                                     .is_fit = is_fit,
                                                     .ctx = q});
    if (r == 0 && steering_init(q) < 0)
        r = err_plain(err, ERR_NOMEM);
    if (r == 0)
        r = make_parts(q, err);
    if (r == 0)
        r = join_replicas(q, err);
    if (r < 0) {
        queue_free(q);
        return r;
    }
    fairness_apply(q);
    queue_join_bypasses(q);
    *out = q;
    return 0;
}

void queue_free(struct queue *q)
{
    if (q == NULL)
        return;
    bypass_leave(&q->bypass);
    replica_queue_free(q->replicas);
    survey_fini(&q->survey);
    queue_check_free(q->check);
    queue_own_fini(q);
    backend_free(q->backend);
    spill_free(q->spill);
    intake_free(q->intake);
    steering_fini(q);
    fairness_fini(&q->fairness);
    parked_depth_fini(&q->parked_depth);
    celery_events_free(q->celery_events);
    crew_free(q->crew);
    meter_fini(&q->meter);
    snapshots_free(q->snapshots);
    pipeline_free(q->pipeline);
    recorded_queue_fini(&q->recorded);
    if (q->is_unfit)
        journal_remove_if_empty(q->journal); /* such queues often have a new name each time */
    journal_free(q->journal);
    free(q);
}
