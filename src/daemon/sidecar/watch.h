/* Collects the evidence for the handover (handover.h): the consumers of the intake, and signs of a worker
 * at the work queue. It asks RabbitMQ once a second until it has seen a worker. */
#ifndef HARBINGER_DAEMON_SIDECAR_WATCH_H
#define HARBINGER_DAEMON_SIDECAR_WATCH_H

#include "daemon/backend.h"
#include "daemon/backend/queue_depth.h"

struct worker_watch;

/* `on_change` is called when worker_watch_takes or worker_watch_ration may have changed. The context is borrowed. Returns 0 or
 * ERR_NOMEM. */
int worker_watch_new(const struct backend_context *context, void (*on_change)(void *ctx), void *ctx,
                     struct worker_watch **out) MUST_CHECK;

/* The other functions accept NULL, which stands for a backend that always takes jobs. */
void worker_watch_free(struct worker_watch *w);

/* Call it after a topology check and once a second, each time after asking for the work queue's depth.
 * `intake` is NULL until it has started. */
void worker_watch_ask(struct worker_watch *w, struct intake *intake, bool hurry);
/* Reports RabbitMQ's answer about the work queue. */
void worker_watch_depth(struct worker_watch *w, struct queue_depth_value depth);

/* The work queue was gone, and RabbitMQ has cancelled its consumers. Jobs are held back until a worker is seen again. */
void worker_watch_forget(struct worker_watch *w);

bool worker_watch_takes(const struct worker_watch *w);
/* The most jobs that the work queue may have for now, or 0 for any number. */
uint32_t worker_watch_ration(const struct worker_watch *w);
/* Why no jobs are taken although they could be, or "". */
const char *worker_watch_reason(const struct worker_watch *w);

#endif
