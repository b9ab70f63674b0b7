/*
 * The owner only states what it wants: a prefetch, a pause, a verdict for each delivery. Verdicts are sent when the
 * channel is flushed, and consumer_adjust() compares the subscriptions with the wanted prefetch after every change.
 * So the owner may change its mind while RabbitMQ has not answered yet, and a new channel reaches the wanted state
 * by the same code.
 *
 * The *quorum care* of consumer.h works around deliveries that cross a cancel. RabbitMQ's channel returns them to
 * the queue without showing them to the client, which marks them and, up to 4.2, costs them a delivery. No delivery
 * can be in flight to a subscription whose prefetch is full, and hardly one to a subscription that has been quiet,
 * so a cancel waits for either. Settlements wait for the cancel, because they would make room again. See
 * `a_quorum_queue_marks_what_crosses_a_cancel` in the suite `peer` (RabbitMQ 3.10 to 4.3).
 */
#include "io/amqp/consumer.h"

#include "base/err.h"
#include "io/amqp/conn.h"
#include "io/os/clock.h"
#include "base/num.h"
#include "io/amqp/backoff.h"
#include "io/amqp/channel.h"
#include "io/amqp/life.h"
#include "io/amqp/subscriptions.h"
#include "io/os/timer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Acks may wait until they make up an eighth of the prefetch. Both sides pay for each frame and packet, and RabbitMQ
 * would otherwise deliver only a handful of messages at a time. */
enum { ACK_PART = 8 };

/* With `in_order`: how long acks wait for older ones when none of these come. RabbitMQ confirms
 * each priority by itself, some milliseconds apart. */
#define OLDER_LIMIT (20 * MONO_MS)

/* With quorum care, each STEP sends this many single requeues, or one nack for as many and a part of the others. */
enum { REQUEUES_PER_STEP = 8, REQUEUE_PART = 16 };

/* For the answers to channel.open, basic.qos and basic.consume, or to basic.cancel. */
#define ANSWER_LIMIT (30 * MONO_S)

/* With quorum care: a subscription is quiet when no delivery, settlement or subscription has passed for
 * QUIET_FOR. A steady trickle never is, so it is cancelled after QUIET_LIMIT in any case; the messages
 * of a trickle have not been returned before. */
#define QUIET_FOR   (100 * MONO_MS)
#define QUIET_LIMIT (500 * MONO_MS)

/* How often the cancels and requeues that wait are checked. */
#define STEP (20 * MONO_MS)

struct consumer {
    struct link_user user;
    struct life life;
    struct link *link;
    struct consumer_options o; /* texts are copied below */
    uint16_t prefetch;         /* wanted unless paused, at most o.prefetch */
    char queue[256];
    struct channel *ch; /* NULL: down */
    struct subscriptions subs;
    struct settle settle;
    unsigned n_calls;     /* subscriptions and cancels that RabbitMQ has not answered */
    uint32_t n_cancelled; /* at most so many cancelled subscriptions have unacked deliveries */
    mono_t older_until;   /* acks wait for older ones; 0: none does */
    mono_t active_at;     /* with quorum care: the latest delivery, settlement or subscription */
    mono_t surplus_since; /* a subscription has waited to be cancelled since; 0: none waits */
    struct backoff backoff;
    struct event *timer; /* down: the next attempt; else the limit of the answers */
    struct event *step;  /* checks the cancels and requeues that wait */
    bool want_paused, down_told, refusal_told;
    bool up_said; /* since it was down: a full window pauses and resumes it many times a second */
    bool quorum_care;
    bool
        vacating; /* the owner has been told on_down, but the channel is still open; see on_cancel */
    bool minimal; /* see consumer_delivery_is_minimal */
};

/* Leaves the link and the loop at once, because the owner may free the link next. The memory stays until the
 * callbacks on the stack have returned. */
static void shut(struct consumer *c)
{
    link_leave(&c->user);
    channel_free(c->ch);
    c->ch = NULL;
    timer_free(c->timer);
    timer_free(c->step);
    c->timer = c->step = NULL;
}

static void release(struct consumer *c)
{
    settle_fini(&c->settle);
    free(c);
}

/* Pairs with life_enter, and frees the consumer if its owner did so meanwhile. */
static void consumer_leave(struct consumer *c)
{
    if (life_leave(&c->life))
        release(c);
}

void consumer_free(struct consumer *c)
{
    if (c == NULL)
        return;
    consumer_flush(c);
    shut(c);
    if (life_end(&c->life))
        release(c);
}

static void consumer_note_activity(struct consumer *c)
{
    if (c->quorum_care)
        c->active_at = clock_now();
}

/* Gives the channel up. on_down follows from the loop. */
static void consumer_end_here(struct consumer *c, enum loss_kind kind, const char *text)
{
    struct loss why = {.kind = kind};
    snprintf(why.text, sizeof why.text, "%s", text);
    if (c->ch != NULL)
        channel_abort(c->ch, &why);
}

/* Requeues all that RabbitMQ has delivered on the channel, whether it has arrived or not. */
static void consumer_requeue_all(struct consumer *c)
{
    amqp_basic_nack_t all = {.multiple = true, .requeue = true};
    consumer_note_activity(c);
    if (channel_send(c->ch, AMQP_BASIC_NACK_METHOD, &all) < 0)
        consumer_end_here(c, LOSS_NOMEM, "a requeue found no memory");
}

/* Subscribing and cancelling as subscriptions.c plans it, and receiving. */

static uint16_t wanted_prefetch(const struct consumer *c)
{
    return c->want_paused || c->vacating ? 0 : c->prefetch;
}

static void consumer_step_soon(struct consumer *c)
{
    if (!evtimer_pending(c->step, NULL))
        timer_in(c->step, STEP);
}

static amqp_bytes_t tag_of(const struct subscription *sub, char out[32])
{
    snprintf(out, 32, CONSUMER_TAG_PREFIX "%u", sub->serial);
    return lib_string(out);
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
    c->down_told = c->refusal_told = false;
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

/* RabbitMQ fixes a subscription's prefetch at basic.consume, so each one gets a basic.qos of its own. See
 * `a_new_subscription_gets_its_whole_prefetch` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
static int subscribe(struct consumer *c, const struct subscription *sub)
{
    char tag[32];
    amqp_basic_qos_t qos = {.prefetch_count = sub->prefetch};
    amqp_table_entry_t priority = {
        .key = lib_string("x-priority"),
        .value = {.kind = AMQP_FIELD_KIND_I32, .value.i32 = c->o.priority}};
    amqp_basic_consume_t consume = {
        .queue = lib_string(c->queue),
        .consumer_tag = tag_of(sub, tag),
        .arguments = {.num_entries = c->o.priority != 0, .entries = &priority},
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

/* A subscription is being cancelled, or waits to be. Settlements wait meanwhile. */
static bool consumer_is_cancelling(const struct consumer *c)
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

static uint32_t count_cancelled_with_orphans(const struct consumer *c)
{
    uint32_t n = settle_unacked_sources(&c->settle);
    for (unsigned i = 0; i < c->subs.n && n > 0; i++)
        n -= settle_unacked_of(&c->settle, c->subs.v[i].serial) > 0;
    return n;
}

/* A quorum queue counts a cancelled subscription as a consumer while it has unacked deliveries. See
 * `a_quorum_queue_counts_whoever_has_unacked_jobs` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
uint32_t consumer_counted(struct consumer *c)
{
    uint32_t n = c->n_cancelled > 0 && c->quorum_care ? count_cancelled_with_orphans(c) : 0;
    if (n < c->n_cancelled && !c->vacating)
        c->n_cancelled = n;
    return subscriptions_count(&c->subs).most + c->n_cancelled;
}

/* Subscribes and cancels until the subscriptions add up to the wanted prefetch. */
static void consumer_adjust(struct consumer *c, bool any_room)
{
    if (c->ch == NULL || subscriptions_match(&c->subs, wanted_prefetch(c)))
        return;
    c->subs.quota = link_consumer_quota(c->link);
    struct subscriptions_goal goal = {wanted_prefetch(c), count_orphans(c), any_room};
    const struct subscription *added = subscriptions_plan(&c->subs, &goal);
    if ((added != NULL && subscribe(c, added) < 0) || cancel_surplus(c) < 0)
        consumer_end_here(c, LOSS_NOMEM, "changing the prefetch");
}

static void consumer_on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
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

/* Ends. */

static void close_channel(struct consumer *c)
{
    channel_free(c->ch);
    c->ch = NULL;
    subscriptions_clear(&c->subs);
    c->n_calls = c->n_cancelled = 0;
    c->surplus_since = 0;
    c->vacating = false;
}

/* Everything that came on this channel is over; tells the owner once. */
static void tell_down(struct consumer *c, const struct loss *why, mono_t retry_in)
{
    char words[320];
    c->up_said = false;
    loss_format(why, words, sizeof words);
    log_event(link_log(c->link), loss_level(why), "consumer.down",
              "queue=%s retry_ms=%.0f reason=" LOG_Q, c->queue, mono_to_ms(retry_in), words);
    bool is_refusal = loss_is_refusal(why);
    if (!(is_refusal ? c->refusal_told : c->down_told) && c->o.on_down != NULL) {
        c->down_told = true;
        c->refusal_told = is_refusal;
        c->o.on_down(c->o.ctx, why);
    }
    settle_reset(&c->settle);
    c->older_until = 0;
}

/* A consumer timeout needs no pause. Jobs would wait for it, and the queue could be replaced unnoticed meanwhile. */
static void go_down(struct consumer *c, const struct loss *why)
{
    close_channel(c);
    mono_t delay =
        loss_is_timeout(why) ? 0 : backoff_down(&c->backoff, clock_now(), link_jitter(c->link));
    /* If the link is down, on_link_up opens the channel, and the timer does nothing. */
    timer_in(c->timer, delay);
    tell_down(c, why, delay);
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct consumer *c = ctx;
    struct loss aged = *why;
    aged.unacked_for = settle_longest_unacked(&c->settle, clock_now());
    life_enter(&c->life);
    go_down(c, &aged);
    consumer_leave(c);
}

/*
 * RabbitMQ 4.3 cancels a consumer that has timed out. Closing the channel would then count a delivery against all of its
 * jobs, but a nack does not. So the channel is *vacated* first, and whatever still arrives on it is ignored:
 *
 *   1. Everything is requeued. A delivery that timed out after its subscription was cancelled would close the channel.
 *   2. The subscriptions are cancelled, once they are quiet.
 *   3. What they have received meanwhile is requeued, and after a quiet moment a new channel takes over.
 *
 * See `a_timeout_that_nobody_has_announced_frees_the_job` in tests/system/rules.
 */
static void on_cancel(void *ctx)
{
    struct consumer *c = ctx;
    struct loss why = {.kind = LOSS_CANCEL,
                       .unacked_for = settle_longest_unacked(&c->settle, clock_now())};
    bool may_be_timeout = server_version_at_least(link_server_version(c->link), 4, 3);
    if (c->vacating)
        return;
    snprintf(why.text, sizeof why.text, "queue '%.180s' was deleted or moved%s", c->queue,
             may_be_timeout ? ", or its consumer timeout has passed" : "");
    life_enter(&c->life);
    if (may_be_timeout && c->quorum_care) {
        consumer_flush(c);
        consumer_requeue_all(c);
        c->vacating = true;
        c->surplus_since = 0;
        consumer_adjust(c, false);
        tell_down(c, &why, 2 * QUIET_FOR);
    } else {
        go_down(c, &why);
    }
    consumer_leave(c);
}

/* Settling. */

static int send_settlement(struct consumer *c, const struct settle_frame *f)
{
    consumer_note_activity(c);
    if (f->verdict == SETTLE_ACK) {
        amqp_basic_ack_t ack = {.delivery_tag = f->tag, .multiple = f->multiple};
        return channel_send(c->ch, AMQP_BASIC_ACK_METHOD, &ack);
    }
    if (f->verdict == SETTLE_REJECT) {
        amqp_basic_reject_t reject = {.delivery_tag = f->tag, .requeue = true};
        return channel_send(c->ch, AMQP_BASIC_REJECT_METHOD, &reject);
    }
    amqp_basic_nack_t nack = {
        .delivery_tag = f->tag, .multiple = f->multiple, .requeue = f->verdict == SETTLE_REQUEUE};
    return channel_send(c->ch, AMQP_BASIC_NACK_METHOD, &nack);
}

static void send_gathered(struct consumer *c, bool all)
{
    struct settle_frame f;
    if (c->ch == NULL || !channel_is_open(c->ch))
        return;
    while (settle_next(&c->settle, all, &f) == 1) {
        if (f.multiple)
            c->older_until = 0; /* older ones have come: the wait begins again */
        if (send_settlement(c, &f) < 0) {
            consumer_end_here(c, LOSS_NOMEM, "an ack found no memory");
            return;
        }
    }
}

/* Sends deferred requeues: one nack for at most `batch` of the oldest deliveries, or else at most `singles` others. */
static void send_requeues(struct consumer *c, uint32_t batch, uint32_t singles)
{
    struct settle_frame f = {0};
    if (c->settle.n_deferred == 0 || c->ch == NULL || !channel_is_open(c->ch))
        return;
    send_gathered(c, true);
    while (c->settle.n_done == 0 && !f.multiple &&
           settle_next_requeue(&c->settle, batch, singles > 0, &f) == 1) {
        singles -= !f.multiple;
        if (send_settlement(c, &f) < 0) {
            consumer_end_here(c, LOSS_NOMEM, "a requeue found no memory");
            return;
        }
    }
    if (c->settle.n_deferred > 0)
        consumer_step_soon(c);
}

/* True when what is gathered should not wait for more. */
static bool is_urgent(const struct consumer *c)
{
    return (c->quorum_care && !c->o.in_order) || c->settle.urgent ||
           c->settle.n_done >= c->prefetch / ACK_PART;
}

/* Whether the acks that are left go on waiting for older ones. Not when they are most of the
 * prefetch: RabbitMQ must have credit to deliver. */
static bool waits_for_older(struct consumer *c)
{
    mono_t now = clock_now();
    if (c->older_until == 0)
        c->older_until = now + OLDER_LIMIT;
    return now < c->older_until && c->settle.n_done < 3u * c->prefetch / 4 &&
           channel_put_off(c->ch, true);
}

static void send_due(struct consumer *c)
{
    if (c->o.in_order)
        send_gathered(c, false);
    if (c->o.in_order && c->settle.n_done > 0 && waits_for_older(c))
        return;
    c->older_until = 0;
    send_gathered(c, true);
}

/* Between the steps only a few requeues leave, such as a worker's. */
static void send_and_adjust(struct consumer *c, bool is_step)
{
    uint32_t n = c->settle.n_deferred;
    if (!consumer_is_cancelling(c)) {
        if (c->settle.n_done > 0 && (is_urgent(c) || !channel_put_off(c->ch, false)))
            send_due(c);
        if (is_step)
            send_requeues(c, REQUEUES_PER_STEP + n / REQUEUE_PART, REQUEUES_PER_STEP);
        else
            send_requeues(c, n <= REQUEUES_PER_STEP ? n : 0, 0);
    }
    consumer_adjust(c, false);
}

static void on_flush(void *ctx)
{
    struct consumer *c = ctx;
    if (conn_is_closing(channel_conn(c->ch)))
        consumer_flush(c);
    else
        send_and_adjust(c, false);
}

static void on_step(evutil_socket_t fd, short what, void *ctx)
{
    struct consumer *c = ctx;
    if (c->ch != NULL && channel_is_open(c->ch))
        send_and_adjust(c, true);
    else if (c->ch != NULL && c->surplus_since != 0)
        consumer_step_soon(c);
}

static void open_channel(struct consumer *c)
{
    struct conn *conn = link_conn(c->link);
    if (conn == NULL || c->ch != NULL || c->want_paused)
        return;
    struct channel_options options = {
        .max_message_bytes = (uint64_t)c->o.max_message_bytes,
        .cut_larger = c->o.cut_larger,
        .room = c->o.room,
        .on_closed = on_closed,
        .on_delivery = consumer_on_delivery,
        .on_cancel = on_cancel,
        .on_flush = on_flush,
        .ctx = c,
    };
    int r = channel_new(conn, &options, &c->ch);
    if (r < 0) {
        struct loss why = channel_refusal(conn, r);
        go_down(c, &why);
        return;
    }
    consumer_adjust(c, false);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
    struct consumer *c = arg;
    life_enter(&c->life);
    if (c->vacating && c->subs.n == 0) {
        close_channel(c);
        c->down_told = false; /* a refusal would show that it was no timeout */
    }
    if (c->ch == NULL)
        open_channel(c);
    else if (link_is_blocked(c->link)) /* RabbitMQ reads nothing during an alarm */
        timer_in(c->timer, ANSWER_LIMIT);
    else
        consumer_end_here(c, LOSS_TIMEOUT, "opening or pausing the consumer");
    consumer_leave(c);
}

static void on_link_up(struct link_user *u)
{
    struct consumer *c = CONTAINER_OF(u, struct consumer, user);
    life_enter(&c->life);
    open_channel(c);
    consumer_leave(c);
}

static void on_link_down(struct link_user *u, const struct loss *why)
{
    /* on_closed has told the owner already, and on_link_up will open a new channel. */
    struct consumer *c = CONTAINER_OF(u, struct consumer, user);
    evtimer_del(c->timer);
}

/* For the owner. */

int consumer_new(struct link *l, const struct consumer_options *options, struct consumer **out)
{
    if (options->queue == NULL || options->queue[0] == '\0' || options->prefetch == 0 ||
        strlen(options->queue) > 255)
        return ERR_INVALID;
    struct consumer *c = calloc(1, sizeof *c);
    if (c == NULL)
        return ERR_NOMEM;
    list_init(&c->user.node);
    c->user.on_up = on_link_up;
    c->user.on_down = on_link_down;
    c->link = l;
    c->o = *options;
    c->prefetch = c->subs.most = options->prefetch;
    c->subs.anchored = options->anchored;
    if (c->o.max_message_bytes <= 0)
        c->o.max_message_bytes = INT64_C(512) << 20;
    backoff_init(&c->backoff, options->backoff_min_for > 0 ? options->backoff_min_for : MONO_S,
                 30 * MONO_S);
    snprintf(c->queue, sizeof c->queue, "%s", options->queue);
    c->timer = timer_new(link_base(l), on_timer, c);
    c->step = timer_new(link_base(l), on_step, c);
    settle_init(&c->settle, subscriptions_capacity(options->prefetch));
    if (c->timer == NULL || c->step == NULL) {
        consumer_free(c);
        return ERR_NOMEM;
    }
    link_join(l, &c->user);
    *out = c;
    return 0;
}

bool consumer_holds(const struct consumer *c, struct delivery_id id)
{
    return c->ch != NULL && !c->vacating && settle_holds(&c->settle, id);
}

void consumer_own(struct consumer *c, struct delivery_id id, void *owner, mono_t since)
{
    settle_own(&c->settle, id, owner, since);
}

void consumer_each(struct consumer *c, bool (*each)(void *ctx, void *owner, mono_t since),
                   void *ctx)
{
    settle_each(&c->settle, each, ctx);
}

static int settle(struct consumer *c, struct delivery_id id, enum settle_verdict verdict)
{
    if (!consumer_holds(c, id))
        return CONSUMER_STALE;
    bool deferred = verdict == SETTLE_REQUEUE && c->quorum_care;
    if ((deferred ? settle_defer_requeue(&c->settle, id)
                  : settle_decide(&c->settle, id, verdict)) != 0)
        return CONSUMER_STALE;
    channel_want_flush(c->ch);
    return 0;
}

int consumer_ack(struct consumer *c, struct delivery_id id)
{
    return settle(c, id, SETTLE_ACK);
}

int consumer_nack(struct consumer *c, struct delivery_id id, bool requeue)
{
    return settle(c, id, requeue ? SETTLE_REQUEUE : SETTLE_NACK);
}

int consumer_reject(struct consumer *c, struct delivery_id id)
{
    return settle(c, id, SETTLE_REJECT);
}

void consumer_flush(struct consumer *c)
{
    c->older_until = 0;
    send_gathered(c, true);
    send_requeues(c, UINT32_MAX,
                  0); /* the others go back when the channel closes, or with the next steps */
}

void consumer_pause(struct consumer *c)
{
    c->want_paused = true;
    consumer_adjust(c, false);
}

void consumer_resume(struct consumer *c)
{
    c->want_paused = false;
    /* open_channel has skipped any attempt that was due during the pause. */
    if (c->ch == NULL && !evtimer_pending(c->timer, NULL))
        timer_in(c->timer, 0);
    consumer_adjust(c, false);
}

void consumer_drop_channel(struct consumer *c, const char *why)
{
    consumer_end_here(c, LOSS_TIMEOUT, why);
}

void consumer_set_prefetch(struct consumer *c, uint16_t n)
{
    assert(n >= 1 && n <= c->o.prefetch);
    c->prefetch = n;
    consumer_adjust(c, false);
}

void consumer_unstall(struct consumer *c, bool may_be_shut_out)
{
    if (c->subs.n > 0)
        subscriptions_note_silence(&c->subs, settle_unacked_of(&c->settle, c->subs.v[0].serial),
                                   may_be_shut_out);
    consumer_adjust(c, true);
}

void consumer_expect_single_active(struct consumer *c)
{
    c->subs.single_active = c->subs.n > 0;
}

void consumer_use_quorum_care(struct consumer *c, bool on)
{
    c->quorum_care = on;
}

bool consumer_delivery_is_minimal(const struct consumer *c)
{
    return c->minimal;
}

uint32_t consumer_unsettled(const struct consumer *c)
{
    return c->ch != NULL ? c->settle.n_held : 0;
}

struct subscriptions_count consumer_subscription_bounds(const struct consumer *c)
{
    return subscriptions_count(&c->subs);
}

uint32_t consumer_requeuing(const struct consumer *c)
{
    return c->ch != NULL ? c->settle.n_deferred : 0;
}

bool consumer_is_at_rest(const struct consumer *c)
{
    if (c->ch == NULL || !c->quorum_care)
        return true;
    return c->subs.n == 0 && settle_unacked(&c->settle) == c->settle.n_held &&
           clock_now() - c->active_at >= QUIET_FOR;
}

bool consumer_is_up(const struct consumer *c)
{
    return subscriptions_are_up(&c->subs);
}

bool consumer_is_paused(const struct consumer *c)
{
    return c->ch != NULL && !consumer_is_up(c) && c->up_said;
}

const char *consumer_state_name(const struct consumer *c)
{
    if (c->ch == NULL)
        return "down";
    if (consumer_is_up(c))
        return "consuming";
    if (c->subs.n == 0)
        return "paused";
    return c->subs.v[c->subs.n - 1].surplus ? "pausing" : "opening";
}
