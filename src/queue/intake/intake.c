#include "queue/intake/intake.h"

#include "queue/intake/intake_internal.h"
#include "io/amqp/header_names.h"
#include "io/os/clock.h"

#include <stdlib.h>

#define REST_EVERY (20 * MONO_MS)

/* ---- life cycle ---- */

static void on_rest(evutil_socket_t fd, short what, void *ctx)
{
    intake_tell_if_idle(ctx);
}

static void on_room(void *ctx)
{
    intake_pump(ctx);
}

/* The intake queue's copier lasts only as long as its copies, so a refusal costs nothing but their marks. */
static void review_copier(struct intake *i)
{
    if (i->copier == NULL || i->stats.copying > 0)
        return;
    if (i->options.origin != NULL) {
        copier_forget_refusal(i->copier);
        return;
    }
    copier_free(i->copier, delivery_forget);
    i->copier = NULL;
}

static int open_channel(struct intake *i, unsigned k, struct consumer **out)
{
    struct prefetch_layout layout = intake_all_channels(i);
    struct consumer_options consumer = {
        .queue = i->options.queue,
        .prefetch = k == 0 ? intake_widest_channel(i) : prefetch_window(&layout, k),
        .anchored = k == 0,
        .in_order = !intake_keeps(i),
        .priority = i->options.priority,
        .room = offsetof(struct delivery, message),
        .on_delivery = intake_on_delivery,
        .on_up = intake_on_up,
        .on_down = intake_on_down,
        .ctx = &i->channels[k],
    };
    return consumer_new(i->link, &consumer, out);
}

/* A partition swallows requeues without a sign, and a quorum queue then keeps their jobs from everyone until the
 * channel closes. So an intake that sleeps and has no job keeps no channel. See
 * `a_partition_swallows_the_requeue_of_a_cancelled_consumer` in the suite `peer` (RabbitMQ 4.2). */
static void close_idle_channel(struct intake *i)
{
    struct consumer *old = i->channels[0].consumer;
    if (!i->queue.may_count || i->stats.prefetch > 0 || i->stats.unacked > 0 ||
        !consumer_is_paused(old) || !consumer_is_at_rest(old) ||
        open_channel(i, 0, &i->channels[0].consumer) < 0)
        return;
    consumer_free(old);
    consumer_pause(i->channels[0].consumer);
    intake_set_queue(i, &i->queue);
}

void intake_tick(struct intake *i)
{
    bool silent = i->stats.received == i->received_before;
    i->received_before = i->stats.received;
    intake_flow_tick(i, silent);
    intake_pump(i); /* a spent job whose copy was refused must start before that is forgotten */
    review_copier(i);
    close_idle_channel(i);
    intake_returns_tick(i, clock_now());
    intake_retry_homebound(i);
    intake_pump(i);
}

void intake_each(struct intake *i, bool (*each)(void *ctx, void *delivery, mono_t since), void *ctx)
{
    for (unsigned k = 0; k < i->n_channels; k++)
        if (!i->channels[k].lost) /* during on_down, its deliveries may be freed already */
            consumer_each(i->channels[k].consumer, each, ctx);
}

static void set_route(struct intake *i)
{
    const struct intake_options *o = &i->options;
    if (o->origin != NULL || !copies_exchange_name(o->queue, i->exchange, sizeof i->exchange))
        i->exchange[0] = '\0';
    i->route = (struct copy_route){text_of(o->queue), text_of(i->exchange),
                                   text_of(o->copies.login), o->origin != NULL};
}

static int open_channels(struct intake *i)
{
    int r = 0;
    for (unsigned k = 0; r == 0 && k < i->n_channels; k++)
        r = open_channel(i, k, &i->channels[k].consumer);
    return r;
}

int intake_new(struct link *l, const struct intake_options *o, struct intake **out)
{
    struct intake *i = calloc(1, sizeof *i);
    if (i == NULL)
        return ERR_NOMEM;
    i->options = *o;
    i->options.copies.keeps_route = o->origin == NULL;
    i->link = l;
    set_route(i);
    list_init(&i->waiting);
    list_init(&i->homebound);
    i->n_channels = o->channels + (!intake_keeps(i)    ? 0
                                   : o->origin != NULL ? 1
                                                       : PREFETCH_WIDE_CHANNELS);
    i->channels = calloc(i->n_channels, sizeof *i->channels);
    for (unsigned k = 0; i->channels != NULL && k < i->n_channels; k++)
        i->channels[k].intake = i;
    i->rest = timer_new(link_base(l), on_rest, i);
    int r = i->channels != NULL && i->rest != NULL ? open_channels(i) : ERR_NOMEM;
    if (r == 0)
        r = intake_keep_init(i, l);
    if (r < 0) {
        intake_free(i);
        return r;
    }
    notifier_subscribe(&o->backend->room, &i->room, on_room, i);
    intake_flow_init(i);
    *out = i;
    return 0;
}

void intake_free(struct intake *i)
{
    if (i == NULL)
        return;
    notifier_unsubscribe(&i->room);
    for (unsigned k = 0; i->channels != NULL && k < i->n_channels; k++)
        consumer_free(i->channels[k].consumer);
    while (!list_empty(&i->waiting))
        delivery_forget(delivery_first(&i->waiting));
    while (!list_empty(&i->homebound))
        delivery_forget(delivery_first(&i->homebound));
    copier_free(i->copier, delivery_forget);
    intake_keep_fini(i);
    timer_free(i->rest);
    free(i->channels);
    free(i);
}

void intake_set_queue(struct intake *i, const struct intake_queue *queue)
{
    bool was_gradual = intake_starts_gradually(i), had_one = intake_uses_one_channel(i);
    bool renews_otherwise = i->queue.renew_after != queue->renew_after;
    i->queue = *queue;
    if (renews_otherwise)
        intake_keep_rearm(i);
    for (unsigned k = 0; k < i->n_channels; k++) {
        consumer_use_quorum_care(i->channels[k].consumer, queue->may_count);
        if (queue->single_active)
            consumer_expect_single_active(i->channels[k].consumer);
    }
    if (intake_starts_gradually(i) != was_gradual || intake_uses_one_channel(i) != had_one)
        intake_flow_start_over(i);
    intake_flow_fit(i);
}

void intake_drop_channels(struct intake *i)
{
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_drop_channel(i->channels[k].consumer, "RabbitMQ's node cannot reach the queue");
}

size_t intake_end_queued(struct intake *i, enum delivery_reason why)
{
    size_t n = i->stats.waiting;
    for (size_t left = n; left > 0; left--)
        delivery_end(delivery_first(&i->waiting), why);
    for (; why == END_PURGED && !list_empty(&i->homebound); n++)
        delivery_end(delivery_first(&i->homebound), why);
    return n;
}

void intake_drain(struct intake *i)
{
    i->draining = true;
    intake_flow_stop(i);
    intake_end_queued(i, END_GIVEN_BACK);
    intake_retry_homebound(i);
    intake_tell_if_idle(i);
}

/* ---- state ---- */

static bool is_idle(const struct intake *i)
{
    bool idle = i->draining && i->stats.unacked == 0;
    for (unsigned k = 0; idle && k < i->n_channels; k++)
        idle = consumer_is_at_rest(i->channels[k].consumer);
    return idle;
}

void intake_tell_if_idle(struct intake *i)
{
    if (!i->draining || i->stats.unacked > 0)
        return;
    if (!is_idle(i)) {
        timer_in(i->rest, REST_EVERY);
        return;
    }
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_flush(i->channels[k].consumer);
    if (i->options.on_idle != NULL)
        i->options.on_idle(i->options.ctx);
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
        if (!being_added && !consumer_is_up(c) && !(paused_is_fine && consumer_is_paused(c)) &&
            intake_share(i, &i->channels[k]) > 0)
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
        .is_subscribing = !i->queue.off_limits && !i->channels[0].lost &&
                          first_not_consuming(i, true) == i->channels[0].consumer,
        .is_full = intake_is_full(i),
        .is_frozen = i->order.is_frozen,
        .is_off_limits = i->queue.off_limits,
        .expects_returns = i->expects_returns,
        .leaves_returns = intake_leaves_returns(i),
        .keeps_spent = i->kept_at != 0 && clock_now() - i->kept_at < MONO_S,
        .suspended = i->redeliveries.n_suspended,
        .is_lost = i->channels[0].lost,
        .is_idle = is_idle(i),
        .expects_more = intake_expects_more(i),
        .channels_up = intake_channels_up(i),
        .counted_bytes = intake_counted_bytes(i),
        .cannot_copy = i->copier != NULL && copier_problem(i->copier)[0] != '\0',
        .stuck_copies = i->copier != NULL ? copier_stuck(i->copier) : 0,
    };
    for (unsigned k = 0; k < i->n_channels; k++) {
        struct subscriptions_count one = consumer_subscription_bounds(i->channels[k].consumer);
        v.subscriptions.least += one.least;
        v.subscriptions.most += one.most;
        v.requeuing += consumer_requeuing(i->channels[k].consumer);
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
