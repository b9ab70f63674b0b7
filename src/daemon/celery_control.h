/*
 * Turns on the task events of Celery's workers, as `celery control enable_events` does.
 *
 * A worker forgets the command when it restarts, and a new worker has never seen it. So the command is broadcast
 * every few seconds. It asks for no reply, and a worker that already sends events ignores it.
 *
 * The broadcast reaches every worker of the vhost, and so undoes `celery control disable_events`. When the option is turned off, a
 * worker goes on sending events until it restarts or gets that command.
 * It needs remote control and `json` in accept_content, as by default. One with both
 * --without-gossip and --without-heartbeat needs -E instead. Workers with -E or the sidecar's package need no broadcast. A failure is
 * logged as celery.no_control.
 */
#ifndef HARBINGER_DAEMON_CELERY_CONTROL_H
#define HARBINGER_DAEMON_CELERY_CONTROL_H

#include "base/compiler.h"
#include "base/mono.h"
#include "io/amqp/link.h"

#include <stdint.h>

struct celery_control;

struct celery_control_stats {
    const char *problem; /* why RabbitMQ refused the latest broadcast, or "" */
    uint64_t broadcasts;
};

/* `l` is the link that publishes, and is borrowed. `name` is Celery's setting control_exchange. Returns 0 or
 * ERR_NOMEM. */
int celery_control_new(struct link *l, const char *name, struct celery_control **out) MUST_CHECK;

/* The functions below accept NULL for `c`, which stands for a daemon without celery.enable_events. */

void celery_control_free(struct celery_control *c);

/* Call it once a second. */
void celery_control_tick(struct celery_control *c, mono_t now);
/* Ends the wait before the next broadcast. */
void celery_control_retry_now(struct celery_control *c);

struct celery_control_stats celery_control_stats(const struct celery_control *c);

#endif
