/* What a replica tells the others about its part in a queue, so that all of them hold or pass together (core/hold/hold.h). */
#ifndef HARBINGER_CORE_REPLICA_PEER_STATE_H
#define HARBINGER_CORE_REPLICA_PEER_STATE_H

#include <stdint.h>

struct peer_state {
    bool is_told; /* false for a sidecar, and for a proxy that is starting; the rest is then zero */
    uint8_t state;      /* enum hold_state */
    bool insists;       /* its workers need their jobs from RabbitMQ for a reason of its own */
    bool is_going;      /* it stops, or gives the queue up */
    bool has_returns;   /* it holds more jobs with a delivery count than its workers can run */
    uint32_t consumers; /* the most that RabbitMQ counts for it, on dead nodes too */
};

static inline bool peer_states_equal(const struct peer_state *a, const struct peer_state *b)
{
    return a->is_told == b->is_told && a->state == b->state && a->insists == b->insists &&
           a->is_going == b->is_going && a->has_returns == b->has_returns &&
           a->consumers == b->consumers;
}

#endif
