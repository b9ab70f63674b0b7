#include "daemon/intake/delivery.h"

#include "base/num.h"
#include "daemon/intake/intake_internal.h"
#include "io/amqp/copy.h"
#include "io/os/clock.h"

#include <string.h>

struct delivery *delivery_of(struct message *m)
{
    struct delivery *d = CONTAINER_OF(m, struct delivery, message);
    memset(d, 0, offsetof(struct delivery, message));
    list_init(&d->link);
    return d;
}

bool delivery_is_stale(const struct delivery *d)
{
    return !consumer_holds(d->channel->consumer, d->id);
}

/* An `expiration` of 0 means that the message expires unless a worker is ready for it. Finding such
 * a worker takes a moment, so the message gets this much time. */
#define AT_ONCE (50 * MONO_MS)

static uint64_t ttl_ms_of(const struct delivery *d)
{
    struct props props = message_props(&d->message);
    struct text expiration = props_text(&props, PROP_EXPIRATION);
    struct queue_number of_queue = intake_of(d)->queue.ttl_ms;
    uint64_t ms;
    if (expiration.n == 0 || num_parse_u64(expiration.p, expiration.n, &ms) < 0)
        ms = UINT64_MAX;
    return of_queue.is_set && (uint64_t)of_queue.value < ms ? (uint64_t)of_queue.value : ms;
}

mono_t delivery_lives_for(const struct delivery *d, mono_t now)
{
    uint64_t ms = ttl_ms_of(d);
    if (ms > (uint64_t)(MONO_NEVER / MONO_MS))
        return MONO_NEVER;
    return (ms > 0 ? (mono_t)ms * MONO_MS : AT_ONCE) - (now - d->received_at);
}

bool delivery_has_expiration(const struct delivery *d)
{
    struct props props = message_props(&d->message);
    return props_text(&props, PROP_EXPIRATION).n > 0;
}

bool delivery_is_expired(const struct delivery *d, mono_t now)
{
    return delivery_lives_for(d, now) <= 0;
}

/* RabbitMQ can be set up to add timestamp_in_ms. The property has whole seconds, so the end of that second counts. */
static double published_ms(const struct delivery *d)
{
    struct props props = message_props(&d->message);
    struct header h;
    double ms;
    if (props_header(&props, text_of("timestamp_in_ms"), &h) && header_number(&h, &ms))
        return ms;
    return 1000 * ((double)props_number(&props, PROP_TIMESTAMP) + 1);
}

mono_t delivery_waited_before(const struct delivery *d, mono_t now, int64_t unix_ms)
{
    double waited_ms = (double)unix_ms - mono_to_ms(now - d->received_at) - published_ms(d);
    /* RabbitMQ has delivered the job, so a timestamp by which it had expired is wrong. */
    bool is_plausible = waited_ms > 0 && waited_ms < mono_to_ms(delivery_lives_for(d, now));
    return is_plausible && !d->redelivered && d->generation == 0
               ? (mono_t)(waited_ms * (double)MONO_MS)
               : 0;
}

/* A copy remembers when its original arrived. If RabbitMQ does not agree that it has expired, it would be
 * requeued for ever. */
void delivery_expire(struct delivery *d)
{
    if (intake_of(d)->options.origin != NULL) {
        delivery_send_home(d);
        return;
    }
    bool was_requeued =
        d->delivery_count > d->failures || copy_acquired_count(&d->message) > d->failures;
    bool came_back = d->generation > 0 && was_requeued && !d->came_again && !d->awaits_redelivery &&
                     delivery_is_expired(d, clock_now());
    intake_settle(d, came_back ? DELIVERY_DISCARD : DELIVERY_REQUEUE);
}

void delivery_forget(struct delivery *d)
{
    intake_forget(d);
}

void delivery_abandon(struct delivery *d)
{
    intake_settle(d, DELIVERY_REQUEUE);
}

/* A job that awaits redelivery was ready in RabbitMQ, so the purge has dropped it there. */
void delivery_purge(struct delivery *d)
{
    intake_settle(d, d->awaits_redelivery ? DELIVERY_REQUEUE : DELIVERY_ACK);
}
