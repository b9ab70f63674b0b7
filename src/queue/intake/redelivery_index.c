#include "queue/intake/redelivery_index.h"

#include "base/err.h"

#include <assert.h>
#include <stdlib.h>

/* Lists of struct awaited, in the order in which the entries were added. */
struct redelivery_bucket {
    struct list all, unsettled;
};

/* ---- digest ---- */

/* The digest is two 64-bit hashes, because with a large window a single hash might collide at some
 * point. Each field is hashed with a seed that depends on the fields before it, so moving bytes
 * from one field to the next changes the digest. */
struct digesting {
    struct hash_seed seed[2];
};

static void add(struct digesting *d, uint64_t kind, const void *p, size_t n)
{
    for (int i = 0; i < 2; i++) {
        d->seed[i].k1 ^= kind;
        d->seed[i].k0 ^= hash_bytes(&d->seed[i], p, n);
    }
}

/* Whether this is a header that RabbitMQ adds or changes on redelivery. */
static bool counts_deliveries(struct text name)
{
    return text_is(name, "x-delivery-count") || text_is(name, "x-acquired-count");
}

/* The order of the headers does not count. RabbitMQ 3 sorts them when it adds one, and a restored copy has CC elsewhere. */
static void add_headers(struct digesting *d, const struct props *props)
{
    struct header h;
    uint64_t sum[2] = {0};
    for (size_t at = 0; props_header_next(props, &at, &h);) {
        if (counts_deliveries(h.name))
            continue;
        struct digesting one = *d;
        add(&one, PROP_COUNT + 1u, h.name.p, h.name.n);
        add(&one, (uint64_t)(unsigned char)h.type << 8, h.value.p, h.value.n);
        sum[0] += one.seed[0].k0;
        sum[1] += one.seed[1].k0;
    }
    add(d, PROP_HEADERS, sum, sizeof sum);
}

static void add_props(struct digesting *d, const struct props *props)
{
    if (props->opaque)
        add(d, PROP_COUNT, props->raw, props->n_raw);
    for (unsigned which = 0; which < PROP_COUNT; which++) {
        struct text field = props_field(props, which);
        if (which != PROP_HEADERS && field.p != NULL)
            add(d, which, field.p, field.n);
    }
    add_headers(d, props);
}

static void digest_of(const struct redelivery_index *ix, const struct message *m, uint64_t out[2])
{
    struct digesting d = {{ix->seed, {~ix->seed.k0, ix->seed.k1}}};
    add(&d, PROP_COUNT + 2u, message_exchange(m).p, message_exchange(m).n);
    add(&d, PROP_COUNT + 3u, message_routing_key(m).p, message_routing_key(m).n);
    struct props props = message_props(m);
    add_props(&d, &props);
    add(&d, PROP_COUNT + 4u, message_body(m).p, message_body(m).n);
    out[0] = d.seed[0].k0;
    out[1] = d.seed[1].k0;
}

uint32_t redelivery_print(const struct redelivery_index *ix, struct delivery *d)
{
    uint64_t digest[2];
    if (d->print == 0) {
        digest_of(ix, &d->message, digest);
        d->print = (uint32_t)digest[0] | 1;
    }
    return d->print;
}

bool redelivery_is_same(const struct redelivery_index *ix, const struct delivery *a,
                        const struct delivery *b)
{
    uint64_t of_a[2], of_b[2];
    digest_of(ix, &a->message, of_a);
    digest_of(ix, &b->message, of_b);
    return of_a[0] == of_b[0] && of_a[1] == of_b[1] && a->generation == b->generation;
}

/* ---- the table ---- */

void redelivery_init(struct redelivery_index *ix, const struct hash_seed *seed, size_t n_buckets)
{
    *ix = (struct redelivery_index){.seed = *seed, .n_buckets = n_buckets};
    list_init(&ix->order);
}

void redelivery_fini(struct redelivery_index *ix)
{
    free(ix->buckets);
    *ix = (struct redelivery_index){.n = 0};
}

/* Most intakes never await a redelivery, so the buckets come with the first entry. */
static bool has_buckets(struct redelivery_index *ix)
{
    if (ix->buckets != NULL)
        return true;
    ix->buckets = calloc(ix->n_buckets, sizeof *ix->buckets);
    for (size_t i = 0; ix->buckets != NULL && i < ix->n_buckets; i++) {
        list_init(&ix->buckets[i].all);
        list_init(&ix->buckets[i].unsettled);
    }
    return ix->buckets != NULL;
}

static struct redelivery_bucket *bucket_of(struct redelivery_index *ix, const uint64_t digest[2])
{
    struct redelivery_bucket *b = &ix->buckets[digest[0] % ix->n_buckets];
    assert(b->all.prev != NULL && b->unsettled.prev != NULL);
    return b;
}

struct awaited *redelivery_note(struct redelivery_index *ix, const struct delivery *d, mono_t now)
{
    struct awaited *a = has_buckets(ix) ? malloc(sizeof *a) : NULL;
    if (a == NULL)
        return NULL;
    *a = (struct awaited){.since = now, .generation = d->generation};
    digest_of(ix, &d->message, a->digest);
    list_init(&a->unsettled);
    list_push_back(&bucket_of(ix, a->digest)->all, &a->bucket);
    list_push_back(&ix->order, &a->order);
    ix->n++;
    return a;
}

struct awaited *redelivery_add(struct redelivery_index *ix, struct delivery *d, mono_t now)
{
    struct awaited *a = redelivery_note(ix, d, now);
    d->awaits_redelivery = true;
    d->awaited = a;
    if (a == NULL)
        return NULL;
    a->delivery = d;
    list_push_back(&bucket_of(ix, a->digest)->unsettled, &a->unsettled);
    return a;
}

void redelivery_remove(struct redelivery_index *ix, struct awaited *a)
{
    list_remove(&a->bucket);
    list_remove(&a->unsettled);
    list_remove(&a->order);
    if (a->delivery != NULL)
        a->delivery->awaits_redelivery = false;
    ix->n_suspended -= a->suspended;
    free(a);
    ix->n--;
}

void redelivery_settle(struct redelivery_index *ix, struct awaited *a, enum delivery_exit how,
                       mono_t now)
{
    a->delivery->awaited = NULL;
    a->delivery = NULL;
    a->settled = how;
    list_remove(&a->unsettled);
    redelivery_touch(ix, a, now);
}

void redelivery_touch(struct redelivery_index *ix, struct awaited *a, mono_t now)
{
    a->since = now;
    list_move_back(&ix->order, &a->order);
}

static bool is_equal(const struct awaited *a, const uint64_t digest[2], uint8_t generation)
{
    return a->digest[0] == digest[0] && a->digest[1] == digest[1] && a->generation == generation;
}

/* Among identical messages, a job that no worker has started is the safe match: whichever message has arrived, it
 * still runs once. Matching a started or settled job would ack the arrival without running it. That is right only
 * for a message that was delivered before, so it needs the mark `redelivered`. */
struct awaited *redelivery_find(struct redelivery_index *ix, const struct delivery *arrival,
                                bool (*is_untouched)(const struct delivery *d))
{
    uint64_t digest[2];
    if (ix->n == 0)
        return NULL;
    digest_of(ix, &arrival->message, digest);
    const struct redelivery_bucket *b = bucket_of(ix, digest);
    for (struct list *node = b->unsettled.next; node != &b->unsettled; node = node->next) {
        struct awaited *a = LIST_ENTRY(node, struct awaited, unsettled);
        if (is_equal(a, digest, arrival->generation) && is_untouched(a->delivery))
            return a;
    }
    if (!arrival->redelivered)
        return NULL;
    for (struct list *node = b->all.next; node != &b->all; node = node->next) {
        struct awaited *a = LIST_ENTRY(node, struct awaited, bucket);
        if (is_equal(a, digest, arrival->generation))
            return a;
    }
    return NULL;
}

void redelivery_forget_settled(struct redelivery_index *ix, const struct delivery *arrival)
{
    uint64_t digest[2];
    if (ix->n == 0)
        return;
    digest_of(ix, &arrival->message, digest);
    const struct redelivery_bucket *b = bucket_of(ix, digest);
    for (struct list *node = b->all.next, *next; node != &b->all; node = next) {
        struct awaited *a = LIST_ENTRY(node, struct awaited, bucket);
        next = node->next;
        if (a->delivery == NULL && is_equal(a, digest, arrival->generation))
            redelivery_remove(ix, a);
    }
}

struct awaited *redelivery_oldest(struct redelivery_index *ix)
{
    struct list *first = list_first(&ix->order);
    return first != NULL ? LIST_ENTRY(first, struct awaited, order) : NULL;
}
