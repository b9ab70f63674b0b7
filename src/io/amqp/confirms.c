#include "io/amqp/confirms.h"

#include "base/err.h"
#include "base/num.h"

#include <stdlib.h>

#define MOST_OPEN (UINT32_C(1) << 24)

/* NULL when none is open. */
static struct confirm *oldest(const struct confirms *c)
{
    return c->n_open > 0 ? LIST_ENTRY(c->open.next, struct confirm, order) : NULL;
}

static struct list *bucket_of(const struct confirms *c, uint64_t tag)
{
    return &c->buckets[tag & c->mask];
}

static struct confirm *find(const struct confirms *c, uint64_t tag)
{
    const struct list *bucket = bucket_of(c, tag);
    for (struct list *node = bucket->next; node != bucket; node = node->next) {
        struct confirm *s = LIST_ENTRY(node, struct confirm, bucket);
        if (s->tag == tag)
            return s;
    }
    return NULL;
}

int confirms_init(struct confirms *c, uint32_t max_open, uint64_t max_bytes)
{
    if (max_open == 0 || max_open > MOST_OPEN)
        return ERR_INVALID;
    uint32_t n_buckets = 1;
    while (n_buckets < max_open)
        n_buckets *= 2;
    *c = (struct confirms){
        .slots = malloc(max_open * sizeof *c->slots),
        .buckets = calloc(n_buckets, sizeof *c->buckets),
        .mask = n_buckets - 1,
        .max_open = max_open,
        .max_bytes = max_bytes,
    };
    if (c->slots == NULL || c->buckets == NULL) {
        confirms_fini(c);
        return ERR_NOMEM;
    }
    confirms_reset(c);
    return 0;
}

void confirms_fini(struct confirms *c)
{
    free(c->slots);
    free(c->buckets);
    *c = (struct confirms){0};
}

void confirms_reset(struct confirms *c)
{
    c->next = 1;
    c->answered = 0;
    c->n_open = 0;
    c->n_used = 0;
    c->open_bytes = 0;
    list_init(&c->open);
    list_init(&c->free);
    for (uint32_t i = 0; i <= c->mask; i++)
        list_init(&c->buckets[i]);
}

bool confirms_has_room(const struct confirms *c, uint64_t bytes)
{
    if (c->n_open == 0)
        return true;
    return c->n_open < c->max_open && c->open_bytes < c->max_bytes &&
           bytes <= c->max_bytes - c->open_bytes;
}

static struct confirm *free_slot(struct confirms *c)
{
    if (c->n_used == c->n_open)
        return &c->slots[c->n_used++];
    struct confirm *s = LIST_ENTRY(c->free.next, struct confirm, order);
    list_remove(&s->order);
    return s;
}

int confirms_add(struct confirms *c, const struct confirm *what)
{
    if (!confirms_has_room(c, what->bytes))
        return CONFIRMS_FULL;
    struct confirm *s = free_slot(c);
    *s = *what;
    s->tag = c->next++;
    list_push_back(&c->open, &s->order);
    list_push_back(bucket_of(c, s->tag), &s->bucket);
    c->n_open++;
    c->open_bytes += s->bytes;
    return 0;
}

static void take(struct confirms *c, struct confirm *s, struct confirm *out)
{
    *out = *s;
    list_remove(&s->order);
    list_remove(&s->bucket);
    list_push_front(&c->free, &s->order);
    c->n_open--;
    c->open_bytes -= s->bytes;
    c->answered = maximum(c->answered, s->tag);
}

int confirms_take(struct confirms *c, uint64_t tag, bool multiple, struct confirm *out)
{
    struct confirm *s = multiple ? oldest(c) : find(c, tag);
    if (s == NULL || (multiple && tag != 0 && s->tag > tag))
        return CONFIRMS_NONE;
    take(c, s, out);
    return 0;
}

int confirms_take_key(struct confirms *c, uint64_t key, struct confirm *out)
{
    for (struct list *node = c->open.next; node != &c->open; node = node->next) {
        struct confirm *s = LIST_ENTRY(node, struct confirm, order);
        if (s->key == key || c->n_open == 1) {
            take(c, s, out);
            return 0;
        }
    }
    return CONFIRMS_NONE;
}

bool confirms_is_unknown(const struct confirms *c, uint64_t tag)
{
    return tag >= c->next;
}

uint64_t confirms_oldest(const struct confirms *c)
{
    const struct confirm *s = oldest(c);
    return s != NULL ? s->tag : 0;
}
