/* Estimates what waits and what runs from the counts of the work queue and from what the workers tell. */
#include "queue/backlog_estimate.h"

#include "base/num.h"
#include "core/waits/prefetched.h"
#include "io/os/clock.h"
#include "sidecar/sidecar_internal.h"

#include <math.h>

/* ---- sight ---- */

/* A work queue that does not exist has no jobs. */
static bool is_work_queue_counted(const struct sidecar *s)
{
    struct queue_depth_value depth;
    return headroom_depth(s->headroom, &depth) ||
           (headroom_is_absent(s->headroom) && !headroom_is_away(s->headroom));
}

/* Replicas divide a backlog in the intake by chance, so none can tell which of its jobs it gets. And where workers take jobs from it, the
 * counts show only the balance of those that come and go. */
struct queue_sight sidecar_sight(const struct queue *q)
{
    const struct sidecar *s = sidecar_of(q);
    struct queue_depth_value intake = {0}, work = {0};
    bool has_count = queue_depth_value(s->count.intake, &intake) && sidecar_has_counted_restored(s);
    bool follows_counts = s->decision.backoff_for < WAITS_COUNTS_LAST_FOR &&
                          (intake.waiting == 0 || (replica_queue_stats(q->replicas).peers == 0 &&
                                                   s->decision.intake_workers == 0));
    (void)sidecar_depth(s, &work);
    return (struct queue_sight){
        .silent_for = mono_max(headroom_silent_for(s->headroom),
                               queue_depth_silent_for(s->count.intake, clock_now())),
        .is_counted = link_is_up(q->options.consume) && is_work_queue_counted(s) &&
                      (has_count || queue_takes_all(q) || facts_of(q)->missing),
        .has_inherited = s->decision.pass.n_inherited > 0,
        .sees_arrivals = s->restoring.run == NULL && (queue_takes_all(q) || follows_counts),
        .n_workers =
            work.consumers + s->decision.intake_workers > 0 ? sidecar_count_workers(s) : 0};
}

/* ---- the work queue ---- */

static struct inventory_order order_of(const struct sidecar *s)
{
    struct inventory_order order = {.takes_turns = sidecar_stats(s).has_two_priorities,
                                    .counted_at = headroom_counted_at(s->headroom)};
    sidecar_rank_levels(s, order.priorities);
    return order;
}

void sidecar_add_jobs(const struct queue *q, struct inventory *inv)
{
    struct inventory_order order = order_of(sidecar_of(q));
    inventory_add_unreported(inv, &order);
}

/* Unless the workers tell when a job has started, a kind's oldest job counts from its arrival. That holds only while such
 * workers have jobs and reports come. Returns the number of jobs without an estimate. */
static double age_unknown_kinds(struct backlog_estimate *s, struct demand_work_queue counted)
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
            k->least_ms = fmax(k->least_ms, mono_to_ms(inv->now - k->unreported_since));
    }
    struct demand aged = forecast_own_demand(inv);
    s->total.work_ms += aged.work_ms - s->own.work_ms;
    s->total.slots += aged.slots - s->own.slots;
    return n;
}

static struct worker_registry_totals count_registry(struct inventory *inv, const struct queue *q)
{
    struct worker_registry_count count = {sidecar_of(q)->registry, inv,
                                          pipeline_instance(q->pipeline),
                                          replica_queue_stats(q->replicas).peers > 0};
    worker_registry_count_begin(&count);
    celery_events_count(sidecar_of(q)->celery_events, &count);
    return worker_registry_count_end(&count);
}

/* A worker usually consumes both the intake and the work queue, and counts once. In a pass, a quorum intake may still count the consumers
 * that the daemon has cancelled. */
static uint32_t unlisted_consumers(struct worker_registry_totals registry,
                                   const struct work_stats *work)
{
    uint64_t all = maximum(work->depth_known ? work->depth.consumers : 0,
                           work->is_sorting ? 0 : work->intake_workers);
    return clamped(without(all, registry.consumers));
}

uint32_t sidecar_count_workers(const struct sidecar *s)
{
    struct worker_registry_totals totals = worker_registry_totals(s->registry);
    struct work_stats work = sidecar_stats(s);
    return clamped((uint64_t)totals.workers + unlisted_consumers(totals, &work));
}

/* The slots of the consumers outside the registry are a guess, by which it corrects s->slots. */
static struct demand_work_queue count_work_queue(struct backlog_estimate *s,
                                                 struct queue_depth_value depth)
{
    uint32_t proved = inventory_recent_concurrency(&s->inventory);
    struct demand_work_queue others = {depth.waiting,
                                       clamped(without(depth.consumers, s->registry.consumers)),
                                       clamped(without(proved, s->registry.slots))};
    uint32_t distinct = demand_distinct_consumers(others, s->inventory.mean_job);
    s->forecast.guesses_slots =
        proved == 0 && (s->unlisted_consumers > 0 || s->registry.may_have_more);
    s->slots -= others.consumers - distinct;
    return (struct demand_work_queue){
        .waiting = depth.waiting,
        .consumers = depth.consumers > 0 ? distinct + s->registry.hidden_slots : 0,
        .proved = proved,
        .told_slots = s->registry.slots - s->registry.hidden_slots,
        .told_running = s->registry.running,
        .left_out = s->inventory.n_open_running,
    };
}

/* The running jobs that are too young to be listed, and so are among the unreported ones. */
static double n_young(const struct backlog_estimate *s)
{
    return fmax((double)s->registry.running - s->inventory.n_open_running, 0);
}

/* Those of them that nothing else shows to have left the work queue. */
static double n_begun(const struct backlog_estimate *s)
{
    return fmax(n_young(s) - s->inventory.unreported.n_left, 0);
}

/* The count is up to a second old. The unreported jobs correct it, as far as the jobs that have ended or come since can explain. */
static uint32_t n_ready(const struct backlog_estimate *s, uint32_t counted, uint64_t n_come_since)
{
    struct inventory_unreported own = s->inventory.unreported;
    double n_queued = s->total.waiting - own.n_left - n_begun(s);
    bool tells_all =
        s->unlisted_consumers + s->registry.hidden_slots == 0 && !s->registry.hides_prefetch;
    if (counted > 0 && tells_all && n_queued - s->registry.prefetch > counted)
        return (uint32_t)fmin(n_queued - s->registry.prefetch,
                              counted + fmax((double)n_come_since - own.n_ended_since, 0));
    return (uint32_t)fmin(counted, fmax(fmax(n_queued, counted - own.n_ended_since), 0));
}

/* The unreported jobs that are neither ready nor known to run. Workers have them, or their reports are late or lost.
 * Nothing passes a job that waits inside the only worker. */
static double n_gone(const struct backlog_estimate *s, uint32_t ready)
{
    double n_lost = s->registry.workers == 1 ? s->inventory.unreported.n_passed : 0;
    return fmax(s->total.waiting - ready - fmax(n_young(s), n_lost), 0);
}

/* While jobs are ready, each worker has as many as it takes. Otherwise jobs wait only inside one whose slots are all busy. */
static uint32_t n_prefetched(const struct backlog_estimate *s, uint32_t ready)
{
    if (s->has_inherited && s->registry.elsewhere == 0)
        return s->registry.prefetch;
    return (uint32_t)fmin(n_gone(s, ready),
                          ready > 0 ? s->registry.prefetch : s->registry.prefetch_of_busy);
}

/* A slot may have begun a job since its worker's status. If it also serves other queues, it may as well have turned to those. A worker
 * that has left may have returned all its jobs. `n_waiting` are those of the unreported jobs that count as waiting, and `n_come` have come
 * since the count. */
static void allow_for_statuses(struct backlog_estimate *s, double n_waiting, double n_come,
                               bool has_lost_reports)
{
    const struct worker_registry_totals *registry = &s->registry;
    uint32_t n_free = registry->slots - registry->hidden_slots - registry->running;
    s->doubts.n_fewer = fmin(n_free + (registry->guesses_pool ? registry->prefetch : 0), n_waiting);
    s->forecast.n_unlisted = n_young(s);
    /* More jobs than the workers can have returned are lost, as in a purge. */
    if (has_lost_reports ||
        s->inventory.unreported.n_long_passed > registry->slots + registry->prefetch)
        return;
    s->doubts.n_swapped = fmin(s->inventory.unreported.n_long_passed, n_young(s));
    if (registry->is_shared || s->doubts.has_leavers)
        s->doubts.n_more = fmin(s->total.waiting - n_waiting, registry->slots + registry->prefetch);
    else if (n_free == 0 && n_waiting == 0 && registry->hidden_slots + s->unlisted_consumers == 0)
        s->doubts.n_more = fmin(n_gone(s, 0), n_come);
}

/* Whether the work queue has more jobs than this process has put there. */
static bool has_other_jobs(const struct backlog_estimate *s, double n_ready_now)
{
    return n_ready_now > s->total.waiting - s->inventory.unreported.n_left - n_begun(s);
}

/* The work queue's first count comes before the decision that takes note of it. */
static bool may_have_inherited(const struct sidecar *s)
{
    return !s->queue.health_check.is_rid_of_inherited &&
           (!s->decision.pass.has_counted || s->decision.pass.n_inherited > 0);
}

/* Corrects the unreported jobs by RabbitMQ's count. Far more of them than the workers can have show that reports are lost, and the jobs
 * that have left the work queue then say nothing about those that wait. */
static void settle_work_queue(struct backlog_estimate *s, const struct sidecar *sidecar,
                              struct queue_depth_value depth)
{
    struct inventory *inv = &s->inventory;
    struct inventory_order order = order_of(sidecar);
    uint64_t n_come = sidecar_n_unseen(sidecar);
    double n_now = fmax((double)(depth.waiting + n_come) - inv->unreported.n_ended_since, 0);
    s->has_inherited = has_other_jobs(s, n_now) && may_have_inherited(sidecar);
    uint32_t ready = s->has_inherited ? (uint32_t)n_now : n_ready(s, depth.waiting, n_come);
    double gone = n_gone(s, ready);
    bool has_lost_reports = gone > 2.0 * s->registry.prefetch + s->slots;
    uint32_t prefetched = has_lost_reports && ready == 0 ? 0 : n_prefetched(s, ready);
    struct demand_work_queue counted =
        count_work_queue(s, (struct queue_depth_value){ready + prefetched, depth.consumers});
    counted.unknown = age_unknown_kinds(s, counted);
    struct demand own = forecast_own_demand(inv);
    double share = demand_share_waiting(s->total, counted);
    double n_unseen = fmax(counted.waiting - s->total.waiting, 0);
    allow_for_statuses(s, share * s->total.waiting, (double)n_come, has_lost_reports);
    /* Jobs whose reports are on their way may have made room for those that have come since the count. */
    s->doubts.n_fewer += (double)without(ready, depth.waiting);
    s->total = demand_of_work_queue(s->total, counted, inv->mean_job);
    inventory_line_up(inv, &order,
                      (struct inventory_line){share * own.waiting,
                                              s->doubts.n_fewer + s->doubts.n_swapped,
                                              !has_lost_reports, s->registry.workers > 1});

    struct demand named = forecast_own_demand(inv);
    double n_unnamed = fmax(share * own.waiting - named.waiting, 0);
    struct demand others = {.waiting = fmax(s->total.waiting - named.waiting, 0),
                            .work_ms = fmax(s->total.work_ms - share * own.work_ms, 0) +
                                       n_unnamed * inv->mean_job.work_ms};
    s->total.work_ms = named.work_ms + others.work_ms;
    inv->piles[INVENTORY_WORK_QUEUE] = (struct inventory_pile){
        others, n_unseen + n_unnamed, s->has_inherited ? sidecar->sorting.started_at : MONO_NEVER,
        s->has_inherited};
    s->forecast.n_prefetched = prefetched;
    /* No record shows how many jobs of an earlier process have gone to the workers. */
    if (s->unlisted_consumers > 0 || s->registry.hides_prefetch)
        s->doubts.n_prefetched = fmax(gone - prefetched - counted.consumers,
                                      s->has_inherited ? PREFETCHED_USUAL_PER_SLOT * s->slots : 0);
    /* The slots of a shared worker may all have turned to other queues, and left a whole prefetch waiting. */
    if (s->has_inherited && s->registry.is_shared)
        s->doubts.n_prefetched += n_young(s) + s->registry.prefetch - prefetched;
    else if (s->has_inherited &&
             n_unseen < 1) /* they are as many as this process's jobs that have begun */
        s->doubts.n_prefetched += n_young(s);
}

/* ---- the whole queue ---- */

/* With a single active consumer, the queue's owner has asked for its order. */
static void describe_health(struct backlog_estimate *s, const struct queue *q,
                            const struct work_stats *work)
{
    s->misses_order =
        work->obstacle != FORWARD_SINGLE_ACTIVE && (q->limited[0] != '\0' || work->is_unordered);
    s->is_work_away = work->is_away;
    s->has_no_consumer =
        work->depth_known && work->depth.consumers == 0 && work->intake_workers == 0;
    s->doubts.has_leavers = s->forecast.has_leavers =
        work->depth_known &&
        (s->registry.has_leavers ||
         s->registry.consumers > maximum(work->depth.consumers, work->intake_workers));
}

/* A pass may begin to pay with the next samples. */
static bool may_come_to_sort(const struct sidecar *s)
{
    const struct backlog_sample_forecast *f = &s->sorting.forecast;
    return s->conf->mode == CONF_MODE_PREDICTIVE && f->sorted_ms < 0.9 * f->now_ms;
}

static void describe_order(struct backlog_estimate *s, const struct sidecar *sidecar,
                           const struct work_stats *work)
{
    enum forward_sort_blocker sort_blocker = sidecar->decision.pass.sort_blocker;
    bool is_misplaced = work->is_sorting || sidecar->decision.pass.is_wanted;
    s->is_ordered = s->is_ordered && !work->is_unordered && work->obstacle != FORWARD_NO_WORKERS &&
                    work->obstacle != FORWARD_UNCOUNTED && !forward_is_left(work->obstacle) &&
                    work->in_order[0] == '\0' && !is_misplaced;
    s->doubts.is_sorting = work->is_sorting;
    bool can_sort = sort_blocker != FORWARD_QUEUE_RULES && sort_blocker != FORWARD_TENANTS;
    s->forecast.may_sort = can_sort && sidecar->conf->mode == CONF_MODE_PREDICTIVE;
    s->forecast.will_sort = can_sort && (is_misplaced || may_come_to_sort(sidecar));
    s->forecast.is_learning = work->is_learning;
}

/* A worker takes a second prefetch from the intake while the daemon does not. Those jobs can wait behind a whole prefetch of forwarded ones,
 * so it has begun them only when it has ended more. */
static void allow_for_intake_jobs(struct backlog_estimate *s, const struct queue *q,
                                  const struct work_stats *work)
{
    uint64_t prefetch = (uint64_t)s->registry.prefetch + s->registry.slots - s->registry.elsewhere;
    s->doubts.may_hide_older =
        (work->depth.waiting > 0 ? s->registry.prefetch : s->registry.prefetch_of_busy) > 0 &&
        work->intake_workers > 0 &&
        waits_totals(q->wait_recorder.waits)->n_ended <= q->health_check.n_ended_then + prefetch;
    if (s->doubts.may_hide_older)
        s->doubts.n_prefetched += (double)prefetch;
    const struct sidecar_sorting *pass = &sidecar_of(q)->sorting;
    if (pass->ended_at != 0 && pass->n_moved > 0 && work->intake_workers > 0) {
        s->forecast.bypassed_at = pass->ended_at;
        s->forecast.n_bypassed = (double)minimum(prefetch, pass->n_moved);
    }
}

static void count_running(struct backlog_estimate *s, const struct queue *q,
                          const struct work_stats *work)
{
    /* The intake's workers that do not tell are busy if RabbitMQ has jobs for them. */
    uint64_t n_untold = (uint64_t)s->unlisted_consumers + s->registry.hidden_slots;
    double n_busy = q->in_intake > 0 ? (double)minimum(work->intake_workers, n_untold) : 0;
    s->total.running = fmax(s->total.running, s->registry.running + n_busy);
    if (s->registry.workers > 0 && !s->registry.may_have_more && s->unlisted_consumers == 0 &&
        work->depth_known)
        s->total.running = fmin(s->total.running, s->registry.slots);
    s->forecast.hides_running = n_untold > 0;
    /* A slot of its own would have taken a waiting job. */
    s->n_busy_elsewhere = s->total.waiting >= 1 ? s->registry.elsewhere : s->registry.pooled;
}

/* A work queue without a count adds no waiting job. */
void sidecar_estimate_backlog(const struct queue *q, struct backlog_estimate *s)
{
    const struct sidecar *sidecar = sidecar_of(q);
    struct inventory *inv = &s->inventory;
    struct work_stats work = sidecar_stats(sidecar);
    s->registry = count_registry(inv, q);
    (void)backlog_estimate_add_daemons(s, q);
    describe_health(s, q, &work);
    s->unlisted_consumers = unlisted_consumers(s->registry, &work);
    s->slots = (double)s->registry.slots + s->unlisted_consumers;
    s->lists_running = s->registry.workers > 0 || (sidecar->registry->has_had_workers &&
                                                   work.depth_known && s->unlisted_consumers == 0);
    settle_work_queue(s, sidecar, work.depth);
    demand_add(&s->total, inventory_add_unseen(inv, INVENTORY_HERE, (double)queue_in_transit(q)));
    (void)inventory_add_unseen(inv, INVENTORY_SPILLED, (double)sidecar_leftovers(sidecar).ready);
    inv->piles[INVENTORY_INTAKE].oldest_at = inv->piles[INVENTORY_HERE].oldest_at =
        waits_oldest_upstream(inv->waits);
    inv->piles[INVENTORY_INTAKE].may_expire = forward_is_left(work.obstacle);
    if (q->in_intake > 0 && work.obstacle == FORWARD_NO_WORKERS)
        inv->piles[INVENTORY_INTAKE].n_dead =
            fmin(inventory_n_failed_since_arrival(inv), (double)q->in_intake);
    count_running(s, q, &work);
    allow_for_intake_jobs(s, q, &work);
    describe_order(s, sidecar, &work);
    s->is_known = s->is_known && work.depth_known;
}
