/* Memory of the jobs that are here: taken by the slab, and used again. */
#ifndef HARBINGER_LAB_SIM_POOL_H
#define HARBINGER_LAB_SIM_POOL_H

#include "lab/sim/router.h"

/* Zeroed it is empty. */
struct sim_pool {
    struct slab *slabs;
    struct routed_job *unused;
};

/* NULL when memory is short. What is in it is left over from others. */
struct routed_job *pool_get(struct sim_pool *p) MUST_CHECK;
void pool_put(struct sim_pool *p, struct routed_job *job);
/* Frees all jobs. */
void pool_fini(struct sim_pool *p);

#endif
