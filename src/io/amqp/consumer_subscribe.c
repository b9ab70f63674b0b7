/* Sends the basic.consume and basic.cancel that subscriptions.c plans, and receives the deliveries. */
#include "base/num.h"
#include "io/amqp/consumer_internal.h"
#include "io/os/clock.h"

#include <stdio.h>

static uint16_t wanted_prefetch(const struct consumer *c)
{
    return c->want_paused || c->vacating ? 0 : c->prefetch;
}

void consumer_note_activity(struct consumer *c)
{
    if (c->quorum_care)
        c->active_at = clock_now();
}

void consumer_step_soon(struct consumer *c)
{
    if (!evtimer_pending(c->step, NULL))
        timer_in(c->step, STEP);
}

static amqp_bytes_t tag_of(const struct subscription *sub, char out[32])
{
    snprintf(out, 32, CONSUMER_TAG_PREFIX "%u", sub->serial);
    return lib_bytes(text_of(out));
}

/* NULL for a tag that is not, or no longer, one of ours. */
static struct subscription *subscription_of(struct consumer *c, struct text tag)
{
    const size_t skip = sizeof CONSUMER_TAG_PREFIX - 1;
    uint64_t serial;
    if (tag.n <= skip || num_parse_u64(tag.p + skip, tag.n - skip, &serial) < 0)
        return NULL;
    return subscriptions_find(&c->subs, (uint32_t)serial);
}

static int call(struct consumer *c, amqp_method_number_t id, void *decoded,
                void (*done)(void *ctx, const amqp_method_t *reply))
{
    if (c->n_calls++ == 0)
        timer_in(c->timer, ANSWER_LIMIT);
    return channel_call(c->ch, id, decoded, done);
}

static void answered(struct consumer *c)
{
    if (--c->n_calls > 0)
        timer_in(c->timer, ANSWER_LIMIT);
    else
        evtimer_del(c->timer);
    channel_want_flush(c->ch); /* settlements may have waited for this answer */
}

static void tell_up(struct consumer *c)
{
    backoff_up(&c->backoff, clock_now());
    c->down_told = false;
    log_event(link_log(c->link), c->up_said ? LOG_DEBUG : LOG_INFO, "consumer.up",
              "queue=%s prefetch=%u", c->queue, c->prefetch);
    c->up_said = true;
    if (c->o.on_up != NULL)
        c->o.on_up(c->o.ctx);
}

static void on_subscribed(void *ctx, const amqp_method_t *reply)
{
    struct consumer *c = ctx;
    const amqp_basic_consume_ok_t *ok = reply->decoded;
    struct subscription *sub = subscription_of(c, lib_text(ok->consumer_tag));
    if (sub == NULL) {
        consumer_end_here(c, LOSS_PROTOCOL, "consume-ok for another consumer tag");
        return;
    }
    bool was_up = subscriptions_are_up(&c->subs);
    life_enter(&c->life);
    sub->confirmed = true;
    consumer_note_activity(c);
    answered(c);
    if (!was_up && !c->vacating)
        tell_up(c);
    consumer_leave(c);
}

static void on_cancelled(void *ctx, const amqp_method_t *reply)
{
    struct consumer *c = ctx;
    const amqp_basic_cancel_ok_t *ok = reply->decoded;
    struct subscription *sub = subscription_of(c, lib_text(ok->consumer_tag));
    if (sub == NULL) {
        consumer_end_here(c, LOSS_PROTOCOL, "cancel-ok for another consumer tag");
        return;
    }
    subscriptions_remove(&c->subs, sub);
    c->n_cancelled++;
    answered(c);
    if (c->vacating && c->subs.n == 0) {
        consumer_requeue_all(c);
        timer_in(c->timer, QUIET_FOR);
    }
}

/* The broker holds a subscription to the prefetch that its channel had at basic.consume. */
static int subscribe(struct consumer *c, const struct subscription *sub)
{
    char tag[32];
    amqp_basic_qos_t qos = {.prefetch_count = sub->prefetch};
    amqp_basic_consume_t consume = {
        .queue = lib_bytes(text_of(c->queue)),
        .consumer_tag = tag_of(sub, tag),
    };
    int r = channel_call(c->ch, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    return r < 0 ? r : call(c, AMQP_BASIC_CONSUME_METHOD, &consume, on_subscribed);
}

/* Whether no delivery can be in flight to the subscription, as far as a client can tell. */
static bool has_gone_quiet(const struct consumer *c, const struct subscription *sub, mono_t now)
{
    if (!c->vacating && settle_unacked_of(&c->settle, sub->serial) >= sub->prefetch)
        return true;
    return sub->confirmed &&
           (now - c->active_at >= QUIET_FOR || now - c->surplus_since >= QUIET_LIMIT);
}

static int cancel_surplus(struct consumer *c)
{
    mono_t now = clock_now();
    bool waits = false;
    if (c->surplus_since == 0)
        c->surplus_since = now;
    for (unsigned i = c->subs.n; i-- > 0;) {
        struct subscription *sub = &c->subs.v[i];
        if (!subscriptions_may_cancel(&c->subs, sub, wanted_prefetch(c)))
            continue;
        if (c->quorum_care && !has_gone_quiet(c, sub, now)) {
            waits = true;
            continue;
        }
        char tag[32];
        amqp_basic_cancel_t cancel = {.consumer_tag = tag_of(sub, tag)};
        sub->cancelling = true;
        int r = call(c, AMQP_BASIC_CANCEL_METHOD, &cancel, on_cancelled);
        if (r < 0)
            return r;
    }
    if (waits)
        consumer_step_soon(c);
    else
        c->surplus_since = 0;
    return 0;
}

bool consumer_is_cancelling(const struct consumer *c)
{
    for (unsigned i = 0; i < c->subs.n; i++)
        if (c->subs.v[i].cancelling)
            return true;
    return c->surplus_since != 0;
}

static uint32_t count_orphans(const struct consumer *c)
{
    uint32_t n = settle_unacked(&c->settle);
    for (unsigned i = 0; i < c->subs.n; i++)
        n -= settle_unacked_of(&c->settle, c->subs.v[i].serial);
    return n;
}

uint32_t consumer_counted(struct consumer *c)
{
    uint32_t orphans = c->n_cancelled > 0 && c->quorum_care ? count_orphans(c) : 0;
    if (orphans < c->n_cancelled && !c->vacating)
        c->n_cancelled = orphans;
    return subscriptions_count(&c->subs).most + c->n_cancelled;
}

void consumer_adjust(struct consumer *c, bool any_room)
{
    if (c->ch == NULL || subscriptions_match(&c->subs, wanted_prefetch(c)))
        return;
    c->subs.quota = link_consumer_quota(c->link);
    struct subscriptions_goal goal = {wanted_prefetch(c), count_orphans(c), any_room};
    const struct subscription *added = subscriptions_plan(&c->subs, &goal);
    if ((added != NULL && subscribe(c, added) < 0) || cancel_surplus(c) < 0)
        consumer_end_here(c, LOSS_NOMEM, "changing the prefetch");
}

void consumer_on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct consumer *c = ctx;
    struct subscription *sub = subscription_of(c, channel_consumer_tag(c->ch));
    struct delivery_id id = {0};
    if (c->vacating) {
        message_free(m);
        return;
    }
    int r = settle_add(&c->settle, tag, &id);
    if (r != 0) {
        message_free(m);
        if (r == ERR_NOMEM)
            consumer_end_here(c, LOSS_NOMEM, "a delivery");
        else
            consumer_end_here(c, LOSS_PROTOCOL, "more deliveries than the prefetch allows");
        return;
    }
    settle_set_source(&c->settle, id, sub != NULL ? sub->serial : 0);
    if (sub != NULL)
        subscriptions_note_delivery(&c->subs, sub);
    c->minimal = sub == &c->subs.v[0] && sub->prefetch == 1;
    consumer_note_activity(c);
    life_enter(&c->life);
    c->o.on_delivery(c->o.ctx, id, redelivered, m);
    consumer_leave(c);
}
