#include "lab/sim/tenant_waits.h"

#include "lab/stats/quantile.h"

#include <stdlib.h>

/* Words sort by part and then by wait. The longest run takes less than 2^56 us. */
enum { PART_SHIFT = 56 };
#define WAIT_MASK ((UINT64_C(1) << PART_SHIFT) - 1)

bool tenant_waits_init(struct tenant_waits *t, const struct sim_plan_info *info)
{
    *t = (struct tenant_waits){.info = info};
    if (info->n_tenants == 0)
        return true;
    t->words = calloc(info->n_evaluation, sizeof t->words[0]);
    return t->words != NULL;
}

void tenant_waits_fini(struct tenant_waits *t)
{
    free(t->words);
    *t = (struct tenant_waits){0};
}

static uint64_t part_of(const struct sim_plan_info *info, uint32_t tenant)
{
    for (unsigned i = 0; i < info->n_top_tenants; i++)
        if (info->top_tenants[i] == tenant)
            return i;
    return SIM_TOP_TENANTS;
}

void tenant_waits_add(struct tenant_waits *t, uint32_t tenant, mono_t wait)
{
    if (t->words != NULL)
        t->words[t->n++] = part_of(t->info, tenant) << PART_SHIFT | (uint64_t)(wait / MONO_US);
}

void tenant_waits_finish(struct tenant_waits *t, struct sim_waits out[SIM_TOP_TENANTS + 1])
{
    if (t->words == NULL)
        return;
    quantile_sort(t->words, t->n);
    for (uint64_t from = 0, to; from < t->n; from = to) {
        uint64_t part = t->words[from] >> PART_SHIFT;
        double sum_us = 0;
        for (to = from; to < t->n && t->words[to] >> PART_SHIFT == part; to++)
            sum_us += (double)(t->words[to] & WAIT_MASK);
        uint64_t n = to - from, p99_us = t->words[from + quantile_index(n, 0.99)] & WAIT_MASK;
        out[part] = (struct sim_waits){n, sum_us / (double)n / 1000, (double)p99_us / 1000};
    }
}
