/* Serves a timeline's jobs in an order that was not measured. The predictor starts from the record's snapshot and a few
 * durations of each frequent kind. It learns the others only when their jobs end in the replay. gain_update_snapshot
 * may have made that snapshot a current one.
 *
 * The queues of a record share the workers, but each has its own predictor. RabbitMQ lets them take turns, so they do in FIFO.
 * The proxy and Celery's module give them equal shares of worker time, unless one claims turns (core/window/sharing.h).
 *
 * The sidecar's workers take jobs before they can start them. The replay keeps those of each queue in one line, in the order of
 * their delivery. */
#ifndef HARBINGER_CORE_GAIN_REPLAY_H
#define HARBINGER_CORE_GAIN_REPLAY_H

#include "core/gain/pool.h"
#include "core/gain/workflows.h"

struct replay_input {
    struct timeline *timeline;
    const struct waits_record *record;
    struct pool pool;
    struct workflows workflows;
};

/* What a replay has seen of the reserve. */
struct replay_reserve {
    bool has_withheld;     /* it has kept a job from a free worker */
    double short_below_ms; /* at the end */
};

/* Sets the jobs' arrivals and starts in this order. Returns 0, ERR_NOMEM or ERR_INVALID. */
int replay_in_order(const struct replay_input *in, const struct gain_options *o,
                    enum gain_order order, struct replay_reserve *out) MUST_CHECK;

/* The setting of the reserve in this order. */
int replay_reserve_of(const struct gain_options *o, enum gain_order order);

#endif
