/* Deliveries that outlive their delivery tags. They are kept when their channel is lost, and are
 * renewed before RabbitMQ's delivery timeout.
 *
 * In both cases RabbitMQ has the message again, so forgetting the delivery here never loses a job.
 * Keeping it preserves the job's place in the order, and lets a worker that has started the job
 * finish it. When the redelivery arrives, the job takes over the new tag. */
#include "daemon/intake/intake_internal.h"
#include "daemon/intake/prefetch.h"
#include "io/os/clock.h"
#include "io/os/random.h"

/* RabbitMQ redelivers at once. A message that has not arrived this long after all channels have
 * resumed consuming has gone to another consumer. */
#define REDELIVERED_WITHIN (10 * MONO_S)

/* The most renewals that are in flight at a time. Each costs RabbitMQ a redelivery and the intake a
 * lookup. */
enum { RENEWALS = 256 };

enum { BUCKETS = 4096 };

#define RESCUE_MARGIN (60 * MONO_S)

#define LOOK_EVERY     (1 * MONO_S)
#define LOOK_AT_LEAST  (50 * MONO_MS)
#define LOOKS_PER_TIME 20 /* timer runs per renew_after, if that is short */

static bool is_unstarted(const struct delivery *d)
{
    struct backend *b = intake_of(d)->options.backend;
    return d->waiting || (!d->copying && b->ops->is_waiting(b, d));
}

/* ---- deliveries that await redelivery ---- */

static void count(struct intake *i)
{
    i->stats.awaiting_redelivery = i->redeliveries.n;
}

/* Stops waiting for a redelivery. If a worker has started the job, the entry stays until the job
 * ends. */
static void give_up(struct intake *i, struct awaited *a, mono_t now)
{
    if (a->delivery == NULL) {
        redelivery_remove(&i->redeliveries, a);
    } else if (intake_take_back(a->delivery)) {
        i->stats.withdrawn++;
        intake_forget(a->delivery);
    } else {
        redelivery_touch(&i->redeliveries, a, now);
    }
}

/* Keeps workers from starting the job until it is redelivered. A job that is already at a worker
 * continues. */
static void suspend(struct intake *i, struct awaited *a)
{
    struct backend *b = i->options.backend;
    if (a->delivery == NULL || a->suspended || !is_unstarted(a->delivery))
        return;
    a->suspended = true;
    if (!a->delivery->waiting)
        b->ops->suspend(b, a->delivery);
}

/* RabbitMQ gives the jobs of a lost channel to other consumers at once. A quorum queue is assumed to have
 * some, because workers fail over to a replica that slept until then. */
static bool others_may_get_them(const struct intake *i)
{
    return i->queue.shared || i->queue.quorum || i->counts_deliveries;
}

void intake_suspend_awaited(struct intake *i)
{
    if (i->redeliveries.n == 0 || !others_may_get_them(i))
        return;
    for (struct list *node = i->redeliveries.order.next; node != &i->redeliveries.order;
         node = node->next)
        suspend(i, LIST_ENTRY(node, struct awaited, order));
}

void intake_keep_free_bytes(struct intake *i, size_t bytes)
{
    struct list *node = i->redeliveries.order.prev;
    for (size_t left = i->redeliveries.n; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(node, struct awaited, order)->delivery;
        node = node->prev;
        if (!prefetch_must_pause(intake_counted_bytes(i) + bytes, i->options.window_bytes))
            return;
        if (d != NULL && intake_take_back(d)) {
            i->stats.withdrawn++;
            intake_forget(d);
        }
    }
}

/* Adds the delivery to the index. If memory is too short for that, the redelivery will not be
 * recognised: a job that has not started is left to RabbitMQ, and one that has started will run
 * twice. */
static void await(struct delivery *d, bool suspends, mono_t now)
{
    struct intake *i = intake_of(d);
    struct awaited *a = redelivery_add(&i->redeliveries, d, now);
    if (a != NULL && suspends)
        suspend(i, a);
    else if (a == NULL && intake_take_back(d))
        intake_forget(d);
    if (i->redeliveries.n > 2 * (size_t)intake_largest_limit(i))
        give_up(i, redelivery_oldest(&i->redeliveries), now);
    count(i);
}

void intake_keep_settlement(struct delivery *d, enum delivery_outcome how)
{
    struct intake *i = intake_of(d);
    struct awaited *a = d->awaited;
    if (a == NULL)
        i->stats.stale++;
    else if (how == DELIVERY_ACK || how == DELIVERY_DISCARD)
        redelivery_settle(&i->redeliveries, a, how, clock_now());
    intake_forget(d);
}

bool delivery_is_suspended(const struct delivery *d)
{
    return d->awaits_redelivery && d->awaited != NULL && d->awaited->suspended;
}

/* The job takes over the new delivery. */
static void adopt_redelivery(struct intake *i, struct delivery *d, const struct delivery *arrival,
                             bool suspended)
{
    struct backend *b = i->options.backend;
    d->channel = arrival->channel;
    d->id = arrival->id;
    d->delivery_count = arrival->delivery_count;
    d->generation = arrival->generation;
    d->misrouted = arrival->misrouted;
    d->came_again = d->is_redelivery = true;
    consumer_own(d->channel->consumer, d->id, d, clock_now());
    if (suspended && !d->waiting)
        b->ops->resume(b, d);
    intake_copy_if_worn(d);
}

/* The entry's job takes over the arrival's delivery, or its recorded settlement is applied to it. */
static void resolve(struct intake *i, struct awaited *found, const struct delivery *arrival)
{
    struct awaited was = *found;
    redelivery_remove(&i->redeliveries, found);
    count(i);
    i->stats.recognised++;
    if (was.delivery != NULL)
        adopt_redelivery(i, was.delivery, arrival, was.suspended);
    else
        intake_settle_id(arrival->channel, arrival->id, was.settled);
}

bool intake_recognise(struct delivery *arrival)
{
    struct intake *i = intake_of(arrival);
    struct awaited *found = redelivery_find(&i->redeliveries, arrival, is_unstarted);
    if (found == NULL)
        return false;
    if (found->delivery != NULL && arrival->delivery_count > found->delivery->delivery_count)
        i->counts_deliveries = true;
    resolve(i, found, arrival);
    message_free(&arrival->message);
    return true;
}

/* When RabbitMQ closes a channel or, from 4.3 on, times a consumer out, it requeues the deliveries before it says so. Their redeliveries can therefore be on the
 * other channels already, where they were taken for new jobs. */
static bool recognise_late(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    struct delivery *early = owner;
    struct intake *i = intake_of(early);
    if (!early->is_redelivery || *now - since > REDELIVERED_WITHIN || !is_unstarted(early))
        return true;
    struct awaited *found = redelivery_find(&i->redeliveries, early, is_unstarted);
    if (found != NULL && intake_take_back(early)) {
        resolve(i, found, early);
        intake_forget(early);
    }
    return i->redeliveries.n > 0;
}

/* ---- timeouts and renewal ---- */

/* Returns the time since which all awaited deliveries could have arrived, or MONO_NEVER while a
 * channel is down. */
static mono_t complete_since(const struct intake *i)
{
    mono_t since = 0;
    for (unsigned k = 0; k < i->n_channels; k++) {
        const struct intake_channel *c = &i->channels[k];
        if (intake_share(i, c) > 0 && c->lost)
            return MONO_NEVER;
        since = c->up_at > since ? c->up_at : since;
    }
    return since;
}

/* Whether the intake has stopped consuming, so that no redelivery can arrive. */
static bool takes_nothing(const struct intake *i)
{
    return i->draining || intake_sleeps(i);
}

static void give_up_the_overdue(struct intake *i, mono_t now)
{
    mono_t since = takes_nothing(i) ? 0 : complete_since(i);
    mono_t patience = takes_nothing(i) ? 0 : REDELIVERED_WITHIN;
    for (size_t left = i->redeliveries.n; left > 0; left--) {
        struct awaited *a = redelivery_oldest(&i->redeliveries);
        mono_t from = a->since > since ? a->since : since;
        if (mono_add(from, patience) > now)
            return;
        give_up(i, a, now);
    }
}

static bool keep(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    await(owner, others_may_get_them(intake_of(owner)), *now);
    return true;
}

void intake_keep_all(struct intake_channel *c, const struct loss *why)
{
    struct intake *i = c->intake;
    mono_t now = clock_now();
    consumer_each(c->consumer, keep, &now);
    bool may_be_timeout = why->kind == LOSS_CHANNEL || why->kind == LOSS_CANCEL;
    for (unsigned k = 0; k < i->n_channels && may_be_timeout; k++)
        if (&i->channels[k] != c)
            consumer_each(i->channels[k].consumer, recognise_late, &now);
    if (takes_nothing(i))
        give_up_the_overdue(i, now);
    count(i);
}

/* Returns a job without awaiting it, because the intake would not consume it again. */
static void give_back(struct delivery *d)
{
    if (intake_take_back(d))
        delivery_give_back(d);
}

static void renew(struct delivery *d, mono_t now)
{
    struct intake *i = intake_of(d);
    if (consumer_nack(d->channel->consumer, d->id, true) == 0)
        i->stats.renewed++;
    await(d, true, now);
}

struct renewal {
    struct intake *intake;
    mono_t now;
    bool any; /* at least one delivery is due for renewal */
};

static bool renew_if_due(void *ctx, void *owner, mono_t since)
{
    const struct renewal *r = ctx;
    struct intake *i = r->intake;
    if (mono_add(since, i->queue.renew_after) > r->now || i->redeliveries.n >= RENEWALS)
        return false;
    if (is_unstarted(owner)) {
        if (takes_nothing(i))
            give_back(owner);
        else
            renew(owner, r->now);
    }
    return true;
}

static bool look_if_due(void *ctx, void *owner, mono_t since)
{
    struct renewal *r = ctx;
    r->any = r->any || mono_add(since, r->intake->queue.renew_after) <= r->now;
    return false; /* the channel's other deliveries are younger */
}

/* Whether this channel's deliveries may be requeued for renewal. The channel must be able to send a
 * nack. If it is paused, the pause must be intended: then the redelivery arrives on another
 * channel, or is not wanted at all. */
static bool may_give_back(const struct intake *i, const struct intake_channel *c)
{
    bool unused = takes_nothing(i) || intake_share(i, c) == 0;
    return consumer_is_up(c->consumer) || (unused && consumer_is_paused(c->consumer));
}

static void renew_the_due(struct intake *i, mono_t now)
{
    struct renewal r = {i, now, false};
    if (i->queue.renew_after == 0 || i->counts_deliveries)
        return;
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_each(i->channels[k].consumer, look_if_due, &r);
    if (!r.any)
        return;
    intake_unpause(i);
    for (unsigned k = 0; k < i->n_channels; k++)
        if (may_give_back(i, &i->channels[k]))
            consumer_each(i->channels[k].consumer, renew_if_due, &r);
}

static bool rescue_if_due(void *ctx, void *owner, mono_t since)
{
    const struct renewal *r = ctx;
    const struct delivery *d = owner;
    mono_t timeout = r->intake->queue.consumer_timeout;
    if (since + timeout - mono_min(timeout / 10, RESCUE_MARGIN) > r->now ||
        r->intake->redeliveries.n >= RENEWALS)
        return false;
    if (!d->copying)
        renew(owner, r->now);
    return true;
}

/* Renews whatever would make RabbitMQ close its channel in a moment. */
static void rescue_the_oldest(struct intake *i, mono_t now)
{
    struct renewal r = {i, now, false};
    if (i->queue.consumer_timeout == 0 || takes_nothing(i))
        return;
    for (unsigned k = 0; k < i->n_channels; k++)
        if (may_give_back(i, &i->channels[k]))
            consumer_each(i->channels[k].consumer, rescue_if_due, &r);
}

static bool renew_if_waiting(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    if (is_unstarted(owner) && delivery_can_go_back(owner))
        renew(owner, *now);
    return true;
}

void intake_renew_waiting(struct intake *i)
{
    mono_t now = clock_now();
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_each(i->channels[k].consumer, renew_if_waiting, &now);
}

static void arm(struct intake *i)
{
    mono_t period = i->queue.renew_after > 0 ? i->queue.renew_after : i->queue.consumer_timeout / 3;
    mono_t for_ns = period / LOOKS_PER_TIME;
    if (for_ns == 0 || for_ns > LOOK_EVERY)
        for_ns = LOOK_EVERY;
    struct timeval tv = mono_timeval(for_ns > LOOK_AT_LEAST ? for_ns : LOOK_AT_LEAST);
    evtimer_add(i->timer, &tv);
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct intake *i = ctx;
    mono_t now = clock_now();
    give_up_the_overdue(i, now);
    intake_returns_look(i, now);
    intake_suspend_awaited(i);
    renew_the_due(i, now);
    rescue_the_oldest(i, now);
    count(i);
    arm(i);
    intake_tell_if_idle(i);
}

void intake_keep_rearm(struct intake *i)
{
    if (i->timer != NULL)
        arm(i);
}

int intake_keep_init(struct intake *i, struct link *l)
{
    struct hash_seed seed = {random_seed(), random_seed()};
    i->timer = evtimer_new(link_base(l), on_timer, i);
    if (i->timer == NULL || redelivery_init(&i->redeliveries, &seed, BUCKETS) < 0 ||
        intake_returns_init(i, &seed) < 0)
        return ERR_NOMEM;
    arm(i);
    return 0;
}

void intake_keep_fini(struct intake *i)
{
    while (i->redeliveries.n > 0) {
        struct awaited *a = redelivery_oldest(&i->redeliveries);
        if (a->delivery != NULL)
            intake_forget(a->delivery);
        else
            redelivery_remove(&i->redeliveries, a);
    }
    redelivery_fini(&i->redeliveries);
    intake_returns_fini(i);
    if (i->timer != NULL)
        event_free(i->timer);
}
