#include "daemon/intake/delivery.h"

#include "base/num.h"
#include "daemon/intake/intake_internal.h"

#include <stdlib.h>
#include <string.h>

struct held *held_of(struct message *m)
{
    struct held *h = CONTAINER_OF(m, struct held, message);
    memset(h, 0, offsetof(struct held, message));
    list_init(&h->link);
    return h;
}

struct held *held_clone(const struct held *h)
{
    size_t bytes = message_bytes(&h->message); /* with the struct before it */
    struct held *clone = malloc(bytes);
    if (clone == NULL)
        return NULL;
    memcpy(clone, h, bytes);
    list_init(&clone->link);
    clone->cookie = NULL;
    clone->aside = false;
    return clone;
}

void held_set_failures(struct held *h, uint32_t failures)
{
    if (failures <= h->failures)
        return;
    h->failures = failures < UINT16_MAX ? (uint16_t)failures : UINT16_MAX;
    h->failed_here = true;
}

bool held_is_stale(const struct held *h)
{
    return !consumer_holds(h->channel->consumer, h->id);
}

/* An `expiration` of 0 means to a worker that is ready, or to nobody. To find one takes a moment. */
#define AT_ONCE (50 * MONO_MS)

mono_t held_lives_for(const struct held *h, mono_t now)
{
    struct props props = message_props(&h->message);
    struct text expiration = props_text(&props, PROP_EXPIRATION);
    uint64_t ms;
    if (expiration.n == 0 || num_parse_u64(expiration.p, expiration.n, &ms) < 0 ||
        ms > (uint64_t)(MONO_NEVER / MONO_MS))
        return MONO_NEVER;
    return (ms > 0 ? (mono_t)ms * MONO_MS : AT_ONCE) - (now - h->received_at);
}

bool held_is_expired(const struct held *h, mono_t now)
{
    return held_lives_for(h, now) <= 0;
}

void held_expire(struct held *h)
{
    intake_settle(h, h->unbacked || h->came_again ? HELD_REQUEUE : HELD_DISCARD);
}
