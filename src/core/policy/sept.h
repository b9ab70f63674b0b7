/*
 * What both forms of SEPT share: the budget, the counting, and what follows from the options.
 *
 * For the policies of this folder only.
 */
#ifndef HARBINGER_CORE_POLICY_SEPT_H
#define HARBINGER_CORE_POLICY_SEPT_H

#include "core/policy/budget.h"
#include "core/policy/policy_impl.h"

#define SEPT_LEVELS_MAX 255

struct sept {
    struct policy policy;
    struct policy_sept_options o;
    struct budget budget;
    struct policy_backlog elsewhere;
    mono_t now;                      /* the latest seen */
    size_t waiting[SEPT_LEVELS_MAX]; /* by level */
};

void sept_init(struct sept *s, const struct policy_ops *ops, const struct policy_sept_options *o);

/* Whether the budget of the oldest message, of which so much is expected (negative: nothing), is used
 * up: it is to be served now. */
bool sept_is_due(const struct sept *s, double estimate_ms, mono_t now);

/* The same in numbers. False: nothing waits that can be served. */
bool sept_budget(const struct sept *s, double estimate_ms, mono_t now, struct policy_budget *out);

/* The ways of a message. Its link is free during the calls. */
void sept_arrived(struct sept *s, struct policy_msg *m, mono_t now);
void sept_started(struct sept *s, struct policy_msg *m, double estimate_ms, mono_t now);
void sept_undone(struct sept *s, struct policy_msg *m);
void sept_failed(struct sept *s, struct policy_msg *m, mono_t now);
void sept_ended(struct sept *s, struct policy_msg *m, double duration_ms, mono_t now);
void sept_removed(struct sept *s, struct policy_msg *m);

/* For the tables of operations. */
void sept_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog);
void sept_keep(struct policy *p, struct policy_msg *m);
struct policy_msg *sept_any(const struct policy *p);
void sept_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out);

struct policy *sept_by_keys_new(const struct policy_sept_options *o);
struct policy *sept_by_levels_new(const struct policy_sept_options *o);

#endif
