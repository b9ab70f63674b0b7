/*
 * Deliveries that outlive their delivery tags. A redelivery of a job that the intake still has is that job: it takes over the
 * new tag, keeps its place in the order, and a worker that has started it finishes it.
 *
 * Usually the intake knows that a tag is gone, because its channel was lost or it has requeued the job itself. The job then
 * *awaits* its redelivery in an index. RabbitMQ has the message again, so forgetting such a delivery never loses a job.
 *
 * But a quorum queue also takes back the jobs of a consumer whose node is parted from it, and does not say so. The redelivery
 * is then the only sign, and it could also be an identical message that somebody has requeued. So the old tag is requeued,
 * never acked. If it was dead, nothing happens. If it was alive, its message comes again and runs as a job of its own.
 *
 * See `a_partition_returns_jobs_without_telling_their_consumer` in the suite `peer` (RabbitMQ 4.2).
 *
 * The daemon logs intake.taken_back when RabbitMQ has requeued its jobs. A job that has finished meanwhile is acked when it comes
 * again. One that is not back within 10 s is forgotten, because another consumer has it. Once the redeliveries have stopped, a job
 * that is still missing does not start, because RabbitMQ may have dead-lettered it. After a lost channel, no waiting job starts
 * until it is redelivered, unless the intake is a classic queue without other consumers.
 *
 * Redeliveries are not matched to acks that were sent (core/hold/contact.c says why). The exception is a consumer timeout of
 * RabbitMQ 4.3, which ignores the acks that cross it: those of its last 250 ms are repeated, unless an identical message is known.
 */
#include "base/num.h"
#include "queue/intake/intake_internal.h"
#include "io/os/clock.h"

/* A queue redelivers in the order of delivery, so the search for an unannounced redelivery can end after the oldest jobs. */
enum { MOST_SEARCHED = 8192 };

/* A queue sends its redeliveries in one run, which has ended after such a gap. */
#define LONGEST_GAP (500 * MONO_MS)

/* ---- deliveries that await redelivery ---- */

static void count(struct intake *i)
{
    i->stats.awaiting_redelivery = i->redeliveries.n;
}

/* One event shows in several channels and in many redeliveries, and is logged once. */
static void tell_taken_back(struct intake *i, const char *cause)
{
    mono_t now = clock_now();
    if (i->taken_back_at == 0 || now - i->taken_back_at >= REDELIVERED_WITHIN)
        log_event(link_log(i->link), LOG_WARN, "intake.taken_back",
                  "queue=" LOG_Q " jobs=%zu reason=" LOG_Q " effect=" LOG_Q, i->options.queue,
                  i->stats.unacked, cause, "a job that comes here again does not run twice");
    i->taken_back_at = now;
}

/* Returns false if a worker has started the job. */
static bool withdraw(struct intake *i, struct delivery *d)
{
    if (!delivery_take_back(d))
        return false;
    i->stats.withdrawn++;
    delivery_forget(d);
    return true;
}

/* Stops waiting for a redelivery. If a worker has started the job, the entry stays until the job
 * ends. */
static void give_up(struct intake *i, struct awaited *a, mono_t now)
{
    if (a->delivery == NULL)
        redelivery_remove(&i->redeliveries, a);
    else if (!withdraw(i, a->delivery))
        redelivery_touch(&i->redeliveries, a, now);
    count(i);
}

/* Keeps workers from starting the job until it is redelivered. A job that is already at a worker
 * continues. */
static void suspend(struct intake *i, struct awaited *a)
{
    struct backend *b = i->options.backend;
    if (a->delivery == NULL || a->suspended || !delivery_is_unstarted(a->delivery))
        return;
    a->suspended = true;
    i->redeliveries.n_suspended++;
    if (a->delivery->place == PLACE_BACKEND)
        b->ops->suspend(b, a->delivery);
}

/* RabbitMQ gives the jobs of a lost channel to other consumers at once. What may be a quorum queue is assumed
 * to have some, because workers fail over to a replica that slept until then. */
static bool others_may_get_them(const struct intake *i)
{
    return i->queue.shared || i->queue.may_count || i->counts_deliveries;
}

static void suspend_all(struct intake *i)
{
    for (struct list *node = i->redeliveries.order.next; node != &i->redeliveries.order;
         node = node->next)
        suspend(i, LIST_ENTRY(node, struct awaited, order));
}

void intake_suspend_awaited(struct intake *i)
{
    if (i->redeliveries.n > 0 && others_may_get_them(i))
        suspend_all(i);
}

bool delivery_is_suspended(const struct delivery *d)
{
    return d->awaits_redelivery && d->awaited != NULL && d->awaited->suspended;
}

void intake_keep_free_bytes(struct intake *i, size_t bytes)
{
    struct list *node = i->redeliveries.order.prev;
    for (size_t left = i->redeliveries.n; left > 0; left--) {
        struct delivery *d = LIST_ENTRY(node, struct awaited, order)->delivery;
        node = node->prev;
        if (!prefetch_must_pause(intake_counted_bytes(i) + bytes, i->options.window_bytes))
            return;
        if (d != NULL)
            withdraw(i, d);
    }
}

/* Adds the delivery to the index. If memory is too short for that, the redelivery will not be
 * recognised: a job that has not started is left to RabbitMQ, and one that has started will run
 * twice. */
static void await(struct delivery *d, bool suspends, mono_t now)
{
    struct intake *i = intake_of(d);
    struct awaited *a = redelivery_add(&i->redeliveries, d, now);
    if (a != NULL && suspends)
        suspend(i, a);
    else if (a == NULL)
        withdraw(i, d);
    if (i->redeliveries.n > 2 * (size_t)intake_largest_limit(i))
        give_up(i, redelivery_oldest(&i->redeliveries), now);
    count(i);
}

void intake_renew(struct delivery *d, mono_t now)
{
    if (consumer_nack(d->channel->consumer, d->id, true) == 0)
        intake_of(d)->stats.renewed++;
    await(d, true, now);
}

struct doubt {
    mono_t before;
    size_t n_renewed;
};

/* A spent job stays, because RabbitMQ could drop it if its tag is alive. The others will come with a count, so the prefetch
 * narrows first. A wide one would take them all again, and the next fault would cost each of them a further delivery. */
static bool renew_if_older(void *ctx, void *owner, mono_t since)
{
    struct doubt *doubt = ctx;
    if (since < doubt->before && delivery_is_unstarted(owner) && !delivery_is_spent(owner)) {
        if (doubt->n_renewed++ == 0)
            intake_flow_renews_all(intake_of(owner));
        intake_renew(owner, clock_now());
    }
    return since < doubt->before;
}

void intake_renew_waiting(struct intake *i, mono_t before)
{
    if (i->stats.unacked > 0)
        tell_taken_back(i, "the queue was out of reach, and may have taken them back");
    intake_each(i, renew_if_older, &(struct doubt){.before = before});
}

/* Returns the time since which all awaited deliveries could have arrived, or MONO_NEVER while a
 * channel is down or the intake leaves them in RabbitMQ. An intake that is at its minimum only for another replica's sake has had a
 * first delivery, so no returned job is left in the queue. */
static mono_t complete_since(const struct intake *i)
{
    bool are_left = i->expects_returns && intake_leaves_returns(i) && i->order.worker_slots > 0;
    mono_t since = are_left ? MONO_NEVER : 0;
    for (unsigned k = 0; k < i->n_channels; k++) {
        const struct intake_channel *c = &i->channels[k];
        since = mono_max(since, intake_share(i, c) > 0 && c->lost ? MONO_NEVER : c->up_at);
    }
    return since;
}

void intake_give_up_overdue(struct intake *i, mono_t now)
{
    mono_t since = complete_since(i);
    /* A job that has not come again may have been dead-lettered, for example by a length limit that the intake cannot see. */
    if (i->redeliveries.n > 0 &&
        now - mono_max(since, mono_max(i->taken_back_at, i->resolved_at)) >= LONGEST_GAP)
        suspend_all(i);
    for (size_t left = i->redeliveries.n; left > 0; left--) {
        struct awaited *a = redelivery_oldest(&i->redeliveries);
        if (!intake_takes_nothing(i) && now - mono_max(a->since, since) < REDELIVERED_WITHIN)
            return;
        give_up(i, a, now);
    }
}

/* ---- acks that cross a consumer timeout ---- */

/* RabbitMQ 4.3 ignores the ack of a job that has just timed out, and its cancel follows within CROSSES_WITHIN. A daemon that was
 * frozen beyond the timeout likewise acks on a channel whose end it has not read yet. So the latest acks of old jobs are remembered.
 * They count only just after a timeout, and only for a redelivery that matches no other job.
 * See `a_job_whose_ack_crosses_the_timeout_runs_once` in tests/system/rules. */
#define CROSSES_WITHIN (250 * MONO_MS)
#define OLD_AFTER      (2 * MONO_S)

void intake_forget_acks(struct intake *i, mono_t before)
{
    while (i->acked.n > 0 && redelivery_oldest(&i->acked)->since < before)
        redelivery_remove(&i->acked, redelivery_oldest(&i->acked));
}

void intake_note_ack(struct delivery *d)
{
    struct intake *i = intake_of(d);
    mono_t old_after =
        i->queue.quorum && i->queue.ignores_nacks ? OLD_AFTER : i->queue.consumer_timeout;
    if (old_after == 0 || !intake_keeps(i))
        return;
    mono_t now = clock_now();
    if (now - d->received_at < old_after || now < i->doubts_acks_until)
        return;
    intake_forget_acks(i, now - CROSSES_WITHIN);
    (void)redelivery_note(&i->acked, d, now); /* without memory, the job may run twice */
}

/* Returns how many of the latest acks were for this message, and forgets them. If there are several, or the intake has an
 * identical job, nothing tells whether this one has run. */
static size_t take_acks(struct intake *i, const struct delivery *arrival)
{
    size_t n_before = i->acked.n;
    for (struct awaited *a; clock_now() < i->doubts_acks_until &&
                            (a = redelivery_find(&i->acked, arrival, NULL)) != NULL;)
        redelivery_remove(&i->acked, a);
    return n_before - i->acked.n;
}

/* ---- redeliveries ---- */

/* The job takes over the new delivery. With its first count it must go first, and with its last it may need a copy, so it
 * is offered again. */
static void adopt(struct intake *i, struct delivery *d, const struct delivery *arrival,
                  bool suspended)
{
    struct backend *b = i->options.backend;
    bool went_first = delivery_goes_first(d);
    i->counts_deliveries = i->counts_deliveries || arrival->acquired > d->acquired;
    d->channel = arrival->channel;
    d->id = arrival->id;
    i->stats.returned += (size_t)((arrival->delivery_count > 0) - (d->delivery_count > 0));
    d->delivery_count = arrival->delivery_count;
    d->acquired = arrival->acquired;
    d->charged = (uint8_t)minimum(d->charged, d->delivery_count);
    d->misrouted = arrival->misrouted;
    d->is_redelivery = true;
    consumer_own(d->channel->consumer, d->id, d, clock_now());
    if (((!went_first && delivery_goes_first(d)) || delivery_must_not_wait(d)) &&
        delivery_take_back(d))
        delivery_offer_again(d);
    else if (suspended && d->place == PLACE_BACKEND)
        b->ops->resume(b, d);
}

/* The entry's job takes over the arrival's delivery, or its recorded settlement is applied to it. Returns false if the arrival
 * is still needed. RabbitMQ may have closed the arrival's channel too, and says so behind the delivery, so with several channels
 * an ack waits until the intake has read on. */
static bool resolve(struct intake *i, struct awaited *found, struct delivery *arrival)
{
    struct awaited was = *found;
    redelivery_remove(&i->redeliveries, found);
    count(i);
    i->stats.recognised++;
    i->resolved_at = clock_now();
    if (was.delivery != NULL)
        adopt(i, was.delivery, arrival, was.suspended);
    else if (was.settled == EXIT_ACK && !intake_uses_one_channel(i))
        arrival->is_done = true;
    else
        intake_settle_id(arrival->channel, arrival->id, was.settled);
    return !arrival->is_done;
}

struct redelivery_search {
    struct delivery *arrival, *found;
    mono_t found_since;
    unsigned n_searched, n_found;
};

static bool compare(void *ctx, void *owner, mono_t since)
{
    struct redelivery_search *s = ctx;
    const struct redelivery_index *ix = &intake_of(owner)->redeliveries;
    if (redelivery_print(ix, owner) == redelivery_print(ix, s->arrival)) {
        s->found = owner;
        s->found_since = since;
        s->n_found++;
    }
    return s->n_found < 2 && ++s->n_searched < MOST_SEARCHED;
}

/* Returns the job with a tag of which `arrival` is the redelivery, or NULL. Among identical jobs, one requeue would lead to
 * the next and cost each a delivery, so none of them matches. For the same reason the count must have risen. */
static struct delivery *find_taken_back(struct intake *i, struct delivery *arrival, mono_t *since)
{
    struct redelivery_search s = {.arrival = arrival};
    if (arrival->acquired > 0)
        intake_each(i, compare, &s);
    *since = s.found_since;
    return s.n_found == 1 && arrival->acquired > s.found->acquired &&
                   redelivery_is_same(&i->redeliveries, s.found, arrival)
               ? s.found
               : NULL;
}

static bool has_identical(struct intake *i, struct delivery *arrival)
{
    struct redelivery_search s = {.arrival = arrival};
    intake_each(i, compare, &s);
    return s.n_found > 0 || s.n_searched >= MOST_SEARCHED;
}

bool intake_recognise(struct delivery *arrival)
{
    struct intake *i = intake_of(arrival);
    size_t n_acks = arrival->is_redelivery ? take_acks(i, arrival) : 0;
    struct awaited *found = redelivery_find(&i->redeliveries, arrival, delivery_is_unstarted);
    if (found != NULL)
        return resolve(i, found, arrival);
    /* The finished job has probably gone to another consumer. Its ack would hit this identical one, once that is requeued. */
    if (!arrival->redelivered && i->queue.shared) {
        redelivery_forget_settled(&i->redeliveries, arrival);
        count(i);
    }
    mono_t since;
    struct delivery *d = find_taken_back(i, arrival, &since);
    if (d != NULL) {
        bool is_news = since > i->taken_back_at;
        tell_taken_back(i, "the queue delivers them again, as it does after a partition");
        (void)consumer_nack(d->channel->consumer, d->id, true); /* it cannot be stale */
        adopt(i, d, arrival, false);
        if (is_news && i->queue.shared) /* other consumers may have got the rest */
            intake_renew_waiting(i, clock_now());
    } else if (n_acks == 1 && !has_identical(i, arrival)) {
        intake_settle_id(arrival->channel, arrival->id, EXIT_ACK);
    } else {
        return false;
    }
    i->stats.recognised++;
    return true;
}

/* ---- a lost channel ---- */

/* When RabbitMQ closes a channel or, from 4.3 on, times a consumer out, it requeues the deliveries before it says so. Their
 * redeliveries can therefore be on the other channels already, where they were taken for new jobs. */
static bool recognise_late(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    struct delivery *early = owner;
    struct intake *i = intake_of(early);
    if (!early->is_redelivery || *now - since > REDELIVERED_WITHIN || !delivery_is_unstarted(early))
        return true;
    struct awaited *found = redelivery_find(&i->redeliveries, early, delivery_is_unstarted);
    if (found == NULL || !delivery_take_back(early))
        return true;
    if (resolve(i, found, early))
        delivery_forget(early);
    else
        delivery_wait_to_leave(early);
    return i->redeliveries.n > 0;
}

static bool keep(void *ctx, void *owner, mono_t since)
{
    const mono_t *now = ctx;
    await(owner, others_may_get_them(intake_of(owner)), *now);
    return true;
}

void intake_keep_all(struct intake_channel *c, const struct loss *why)
{
    struct intake *i = c->intake;
    mono_t now = clock_now();
    size_t n_before = i->redeliveries.n;
    consumer_each(c->consumer, keep, &now);
    if (i->redeliveries.n > n_before)
        tell_taken_back(i, loss_name(why->kind));
    if (why->kind == LOSS_CANCEL || loss_is_timeout(why)) {
        intake_forget_acks(i, now - CROSSES_WITHIN);
        i->doubts_acks_until = now + OLD_AFTER;
    }
    bool may_be_timeout = why->kind == LOSS_CHANNEL || why->kind == LOSS_CANCEL;
    for (unsigned k = 0; k < i->n_channels && may_be_timeout; k++)
        if (&i->channels[k] != c)
            consumer_each(i->channels[k].consumer, recognise_late, &now);
    if (intake_takes_nothing(i))
        intake_give_up_overdue(i, now);
}
