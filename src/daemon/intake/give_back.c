/*
 * Returns jobs to RabbitMQ when Harbinger stops holding them.
 *
 * A nack marks a job as redelivered, and some frameworks discard such a job without running it. So a job that no worker has
 * had is replaced by a copy, which joins the tail of the queue. So is one whose returns the queue has counted, because a
 * nack would bring it near the delivery limit just when no daemon is left to reset the count. Whatever cannot be copied is
 * nacked after all.
 *
 * These copies have a copier of their own, which lasts only as long as they do. A refusal therefore costs nothing but the
 * marks, whereas a refusal to the copier of delivery_count.c keeps the intake from holding a backlog.
 */
#include "daemon/intake/intake_internal.h"

static void on_done(void *ctx, struct delivery *d, bool copied)
{
    struct intake *i = ctx;
    d->copying = false;
    i->stats.republished += copied;
    delivery_settle(d, copied ? DELIVERY_ACK : DELIVERY_REQUEUE);
}

static bool has_returner(struct intake *i)
{
    struct copier_options o = i->options.copies;
    struct copier_events events = {.done = on_done, .ctx = i};
    if (o.link == NULL || !link_is_up(o.link) || link_is_blocked(o.link))
        return false;
    o.keeps_route = true;
    if (i->returner == NULL && copier_new(&o, i->link, &events, &i->returner) < 0)
        return false;
    return copier_accepts(i->returner);
}

static bool is_worth_a_copy(const struct intake *i, const struct delivery *d)
{
    if (d->awaits_redelivery || delivery_is_stale(d))
        return false;
    bool is_counted = d->charged > 0 || (d->delivery_count > 0 && !i->queue.ignores_nacks);
    return (i->order.copies_unseen && (delivery_is_unseen(d) || is_counted)) ||
           (i->order.copies_failed && d->failed_here);
}

void intake_give_back(struct delivery *d, mono_t not_before)
{
    struct intake *i = intake_of(d);
    if (i->options.origin != NULL && intake_can_copy(i)) {
        delivery_send_home(d);
    } else if (i->options.origin == NULL && is_worth_a_copy(i, d) && has_returner(i)) {
        d->copying = true;
        copier_set_ttl(i->returner, i->queue.ttl_ms);
        copier_put(i->returner, d, not_before);
    } else {
        delivery_settle(d, DELIVERY_REQUEUE);
    }
}

void delivery_give_back(struct delivery *d)
{
    intake_give_back(d, 0);
}

/* A job that is close to its delivery limit and cannot be copied rejoins the list. So the loop counts the jobs instead of
 * running until the list is empty. */
void intake_give_back_waiting(struct intake *i)
{
    for (size_t left = i->stats.waiting; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(list_first(&i->waiting), struct delivery, link);
        intake_dequeue(d);
        delivery_give_back(d);
    }
}

void intake_give_back_look(struct intake *i)
{
    if (i->returner == NULL || copier_pending(i->returner) > 0)
        return;
    copier_free(i->returner, intake_forget);
    i->returner = NULL;
}
