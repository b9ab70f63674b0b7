#include "core/replica/demand.h"

#include <math.h>

/* Of a work queue: the most jobs that a consumer is taken to have without proof. */
enum { MOST_PER_CONSUMER = 64 };
/* The modules add consumers while the mean job takes under 64 round trips. This covers round trips of up to 7 ms. */
enum { MOST_CONSUMERS_PER_WORKER = 3, SHORT_JOB_MS = 500 };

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

uint32_t demand_distinct_consumers(struct demand_work_queue counted, struct demand_cost mean_job)
{
    if (counted.waiting == 0 || counted.proved == 0 || mean_job.work_ms >= SHORT_JOB_MS ||
        counted.consumers / 2 < counted.proved)
        return counted.consumers;
    uint32_t least = counted.consumers / MOST_CONSUMERS_PER_WORKER;
    return counted.proved > least ? counted.proved : least;
}

double demand_share_waiting(struct demand unreported, struct demand_work_queue counted)
{
    return unreported.waiting > counted.waiting ? counted.waiting / unreported.waiting : 1;
}

/*
 * The jobs at the workers run as far as the workers have shown slots, which is at least one for each consumer. Beyond that, jobs of
 * an unknown kind count as running too, because no report comes before a long job's end, and the others count by their estimates.
 * More jobs than the consumers can plausibly have mean that reports are lost. If every worker tells what it runs, nothing else does.
 */
struct demand demand_of_work_queue(struct demand unreported, struct demand_work_queue counted,
                                   struct demand_cost mean_job)
{
    double share = demand_share_waiting(unreported, counted);
    double gone = fmax(unreported.waiting - counted.waiting -
                           fmax((double)counted.told_running - counted.left_out, 0),
                       0);
    double slots = fmax(counted.consumers, (double)counted.proved - counted.told_slots);
    double takers = (double)counted.consumers + counted.told_slots;
    double plausible = takers > 0 ? fmax(MOST_PER_CONSUMER * takers, slots) : 0;
    double at_workers = fmin(gone, plausible), busy = 0, running = counted.told_running;
    if (counted.consumers > 0 || counted.told_slots == 0) {
        busy = fmin(at_workers, gone <= plausible ? slots + (1 - share) * counted.unknown : slots);
        running = fmax(unreported.running,
                       running + (counted.waiting > 0 ? fmax(busy, counted.consumers) : busy));
    }
    struct demand d = {.running = running,
                       .waiting = fmin(unreported.waiting, counted.waiting),
                       .work_ms = share * unreported.work_ms,
                       .slots = share * unreported.slots};
    if (at_workers > busy)
        d.slots += (at_workers - busy) * unreported.slots / unreported.waiting;
    demand_add(&d, demand_of_waiting(counted.waiting - d.waiting, mean_job));
    return d;
}
