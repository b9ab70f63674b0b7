#include "core/inventory/forecast.h"

#include <math.h>
#include <stdlib.h>

#define FOR_EACH_KIND(k, inv)                                                                  \
    for (const struct inventory_kind *(k) = (inv)->kinds; (k) < (inv)->kinds + (inv)->n_kinds; \
         (k)++)

static struct demand_cost cost_of(const struct inventory *inv, const struct inventory_kind *k)
{
    if (k->estimate_ms >= 0)
        return demand_cost_of(k->estimate_ms);
    return (struct demand_cost){fmax(inv->mean_job.work_ms, k->least_ms),
                                fmax(inv->mean_job.slots, demand_cost_of(k->least_ms).slots)};
}

/* A job of an unknown kind that stays in a worker may be a long one that runs, so it calls for a whole slot. */
static struct demand waiting_of(const struct inventory *inv, const struct inventory_kind *k)
{
    struct demand d = demand_of_waiting(k->waiting, cost_of(inv, k));
    if (k->estimate_ms < 0)
        d.slots += k->n_may_run * (1 - cost_of(inv, k).slots);
    return d;
}

/* The jobs of all kinds that share this kind's limit. */
static struct demand group_of(const struct inventory *inv, const struct inventory_kind *member)
{
    struct demand sum = {0};
    FOR_EACH_KIND (k, inv) {
        if (k->limit_group == member->limit_group) {
            demand_add(&sum, waiting_of(inv, k));
            sum.running += k->running;
        }
    }
    return sum;
}

static struct demand demand_of_kind(const struct inventory *inv, const struct inventory_kind *k)
{
    struct demand d = waiting_of(inv, k);
    if (k->limit == INVENTORY_NO_LIMIT)
        return d;
    struct demand group = group_of(inv, k);
    double room = fmax(k->limit - group.running, 0);
    if (group.slots > room)
        d.slots *= room / group.slots;
    if (k->limit == 0)
        d.work_ms = 0;
    return d;
}

struct demand forecast_own_demand(const struct inventory *inv)
{
    struct demand sum = inv->piles[INVENTORY_HERE].demand;
    sum.running = (double)inv->n_running;
    FOR_EACH_KIND (k, inv)
        demand_add(&sum, demand_of_kind(inv, k));
    return sum;
}

/* ---- the pace ---- */

#define LEAST_BUSY 0.75
enum { PACE_JOBS = 512 };

static double slots_within_limits(const struct inventory *inv, struct demand total)
{
    double n = total.waiting + total.running;
    FOR_EACH_KIND (k, inv)
        n -= fmax(k->waiting + k->running - k->limit, 0);
    return n;
}

/* The span reaches from the first start to the last end of the jobs that have run since the oldest waiting one came. Not every
 * running job is seen, so each slot is granted a mean job beyond the work that is known. A job that was not timed counts as a
 * mean one. */
bool forecast_has_slots(const struct inventory *inv, struct demand total, double slots)
{
    mono_t since = inventory_oldest_at(inv), first = MONO_NEVER, last = 0;
    double busy_ms = slots * inv->mean_job.work_ms;
    const struct recorded_job *j;
    for (uint64_t number = waits_last(inv->waits), n = 0;
         since != MONO_NEVER && (j = waits_job(inv->waits, number)) != NULL; number--) {
        if ((j->duration_ms < 0 && j->state != RECORDED_FINISHED) || j->ended_at <= since)
            continue;
        double ms = j->duration_ms >= 0 ? (double)j->duration_ms : inv->mean_job.work_ms;
        mono_t start = mono_max(j->ended_at - (mono_t)(ms * MONO_MS), since);
        first = mono_min(first, start);
        last = mono_max(last, j->ended_at);
        busy_ms += mono_to_ms(j->ended_at - start);
        if (++n == PACE_JOBS) /* the span is long enough, but overtaken jobs have run in it too */
            since = first;
    }
    if (last == 0)
        return true;
    for (size_t i = 0; i < inv->n_listed; i++)
        busy_ms += fmax(mono_to_ms(last - mono_max(inv->running[i].started_at, first)), 0);
    return busy_ms >=
           LEAST_BUSY * fmin(slots, slots_within_limits(inv, total)) * mono_to_ms(last - first);
}

/* ---- the finish ---- */

/* A kind is done when the work before it and its own have gone through the slots, but not before its own limit allows, and not
 * sooner than one of its jobs takes. */
static double done_in_ms(const struct inventory *inv, const struct inventory_kind *kind,
                         struct forecast_workers workers)
{
    double each_ms = cost_of(inv, kind).work_ms, work_ms = 0;
    if (kind->waiting <= 0 || kind->limit == 0 || workers.own_slots <= 0)
        return -1;
    FOR_EACH_KIND (k, inv) {
        double ms = cost_of(inv, k).work_ms;
        if (k->limit > 0 && (!workers.shortest_first || ms <= each_ms))
            work_ms += k->waiting * ms;
    }
    double limited_ms =
        kind->limit != INVENTORY_NO_LIMIT ? group_of(inv, kind).work_ms / kind->limit : 0;
    return fmax(fmax(work_ms / workers.own_slots, limited_ms), each_ms);
}

double forecast_finish(struct inventory *inv, struct demand total, struct forecast_workers workers)
{
    double last_ms = workers.all_slots > 0 ? total.work_ms / workers.all_slots : -1;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->done_in_ms = inv->knows_durations ? done_in_ms(inv, k, workers) : -1;
        last_ms = fmax(last_ms, k->done_in_ms);
    }
    return total.work_ms <= 0 ? 0 : inv->knows_durations ? last_ms : -1;
}

static int by_work(const void *a, const void *b)
{
    const struct inventory_kind *x = *(const struct inventory_kind *const *)a;
    const struct inventory_kind *y = *(const struct inventory_kind *const *)b;
    if (x->work_ms != y->work_ms)
        return x->work_ms > y->work_ms ? -1 : 1;
    if (x->waiting != y->waiting)
        return x->waiting > y->waiting ? -1 : 1;
    return (x > y) - (x < y);
}

size_t forecast_rank_kinds(struct inventory *inv, const struct inventory_kind *out[INVENTORY_KINDS])
{
    size_t n = 0;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        k->work_ms = inv->knows_durations ? k->waiting * cost_of(inv, k).work_ms : -1;
        if (k->waiting >= 0.5 || k->running > 0)
            out[n++] = k;
    }
    qsort((void *)out, n, sizeof(const struct inventory_kind *), by_work);
    return n;
}
