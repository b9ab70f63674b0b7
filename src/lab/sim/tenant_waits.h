/*
 * Measures the waits of the tenants with the most work, and of all other jobs together.
 *
 * These commands show what a flooding tenant pays. It sends 8,000 jobs of 0.5 s at once to eight workers. Four quiet tenants
 * steadily send jobs of 5 s, which use the share u of the workers.
 *
 *   awk -v u=0.4 'BEGIN { print "key,arrival,duration,customer"
 *       for (i = 0; i < 8000; i++) print "webhook,0,0.5,noisy"
 *       for (t = 0; t < 6000; t += 5 / 8 / u) print "invoice," t ",5,quiet" (n++ % 4) }' > flood.csv
 *   harbinger simulate flood.csv --tenant customer --workers 8 --history 0 --arms fifo,daemon:fair=true,sept-fair
 *
 *          the flood's mean wait          a quiet tenant's p99 wait
 *   u      FIFO    sidecar   proxy        FIFO    sidecar   proxy
 *   0.1    250 s     278 s     278 s      455 s   0.5 s     0.5 s
 *   0.4    250 s     415 s     415 s      464 s   0.5 s     0.5 s
 *   0.9    250 s   2,478 s   1,983 s      493 s   0.5 s     110 s
 */
#ifndef HARBINGER_LAB_SIM_TENANT_WAITS_H
#define HARBINGER_LAB_SIM_TENANT_WAITS_H

#include "lab/sim/sim.h"

/* A part is one of the plan's top tenants, or SIM_TOP_TENANTS for all other jobs. */
struct tenant_waits {
    const struct sim_plan_info *info;
    uint64_t *words; /* a job's part and its wait in us; NULL if the trace has no tenants */
    uint64_t n;
};

/* Borrows `info`. Returns false if memory is short. */
bool tenant_waits_init(struct tenant_waits *t, const struct sim_plan_info *info) MUST_CHECK;
void tenant_waits_fini(struct tenant_waits *t);

/* Call it once for each job of the evaluation. */
void tenant_waits_add(struct tenant_waits *t, uint32_t tenant, mono_t wait);

/* Fills in the parts that have jobs. */
void tenant_waits_finish(struct tenant_waits *t, struct sim_waits out[SIM_TOP_TENANTS + 1]);

#endif
