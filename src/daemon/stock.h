/* Takes stock of a queue: its jobs here, in RabbitMQ and at other replicas, and the slots that they call for. */
#ifndef HARBINGER_DAEMON_STOCK_H
#define HARBINGER_DAEMON_STOCK_H

#include "core/inventory/crew.h"
#include "daemon/backend/stats.h"

struct queue;

/* It is valid until the next event. */
struct stock {
    struct inventory inventory; /* the kinds are those of this daemon's jobs */
    struct demand own, total;
    bool is_known;     /* RabbitMQ has counted its jobs, so `total` is whole */
    bool is_ordered;   /* short jobs go first */
    bool sees_workers; /* they come through the daemon; otherwise the kinds' counts are estimates */
    bool lists_running; /* otherwise nothing tells which jobs run */
    double slots;       /* the workers have at least this many */
    double own_slots;   /* the same without the jobs that run elsewhere */
    size_t n_peers;
    struct work_stats work; /* the sidecar's; all zero with the proxy, as are the next two */
    struct crew_totals crew;
    uint32_t unlisted_consumers; /* beyond those of the crew */
};

void stock_take(struct stock *out, const struct queue *q, mono_t now);
/* Does what forecast_finish does, and returns its result. It can walk the whole record of jobs, so call it only to show the
 * forecast. */
double stock_forecast(struct stock *s);

/* The crew, and a worker for each other consumer. */
uint32_t stock_sidecar_workers(const struct crew *crew, const struct work_stats *work);

/* Call it once a second. It tells the other replicas of this one's demand. */
void stock_tell_replicas(struct queue *q, mono_t now);

#endif
