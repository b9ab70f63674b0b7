/*
 * The intake's part in spilling: jobs on their way to a spill queue, and the end of jobs that came from one.
 *
 * A spill queue has no dead-letter exchange and no TTL, because the intake queue's may come from policies that
 * Harbinger cannot see. So a job that is rejected or has expired is sent home: its copy goes into the intake queue,
 * which then dead-letters it by its own rules and under its own name.
 */
#include "daemon/intake/intake_internal.h"
#include "io/os/clock.h"

/* ---- tallies ---- */

void intake_untally(struct delivery *d)
{
    if (d->tally > 0)
        intake_of(d)->tallies[d->tally - 1]--;
    d->tally = 0;
}

void delivery_tally(struct delivery *d, unsigned tally)
{
    intake_untally(d);
    intake_of(d)->tallies[tally]++;
    d->tally = (tally + 1) & 0xfU;
}

uint32_t intake_tally(const struct intake *i, unsigned tally)
{
    return i->tallies[tally];
}

/* ---- to a spill queue ---- */

void delivery_begin_spilling(struct delivery *d)
{
    struct intake_stats *s = &intake_of(d)->stats;
    intake_untally(d);
    d->copying = d->spilling = true;
    s->spilling++;
    s->spilling_bytes += message_bytes(&d->message);
}

void delivery_end_spilling(struct delivery *d, bool copied)
{
    struct intake_stats *s = &intake_of(d)->stats;
    d->spilling = false;
    s->spilling--;
    s->spilling_bytes -= message_bytes(&d->message);
    intake_copied(d, copied);
}

struct second_look {
    bool (*moves)(void *ctx, struct delivery *d, const struct job *job, mono_t now);
    mono_t now;
};

static void enqueue_by_arrival(struct delivery *d)
{
    struct list *waiting = &intake_of(d)->waiting;
    intake_untally(d);
    intake_enqueue(d);
    d->queued_at = d->queued_at != 0 ? d->queued_at : d->received_at;
    struct list *before = d->link.prev;
    while (before != waiting &&
           LIST_ENTRY(before, struct delivery, link)->received_at > d->received_at)
        before = before->prev;
    list_remove(&d->link);
    list_push_front(before, &d->link);
}

static bool look_again(void *ctx, void *owner, mono_t since)
{
    const struct second_look *look = ctx;
    struct delivery *d = owner;
    const struct intake *i = intake_of(d);
    if (d->waiting || d->copying || d->in_hand || d->returns > 0)
        return true;
    struct job job = intake_job_of(d);
    if (look->moves(i->options.ctx, d, &job, look->now) && intake_take_back(d))
        enqueue_by_arrival(d);
    return true;
}

void intake_divert_again(struct intake *i, bool (*moves)(void *ctx, struct delivery *d,
                                                         const struct job *job, mono_t now))
{
    struct second_look look = {moves, clock_now()};
    for (unsigned k = 0; intake_keeps(i) && k < i->n_channels; k++)
        consumer_each(i->channels[k].consumer, look_again, &look);
    intake_pump(i);
}

/* ---- home from a spill queue ---- */

/* If the delivery is lost or the daemon stops first, the job stays in its spill queue and comes again. A copy that crossed the
 * cancel of the intake would be marked as redelivered, so the job waits until the cancel is confirmed. */
void delivery_send_home(struct delivery *d)
{
    struct intake *i = intake_of(d);
    bool is_gone = d->awaits_redelivery || delivery_is_stale(d);
    if (is_gone || (i->draining && !intake_can_copy(i))) {
        intake_settle(d, DELIVERY_REQUEUE);
        return;
    }
    delivery_set_in_hand(d, false);
    d->copying = true;
    if (!intake_can_copy(i) || (i->origin_is_cancelling && !i->draining)) {
        list_push_back(&i->homebound, &d->link);
        i->n_homebound++;
        return;
    }
    copier_set_ttl(i->copier, i->queue.ttl_ms);
    copier_put(i->copier, d, 0);
}

void intake_retry_homebound(struct intake *i)
{
    const struct list *last = i->homebound.prev;
    for (bool more = !list_empty(&i->homebound); more;) {
        struct delivery *d = LIST_ENTRY(list_first(&i->homebound), struct delivery, link);
        more = &d->link != last;
        list_remove(&d->link);
        i->n_homebound--;
        d->copying = false;
        /* Unless the job has ended, `divert` decides again, because workers may want it by now. */
        if (d->rejected || i->draining || d->awaits_redelivery)
            delivery_send_home(d);
        else
            intake_enqueue(d);
    }
}

/* A queue that is still subscribed to exists, even if a question about it has failed. That happens while a node goes down,
 * which is the worst moment to cancel the subscriptions: a quorum queue might never return their jobs. */
void intake_follow(struct intake *i, const struct intake *origin, bool exists)
{
    struct intake_queue queue = {
        .may_count = origin->queue.may_count,
        .quorum = origin->queue.quorum,
        .shared = origin->queue.shared,
        .off_limits = origin->queue.off_limits || (!exists && intake_channels_up(i) == 0),
        .ttl_ms = origin->queue.ttl_ms,
        .consumer_timeout = origin->queue.consumer_timeout,
        .renew_after = origin->queue.renew_after,
    };
    bool was_cancelling = i->origin_is_cancelling;
    i->origin_is_cancelling = intake_sleeps(origin) && intake_view(origin).subscriptions.most > 0;
    intake_set_queue(i, &queue);
    if (was_cancelling && !i->origin_is_cancelling) {
        intake_retry_homebound(i);
        intake_pump(i);
    }
}
