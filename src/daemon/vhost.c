#include "daemon/vhost.h"

#include "config/to_tls.h"
#include "io/os/random.h"
#include "io/os/secret.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the queue ---- */

static void on_queue_started(void *ctx, int result)
{
    struct vhost *v = ctx;
    const struct vhost_options *o = &v->options;
    if (result == 0)
        result = reports_new(v->consume, o->conf->reports.queue, v->queue->pipeline, &v->reports);
    o->on_started(o->ctx, result);
}

static void on_queue_idle(void *ctx)
{
    const struct vhost *v = ctx;
    v->options.on_idle(v->options.ctx);
}

static void on_connected(void *ctx)
{
    const struct vhost *v = ctx;
    queue_connected(v->queue);
}

void vhost_tick(struct vhost *v, mono_t now)
{
    bool runs = v->queue->sm.state == QUEUE_RUNNING;
    queue_tick(v->queue, runs && !reports_is_up(v->reports), now);
    if (runs)
        celery_control_tick(v->celery_control, now);
}

/* ---- the connections ---- */

/* The file is read at every login, so that a rotated password needs no restart. */
static int read_password(void *ctx, struct buf *out)
{
    const struct vhost *v = ctx;
    struct err err = {0};
    int r = secret_read(v->options.conf->amqp.password_file, out, &err);
    if (r < 0)
        log_event(v->options.log, LOG_ERROR, "password_file", "reason=" LOG_Q, err.msg);
    return r;
}

static void on_link_stopped(void *ctx)
{
    const struct vhost *v = ctx;
    if (link_is_stopped(v->consume) && link_is_stopped(v->publish))
        v->options.on_closed(v->options.ctx);
}

static int make_links(struct vhost *v, struct err *err)
{
    const struct conf *c = v->options.conf;
    const struct log_sink *log = v->options.log;
    int r = trust_read(c, &v->tls, err);
    if (r < 0)
        return r;
    if (v->tls.ctx != NULL && v->tls.trust.anyone)
        log_event(log, LOG_WARN, "tls.unverified", "option=amqp.verify effect=" LOG_Q,
                  "whoever answers is taken for RabbitMQ");
    struct link_options o = {
        .name = "consume",
        .instance = v->options.instance,
        .uris = (const char *const *)c->amqp.uri.v,
        .n_uris = c->amqp.uri.n,
        .connect_timeout_for = c->amqp.connect_timeout,
        .backoff_min_for = c->amqp.reconnect_min,
        .backoff_max_for = c->amqp.reconnect_max,
        .heartbeat_s = (int)((c->amqp.heartbeat + MONO_S - 1) / MONO_S),
        .frame_max = (uint32_t)c->amqp.frame_max,
        .seed = random_seed(),
        .tls = &v->tls,
        .password = c->amqp.password_file[0] != '\0' ? read_password : NULL,
        .on_up = on_connected,
        .on_stopped = on_link_stopped,
        .ctx = v,
    };
    r = link_new(v->options.base, log, &o, &v->consume, err);
    if (r < 0)
        return r;
    o.name = "publish";
    o.beside = v->consume;
    o.seed = random_seed();
    o.on_up = NULL;
    return link_new(v->options.base, log, &o, &v->publish, err);
}

void vhost_start(struct vhost *v)
{
    link_start(v->consume);
    link_start(v->publish);
}

void vhost_close(struct vhost *v)
{
    link_stop(v->publish);
    link_stop(v->consume);
}

void vhost_retry_now(struct vhost *v)
{
    link_hurry(v->consume);
    link_hurry(v->publish);
    celery_events_retry_now(v->queue->celery_events);
    celery_control_retry_now(v->celery_control);
}

void vhost_reload(struct vhost *v)
{
    struct err err = {0};
    queue_reload(v->queue);
    if ((v->tls.ctx != NULL && tls_caller_read(&v->tls, &err) < 0) ||
        management_reload(v->management, &err) < 0)
        log_event(v->options.log, LOG_ERROR, "tls.reload", "reason=" LOG_Q " effect=" LOG_Q,
                  err.msg, "the old files stay");
}

/* ---- life cycle ---- */

static int make_queue(struct vhost *v, struct err *err)
{
    struct queue_options o = {
        .conf = v->options.conf,
        .log = v->options.log,
        .consume = v->consume,
        .publish = v->publish,
        .listeners = v->options.listeners,
        .management = v->management,
        .on_started = on_queue_started,
        .on_idle = on_queue_idle,
        .ctx = v,
    };
    return queue_new(&o, &v->queue, err);
}

static int make_celery_control(struct vhost *v, struct err *err)
{
    const struct conf *c = v->options.conf;
    if (!c->celery.enable_events)
        return 0;
    int r = celery_control_new(v->publish, c->celery.control_exchange, &v->celery_control);
    return r < 0 ? err_set(err, r, "celery.enable_events: %s", err_name(r)) : 0;
}

int vhost_new(const struct vhost_options *o, struct vhost **out, struct err *err)
{
    struct vhost *v = calloc(1, sizeof *v);
    if (v == NULL)
        return err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    v->options = *o;
    int r = make_links(v, err);
    if (r == 0 && management_new(o->base, o->conf, &v->management) < 0)
        r = err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    if (r == 0)
        r = make_queue(v, err);
    if (r == 0)
        r = make_celery_control(v, err);
    if (r < 0) {
        vhost_free(v);
        return r;
    }
    *out = v;
    return 0;
}

void vhost_free(struct vhost *v)
{
    if (v == NULL)
        return;
    reports_free(v->reports);
    celery_control_free(v->celery_control);
    queue_free(v->queue);
    management_free(v->management);
    link_free(v->publish);
    link_free(v->consume);
    tls_caller_fini(&v->tls);
    free(v);
}
