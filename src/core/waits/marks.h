/*
 * Remembers when a growing count passed each value, in a fixed amount of memory. It keeps some pairs of count and
 * time and interpolates between them. When it is full, the older pairs are thinned out.
 */
#ifndef HARBINGER_CORE_WAITS_MARKS_H
#define HARBINGER_CORE_WAITS_MARKS_H

#include "base/mono.h"

#include <stdint.h>

enum { MARKS_MAX = 256 };

struct mark {
    uint64_t count;
    mono_t at;
};

/* A zeroed one is empty. */
struct marks {
    struct mark v[MARKS_MAX];
    unsigned n;
};

/* The count has this value at this time. A count below the latest one is taken as that one. */
void marks_add(struct marks *m, uint64_t count, mono_t at);

/* When the count reached this value. Returns false if that was before the first mark, and *at is then that mark's time,
 * or if it is after the last one, and *at is then unchanged. */
bool marks_find(const struct marks *m, uint64_t count, mono_t *at);

#endif
