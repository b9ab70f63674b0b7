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

static void begin(struct inventory *inv, const struct queue *q, mono_t now)
{
    inventory_init(inv, pipeline_predictor(q->pipeline), q->meter.waits, q->meter.seed, now);
}

static struct demand take_own(struct inventory *inv, const struct queue *q)
{
    q->backend->ops->take_stock(q->backend, inv);
    if (queue_can_hold(q)) {
        job_source_take_stock(q->backend->source, inv);
        add_limits(inv, scheduler_broker(q->backend->source->scheduler));
        inventory_add_pile(inv, INVENTORY_HERE,
                           demand_of_waiting((double)queue_in_transit(q), inv->mean_job));
    }
    return forecast_own_demand(inv);
}

/* Each replica knows the whole crew, so its jobs are no part of what is told. */
void stock_tell_replicas(struct queue *q, mono_t now)
{
    bool is_due = now >= q->tells_demand_at && replica_queue_stats(q->replicas).peers > 0;
    struct inventory *inv = is_due ? malloc(sizeof *inv) : NULL;
    if (inv == NULL)
        return;
    begin(inv, q, now);
    struct demand own = take_own(inv, q);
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
    s->sees_workers = s->lists_running = true;
    struct proxy_slots slots = job_source_slots(q->backend->source);
    uint32_t consumers = q->steering.workers.local + q->steering.workers.passed;
    s->slots = fmax(slots.known, consumers);
    if (slots.is_partial || q->steering.workers.passed > 0)
        s->slots = fmax(s->slots, inventory_recent_concurrency(&s->inventory));
}

/* Unless the workers tell when a job has started, a kind's oldest job counts from its arrival. That holds only while such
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
        if (has_started)
            k->least_ms = fmax(k->least_ms, mono_to_ms(inv->now - k->oldest_at));
    }
    struct demand aged = forecast_own_demand(inv);
    s->total.work_ms += aged.work_ms - s->own.work_ms;
    s->total.slots += aged.slots - s->own.slots;
    return n;
}

static struct crew_totals count_crew(struct inventory *inv, const struct queue *q)
{
    struct crew_count count = {q->crew, inv, pipeline_instance(q->pipeline),
                               replica_queue_stats(q->replicas).peers > 0};
    crew_count_begin(&count);
    celery_events_count(q->celery_events, &count);
    return crew_count_end(&count);
}

/* A worker usually consumes both the intake and the work queue, and counts once. */
static uint32_t unlisted_consumers(struct crew_totals crew, const struct work_stats *work)
{
    uint64_t all = maximum(work->depth_known ? work->depth.consumers : 0, work->intake_workers);
    return clamped(without(all, crew.consumers));
}

uint32_t stock_sidecar_workers(const struct crew *crew, const struct work_stats *work)
{
    struct crew_totals totals = crew_totals(crew);
    return clamped((uint64_t)totals.workers + unlisted_consumers(totals, work));
}

/* The slots of the consumers outside the crew are a guess, by which it corrects s->slots. */
static struct demand_work_queue count_work_queue(struct stock *s, struct queue_depth_value depth)
{
    uint32_t proved = inventory_recent_concurrency(&s->inventory);
    struct demand_work_queue others = {depth.waiting,
                                       clamped(without(depth.consumers, s->crew.consumers)),
                                       clamped(without(proved, s->crew.slots))};
    uint32_t distinct = demand_distinct_consumers(others, s->inventory.mean_job);
    s->slots -= others.consumers - distinct;
    return (struct demand_work_queue){
        .waiting = depth.waiting,
        .consumers = depth.consumers > 0 ? distinct + s->crew.hidden_slots : 0,
        .proved = proved,
        .told_slots = s->crew.slots - s->crew.hidden_slots,
        .told_running = s->crew.running,
        .left_out = s->inventory.n_open_running,
    };
}

/* Without a count, as behind work.exchange, every job without a report is taken for a waiting one. */
static void sum_up_forwarded(struct stock *s, const struct queue *q)
{
    struct inventory *inv = &s->inventory;
    struct backend_stats b;
    queue_backend_stats(q, &b);
    s->unlisted_consumers = unlisted_consumers(s->crew, &b.work);
    s->slots = (double)s->crew.slots + s->unlisted_consumers;
    s->lists_running = s->crew.workers > 0 || (q->crew->has_had_workers && b.work.depth_known &&
                                               s->unlisted_consumers == 0);
    if (b.work.depth_known) {
        struct demand_work_queue counted = count_work_queue(s, b.work.depth);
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
    /* The intake's workers that do not tell are busy if RabbitMQ has jobs for them. */
    uint64_t untold =
        minimum(b.work.intake_workers, (uint64_t)s->unlisted_consumers + s->crew.hidden_slots);
    s->total.running =
        fmax(s->total.running, s->crew.running + (q->backlog.in_intake > 0 ? (double)untold : 0));
    if (s->crew.workers > 0 && !s->crew.may_have_more && s->unlisted_consumers == 0 &&
        b.work.depth_known)
        s->total.running = fmin(s->total.running, s->crew.slots);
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
    begin(inv, q, now);
    out->crew = count_crew(inv, q);
    out->own = out->total = take_own(inv, q);
    struct demand of_peers = replica_queue_demand_of_peers(q->replicas, inv->mean_job);
    demand_add(&out->total, of_peers);
    out->n_peers = replica_queue_stats(q->replicas).peers;
    out->is_known = link_is_up(q->options.consume) && q->has_tried;
    out->is_ordered = q->options.conf->mode != CONF_MODE_SHADOW;
    out->sees_workers = false;
    out->slots = 0;
    out->unlisted_consumers = 0;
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
    /* With two priorities, RabbitMQ gives long jobs their turns, so the last short job can end as late as any. */
    bool is_strict = s->is_ordered && !s->work.is_fifo && !s->work.has_two_priorities;
    struct forecast_workers workers = {s->own_slots, s->slots, is_strict};
    double seen_slots = s->own_slots / (s->sees_workers ? 1 : s->n_peers + 1);
    if (!forecast_has_slots(&s->inventory, s->total, seen_slots))
        workers.own_slots = workers.all_slots = 0;
    return forecast_finish(&s->inventory, s->total, workers);
}
