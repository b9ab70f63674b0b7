#include "io/amqp/consumer.h"

#include "base/err.h"
#include "io/amqp/conn.h"
#include "io/amqp/consumer_internal.h"
#include "io/os/clock.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Acks may wait for an eighth of the prefetch: both sides pay per frame and per packet, and the
 * broker would otherwise deliver, and we forward, a handful at a time. */
enum { ACK_PART = 8 };

/* With `in_order`: how long acks wait for older ones when none of these come. RabbitMQ confirms
 * each priority by itself, some milliseconds apart. */
#define OLDER_LIMIT (20 * MONO_MS)

/* With quorum care, each STEP sends this many single requeues, or one nack for as many and a part of the others. */
enum { REQUEUES_PER_STEP = 8, REQUEUE_PART = 16 };

/* Off the link and the loop, at once: the owner may free the link next, while the memory here waits
 * for the stack. */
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

void consumer_leave(struct consumer *c)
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
    if (!c->down_told && c->o.on_down != NULL) {
        c->down_told = true;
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
    /* With the link gone its next up starts it; the timer does no harm then. */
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

void consumer_requeue_all(struct consumer *c)
{
    amqp_basic_nack_t all = {.multiple = true, .requeue = true};
    consumer_note_activity(c);
    if (channel_send(c->ch, AMQP_BASIC_NACK_METHOD, &all) < 0)
        consumer_end_here(c, LOSS_NOMEM, "a requeue found no memory");
}

void consumer_end_here(struct consumer *c, enum loss_kind kind, const char *text)
{
    struct loss why = {.kind = kind};
    snprintf(why.text, sizeof why.text, "%s", text);
    if (c->ch != NULL)
        channel_abort(c->ch, &why);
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
            c->older_until = 0; /* older ones have come: the wait begins anew */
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
    (void)fd;
    (void)what;
    life_enter(&c->life);
    if (c->vacating && c->subs.n == 0) {
        close_channel(c);
        c->down_told = false; /* a refusal would show that it was no timeout */
    }
    if (c->ch == NULL)
        open_channel(c);
    else if (link_is_blocked(c->link)) /* RabbitMQ does not read what has published */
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
    /* The channel has told already; the next up starts it again. */
    struct consumer *c = CONTAINER_OF(u, struct consumer, user);
    (void)why;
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
    /* An attempt that was due meanwhile has been let pass. */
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

void consumer_unstall(struct consumer *c)
{
    if (c->subs.n > 0)
        subscriptions_note_silence(&c->subs, settle_unacked_of(&c->settle, c->subs.v[0].serial));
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
