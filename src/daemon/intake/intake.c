#include "daemon/intake/intake.h"

#include "daemon/intake/intake_internal.h"
#include "io/os/clock.h"

#include <assert.h>
#include <stdlib.h>

#define REST_EVERY (20 * MONO_MS)

/* ---- one delivery ---- */

static void stop_waiting(struct held *h)
{
    if (!h->waiting)
        return;
    h->waiting = false;
    list_remove(&h->link);
    intake_of(h)->stats.waiting--;
}

void intake_forget(struct held *h)
{
    struct intake *i = intake_of(h);
    stop_waiting(h);
    if (h->unbacked && h->awaited != NULL)
        unbacked_remove(&i->unbacked, h->awaited);
    i->stats.unbacked = i->unbacked.n - i->unbacked.n_copied;
    i->stats.held--;
    *(h->aside ? &i->stats.aside_bytes : &i->stats.held_bytes) -= message_bytes(&h->message);
    message_free(&h->message);
}

bool intake_take_back(struct held *h)
{
    const struct intake_sink *sink = &intake_of(h)->options.sink;
    if (!h->waiting)
        return !h->copying && sink->withdraw != NULL && sink->withdraw(sink->ctx, h);
    stop_waiting(h);
    return true;
}

void intake_tell_if_idle(struct intake *i)
{
    bool at_rest = true;
    if (!i->draining || i->stats.held > 0)
        return;
    for (unsigned k = 0; k < i->options.channels; k++)
        at_rest = at_rest && consumer_is_at_rest(i->channels[k].consumer);
    if (!at_rest) {
        struct timeval tv = mono_timeval(REST_EVERY);
        evtimer_add(i->rest, &tv);
        return;
    }
    for (unsigned k = 0; k < i->options.channels; k++)
        consumer_flush(i->channels[k].consumer);
    if (i->options.on_idle != NULL)
        i->options.on_idle(i->options.ctx);
}

static void on_rest(evutil_socket_t fd, short what, void *ctx)
{
    intake_tell_if_idle(ctx);
}

/* Sends one settlement. Short of memory it cannot be sent: the delivery then stays with RabbitMQ as
 * unsettled until the channel goes, and is delivered again: a duplicate at worst. */
void intake_settle_id(struct intake_channel *c, struct delivery_id id, enum held_settlement how)
{
    struct intake *i = c->intake;
    int r = how == HELD_ACK ? consumer_ack(c->consumer, id)
                            : consumer_nack(c->consumer, id, how == HELD_REQUEUE);
    if (r != 0) {
        i->stats.stale++;
        return;
    }
    switch (how) {
    case HELD_ACK: i->stats.acked++; break;
    case HELD_DISCARD: i->stats.discarded++; break;
    case HELD_REQUEUE: i->stats.requeued++; break;
    }
}

void intake_settle(struct held *h, enum held_settlement how)
{
    struct intake *i = intake_of(h);
    intake_flow_note_use(i);
    if (h->unbacked) {
        intake_keep_settlement(h, how);
    } else {
        intake_settle_id(h->channel, h->id, how);
        intake_forget(h);
    }
    intake_flow_freed(i);
    intake_tell_if_idle(i);
}

void held_settle(struct held *h, enum held_settlement how)
{
    if (how != HELD_REQUEUE || !intake_spare_return(h))
        intake_settle(h, how);
}

void held_set_aside(struct held *h)
{
    struct intake *i = intake_of(h);
    if (h->aside || i->stats.aside_bytes >= i->options.window_bytes)
        return;
    h->aside = true;
    i->stats.held_bytes -= message_bytes(&h->message);
    i->stats.aside_bytes += message_bytes(&h->message);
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

static struct job job_of(const struct message *m)
{
    struct props props = message_props(m);
    int64_t priority = props_number(&props, PROP_PRIORITY);
    return (struct job){
        .user_id = props_text(&props, PROP_USER_ID),
        .app_id = props_text(&props, PROP_APP_ID),
        .type = props_text(&props, PROP_TYPE),
        .has_priority = priority >= 0,
        .priority = priority >= 0 ? (uint8_t)priority : 0,
        .body_bytes = message_body(m).n,
        .message = m,
        .header = job_header,
    };
}

static void wait_for_sink(struct held *h, bool first)
{
    struct intake *i = intake_of(h);
    h->waiting = true;
    i->stats.waiting++;
    if (first)
        list_push_front(&i->waiting, &h->link);
    else
        list_push_back(&i->waiting, &h->link);
}

void intake_enqueue(struct held *h)
{
    wait_for_sink(h, false);
}

void intake_pump(struct intake *i)
{
    const struct intake_sink *sink = &i->options.sink;
    while (!list_empty(&i->waiting)) {
        struct held *h = LIST_ENTRY(list_first(&i->waiting), struct held, link);
        struct job job = job_of(&h->message);
        mono_t now = clock_now();
        bool held_back = intake_is_held_back(h); /* what is not may be gone after submit */
        stop_waiting(h);
        if (held_is_expired(h, now)) {
            i->stats.expired++;
            held_expire(h);
        } else if (sink->submit(sink->ctx, h, &job, now) != 0) {
            wait_for_sink(h, true);
            return;
        } else if (held_back) {
            sink->hold(sink->ctx, h);
        }
    }
}

void intake_look(struct intake *i)
{
    bool silent = i->stats.received == i->received_before;
    i->received_before = i->stats.received;
    intake_wear_look(i, silent);
    intake_flow_look(i, silent);
    intake_pump(i);
}

/* ---- the consumer's events ---- */

static void take(struct intake *i, struct held *h)
{
    struct intake_channel *c = h->channel;
    size_t bytes = message_bytes(&h->message);
    if (!intake_flow_admit(c, bytes, intake_must_take(i, h))) {
        i->stats.overflow++;
        intake_settle_id(c, h->id, HELD_REQUEUE);
        message_free(&h->message);
        return;
    }
    i->stats.held++;
    i->stats.held_bytes += bytes;
    consumer_own(c->consumer, h->id, h, clock_now());
    if (intake_needs_copy(i, h) && intake_can_copy(i))
        intake_copy(h);
    else if (i->draining || intake_share(i, &i->channels[0]) == 0)
        held_settle(h, HELD_REQUEUE);
    else
        intake_enqueue(h);
}

static void on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct intake_channel *c = ctx;
    struct intake *i = c->intake;
    struct held *h = intake_unwrap(i, m, redelivered);
    i->stats.received++;
    i->stats.redelivered += redelivered;
    h->channel = c;
    h->id = id;
    if (!intake_recognise(h))
        take(i, h);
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

/* What waits is dropped and awaited again; what the sink owns finishes there. */
static void drop_stale(struct intake_channel *c)
{
    struct intake *i = c->intake;
    for (struct list *node = i->waiting.next, *next; node != &i->waiting; node = next) {
        struct held *h = LIST_ENTRY(node, struct held, link);
        next = node->next;
        if (h->channel != c)
            continue;
        i->stats.stale++;
        intake_forget(h);
    }
}

/* RabbitMQ knows none of the channel's deliveries any more. */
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
        if (i->options.on_lost != NULL)
            i->options.on_lost(i->options.ctx);
    }
    intake_flow_lost(i);
    intake_tell_if_idle(i);
}

/* ---- life ---- */

static int open_channels(struct intake *i, struct link *l)
{
    for (unsigned k = 0; k < i->options.channels; k++) {
        struct intake_channel *c = &i->channels[k];
        struct consumer_options consumer = {
            .queue = i->options.queue,
            .prefetch = k == 0 ? intake_widest_channel(&i->options) : i->options.window,
            .anchored = k == 0,
            .in_order = !intake_keeps(i),
            .room = offsetof(struct held, message),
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
    i->channels = calloc(o->channels, sizeof *i->channels);
    for (unsigned k = 0; i->channels != NULL && k < o->channels; k++)
        i->channels[k].intake = i;
    i->rest = evtimer_new(link_base(l), on_rest, i);
    int r = i->channels != NULL && i->rest != NULL ? open_channels(i, l) : ERR_NOMEM;
    if (r == 0)
        r = intake_wear_init(i);
    if (r == 0 && intake_keeps(i))
        r = intake_keep_init(i, l);
    if (r < 0) {
        intake_free(i);
        return r;
    }
    intake_flow_init(i);
    *out = i;
    return 0;
}

void intake_free(struct intake *i)
{
    if (i == NULL)
        return;
    for (unsigned k = 0; i->channels != NULL && k < i->options.channels; k++)
        consumer_free(i->channels[k].consumer);
    while (!list_empty(&i->waiting))
        intake_forget(LIST_ENTRY(list_first(&i->waiting), struct held, link));
    republisher_free(i->republisher, intake_forget);
    intake_keep_fini(i);
    if (i->rest != NULL)
        event_free(i->rest);
    free(i->channels);
    free(i);
}

void intake_set_queue(struct intake *i, const struct intake_queue *queue)
{
    bool was_gradual = intake_starts_gradually(i), counted = i->queue.may_count;
    i->queue = *queue;
    for (unsigned k = 0; k < i->options.channels; k++) {
        consumer_use_quorum_care(i->channels[k].consumer, queue->may_count);
        if (queue->single_active)
            consumer_expect_single_active(i->channels[k].consumer);
    }
    if (intake_starts_gradually(i) != was_gradual || queue->may_count != counted)
        intake_flow_start_over(i);
}

/* A worn job that cannot be copied joins the list again, so the loop counts. */
void intake_give_back_waiting(struct intake *i)
{
    for (size_t left = i->stats.waiting; left > 0; left--) {
        struct held *h = LIST_ENTRY(list_first(&i->waiting), struct held, link);
        stop_waiting(h);
        held_settle(h, HELD_REQUEUE);
    }
}

void intake_drain(struct intake *i)
{
    i->draining = true;
    intake_flow_stop(i);
    intake_give_back_waiting(i);
    intake_tell_if_idle(i);
}

/* NULL when all consume that should. */
static const struct consumer *odd_one(const struct intake *i, bool paused_is_fine)
{
    for (unsigned k = 0; k < i->options.channels; k++) {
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
    return odd_one(i, true) == NULL;
}

int intake_subscriptions(const struct intake *i)
{
    int sum = 0;
    for (unsigned k = 0; k < i->options.channels; k++) {
        int n = consumer_subscriptions(i->channels[k].consumer);
        if (n < 0)
            return -1;
        sum += n;
    }
    return sum;
}

unsigned intake_channels_up(const struct intake *i)
{
    unsigned n = 0;
    for (unsigned k = 0; k < i->options.channels; k++)
        n += consumer_is_up(i->channels[k].consumer);
    return n;
}

const char *intake_state_name(const struct intake *i)
{
    const struct consumer *odd = odd_one(i, false);
    if (i->draining)
        return "draining";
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
