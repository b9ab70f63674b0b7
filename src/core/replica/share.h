/*
 * Divides a queue's backlog among the replicas of the proxy that hold it.
 *
 * A replica's fair share is one job for each of its workers' slots, plus a part of the remaining jobs in
 * proportion to its capacity. The capacity is the slots times the jobs that a busy slot finishes per
 * second. Unlike the plain rate, it does not fall when a replica gets no jobs.
 *
 * A replica that holds far more than its share caps its intake at that share. If it still has too much a
 * moment later, and other replicas have room, it gives the excess back to RabbitMQ. The cap keeps those
 * jobs from coming straight back. Too much is more than 1.5 times the share, or any excess while another
 * replica's workers are idle, unless its own workers would clear the excess within a second.
 *
 * A cap follows what the replicas hold, so it cannot discover a growing backlog. Therefore a replica stays
 * capped only while another one with workers is not. That one fills its window, and the capped ones settle
 * in proportion to it. A replica that is alone is never capped.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_REPLICA_SHARE_H
#define HARBINGER_CORE_REPLICA_SHARE_H

#include "base/mono.h"

#include <stddef.h>
#include <stdint.h>

enum { REPLICA_MAX_PEERS = 63 };

/* What one replica has of one queue. */
struct replica_load {
    uint32_t slots;   /* jobs that its workers can have at once; 0 if it takes no part in sharing */
    uint32_t held;    /* unacked deliveries */
    uint32_t waiting; /* those that no worker has */
    uint32_t room;    /* how many more its intake would take */
    bool capped;
    double done, busy_s; /* recently finished jobs, and the time that they spent at workers */
};

/* Zero it before the first use. */
struct share {
    uint32_t cap; /* the most that the intake may hold; 0 if it is not capped */
    double done, busy_s;

    uint64_t n_finished; /* at the latest measurement */
    mono_t measured_at;
    mono_t backlog_at;   /* the latest time that the replicas held more jobs than they had slots */
    mono_t give_back_at; /* no job is given back before then */
};

/* Updates `done` and `busy_s`. `n_finished` counts up. Call it a few times per second. */
void share_measure(struct share *s, uint64_t n_finished, uint64_t in_flight, mono_t now);

struct share_view {
    struct replica_load own;
    uint32_t limit; /* of the intake without a cap */
    const struct replica_load *others;
    size_t n_others;
};

/* Updates the cap. Returns the number of waiting jobs to give back after the cap has been applied. */
uint32_t share_decide(struct share *s, const struct share_view *v, mono_t now);

#endif
