/*
 * The tenants that have jobs here. Each has a small number for as long as it has one, and is forgotten with its last job. Pure.
 *
 * A tenant's own order of service takes about 6.5 kB, far more than a small job. So while TENANTS_MOST have jobs, further ones
 * are divided among TENANTS_POOLS *pools* by a hash of their names, and each pool counts as one tenant. A flood among them
 * then delays only the others in its pool. A queue's tenants thus take at most about 8 MiB.
 */
#ifndef HARBINGER_CORE_POLICY_TENANTS_H
#define HARBINGER_CORE_POLICY_TENANTS_H

#include "base/compiler.h"
#include "base/hash.h"
#include "base/text.h"

#include <stdint.h>

enum { TENANTS_MOST = 1024, TENANTS_POOLS = 256 };

struct tenant {
    struct tenant *next; /* in its bucket */
    uint64_t hash;
    uint32_t id; /* never 0 */
    uint32_t n_jobs, n_running;
    double work_ms; /* the estimates that its waiting jobs had on arrival */
    size_t n_name;
    char name[];
};

struct tenant_cell {
    struct tenant *bucket, *tenant; /* the first with this hash, and the one with this id */
    uint32_t next_free;
};

/* All zero is an empty table. Set the seed before the first tenant joins. */
struct tenants {
    struct hash_seed seed;
    struct tenant_cell *cells;
    uint32_t n_cells, n, first_free; /* the cell of id 0 is never free */
};

void tenants_fini(struct tenants *t);

/* Counts a job of this tenant. Returns NULL if memory is short. */
struct tenant *tenants_join(struct tenants *t, struct text name) MUST_CHECK;
/* Counts one job less, and frees the tenant if it was the last. */
void tenants_leave(struct tenants *t, struct tenant *tenant);

/* Each returns NULL if there is no such tenant. The first finds the one that a job with this name would join. */
struct tenant *tenants_find(const struct tenants *t, struct text name);
static inline struct tenant *tenants_at(const struct tenants *t, uint32_t id)
{
    return id < t->n_cells ? t->cells[id].tenant : NULL;
}

/* Writes up to `most` tenants, those with the most waiting work first, and returns their number. */
size_t tenants_top(const struct tenants *t, const struct tenant **out, size_t most);

#endif
