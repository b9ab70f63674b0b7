/* The workers that have nothing to do: who is idle for longest gets the next job. */
#ifndef HARBINGER_LAB_SIM_IDLE_H
#define HARBINGER_LAB_SIM_IDLE_H

#include "base/compiler.h"

#include <stdint.h>

struct idle {
    uint32_t *workers; /* a ring */
    uint32_t n_slots, first, n;
};

/* Room for n_slots workers, of which those below n are idle. False when memory is short. */
bool idle_init(struct idle *q, uint32_t n_slots, uint32_t n) MUST_CHECK;
/* Also after a failed idle_init, and on a zeroed one. */
void idle_fini(struct idle *q);

/* Only while somebody is idle. */
static inline uint32_t idle_first(const struct idle *q)
{
    return q->workers[q->first];
}

static inline void idle_pop(struct idle *q)
{
    q->first = q->first + 1 == q->n_slots ? 0 : q->first + 1;
    q->n--;
}

static inline void idle_push(struct idle *q, uint32_t worker)
{
    uint32_t last = q->first + q->n++;
    q->workers[last < q->n_slots ? last : last - q->n_slots] = worker;
}

/* There were `before` workers, and are `now`, at most n_slots. Those that stay keep their order. */
void idle_change(struct idle *q, uint32_t before, uint32_t now);

#endif
