/*
 * Jobs that AMQP workers give back.
 *
 * The requeue goes to RabbitMQ, which counts it and applies the queue's delivery limit. The intake remembers the job, so
 * that it gets its place back and its count is known to be the workers' doing.
 *
 * RabbitMQ has one count for the workers' returns and for Harbinger's own, and a copy wipes out both (delivery_count.c). So
 * a copy carries the workers' part. When it arrives, it is rejected that many times, which restores their part of the count.
 */
#include "daemon/intake/intake_internal.h"
#include "io/os/clock.h"

enum { BUCKETS = 256, MOST_REMEMBERED = 4096 };

#define REMEMBER_FOR (60 * MONO_S) /* another replica may have the job meanwhile */
#define BACK_WITHIN  (1 * MONO_S)

/* ---- on the way out ---- */

static void forget_oldest(struct intake *i)
{
    redelivery_remove(&i->returned, redelivery_oldest(&i->returned));
}

/* If memory is short, the job comes back as one that another replica has returned. */
static void remember(struct intake *i, struct delivery *d, bool counts, mono_t now)
{
    struct awaited *a = redelivery_note(&i->returned, d, now);
    if (a == NULL)
        return;
    a->own_count = d->delivery_count > d->charged ? d->delivery_count - d->charged : 0;
    a->returns = d->returns;
    a->received_at = d->received_at;
    a->queued_at = d->queued_at != 0 ? d->queued_at : d->received_at;
    if (i->returned.n > MOST_REMEMBERED)
        forget_oldest(i);
    if (i->queue.returns_last ||
        (counts && i->queue.has_limit && d->delivery_count >= i->queue.limit))
        return;
    i->n_expected = intake_expects_return(i) ? i->n_expected + 1 : 1;
    i->expected_until = now + BACK_WITHIN;
}

/* A spill queue has a delivery limit of its own and no dead-letter exchange, so its job goes home first. */
void delivery_return(struct delivery *d, bool by_nack)
{
    struct intake *i = intake_of(d);
    bool has_tag = !d->awaits_redelivery && !delivery_is_stale(d);
    bool is_spilled = i->options.origin != NULL;
    bool counts = !(by_nack && i->queue.ignores_nacks);
    d->returns += d->returns < UINT16_MAX;
    if (has_tag && (is_spilled || (intake_needs_copy(i, d) && intake_can_copy(i)))) {
        d->failures = delivery_attempts(d) + (counts && delivery_attempts(d) < UINT16_MAX);
        (is_spilled ? delivery_send_home : intake_copy)(d);
        return;
    }
    remember(i, d, counts, clock_now());
    intake_settle(d, by_nack ? DELIVERY_REQUEUE : DELIVERY_REJECT);
}

bool intake_expects_return(const struct intake *i)
{
    return i->n_expected > 0 && clock_now() < i->expected_until;
}

/* ---- on the way in ---- */

static uint8_t carried_count(const struct delivery *d)
{
    return d->failures < UINT8_MAX ? (uint8_t)d->failures : UINT8_MAX;
}

/* A redelivery without a count shows that the queue does not count. */
bool intake_owes_return(const struct delivery *arrival)
{
    const struct intake_queue *q = &intake_of(arrival)->queue;
    return arrival->delivery_count < carried_count(arrival) && q->judges && q->may_count &&
           !arrival->rejected && !arrival->misrouted &&
           (!arrival->is_redelivery || arrival->delivery_count > 0);
}

static void charge_only_carried(struct delivery *d)
{
    d->charged = carried_count(d) < d->delivery_count ? carried_count(d) : d->delivery_count;
}

static bool drop_assumption(void *ctx, void *owner, mono_t since)
{
    struct intake *i = ctx;
    struct delivery *d = owner;
    if (d->is_assumed) {
        d->is_assumed = false;
        i->n_assumed--;
        charge_only_carried(d);
        intake_copy_if_worn(d);
    }
    return i->n_assumed > 0;
}

/* Nothing shows who has returned this job. A few such jobs come from the workers of another replica, and their counts must
 * stand, or a poison job would never end. More than the workers here can have at once are a *flood*: the backlog of a lost
 * replica. A loss of our own begins one too, and so does a start that finds returned jobs waiting, because it takes too few
 * to count them. A flood ends with a first delivery, because returned jobs come first. */
static void assume(struct intake *i, struct delivery *d)
{
    if (!i->is_flooded && (i->n_assumed == 0 || i->n_assumed < i->order.worker_slots)) {
        d->is_assumed = true;
        i->n_assumed++;
        d->charged = d->delivery_count;
        d->returns = d->returns > d->charged ? d->returns : d->charged;
        return;
    }
    i->is_flooded = true;
    for (unsigned k = 0; k < i->n_channels && i->n_assumed > 0; k++)
        consumer_each(i->channels[k].consumer, drop_assumption, i);
}

static void restore(struct intake *i, struct delivery *d, struct awaited *a)
{
    d->charged = d->delivery_count > a->own_count ? d->delivery_count - a->own_count : 0;
    d->returns = a->returns > d->charged ? a->returns : d->charged;
    d->came_again = true;
    d->received_at = a->received_at;
    d->queued_at = i->queue.returns_last ? 0 : a->queued_at;
    i->n_expected -= i->n_expected > 0;
    redelivery_remove(&i->returned, a);
}

void intake_attribute(struct delivery *arrival)
{
    struct intake *i = intake_of(arrival);
    bool follows_crash = i->has_only_returns && i->order.has_backlog;
    i->is_flooded = (i->is_flooded || follows_crash) && arrival->is_redelivery;
    if (!arrival->is_redelivery || !i->queue.judges)
        return;
    struct awaited *a = redelivery_find(&i->returned, arrival, NULL);
    charge_only_carried(arrival);
    if (a != NULL)
        restore(i, arrival, a);
    else if (arrival->delivery_count > arrival->charged)
        assume(i, arrival);
}

/* ---- life cycle ---- */

void intake_returns_look(struct intake *i, mono_t now)
{
    while (i->returned.n > 0 && now - redelivery_oldest(&i->returned)->since >= REMEMBER_FOR)
        forget_oldest(i);
}

int intake_returns_init(struct intake *i, const struct hash_seed *seed)
{
    return redelivery_init(&i->returned, seed, BUCKETS);
}

void intake_returns_fini(struct intake *i)
{
    while (i->returned.n > 0)
        forget_oldest(i);
    redelivery_fini(&i->returned);
}
