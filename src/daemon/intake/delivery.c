#include "daemon/intake/delivery.h"

#include "base/num.h"
#include "daemon/intake/intake_internal.h"

#include <stdlib.h>
#include <string.h>

struct delivery *delivery_of(struct message *m)
{
    struct delivery *d = CONTAINER_OF(m, struct delivery, message);
    memset(d, 0, offsetof(struct delivery, message));
    list_init(&d->link);
    return d;
}

struct delivery *delivery_clone(const struct delivery *d)
{
    /* Includes the struct delivery in front of the message. */
    size_t bytes = message_bytes(&d->message);
    struct delivery *clone = malloc(bytes);
    if (clone == NULL)
        return NULL;
    memcpy(clone, d, bytes);
    list_init(&clone->link);
    clone->cookie = NULL;
    clone->aside = false;
    return clone;
}

void delivery_set_failures(struct delivery *d, uint32_t failures)
{
    if (failures <= d->failures)
        return;
    d->failures = failures < UINT16_MAX ? (uint16_t)failures : UINT16_MAX;
    d->failed_here = true;
}

bool delivery_is_stale(const struct delivery *d)
{
    return !consumer_holds(d->channel->consumer, d->id);
}

/* An `expiration` of 0 means that the message expires unless a worker is ready for it. Finding such
 * a worker takes a moment, so the message gets this much time. */
#define AT_ONCE (50 * MONO_MS)

mono_t delivery_lives_for(const struct delivery *d, mono_t now)
{
    struct props props = message_props(&d->message);
    struct text expiration = props_text(&props, PROP_EXPIRATION);
    uint64_t ms;
    if (expiration.n == 0 || num_parse_u64(expiration.p, expiration.n, &ms) < 0 ||
        ms > (uint64_t)(MONO_NEVER / MONO_MS))
        return MONO_NEVER;
    return (ms > 0 ? (mono_t)ms * MONO_MS : AT_ONCE) - (now - d->received_at);
}

bool delivery_is_expired(const struct delivery *d, mono_t now)
{
    return delivery_lives_for(d, now) <= 0;
}

void delivery_expire(struct delivery *d)
{
    intake_settle(d, d->awaits_redelivery || d->came_again ? DELIVERY_REQUEUE : DELIVERY_DISCARD);
}
