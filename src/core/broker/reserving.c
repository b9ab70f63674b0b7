/*
 * Applies the reserve (core/policy/reserve.h) to pulls. The broker does so, and not the policy, because all ranks share the
 * same slots.
 *
 * While long jobs hold all the slots that they may, a pull gets a short job or nothing. A pull that gets nothing although
 * jobs wait begins a time of *withholding*. During that time the idle slots count as work that overtakes the waiting jobs.
 * It ends with a notification as soon as a long job may be able to start.
 */
#include "core/broker/broker_internal.h"

#include <assert.h>

static_assert((int)BROKER_RESERVE_AUTO == (int)RESERVE_AUTO, "the option is passed on as it is");

static bool has_servable(const struct hb_broker *b)
{
    return policy_waiting(b->policy) > policy_held(b->policy);
}

static struct reserve_decision decide(const struct hb_broker *b, mono_t now)
{
    struct policy_budget budget = {0};
    if (b->reserve.wanted == RESERVE_AUTO)
        (void)policy_budget(b->policy, now, &budget);
    return reserve_decide(&b->reserve, b->slots, &budget, now);
}

/* The slots that are in use. */
struct usage {
    uint32_t n, n_long;
};

/* A short job that overruns is long from then on. `consumer` is NULL for all consumers. */
static struct usage usage_of(const struct hb_broker *b, const uint64_t *consumer)
{
    const struct list *const lists[] = BROKER_AT_WORKERS(b);
    mono_t limit = reserve_short_limit(&b->reserve);
    struct usage usage = {0};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct list *node = lists[i]->next; node != lists[i]; node = node->next) {
            const struct attempt *a = LIST_ENTRY(node, struct attempt, link);
            if (a->runs_from > b->now || (consumer != NULL && a->consumer != *consumer))
                continue;
            usage.n++;
            usage.n_long += !a->is_short || b->now - a->runs_from >= limit;
        }
    }
    return usage;
}

/* Whether long jobs hold all the slots that they may. If so, *n_idle is the number of slots without a job. */
static bool admits_only_short(const struct hb_broker *b, uint32_t *n_idle)
{
    uint32_t kept = decide(b, b->now).kept;
    if (kept == 0 || b->inflight.n + b->acked.n < b->slots - kept)
        return false;
    struct usage usage = usage_of(b, NULL);
    *n_idle = usage.n < b->slots ? b->slots - usage.n : 0;
    return usage.n_long >= b->slots - kept;
}

void reserving_count_idle_time(struct hb_broker *b)
{
    struct withholding *w = &b->withholding;
    if (w->is_on && w->n_idle > 0 && b->now > w->counted_until)
        policy_idled(b->policy, w->n_idle * mono_to_ms(b->now - w->counted_until));
    w->counted_until = b->now;
}

void reserving_review(struct hb_broker *b)
{
    if (!b->withholding.is_on)
        return;
    reserving_count_idle_time(b);
    b->withholding.is_on = false;
    b->came_to_wait = b->came_to_wait || has_servable(b);
}

struct policy_msg *reserving_next(struct hb_broker *b)
{
    struct withholding *w = &b->withholding;
    reserving_count_idle_time(b);
    w->is_on = has_servable(b) && admits_only_short(b, &w->n_idle);
    if (!w->is_on)
        return policy_next(b->policy, b->now);
    struct policy_msg *m = policy_next_short(b->policy, b->reserve.short_classes, b->now);
    w->n_idle -= m != NULL && w->n_idle > 0;
    return m;
}

mono_t reserving_tick(struct hb_broker *b)
{
    if (!b->withholding.is_on)
        return MONO_NEVER;
    reserving_count_idle_time(b);
    if (has_servable(b) && admits_only_short(b, &b->withholding.n_idle))
        return reserve_next_review(&b->reserve, b->now);
    reserving_review(b);
    return MONO_NEVER;
}

void broker_set_reserve(struct hb_broker *b, int wanted, uint32_t slots)
{
    if (b->options.order != HB_ORDER_SEPT || (wanted == b->reserve.wanted && slots == b->slots))
        return;
    reserve_set(&b->reserve, wanted, b->options.workload);
    b->slots = slots;
    reserving_review(b);
    broker_leave(b);
}

bool broker_passes_over(struct hb_broker *b, uint64_t consumer, uint32_t slots, int64_t now)
{
    if (b->reserve.wanted == 0 || !has_servable(b))
        return false;
    broker_see(b, now);
    return decide(b, b->now).kept > 0 && usage_of(b, &consumer).n_long >= slots;
}

struct broker_reserve broker_reserve(const struct hb_broker *b, int64_t now)
{
    struct reserve_decision d = decide(b, mono_max(now, b->now));
    return (struct broker_reserve){.state = reserve_state_name(d.state),
                                   .slots = b->slots,
                                   .kept = d.kept,
                                   .short_below_ms = mono_to_ms(reserve_short_limit(&b->reserve))};
}
