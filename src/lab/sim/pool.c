#include "lab/sim/pool.h"

#include <stdlib.h>

enum { SLAB_JOBS = 256 };

struct slab {
    struct slab *next;
    struct routed_job jobs[SLAB_JOBS];
};

struct routed_job *pool_get(struct sim_pool *p)
{
    if (p->unused == NULL) {
        struct slab *slab = malloc(sizeof *slab);
        if (slab == NULL)
            return NULL;
        slab->next = p->slabs;
        p->slabs = slab;
        for (int i = SLAB_JOBS - 1; i >= 0; i--)
            pool_put(p, &slab->jobs[i]);
    }
    struct routed_job *job = p->unused;
    p->unused = job->next;
    return job;
}

void pool_put(struct sim_pool *p, struct routed_job *job)
{
    job->next = p->unused;
    p->unused = job;
}

void pool_fini(struct sim_pool *p)
{
    while (p->slabs != NULL) {
        struct slab *slab = p->slabs;
        p->slabs = slab->next;
        free(slab);
    }
    p->unused = NULL;
}
