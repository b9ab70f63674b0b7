#include "core/waits/kinds.h"

#include "base/array.h"

#include <stdlib.h>
#include <string.h>

enum { VICTIMS_TRIED = 8 };

void kinds_init(struct kinds *k, struct hash_seed seed)
{
    *k = (struct kinds){.seed = seed};
    memset(k->buckets, 0xff, sizeof k->buckets);
}

void kinds_fini(struct kinds *k)
{
    for (size_t i = 0; i < k->n; i++)
        free(k->v[i]);
    free(k->v);
}

static uint16_t bucket_of(const struct kinds *k, struct hb_key key)
{
    return (uint16_t)(hash_bytes(&k->seed, key.p, key.n) % KINDS_BUCKETS);
}

static uint16_t find_in(const struct kinds *k, uint16_t bucket, struct hb_key key)
{
    uint16_t i = k->buckets[bucket];
    while (i != KINDS_NONE && (k->v[i]->n_key != key.n || memcmp(k->v[i]->key, key.p, key.n) != 0))
        i = k->v[i]->next;
    return i;
}

uint16_t kinds_find(const struct kinds *k, struct hb_key key)
{
    return key.n > 0 ? find_in(k, bucket_of(k, key), key) : KINDS_NONE;
}

static uint16_t find_unused(struct kinds *k)
{
    for (unsigned tried = 0; tried < VICTIMS_TRIED; tried++) {
        k->next_victim = (uint16_t)((k->next_victim + 1) % k->n);
        if (k->v[k->next_victim]->n_recorded == 0)
            return k->next_victim;
    }
    return KINDS_NONE;
}

static uint16_t find_new_place(struct kinds *k)
{
    if (array_reserve(&k->v, &k->room, k->n + 1U, sizeof(struct kind *)) < 0)
        return KINDS_NONE;
    return k->n;
}

static void evict(struct kinds *k, uint16_t i)
{
    uint16_t *link = &k->buckets[k->v[i]->bucket];
    while (*link != i)
        link = &k->v[*link]->next;
    *link = k->v[i]->next;
    free(k->v[i]);
}

uint16_t kinds_add(struct kinds *k, struct hb_key key, uint16_t limit)
{
    if (key.n == 0)
        return KINDS_NONE;
    uint16_t bucket = bucket_of(k, key), i = find_in(k, bucket, key);
    if (i != KINDS_NONE)
        return i;
    i = k->n < limit ? find_new_place(k) : find_unused(k);
    struct kind *kind = i != KINDS_NONE ? calloc(1, sizeof *kind + key.n) : NULL;
    if (kind == NULL)
        return KINDS_NONE;
    if (i == k->n)
        k->n++;
    else
        evict(k, i);
    kind->bucket = bucket;
    kind->next = k->buckets[bucket];
    kind->n_key = (uint16_t)key.n;
    memcpy(kind->key, key.p, key.n);
    k->v[i] = kind;
    k->buckets[bucket] = i;
    return i;
}
