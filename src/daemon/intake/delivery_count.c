/*
 * Keeps Harbinger's own returns from using up a job's deliveries.
 *
 * A quorum queue drops a message when a return raises its delivery count above the limit. The limit may
 * come from a policy, which AMQP does not show, so it is assumed to be 3 unless a smaller one is known. A
 * job is "worn" when it has fewer than two returns left. The intake replaces a worn job by a fresh copy
 * as soon as it arrives, and does not requeue it. So every job that it holds survives a crash, and so does
 * a crash in the middle of the replacement. A job that only workers have worn needs no copy (returns.c).
 *
 * When the copy cannot be published, the worn job goes to the backend, because being done is the other way
 * out. The owner then limits the intake, and the other worn jobs stay in RabbitMQ.
 * A worn job is requeued only by a stop that cannot copy it, or when memory would be at risk.
 */
#include "daemon/intake/intake_internal.h"
#include "daemon/intake/prefetch.h"
#include "io/os/clock.h"

enum { ASSUMED_LIMIT = 3 };

#define STEADY_AFTER (1 * MONO_S)
#define KNOCK_FIRST  (10 * MONO_MS) /* any deferral makes the copier look at the node */
#define DEFER_FOR    (500 * MONO_MS)

static int returns_left(const struct intake *i, const struct delivery *d)
{
    bool known = i->queue.has_limit && i->queue.limit < ASSUMED_LIMIT;
    return (known ? (int)i->queue.limit : ASSUMED_LIMIT) - d->delivery_count;
}

static bool is_worn(const struct intake *i, const struct delivery *d)
{
    return i->copier != NULL && i->queue.may_count && returns_left(i, d) < 2;
}

/* After a crash, worn jobs can wait behind other returned ones. If those filled the window, the worn jobs would stay in
 * RabbitMQ, and could be on their way here at the next crash. */
static bool hides_worn_jobs(const struct intake *i)
{
    return i->copier != NULL && i->queue.may_count && !i->saw_all_returns &&
           !prefetch_half_is_free(intake_counted_bytes(i), i->options.window_bytes);
}

bool intake_needs_copy(const struct intake *i, const struct delivery *d)
{
    return d->delivery_count > d->charged && (is_worn(i, d) || hides_worn_jobs(i));
}

bool delivery_goes_first(const struct delivery *d)
{
    return d->charged > 0 && is_worn(intake_of(d), d) && !intake_of(d)->queue.returns_last;
}

bool intake_must_take(const struct intake *i, const struct delivery *d)
{
    bool has_memory = intake_counted_bytes(i) < 2 * i->options.window_bytes;
    return is_worn(i, d) && (returns_left(i, d) < 1 || (d->delivery_count > 0 && has_memory));
}

bool intake_can_copy(const struct intake *i)
{
    return i->copier != NULL && copier_accepts(i->copier);
}

size_t intake_n_copying(const struct intake *i)
{
    return i->copier != NULL ? copier_pending(i->copier) : 0;
}

/* ---- arrivals ---- */

/* On a first delivery the header is the producer's, or that of another queue. On RabbitMQ 4.3 it stays so through nacks,
 * but the true count cannot exceed that of all returns. */
static uint8_t count_of(const struct intake *i, const struct message *m, bool redelivered)
{
    uint8_t count = redelivered ? copy_delivery_count(m) : 0;
    uint8_t most = count > 0 && i->queue.ignores_nacks ? copy_acquired_count(m) : 0;
    return most > 0 && most < count ? most : count;
}

struct delivery *intake_unwrap(struct intake *i, struct message *m, bool redelivered)
{
    uint8_t count = count_of(i, m, redelivered);
    struct copy_restored restored = {0};
    i->saw_first_delivery = i->saw_first_delivery || !redelivered;
    /* Returned jobs come first, but a pause may have sent some back. */
    i->saw_all_returns = i->saw_all_returns || (!redelivered && !i->paused_for_bytes);
    if (i->copier != NULL) {
        struct copy_route route = copier_route(i->copier);
        if (i->options.origin != NULL)
            route = (struct copy_route){
                .queue = text_of(i->options.queue), .login = route.login, .is_spill_queue = true};
        /* Short of memory the copy goes on as it is. */
        if (copy_restore(m, &route, &restored) == 0 && restored.message != NULL) {
            message_free(m);
            m = restored.message;
        }
    }
    struct delivery *d = delivery_of(m);
    const struct copy_history *history = &restored.history;
    int64_t age_ms = history->received_ms > 0 ? clock_unix_ms() - history->received_ms : 0;
    d->received_at = clock_now() - (age_ms > 0 ? age_ms : 0) * MONO_MS;
    d->delivery_count = count;
    d->is_redelivery = redelivered;
    d->generation = history->generation;
    d->returns = d->failures = history->failures;
    d->queued_at = history->received_ms == 0 ? 0
                   : history->is_proven      ? d->received_at
                                             : clock_now();
    d->misrouted = restored.misrouted && i->options.origin == NULL;
    d->rejected = history->is_rejected;
    d->redelivered = redelivered || (history->received_ms > 0 && !history->is_fresh);
    return d;
}

/* ---- copying ---- */

static void hand_to_copier(struct delivery *d)
{
    struct intake *i = intake_of(d);
    d->copying = true;
    delivery_set_in_hand(d, false);
    copier_set_ttl(i->copier, i->queue.ttl_ms);
    /* Without a subscription, the job would be stranded if the node failed during the wait. */
    bool can_wait = !i->draining && !intake_sleeps(i) && returns_left(i, d) >= 1;
    copier_put(i->copier, d, can_wait ? i->copy_from : 0);
}

/* Worn jobs that suddenly arrive on a steady channel come from another replica that has just lost its
 * connection. If the cause is a node that drains, ours is next, and copies made in that moment would be
 * confirmed without their originals being acknowledged. So a job with a return to spare waits a little. */
void intake_copy(struct delivery *d)
{
    struct intake *i = intake_of(d);
    mono_t now = clock_now();
    if (now - i->worn_at >= STEADY_AFTER && now - d->channel->subscribed_at >= STEADY_AFTER)
        i->copy_from = now + DEFER_FOR;
    i->worn_at = now;
    hand_to_copier(d);
}

/* A requeue must not leave the job worn, because two replicas that then fail together would use up its last two
 * deliveries. The copy waits as in intake_copy, since a node that drains also upsets the replicas' shares. */
void delivery_give_away(struct delivery *d)
{
    struct intake *i = intake_of(d);
    if (d->delivery_count == 0 || !i->queue.may_count || !intake_can_copy(i)) {
        intake_give_back(d, clock_now() + KNOCK_FIRST);
        return;
    }
    i->copy_from = clock_now() + DEFER_FOR;
    hand_to_copier(d);
}

/* The deferred jobs come again with one return less, and must not wait then. */
void intake_delivery_count_lost(struct intake *i)
{
    i->copy_from = 0;
    i->saw_all_returns = false;
    if (intake_n_copying(i) > 0)
        copier_stop_deferring(i->copier);
}

/* A job at a worker is not copied, because another consumer could run the copy. */
void intake_copy_if_worn(struct delivery *d)
{
    const struct intake *i = intake_of(d);
    if (!d->copying && intake_needs_copy(i, d) && intake_can_copy(i) && intake_take_back(d))
        intake_copy(d);
}

bool delivery_can_go_back(const struct delivery *d)
{
    const struct intake *i = intake_of(d);
    return d->delivery_count == 0 || !is_worn(i, d) || intake_can_copy(i) || i->draining ||
           d->awaits_redelivery;
}

bool intake_spare_return(struct delivery *d)
{
    struct intake *i = intake_of(d);
    bool worn = is_worn(i, d);
    if (d->awaits_redelivery || delivery_is_stale(d) ||
        !(worn || (d->failed_here && i->queue.may_count)))
        return false;
    if (intake_can_copy(i))
        intake_copy(d);
    else if (worn && !i->draining)
        intake_enqueue(d);
    else
        return false;
    return true;
}

void intake_copied(struct delivery *d, bool copied)
{
    struct intake *i = intake_of(d);
    d->copying = false;
    if (copied) {
        intake_flow_copied(i);
        intake_settle(d, DELIVERY_ACK);
        return;
    }
    if (d->awaits_redelivery || delivery_is_stale(d) || i->draining) {
        intake_settle(d, DELIVERY_REQUEUE);
    } else {
        if (returns_left(i, d) < 1) /* one more lost channel would drop it */
            intake_enqueue_first(d);
        else
            intake_enqueue(d);
        intake_pump(i);
    }
}

static void on_done(void *ctx, struct delivery *d, bool copied)
{
    struct intake *i = ctx;
    i->stats.republished += copied;
    intake_copied(d, copied);
}

static bool count_and_copy(void *ctx, void *owner, mono_t since)
{
    size_t *n_worn = ctx;
    *n_worn += intake_needs_copy(intake_of(owner), owner);
    intake_copy_if_worn(owner);
    return true;
}

/* Returns whether the intake has worn jobs, including those that it cannot copy now. */
static bool copy_worn(struct intake *i)
{
    size_t n_worn = 0;
    for (unsigned k = 0; k < i->n_channels; k++)
        consumer_each(i->channels[k].consumer, count_and_copy, &n_worn);
    return n_worn > 0;
}

/* The jobs that an obstacle has left worn are copied as soon as it ends, before they start or the link fails again. */
static void on_changed(void *ctx)
{
    struct intake *i = ctx;
    if (i->queue.may_count && intake_can_copy(i) && intake_n_copying(i) == 0)
        copy_worn(i);
    if (i->options.on_change != NULL)
        i->options.on_change(i->options.ctx);
}

void intake_delivery_count_look(struct intake *i, bool silent)
{
    if (i->copier == NULL || !i->queue.may_count)
        return;
    i->has_worn = copy_worn(i);
    /* A queue delivers returned messages first. After a first delivery, or when it is empty, no worn job
     * is left in it. */
    bool is_empty = silent && intake_channels_up(i) > 0 && i->stats.unacked < i->stats.prefetch;
    if (!i->has_worn && (i->saw_first_delivery || is_empty))
        copier_forget_refusal(i->copier);
    i->saw_first_delivery = false;
}

int intake_delivery_count_init(struct intake *i, const struct link *l)
{
    struct copier_events events = {.done = on_done, .changed = on_changed, .ctx = i};
    if (i->options.copies.link == NULL)
        return 0;
    return copier_new(&i->options.copies, l, &events, &i->copier);
}
