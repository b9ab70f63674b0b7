#include "core/replica/demand.h"

#include <math.h>

struct demand_cost demand_cost_of(double estimate_ms)
{
    return (struct demand_cost){estimate_ms, fmin(estimate_ms / DEMAND_HORIZON_MS, 1)};
}

struct demand demand_of_waiting(double n_jobs, struct demand_cost each)
{
    return (struct demand){
        .waiting = n_jobs, .work_ms = n_jobs * each.work_ms, .slots = n_jobs * each.slots};
}

void demand_add(struct demand *sum, struct demand more)
{
    sum->running += more.running;
    sum->waiting += more.waiting;
    sum->work_ms += more.work_ms;
    sum->slots += more.slots;
}

double demand_wanted_slots(struct demand d)
{
    return d.slots > 0 ? fmax(d.running + d.slots, 1) : d.running;
}

double demand_share_waiting(struct demand unreported, struct demand_work_queue counted)
{
    return unreported.waiting > counted.waiting ? counted.waiting / unreported.waiting : 1;
}

/* A job that has not been reported yet proves nothing, so its consumer counts as one slot. */
struct demand demand_of_work_queue(struct demand unreported, struct demand_work_queue counted,
                                   struct demand_cost mean_job)
{
    double share = demand_share_waiting(unreported, counted);
    double busy =
        counted.waiting > 0 ? counted.consumers : fmin(counted.consumers, unreported.waiting);
    struct demand d = {.running = fmax(unreported.running, busy),
                       .waiting = fmin(unreported.waiting, counted.waiting),
                       .work_ms = share * unreported.work_ms,
                       .slots = share * unreported.slots};
    demand_add(&d, demand_of_waiting(counted.waiting - d.waiting, mean_job));
    return d;
}
