#include "daemon/backend/republish_prefetch.h"

#include "daemon/intake/intake.h"

/* Trying a full work queue takes a job. While that job cannot be copied either, each lost channel costs it a
 * delivery, so the next try waits until the work queue has become shorter. Returns the depth at which the
 * queue was found full, or 0 if it may be tried. */
static uint32_t depth_when_full(const struct work_stats *work, uint32_t before,
                                const struct intake *intake)
{
    if (!work->depth_known)
        return before;
    if (work->depth.waiting < before)
        return 0;
    bool stalled = work->failing || work->full;
    return stalled && intake_stats(intake)->unacked > 0 ? work->depth.waiting : before;
}

/* Behind work.exchange, a job that waits for its own queue must not keep the others out. */
static uint32_t forwardable_at_once(const struct backend_stats *s, bool has_exchange)
{
    uint32_t batch = s->work.limit < COPIER_WINDOW ? (uint32_t)s->work.limit : COPIER_WINDOW;
    if (s->work.confirmed > 0 && !s->work.failing && !s->work.full)
        return batch + (uint32_t)s->parking.n_stuck;
    size_t waiting = has_exchange ? s->work.n_resend + s->work.n_suspects + s->parking.n_stuck : 0;
    return waiting < COPIER_WINDOW ? 1 + (uint32_t)waiting : COPIER_WINDOW;
}

/* This backend gets rid of a job only by publishing it. From a queue that counts deliveries it takes
 * nothing while that is known to fail. With work.exchange it may lack only the permission for the probe. */
void republish_size_intake(const struct backend_context *context, const struct backend_stats *s,
                           bool is_rationed, uint32_t *stalled_depth, struct intake *intake)
{
    bool has_exchange = context->conf->work.exchange[0] != '\0';
    bool may_count = context->facts->type != TOPOLOGY_CLASSIC;
    struct intake_view view = intake_view(intake);
    bool cannot_copy = view.obstacle[0] != '\0';
    bool may_forward = cannot_copy && has_exchange && link_is_up(context->publish) &&
                       !link_is_blocked(context->publish);
    *stalled_depth = cannot_copy ? depth_when_full(&s->work, *stalled_depth, intake) : 0;
    uint32_t limit = cannot_copy ? forwardable_at_once(s, has_exchange) : UINT32_MAX;
    struct intake_order order = {
        .limit = is_rationed ? 1 + (uint32_t)s->parking.n_stuck : limit,
        .is_exact = cannot_copy || is_rationed,
        .is_frozen = may_count && (*stalled_depth > 0 || !(view.can_publish || may_forward)),
        .proves_publishing = may_count,
    };
    intake_steer(intake, &order);
}
