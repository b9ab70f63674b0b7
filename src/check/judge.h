/* Compares the evidence about one queue with what is known to go wrong (docs/reference/check.md). Pure. */
#ifndef HARBINGER_CHECK_JUDGE_H
#define HARBINGER_CHECK_JUDGE_H

#include "check/evidence.h"
#include "check/verdict.h"
#include "core/forward/words.h"

/* The rule of the finding that only the intake has workers. */
#define JUDGE_RULE_WORKERS "workers"
/* The text of a finding about the work queue. */
#define JUDGE_NO_CONSUMER "has jobs and no consumer"

/* Adds the findings, what could not be checked, and the intake's rules to `out`. */
void judge(const struct evidence *e, struct verdict *out);

/* Whether a sidecar has yet to create its work queue. Workers with the package come after that start, so their absence is no fault. */
bool judge_is_before_first_start(const struct evidence *e);

/* Whether a rule's name is one of those that every queue has. */
bool judge_rule_is_common(const char *rule);

/* The obstacle that so many workers of the intake are to a sidecar, with its words in *out. Returns FORWARD_NO_OBSTACLE, with *out
 * unchanged, if there is none that the operator should hear of, or if the work queue could not be counted. */
enum forward_obstacle judge_forwarding(const struct evidence *e, uint32_t intake_workers,
                                       struct forward_words *out);

#endif
