/*
 * Judges whether the work queue's node is down. The jobs in a classic work queue then wait for that node, and RabbitMQ
 * cancels the queue's consumers. RabbitMQ 4 takes a minute to refuse each request about the queue, during which the
 * sidecar would keep new jobs from the intake's workers.
 *
 * So the node counts as down once the queue has nacked a job and has not answered for 5 s. The health verdict is then
 * `node_down`. Without new jobs, the verdict takes the full minute.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_FORWARD_AWAY_H
#define HARBINGER_CORE_FORWARD_AWAY_H

#include "base/mono.h"

struct forward_signs {
    bool count_says_away; /* RabbitMQ has refused the latest count for that reason */
    bool check_says_away; /* the latest check of the topology, which may be outdated */
    bool has_count;       /* a recent one */
    bool has_nacked;      /* and the queue has not been seen to work since */
    mono_t silent_for;    /* the count in flight; 0 without one */
};

bool forward_is_away(const struct forward_signs *signs);

#endif
