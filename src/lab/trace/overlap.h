/* The most jobs that ran at the same time, which is the fewest workers that a log can have had. */
#ifndef HARBINGER_LAB_TRACE_OVERLAP_H
#define HARBINGER_LAB_TRACE_OVERLAP_H

#include "base/buf.h"

#include <stdint.h>

/* A zeroed struct is empty. */
struct overlap {
    struct buf starts, ends; /* of int64_t */
    size_t n_hidden;         /* runs that are too short for the timestamps */
};

/* Adds a run from `start` up to `end`; one that is not longer than 0 is ignored. 0, or ERR_NOMEM. */
int overlap_add(struct overlap *o, int64_t start, int64_t end) MUST_CHECK;
/* 0 unless most runs were long enough to count. */
uint32_t overlap_most(struct overlap *o);
void overlap_fini(struct overlap *o);

#endif
