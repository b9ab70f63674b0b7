#include "core/policy/tenants.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FIRST_CELLS = 16 };

static struct tenant **bucket_of(const struct tenants *t, uint64_t hash)
{
    return &t->cells[hash & (t->n_cells - 1)].bucket;
}

static void add_to_bucket(struct tenants *t, struct tenant *tenant)
{
    tenant->next = *bucket_of(t, tenant->hash);
    *bucket_of(t, tenant->hash) = tenant;
}

static bool grow(struct tenants *t)
{
    uint32_t before = t->n_cells, n = before > 0 ? 2 * before : FIRST_CELLS;
    struct tenant_cell *cells = n > before ? calloc(n, sizeof *cells) : NULL;
    struct tenant_cell *old = t->cells;
    if (cells == NULL)
        return false;
    t->cells = cells;
    t->n_cells = n;
    for (uint32_t id = n - 1; id > 0; id--) {
        cells[id].tenant = id < before ? old[id].tenant : NULL;
        if (cells[id].tenant != NULL) {
            add_to_bucket(t, cells[id].tenant);
        } else {
            cells[id].next_free = t->first_free;
            t->first_free = id;
        }
    }
    free(old);
    return true;
}

static uint64_t hash_of(const struct tenants *t, struct text name)
{
    return hash_bytes(&t->seed, name.p, name.n);
}

static struct tenant *find(const struct tenants *t, struct text name)
{
    struct tenant *tenant = t->n > 0 ? *bucket_of(t, hash_of(t, name)) : NULL;
    while (tenant != NULL && !text_equal((struct text){tenant->name, tenant->n_name}, name))
        tenant = tenant->next;
    return tenant;
}

enum { POOL_BYTES = sizeof "(pool 4294967295)" };

/* Returns the tenant that the jobs of *name belong to, or NULL if there is none yet. If that is a pool, *name becomes the
 * pool's name, which is written to `pool`. */
static struct tenant *find_place(const struct tenants *t, struct text *name, char pool[POOL_BYTES])
{
    struct tenant *tenant = find(t, *name);
    if (tenant != NULL || t->n < TENANTS_MOST)
        return tenant;
    snprintf(pool, POOL_BYTES, "(pool %u)", (unsigned)(hash_of(t, *name) % TENANTS_POOLS));
    *name = text_of(pool);
    return find(t, *name);
}

struct tenant *tenants_find(const struct tenants *t, struct text name)
{
    char pool[POOL_BYTES];
    return find_place(t, &name, pool);
}

struct tenant *tenants_join(struct tenants *t, struct text name)
{
    char pool[POOL_BYTES];
    struct tenant *tenant = find_place(t, &name, pool);
    if (tenant == NULL) {
        if ((t->first_free == 0 && !grow(t)) || (tenant = malloc(sizeof *tenant + name.n)) == NULL)
            return NULL;
        *tenant = (struct tenant){.hash = hash_of(t, name), .id = t->first_free, .n_name = name.n};
        memcpy(tenant->name, name.p, name.n);
        t->first_free = t->cells[tenant->id].next_free;
        t->cells[tenant->id].tenant = tenant;
        add_to_bucket(t, tenant);
        t->n++;
    }
    tenant->n_jobs++;
    return tenant;
}

void tenants_leave(struct tenants *t, struct tenant *tenant)
{
    if (--tenant->n_jobs > 0)
        return;
    struct tenant **at = bucket_of(t, tenant->hash);
    while (*at != tenant)
        at = &(*at)->next;
    *at = tenant->next;
    t->cells[tenant->id].tenant = NULL;
    t->cells[tenant->id].next_free = t->first_free;
    t->first_free = tenant->id;
    t->n--;
    free(tenant);
}

/* The number of jobs decides while they have no estimates. */
static bool has_more(const struct tenant *a, const struct tenant *b)
{
    if (a->work_ms != b->work_ms)
        return a->work_ms > b->work_ms;
    return a->n_jobs - a->n_running > b->n_jobs - b->n_running;
}

size_t tenants_top(const struct tenants *t, const struct tenant **out, size_t most)
{
    size_t n = 0;
    for (uint32_t id = 1; id < t->n_cells; id++) {
        const struct tenant *tenant = t->cells[id].tenant;
        if (tenant == NULL)
            continue;
        size_t at = n;
        for (; at > 0 && has_more(tenant, out[at - 1]); at--)
            if (at < most)
                out[at] = out[at - 1];
        if (at < most)
            out[at] = tenant;
        n += n < most;
    }
    return n;
}

void tenants_fini(struct tenants *t)
{
    for (uint32_t id = 1; id < t->n_cells; id++)
        free(t->cells[id].tenant);
    free(t->cells);
}
