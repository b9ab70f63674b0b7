/* How deliveries end, and what the intake counts while they are at workers or set aside. */
#include "daemon/intake/intake_internal.h"

#define REST_EVERY (20 * MONO_MS)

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
    d->in_hand = d->was_in_hand = true;
    i->stats.in_hand++;
    i->stats.in_hand_bytes += message_bytes(&d->message);
    intake_flow_taken(i);
}

void intake_forget(struct delivery *d)
{
    struct intake *i = intake_of(d);
    leave_hand(d);
    intake_untally(d);
    intake_dequeue(d);
    i->n_assumed -= d->is_assumed;
    if (d->awaits_redelivery && d->awaited != NULL)
        redelivery_remove(&i->redeliveries, d->awaited);
    i->stats.awaiting_redelivery = i->redeliveries.n;
    i->stats.unacked--;
    *(d->aside ? &i->stats.aside_bytes : &i->stats.unacked_bytes) -= message_bytes(&d->message);
    message_free(&d->message);
}

bool intake_take_back(struct delivery *d)
{
    struct backend *b = intake_of(d)->options.backend;
    if (!d->waiting)
        return !d->copying && backend_keeps_deliveries(b) && b->ops->withdraw(b, d);
    intake_dequeue(d);
    return true;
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

/* Sends one ack or nack. If memory is too short for that, RabbitMQ keeps the delivery unacked until
 * the channel closes and then redelivers it. The worst outcome is a duplicate. */
void intake_settle_id(struct intake_channel *c, struct delivery_id id, enum delivery_outcome how)
{
    struct intake *i = c->intake;
    int r = how == DELIVERY_ACK      ? consumer_ack(c->consumer, id)
            : how == DELIVERY_REJECT ? consumer_reject(c->consumer, id)
                                     : consumer_nack(c->consumer, id, how == DELIVERY_REQUEUE);
    if (r != 0) {
        i->stats.stale++;
        return;
    }
    switch (how) {
    case DELIVERY_ACK: i->stats.acked++; break;
    case DELIVERY_DISCARD: i->stats.discarded++; break;
    case DELIVERY_REQUEUE:
    case DELIVERY_REJECT: i->stats.requeued++; break;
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
        delivery_send_home(d);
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
