#include "lab/sim/idle.h"

#include <stdlib.h>

bool idle_init(struct idle *q, uint32_t n_slots, uint32_t n)
{
    *q = (struct idle){.n_slots = n_slots, .n = n};
    q->workers = malloc(n_slots * sizeof q->workers[0]);
    if (q->workers == NULL)
        return false;
    for (uint32_t i = 0; i < n; i++)
        q->workers[i] = i;
    return true;
}

void idle_fini(struct idle *q)
{
    free(q->workers);
    *q = (struct idle){0};
}

void idle_change(struct idle *q, uint32_t before, uint32_t now)
{
    for (uint32_t left = q->n; left > 0; left--) {
        uint32_t worker = idle_first(q);
        idle_pop(q);
        if (worker < now)
            idle_push(q, worker);
    }
    for (uint32_t i = before; i < now; i++)
        idle_push(q, i);
}
