/*
 * The CPU work of the production flow's handlers: real rendering, compression, scaling, indexing and
 * sorting, as the reference's (its exact texts do not matter). Units are those of enum prodflow_type.
 */
#ifndef HARBINGER_LAB_LOADGEN_KERNELS_H
#define HARBINGER_LAB_LOADGEN_KERNELS_H

#include "base/compiler.h"
#include "lab/trace/gen_prodflow.h"

#include <stdint.h>

/* Does the work; types without any do none. *sum depends on all of it, so that no compiler leaves a
 * part out, and on the arguments alone. 0, or ERR_NOMEM. */
int kernel_run(enum prodflow_type t, uint32_t units, uint64_t seed, uint64_t *sum) MUST_CHECK;

/* How long a unit of each takes here: the median of five, on an idle machine for as long as that takes.
 * It says what a job is planned to cost; nothing is scaled by it. 0, or ERR_NOMEM. */
int kernel_calibrate(struct prodflow_calibration *out) MUST_CHECK;

#endif
