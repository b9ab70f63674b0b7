/*
 * A *cell* holds the mean duration of the jobs that have had one value in one field. It is found by a hash alone.
 *
 * The table has buckets of four cells, and grows up to a limit. A newcomer to a full bucket takes a tenth off the smallest count
 * there, and replaces that cell only once the count is 2 or less. So ids that come once do not evict values that recur.
 */
#ifndef HARBINGER_CORE_PIPELINE_FIELD_CELLS_H
#define HARBINGER_CORE_PIPELINE_FIELD_CELLS_H

#include <stdint.h>

struct field_cell {
    uint32_t hash;
    float n; /* 0 for a free cell */
    float mean;
    uint32_t latest; /* the ordinal of the last to arrive among its jobs */
};

/* It starts zeroed. Call free() on `v`. */
struct field_cells {
    struct field_cell *v;
    uint32_t n, cap;
};

/* Returns a copy of the cell, or a free one. */
struct field_cell field_cells_get(const struct field_cells *t, uint32_t hash);

/* Stores the cell if there is room for it. The table grows while it has fewer than `most` cells. */
void field_cells_put(struct field_cells *t, struct field_cell cell, uint32_t most);

#endif
