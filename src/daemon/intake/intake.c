#include "daemon/intake/intake.h"

#include "daemon/intake/intake_internal.h"
#include "io/amqp/submitted.h"
#include "io/os/clock.h"

#include <assert.h>
#include <stdlib.h>

#define REST_EVERY (20 * MONO_MS)

/* ---- one delivery ---- */

static void stop_waiting(struct delivery *d)
{
    if (!d->waiting)
        return;
    d->waiting = false;
    list_remove(&d->link);
    intake_of(d)->stats.waiting--;
}

static void leave_hand(struct delivery *d)
{
    struct intake_stats *s = &intake_of(d)->stats;
    if (!d->in_hand)
        return;
    d->in_hand = false;
    s->in_hand--;
    s->in_hand_bytes -= message_bytes(&d->message);
}

void delivery_set_in_hand(struct delivery *d, bool in_hand)
{
    struct intake *i = intake_of(d);
    leave_hand(d);
    if (!in_hand)
        return;
    intake_untally(d);
    d->in_hand = true;
    i->stats.in_hand++;
    i->stats.in_hand_bytes += message_bytes(&d->message);
    intake_flow_taken(i);
}

void intake_forget(struct delivery *d)
{
    struct intake *i = intake_of(d);
    leave_hand(d);
    intake_untally(d);
    stop_waiting(d);
    if (d->awaits_redelivery && d->awaited != NULL)
        redelivery_remove(&i->redeliveries, d->awaited);
    i->stats.awaiting_redelivery = i->redeliveries.n - i->redeliveries.n_copied;
    i->stats.unacked--;
    *(d->aside ? &i->stats.aside_bytes : &i->stats.unacked_bytes) -= message_bytes(&d->message);
    message_free(&d->message);
}

bool intake_take_back(struct delivery *d)
{
    struct backend *b = intake_of(d)->options.backend;
    if (!d->waiting)
        return !d->copying && backend_keeps_deliveries(b) && b->ops->withdraw(b, d);
    stop_waiting(d);
    return true;
}

bool intake_is_idle(const struct intake *i)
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
    if (!intake_is_idle(i)) {
        struct timeval tv = mono_timeval(REST_EVERY);
        evtimer_add(i->rest, &tv);
        return;
    }
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_flush(i->channels[k].consumer);
    if (i->options.on_idle != NULL)
        i->options.on_idle(i->options.ctx);
}

static void on_rest(evutil_socket_t fd, short what, void *ctx)
{
    intake_tell_if_idle(ctx);
}

/* Sends one ack or nack. If memory is too short for that, RabbitMQ keeps the delivery unacked until
 * the channel closes and then redelivers it. The worst outcome is a duplicate. */
void intake_settle_id(struct intake_channel *c, struct delivery_id id, enum delivery_outcome how)
{
    struct intake *i = c->intake;
    int r = how == DELIVERY_ACK ? consumer_ack(c->consumer, id)
                                : consumer_nack(c->consumer, id, how == DELIVERY_REQUEUE);
    if (r != 0) {
        i->stats.stale++;
        return;
    }
    switch (how) {
    case DELIVERY_ACK: i->stats.acked++; break;
    case DELIVERY_DISCARD: i->stats.discarded++; break;
    case DELIVERY_REQUEUE: i->stats.requeued++; break;
    }
}

void intake_settle(struct delivery *d, enum delivery_outcome how)
{
    struct intake *i = intake_of(d);
    intake_flow_note_use(i);
    if (d->awaits_redelivery) {
        intake_keep_settlement(d, how);
    } else {
        intake_settle_id(d->channel, d->id, how);
        intake_forget(d);
    }
    intake_flow_freed(i);
    intake_tell_if_idle(i);
}

void delivery_settle(struct delivery *d, enum delivery_outcome how)
{
    if (how == DELIVERY_DISCARD && intake_of(d)->options.origin != NULL) {
        d->rejected = true;
        intake_send_home(d);
    } else if (how != DELIVERY_REQUEUE || !intake_spare_return(d)) {
        intake_settle(d, how);
    }
}

void delivery_set_aside(struct delivery *d)
{
    struct intake *i = intake_of(d);
    if (d->aside || i->stats.aside_bytes >= i->options.window_bytes)
        return;
    leave_hand(d);
    d->aside = true;
    i->stats.unacked_bytes -= message_bytes(&d->message);
    i->stats.aside_bytes += message_bytes(&d->message);
    intake_flow_freed(i);
}

/* ---- job ---- */

static struct text job_header(const void *message, const char *name,
                              char scratch[JOB_SCRATCH_BYTES])
{
    struct props props = message_props(message);
    struct header h;
    static_assert(JOB_SCRATCH_BYTES >= HEADER_SCRATCH_BYTES, "a number fits");
    if (!props_header(&props, text_of(name), &h))
        return (struct text){NULL, 0};
    return header_value(&h, scratch);
}

static bool job_next_header(const void *message, size_t *at, struct text *name, struct text *value)
{
    struct props props = message_props(message);
    struct header h;
    if (!props_header_next(&props, at, &h))
        return false;
    *name = h.name;
    *value = h.type == 'S' || h.type == 'x' ? h.value : (struct text){NULL, 0};
    return true;
}

struct job intake_job_of(const struct delivery *d)
{
    const struct message *m = &d->message;
    const struct intake_options *o = &intake_of(d)->options;
    struct props props = message_props(m);
    int64_t priority = props_number(&props, PROP_PRIORITY);
    return (struct job){
        .user_id = props_text(&props, PROP_USER_ID),
        .app_id = props_text(&props, PROP_APP_ID),
        .type = props_text(&props, PROP_TYPE),
        .exchange = message_exchange(m),
        .routing_key = submitted_is(&props) ? (struct text){NULL, 0} : message_routing_key(m),
        .queue = text_of(o->origin != NULL ? o->origin : o->queue),
        .work_queue = text_of(o->work_queue),
        .body = message_body(m),
        .has_priority = priority >= 0,
        .priority = priority >= 0 ? (uint8_t)priority : 0,
        .body_bytes = message_body(m).n,
        .message = m,
        .header = job_header,
        .next_header = job_next_header,
    };
}

static void wait_for_backend(struct delivery *d, bool first)
{
    struct intake *i = intake_of(d);
    d->waiting = true;
    i->stats.waiting++;
    if (first)
        list_push_front(&i->waiting, &d->link);
    else
        list_push_back(&i->waiting, &d->link);
}

void intake_enqueue(struct delivery *d)
{
    wait_for_backend(d, false);
}

void intake_enqueue_first(struct delivery *d)
{
    wait_for_backend(d, true);
}

/* Returns false if the job has to wait. */
static bool offer(struct intake *i, struct delivery *d, mono_t now)
{
    struct backend *b = i->options.backend;
    struct job job = intake_job_of(d);
    /* Read now, because submit may free a delivery that is not suspended. */
    bool suspended = delivery_is_suspended(d);
    enum intake_turn turn = i->options.divert != NULL && !d->rejected
                                ? i->options.divert(i->options.ctx, d, &job, now)
                                : INTAKE_SUBMIT;
    if (turn != INTAKE_SUBMIT)
        return turn == INTAKE_DIVERTED;
    if (b->ops->submit(b, d, &job, now) != 0)
        return false;
    if (suspended)
        b->ops->suspend(b, d);
    return true;
}

void intake_pump(struct intake *i)
{
    while (!list_empty(&i->waiting)) {
        struct delivery *d = LIST_ENTRY(list_first(&i->waiting), struct delivery, link);
        mono_t now = clock_now();
        stop_waiting(d);
        if (d->rejected && !d->misrouted) {
            delivery_settle(d, DELIVERY_DISCARD);
        } else if (delivery_is_expired(d, now)) {
            i->stats.expired++;
            delivery_expire(d);
        } else if (!offer(i, d, now)) {
            wait_for_backend(d, true);
            return;
        }
    }
}

static void on_room(void *ctx)
{
    intake_pump(ctx);
}

void intake_look(struct intake *i)
{
    bool silent = i->stats.received == i->received_before;
    i->received_before = i->stats.received;
    intake_delivery_count_look(i, silent);
    intake_flow_look(i, silent);
    intake_retry_homebound(i);
    intake_pump(i);
}

/* ---- the consumer's events ---- */

static void take(struct intake *i, struct delivery *d)
{
    struct intake_channel *c = d->channel;
    size_t bytes = message_bytes(&d->message);
    if (!intake_flow_admit(c, bytes, intake_must_take(i, d))) {
        i->stats.overflow++;
        intake_settle_id(c, d->id, DELIVERY_REQUEUE);
        message_free(&d->message);
        return;
    }
    i->stats.unacked++;
    i->stats.unacked_bytes += bytes;
    consumer_own(c->consumer, d->id, d, clock_now());
    if (intake_needs_copy(i, d) && intake_can_copy(i))
        intake_copy(d);
    else if (i->draining || intake_share(i, &i->channels[0]) == 0)
        delivery_settle(d, DELIVERY_REQUEUE);
    else
        intake_enqueue(d);
}

static void on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct intake_channel *c = ctx;
    struct intake *i = c->intake;
    struct delivery *d = intake_unwrap(i, m, redelivered);
    i->stats.received++;
    i->stats.redelivered += redelivered;
    d->channel = c;
    d->id = id;
    if (!intake_recognise(d))
        take(i, d);
    intake_flow_arrived(i);
    intake_pump(i);
}

static void on_up(void *ctx)
{
    struct intake_channel *c = ctx;
    c->subscribed_at = clock_now();
    if (c->lost)
        c->up_at = clock_now();
    c->lost = false;
}

/* Drops the channel's waiting deliveries, which RabbitMQ will redeliver. Deliveries that the
 * backend has taken are left to the backend. */
static void drop_stale(struct intake_channel *c)
{
    struct intake *i = c->intake;
    for (struct list *node = i->waiting.next, *next; node != &i->waiting; node = next) {
        struct delivery *d = LIST_ENTRY(node, struct delivery, link);
        next = node->next;
        if (d->channel != c)
            continue;
        i->stats.stale++;
        intake_forget(d);
    }
}

/* The channel's consumer is lost, so all of its delivery tags are invalid. */
static void on_down(void *ctx, const struct loss *why)
{
    struct intake_channel *c = ctx;
    struct intake *i = c->intake;
    i->stats.downs++;
    c->lost = true;
    if (intake_keeps(i)) {
        intake_keep_all(c);
    } else {
        drop_stale(c);
        i->options.backend->ops->drop_stale(i->options.backend);
    }
    intake_delivery_count_lost(i);
    intake_flow_lost(i);
    if (i->options.on_lost != NULL)
        i->options.on_lost(i->options.ctx, why);
    intake_tell_if_idle(i);
}

/* ---- life cycle ---- */

static int open_channels(struct intake *i, struct link *l)
{
    struct prefetch_layout layout = intake_all_channels(i);
    for (unsigned k = 0; k < i->n_channels; k++) {
        struct intake_channel *c = &i->channels[k];
        struct consumer_options consumer = {
            .queue = i->options.queue,
            .prefetch = k == 0 ? intake_widest_channel(i) : prefetch_window(&layout, k),
            .anchored = k == 0,
            .in_order = !intake_keeps(i),
            .room = offsetof(struct delivery, message),
            .on_delivery = on_delivery,
            .on_up = on_up,
            .on_down = on_down,
            .ctx = c,
        };
        int r = consumer_new(l, &consumer, &c->consumer);
        if (r < 0)
            return r;
    }
    return 0;
}

int intake_new(struct link *l, const struct intake_options *o, struct intake **out)
{
    struct intake *i = calloc(1, sizeof *i);
    if (i == NULL)
        return ERR_NOMEM;
    i->options = *o;
    list_init(&i->waiting);
    list_init(&i->homebound);
    i->n_channels = o->channels + (!intake_keeps(i)    ? 0
                                   : o->origin != NULL ? 1
                                                       : PREFETCH_WIDE_CHANNELS);
    i->channels = calloc(i->n_channels, sizeof *i->channels);
    for (unsigned k = 0; i->channels != NULL && k < i->n_channels; k++)
        i->channels[k].intake = i;
    i->rest = evtimer_new(link_base(l), on_rest, i);
    int r = i->channels != NULL && i->rest != NULL ? open_channels(i, l) : ERR_NOMEM;
    if (r == 0)
        r = intake_delivery_count_init(i, l);
    if (r == 0 && intake_keeps(i))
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
        intake_forget(LIST_ENTRY(list_first(&i->waiting), struct delivery, link));
    while (!list_empty(&i->homebound)) {
        struct delivery *d = LIST_ENTRY(list_first(&i->homebound), struct delivery, link);
        list_remove(&d->link);
        intake_forget(d);
    }
    copier_free(i->copier, intake_forget);
    intake_keep_fini(i);
    if (i->rest != NULL)
        event_free(i->rest);
    free(i->channels);
    free(i);
}

void intake_set_queue(struct intake *i, const struct intake_queue *queue)
{
    bool was_gradual = intake_starts_gradually(i), had_one = intake_uses_one_channel(i);
    i->queue = *queue;
    for (unsigned k = 0; k < i->n_channels; k++) {
        consumer_use_quorum_care(i->channels[k].consumer, queue->may_count);
        if (queue->single_active)
            consumer_expect_single_active(i->channels[k].consumer);
    }
    if (intake_starts_gradually(i) != was_gradual || intake_uses_one_channel(i) != had_one)
        intake_flow_start_over(i);
    intake_flow_fit(i);
}

/* A job that is close to its delivery limit and cannot be copied rejoins the list. So the loop
 * counts the jobs instead of running until the list is empty. */
void intake_give_back_waiting(struct intake *i)
{
    for (size_t left = i->stats.waiting; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(list_first(&i->waiting), struct delivery, link);
        stop_waiting(d);
        delivery_settle(d, DELIVERY_REQUEUE);
    }
}

size_t intake_purge(struct intake *i)
{
    size_t n = i->stats.waiting;
    for (size_t left = n; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(list_first(&i->waiting), struct delivery, link);
        stop_waiting(d);
        delivery_purge(d);
    }
    return n;
}

void intake_drain(struct intake *i)
{
    i->draining = true;
    intake_flow_stop(i);
    intake_give_back_waiting(i);
    intake_retry_homebound(i);
    intake_tell_if_idle(i);
}

bool intake_is_draining(const struct intake *i)
{
    return i->draining;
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

bool intake_is_up(const struct intake *i)
{
    return !i->queue.off_limits && first_not_consuming(i, true) == NULL;
}

int intake_subscriptions(const struct intake *i)
{
    int sum = 0;
    for (unsigned k = 0; k < i->n_channels; k++) {
        int n = consumer_subscriptions(i->channels[k].consumer);
        if (n < 0)
            return -1;
        sum += n;
    }
    return sum;
}

struct subscriptions_count intake_subscription_bounds(const struct intake *i)
{
    struct subscriptions_count sum = {0};
    for (unsigned k = 0; k < i->n_channels; k++) {
        struct subscriptions_count one = consumer_subscription_bounds(i->channels[k].consumer);
        sum.least += one.least;
        sum.most += one.most;
    }
    return sum;
}

unsigned intake_channels_up(const struct intake *i)
{
    unsigned n = 0;
    for (unsigned k = 0; k < i->n_channels; k++)
        n += consumer_is_up(i->channels[k].consumer);
    return n;
}

const char *intake_state_name(const struct intake *i)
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

const struct intake_stats *intake_stats(const struct intake *i)
{
    return &i->stats;
}
