#include "core/policy/groups.h"

#include <math.h>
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

static struct group *make(struct groups *g, struct hb_key key, size_t n_parent, uint64_t hash)
{
    struct group *group = malloc(sizeof *group + key.n);
    if (group == NULL)
        return NULL;
    *group = (struct group){
        .hash = hash,
        .n_key = (uint16_t)key.n,
        .n_parent = (uint16_t)n_parent,
        .estimate_ms = -1,
        .own_class = HB_SIZE_CLASSES - 1,
    };
    line_init(&group->line, true);
    if (key.n > 0)
        memcpy(group->key, key.p, key.n);
    if (++g->n > (size_t)1 << g->bits && g->bits < BITS_MAX)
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
    free(group->recent);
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
    if (g->recent == NULL)
        g->recent = calloc(1, sizeof *g->recent);
    if (g->recent != NULL)
        g->recent->start[g->recent->n++ % GROUP_STARTS] =
            (struct group_start){m->place, begins_at, estimate_ms, -1};
}

static struct group_start *find_start(const struct group *g, const struct policy_msg *m)
{
    for (int i = 0; g->recent != NULL && i < GROUP_STARTS; i++)
        if (g->recent->start[i].place == m->place)
            return &g->recent->start[i];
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

double group_expects(const struct group *g, mono_t now)
{
    double sorted[GROUP_STARTS];
    int n = 0;
    bool overdue = false;
    if (g->recent == NULL || g->n_members == g->line.n || g->estimate_ms < 0)
        return g->estimate_ms; /* nothing runs, or nothing is known */
    for (int i = 0; i < GROUP_STARTS; i++) {
        const struct group_start *s = &g->recent->start[i];
        if (s->place == 0)
            continue;
        double ms = s->duration_ms;
        if (ms < 0) {
            double elapsed_ms = mono_to_ms(now - s->begins_at);
            overdue = overdue || elapsed_ms > s->estimate_ms;
            ms = fmax(elapsed_ms, s->estimate_ms);
        }
        int k = n++;
        for (; k > 0 && sorted[k - 1] > ms; k--)
            sorted[k] = sorted[k - 1];
        sorted[k] = ms;
    }
    return overdue ? fmax(g->estimate_ms, sorted[n / 2]) : g->estimate_ms;
}
