/*
 * Decides how many of the workers' slots are kept for short jobs (sept.reserve). The module is pure and allocates nothing.
 *
 * An order cannot preempt, so a short job waits for a long one to end whenever long jobs hold every slot. The *reserve* is
 * the number of slots that long jobs may not use. Short jobs may use any slot.
 *
 * Everything follows from the recent arrivals. The *typical* job is the mean estimate weighted by work, which is what a busy
 * slot is likely to be running. A job is *short* if it is expected to take less than about a twentieth of that.
 *
 * An automatic reserve is *lent* to long jobs when it would help nobody or cost throughput. A fixed one is never lent.
 *
 * A fixed reserve leaves long jobs at least one slot, so it needs two slots. An automatic one needs four. It keeps the slots that short
 * jobs use on average, plus half a slot, rounded up, and at most a quarter of all slots. A key without durations is long, and so is a
 * job once it has run for longer than a short one may. With L for the typical job, an automatic reserve keeps nothing in these states:
 *
 *   learning   Fewer than 64 jobs have arrived since the daemon started or the option was set, or the dial is 0.
 *   few_short  Fewer than half of the arrivals are short.
 *   quiet      No short job has arrived for L, or for ten mean gaps between short jobs if that is longer.
 *   load       Long jobs would keep their slots busy for more than 90 % of the time.
 *   backlog    The workers need more than 8 L for the jobs that wait.
 *   budget     The oldest job has used up its budget, without the allowance for a deep backlog. Idle slots count against it.
 *
 * The caller counts the slots that acks have proved. The jobs in flight would include prefetched ones, and the reserve itself lowers
 * their number. A consumer with a prefetch of 1 has one slot, and a pool has proxy.max_window or as many as its acks have proved. So a
 * fixed reserve starts only once a pool's size is known, and a job that overruns its estimate eightfold can make the pool look too
 * small for a while.
 *
 * Nothing is kept in shadow mode, while the workers are passed, or while other consumers or replicas share the queue. The same holds
 * while any worker acks before the work, in batches or automatically, consumes several of Harbinger's queues on one connection, polls
 * with basic.get, or uses gRPC. The reserve returns a minute after a polling or gRPC worker was last seen.
 */
#ifndef HARBINGER_CORE_POLICY_RESERVE_H
#define HARBINGER_CORE_POLICY_RESERVE_H

#include "core/policy/policy.h"

#include <harbinger/workload.h>

enum { RESERVE_AUTO = -1 };

/* Why slots are kept or not. The names are public. */
#define RESERVE_STATE_MAP(X)                                                               \
    X(RESERVE_OFF, "off")                                                                  \
    X(RESERVE_KEPT, "kept")                                                                \
    X(RESERVE_UNKNOWN_SLOTS, "unknown_slots") /* the workers' concurrency is not known */  \
    X(RESERVE_FEW_SLOTS, "few_slots")         /* the workers cannot spare a slot */        \
    X(RESERVE_LEARNING, "learning")           /* too few jobs, or no trust in estimates */ \
    X(RESERVE_FEW_SHORT, "few_short")         /* most jobs are not short */                \
    X(RESERVE_QUIET, "quiet")                 /* no short job has arrived lately */        \
    X(RESERVE_LOAD, "load")                   /* long jobs need the slots to keep up */    \
    X(RESERVE_BACKLOG, "backlog")             /* too much work waits */                    \
    X(RESERVE_BUDGET, "budget")               /* the oldest job has been delayed enough */

enum reserve_state {
#define RESERVE_STATE_ENUM(name, word) name,
    RESERVE_STATE_MAP(RESERVE_STATE_ENUM)
#undef RESERVE_STATE_ENUM
};

const char *reserve_state_name(enum reserve_state state);

/* All zero is a reserve that is off. */
struct reserve {
    int wanted;                         /* 0, a number of slots, or RESERVE_AUTO */
    const struct hb_workload *workload; /* borrowed; may be NULL */

    /* The recent arrivals. All of these fade together. */
    double n[HB_SIZE_CLASSES], estimates_ms[HB_SIZE_CLASSES]; /* their number and sum by class */
    double n_guessed;                                         /* those without an estimate */
    double span_ms;                                           /* the time until `sized_at` */

    uint64_t n_arrived;
    mono_t short_at; /* the latest arrival of a short job */

    /* What follows from the arrivals until `sized_at`. */
    mono_t sized_at;
    uint64_t sized_after; /* arrivals */
    double typical_ms;
    unsigned short_classes; /* the classes below this one are short */
    double n_short, n_long, short_work_ms, long_work_ms;
};

/* A change from 0 starts to learn the arrivals from scratch. */
void reserve_set(struct reserve *r, int wanted, const struct hb_workload *workload);

/* A new job has arrived. The estimate is negative if there is none, or only a guess. */
void reserve_arrived(struct reserve *r, double estimate_ms, mono_t now);

/* A job that is expected to take this long, or has run for this long, is not short. */
mono_t reserve_short_limit(const struct reserve *r);

struct reserve_decision {
    enum reserve_state state;
    uint32_t kept; /* above 0 only with RESERVE_KEPT, and always below the slots */
};

/* `slots` is how many jobs the workers can run at once, or 0 if that is not known. `budget` is all zero if no job waits. */
struct reserve_decision reserve_decide(const struct reserve *r, uint32_t slots,
                                       const struct policy_budget *budget, mono_t now);

/* The reserve may be lent without any event. Returns when a job that waits for it should be looked at again. */
mono_t reserve_next_review(const struct reserve *r, mono_t now);

#endif
