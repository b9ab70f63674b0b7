/*
 * The proxy's part in estimating the backlog (queue/backlog_estimate.h). It sees each job that waits in it or runs at its workers.
 *
 * Among the health problems, no_workers ignores paused jobs once the proxy has seen them, growing ignores the jobs of limited kinds,
 * and unordered ignores a bypass.
 */
#include "queue/backlog_estimate.h"

#include "io/os/clock.h"
#include "proxy/proxy_internal.h"
#include "proxy/serve/backlog_estimate.h"

#include <math.h>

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

void proxy_add_jobs(const struct queue *q, struct inventory *inv)
{
    const struct proxy *p = proxy_of(q);
    struct spill_stats spill = spill_stats(p->spill);
    uint64_t in_transit = queue_in_transit(q) + spill.unconfirmed + spill.moving;
    held_estimate_backlog(p, inv);
    job_source_estimate_backlog(&p->source, inv);
    add_limits(inv, broker_of(p));
    inventory_add_pile(inv, INVENTORY_HERE, demand_of_waiting((double)in_transit, inv->mean_job));
}

void proxy_describe_health(const struct proxy *p, struct backlog_estimate *s)
{
    enum hold_obstacle obstacle = p->steering.hold.decision.obstacle;
    s->misses_order = obstacle != HOLD_BYPASS && obstacle != HOLD_DRAIN &&
                      (p->queue.limited[0] != '\0' || steering_is_unordered(&p->steering));
    s->worker_seen_at = p->steering.hold.any_worker_at;
    s->n_limited = (double)spill_stats(p->spill).limited;
}

/* A question would keep an expiring queue alive, so without workers only the management API counts one. */
static bool is_intake_counted(const struct proxy *p)
{
    const struct hold *h = &p->steering.hold;
    uint64_t ready;
    if (facts_of(&p->queue)->missing)
        return true;
    if (facts_of(&p->queue)->expires && h->worked_at != h->stepped_at)
        return queue_check_ready_count(p->queue.check, &ready);
    return h->count.as_of != 0 && !h->decision.is_out_of_reach;
}

/* A proxy that passes its workers counts the intake less often while it has none. */
struct queue_sight proxy_sight(const struct queue *q)
{
    const struct proxy *p = proxy_of(q);
    const struct hold *h = &p->steering.hold;
    bool has_workers = h->worked_at == h->stepped_at;
    bool follows_counts = h->decision.passes_through && h->count.foreign == 0 &&
                          clock_now() - h->count.as_of < WAITS_COUNTS_LAST_FOR;
    return (struct queue_sight){
        .is_counted = link_is_up(q->options.consume) && is_intake_counted(p),
        .sees_arrivals = follows_counts || (has_workers && q->in_intake == 0) ||
                         proxy_is_only_way(p, clock_now()),
        .n_workers = p->steering.workers.local + p->steering.workers.passed};
}

/* A consumer that does not come through Harbinger is busy if RabbitMQ has jobs for it. */
void proxy_estimate_backlog(const struct queue *q, struct backlog_estimate *s)
{
    const struct proxy *p = proxy_of(q);
    const struct proxy_workers *workers = &p->steering.workers;
    inventory_add_pile(&s->inventory, INVENTORY_REPLICAS, backlog_estimate_add_daemons(s, q));
    if (p->steering.hold.count.foreign == 0 || p->steering.hold.decision.passes_through)
        s->inventory.piles[INVENTORY_INTAKE].oldest_at =
            waits_oldest_upstream(q->wait_recorder.waits);
    spill_estimate_backlog(p->spill, &s->inventory);
    proxy_describe_health(p, s);
    if (q->in_intake > 0)
        s->total.running += p->steering.hold.count.foreign;
    s->is_known = s->is_known && is_intake_counted(p);
    s->forecast.favours_short = s->is_ordered = s->is_ordered && proxy_holds(p);
    s->sees_workers = s->lists_running = true;
    struct proxy_slots slots = job_source_slots(&p->source);
    s->slots = fmax(slots.known, workers->local + workers->passed);
    if (slots.is_partial || workers->passed > 0)
        s->slots = fmax(s->slots, inventory_recent_concurrency(&s->inventory));
}
