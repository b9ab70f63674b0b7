/* Answers about the intake's state. */
#include "daemon/intake/intake_internal.h"

bool intake_is_idle(const struct intake *i)
{
    bool idle = i->draining && i->stats.unacked == 0;
    for (unsigned k = 0; idle && k < i->n_channels; k++)
        idle = consumer_is_at_rest(i->channels[k].consumer);
    return idle;
}

unsigned intake_channels_up(const struct intake *i)
{
    unsigned n = 0;
    for (unsigned k = 0; k < i->n_channels; k++)
        n += consumer_is_up(i->channels[k].consumer);
    return n;
}

/* Returns the first consumer that should be consuming and is not, or NULL if there is none. */
static const struct consumer *first_not_consuming(const struct intake *i, bool paused_is_fine)
{
    for (unsigned k = 0; k < i->n_channels; k++) {
        const struct consumer *c = i->channels[k].consumer;
        bool being_added = k > 0 && !i->channels[k].lost;
        if (intake_share(i, &i->channels[k]) > 0 && !consumer_is_up(c) && !being_added &&
            !(paused_is_fine && consumer_is_paused(c)))
            return c;
    }
    return NULL;
}

/* If a channel should consume and does not, this is the state of the first such channel. */
static const char *state_name(const struct intake *i)
{
    const struct consumer *odd = first_not_consuming(i, false);
    if (i->draining)
        return "draining";
    if (i->queue.off_limits)
        return "down";
    if (intake_sleeps(i))
        return "sleeping";
    if (odd == NULL && i->paused_for_bytes)
        return "paused";
    return consumer_state_name(odd != NULL ? odd : i->channels[0].consumer);
}

struct intake_view intake_view(const struct intake *i)
{
    struct intake_view v = {
        .state = state_name(i),
        .limit = i->order.limit,
        .bound = intake_ceiling(i),
        .is_up = !i->queue.off_limits && first_not_consuming(i, true) == NULL,
        .is_full = intake_is_full(i),
        .is_frozen = i->order.is_frozen,
        .has_only_returns = i->has_only_returns,
        .is_lost = i->channels[0].lost,
        .is_idle = intake_is_idle(i),
        .expects_more = intake_expects_more(i),
        .channels_up = intake_channels_up(i),
        .counted_bytes = intake_counted_bytes(i),
        .obstacle = i->copier != NULL ? copier_obstacle(i->copier) : "",
        .can_publish = i->copier != NULL && copier_is_proven(i->copier),
        .has_worn = i->has_worn,
        .copying = intake_n_copying(i) + i->n_homebound +
                   (i->returner != NULL ? copier_pending(i->returner) : 0),
        .stuck_copies = i->copier != NULL ? copier_stuck(i->copier) : 0,
    };
    for (unsigned k = 0; k < i->n_channels; k++) {
        struct subscriptions_count one = consumer_subscription_bounds(i->channels[k].consumer);
        v.subscriptions.least += one.least;
        v.subscriptions.most += one.most;
    }
    return v;
}

uint32_t intake_counted_consumers(struct intake *i)
{
    uint32_t n = 0;
    for (unsigned k = 0; k < i->n_channels; k++)
        n += consumer_counted(i->channels[k].consumer);
    return n;
}

const struct intake_stats *intake_stats(const struct intake *i)
{
    return &i->stats;
}
