/* Measures the waits of the tenants with the most work, and of all other jobs together. */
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
