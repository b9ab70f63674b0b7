/* harbinger simulate: the waits by tenant, as a table and as JSON. */
#include "cli/lab/simulate.h"

#include "base/num.h"

#include <inttypes.h>
#include <string.h>

#define OTHERS "all others"

static const char *name_of(const struct simulate *s, unsigned part)
{
    return part < SIM_TOP_TENANTS ? s->top_tenant_names[part] : OTHERS;
}

static int name_width(const struct simulate *s)
{
    size_t width = strlen(OTHERS);
    for (unsigned i = 0; i < s->info.n_top_tenants; i++)
        width = maximum(width, strlen(name_of(s, i)));
    return (int)width;
}

void simulate_print_tenants(const struct simulate *s, const struct simulate_run *first,
                            int arm_width)
{
    int width = name_width(s);
    if (s->info.n_tenants == 0)
        return;
    printf("\n%-*s %9s  %-*s %10s %10s\n", width, "tenant", "jobs", arm_width, "arm", "mean wait",
           "p99 wait");
    for (unsigned part = 0; part <= SIM_TOP_TENANTS; part++) {
        for (unsigned k = 0; k < s->n_arms; k++) {
            const struct sim_waits *w = &first[k].result.by_tenant[part];
            char mean[32], p99[32];
            if (w->n > 0)
                printf("%-*s %9" PRIu64 "  %-*s %10s %10s\n", width, name_of(s, part), w->n,
                       arm_width, first[k].arm, simulate_in_words(w->mean_ms, mean),
                       simulate_in_words(w->p99_ms, p99));
        }
    }
}

static json_t *waits_json(const struct sim_waits *w)
{
    return json_pack("{s:I, s:f, s:f}", "n", (json_int_t)w->n, "mean_wait_ms", w->mean_ms,
                     "p99_wait_ms", w->p99_ms);
}

void simulate_add_tenants_json(json_t *run, const struct simulate *s, const struct simulate_run *r)
{
    if (s->info.n_tenants == 0)
        return;
    json_t *top = json_array();
    for (unsigned i = 0; i < s->info.n_top_tenants; i++) {
        json_t *tenant = waits_json(&r->result.by_tenant[i]);
        json_object_set_new(tenant, "name", json_string(name_of(s, i)));
        json_array_append_new(top, tenant);
    }
    json_object_set_new(run, "fair", json_boolean(r->result.is_fair));
    json_object_set_new(run, "top_tenants", top);
    json_object_set_new(run, "other_tenants", waits_json(&r->result.by_tenant[SIM_TOP_TENANTS]));
}
