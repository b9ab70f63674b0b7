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

/* The expected work of some messages that wait and are not held back. */
struct sept_work {
    uint64_t known_us;
    uint64_t n_unknown; /* each counts as a mean job */
};

struct sept {
    struct policy policy;
    struct policy_sept_options o;
    struct budget budget;
    double mean_ms, n_durations; /* of the latest jobs */
    struct sept_work
        work; /* of all messages here; the order by levels counts none, since its estimates go stale */
    struct policy_backlog elsewhere;
    mono_t now;                      /* the latest seen */
    size_t waiting[SEPT_LEVELS_MAX]; /* by level */
    uint64_t n_waiting,
        arrivals_us; /* all that wait, and the sum of their arrival times, which may wrap */
};

void sept_init(struct sept *s, const struct policy_ops *ops, const struct policy_sept_options *o);

/* The work of n messages with this estimate (negative: none). */
static inline struct sept_work sept_work_of(uint64_t n, double estimate_ms, bool is_guess)
{
    if (is_guess || estimate_ms < 0)
        return (struct sept_work){.n_unknown = n};
    return (struct sept_work){.known_us = n * budget_us(estimate_ms)};
}

/* Replaces one part of the work that waits by another. */
static inline void sept_count_work(struct sept *s, struct sept_work before, struct sept_work after)
{
    s->work.known_us += after.known_us - before.known_us;
    s->work.n_unknown += after.n_unknown - before.n_unknown;
}

/* Whether the budget of the oldest message, of which so much is expected (negative: nothing), is used
 * up: it is to be served now. There is an oldest message. */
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
