/* A model of what daemon/queue.c, steering.c and roster.c do for the sidecar. It must follow them when they change. */
#include "config/to_pipeline.h"
#include "daemon/backend/stats.h"
#include "daemon/sidecar/sidecar.h"
#include "io/amqp/topology.h"
#include "sim/sidecar/site.h"

#include <stdlib.h>

#define TICK (1 * MONO_S)

static void later(struct world *w, struct replica *r, mono_t after, handler *run)
{
    world_at(w, w->now + after, (struct action){.run = run, .host = r, .epoch = &r->epoch});
}

/* ---- the end ---- */

void steering_close(struct replica *r)
{
    struct process *p = process_of(the_world, r);
    r->is_running = false;
    backend_free(p->backend);
    intake_free(r->intake);
    pipeline_free(p->pipeline);
    conf_fini(&p->conf);
    *p = (struct process){.down_until = p->down_until};
    r->intake = NULL;
    r->epoch++;
}

static void start_again(struct world *w, const struct action *e)
{
    mono_t at = process_of(w, e->host)->down_until;
    if (at > w->now)
        world_at(w, at, *e);
    else
        replica_start(w, e->host);
}

void replica_crash(struct world *w, struct replica *r)
{
    if (!r->is_running)
        return;
    TRACE(w, "replica %d ends", NUMBER(w, replicas, r));
    connection_break(w, &r->consume.connection);
    connection_break(w, &r->publish.connection);
    steering_close(r);
    later(w, r, 0, start_again);
}

static void leave(struct world *w, const struct action *e)
{
    replica_crash(w, e->host);
}

static void time_out(struct world *w, const struct action *e)
{
    check_slow_stop(w, e->host);
    replica_crash(w, e->host);
}

/* The last frames need a moment to reach RabbitMQ. */
static void leave_if_idle(struct world *w, struct replica *r)
{
    struct process *p = process_of(w, r);
    struct backend_stats stats = {0};
    p->backend->ops->stats(p->backend, &stats);
    if (p->is_exiting || stats.work.is_restoring ||
        (r->intake != NULL && !intake_view(r->intake).is_idle))
        return;
    p->is_exiting = true;
    peers_leave(w, r);
    later(w, r, 2 * r->latency + MONO_MS, leave);
}

void replica_stop(struct world *w, struct replica *r)
{
    struct process *p = process_of(w, r);
    if (!r->is_running || r->is_stopping)
        return;
    r->is_stopping = true;
    p->backend->ops->drain(p->backend);
    if (r->intake != NULL)
        intake_drain(r->intake);
    later(w, r, p->conf.shutdown.timeout, time_out);
    leave_if_idle(w, r);
}

/* ---- steering ---- */

static void review(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    struct process *p = process_of(w, r);
    p->will_review = false;
    if (r->is_stopping)
        leave_if_idle(w, r);
    else if (r->intake != NULL)
        p->backend->ops->size_intake(p->backend, r->intake);
}

void replica_step_at(struct world *w, struct replica *r, mono_t at)
{
    struct process *p = process_of(w, r);
    if (!r->is_running || p->will_review)
        return;
    p->will_review = true;
    later(w, r, at - w->now, review);
}

static void on_change(void *ctx)
{
    replica_step_at(the_world, ctx, the_world->now);
}

static void on_lost(void *ctx, const struct loss *why)
{
    on_change(ctx);
}

static void tick(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    struct backend *b = process_of(w, r)->backend;
    if (r->intake != NULL)
        intake_tick(r->intake);
    review(w, e);
    b->ops->tick(b, w->now);
    later(w, r, TICK, tick);
}

/* ---- the beginning ---- */

static struct queue_facts facts_of(const struct world *w, const struct rabbit *q)
{
    bool shows_length = q->max_length > 0 && (shows_limits(q) || w->site->sees_policies);
    bool sets_limit = q->is_quorum && q->delivery_limit != DEFAULT_DELIVERY_LIMIT;
    return (struct queue_facts){.type = q->is_quorum ? TOPOLOGY_QUORUM : TOPOLOGY_CLASSIC,
                                .arguments_known = true,
                                .has_delivery_limit = sets_limit,
                                .delivery_limit = sets_limit ? q->delivery_limit : 0,
                                .policies_known = w->site->sees_policies,
                                .max_length = {shows_length, shows_length ? q->max_length : 0}};
}

static void start_intake(struct world *w, struct replica *r)
{
    const struct process *p = process_of(w, r);
    const struct conf *conf = &p->conf;
    struct intake_options o = {
        .queue = QUEUE_NAME,
        .work_queue = WORK_NAME,
        .channels = conf_intake_channels(conf),
        .window = (uint16_t)conf_channel_window(conf),
        .window_bytes = conf->intake.window_bytes,
        .worker_bytes = conf->intake.worker_bytes,
        .backend = p->backend,
        .copies = {.link = &r->publish,
                   .queue = QUEUE_NAME,
                   .login = LOGIN,
                   .may_declare = true,
                   .window_bytes = conf->intake.window_bytes,
                   .confirm_timeout_for = conf->amqp.confirm_timeout},
        .on_change = on_change,
        .on_lost = on_lost,
        .on_idle = on_change,
        .ctx = r,
    };
    if (intake_new(&r->consume, &o, &r->intake) < 0)
        abort();
    intake_set_queue(r->intake, &(struct intake_queue){.may_count = w->rabbit.is_quorum,
                                                       .quorum = w->rabbit.is_quorum,
                                                       .has_limit = r->facts.has_delivery_limit,
                                                       .limit = (uint64_t)r->facts.delivery_limit,
                                                       .in_order = w->site->is_shadow,
                                                       .max_length = r->facts.max_length});
}

static void check_topology(struct world *w, const struct action *e)
{
    struct replica *r = e->host;
    struct process *p = process_of(w, r);
    if (r->is_stopping)
        return;
    r->facts = facts_of(w, &w->rabbit);
    p->work_facts = facts_of(w, w->work);
    p->work_facts.max_priority = w->work->is_quorum ? 0 : 2;
    p->backend->ops->topology_checked(p->backend, &(struct topology_report){.unmet = ""});
    if (r->intake == NULL)
        start_intake(w, r);
    review(w, e);
}

void replica_on_connected(struct world *w, struct replica *r)
{
    const struct connection *c = &r->consume.connection;
    world_at(w, w->now + 8 * c->latency,
             (struct action){.run = check_topology, .host = r, .epoch = &c->epoch});
}

static void write_log(void *ctx, enum log_level level, const char *event, const char *fields)
{
    const struct replica *r = ctx;
    TRACE(the_world, "replica %d logs %s %s", NUMBER(the_world, replicas, r), event, fields);
}

/* Small tables make a start cheap. */
static void configure(const struct world *w, struct conf *conf)
{
    struct conf_errors errors = {0};
    if (conf_init_defaults(conf) < 0 || conf_set(conf, "intake.queue=" QUEUE_NAME, &errors) < 0 ||
        conf_set(conf, "work.queue=" WORK_NAME, &errors) < 0)
        abort();
    conf->reports.remembered_ids = 1024;
    conf->predictor.max_keys = 64;
    conf->intake.window = w->site->window;
    conf->intake.window_bytes = w->window_bytes;
    conf->work.wait_for_workers = w->site->waits_for_workers;
    conf->mode = w->site->is_shadow ? CONF_MODE_SHADOW : conf->mode;
}

void replica_start(struct world *w, struct replica *r)
{
    struct process *p = process_of(w, r);
    struct pipeline_options options;
    struct err err;
    TRACE(w, "replica %d starts", NUMBER(w, replicas, r));
    check_trouble(w, w->now);
    r->is_running = true;
    r->is_stopping = false;
    r->facts = (struct queue_facts){0};
    r->base.replica = r;
    r->log = (struct log_sink){.write = write_log, .ctx = r, .level = LOG_INFO};
    links_start(w, r);
    configure(w, &p->conf);
    rules_pipeline_options(&p->conf, &options);
    p->pipeline = pipeline_new(&options, &err);
    struct backend_context context = {
        .conf = &p->conf,
        .log = &r->log,
        .consume = &r->consume,
        .publish = &r->publish,
        .pipeline = p->pipeline,
        .facts = &r->facts,
        .work_facts = &p->work_facts,
        .intake = &r->intake,
        .other_replicas = peers_of,
        .on_idle = on_change,
        .ctx = r,
    };
    if (p->pipeline == NULL || sidecar_new(&context, &p->backend, &err) < 0)
        abort();
    later(w, r, world_ms(w, 1, 1000), tick);
    peers_join(w, r);
}
