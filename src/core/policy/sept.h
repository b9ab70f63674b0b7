/*
 * The default policy, SEPT: the job with the shortest expected processing time goes first, as long as the oldest job has not been
 * delayed by more than its budget. It is the default because real servers confirm its simulated gain (docs/results.md). This file
 * has what its two forms in the proxy share. The rules are spread over these files:
 *
 *   core/predict/sept.c        the estimates
 *   core/predict/accounting.h  the size classes, and the cap from which on jobs keep their order
 *   core/predict/dial.h        how far the estimates are trusted
 *   budget.h                   how the oldest job's delay is measured
 *   sept_keys.c                the order by keys, which is the proxy's default
 *   sept_levels.c              the order by levels
 *   reserve.h                  the slots that are kept for short jobs
 *
 * The sidecar cannot move a published job. It shares only the first three, and adds core/predict/hindsight.h, core/predict/trials.h,
 * core/pipeline/overdue.h and core/pipeline/floods.h. The bound below does not hold for it.
 *
 * THE BUDGET. The oldest job's delay may reach the larger of these two allowances. After that, the job goes next.
 *
 *   dial x patience / (1 + dial x patience) x its wait + dial x (own_share x its cost + grace)
 *   dial x 0.45 x the expected work that waits / workers
 *
 * Only the order by keys has the second one. Without it, a lasting overload would leave short jobs only a fifth of the workers. The
 * work that waits is the sum of the estimates, including those of the jobs in RabbitMQ. A job whose key has no estimate counts as the
 * mean of the last 2,000 jobs.
 *
 * Estimates that are far too long must not inflate the budget, because the jobs that would correct them would then never run. So the
 * waiting work is limited to the number of waiting jobs times the mean job. A burst is exempt, because no later jobs prolong it: the
 * limit is lifted gradually as the mean wait of the waiting jobs rises from 70 % to 100 % of the longest wait.
 *
 * A flood that is several times more than the workers can do would raise the second allowance faster than it is used. So that
 * allowance is at most the first one plus half of the job's wait, which leaves the oldest jobs 30 % of the workers with the default
 * patience. A burst is exempt in the same way. A job's wait therefore does not grow with the duration of the flood behind it.
 *
 * DEADLINES. While a job with a deadline waits, others overtake only if all work, waiting or running, is expected to be done within
 * the first quarter of that job's life. Otherwise the oldest job goes next. The margin covers wrong estimates and prefetched jobs.
 *
 * THE BOUND. Suppose that all durations are known, and that a job would wait for F under FIFO. It then waits for at most the larger of
 *
 *   (1 + patience) x (F + 2 J + own_share x J + grace) + patience x g
 *   F + 2 J + 0.45 x B
 *
 * J is the duration of the longest job. The other two values are taken when the job was last overtaken: g is how much earlier the
 * oldest job had arrived, and B is the time that the workers needed for the whole backlog. B is about what a new job would wait under
 * FIFO, so the second line allows about 1.45 times FIFO's longest wait. The order by levels has only the first line.
 *
 * The bound holds because the workers do only two kinds of work while the job waits:
 *
 *   1. Work that arrived before the job. This takes at most F, plus the jobs in flight, because every order that keeps the workers
 *      busy has done about the same amount of work at any time.
 *   2. Work that overtook the job. All of it also overtook the oldest job, so it fitted into that job's budget. Each of the two
 *      allowances gives one line of the bound.
 *
 * tests/unit/core/test_sept.c has the algebra, and tests the result. The bound has these limits:
 *
 *   - With estimates instead of known durations, it is only a guideline.
 *   - It is approximate for a spilled job, because the work that overtook that job is interpolated between its neighbours.
 *   - A long job can wait for about as long as it runs, even if it would hardly wait under FIFO.
 *   - The budget counts the time of all workers together. While half of them run earlier long jobs, the others need twice as long to
 *     use it up.
 *   - An automatic reserve idles slots only while the backlog is below eight typical jobs, so read F + 8 L for F (reserve.h). With a
 *     fixed reserve there is no bound, because long jobs can arrive faster than their slots serve them.
 *
 * REJECTED ALTERNATIVES. These were simulated on the logs LPC-EGEE and KTH and on the production flow, at loads of 0.8 and 0.95:
 *
 *   - Limit a key whose jobs run late to a share of the workers. The mean does not improve, and the longest wait grows.
 *   - In the order by levels, charge a late job for as long as it has run. The mean is worse when keys swap their durations.
 *   - Let the oldest job wait for as long as the whole backlog takes. Cold bursts gain nothing, and the longest wait grows a lot when
 *     short jobs are taken for long ones, as in the log DAS2-fs1.
 *   - Raise the default of sept.patience, sept.grace or sept.work_ratio. The production flow gains little before its p99 latency
 *     misses the target.
 *   - Let the budget grow with the longest recent wait. The production flow hardly gains.
 *   - Give the order by levels the allowance for the backlog. The logs lose a little, and the production flow gains only a little.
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
 * up, or a deadline is near: it is to be served now. There is an oldest message. */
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
