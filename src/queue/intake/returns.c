/*
 * Remembers jobs that have gone back to RabbitMQ and may come again.
 *
 * A worker's requeue is passed on to RabbitMQ, which counts it and applies the queue's delivery limit. RabbitMQ has one count
 * for the workers' returns and for Harbinger's own. So the intake notes each job's digest, and when the job comes again, it
 * gets back its place in the order, the attempts that were counted here, and the workers' part of the count.
 *
 * An entry never settles a message. If it matches an identical one, the worst outcome is a wrong place or count.
 *
 * From a job's fifth return on, the daemon logs job.keeps_returning, at most once a minute for each queue.
 *
 * If the queue delays retries with the type `failed`, RabbitMQ delays the jobs that AMQP workers return. It never sees the returns
 * of gRPC workers, or those under broker.max_attempts, so with that option the proxy steps aside for such a queue.
 */
#include "base/num.h"
#include "queue/intake/intake_internal.h"
#include "io/os/clock.h"

enum { BUCKETS = 256, MOST_REMEMBERED = 4096 };

#define REMEMBER_FOR (600 * MONO_S) /* workers that keep crashing are restarted with a backoff */
#define BACK_WITHIN  (1 * MONO_S)

/* ---- on the way out ---- */

static void forget_oldest(struct intake *i)
{
    redelivery_remove(&i->returned, redelivery_oldest(&i->returned));
}

/* If memory is short, the job comes back as one that another consumer has returned. */
static void remember(struct intake *i, const struct delivery *d, bool adds_own_count)
{
    struct awaited *a = redelivery_note(&i->returned, d, clock_now());
    if (a == NULL)
        return;
    a->own_count = (uint8_t)minimum(d->delivery_count - d->charged + adds_own_count, UINT8_MAX);
    a->was_started = d->was_started;
    a->returns = d->returns;
    a->failures = d->failures;
    a->received_at = d->received_at;
    a->queued_at = d->queued_at != 0 ? d->queued_at : d->received_at;
    if (i->returned.n > MOST_REMEMBERED)
        forget_oldest(i);
}

static void note_workers_return(struct intake *i, struct delivery *d, bool counts, bool is_copied)
{
    d->returns += d->returns < UINT16_MAX;
    /* RabbitMQ does not see the attempt of a job that goes back as a copy, as a spilled one always does. */
    if (is_copied || i->options.origin != NULL) {
        d->failures += counts && d->failures < UINT16_MAX;
        return;
    }
    remember(i, d, false);
    if (i->queue.returns_last ||
        (counts && i->queue.has_limit && d->delivery_count >= i->queue.limit))
        return;
    i->n_expected = intake_expects_return(i) ? i->n_expected + 1 : 1;
    i->expected_until = clock_now() + BACK_WITHIN;
}

/* On RabbitMQ 4.3 Harbinger's own requeue adds no count, but the job must still be known as one that workers here have
 * returned. Otherwise it would be copied as a spent job, and get all of its deliveries again. */
void intake_note_return(struct delivery *d, enum delivery_reason why, enum delivery_exit exit)
{
    struct intake *i = intake_of(d);
    if (why == END_RETURNED || why == END_NACKED)
        note_workers_return(i, d, why == END_RETURNED || !i->queue.ignores_nacks,
                            exit == EXIT_COPY);
    else if ((why == END_GIVEN_BACK || why == END_ABANDONED) && exit == EXIT_NACK &&
             (d->failed_here || intake_counts_requeues(i) || (d->was_started && d->charged > 0)))
        remember(i, d, intake_counts_requeues(i));
}

bool intake_expects_return(const struct intake *i)
{
    return i->n_expected > 0 && clock_now() < i->expected_until;
}

/* ---- on the way in ---- */

/* A count of unknown origin is taken for the workers'. Otherwise a poison job that moves between replicas would never end. */
bool intake_recall(struct delivery *arrival)
{
    struct intake *i = intake_of(arrival);
    struct awaited *a =
        arrival->is_redelivery ? redelivery_find(&i->returned, arrival, NULL) : NULL;
    uint8_t own = a != NULL ? (uint8_t)minimum(a->own_count, arrival->delivery_count) : 0;
    arrival->charged = i->queue.judges ? arrival->delivery_count - own : 0;
    arrival->returns = (uint16_t)maximum(a != NULL ? a->returns : 0, delivery_attempts(arrival));
    if (a == NULL)
        return false;
    arrival->was_started = a->was_started;
    arrival->failed_here = a->failures > arrival->failures;
    arrival->failures = a->failures;
    arrival->received_at = a->received_at;
    arrival->queued_at = i->queue.returns_last ? 0 : a->queued_at;
    i->n_expected -= i->n_expected > 0;
    redelivery_remove(&i->returned, a);
    return true;
}

/* ---- life cycle ---- */

void intake_returns_tick(struct intake *i, mono_t now)
{
    while (i->returned.n > 0 && now - redelivery_oldest(&i->returned)->since >= REMEMBER_FOR)
        forget_oldest(i);
}

void intake_returns_init(struct intake *i, const struct hash_seed *seed)
{
    redelivery_init(&i->returned, seed, BUCKETS);
}

void intake_returns_fini(struct intake *i)
{
    while (i->returned.n > 0)
        forget_oldest(i);
    redelivery_fini(&i->returned);
}
