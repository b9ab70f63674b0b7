#include "daemon/stock.h"

#include "base/num.h"
#include "core/inventory/forecast.h"
#include "daemon/queue_internal.h"
#include "daemon/serve/stock.h"

#include <math.h>
#include <stdlib.h>

/* A deep backlog takes longer to walk, and its figure changes more slowly. */
#define REST_PER_JOB (200 * MONO_US)
#define LONGEST_REST (10 * MONO_S)

/* ---- this daemon's jobs ---- */

static void add_limits(struct inventory *inv, const struct hb_broker *broker)
{
    struct kind_usage usage;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        if (broker_limit_of(broker, scheduler_kind_of(k->key), &usage)) {
            k->limit = usage.limit.most;
            k->limit_group = usage.limit.kind.p;
        }
    }
}

static struct demand take_own(struct inventory *inv, const struct queue *q, mono_t now)
{
    inventory_init(inv, pipeline_predictor(q->pipeline), q->meter.waits, q->meter.seed, now);
    q->backend->ops->take_stock(q->backend, inv);
    if (queue_can_hold(q)) {
        job_source_take_stock(q->backend->source, inv);
        add_limits(inv, scheduler_broker(q->backend->source->scheduler));
        inventory_add_pile(inv, INVENTORY_HERE,
                           demand_of_waiting((double)queue_in_transit(q), inv->mean_job));
    }
    return forecast_own_demand(inv);
}

void stock_tell_replicas(struct queue *q, mono_t now)
{
    bool is_due = now >= q->tells_demand_at && replica_queue_stats(q->replicas).peers > 0;
    struct inventory *inv = is_due ? malloc(sizeof *inv) : NULL;
    if (inv == NULL)
        return;
    struct demand own = take_own(inv, q, now);
    free(inv);
    replica_queue_tell_demand(q->replicas, own);
    q->tells_demand_at = now + mono_min((mono_t)own.waiting * REST_PER_JOB, LONGEST_REST);
}

/* ---- the whole queue ---- */

/* Every replica sees the same jobs in RabbitMQ, so they are no part of a replica's own demand. */
static void add_rabbitmq(struct stock *s, const struct queue *q)
{
    struct inventory *inv = &s->inventory;
    inventory_add_pile(inv, INVENTORY_INTAKE,
                       demand_of_waiting((double)q->backlog.in_intake, inv->mean_job));
    if (queue_can_hold(q))
        inv->piles[INVENTORY_INTAKE].oldest_at = waits_oldest_upstream(q->meter.waits);
    spill_take_stock(q->spill, inv);
    demand_add(&s->total, inv->piles[INVENTORY_INTAKE].demand);
    demand_add(&s->total, inv->piles[INVENTORY_SPILLED].demand);
}

/* A question would keep an expiring queue alive, so without workers only the management API counts one. */
static bool is_intake_counted(const struct queue *q)
{
    const struct hold *h = &q->steering.hold;
    uint64_t ready;
    if (facts_of(q)->missing)
        return true;
    if (facts_of(q)->expires && h->worked_at != h->stepped_at)
        return queue_check_ready_count(q->check, &ready);
    return h->count.as_of != 0 && !h->decision.is_out_of_reach;
}

/* A consumer that does not come through Harbinger is busy if RabbitMQ has jobs for it. */
static void sum_up_held(struct stock *s, const struct queue *q, struct demand of_peers)
{
    const struct hold *h = &q->steering.hold;
    inventory_add_pile(&s->inventory, INVENTORY_REPLICAS, of_peers);
    if (q->backlog.in_intake > 0)
        s->total.running += h->count.foreign;
    s->is_known = s->is_known && is_intake_counted(q);
    s->is_ordered = s->is_ordered && queue_holds(q);
    s->sees_workers = true;
    struct proxy_slots slots = job_source_slots(q->backend->source);
    uint32_t consumers = q->steering.workers.local + q->steering.workers.passed;
    s->slots = fmax(slots.known, consumers);
    if (slots.is_partial || q->steering.workers.passed > 0)
        s->slots = fmax(s->slots, inventory_recent_concurrency(&s->inventory));
}

/* Nothing tells when a job in a work queue has started, so a kind's oldest job counts from its arrival. That holds only while
 * workers have jobs and reports come. Returns the number of jobs without an estimate. */
static double age_unknown_kinds(struct stock *s, struct demand_work_queue counted)
{
    struct inventory *inv = &s->inventory;
    bool has_started =
        inv->knows_durations && counted.consumers > 0 && s->total.waiting > counted.waiting;
    double n = 0;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        if (k->estimate_ms >= 0 || k->waiting <= 0)
            continue;
        n += k->waiting;
        k->least_ms = has_started ? mono_to_ms(inv->now - k->oldest_at) : 0;
    }
    struct demand aged = forecast_own_demand(inv);
    s->total.work_ms += aged.work_ms - s->own.work_ms;
    s->total.slots += aged.slots - s->own.slots;
    return n;
}

uint32_t stock_sidecar_workers(const struct work_stats *work)
{
    return clamped(maximum(work->depth_known ? work->depth.consumers : 0, work->intake_workers));
}

/* Without a count, as behind work.exchange, every job without a report is taken for a waiting one. */
static void sum_up_forwarded(struct stock *s, const struct queue *q)
{
    struct inventory *inv = &s->inventory;
    struct backend_stats b;
    queue_backend_stats(q, &b);
    s->slots = stock_sidecar_workers(&b.work);
    if (b.work.depth_known) {
        struct demand_work_queue counted = {b.work.depth.waiting, b.work.depth.consumers,
                                            inventory_recent_concurrency(inv)};
        counted.consumers = demand_distinct_consumers(counted, inv->mean_job);
        s->slots -= b.work.depth.consumers - counted.consumers;
        counted.unknown = age_unknown_kinds(s, counted);
        double share = demand_share_waiting(s->total, counted);
        s->total = demand_of_work_queue(s->total, counted, inv->mean_job);
        for (size_t i = 0; i < inv->n_kinds; i++)
            inv->kinds[i].waiting *= share;
        inv->piles[INVENTORY_HERE].demand = (struct demand){0};
        struct demand named = forecast_own_demand(inv);
        inventory_add_pile(inv, INVENTORY_WORK_QUEUE,
                           (struct demand){.waiting = fmax(s->total.waiting - named.waiting, 0),
                                           .work_ms = fmax(s->total.work_ms - named.work_ms, 0)});
    }
    s->work = b.work;
    /* The intake's workers are busy if RabbitMQ has jobs for them. */
    if (q->backlog.in_intake > 0)
        s->total.running = fmax(s->total.running, b.work.intake_workers);
    s->is_ordered = s->is_ordered && !b.work.is_unordered &&
                    b.work.obstacle != FORWARD_NO_WORKERS && b.work.obstacle != FORWARD_UNCOUNTED;
    struct demand in_transit = demand_of_waiting((double)queue_in_transit(q), inv->mean_job);
    inventory_add_pile(inv, INVENTORY_HERE, in_transit);
    demand_add(&s->total, in_transit);
    s->is_known = s->is_known && b.work.depth_known;
}

void stock_take(struct stock *out, const struct queue *q, mono_t now)
{
    struct inventory *inv = &out->inventory;
    out->own = out->total = take_own(inv, q, now);
    struct demand of_peers = replica_queue_demand_of_peers(q->replicas, inv->mean_job);
    demand_add(&out->total, of_peers);
    out->n_peers = replica_queue_stats(q->replicas).peers;
    out->is_known = link_is_up(q->options.consume) && q->has_tried;
    out->is_ordered = q->options.conf->mode != CONF_MODE_SHADOW;
    out->sees_workers = false;
    out->slots = 0;
    out->work = (struct work_stats){0};
    if (queue_can_hold(q))
        sum_up_held(out, q, of_peers);
    else
        sum_up_forwarded(out, q);
    add_rabbitmq(out, q);
    if (link_is_up(q->options.consume) && (facts_of(q)->missing || q->is_unfit) &&
        q->intake == NULL)
        out->is_known = true; /* there is nothing to count */
    double here = out->sees_workers ? out->own.running : out->total.running;
    out->own_slots = fmax(out->slots, here);
    out->slots = out->own_slots + out->total.running - here;
}

double stock_forecast(struct stock *s)
{
    struct forecast_workers workers = {s->own_slots, s->slots, s->is_ordered};
    double seen_slots = s->own_slots / (s->sees_workers ? 1 : s->n_peers + 1);
    if (!forecast_has_slots(&s->inventory, s->total, seen_slots))
        workers.own_slots = workers.all_slots = 0;
    return forecast_finish(&s->inventory, s->total, workers);
}
