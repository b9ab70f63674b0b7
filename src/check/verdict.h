/*
 * The result of a check, in the form that `harbinger check --json` and /status print. Pure.
 *
 * The command prints `configuration` and these lists:
 *
 *   findings, warnings   where, what and fix; also rule, if a finding is about one
 *   not_checked          what and why
 *   rules                rule, state and detail
 *   hold                 instance, state, obstacle and reason of each running daemon
 *
 * The state of a rule is `kept`, `kept with a limit` that the detail names, `stepped aside`, or `not kept`. The state
 * of a sidecar is `forwarding` or `waiting`.
 */
#ifndef HARBINGER_CHECK_VERDICT_H
#define HARBINGER_CHECK_VERDICT_H

#include "base/compiler.h"

#include <jansson.h>

/* The arrays belong to the verdict. */
struct verdict {
    json_t *findings; /* objects: where, what, fix, and rule if the finding is about one */
    json_t *unseen;   /* objects: what, why */
    json_t *rules;    /* objects: rule, state, detail */
    bool incomplete;  /* memory was short, so entries are missing */
};

enum rule_state { RULE_KEPT, RULE_LIMITED, RULE_STEPPED_ASIDE, RULE_NOT_KEPT };

void verdict_init(struct verdict *v);
void verdict_fini(struct verdict *v);

/* Adds what is wrong at `where`, and what to do about it. */
void verdict_found(struct verdict *v, const char *where, const char *fix, const char *what, ...)
    PRINTF_LIKE(4, 5);
/* Marks the latest finding as one about this rule of the intake. */
void verdict_blame(struct verdict *v, const char *rule);
/* Adds what could not be checked, and why. */
void verdict_unseen(struct verdict *v, const char *what, const char *why);
/* Adds what becomes of one of the intake's rules. */
void verdict_rule(struct verdict *v, const char *rule, enum rule_state state, const char *detail);

/* Whether a finding is about this rule. */
bool verdict_blames(const struct verdict *v, const char *rule);
/* Whether everything was checked. */
bool verdict_is_complete(const struct verdict *v);

/* Returns a new object with the members findings, not_checked and rules, or NULL if memory is short. */
json_t *verdict_json(const struct verdict *v);

#endif
