#include "daemon/backend/embedded_internal.h"
#include "daemon/backend/embedded_prefetch.h"
#include "io/os/clock.h"

/* Workers that consume at RabbitMQ must get the jobs that Harbinger's own workers do not want. */
#define IDLE_WHILE_ASIDE (5 * MONO_S)

/* The jobs at workers, plus those that workers would take now. A worker that is between two jobs shows in
 * neither number, so a recent pull counts as one slot if there is no other. */
static uint64_t worker_slots(const struct embedded *b)
{
    struct hb_broker_stats s;
    bool asked = false;
    hb_broker_stats(broker_of(b), &s);
    uint64_t slots = s.in_flight;
    slots += job_source_free_slots(&b->source, &asked);
    return slots > 0 ? slots : asked;
}

/* To lower the prefetch is to cancel a subscription. If the node of a cancelled subscription fails, a quorum queue keeps
 * its unacked jobs from everyone until the node is back. So there the share only stops the prefetch from growing. Some of
 * the jobs that are given back then return, and the next rounds give them back again. */
static void limit_to_share(struct embedded *b)
{
    uint32_t cap = b->share.cap, prefetch = intake_stats(b->intake)->prefetch;
    if (cap > 0 && cap < prefetch && intake_may_count_deliveries(b->intake))
        cap = prefetch;
    if (cap > 0 && cap < b->own_limit)
        intake_limit_unrounded(b->intake, cap);
    else
        intake_limit(b->intake, b->own_limit);
}

/* If delivery counts cannot be reset, RabbitMQ could drop the jobs of a backlog that is kept here,
 * so the intake takes only what workers can start at once. Workers are still served, because only
 * their acks empty a full queue or end an alarm. Jobs that can neither run nor be requeued get
 * extra slots, so that they do not keep other jobs out. */
static void limit_to_workers(struct embedded *b, struct prefetch_sizing *sizing)
{
    b->own_limit = 0;
    if (b->context.facts->single_active) { /* one job at a time, in order */
        intake_limit_exactly(b->intake, prefetch_sizing_lean_limit(sizing, clock_now()) > 0);
        return;
    }
    if (intake_obstacle(b->intake)[0] == '\0' && !intake_has_small_limit(b->intake)) {
        b->own_limit = prefetch_sizing_limit(sizing, clock_now());
        limit_to_share(b);
        return;
    }
    uint32_t lean = prefetch_sizing_lean_limit(sizing, clock_now());
    struct parking_stats parking;
    parking_stats(b->parking, &parking);
    size_t extra =
        b->get_was_empty + intake_n_stuck_copies(b->intake) + parking.n_waiting + parking.n_stuck;
    intake_limit_exactly(b->intake, lean > 0 ? lean + (uint32_t)extra : 0);
}

/* A deep window and spilling both need the whole backlog, however few the workers are. */
static void follow_backlog(struct embedded *b, struct prefetch_sizing *sizing)
{
    const struct backlog *backlog = b->context.backlog;
    if (backlog == NULL)
        return;
    if (backlog->window > sizing->window || b->context.conf->spill.enabled)
        sizing->window = sizing->per_worker = backlog->window;
    intake_allow_depth(b->intake, sizing->window);
    sizing->limit = sizing->limit < sizing->window ? sizing->limit : sizing->window;
    scheduler_set_backlog_elsewhere(b->scheduler, backlog->n_unsized, backlog->sized_work_ms);
}

/* Other consumers have come, and would idle while a deep backlog is held here. */
static void give_back_depth(struct embedded *b, uint32_t limit_before)
{
    const struct intake_stats *s = intake_stats(b->intake);
    size_t waiting = s->unacked - s->in_hand, window = conf_intake_window(b->context.conf);
    bool was_deep = limit_before > window && b->own_limit > 0 && b->own_limit <= window;
    if (was_deep && waiting > window && !b->context.conf->spill.enabled)
        b->n_given_back += embedded_requeue_some(b, waiting - window);
}

static void keep_failed(struct embedded *b, bool keeps)
{
    b->keeps_failed = keeps;
    intake_keep_jobs_asleep(b->intake, keeps);
}

/* The subscription that stays for the failed jobs may have taken another job. That one must not be hidden from an
 * autoscaler that waits for a ready job, nor stay when the failed jobs have expired. */
static void review_sleep(struct embedded *b)
{
    const struct backlog *backlog = b->context.backlog;
    bool lets_go = backlog != NULL && backlog->must_let_go;
    if (!lets_go && b->keeps_failed) {
        struct embedded_waiting n = embedded_count_waiting(b);
        lets_go = n.failed == 0 || (n.others > 0 && backlog != NULL && backlog->looks_empty);
    }
    if (lets_go) {
        keep_failed(b, false);
        embedded_requeue_waiting(b, true);
    }
}

void embedded_size_intake(struct backend *backend, struct intake *intake)
{
    struct embedded *b = embedded_of(backend);
    const struct conf *conf = b->context.conf;
    uint32_t before = intake_limit_now(intake);
    struct prefetch_sizing sizing = {
        .slots = worker_slots(b) + b->context.standing->takes_over,
        .window = conf_intake_window(conf),
        .limit = before,
        .awaiting = intake_stats(intake)->awaiting_redelivery > 0,
        .worked_at = b->worked_at,
        .per_worker = conf->intake.per_worker,
        .idle_after = conf->intake.idle_after,
    };
    if (b->context.standing->passes &&
        (sizing.idle_after == 0 || sizing.idle_after > IDLE_WHILE_ASIDE))
        sizing.idle_after = IDLE_WHILE_ASIDE;
    b->intake = intake;
    b->slots = sizing.slots < UINT32_MAX ? (uint32_t)sizing.slots : UINT32_MAX;
    intake_set_worker_slots(intake, b->slots);
    follow_backlog(b, &sizing);
    if (before > 0)
        keep_failed(b, sizing.slots == 0 && intake_may_count_deliveries(intake) &&
                           embedded_count_waiting(b).failed > 0);
    limit_to_workers(b, &sizing);
    give_back_depth(b, before);
    b->get_was_empty = false;
    b->worked_at = sizing.worked_at;
    uint32_t limit = intake_limit_now(intake);
    if (before > 0 && limit == 0) {
        /* A job that has failed here stays, or its attempts would be forgotten. */
        embedded_requeue_waiting(b, false);
        log_event(b->context.log, LOG_INFO, "intake.sleeps", "queue=" LOG_Q " reason=" LOG_Q,
                  conf->intake.queue, "no workers");
    } else if (limit == 0) {
        review_sleep(b);
    } else if (before == 0) {
        log_event(b->context.log, LOG_INFO, "intake.wakes", "queue=" LOG_Q " limit=%u",
                  conf->intake.queue, limit);
        if (b->context.on_wake != NULL)
            b->context.on_wake(b->context.ctx);
    }
}

/* ---- other replicas ---- */

static bool takes_part(const struct embedded *b)
{
    return b->own_limit > 0 && !b->draining && !b->context.standing->passes &&
           intake_is_up(b->intake) && !intake_is_draining(b->intake);
}

/* The slots are counted once a second, but workers that have come since then show as jobs in flight. */
static struct replica_load load_of(const struct embedded *b, const struct hb_broker_stats *jobs)
{
    uint32_t held = (uint32_t)intake_stats(b->intake)->unacked, limit = intake_limit_now(b->intake);
    uint32_t in_flight = jobs->in_flight < held ? (uint32_t)jobs->in_flight : held;
    uint32_t slots = b->slots > in_flight ? b->slots : in_flight;
    return (struct replica_load){
        .slots = slots < b->own_limit ? slots : b->own_limit,
        .held = held,
        .waiting = held - in_flight,
        .room = held < limit && !intake_is_full(b->intake) ? limit - held : 0,
        .capped = b->share.cap > 0,
        .done = b->share.done,
        .busy_s = b->share.busy_s,
    };
}

void embedded_share(struct backend *backend, const struct replica_load *others, size_t n_others,
                    mono_t now, struct replica_load *own)
{
    struct embedded *b = embedded_of(backend);
    struct hb_broker_stats jobs;
    hb_broker_stats(broker_of(b), &jobs);
    share_measure(&b->share, jobs.acked + jobs.rejected, jobs.in_flight, now);
    if (!takes_part(b)) {
        b->share.cap = 0;
        return;
    }
    /* With intake.idle_after 0, the operator wants the whole window whatever the workers do. */
    struct share_view view = {
        .own = load_of(b, &jobs),
        .limit = b->own_limit,
        .others = others,
        .n_others = b->context.conf->intake.idle_after > 0 ? n_others : 0,
    };
    uint32_t cap = b->share.cap, excess = share_decide(&b->share, &view, now);
    if (b->share.cap != cap)
        limit_to_share(b);
    /* Jobs that are being copied still count as held, although they are leaving. */
    size_t n =
        excess > 0 && intake_n_copying(b->intake) == 0 ? embedded_requeue_some(b, excess) : 0;
    if (n > 0)
        log_event(b->context.log, LOG_INFO, "intake.gave_back", "queue=" LOG_Q " jobs=%zu share=%u",
                  b->context.conf->intake.queue, n, b->share.cap);
    b->n_given_back += n;
    *own = load_of(b, &jobs);
}
