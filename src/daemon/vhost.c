#include "daemon/vhost.h"

#include "config/to_tls.h"
#include "io/os/random.h"
#include "io/os/secret.h"
#include "io/amqp/conn.h"
#include "io/amqp/uri.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Besides those of its intake, a queue has channels for reports, its depth, Celery's events and checks. */
enum { OTHER_CHANNELS = 4 };

/* ---- the queues ---- */

static unsigned channels_of(const struct conf *queue)
{
    return conf_intake_channels(queue) + OTHER_CHANNELS;
}

/* A closing channel keeps its number for a moment, so some numbers stay free. */
static unsigned usable_channels(const struct vhost *v)
{
    struct uri uri;
    struct err ignored = {0};
    unsigned most = CONN_CHANNELS;
    if (uri_parse(v->conf.amqp.uri.v[0], &uri, &ignored) == 0 && uri.channel_max > 0 &&
        (unsigned)uri.channel_max < most)
        most = (unsigned)uri.channel_max;
    explicit_bzero(uri.password, sizeof uri.password);
    return most - most / 16;
}

bool vhost_has_room_for(const struct vhost *v, const struct conf *queue)
{
    return !v->is_closing && strcmp(v->conf.vhost, queue->vhost) == 0 &&
           v->n_channels + channels_of(queue) <= usable_channels(v);
}

void vhost_enter(struct vhost *v, const struct conf *queue)
{
    v->n_channels += channels_of(queue);
}

void vhost_exit(struct vhost *v, const struct conf *queue)
{
    v->n_channels -= channels_of(queue);
}

void vhost_tick(struct vhost *v, mono_t now)
{
    celery_control_tick(v->celery_control, now);
}

/* ---- the connections ---- */

/* The file is read at every login, so that a rotated password needs no restart. */
static int read_password(void *ctx, struct buf *out)
{
    const struct vhost *v = ctx;
    struct err err = {0};
    int r = secret_read(v->conf.amqp.password_file, out, &err);
    if (r < 0)
        log_event(&v->log.sink, LOG_ERROR, "password_file", "reason=" LOG_Q, err.msg);
    return r;
}

static void on_connected(void *ctx)
{
    struct vhost *v = ctx;
    v->options.on_connected(v->options.ctx, v);
}

bool vhost_is_closed(const struct vhost *v)
{
    return v->is_closing && link_is_stopped(v->consume) && link_is_stopped(v->publish);
}

static void on_link_stopped(void *ctx)
{
    const struct vhost *v = ctx;
    if (vhost_is_closed(v))
        v->options.on_closed(v->options.ctx);
}

static int make_links(struct vhost *v, struct err *err)
{
    const struct conf *c = &v->conf;
    const struct log_sink *log = &v->log.sink;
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
        .has_many_channels = c->is_listed,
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
    if (v->is_started)
        return;
    v->is_started = true;
    link_start(v->consume);
    link_start(v->publish);
}

void vhost_close(struct vhost *v)
{
    if (v->is_closing)
        return;
    v->is_closing = true;
    replicas_close(v->replicas);
    link_stop(v->publish);
    link_stop(v->consume);
}

void vhost_retry_now(struct vhost *v)
{
    link_hurry(v->consume);
    link_hurry(v->publish);
    replicas_retry_now(v->replicas);
    celery_control_retry_now(v->celery_control);
}

void vhost_reload(struct vhost *v)
{
    struct err err = {0};
    v->log.sink.level = v->options.log->level;
    if ((v->tls.ctx != NULL && tls_caller_read(&v->tls, &err) < 0) ||
        management_reload(v->management, &err) < 0)
        log_event(&v->log.sink, LOG_ERROR, "tls.reload", "reason=" LOG_Q " effect=" LOG_Q, err.msg,
                  "the old files stay");
}

/* ---- life cycle ---- */

static int make_celery_control(struct vhost *v, struct err *err)
{
    const struct conf *c = &v->conf;
    if (!c->celery.enable_events)
        return 0;
    int r = celery_control_new(v->publish, c->celery.control_exchange, &v->celery_control);
    return r < 0 ? err_set(err, r, "celery.enable_events: %s", err_name(r)) : 0;
}

int vhost_new(const struct vhost_options *o, struct conf *conf, struct vhost **out, struct err *err)
{
    struct vhost *v = calloc(1, sizeof *v);
    if (v == NULL) {
        conf_fini(conf);
        return err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    }
    v->options = *o;
    v->conf = *conf;
    *conf = (struct conf){0};
    list_init(&v->node);
    named_log_init(&v->log, o->log, v->conf.is_listed ? v->conf.vhost : NULL, NULL);
    int r = make_links(v, err);
    if (r == 0 && management_new(o->base, &v->conf, &v->management) < 0)
        r = err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    if (r == 0 &&
        replicas_new(v->consume, v->publish, o->daemon_conf, o->instance, &v->replicas) < 0)
        r = err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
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
    list_remove(&v->node);
    replicas_free(v->replicas);
    celery_control_free(v->celery_control);
    management_free(v->management);
    link_free(v->publish);
    link_free(v->consume);
    tls_caller_fini(&v->tls);
    conf_fini(&v->conf);
    free(v);
}
