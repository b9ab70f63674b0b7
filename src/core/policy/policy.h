/*
 * Which waiting message is next: the seam between the delivery core and an order of service.
 *
 * A policy owns the order of the messages and nothing else. The record that embeds a struct
 * policy_msg lends its links from policy_admit until the message leaves:
 *
 *   admit ─► place ─► waiting ──next──► handed out ──done, drop──► gone
 *                        ▲ │                │
 *                        │ └─remove─► gone  │
 *                        └─put_back, requeue┘
 *
 * Calling anything where the picture has no arrow is a bug of the caller. Waiting messages can also be
 * held back. Only policy_admit may need memory.
 *
 * Pure: no clock. `now` must not go backwards between calls.
 */
#ifndef HARBINGER_CORE_POLICY_POLICY_H
#define HARBINGER_CORE_POLICY_POLICY_H

#include "base/compiler.h"
#include "base/list.h"
#include "base/mono.h"

#include <harbinger/predictor.h>

#include <stddef.h>
#include <stdint.h>

struct policy;

/* The part of a message that an order of service may look at. The caller fills it before place().
 */
struct policy_msg {
    union {
        struct list link; /* in the order of service, while it waits */
        /* While it is handed out, written by the policy: what its pull cost, and when it was. */
        struct {
            uint64_t charge;
            mono_t started_at;
        };
    };
    union {
        mono_t placed_at; /* last placement, written by the policy */
        void *group;      /* the policy's own */
    };
    mono_t arrived_at;      /* at the broker; never changes */
    uint64_t place;         /* order of placements, written by the policy */
    double estimate_ms;     /* expected duration; negative: none */
    uint32_t tenant;        /* for policy_fair_new, or 0; never changes */
    uint8_t level;          /* now, 0 is served first; written by the policy */
    uint8_t original_level; /* as decided at ingress; never changes */
    uint8_t rank;           /* for policy_ranks_new; never changes */
    bool is_guess : 1;      /* the estimate does not come from durations of its own key */
    bool is_learned : 1;    /* it is known to come from them */
    bool held : 1;          /* while it waits: it is not to be served; written by the policy */
    bool waits : 1;         /* written by the policy */
    bool is_gated : 1, has_pass : 1; /* limits.c's own */
    bool is_kept : 1;                /* written by policy_keep */
};

/* What the overtake budget keeps of a message. It lies right before the struct policy_msg where
 * policy_has_accounts says so: other policies' messages need not carry it. */
struct policy_account {
    struct list arrival; /* in the order of arrival */
    uint64_t behind;     /* work of messages that are gone (budget.h) */
};

/* Whether `a` came before `b`. Of two that came at the same time, the one that was placed first did. */
static inline bool policy_came_before(const struct policy_msg *a, const struct policy_msg *b)
{
    return a->arrived_at != b->arrived_at ? a->arrived_at < b->arrived_at : a->place < b->place;
}

/* Frees the policy, not the messages. NULL does nothing. */
void policy_free(struct policy *p);

/* "fifo", "levels", ... Valid as long as the program. */
const char *policy_name(const struct policy *p);

/* Whether each of its messages needs a struct policy_account before it, its content the policy's. */
bool policy_has_accounts(const struct policy *p);

/* Number of waiting messages, and of those that are held back. */
size_t policy_waiting(const struct policy *p);
size_t policy_held(const struct policy *p);

/* The policy learns of a message that it will be given. `key` is read during the call; its first
 * n_parent bytes are its parent. False when memory is short: nothing has changed. */
bool policy_admit(struct policy *p, struct policy_msg *m, struct hb_key key,
                  size_t n_parent) MUST_CHECK;

/* A new message, at original_level. `at` is its arrived_at. If it has waited elsewhere, that lies in the past, and it
 * stands behind the messages that came until then. */
void policy_place(struct policy *p, struct policy_msg *m, mono_t at);

/* Work that waits where the policy cannot see it. */
struct policy_backlog {
    uint64_t n_unknown;   /* jobs without an estimate */
    double known_work_ms; /* the sum of the other jobs' estimates */
};

void policy_set_backlog_elsewhere(struct policy *p, struct policy_backlog backlog);

/* Takes the message to be served next out of the order; NULL when none waits but those held back. */
struct policy_msg *policy_next(struct policy *p, mono_t now);

/* These three serve the reserve (reserve.h), and only the order by keys has them. A message is short if its key's own
 * durations put it into one of the first `short_classes` size classes. */

/* As policy_next, but it takes only a short message, whatever the budget says. */
struct policy_msg *policy_next_short(struct policy *p, unsigned short_classes, mono_t now);
/* Whether a message that was just handed out is short. */
bool policy_is_short(const struct policy *p, const struct policy_msg *m, unsigned short_classes,
                     mono_t now);
/* Slots were left idle for this long in all. That counts as work that has overtaken every waiting message. */
void policy_idled(struct policy *p, double ms);

/*
 * Undoes policy_next for a message that no worker got, and whose placement has not changed since: it
 * is again where it was, in front of what was placed after it, with level and placement time
 * unchanged, and what its pull was charged is refunded exactly. Takes time proportional to the
 * messages of its level that wait between it and the one put back before: of several, keep an order.
 */
void policy_put_back(struct policy *p, struct policy_msg *m);

/* The worker to whom policy_next has just given the message keeps it until later, and takes others
 * meanwhile: it tells nothing of how many work, and how long. It counts neither for its tenant nor for its
 * limit until a second call, with `is_kept` false, which must come before it ends or comes back. */
void policy_keep(struct policy *p, struct policy_msg *m, bool is_kept);

/* Asks for the estimates of all keys that are here again. Only the order by keys does anything. */
void policy_estimate_again(struct policy *p);

/* A failed attempt comes back. Where it goes is the policy's rule: the tail of its original level, or
 * where its arrival puts it. */
void policy_requeue(struct policy *p, struct policy_msg *m, mono_t now);

/* Takes a waiting message out of the order without serving it (its time to live ended). */
void policy_remove(struct policy *p, struct policy_msg *m);

/*
 * Holds a waiting message back, and lets it go: it is passed over by policy_next, and as if it had
 * never been held after that. It keeps its place meanwhile, and ages. Both take constant time, and
 * policy_next passes over those that are held between the message it takes and the next one.
 */
void policy_hold(struct policy *p, struct policy_msg *m);
void policy_release(struct policy *p, struct policy_msg *m);

/* Some waiting message, held back or not, which stays where it is; NULL when none waits. */
struct policy_msg *policy_any(const struct policy *p);

/* A message that was handed out leaves: handled in `duration_ms`, or negative: not, or nobody knows.
 * What it teaches has been learned before. */
void policy_done(struct policy *p, struct policy_msg *m, double duration_ms, mono_t now);

/* A message that was handed out leaves unhandled: its last attempt has failed. */
void policy_drop(struct policy *p, struct policy_msg *m, mono_t now);

/* Does what is due at `now`; returns when it must be called next, `now` when more is due than one
 * call does, MONO_NEVER when nothing is planned. Any other call can bring that time nearer. */
mono_t policy_tick(struct policy *p, mono_t now);

/* What goes on in one level; all zero where a policy has no such thing. */
struct policy_level_stats {
    size_t waiting, promoted; /* now; promoted: above their original level */
    const struct policy_msg
        *front;                  /* of this level, held back or not; NULL: none waits, or by keys:
                                       the oldest that can be served is in another one */
    uint64_t promotions;         /* out of this level */
    double clock_ms, charged_ms; /* worker-time weights */
    double average_ms;           /* of durations; 0: none yet */
};

void policy_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *out);
/* Adds them to `sum`, except for the clock and the average. */
void policy_add_level_stats(const struct policy *p, unsigned level, struct policy_level_stats *sum);

/* How far the message that came first has been overtaken, and how far it may be. */
struct policy_budget {
    double waited_ms, delay_ms, limit_ms;
    double workers;         /* that it counts with */
    double own_limit_ms;    /* the limit without the allowance for a deep backlog */
    double waiting_work_ms; /* the estimates of all that waits, here and elsewhere */
};

/* False: the policy has no such thing, or nothing waits. */
bool policy_budget(const struct policy *p, mono_t now, struct policy_budget *out);

/* Walks every structure. NULL when all is well, else words for the first broken invariant. */
const char *policy_check(const struct policy *p);

/* First come, first served, whatever the levels say. NULL when memory is short. */
struct policy *policy_fifo_new(void);

/* Makes another policy of the same kind, or returns NULL when memory is short. */
struct policy_maker {
    struct policy *(*make)(void *ctx);
    void *ctx;
    const double *
        wait_in_worker_ms; /* for fair share: the usual time from a message's delivery to its start; borrowed */
};

/* Shares the workers between tenants, and orders each tenant's messages by a policy of its own. It takes over `first` as that
 * of tenant 0, with its messages. NULL when memory is short; `first` is then still the caller's. */
struct policy *policy_fair_new(struct policy *first, struct policy_maker maker);
bool policy_is_fair(const struct policy *p);

struct policy_ranks_options {
    struct policy_maker maker;
    /* After so many messages of higher ranks in a row, one of rank 0 is served. 0: ranks are strict. */
    const unsigned *longest_run; /* borrowed */
};

/* Serves higher ranks first, and orders each rank by a policy of its own, which becomes fair with its first tenant. It takes over
 * `lowest` as that of rank 0, with its messages. NULL when memory is short; `lowest` is then still the caller's. */
struct policy *policy_ranks_new(struct policy *lowest, const struct policy_ranks_options *o);

struct policy_paper_options {
    unsigned n_levels; /* 1..255 */

    mono_t aging_threshold; /* 0: no aging */
    mono_t aging_interval;  /* > 0 with aging */
    bool pause_when_behind;
    unsigned slice; /* the most promotions of one tick; > 0 with aging */

    const uint16_t *weights; /* n_levels of 1..1000, copied; NULL: strict */
};

/*
 * The paper's order (3.2, 3.6, 3.7): levels, each first come first served; the first non-empty one
 * is served, or with weights the one with the least virtual clock; aging promotes what waited too
 * long. NULL when memory is short.
 */
struct policy *policy_paper_new(const struct policy_paper_options *o);

/* SEPT with an overtake budget (sept.h): the shortest expected work first, as long as the
 * message that came first has not been overtaken by more than its budget. */
struct policy_sept_options {
    const struct hb_workload *workload; /* borrowed */

    /* A message that has waited for w may have been delayed by later ones for patience / (1 +
     * patience) x w, and own_share x its own cost + grace besides; or, by keys, for a share of the
     * time that the whole backlog takes, if that is more. */
    double patience, own_share; /* > 0; >= 0 */
    mono_t grace;

    uint32_t workers; /* 0: the most in hand at once lately */

    /* Nothing overtakes unless all work can be done by this time. Borrowed; NULL and MONO_NEVER set no such time. */
    const mono_t *wanted_by;

    /* By levels: strict ones, as they were decided at ingress. */
    bool by_levels;
    unsigned n_levels; /* 1..255 */

    /* By keys: what a message of this key is expected to take now, ms; negative: nothing is known. NULL:
     * what its latest message was placed with. */
    double (*estimate)(void *ctx, struct hb_key key, struct hb_key parent);
    void *ctx;
    uint64_t seed; /* of the table of keys */
};

/* NULL when memory is short. */
struct policy *policy_sept_new(const struct policy_sept_options *o);

#endif
