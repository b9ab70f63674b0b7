#include "core/pipeline/field_kind.h"

#include "base/array.h"

#include <math.h>
#include <stdlib.h>

/* In jobs: what a mean duration and a score remember, what a choice needs, and how long a turn lasts. */
enum { MEAN_MEMORY = 100, SCORE_MEMORY = 2000, LEAST_JOBS = 16, TURN = 500 };

/* In jobs: what `recent` remembers, and how long a value must have been away to return. Producers' clocks differ, so a time
 * may go back and forth for a few jobs. */
enum { RECENT_MEMORY = 4, LEAST_ABSENCE = 16 };

/* A run counts as over when this many other jobs have ended in a row. */
enum { RUN_OVER = 64 };

/* A busy machine can delay a job that takes no time by this much. */
enum { INSTANT_MS = 8 };

#define LEAST_SHARE 0.1F /* a kind drops its field at half of that */
#define LEAST_LEAD  1.1F /* of a candidate that replaces the chosen one */
#define IDLE_SHARE  0.01F

/* Among 60 random fields, two standard errors let one win in a quarter of all trials, and three in none of 100. */
#define STANDARD_ERRORS 3

/* A kind whose durations hardly vary gains nothing from a field that explains them, so its error counts as at least this. */
#define LEAST_ERROR 0.4F

/* ---- an arrival ---- */

static uint32_t hash_of(struct hash_seed seed, struct text t)
{
    uint32_t hash = (uint32_t)hash_bytes(&seed, t.p, t.n);
    return hash != 0 ? hash : 1;
}

static uint32_t id_of(const char *path, enum field_view view)
{
    return hash_of((struct hash_seed){0, view}, text_of(path));
}

uint32_t field_kind_hash_value(uint64_t secret, const struct field_candidate *c, struct text value)
{
    uint64_t salt = (uint64_t)(value.p == NULL) << 32 | c->id;
    return hash_of((struct hash_seed){secret, salt}, value.p != NULL ? value : text_of(""));
}

static int find(const struct field_kind *k, uint32_t id)
{
    for (size_t i = 0; i < k->n_candidates; i++)
        if (k->candidates[i].id == id)
            return (int)i;
    return FIELD_NONE;
}

int field_kind_add(struct field_kind *k, const char *path, enum field_view view)
{
    uint32_t id = id_of(path, view);
    int at = find(k, id);
    if (at != FIELD_NONE)
        return at;
    at = find(k, 0);
    if (at == FIELD_NONE && k->n_candidates < FIELD_CANDIDATES &&
        array_reserve(&k->candidates, &k->cap, k->n_candidates + 1, sizeof *k->candidates) == 0)
        at = (int)k->n_candidates++;
    if (at == FIELD_NONE)
        return at;
    k->candidates[at] = (struct field_candidate){.id = id, .view = (uint8_t)view};
    memcpy(k->candidates[at].path, path, strlen(path) + 1);
    return at;
}

struct sampling {
    struct field_kind *kind;
    uint64_t secret;
    uint32_t n_seen;
    uint32_t cells[FIELD_CANDIDATES]; /* 0 where the job lacks the field */
};

/* Of several fields with one path, the first counts. */
static bool read_field(void *ctx, const struct field *f)
{
    struct sampling *s = ctx;
    struct field_kind *k = s->kind;
    int at = s->n_seen < k->from ? find(k, id_of(f->path, f->view))
                                 : field_kind_add(k, f->path, f->view);
    if (at == FIELD_NONE && s->n_seen >= k->from && k->next_from == 0)
        k->next_from = s->n_seen;
    if (at != FIELD_NONE && s->cells[at] == 0)
        s->cells[at] = field_kind_hash_value(s->secret, &k->candidates[at], f->value);
    s->n_seen++;
    return true;
}

struct field_sample *field_kind_sample(struct field_kind *k, uint64_t secret, const struct job *job)
{
    struct sampling s = {.kind = k, .secret = secret};
    field_walk(job, NULL, read_field, &s);
    struct field_sample *sample =
        malloc(sizeof *sample + k->n_candidates * sizeof *sample->readings);
    if (sample == NULL)
        return NULL;
    *sample = (struct field_sample){
        .kind_hash = k->hash, .ordinal = ++k->n_sampled, .n = k->n_candidates};
    for (size_t i = 0; i < k->n_candidates; i++) {
        struct field_candidate *c = &k->candidates[i];
        uint32_t cell =
            s.cells[i] != 0 ? s.cells[i] : field_kind_hash_value(secret, c, (struct text){0});
        if (cell != c->latest_cell)
            c->run_began = sample->ordinal;
        sample->readings[i] = (struct field_reading){c->id, cell, c->latest_cell, c->run_began};
        c->latest_cell = cell;
    }
    return sample;
}

/* ---- scores ---- */

static void add_to_mean(float *n, float *mean, float x)
{
    *n = fminf(*n + 1, MEAN_MEMORY);
    *mean += (x - *mean) / *n;
}

/* The kind's mean counts as one job of the cell. So a value that is new predicts just what the kind does, and one
 * that has been seen once is believed only by half. */
static float predict(struct field_cell cell, float kinds_mean)
{
    return (kinds_mean + cell.n * cell.mean) / (1 + cell.n);
}

static float squared(float x)
{
    return x * x;
}

static void add_saving(struct field_saving *s, float saved, float n)
{
    s->mean += (saved - s->mean) / n;
    s->square += (squared(saved) - s->square) / n;
}

static void score(struct field_candidate *c, float y, float by_kind, float by_own,
                  float by_neighbour)
{
    bool is_first = c->n <= 0;
    c->n = fminf(c->n + 1, SCORE_MEMORY);
    c->error += (squared(y - by_kind) - c->error) / c->n;
    add_saving(&c->over_kind, squared(y - by_kind) - squared(y - by_own), c->n);
    add_saving(&c->over_neighbour, squared(y - by_neighbour) - squared(y - by_own), c->n);
    c->low = is_first ? by_own : fminf(by_own, c->low + (by_kind - c->low) / SCORE_MEMORY);
    c->high = is_first ? by_own : fmaxf(by_own, c->high + (by_kind - c->high) / SCORE_MEMORY);
}

static float foretold_change(const struct field_return *r, float by_kind)
{
    return fminf(fabsf(r->by_own - r->by_recent), fabsf(r->by_own - by_kind));
}

/* With many workers, several runs end at the same time. The one that foretells the largest change is followed. */
static void note_return(struct field_return *followed, struct field_return next, float by_kind)
{
    if (followed->n_others >= RUN_OVER ||
        foretold_change(&next, by_kind) > foretold_change(followed, by_kind))
        *followed = next;
}

/* Call it after score(). A job outside the followed run saves nothing. */
static void score_return(struct field_candidate *c, const struct field_reading *r, float y,
                         float by_kind)
{
    float saved = 0;
    bool is_followed = r->run_began == c->returned.run_began;
    c->returned.n_others = is_followed ? 0 : c->returned.n_others + 1;
    if (is_followed)
        saved = fminf(squared(y - c->returned.by_recent), squared(y - by_kind)) -
                squared(y - c->returned.by_own);
    add_saving(&c->over_recent, saved, c->n);
}

/* The distance between two ordinals, which is negative if `to` arrived first. */
static int32_t jobs_since(uint32_t from, uint32_t to)
{
    return (int32_t)(to - from);
}

/* ---- the choice ---- */

static float share_of(const struct field_candidate *c)
{
    return c->over_kind.mean / fmaxf(c->error, LEAST_ERROR);
}

/* Whether the mean saving exceeds STANDARD_ERRORS times its standard error. The mean square stands in for the
 * variance. It is never smaller, so one lucky job cannot pass the test. */
static bool is_beyond_chance(struct field_saving s, float n)
{
    return s.mean > 0 && n * squared(s.mean) > squared(STANDARD_ERRORS) * s.square;
}

/* The jobs of a run share their predictions, so even a tiny lead would repeat until it seemed beyond chance. */
static bool foretells_runs(const struct field_candidate *c)
{
    return c->over_recent.mean > LEAST_SHARE * c->error && is_beyond_chance(c->over_recent, c->n);
}

static bool is_proved(const struct field_candidate *c)
{
    return c->n >= LEAST_JOBS && is_beyond_chance(c->over_kind, c->n) &&
           (is_beyond_chance(c->over_neighbour, c->n) || foretells_runs(c));
}

/* Each change of the field gives the kind's jobs new keys, whose estimates have to be learned again. So a rival
 * needs a lead, and the chosen field stays until its share has fallen well below what it took to choose it. */
static void choose(struct field_kind *k)
{
    float held = k->chosen != FIELD_NONE ? share_of(&k->candidates[k->chosen]) : 0;
    float best = fmaxf(LEAST_SHARE, LEAST_LEAD * held);
    if (held < LEAST_SHARE / 2)
        k->chosen = FIELD_NONE;
    for (size_t i = 0; i < k->n_candidates; i++) {
        const struct field_candidate *c = &k->candidates[i];
        if (share_of(c) > best && is_proved(c)) {
            best = share_of(c);
            k->chosen = (int)i;
        }
    }
}

/* The cells of a candidate that loses its place remain, so it does not start from nothing in its next turn. */
static void end_turn(struct field_kind *k)
{
    for (size_t i = 0; (k->from > 0 || k->next_from > 0) && i < k->n_candidates; i++)
        if (share_of(&k->candidates[i]) < IDLE_SHARE)
            k->candidates[i] = (struct field_candidate){0};
    k->from = k->next_from;
    k->next_from = k->n_in_turn = 0;
}

void field_kind_learn(struct field_kind *k, const struct field_sample *sample, double duration_ms,
                      struct field_cells *cells, uint32_t most_cells)
{
    float y = (float)log2(fmin(fmax(duration_ms, 1), 1e15)), by_kind = k->n > 0 ? k->mean : y;
    for (size_t i = 0; i < sample->n && i < k->n_candidates; i++) {
        const struct field_reading *r = &sample->readings[i];
        struct field_candidate *c = &k->candidates[i];
        if (r->id == 0 || r->id != c->id)
            continue;
        struct field_cell own = field_cells_get(cells, r->cell);
        float by_own = predict(own, by_kind);
        if (own.n > 0 && jobs_since(own.latest, r->run_began) > LEAST_ABSENCE)
            note_return(&c->returned, (struct field_return){r->run_began, by_own, k->recent},
                        by_kind);
        score(c, y, by_kind, by_own, predict(field_cells_get(cells, r->neighbours_cell), by_kind));
        score_return(c, r, y, by_kind);
        if (own.n <= 0 || jobs_since(own.latest, sample->ordinal) > 0)
            own.latest = sample->ordinal;
        add_to_mean(&own.n, &own.mean, y);
        field_cells_put(cells, own, most_cells);
    }
    add_to_mean(&k->n, &k->mean, y);
    if (jobs_since(k->newest_ended, sample->ordinal) > 0) {
        k->recent += (y - k->recent) / fminf(k->n, RECENT_MEMORY);
        k->newest_ended = sample->ordinal;
    }
    k->n_instant = duration_ms < INSTANT_MS ? k->n_instant + 1 : 0;
    choose(k);
    if (++k->n_in_turn == TURN)
        end_turn(k);
}
