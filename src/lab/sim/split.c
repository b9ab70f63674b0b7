#include "lab/sim/split.h"

#include <math.h>

/* The defaults follow the reserve's rule (core/policy/reserve.h), so that the two can be compared. */
#define SHORT_RATIO 20
#define SPARE_SLOTS 0.5

static bool is_short_key(const struct sim_split_queues *s, uint32_t key)
{
    return s->plan->median_us[key] >= 0 && s->plan->median_us[key] < s->below_us;
}

/* The keys' medians, weighted by their work. */
static double typical_us(const struct sim_plan *p)
{
    double weighted = 0, all = 0;
    for (uint32_t key = 0; key < p->info.n_keys; key++) {
        weighted += p->key_work_us[key] * (double)p->median_us[key];
        all += p->key_work_us[key];
    }
    return all > 0 ? weighted / all : 0;
}

/* Returns 0 if no key is short. */
static uint32_t workers_for_short(const struct sim_split_queues *s, uint32_t workers,
                                  double compress)
{
    const struct sim_plan *p = s->plan;
    double short_us = 0, all_us = 0;
    bool has_short = false;
    for (uint32_t key = 0; key < p->info.n_keys; key++) {
        has_short = has_short || is_short_key(s, key);
        short_us += is_short_key(s, key) ? p->key_work_us[key] : 0;
        all_us += p->key_work_us[key];
    }
    if (!has_short)
        return 0;
    double load = fmin(p->info.work_us * compress / fmax((double)p->info.span_us, 1), workers);
    return (uint32_t)fmin(ceil(load * short_us / fmax(all_us, 1) + SPARE_SLOTS), workers - 1);
}

int split_init(struct sim_split_queues *s, const struct sim_plan *plan, const struct sim_options *o,
               double compress, struct err *e)
{
    uint32_t fewest =
        o->workers_later > 0 && o->workers_later < o->workers ? o->workers_later : o->workers;
    if (o->split_workers >= fewest)
        return err_set(e, ERR_INVALID, "split.workers must be below the number of workers");
    *s = (struct sim_split_queues){.plan = plan};
    s->below_us =
        o->split_below > 0 ? o->split_below / MONO_US : (int64_t)(typical_us(plan) / SHORT_RATIO);
    s->short_workers =
        o->split_workers > 0 ? o->split_workers : workers_for_short(s, fewest, compress);
    return 0;
}

static unsigned queue_of(const struct sim_split_queues *s, const struct routed_job *job)
{
    return s->short_workers > 0 && is_short_key(s, job->job.key);
}

void split_add(struct sim_split_queues *s, struct routed_job *job)
{
    line_push(&s->waiting[queue_of(s, job)], job);
}

struct routed_job *split_take(struct sim_split_queues *s, uint32_t workers)
{
    const uint32_t own[] = {workers - s->short_workers, s->short_workers};
    for (size_t i = 0; i < ARRAY_SIZE(own); i++) {
        if (s->waiting[i].n > 0 && s->n_inside[i] < own[i]) {
            s->n_inside[i]++;
            return line_pop(&s->waiting[i]);
        }
    }
    return NULL;
}

void split_ended(struct sim_split_queues *s, const struct routed_job *job)
{
    s->n_inside[queue_of(s, job)]--;
}
