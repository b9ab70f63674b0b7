/*
 * Serves a timeline's jobs in an order that was not measured. The predictor starts from the record's snapshot and three durations of
 * each frequent kind. It learns the others only when their jobs end in the replay. For the sidecar's forecast, gain_update_snapshot has
 * made that snapshot a current one. The forecast thus tells what the same jobs would gain next time, and a first burst without a
 * snapshot gains less.
 *
 * The queues of a record share the workers, but each has its own predictor. RabbitMQ lets them take turns, so they do in FIFO.
 * The proxy gives them equal shares of worker time, unless one claims turns (core/window/sharing.h), and Celery's package has a like rule
 * (turns.h). Other workers are taken to have a prefetch for each queue, which is the default of every library.
 *
 * The sidecar's workers take jobs before they can start them. The replay keeps those in one line, in the order of their delivery, or in
 * one for each queue if the workers share their time. Their number is each worker's prefetch minus its slots, by the present statuses,
 * or by the last ones if no worker is left. A worker whose status has no prefetch is taken to hold no waiting job.
 *
 * The jobs' deadlines hold the sidecar's order back as they do in the daemon, but no job expires in a replay.
 */
#ifndef HARBINGER_CORE_GAIN_REPLAY_H
#define HARBINGER_CORE_GAIN_REPLAY_H

#include "core/gain/pool.h"
#include "core/gain/slots.h"
#include "core/gain/tempo.h"
#include "core/gain/workflows.h"

struct replay_input {
    struct timeline *timeline;
    const struct waits_record *record;
    struct slots slots;
    struct pool pool;
    struct workflows workflows;
    const struct tempo *tempo; /* NULL if each job keeps its duration */
    bool has_kept_slots;       /* short workers have, in the measured order */
};

/* What a replay has seen of the reserve. */
struct replay_reserve {
    bool has_withheld; /* it has kept a job from a free worker */
    double
        short_below_ms; /* at the end; with short workers, when they last kept a job from a slot */
    bool has_met_deadline; /* see short_slots.h */
};

/* Sets the jobs' arrivals and starts in this order. Returns 0, ERR_NOMEM or ERR_INVALID. */
int replay_in_order(const struct replay_input *in, const struct gain_options *o,
                    enum gain_order order, struct replay_reserve *out) MUST_CHECK;

/* The setting of the reserve in this order. With the sidecar, it is the short workers' slots. */
int replay_reserve_of(const struct gain_options *o, enum gain_order order);

/* Whether Harbinger's order has short workers, be it measured or forecast. */
bool replay_has_short_workers(const struct replay_input *in, const struct gain_options *o);

/* Applies timeline_keep_calm_periods, unless the order can keep even a single job from a free worker, as the proxy and short workers can. */
void replay_keep_calm_periods(const struct replay_input *in, const struct gain_options *o);

#endif
