/*
 * A vhost is one virtual host of RabbitMQ: two connections, the consumer of workers' reports, and the queue
 * that Harbinger reorders there.
 *
 * One connection consumes, acks and declares, and the other one publishes. During a resource alarm RabbitMQ
 * stops reading a connection that has published, so with a single connection the acks would block too.
 */
#ifndef HARBINGER_DAEMON_VHOST_H
#define HARBINGER_DAEMON_VHOST_H

#include "daemon/learn/celery_control.h"
#include "daemon/learn/reports.h"
#include "daemon/queue.h"
#include "io/amqp/link.h"
#include "io/net/tls.h"

/* All of it is borrowed. */
struct vhost_options {
    struct event_base *base;
    const struct conf *conf;
    const struct log_sink *log;
    const char *instance;
    struct listeners *listeners;

    /* The first topology check has ended. `result` is 0 if the queue runs, or else a negative code. */
    void (*on_started)(void *ctx, int result);
    void (*on_idle)(void *ctx);   /* as in struct queue_options */
    void (*on_closed)(void *ctx); /* after vhost_close, when both connections are closed */
    void *ctx;
};

/* Only vhost.c changes the fields. The statistics read them. */
struct vhost {
    struct vhost_options options;
    struct tls_caller tls;
    struct link *consume, *publish;
    struct management *management; /* NULL without management.uri */
    struct queue *queue;
    struct reports *reports;               /* NULL until the queue runs */
    struct celery_control *celery_control; /* NULL without celery.enable_events */
};

/* Does not connect yet. Returns 0, or a negative code with `err` set. */
int vhost_new(const struct vhost_options *o, struct vhost **out, struct err *err) MUST_CHECK;
/* Call it after listeners_fini. NULL does nothing. */
void vhost_free(struct vhost *v);

/* Connects, and reconnects after every loss. */
void vhost_start(struct vhost *v);
/* Closes both connections cleanly. */
void vhost_close(struct vhost *v);

/* Call it once a second. */
void vhost_tick(struct vhost *v, mono_t now);
/* Reads the TLS files again, and applies the options that can change while the daemon runs. */
void vhost_reload(struct vhost *v);
/* Ends the wait before the next attempt to connect. */
void vhost_retry_now(struct vhost *v);

#endif
