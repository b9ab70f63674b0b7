#include "core/pipeline/field_cells.h"

#include <stdlib.h>

enum { WAYS = 4, FIRST_CELLS = 256 };

/* Returns the cell with this hash, or else the one with the smallest count in its bucket. */
static struct field_cell *nearest(const struct field_cells *t, uint32_t hash)
{
    struct field_cell *bucket = t->v + (size_t)(hash % (t->cap / WAYS)) * WAYS, *rarest = bucket;
    for (struct field_cell *c = bucket; c < bucket + WAYS; c++) {
        if (c->n > 0 && c->hash == hash)
            return c;
        rarest = c->n < rarest->n ? c : rarest;
    }
    return rarest;
}

struct field_cell field_cells_get(const struct field_cells *t, uint32_t hash)
{
    const struct field_cell *c = t->cap >= WAYS ? nearest(t, hash) : NULL;
    return c != NULL && c->hash == hash ? *c : (struct field_cell){.hash = hash};
}

/* Each bucket splits into two, so every cell finds room. If memory is short, the table stays as it is. */
static void grow(struct field_cells *t)
{
    struct field_cells larger = {.n = t->n, .cap = t->cap > 0 ? 2 * t->cap : FIRST_CELLS};
    larger.v = calloc(larger.cap, sizeof *larger.v);
    if (larger.v == NULL)
        return;
    for (uint32_t i = 0; i < t->cap; i++)
        if (t->v[i].n > 0)
            *nearest(&larger, t->v[i].hash) = t->v[i];
    free(t->v);
    *t = larger;
}

void field_cells_put(struct field_cells *t, struct field_cell cell, uint32_t most)
{
    if (t->n >= t->cap / 2 && 2 * t->cap <= most)
        grow(t);
    if (t->cap < WAYS)
        return;
    struct field_cell *c = nearest(t, cell.hash);
    t->n += c->n <= 0;
    c->n *= 0.9F;
    if (c->hash == cell.hash || c->n <= 2)
        *c = cell;
}
