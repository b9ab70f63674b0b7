#include "core/predict/waitlist.h"

#include "base/hash.h"

/* The seed is fixed, because the predictor's answers must not depend on its random seed. Colliding keys cost no
 * time here. */
static struct waitlist_counter *counter_of(struct waitlist *w, struct hb_key key, uint16_t *tag)
{
    static const struct hash_seed seed = {0, 0};
    uint64_t hash = hash_bytes(&seed, key.p, key.n);
    *tag = (uint16_t)(hash >> 48);
    return &w->counters[hash % WAITLIST_COUNTERS];
}

unsigned waitlist_add(struct waitlist *w, struct hb_key key)
{
    enum { COUNT_MAX = 255 };
    uint16_t tag;
    struct waitlist_counter *c = counter_of(w, key, &tag);
    if (c->tag != tag && c->count > 0 && --c->count > 0)
        return 0;
    c->tag = tag;
    if (c->count < COUNT_MAX)
        c->count++;
    return c->count;
}

void waitlist_remove(struct waitlist *w, struct hb_key key)
{
    uint16_t tag;
    struct waitlist_counter *c = counter_of(w, key, &tag);
    if (c->tag == tag)
        c->count = 0;
}
