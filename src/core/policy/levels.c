#include "core/policy/levels.h"

#include <assert.h>
#include <stdlib.h>

struct levels *levels_new(unsigned n)
{
    assert(n >= 1 && n <= LEVELS_MAX);
    struct levels *l = calloc(1, sizeof *l + n * sizeof l->level[0]);
    if (l == NULL)
        return NULL;
    l->n = n;
    for (unsigned i = 0; i < n; i++)
        line_init(&l->level[i].line, false);
    return l;
}

int levels_first(const struct levels *l)
{
    for (unsigned w = 0; w < ARRAY_SIZE(l->servable); w++)
        if (l->servable[w] != 0)
            return (int)(w * LEVELS_WORD_BITS + (unsigned)__builtin_ctzll(l->servable[w]));
    return -1;
}

static bool is_promoted(const struct policy_msg *m)
{
    return m->level < m->original_level;
}

/* The bit says what the line says. */
static void mark(struct levels *l, unsigned i)
{
    uint64_t bit = UINT64_C(1) << (i % LEVELS_WORD_BITS);
    if (level_is_idle(l, i))
        l->servable[i / LEVELS_WORD_BITS] &= ~bit;
    else
        l->servable[i / LEVELS_WORD_BITS] |= bit;
}

static void count_in(struct levels *l, unsigned i, const struct policy_msg *m)
{
    l->level[i].n_promoted += is_promoted(m);
    l->n_waiting++;
    mark(l, i);
}

void level_place(struct levels *l, unsigned i, struct policy_msg *m, mono_t now)
{
    assert(i < l->n);
    m->placed_at = now;
    m->place = ++l->n_placed;
    line_add(&l->level[i].line, m);
    count_in(l, i, m);
}

void level_put_back(struct levels *l, unsigned i, struct policy_msg *m)
{
    line_insert(&l->level[i].line, m);
    count_in(l, i, m);
}

void level_take(struct levels *l, unsigned i, struct policy_msg *m)
{
    line_take(&l->level[i].line, m);
    l->level[i].n_promoted -= is_promoted(m);
    l->n_waiting--;
    mark(l, i);
}

void level_hold(struct levels *l, unsigned i, struct policy_msg *m)
{
    line_hold(&l->level[i].line, m);
    mark(l, i);
}

void level_release(struct levels *l, unsigned i, struct policy_msg *m)
{
    line_release(&l->level[i].line, m);
    mark(l, i);
}

static const char *check_level(const struct levels *l, unsigned i)
{
    const struct level *level = &l->level[i];
    const struct list *head = &level->line.waiting;
    mono_t before = INT64_MIN;
    size_t n_promoted = 0;
    for (const struct list *node = head->next; node != head; node = node->next) {
        const struct policy_msg *m = (const struct policy_msg *)node;
        if (before > m->placed_at)
            return "a later placement has an earlier time";
        if (m->place > l->n_placed)
            return "a message has a place that was never given";
        before = m->placed_at;
        n_promoted += is_promoted(m);
    }
    if (n_promoted != level->n_promoted)
        return "a level miscounts its promoted messages";
    bool marked = (l->servable[i / LEVELS_WORD_BITS] >> (i % LEVELS_WORD_BITS) & 1) != 0;
    return marked != level_is_idle(l, i) ? NULL : "the bitmap of servable levels is wrong";
}

const char *levels_check(const struct levels *l)
{
    const char *broken = NULL;
    size_t n = 0;
    for (unsigned i = 0; i < l->n && broken == NULL; i++) {
        broken = line_check(&l->level[i].line);
        if (broken == NULL)
            broken = check_level(l, i);
        n += l->level[i].line.n;
    }
    return broken == NULL && n != l->n_waiting ? "the levels miscount their messages" : broken;
}
