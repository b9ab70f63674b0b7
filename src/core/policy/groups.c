#include "core/policy/groups.h"

#include <stdlib.h>
#include <string.h>

enum { FIRST_BITS = 6, BITS_MAX = 30 };

bool groups_init(struct groups *g, uint64_t seed)
{
    *g = (struct groups){.bits = FIRST_BITS, .seed = {seed, ~seed}};
    g->buckets = calloc((size_t)1 << g->bits, sizeof g->buckets[0]);
    return g->buckets != NULL;
}

void groups_fini(struct groups *g)
{
    free(g->buckets);
    free(g->positions);
    *g = (struct groups){0};
}

static struct group **bucket(const struct groups *g, uint64_t hash)
{
    return &g->buckets[hash >> (64 - g->bits)];
}

/* Twice as many buckets; without memory the chains just stay longer. */
static void grow(struct groups *g)
{
    struct groups larger = *g;
    larger.bits++;
    larger.buckets = calloc((size_t)1 << larger.bits, sizeof g->buckets[0]);
    if (larger.buckets == NULL)
        return;
    for (size_t i = 0; i < (size_t)1 << g->bits; i++)
        while (g->buckets[i] != NULL) {
            struct group *group = g->buckets[i], **to = bucket(&larger, group->hash);
            g->buckets[i] = group->next;
            group->next = *to;
            *to = group;
        }
    free(g->buckets);
    *g = larger;
}

static bool add_ids(struct groups *g)
{
    if (g->n_ids > UINT32_MAX / 2)
        return false;
    uint32_t n = g->n_ids > 0 ? 2 * g->n_ids : 1u << FIRST_BITS;
    uint32_t *positions = realloc(g->positions, n * sizeof *positions);
    if (positions == NULL)
        return false;
    for (uint32_t id = g->n_ids; id < n; id++)
        positions[id] = id + 1;
    g->positions = positions;
    g->n_ids = n;
    return true;
}

static struct group *make(struct groups *g, struct hb_key key, size_t n_parent, uint64_t hash)
{
    if (g->free_id == g->n_ids && !add_ids(g))
        return NULL;
    struct group *group = malloc(sizeof *group + key.n);
    if (group == NULL)
        return NULL;
    memset(group, 0,
           offsetof(struct group, recent.start)); /* only the first recent.n starts are ever read */
    group->hash = hash;
    group->id = g->free_id;
    g->free_id = g->positions[group->id];
    group->n_key = (uint16_t)key.n;
    group->n_parent = (uint16_t)n_parent;
    group_set_estimate(group, -1);
    line_init(&group->line, true);
    if (key.n > 0)
        memcpy(group->key, key.p, key.n);
    if (++g->n > (size_t)1 << (g->bits - 1) && g->bits < BITS_MAX)
        grow(g);
    struct group **to = bucket(g, hash);
    group->next = *to;
    *to = group;
    return group;
}

struct group *groups_join(struct groups *g, struct hb_key key, size_t n_parent)
{
    uint64_t hash = hash_bytes(&g->seed, key.p, key.n);
    struct group *group = *bucket(g, hash);
    if (group != NULL)
        group_prefetch(group);
    while (group != NULL && (group->hash != hash || group->n_key != key.n ||
                             (key.n > 0 && memcmp(group->key, key.p, key.n) != 0)))
        group = group->next;
    if (group == NULL)
        group = make(g, key, n_parent, hash);
    if (group != NULL)
        group->n_members++;
    return group;
}

bool groups_leave(struct groups *g, struct group *group)
{
    if (--group->n_members > 0)
        return false;
    struct group **at = bucket(g, group->hash);
    while (*at != group)
        at = &(*at)->next;
    *at = group->next;
    g->n--;
    g->positions[group->id] = g->free_id;
    g->free_id = group->id;
    free(group);
    return true;
}

void group_set_estimate(struct group *g, double estimate_ms)
{
    g->estimate_ms = estimate_ms;
    g->own_class = (uint8_t)(estimate_ms < 0 ? HB_SIZE_CLASSES - 1 : hb_size_class(estimate_ms));
}

/* ---- the latest starts ---- */

void group_started(struct group *g, const struct policy_msg *m, double estimate_ms,
                   mono_t begins_at)
{
    g->recent.start[g->recent.n++ % GROUP_STARTS] =
        (struct group_start){m->place, begins_at, estimate_ms, -1};
}

static unsigned n_starts(const struct group *g)
{
    return g->recent.n < GROUP_STARTS ? (unsigned)g->recent.n : GROUP_STARTS;
}

static struct group_start *find_start(struct group *g, const struct policy_msg *m)
{
    for (unsigned i = 0; i < n_starts(g); i++)
        if (g->recent.start[i].place == m->place)
            return &g->recent.start[i];
    return NULL;
}

/* It has never been: the one that it pushed out stays forgotten. */
void group_returned(struct group *g, const struct policy_msg *m)
{
    struct group_start *s = find_start(g, m);
    if (s != NULL)
        *s = (struct group_start){0};
}

void group_ended(struct group *g, const struct policy_msg *m, double duration_ms)
{
    struct group_start *s = find_start(g, m);
    if (s != NULL && duration_ms >= 0)
        s->duration_ms = duration_ms;
    else if (s != NULL)
        *s = (struct group_start){0};
}

static bool is_overdue(const struct group_start *s, mono_t now)
{
    return s->place != 0 && s->duration_ms < 0 && mono_to_ms(now - s->begins_at) > s->estimate_ms;
}

static double median_of_starts(const struct group *g, mono_t now)
{
    double sorted[GROUP_STARTS] = {0};
    int n = 0;
    for (unsigned i = 0; i < n_starts(g); i++) {
        const struct group_start *s = &g->recent.start[i];
        if (s->place == 0)
            continue;
        double ms = s->duration_ms;
        if (ms < 0)
            ms = is_overdue(s, now) ? mono_to_ms(now - s->begins_at) : s->estimate_ms;
        int k = n++;
        for (; k > 0 && sorted[k - 1] > ms; k--)
            sorted[k] = sorted[k - 1];
        sorted[k] = ms;
    }
    return sorted[n / 2];
}

double group_expects(const struct group *g, mono_t now)
{
    if (g->n_members == g->line.n || g->estimate_ms < 0)
        return g->estimate_ms; /* nothing runs, or nothing is known */
    for (unsigned i = 0; i < n_starts(g); i++) {
        if (!is_overdue(&g->recent.start[i], now))
            continue;
        double ms = median_of_starts(g, now);
        return ms > g->estimate_ms ? ms : g->estimate_ms;
    }
    return g->estimate_ms;
}
