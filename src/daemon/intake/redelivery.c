/* Deliveries that outlive their channels: kept over the loss of a channel, and renewed before RabbitMQ's
 * delivery timeout. */
#include "daemon/intake/intake_internal.h"
#include "daemon/intake/prefetch.h"
#include "io/os/clock.h"
#include "io/os/random.h"

/* What RabbitMQ gives back comes at once. What has not come so long after all channels consume again
 * is with another consumer. */
#define COMES_WITHIN (10 * MONO_S)

/* A renewal is a redelivery for RabbitMQ and a lookup for us: so many are under way at a time. */
enum { RENEWALS = 256 };

#define LOOK_EVERY     (1 * MONO_S)
#define LOOK_AT_LEAST  (50 * MONO_MS)
#define LOOKS_PER_TIME 20 /* in renew_after, where that is short */

static bool nobody_has_begun(const struct held *h)
{
    const struct intake_sink *sink = &intake_of(h)->options.sink;
    return h->waiting || (!h->copying && sink->waits(sink->ctx, h));
}

/* ---- what is awaited ---- */

static void count(struct intake *i)
{
    i->stats.unbacked = i->unbacked.n - i->unbacked.n_copied;
}

/* It does not come again. What somebody has begun with stays until that is over. */
static void give_up(struct intake *i, struct awaited *a, mono_t now)
{
    if (a->held == NULL) {
        unbacked_remove(&i->unbacked, a);
    } else if (intake_take_back(a->held)) {
        i->stats.withdrawn++;
        intake_forget(a->held);
    } else {
        unbacked_touch(&i->unbacked, a, now);
    }
}

/* Nobody may start the job until it is here again. A job that is at a worker goes on. */
static void hold_back(struct intake *i, struct awaited *a)
{
    const struct intake_sink *sink = &i->options.sink;
    if (a->held == NULL || a->held_back || !nobody_has_begun(a->held))
        return;
    a->held_back = true;
    if (!a->held->waiting)
        sink->hold(sink->ctx, a->held);
}

/* RabbitMQ gives the jobs of a lost channel to other consumers at once. A quorum queue is assumed to have
 * some, because workers fail over to a replica that slept until then. */
static bool others_may_get_them(const struct intake *i)
{
    return i->queue.shared || i->queue.quorum || i->counts_deliveries;
}

void intake_hold_back_unbacked(struct intake *i)
{
    if (i->unbacked.n == 0 || !others_may_get_them(i))
        return;
    for (struct list *node = i->unbacked.order.next; node != &i->unbacked.order; node = node->next)
        hold_back(i, LIST_ENTRY(node, struct awaited, order));
}

void intake_keep_free_bytes(struct intake *i, size_t bytes)
{
    struct list *node = i->unbacked.order.prev;
    for (size_t left = i->unbacked.n; left > 0; left--) {
        struct held *h = LIST_ENTRY(node, struct awaited, order)->held;
        node = node->prev;
        if (!prefetch_must_pause(i->stats.held_bytes + bytes, i->options.window_bytes))
            return;
        if (h != NULL && intake_take_back(h)) {
            i->stats.withdrawn++;
            intake_forget(h);
        }
    }
}

/* Without memory to know it again, it is left to RabbitMQ: what somebody has begun with will be done
 * twice. */
static void await(struct held *h, bool holds_back, mono_t now)
{
    struct intake *i = intake_of(h);
    struct awaited *a = unbacked_add(&i->unbacked, h, now);
    if (a != NULL && holds_back)
        hold_back(i, a);
    else if (a == NULL && intake_take_back(h))
        intake_forget(h);
    if (i->unbacked.n > 2 * (size_t)intake_whole_window(&i->options))
        give_up(i, unbacked_oldest(&i->unbacked), now);
    count(i);
}

void intake_keep_settlement(struct held *h, enum held_settlement how)
{
    struct intake *i = intake_of(h);
    struct awaited *a = h->awaited;
    if (a == NULL)
        i->stats.stale++;
    else if (how != HELD_REQUEUE)
        unbacked_settle(&i->unbacked, a, how, clock_now());
    intake_forget(h);
}

bool intake_is_held_back(const struct held *h)
{
    return h->unbacked && h->awaited != NULL && h->awaited->held_back;
}

/* The job takes over the new delivery. */
static void back_again(struct intake *i, struct held *h, const struct held *arrival, bool held_back)
{
    const struct intake_sink *sink = &i->options.sink;
    h->channel = arrival->channel;
    h->id = arrival->id;
    h->delivery_count = arrival->delivery_count;
    h->generation = arrival->generation;
    h->misrouted = arrival->misrouted;
    h->came_again = h->came_again || !arrival->twin;
    consumer_own(h->channel->consumer, h->id, h, clock_now());
    if (held_back && !h->waiting)
        sink->release(sink->ctx, h);
    if (!arrival->twin)
        intake_copy_if_worn(h);
}

struct held *intake_split_off_delivery(struct held *h)
{
    struct intake *i = intake_of(h);
    struct held *twin = held_clone(h);
    if (twin == NULL)
        return NULL;
    struct awaited *a = unbacked_add(&i->unbacked, h, clock_now());
    if (a != NULL)
        unbacked_await_copy(&i->unbacked, a, clock_now());
    twin->twin = true;
    consumer_own(twin->channel->consumer, twin->id, twin, clock_now());
    i->stats.held++;
    i->stats.held_bytes += message_bytes(&twin->message);
    return twin;
}

/* The entry's job takes over the arrival's delivery, or its recorded settlement is applied to it. */
static void resolve(struct intake *i, struct awaited *found, const struct held *arrival)
{
    struct awaited was = *found;
    unbacked_remove(&i->unbacked, found);
    count(i);
    if (was.held != NULL)
        back_again(i, was.held, arrival, was.held_back);
    else
        intake_settle_id(arrival->channel, arrival->id, was.settled);
}

bool intake_rejoin(struct held *twin)
{
    struct intake *i = intake_of(twin);
    struct awaited *found = unbacked_find_original(&i->unbacked, twin);
    if (found == NULL)
        return false;
    resolve(i, found, twin);
    intake_forget(twin);
    return true;
}

bool intake_recognise(struct held *arrival)
{
    struct intake *i = intake_of(arrival);
    struct awaited *found = unbacked_find(&i->unbacked, arrival, nobody_has_begun);
    if (found == NULL)
        return false;
    if (found->held != NULL && arrival->delivery_count > found->held->delivery_count)
        i->counts_deliveries = true;
    i->stats.recognised++;
    resolve(i, found, arrival);
    message_free(&arrival->message);
    return true;
}

/* ---- looking after them ---- */

/* Since when all that is awaited could have come; MONO_NEVER while a channel is down. */
static mono_t complete_since(const struct intake *i)
{
    mono_t since = 0;
    for (unsigned k = 0; k < i->options.channels; k++) {
        const struct intake_channel *c = &i->channels[k];
        if (intake_share(i, c) > 0 && c->lost)
            return MONO_NEVER;
        since = c->up_at > since ? c->up_at : since;
    }
    return since;
}

/* Nothing is consumed, so that nothing comes again. */
static bool takes_nothing(const struct intake *i)
{
    return i->draining || intake_sleeps(i);
}

static void give_up_the_overdue(struct intake *i, mono_t now)
{
    mono_t since = takes_nothing(i) ? 0 : complete_since(i);
    mono_t patience = takes_nothing(i) ? 0 : COMES_WITHIN;
    for (size_t left = i->unbacked.n; left > 0; left--) {
        struct awaited *a = unbacked_oldest(&i->unbacked);
        mono_t from = a->since > since ? a->since : since;
        if (mono_add(from, patience) > now)
            return;
        if (a->copied && a->held == NULL && !takes_nothing(i))
            unbacked_touch(&i->unbacked, a, now); /* the copy is behind the whole backlog */
        else
            give_up(i, a, now);
    }
}

static bool keep(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    await(owner, others_may_get_them(intake_of(owner)), *now);
    return true;
}

void intake_keep_all(struct intake_channel *c)
{
    struct intake *i = c->intake;
    mono_t now = clock_now();
    consumer_each(c->consumer, keep, &now);
    if (takes_nothing(i))
        give_up_the_overdue(i, now);
    count(i);
}

/* For good: it would not be taken again. */
static void give_back(struct held *h)
{
    if (intake_take_back(h))
        held_settle(h, HELD_REQUEUE);
}

static void renew(struct held *h, mono_t now)
{
    struct intake *i = intake_of(h);
    if (consumer_nack(h->channel->consumer, h->id, true) == 0)
        i->stats.renewed++;
    await(h, true, now);
}

struct renewal {
    struct intake *intake;
    mono_t now;
    bool any; /* is due */
};

static bool renew_if_due(void *ctx, void *owner, mono_t since)
{
    const struct renewal *r = ctx;
    struct intake *i = r->intake;
    if (mono_add(since, i->renew_after) > r->now || i->unbacked.n >= RENEWALS)
        return false;
    if (nobody_has_begun(owner)) {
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
    r->any = r->any || mono_add(since, r->intake->renew_after) <= r->now;
    return false; /* the others are younger */
}

/* It can be settled on; and where it does not consume, that is meant: what it gives back comes to one that
 * does, or is not to come again. */
static bool may_give_back(const struct intake *i, const struct intake_channel *c)
{
    bool unused = takes_nothing(i) || intake_share(i, c) == 0;
    return consumer_is_up(c->consumer) || (unused && consumer_is_paused(c->consumer));
}

static void renew_the_due(struct intake *i, mono_t now)
{
    struct renewal r = {i, now, false};
    if (i->renew_after == 0 || i->counts_deliveries)
        return;
    for (unsigned k = 0; k < i->options.channels; k++)
        consumer_each(i->channels[k].consumer, look_if_due, &r);
    if (!r.any)
        return;
    intake_unpause(i);
    for (unsigned k = 0; k < i->options.channels; k++)
        if (may_give_back(i, &i->channels[k]))
            consumer_each(i->channels[k].consumer, renew_if_due, &r);
}

static void arm(struct intake *i)
{
    mono_t for_ns = i->renew_after / LOOKS_PER_TIME;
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
    intake_hold_back_unbacked(i);
    renew_the_due(i, now);
    count(i);
    arm(i);
}

void intake_renew_after(struct intake *i, mono_t age)
{
    i->renew_after = age;
    if (i->timer != NULL)
        arm(i);
}

int intake_keep_init(struct intake *i, struct link *l)
{
    struct hash_seed seed = {random_seed(), random_seed()};
    i->timer = evtimer_new(link_base(l), on_timer, i);
    if (i->timer == NULL || unbacked_init(&i->unbacked, &seed) < 0)
        return ERR_NOMEM;
    arm(i);
    return 0;
}

void intake_keep_fini(struct intake *i)
{
    while (i->unbacked.n > 0) {
        struct awaited *a = unbacked_oldest(&i->unbacked);
        if (a->held != NULL)
            intake_forget(a->held);
        else
            unbacked_remove(&i->unbacked, a);
    }
    unbacked_fini(&i->unbacked);
    if (i->timer != NULL)
        event_free(i->timer);
}
