/*
 * Keeps Harbinger's own returns from using up a job's deliveries.
 *
 * A quorum queue drops a message when a return raises its delivery count above the limit. The limit may
 * come from a policy, which AMQP does not show, so it is assumed to be 3 unless a smaller one is known. A
 * job is "worn" when it has fewer than two returns left. The intake replaces a worn job by a fresh copy
 * as soon as it arrives, and does not requeue it. So every job that it holds survives a crash, and so does
 * a crash in the middle of the replacement.
 *
 * When the copy cannot be published, the worn job goes to the sink, because being done is the other way
 * out. The owner then limits the intake (intake_obstacle), and the other worn jobs stay in RabbitMQ.
 * A worn job is requeued only by a stop that cannot copy it, or when memory would be at risk.
 */
#include "daemon/intake/intake_internal.h"
#include "io/os/clock.h"

enum { ASSUMED_LIMIT = 3 };

#define STEADY_AFTER (1 * MONO_S)
#define DEFER_FOR    (500 * MONO_MS)

static int returns_left(const struct intake *i, const struct held *h)
{
    bool known = i->queue.has_limit && i->queue.limit < ASSUMED_LIMIT;
    return (known ? (int)i->queue.limit : ASSUMED_LIMIT) - h->delivery_count;
}

static bool is_worn(const struct intake *i, const struct held *h)
{
    return i->republisher != NULL && i->queue.may_count && returns_left(i, h) < 2;
}

bool intake_needs_copy(const struct intake *i, const struct held *h)
{
    return h->delivery_count > 0 && is_worn(i, h);
}

bool intake_must_take(const struct intake *i, const struct held *h)
{
    bool has_memory = i->stats.held_bytes < 2 * i->options.window_bytes;
    return is_worn(i, h) && (returns_left(i, h) < 1 || (h->delivery_count > 0 && has_memory));
}

bool intake_can_copy(const struct intake *i)
{
    return i->republisher != NULL && republisher_accepts(i->republisher);
}

size_t intake_n_copying(const struct intake *i)
{
    return i->republisher != NULL ? republisher_pending(i->republisher) : 0;
}

size_t intake_n_stuck_copies(const struct intake *i)
{
    return i->republisher != NULL ? republisher_stuck(i->republisher) : 0;
}

const char *intake_obstacle(const struct intake *i)
{
    return i->republisher != NULL ? republisher_obstacle(i->republisher) : "";
}

bool intake_can_publish(struct intake *i)
{
    republisher_keep_proven(i->republisher);
    return republisher_is_proven(i->republisher);
}

bool intake_has_small_limit(const struct intake *i)
{
    return i->queue.may_count && i->queue.has_limit && i->queue.limit < ASSUMED_LIMIT;
}

/* ---- arrivals ---- */

struct held *intake_unwrap(struct intake *i, struct message *m, bool redelivered)
{
    /* On a first delivery the header is the producer's, or that of another queue. */
    uint8_t count = redelivered ? copy_delivery_count(m) : 0;
    struct copy_restored restored = {0};
    i->saw_first_delivery = i->saw_first_delivery || !redelivered;
    if (i->republisher != NULL) {
        struct copy_route route = republisher_route(i->republisher);
        /* Short of memory the copy goes on as it is. */
        if (copy_restore(m, &route, &restored) == 0 && restored.message != NULL) {
            message_free(m);
            m = restored.message;
        }
    }
    struct held *h = held_of(m);
    const struct copy_history *history = &restored.history;
    int64_t age_ms = history->received_ms > 0 ? clock_unix_ms() - history->received_ms : 0;
    h->received_at = clock_now() - (age_ms > 0 ? age_ms : 0) * MONO_MS;
    h->delivery_count = count;
    h->generation = history->generation;
    h->failures = history->failures;
    h->misrouted = restored.misrouted;
    h->redelivered = redelivered || history->received_ms > 0;
    return h;
}

/* ---- copying ---- */

/* Worn jobs that suddenly arrive on a steady channel come from another replica that has just lost its
 * connection. If the cause is a node that drains, ours is next, and copies made in that moment would be
 * confirmed without their originals being acknowledged. So a job with a return to spare waits a little. */
void intake_copy(struct held *h)
{
    struct intake *i = intake_of(h);
    mono_t now = clock_now();
    if (now - i->worn_at >= STEADY_AFTER && now - h->channel->subscribed_at >= STEADY_AFTER)
        i->copy_from = now + DEFER_FOR;
    i->worn_at = now;
    h->copying = true;
    bool can_wait = !i->draining && returns_left(i, h) >= 1;
    republisher_put(i->republisher, h, can_wait ? i->copy_from : 0);
}

/* A job at a worker is not copied, because another consumer could run the copy. But when one more lost
 * channel would drop the job, that risk is the smaller one. */
void intake_copy_if_worn(struct held *h)
{
    const struct intake *i = intake_of(h);
    if (h->copying || !intake_needs_copy(i, h) || !intake_can_copy(i))
        return;
    if (!intake_take_back(h))
        h = intake_keeps(i) && returns_left(i, h) < 1 ? intake_split_off_delivery(h) : NULL;
    if (h != NULL)
        intake_copy(h);
}

bool intake_spare_return(struct held *h)
{
    struct intake *i = intake_of(h);
    bool worn = is_worn(i, h);
    if (h->unbacked || held_is_stale(h) || !(worn || (h->failed_here && i->queue.may_count)))
        return false;
    if (intake_can_copy(i))
        intake_copy(h);
    else if (worn && !i->draining)
        intake_enqueue(h);
    else
        return false;
    return true;
}

static void on_done(void *ctx, struct held *h, bool copied)
{
    struct intake *i = ctx;
    h->copying = false;
    if (copied) {
        i->stats.republished++;
        intake_flow_copied(i);
        intake_settle(h, HELD_ACK);
        return;
    }
    bool is_gone = h->unbacked || held_is_stale(h);
    if (h->twin && !is_gone && intake_rejoin(h)) {
        intake_flow_freed(i);
        intake_tell_if_idle(i);
    } else if (is_gone || i->draining) {
        intake_settle(h, HELD_REQUEUE);
    } else {
        h->twin = false;
        intake_enqueue(h);
        intake_pump(i);
    }
}

static void on_changed(void *ctx)
{
    const struct intake *i = ctx;
    if (i->options.on_change != NULL)
        i->options.on_change(i->options.ctx);
}

static bool count_and_copy(void *ctx, void *owner, mono_t since)
{
    size_t *n_worn = ctx;
    *n_worn += intake_needs_copy(intake_of(owner), owner);
    intake_copy_if_worn(owner);
    return true;
}

void intake_wear_look(struct intake *i, bool silent)
{
    size_t n_worn = 0;
    if (i->republisher == NULL || !i->queue.may_count)
        return;
    for (unsigned k = 0; k < i->options.channels; k++)
        consumer_each(i->channels[k].consumer, count_and_copy, &n_worn);
    /* A queue delivers returned messages first. After a first delivery, or when it is empty, no worn job
     * is left in it. */
    bool is_empty = silent && intake_channels_up(i) > 0 && i->stats.held < i->stats.prefetch;
    if (n_worn == 0 && (i->saw_first_delivery || is_empty))
        republisher_forget_refusal(i->republisher);
    i->saw_first_delivery = false;
}

int intake_wear_init(struct intake *i)
{
    struct republisher_events events = {.done = on_done, .changed = on_changed, .ctx = i};
    if (i->options.copies.link == NULL)
        return 0;
    return republisher_new(&i->options.copies, &events, &i->republisher);
}
