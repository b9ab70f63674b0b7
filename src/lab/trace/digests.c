#include "lab/trace/digests.h"

#include "base/hash.h"

#include <stdlib.h>
#include <string.h>

enum { FIRST_CAP = 1024 }; /* a power of two */

/* The digest 0 marks a free slot. */
static struct digest_entry *slot_of(const struct digests *d, uint64_t digest)
{
    size_t i = digest & (d->cap - 1);
    while (d->slots[i].digest != 0 && d->slots[i].digest != digest)
        i = (i + 1) & (d->cap - 1);
    return &d->slots[i];
}

static bool grow(struct digests *d)
{
    struct digests larger = {.n = d->n, .cap = d->cap > 0 ? 2 * d->cap : FIRST_CAP};
    larger.slots = calloc(larger.cap, sizeof *larger.slots);
    if (larger.slots == NULL)
        return false;
    for (size_t i = 0; i < d->cap; i++)
        if (d->slots[i].digest != 0)
            *slot_of(&larger, d->slots[i].digest) = d->slots[i];
    free(d->slots);
    *d = larger;
    return true;
}

struct digest_entry *digests_enter(struct digests *d, uint64_t digest)
{
    if (d->n >= d->cap / 4 * 3 && !grow(d))
        return NULL;
    digest += digest == 0;
    struct digest_entry *entry = slot_of(d, digest);
    d->n += entry->digest == 0;
    entry->digest = digest;
    return entry;
}

void digests_fini(struct digests *d)
{
    free(d->slots);
    *d = (struct digests){0};
}

static uint64_t mix(uint64_t digest, const void *data, size_t n)
{
    return hash_bytes(&(struct hash_seed){digest, 0}, data, n);
}

uint64_t digests_of_json(json_t *value) /* NOLINT(misc-no-recursion): jansson limits the depth */
{
    uint64_t digest = value != NULL ? json_typeof(value) : JSON_NULL;
    if (json_is_string(value))
        return mix(digest, json_string_value(value), json_string_length(value));
    if (json_is_integer(value))
        return mix(digest, &(json_int_t){json_integer_value(value)}, sizeof(json_int_t));
    if (json_is_real(value))
        return mix(digest, &(double){json_real_value(value)}, sizeof(double));
    for (size_t i = 0; i < json_array_size(value); i++)
        digest = mix(digests_of_json(json_array_get(value, i)), &digest, sizeof digest);
    for (void *i = json_object_iter(value); i != NULL; i = json_object_iter_next(value, i)) {
        const char *name = json_object_iter_key(i);
        digest += mix(digests_of_json(json_object_iter_value(i)), name, strlen(name));
    }
    return digest;
}
