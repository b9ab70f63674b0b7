/* The backend of the configuration, and the workers' ways to it. */
#include "daemon/daemon_internal.h"

static void on_room(void *ctx)
{
    struct daemon *d = ctx;
    if (d->intake != NULL)
        intake_pump(d->intake);
}

static void on_used(void *ctx)
{
    struct daemon *d = ctx;
    if (d->intake == NULL)
        return;
    intake_hold_back_unbacked(d->intake);
    if (intake_limit_now(d->intake) == 0)
        daemon_size_intake(d);
}

static void on_put_back(void *ctx)
{
    struct daemon *d = ctx;
    if (d->intake != NULL)
        intake_hold_back_unbacked(d->intake);
}

static void on_available(void *ctx)
{
    struct daemon *d = ctx;
    if (d->workers != NULL)
        workers_pump(d->workers);
    if (d->amqp_workers != NULL)
        amqp_workers_pump(d->amqp_workers);
}

/* An operator's Drain: what is held is still delivered and settled. */
static void hold_off(void *ctx)
{
    struct daemon *d = ctx;
    if (d->held_off)
        return;
    d->held_off = true;
    log_event(&d->log.sink, LOG_INFO, "rpc.drain", "effect=" LOG_Q,
              "nothing new is taken in until the next start");
    if (d->intake != NULL)
        intake_drain(d->intake);
}

static bool takes_nothing(void *ctx)
{
    const struct daemon *d = ctx;
    return d->held_off || d->sm.state > DAEMON_RUNNING;
}

static size_t amqp_clients(void *ctx, size_t limit,
                           void (*each)(void *each_ctx, const struct rpc_amqp_client *c),
                           void *each_ctx)
{
    const struct daemon *d = ctx;
    return d->amqp_workers != NULL ? amqp_workers_tell(d->amqp_workers, limit, each, each_ctx) : 0;
}

static int make_workers(struct daemon *d, struct err *err)
{
    struct workers_options o = {
        .conf = &d->conf,
        .log = &d->log.sink,
        .backend = d->harbinger,
        .flow = d->flow,
        .drain = hold_off,
        .draining = takes_nothing,
        .amqp_clients = amqp_clients,
        .ctx = d,
    };
    return workers_new(d->base, &o, &d->workers, err);
}

static bool is_stopping(void *ctx)
{
    const struct daemon *d = ctx;
    return d->sm.state > DAEMON_RUNNING;
}

/* A basic.get has found nothing here. It waits if jobs may be on their way. */
static bool is_waking(void *ctx)
{
    struct daemon *d = ctx;
    d->get_in_vain = true;
    return d->sm.state == DAEMON_RUNNING && !d->held_off && intake_expects_more(d->intake);
}

static int make_amqp_workers(struct daemon *d, struct err *err)
{
    struct amqp_workers_options o = {
        .conf = &d->conf,
        .log = &d->log.sink,
        .backend = d->harbinger,
        .flow = d->flow,
        .stopping = is_stopping,
        .waking = is_waking,
        .ctx = d,
    };
    return amqp_workers_new(d->base, &o, &d->amqp_workers, err);
}

int daemon_make_backend(struct daemon *d, struct err *err)
{
    if (d->conf.backend == CONF_BACKEND_HARBINGER) {
        struct backend_harbinger_options o = {.conf = &d->conf,
                                              .flow = d->flow,
                                              .on_room = on_room,
                                              .available = on_available,
                                              .used = on_used,
                                              .put_back = on_put_back,
                                              .ctx = d};
        int r = backend_harbinger_new(d->publish, &d->log.sink, &o, &d->harbinger, err);
        if (r == 0 && d->conf.rpc.listen[0] != '\0')
            r = make_workers(d, err);
        if (r == 0 && d->conf.proxy.listen[0] != '\0')
            r = make_amqp_workers(d, err);
        return r;
    }
    struct backend_rabbitmq_options o = {.conf = &d->conf, .on_room = on_room, .ctx = d};
    int r = backend_rabbitmq_new(d->publish, &d->log.sink, &o, &d->rabbitmq);
    if (r == 0 && d->conf.work.exchange[0] == '\0')
        r = backlog_new(d->consume, d->conf.work.queue, &d->backlog);
    return r < 0 ? err_set(err, r, "publisher: %s", err_name(r)) : 0;
}
