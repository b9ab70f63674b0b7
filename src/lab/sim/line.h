/* Jobs in the order in which they were added, linked through their `next`. A zeroed line is empty. */
#ifndef HARBINGER_LAB_SIM_LINE_H
#define HARBINGER_LAB_SIM_LINE_H

#include "lab/sim/router.h"

struct sim_line {
    struct routed_job *first, *last;
    uint64_t n;
};

static inline void line_push(struct sim_line *l, struct routed_job *job)
{
    job->next = NULL;
    if (l->n++ == 0)
        l->first = job;
    else
        l->last->next = job;
    l->last = job;
}

/* The line must not be empty. */
static inline struct routed_job *line_pop(struct sim_line *l)
{
    struct routed_job *job = l->first;
    l->first = job->next;
    l->n--;
    return job;
}

#endif
