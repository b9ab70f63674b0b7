/*
 * Reading all fields of every job would cost too much, so only a sample of the jobs is read. Other jobs are searched
 * for their kind's chosen field alone, and not at all if it has none.
 *
 * A sample is taken when the job arrives, and holds only hashes. So the message may be gone when the job ends, as it
 * is with `backend: sidecar`. Whether a job is sampled is decided before its duration is known, and a sample keeps
 * its slot while its job can still be expected to end. So the long jobs, which end last, are not crowded out of the
 * sample by the short ones.
 *
 * `burst_free_at` limits the rate as a token bucket does. Each sample moves it on by SAMPLE_EVERY, and none is taken
 * while it lies more than SAMPLE_BURST such steps ahead. A first burst is thus learned in full, and a steady flow
 * costs a fixed share of the time.
 */
#include "core/pipeline/fields.h"

#include "base/bytes.h"
#include "base/num.h"
#include "core/pipeline/field_kind.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define SAMPLE_EVERY (5 * MONO_MS)

enum { SAMPLE_BURST = 1000, WAYS = 4, MOST_WEIGHT = 100, MOST_SHARES = 16 };

/* A sample costs about as much as the rest of a job's way. So after this many instant jobs in a row, which no field can tell
 * apart, a kind is sampled only to notice a change. A prime does not fall into step with a producer's pattern. */
enum { INSTANT_JOBS = 200, INSTANT_ONE_IN = 251 };

struct fields {
    struct fields_options o;
    struct fields_stats stats;
    uint32_t n_shares; /* this queue may use the limits divided by this */
    uint32_t n_kinds, n_samples;
    uint32_t next_victim; /* an index into `kinds` */
    mono_t burst_free_at; /* each sample moves it SAMPLE_EVERY further into the future */
    /* Jobs' numbers. A *stay* is the number of jobs that arrive between a job's arrival and its end. */
    uint64_t newest_arrived, newest_ended, longest_stay;
    struct field_cells cells;
    struct field_kind *kinds[FIELDS_KINDS];       /* in buckets of WAYS, by their hash */
    struct field_sample *samples[FIELDS_SAMPLES]; /* by the job's number */
};

struct fields *fields_new(const struct fields_options *o)
{
    struct fields *f = calloc(1, sizeof *f);
    if (f == NULL)
        return NULL;
    f->o = *o;
    f->n_shares = 1;
    return f;
}

static void kind_free(struct field_kind *k)
{
    if (k != NULL)
        free(k->candidates);
    free(k);
}

void fields_free(struct fields *f)
{
    if (f == NULL)
        return;
    for (size_t i = 0; i < FIELDS_KINDS; i++)
        kind_free(f->kinds[i]);
    for (size_t i = 0; i < FIELDS_SAMPLES; i++)
        free(f->samples[i]);
    free(f->cells.v);
    free(f);
}

void fields_share_memory(struct fields *f, size_t n_queues)
{
    f->n_shares = (uint32_t)minimum(maximum(n_queues, 1), MOST_SHARES);
}

/* ---- what is known ---- */

static uint64_t hash_of(const struct fields *f, struct text kind)
{
    return hash_bytes(&f->o.seed, kind.p, kind.n);
}

static size_t bucket_of(uint64_t hash)
{
    return (size_t)(hash % (FIELDS_KINDS / WAYS)) * WAYS;
}

static struct field_kind *find(const struct fields *f, uint64_t hash)
{
    for (size_t i = bucket_of(hash); i < bucket_of(hash) + WAYS; i++)
        if (f->kinds[i] != NULL && f->kinds[i]->hash == hash)
            return f->kinds[i];
    return NULL;
}

static const struct field_candidate *chosen_of(const struct field_kind *k)
{
    return k != NULL && k->chosen != FIELD_NONE ? &k->candidates[k->chosen] : NULL;
}

/* Returns whether there is a candidate. */
static bool describe(const struct field_kind *k, const struct field_candidate *c,
                     struct field_info *out)
{
    static const char *const words[FIELD_N_VIEWS] = {"", "size of ", "length of "};
    if (c == NULL)
        return false;
    *out = (struct field_info){.kind = k->key,
                               .explains = (double)(c->over_kind.mean / fmaxf(c->error, 1e-6F)),
                               .shortest_ms = exp2((double)c->low),
                               .longest_ms = exp2((double)c->high)};
    snprintf(out->name, sizeof out->name, "%s%s", words[c->view], c->path);
    return true;
}

struct fields_stats fields_stats(const struct fields *f)
{
    return f->stats;
}

bool fields_choice(const struct fields *f, struct text kind, struct field_info *out)
{
    const struct field_kind *k = find(f, hash_of(f, kind));
    return describe(k, chosen_of(k), out);
}

bool fields_next_choice(const struct fields *f, size_t *at, struct field_info *out)
{
    while (*at < FIELDS_KINDS) {
        const struct field_kind *k = f->kinds[(*at)++];
        if (describe(k, chosen_of(k), out))
            return true;
    }
    return false;
}

size_t fields_best(const struct fields *f, struct text kind, struct field_info *out, size_t most)
{
    const struct field_kind *k = find(f, hash_of(f, kind));
    struct field_info info;
    size_t n = 0;
    for (size_t i = 0; k != NULL && i < k->n_candidates; i++) {
        if (!describe(k, &k->candidates[i], &info) || info.explains < 0.01)
            continue;
        size_t at = n;
        n += n < most;
        for (; at > 0 && info.explains > out[at - 1].explains; at--)
            if (at < most)
                out[at] = out[at - 1];
        if (at < most)
            out[at] = info;
    }
    return n;
}

void fields_each_waiting_value(const struct fields *f, struct text kind,
                               void (*each)(void *ctx, uint32_t hash, double typical_ms), void *ctx)
{
    const struct field_kind *k = find(f, hash_of(f, kind));
    const struct field_candidate *c = chosen_of(k);
    for (size_t i = 0; c != NULL && i < FIELDS_SAMPLES; i++) {
        const struct field_sample *s = f->samples[i];
        if (s == NULL || s->kind_hash != k->hash || (size_t)k->chosen >= s->n ||
            s->readings[k->chosen].id != c->id)
            continue;
        struct field_cell cell = field_cells_get(&f->cells, s->readings[k->chosen].cell);
        if (cell.n > 0)
            each(ctx, cell.hash, exp2((double)cell.mean));
    }
}

/* ---- a job's key ---- */

/* Each kind has a secret of its own, so that keys do not show that two kinds have the same value. */
static uint64_t secret_of(const struct fields *f, struct text kind)
{
    return hash_bytes(&f->o.secret.seed, kind.p, kind.n);
}

struct field_lookup {
    const struct field_candidate *chosen;
    uint64_t secret;
    uint32_t hash; /* 0 until the field is found */
};

static bool hash_field(void *ctx, const struct field *field)
{
    struct field_lookup *l = ctx;
    if (field->view == l->chosen->view)
        l->hash = field_kind_hash_value(l->secret, l->chosen, field->value);
    return l->hash == 0;
}

uint32_t fields_hash_value(const struct fields *f, struct text kind, const struct job *job)
{
    const struct field_candidate *c =
        f->stats.n_split > 0 ? chosen_of(find(f, hash_of(f, kind))) : NULL;
    if (c == NULL)
        return 0;
    struct field_lookup l = {.chosen = c, .secret = secret_of(f, kind)};
    field_walk(job, c->path, hash_field, &l);
    return l.hash != 0 ? l.hash : field_kind_hash_value(l.secret, c, (struct text){0});
}

/* ---- learning ---- */

static void note_choice(struct fields *f, const struct field_kind *k, int before)
{
    if (k->chosen == before)
        return;
    struct field_info info = {.kind = k->key};
    f->stats.n_split += describe(k, chosen_of(k), &info);
    f->stats.n_split -= before != FIELD_NONE;
    f->stats.version++;
    if (f->o.changed != NULL)
        f->o.changed(f->o.ctx, &info);
}

/* Returns a place for a new kind, or NULL. As with cells, a newcomer has to wear a busy kind down before it replaces it. That is
 * the weakest one in a full bucket, or else the next one in turn. */
static struct field_kind **make_room(struct fields *f, uint64_t hash)
{
    struct field_kind **bucket = f->kinds + bucket_of(hash), **place = bucket;
    for (struct field_kind **p = bucket; p < bucket + WAYS && *place != NULL; p++)
        place = *p == NULL || (*p)->weight < (*place)->weight ? p : place;
    if (*place == NULL && f->n_kinds < FIELDS_KINDS / f->n_shares)
        return place;
    struct field_kind **weakest = place;
    while (*weakest == NULL)
        weakest = &f->kinds[f->next_victim++ % FIELDS_KINDS];
    (*weakest)->weight *= 0.9F;
    if ((*weakest)->weight > 2)
        return NULL;
    int before = (*weakest)->chosen;
    (*weakest)->chosen = FIELD_NONE;
    note_choice(f, *weakest, before);
    kind_free(*weakest);
    *weakest = NULL;
    f->n_kinds--;
    return place;
}

/* Counts one job of the kind. Returns NULL if the kind has no place. */
static struct field_kind *use_kind(struct fields *f, struct text kind)
{
    uint64_t hash = hash_of(f, kind);
    struct field_kind *k = find(f, hash);
    struct field_kind **place = k == NULL && kind.n > 0 ? make_room(f, hash) : NULL;
    if (place != NULL && (k = *place = malloc(sizeof *k)) != NULL) {
        *k = (struct field_kind){.hash = hash, .key.n = kind.n, .chosen = FIELD_NONE};
        memcpy(k->key.raw, kind.p, kind.n);
        f->n_kinds++;
    }
    if (k != NULL)
        k->weight = fminf(k->weight + 1, MOST_WEIGHT);
    return k;
}

static struct field_sample *take_sample(struct fields *f, struct text kind, const struct job *job)
{
    struct field_kind *k = use_kind(f, kind);
    return k != NULL ? field_kind_sample(k, secret_of(f, kind), job) : NULL;
}

/* Frees the sample. The result is that of fields_ended. */
static uint32_t learn(struct fields *f, struct field_sample *sample, double duration_ms)
{
    struct field_kind *k = sample != NULL ? find(f, sample->kind_hash) : NULL;
    uint32_t hash = 0;
    if (k != NULL) {
        int before = k->chosen;
        field_kind_learn(k, sample, duration_ms, &f->cells, FIELDS_CELLS / f->n_shares);
        note_choice(f, k, before);
        size_t at = (size_t)k->chosen;
        if (at < sample->n && sample->readings[at].id == k->candidates[at].id)
            hash = sample->readings[at].cell;
    }
    free(sample);
    return hash;
}

/* A job's end may never be told. But a backlog may be deeper than the table, and its long jobs end last. Without their samples,
 * the field would seem to explain nothing. */
static bool is_lost(const struct fields *f, const struct field_sample *sample)
{
    return sample->number <= f->newest_ended &&
           f->newest_arrived - sample->number > 2 * f->longest_stay;
}

static bool is_instant(const struct field_kind *k)
{
    return k != NULL && k->n_instant >= INSTANT_JOBS;
}

void fields_arrived(struct fields *f, uint64_t number, struct text kind, const struct job *job,
                    mono_t now)
{
    f->newest_arrived = maximum(f->newest_arrived, number);
    if (f->burst_free_at > mono_add(now, SAMPLE_BURST * SAMPLE_EVERY))
        return;
    if (number % INSTANT_ONE_IN != 0 && is_instant(find(f, hash_of(f, kind))))
        return;
    struct field_sample **place = &f->samples[number % FIELDS_SAMPLES];
    if (*place != NULL ? !is_lost(f, *place) : f->n_samples >= FIELDS_SAMPLES / f->n_shares)
        return;
    f->burst_free_at = mono_add(mono_max(f->burst_free_at, now), SAMPLE_EVERY);
    struct field_sample *sample = take_sample(f, kind, job);
    if (sample == NULL)
        return;
    sample->number = number;
    f->n_samples += *place == NULL;
    free(*place);
    *place = sample;
}

uint32_t fields_ended(struct fields *f, uint64_t number, double duration_ms)
{
    struct field_sample **place = &f->samples[number % FIELDS_SAMPLES];
    f->newest_ended = maximum(f->newest_ended, number);
    if (*place == NULL || (*place)->number != number || !(duration_ms >= 0))
        return 0;
    f->longest_stay = maximum(f->longest_stay, f->newest_arrived - number);
    uint32_t hash = learn(f, *place, duration_ms);
    *place = NULL;
    f->n_samples--;
    return hash;
}

void fields_teach(struct fields *f, struct text kind, const struct job *job, double duration_ms)
{
    learn(f, take_sample(f, kind, job), duration_ms);
}

/* ---- as bytes ---- */

int fields_encode(const struct fields *f, bool with_choices, struct buf *out)
{
    struct writer w = {.out = out};
    put_uint(&w, f->o.secret.seed.k0, 8);
    put_uint(&w, f->o.secret.seed.k1, 8);
    put_uint(&w, f->o.secret.made_ms, 8);
    for (size_t i = 0; with_choices && i < FIELDS_KINDS; i++) {
        const struct field_candidate *c = chosen_of(f->kinds[i]);
        if (c == NULL)
            continue;
        const float score[] = {c->n, c->error, c->over_kind.mean, c->low, c->high};
        put_uint(&w, f->kinds[i]->key.n, 2);
        put_bytes(&w, f->kinds[i]->key.raw, f->kinds[i]->key.n);
        put_uint(&w, c->view, 1);
        put_uint(&w, strlen(c->path), 1);
        put_bytes(&w, c->path, strlen(c->path));
        for (size_t k = 0; k < ARRAY_SIZE(score); k++)
            put_double(&w, (double)score[k]);
    }
    return w.failed;
}

/* The choice brings its score along, so it holds while the cells are learned again. */
static bool merge_choice(struct fields *f, struct reader *r)
{
    struct field_candidate c = {0};
    float *const score[] = {&c.n, &c.error, &c.over_kind.mean, &c.low, &c.high};
    struct text kind = {.n = get_uint(r, 2)};
    kind.p = (const char *)get_bytes(r, kind.n);
    c.view = (uint8_t)get_uint(r, 1);
    size_t n_path = get_uint(r, 1);
    const unsigned char *path = get_bytes(r, n_path);
    for (size_t i = 0; i < ARRAY_SIZE(score); i++)
        *score[i] = (float)fmin(fmax(get_double(r), 0), i < 3 ? 1e4 : 64); /* NaN becomes 0 */
    if (r->short_ || kind.n > KEY_MAX_BYTES || c.view >= FIELD_N_VIEWS || n_path >= sizeof c.path)
        return false;
    memcpy(c.path, path, n_path);
    struct field_kind *k = use_kind(f, kind);
    int at = k != NULL && k->chosen == FIELD_NONE ? field_kind_add(k, c.path, c.view) : FIELD_NONE;
    if (at == FIELD_NONE)
        return true;
    c.id = k->candidates[at].id;
    k->candidates[at] = c;
    k->chosen = at;
    k->weight = MOST_WEIGHT;
    note_choice(f, k, FIELD_NONE);
    return true;
}

/* The older secret wins, and the seed breaks a tie. All replicas therefore arrive at the same secret, in whatever
 * order they hear of each other. */
bool fields_merge(struct fields *f, struct text bytes)
{
    struct reader r = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
    struct fields_secret other, *own = &f->o.secret;
    other.seed.k0 = get_uint(&r, 8);
    other.seed.k1 = get_uint(&r, 8);
    other.made_ms = get_uint(&r, 8);
    bool is_whole = !r.short_;
    if (is_whole && (other.made_ms != own->made_ms ? other.made_ms < own->made_ms
                                                   : other.seed.k0 < own->seed.k0)) {
        *own = other;
        f->stats.version++;
    }
    while (is_whole && r.left > 0)
        is_whole = merge_choice(f, &r);
    return is_whole;
}
