/*
 * Recognises a queue of *tiny* jobs: each kind takes at most 20 ms, and the longest at most twice the shortest plus 3 ms. No order gains
 * much there, whereas the sidecar's hop costs RabbitMQ two to four times the CPU of a plain queue, in shadow mode too. Pure.
 */
#ifndef HARBINGER_CORE_PIPELINE_TINY_H
#define HARBINGER_CORE_PIPELINE_TINY_H

#include <math.h>

/* From this rate on, the hop's cost matters. */
enum { TINY_JOBS_PER_S = 50 };

#define TINY_FIX "remove the queue from HARBINGER_WORKER_QUEUES, and then from `queues:`"

/* It starts zeroed. */
struct tiny {
    bool has_kind;
    double shortest_ms, longest_ms;
};

/* `ms` is a kind's usual duration. */
static inline void tiny_note(struct tiny *t, double ms)
{
    t->shortest_ms = t->has_kind ? fmin(t->shortest_ms, ms) : ms;
    t->longest_ms = fmax(t->longest_ms, ms);
    t->has_kind = true;
}

static inline bool tiny_are_all(const struct tiny *t)
{
    return t->has_kind && t->longest_ms <= fmin(20, 2 * t->shortest_ms + 3);
}

#endif
