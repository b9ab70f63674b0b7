/* A delivery's way from its consumer to the backend. */
#include "daemon/intake/intake_internal.h"
#include "daemon/intake/message_job.h"
#include "io/os/clock.h"

struct job intake_job_of(const struct delivery *d)
{
    const struct intake_options *o = &intake_of(d)->options;
    return message_job(&d->message, o->origin != NULL ? o->origin : o->queue, o->work_queue);
}

/* ---- jobs that wait for the backend ---- */

void intake_dequeue(struct delivery *d)
{
    if (!d->waiting)
        return;
    d->waiting = false;
    list_remove(&d->link);
    intake_of(d)->stats.waiting--;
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
    bool stays = d->rejected || (d->returns > 0 && i->options.origin == NULL);
    enum intake_turn turn = i->options.divert != NULL && !stays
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
        intake_dequeue(d);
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

/* ---- the consumer's events ---- */

static void take(struct intake *i, struct delivery *d)
{
    struct intake_channel *c = d->channel;
    size_t bytes = message_bytes(&d->message);
    if (intake_owes_return(d)) {
        intake_settle_id(c, d->id, DELIVERY_REJECT);
        message_free(&d->message);
        return;
    }
    if (!intake_flow_admit(c, bytes, intake_must_take(i, d))) {
        i->stats.overflow++;
        intake_settle_id(c, d->id, DELIVERY_REQUEUE);
        message_free(&d->message);
        return;
    }
    intake_attribute(d);
    i->stats.unacked++;
    i->stats.unacked_bytes += bytes;
    consumer_own(c->consumer, d->id, d, clock_now());
    if (intake_needs_copy(i, d) && intake_can_copy(i))
        intake_copy(d);
    else if (i->draining || intake_share(i, &i->channels[0]) == 0)
        delivery_give_back(d);
    else
        intake_enqueue(d);
}

void intake_on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct intake_channel *c = ctx;
    struct intake *i = c->intake;
    struct delivery *d = intake_unwrap(i, m, redelivered);
    i->stats.received++;
    i->stats.redelivered += redelivered;
    d->channel = c;
    d->id = id;
    intake_flow_note_count(i, d->delivery_count);
    if (!intake_recognise(d))
        take(i, d);
    intake_flow_arrived(i);
    intake_pump(i);
}

void intake_on_up(void *ctx)
{
    struct intake_channel *c = ctx;
    c->subscribed_at = clock_now();
    if (c->lost)
        c->up_at = clock_now();
    c->lost = false;
    if (c->intake->options.on_change != NULL)
        c->intake->options.on_change(c->intake->options.ctx);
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
void intake_on_down(void *ctx, const struct loss *why)
{
    struct intake_channel *c = ctx;
    struct intake *i = c->intake;
    i->stats.downs++;
    c->lost = i->is_flooded = true;
    if (intake_keeps(i)) {
        intake_keep_all(c, why);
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
