#include "core/pipeline/key_admission.h"

#include "core/predict/value_key.h"

#include <stdlib.h>

enum { WAYS = 4, NOWHERE = KEY_ADMISSION_KEYS, WEIGHT_MAX = 255 };

/* The part of an entry that a lookup reads. A set of them fills one cache line. */
struct slot {
    uint64_t hash;
    uint8_t
        weight; /* the key's jobs, less the times that its set was too full; 0: the slot is free */
    bool admitted; /* only admitted keys have an entry */
};

struct key_admission {
    struct slot slots[KEY_ADMISSION_KEYS];
    struct key_admission_entry entries[KEY_ADMISSION_KEYS];
    struct hash_seed seed;
    mono_t
        ration_full_at; /* each admission moves it KEY_ADMISSION_REFILL further into the future */
    struct key_admission_refusals refusals;
};

struct key_admission *key_admission_new(const struct hash_seed *seed)
{
    struct key_admission *c = calloc(1, sizeof *c);
    if (c != NULL)
        c->seed = *seed;
    return c;
}

void key_admission_free(struct key_admission *c)
{
    free(c);
}

static size_t set_of(uint64_t hash)
{
    return (size_t)(hash % (KEY_ADMISSION_KEYS / WAYS)) * WAYS;
}

static size_t find(const struct key_admission *c, uint64_t hash)
{
    for (size_t i = set_of(hash); i < set_of(hash) + WAYS; i++)
        if (c->slots[i].hash == hash && c->slots[i].weight > 0)
            return i;
    return NOWHERE;
}

/* A key that is not admitted is replaced before an admitted one of the same weight. */
static unsigned worth(const struct slot *s)
{
    return 2U * s->weight + s->admitted;
}

/* If even the replaced key had several jobs, the others lose weight. Keys that have gone quiet thus make way. */
static size_t find_or_add(struct key_admission *c, uint64_t hash)
{
    size_t at = find(c, hash), first = set_of(hash);
    if (at != NOWHERE)
        return at;
    at = first;
    for (size_t i = first + 1; i < first + WAYS; i++)
        if (worth(&c->slots[i]) < worth(&c->slots[at]))
            at = i;
    if (c->slots[at].weight > 1)
        for (size_t i = first; i < first + WAYS; i++)
            c->slots[i].weight /= 2;
    c->slots[at] = (struct slot){.hash = hash};
    return at;
}

static bool has_ration(const struct key_admission *c, mono_t now)
{
    return c->ration_full_at <= mono_add(now, (KEY_ADMISSION_BURST - 1) * KEY_ADMISSION_REFILL);
}

struct key_admission_visit key_admission_check(const struct key_admission *c, const struct key *key,
                                               const struct key_part *label, mono_t now)
{
    struct key_admission_visit visit = {
        .hash = hash_bytes(&c->seed, key->raw, key->n),
        .source = label->source,
        .rationed = label->may_be_id,
    };
    if (visit.rationed && !has_ration(c, now)) {
        size_t at = find(c, visit.hash);
        visit.refused = at == NOWHERE ||
                        (!c->slots[at].admitted && c->slots[at].weight + 1 < KEY_ADMISSION_PROOF);
    }
    return visit;
}

/* This runs for every job, so it does without snprintf. */
static void describe(const struct key_source *source, char out[KEY_ADMISSION_SOURCE_BYTES])
{
    struct text word = text_of(source->kind != KEY_NONE ? key_source_word(source->kind) : "");
    const char *name = source->name != NULL ? source->name : "";
    size_t n = strnlen(name, KEY_ADMISSION_SOURCE_BYTES - 1 - word.n);
    memcpy(out, word.p, word.n);
    memcpy(out + word.n, name, n);
    out[word.n + n] = '\0';
}

static size_t add_weight(struct key_admission *c, uint64_t hash)
{
    size_t at = find_or_add(c, hash);
    if (c->slots[at].weight < WEIGHT_MAX)
        c->slots[at].weight++;
    return at;
}

/* A job with a value key counts for its kind. */
static size_t kind_bytes(const struct key *key)
{
    return value_key_kind((struct hb_key){key->raw, key->n}).n;
}

static void count_admitted(struct key_admission *c, const struct key_admission_visit *visit,
                           const struct key *key, mono_t now)
{
    size_t at = add_weight(c, visit->hash);
    struct key_admission_entry *e = &c->entries[at];
    if (!c->slots[at].admitted) {
        c->slots[at].admitted = true;
        e->key = *key;
        e->key.n = kind_bytes(key);
        e->key.n_parent = e->key.n < key->n ? 0 : key->n_parent;
        e->jobs = 0;
        if (visit->rationed && has_ration(c, now))
            c->ration_full_at = mono_add(mono_max(c->ration_full_at, now), KEY_ADMISSION_REFILL);
    }
    describe(&visit->source, e->source);
    e->jobs++;
    e->last_at = now;
}

void key_admission_count(struct key_admission *c, const struct key_admission_visit *visit,
                         const struct key *key, mono_t now)
{
    struct key_admission_visit counted = *visit;
    if (visit->refused) {
        (void)add_weight(c, visit->hash);
        c->refusals.jobs++;
        describe(&visit->source, c->refusals.source);
        counted =
            (struct key_admission_visit){.hash = hash_bytes(&c->seed, key->raw, kind_bytes(key))};
    }
    if (key->n > 0)
        count_admitted(c, &counted, key, now);
}

const struct key_admission_entry *key_admission_find(const struct key_admission *c, struct text key)
{
    size_t at = find(c, hash_bytes(&c->seed, key.p, key.n));
    return at != NOWHERE && c->slots[at].admitted ? &c->entries[at] : NULL;
}

const struct key_admission_entry *key_admission_next(const struct key_admission *c, size_t *at)
{
    while (*at < KEY_ADMISSION_KEYS) {
        size_t i = (*at)++;
        if (c->slots[i].admitted)
            return &c->entries[i];
    }
    return NULL;
}

const struct key_admission_refusals *key_admission_refusals(const struct key_admission *c)
{
    return &c->refusals;
}
