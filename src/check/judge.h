/* Compares the evidence about one queue with what is known to go wrong (docs/reference/check.md). Pure. */
#ifndef HARBINGER_CHECK_JUDGE_H
#define HARBINGER_CHECK_JUDGE_H

#include "check/evidence.h"
#include "check/verdict.h"

/* Adds the findings, what could not be checked, and the intake's rules to `out`. */
void judge(const struct evidence *e, struct verdict *out);

#endif
