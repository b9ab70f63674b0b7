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
    if (b->context.listeners != NULL)
        slots += listeners_free_slots(b->context.listeners, &asked);
    return slots > 0 ? slots : asked;
}

/* If delivery counts cannot be reset, RabbitMQ could drop the jobs of a backlog that is kept here,
 * so the intake takes only what workers can start at once. Workers are still served, because only
 * their acks empty a full queue or end an alarm. Jobs that can neither run nor be requeued get
 * extra slots, so that they do not keep other jobs out. */
static void limit_to_workers(struct embedded *b, struct prefetch_sizing *sizing)
{
    if (b->context.facts->single_active) { /* one job at a time, in order */
        intake_limit_exactly(b->intake, prefetch_sizing_lean_limit(sizing, clock_now()) > 0);
        return;
    }
    if (intake_obstacle(b->intake)[0] == '\0' && !intake_has_small_limit(b->intake)) {
        intake_limit(b->intake, prefetch_sizing_limit(sizing, clock_now()));
        return;
    }
    uint32_t lean = prefetch_sizing_lean_limit(sizing, clock_now());
    struct parking_stats parking;
    parking_stats(b->parking, &parking);
    size_t extra =
        b->get_was_empty + intake_n_stuck_copies(b->intake) + parking.n_waiting + parking.n_stuck;
    intake_limit_exactly(b->intake, lean > 0 ? lean + (uint32_t)extra : 0);
}

void embedded_size_intake(struct backend *backend, struct intake *intake)
{
    struct embedded *b = embedded_of(backend);
    const struct conf *conf = b->context.conf;
    uint32_t before = intake_limit_now(intake);
    struct prefetch_sizing sizing = {
        .slots = worker_slots(b),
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
    intake_set_worker_slots(intake,
                            sizing.slots < UINT32_MAX ? (uint32_t)sizing.slots : UINT32_MAX);
    limit_to_workers(b, &sizing);
    b->get_was_empty = false;
    b->worked_at = sizing.worked_at;
    uint32_t limit = intake_limit_now(intake);
    if (before > 0 && limit == 0) {
        /* A job that has failed here stays, or its attempts would be forgotten. */
        embedded_requeue_waiting(b, false);
        log_event(b->context.log, LOG_INFO, "intake.sleeps", "queue=" LOG_Q " reason=" LOG_Q,
                  conf->intake.queue, "no workers");
    } else if (before == 0 && limit > 0) {
        log_event(b->context.log, LOG_INFO, "intake.wakes", "queue=" LOG_Q " limit=%u",
                  conf->intake.queue, limit);
        if (b->context.on_wake != NULL)
            b->context.on_wake(b->context.ctx);
    }
}
