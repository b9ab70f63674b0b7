/*
 * The intake's part in spilling: offering the jobs in the window to `divert` again, and the intakes that read the
 * spill queues.
 *
 * Whether a job should be spilled can change after it has arrived, because its kind gets an estimate or is paused.
 * Such a job is taken back from the backend and queued again by its time of arrival. It then takes the same way as a
 * new delivery, so one place decides about spilling, and the jobs of one intake enter a spill queue in their order
 * of arrival.
 */
#include "queue/intake/intake_internal.h"
#include "io/os/clock.h"

uint32_t intake_tally(const struct intake *i, unsigned tally)
{
    return i->tallies[tally];
}

/* ---- to a spill queue ---- */

struct second_offer {
    bool (*moves)(void *ctx, struct delivery *d, const struct job *job, mono_t now);
    void *ctx;
    mono_t now;
    struct list *latest; /* the job that was taken back last, or the end of the waiting jobs */
};

static mono_t arrival_of(struct list *node)
{
    return LIST_ENTRY(node, struct delivery, link)->received_at;
}

/* The search for the job's place starts at `near`. A channel's jobs come in order, so from one job to the next it is short. */
static void queue_by_arrival(struct delivery *d, struct list *near)
{
    struct list *waiting = &intake_of(d)->waiting;
    delivery_move(d, PLACE_QUEUED);
    d->queued_at = d->queued_at != 0 ? d->queued_at : d->received_at;
    list_remove(&d->link);
    while (near != waiting && arrival_of(near) > d->received_at)
        near = near->prev;
    while (near->next != waiting && arrival_of(near->next) <= d->received_at)
        near = near->next;
    list_push_front(near, &d->link);
}

void delivery_offer_again(struct delivery *d)
{
    queue_by_arrival(d, intake_of(d)->waiting.prev);
}

static bool offer_again(void *ctx, void *owner, mono_t since)
{
    struct second_offer *offer = ctx;
    struct delivery *d = owner;
    if (d->place != PLACE_BACKEND)
        return true;
    struct job job = intake_job_of(d);
    if (offer->moves(offer->ctx, d, &job, offer->now) && delivery_take_back(d)) {
        queue_by_arrival(d, offer->latest);
        offer->latest = &d->link;
    }
    return true;
}

void intake_divert_again(struct intake *i,
                         bool (*moves)(void *ctx, struct delivery *d, const struct job *job,
                                       mono_t now),
                         void *ctx)
{
    struct second_offer offer = {moves, ctx, clock_now(), i->waiting.prev};
    if (intake_keeps(i))
        intake_each(i, offer_again, &offer);
    intake_pump(i);
}

/* ---- jobs that wait to leave ---- */

/* A job may come to wait again, so the loop ends with the one that was last. Unless the job has ended, `divert` decides
 * again, because workers may want it by now. */
void intake_retry_homebound(struct intake *i)
{
    const struct list *last = i->homebound.prev;
    const struct delivery *first = delivery_first(&i->homebound);
    /* A worker's reject waits for another worker. All of them are on one channel, so they lose their tags together. */
    if (i->options.origin == NULL && i->order.min_prefetch == 0 && !intake_takes_nothing(i) &&
        first != NULL && !first->is_done && delivery_has_tag(first))
        return;
    for (bool more = !list_empty(&i->homebound); more;) {
        struct delivery *d = delivery_first(&i->homebound);
        more = &d->link != last;
        if (d->is_done)
            delivery_end(d, END_DONE);
        else if (i->options.origin == NULL || d->rejected || i->draining || d->awaits_redelivery)
            delivery_end(d, END_RESTORED);
        else
            delivery_move(d, PLACE_QUEUED);
    }
}

/* A queue that is still subscribed to exists, even if a question about it has failed. That happens while a node goes
 * down, which is the worst moment to cancel the subscriptions: a quorum queue might never return their jobs. See
 * `a_dead_node_strands_the_jobs_of_a_cancelled_consumer` in the suite `peer` (RabbitMQ 4.2). */
void intake_follow(struct intake *i, const struct intake *origin, bool exists)
{
    struct intake_queue queue = {
        .may_count = origin->queue.may_count,
        .quorum = origin->queue.quorum,
        .ignores_nacks = origin->queue.ignores_nacks,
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
